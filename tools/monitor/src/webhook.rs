//! Posts events to web addresses. Temporary failures are retried, since the network is often down
//! when there is an event. Redirects are not followed, and only the status of the response is read.
//!
//! `user:password@` in an address is sent as basic authentication (RFC 7617). An `https://` address
//! is reached through the proxy in `https_proxy`, unless `no_proxy` lists its host.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use hyper::{Request, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioExecutor;
use percent_encoding::percent_decode_str;
use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use tokio::time::{sleep, timeout};

/// Delay before each attempt.
const RETRY_DELAYS: [Duration; 3] =
    [Duration::ZERO, Duration::from_secs(2), Duration::from_secs(10)];

enum Failure {
    /// Worth a retry.
    Temporary(String),
    Permanent(String),
}

pub(crate) type HttpClient = Client<HttpsConnector<HttpConnector>, Full<Bytes>>;

pub(crate) struct Webhook {
    tls: Result<ClientConfig, String>,
    proxies: Matcher,
    limit: Duration,
}

impl Webhook {
    /// `limit` is the timeout of one attempt. Certificates are verified with the authorities of
    /// this host.
    pub(crate) fn new(limit: Duration) -> Self {
        let authorities = rustls_native_certs::load_native_certs().certs;
        Self { proxies: Matcher::from_env(), ..Self::with_authorities(authorities, limit) }
    }

    fn with_authorities(authorities: Vec<CertificateDer<'_>>, limit: Duration) -> Self {
        Self { tls: tls(authorities), proxies: Matcher::builder().build(), limit }
    }

    /// Posts a JSON text, with retries. The error is that of the last attempt.
    pub(crate) async fn post(&self, address: &Uri, json: &str) -> Result<(), String> {
        let mut last = String::new();
        for delay in RETRY_DELAYS {
            sleep(delay).await;
            last = match timeout(self.limit, self.try_post(address, json)).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(Failure::Permanent(why))) => return Err(why),
                Ok(Err(Failure::Temporary(why))) => why,
                Err(_elapsed) => format!("no answer in {} s", self.limit.as_secs()),
            };
        }
        Err(format!("{last} ({} tries)", RETRY_DELAYS.len()))
    }

    async fn try_post(&self, address: &Uri, json: &str) -> Result<(), Failure> {
        let tls = self.tls.clone().map_err(Failure::Permanent)?;
        let mut request = Request::post(address)
            .header(CONTENT_TYPE, "application/json")
            .header(USER_AGENT, concat!("cluster-monitor/", env!("CARGO_PKG_VERSION")));
        if let Some(value) = basic_authentication(address) {
            request = request.header(AUTHORIZATION, value);
        }
        let request = request
            .body(Full::new(Bytes::copy_from_slice(json.as_bytes())))
            .map_err(|why| Failure::Permanent(why.to_string()))?;
        let is_https = address.scheme_str() == Some("https");
        let answer = match self.proxies.intercept(address).filter(|_| is_https) {
            None => direct_client(tls).request(request).await,
            Some(proxy) => {
                let mut tunnel = Tunnel::new(proxy.uri().clone(), HttpConnector::new());
                if let Some(credentials) = proxy.basic_auth() {
                    tunnel = tunnel.with_auth(credentials.clone());
                }
                let client = Client::builder(TokioExecutor::new());
                client.build(HttpsConnector::from((tunnel, tls))).request(request).await
            }
        };
        let answer = answer.map_err(|why| failure(&why))?;
        let status = answer.status();
        let text = format!("status {status}");
        match status.as_u16() {
            200..=299 => Ok(()),
            408 | 429 | 500.. => Err(Failure::Temporary(text)),
            _ => Err(Failure::Permanent(text)),
        }
    }
}

/// The header for the user and the password in an address, which are percent-encoded there.
fn basic_authentication(address: &Uri) -> Option<String> {
    let (credentials, _) = address.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let decoded: Vec<u8> = percent_decode_str(&format!("{user}:{password}")).collect();
    Some(format!("Basic {}", STANDARD.encode(decoded)))
}

/// An HTTP client that trusts the authorities of this host.
pub(crate) fn client_of_this_host() -> Result<HttpClient, String> {
    tls(rustls_native_certs::load_native_certs().certs).map(direct_client)
}

/// The root cause of a failed request, as text.
pub(crate) fn reason(why: &(dyn Error + 'static)) -> String {
    let (Failure::Temporary(text) | Failure::Permanent(text)) = failure(why);
    text
}

/// Finds the root cause in the chain of errors.
fn failure(mut why: &(dyn Error + 'static)) -> Failure {
    loop {
        if let Some(why) = why.downcast_ref::<rustls::Error>() {
            return tls_failure(why);
        }
        // `source` of an `io::Error` skips the error that it wraps.
        let wrapped = why.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        why = match (wrapped, why.source()) {
            (Some(wrapped), _) => wrapped,
            (None, Some(cause)) => cause,
            (None, None) => return Failure::Temporary(why.to_string()),
        };
    }
}

/// Explains a failed TLS handshake, with a remedy.
fn tls_failure(why: &rustls::Error) -> Failure {
    if *why == rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer) {
        let text = "this host does not trust the authority of its certificate. For a public \
                    authority: apt install ca-certificates. For your own: copy its certificate to \
                    /usr/local/share/ca-certificates and run update-ca-certificates";
        Failure::Permanent(text::for_this_system(text))
    } else if matches!(why, rustls::Error::InvalidCertificate(_)) {
        let remedy = "install a valid certificate for this name, or correct the address";
        Failure::Permanent(format!("{why}: {remedy}"))
    } else if matches!(why, rustls::Error::InvalidMessage(_)) {
        let text = "the server does not use TLS on this port: should the address begin with \
                    http://?";
        Failure::Permanent(text.to_owned())
    } else {
        Failure::Temporary(why.to_string())
    }
}

/// TLS settings that trust these authorities.
fn tls(authorities: Vec<CertificateDer<'_>>) -> Result<ClientConfig, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|why| why.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(config)
}

/// An HTTP client that uses no proxy.
fn direct_client(config: ClientConfig) -> HttpClient {
    let https =
        HttpsConnectorBuilder::new().with_tls_config(config).https_or_http().enable_http1().build();
    Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(https)
}

#[cfg(test)]
mod tests;
