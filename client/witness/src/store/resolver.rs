//! Name lookups that outlive their request.
//!
//! glibc waits 5 s for a silent name server before it tries the next one, which is the time limit
//! of a whole request. So a lookup runs in a task of its own, the next request uses its result, and
//! the last addresses serve while the name servers are slow or fail.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::sync::watch;
use tokio::time::timeout;

/// Time that a connection waits for new addresses if earlier ones are known.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(500);

/// The lookups of one name.
#[derive(Default)]
struct Lookups {
    is_running: bool,
    /// The addresses of the last success, or else the last error.
    result: Option<Result<Vec<SocketAddr>, Arc<io::Error>>>,
}

#[derive(Default)]
pub(super) struct Resolver(Mutex<BTreeMap<String, watch::Sender<Lookups>>>);

impl Resolver {
    /// Starts `lookup` unless one runs for this name, and returns a future of the addresses.
    fn addresses<F>(
        &self,
        name: &str,
        lookup: F,
    ) -> impl Future<Output = Result<Vec<SocketAddr>, Arc<io::Error>>> + Send + use<F>
    where
        F: Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    {
        let mut names = self.0.lock().expect("no holder has panicked");
        let lookups = names.entry(name.to_owned()).or_default().clone();
        if lookups.send_if_modified(|it| !std::mem::replace(&mut it.is_running, true)) {
            tokio::spawn(finish(lookup, lookups.clone()));
        }
        async move {
            let has_addresses = matches!(lookups.borrow().result, Some(Ok(_)));
            let mut changes = lookups.subscribe();
            let end = async { drop(changes.wait_for(|it| !it.is_running).await) };
            if has_addresses {
                let _ = timeout(REFRESH_TIMEOUT, end).await;
            } else {
                end.await;
            }
            lookups.borrow().result.clone().expect("a lookup has ended")
        }
    }
}

async fn finish(
    lookup: impl Future<Output = io::Result<Vec<SocketAddr>>>,
    lookups: watch::Sender<Lookups>,
) {
    let result = lookup.await.map_err(Arc::new);
    lookups.send_modify(|it| {
        it.is_running = false;
        if result.is_ok() || !matches!(it.result, Some(Ok(_))) {
            it.result = Some(result);
        }
    });
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let host = (name.as_str().to_owned(), 0);
        let lookup = async { Ok(tokio::net::lookup_host(host).await?.collect()) };
        let addresses = self.addresses(name.as_str(), lookup);
        Box::pin(async {
            let addresses: Addrs = Box::new(addresses.await?.into_iter());
            Ok(addresses)
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::session::REQUEST_TIMEOUT;

    fn at(port: u16) -> Vec<SocketAddr> {
        vec![SocketAddr::from(([192, 0, 2, 1], port))]
    }

    /// A lookup whose first name server is silent.
    async fn slow(port: u16) -> io::Result<Vec<SocketAddr>> {
        sleep(REQUEST_TIMEOUT + Duration::from_millis(10)).await;
        Ok(at(port))
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_name_server_costs_one_attempt() {
        let resolver = Resolver::default();
        let attempt = |port| timeout(REQUEST_TIMEOUT, resolver.addresses("nas", slow(port)));
        attempt(1).await.unwrap_err();
        assert_eq!(attempt(2).await.unwrap().unwrap(), at(1));

        let started = Instant::now();
        assert_eq!(attempt(3).await.unwrap().unwrap(), at(1));
        assert_eq!(started.elapsed(), REFRESH_TIMEOUT);
        sleep(REQUEST_TIMEOUT).await;
        assert_eq!(attempt(4).await.unwrap().unwrap(), at(3));
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_addresses_serve_until_a_lookup_succeeds() {
        let resolver = Resolver::default();
        let fail = || resolver.addresses("nas", async { Err(io::Error::other("no reply")) });
        let find = |port| resolver.addresses("nas", async move { Ok(at(port)) });
        assert_eq!(fail().await.unwrap_err().to_string(), "no reply");
        assert_eq!(find(1).await.unwrap(), at(1));
        assert_eq!(fail().await.unwrap(), at(1));
        assert_eq!(find(2).await.unwrap(), at(2));
    }
}
