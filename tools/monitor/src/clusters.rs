//! Other clusters on the same page: queries their monitors.
//!
//! Only addresses from the options are queried. Each query has a timeout and a maximum size.
//! Several addresses of one cluster are tried in turn, because the host of a monitor may be down
//! while its cluster works.

use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use hyper::{StatusCode, Uri};
use reqwest::{Body, Client};
use tokio::time::{sleep, timeout};

pub use crate::summary::OtherCluster;
use crate::summary::Summary;
use crate::watcher::Watcher;
use crate::webhook::{self, HttpError};

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Time for a monitor to reply; shorter in tests.
const REPLY_TIMEOUT: Duration = Duration::from_millis(if cfg!(test) { 300 } else { 3000 });

/// Maximum size of a reply in bytes.
const MAX_REPLY: usize = 64 << 10;

/// Addresses of the monitors of one cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Monitors(Vec<Uri>);

#[derive(PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "the address of a monitor is http://HOST:PORT/ or https://HOST:PORT/, several ones of the same \
     cluster separated by commas"
)]
pub struct InvalidMonitors;

impl FromStr for Monitors {
    type Err = InvalidMonitors;

    fn from_str(text: &str) -> Result<Self, InvalidMonitors> {
        let address = |text: &str| {
            let address: Uri = text.parse().ok()?;
            let known = matches!(address.scheme_str(), Some("http" | "https"));
            (known && address.host().is_some() && address.path() == "/").then_some(address)
        };
        let all: Option<Vec<Uri>> = text.split(',').map(address).collect();
        all.map(Self).ok_or(InvalidMonitors)
    }
}

/// Queries a cluster until the program ends. `place` is its place on the page.
pub async fn follow(watcher: Arc<Watcher>, place: usize, monitors: Monitors) {
    let mut client = direct_client();
    loop {
        let seen = query(client.as_ref(), &monitors).await;
        if seen.summary.is_err() {
            // The host may trust more authorities now.
            client = direct_client();
        }
        watcher.state().set_other_cluster(place, seen);
        sleep(POLL_INTERVAL).await;
    }
}

/// Asks the monitors in turn until one replies.
async fn query(client: Result<&Client, &HttpError>, Monitors(all): &Monitors) -> OtherCluster {
    let first = all.first().map_or_else(String::new, Uri::to_string);
    let mut failures = Vec::new();
    for address in all {
        let reply = match client {
            Ok(client) => match timeout(REPLY_TIMEOUT, get(client, address)).await {
                Ok(reply) => reply,
                Err(_elapsed) => Err(HttpError::TimedOut(REPLY_TIMEOUT)),
            },
            Err(why) => Err(why.clone()),
        };
        match reply {
            Ok(summary) => {
                return OtherCluster { address: address.to_string(), summary: Ok(summary) };
            }
            Err(why) => failures.push(format!("{}: {why}", address.host().unwrap_or_default())),
        }
    }
    OtherCluster { address: first, summary: Err(failures.join("; ")) }
}

fn direct_client() -> Result<Client, HttpError> {
    Ok(webhook::client_of_this_host()?.no_proxy().build()?)
}

async fn get(client: &Client, address: &Uri) -> Result<Summary, HttpError> {
    let response = client.get(format!("{address}status.json")).send().await?;
    if response.status() != StatusCode::OK {
        return Err(HttpError::Status(response.status()));
    }
    let body = Limited::new(Body::from(response), MAX_REPLY).collect().await;
    let body = body.map_err(|why| HttpError::cause(&*why))?.to_bytes();
    serde_json::from_slice(&body).map_err(|why| HttpError::Other(format!("invalid answer: {why}")))
}

#[cfg(test)]
mod tests;
