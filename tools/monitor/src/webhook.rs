//! Posts events to web addresses. Temporary failures are retried, since the network is often down
//! when there is an event. Redirects are not followed, and only the status of the response is read.
//!
//! `user:password@` in an address is sent as basic authentication (RFC 7617). An `https://` address
//! is reached through the proxy in `https_proxy`, unless `no_proxy` lists its host.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper::Uri;
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, StatusCode};
use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use tokio::time::{sleep, timeout};

/// Delay before each attempt.
const RETRY_DELAYS: [Duration; 3] =
    [Duration::ZERO, Duration::from_secs(2), Duration::from_secs(10)];

/// Why a request has failed.
#[derive(Clone, PartialEq, Debug, thiserror::Error)]
pub(crate) enum HttpError {
    #[error("no answer in {} s", .0.as_secs())]
    TimedOut(Duration),
    #[error("status {0}")]
    Status(StatusCode),
    #[error("{}", text::for_this_system(UNKNOWN_AUTHORITY))]
    UnknownAuthority,
    #[error("{0}: install a valid certificate for this name, or correct the address")]
    InvalidCertificate(rustls::Error),
    #[error("the server does not use TLS on this port: should the address begin with http://?")]
    NoTls,
    /// The root cause of any other failure. The outer errors would show the address, which may
    /// contain a secret.
    #[error("{0}")]
    Other(String),
    /// The last of several attempts has failed, too.
    #[error("{0} ({tries} tries)", tries = RETRY_DELAYS.len())]
    Repeated(Box<Self>),
}

const UNKNOWN_AUTHORITY: &str = "this host does not trust the authority of its certificate. For a \
    public authority: apt install ca-certificates. For your own: copy its certificate to \
    /usr/local/share/ca-certificates and run update-ca-certificates";

impl HttpError {
    fn is_temporary(&self) -> bool {
        match self {
            Self::TimedOut(_) | Self::Other(_) => true,
            Self::Status(status) => matches!(status.as_u16(), 408 | 429 | 500..),
            Self::UnknownAuthority
            | Self::InvalidCertificate(_)
            | Self::NoTls
            | Self::Repeated(_) => false,
        }
    }

    /// Finds the root cause in a chain of errors.
    pub(crate) fn cause(mut why: &(dyn Error + 'static)) -> Self {
        loop {
            if let Some(why) = why.downcast_ref::<rustls::Error>() {
                return Self::of_handshake(why);
            }
            // `source` of an `io::Error` skips the error that it wraps.
            let wrapped = why.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
            why = match (wrapped, why.source()) {
                (Some(wrapped), _) => wrapped,
                (None, Some(cause)) => cause,
                (None, None) => return Self::Other(why.to_string()),
            };
        }
    }

    fn of_handshake(why: &rustls::Error) -> Self {
        if *why == rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer) {
            Self::UnknownAuthority
        } else if matches!(why, rustls::Error::InvalidCertificate(_)) {
            Self::InvalidCertificate(why.clone())
        } else if matches!(why, rustls::Error::InvalidMessage(_)) {
            Self::NoTls
        } else {
            Self::Other(why.to_string())
        }
    }
}

impl From<reqwest::Error> for HttpError {
    fn from(why: reqwest::Error) -> Self {
        Self::cause(&why.without_url())
    }
}

/// Posts a JSON text, with retries. `limit` is the timeout of one attempt. Each call reads the
/// authorities of this host again.
pub(crate) async fn post(address: &Uri, json: &str, limit: Duration) -> Result<(), HttpError> {
    let client = client_of_this_host()?;
    let client = if address.scheme_str() == Some("https") { client } else { client.no_proxy() };
    post_with(&client.build()?, address, json, limit).await
}

async fn post_with(
    client: &Client,
    address: &Uri,
    json: &str,
    limit: Duration,
) -> Result<(), HttpError> {
    let mut last = HttpError::TimedOut(limit);
    for delay in RETRY_DELAYS {
        sleep(delay).await;
        let request = client.post(address.to_string()).header(CONTENT_TYPE, "application/json");
        last = match timeout(limit, request.body(json.to_owned()).send()).await {
            Ok(Ok(response)) if response.status().is_success() => return Ok(()),
            Ok(Ok(response)) => HttpError::Status(response.status()),
            Ok(Err(why)) => why.into(),
            Err(_elapsed) => HttpError::TimedOut(limit),
        };
        if !last.is_temporary() {
            return Err(last);
        }
    }
    Err(HttpError::Repeated(Box::new(last)))
}

/// The settings of a client that trusts the authorities of this host.
pub(crate) fn client_of_this_host() -> Result<ClientBuilder, HttpError> {
    client_trusting(rustls_native_certs::load_native_certs().certs)
}

/// The TLS settings of `reqwest` itself would fail on a host without authorities, also for
/// `http://`.
fn client_trusting(authorities: Vec<CertificateDer<'_>>) -> Result<ClientBuilder, HttpError> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let tls = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|why| HttpError::cause(&why))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Client::builder()
        .tls_backend_preconfigured(tls)
        .user_agent(concat!("cluster-monitor/", env!("CARGO_PKG_VERSION")))
        .redirect(Policy::none())
        .pool_max_idle_per_host(0))
}

#[cfg(test)]
mod tests;
