//! The real witnesses: buckets through `object_store`, and `cluster-witness serve`.

mod bucket;
mod google;
pub mod receipt;
mod resolver;
mod server;
mod transport;

use std::error::Error;
use std::time::Duration;

use reqwest::{ClientBuilder, redirect};

use self::bucket::Bucket;
use self::resolver::Resolver;
use self::server::Server;
use super::credentials::Credentials;
use super::register::{Register, StoreError, Version};
use super::{Address, Kind};

/// Maximum length of a store's own words in a message, in characters.
const MAX_REASON: usize = 300;

/// Time for a connection. The addresses of a name share it, so a silent one does not use it all.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

/// The body with which the server reports a missing object. A proxy without a route has the same
/// status.
pub const EMPTY_PAGE: &str = "nothing is stored here\n";

/// One of the two objects that a cluster has in a store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Object {
    Record,
    /// Scratch space for the proof that the store refuses stale writes.
    Test,
}

impl Object {
    /// The last part of its path.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Record => "record",
            Self::Test => "test",
        }
    }
}

/// A client for one object. It connects at the first request, and keeps the connection.
#[derive(Debug)]
pub struct Store(Client);

#[derive(Debug)]
enum Client {
    Server(Server),
    Bucket(Box<Bucket>),
}

impl Store {
    /// Creates the client. A server needs no credentials.
    ///
    /// # Errors
    /// The credentials are incomplete, or the host has no certificates for TLS.
    pub fn new(
        address: &Address,
        object: Object,
        credentials: &Credentials,
    ) -> Result<Self, StoreError> {
        // This fails if the program has chosen a provider, which then applies.
        let _ = rustls::crypto::ring::default_provider().install_default();
        Ok(Self(match address.kind {
            Kind::Server => Client::Server(Server::new(address, object)?),
            Kind::S3 | Kind::Azure | Kind::Google => {
                Client::Bucket(Box::new(Bucket::new(address, object, credentials)?))
            }
        }))
    }
}

impl Register for Store {
    async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
        match &self.0 {
            Client::Server(server) => server.read().await,
            Client::Bucket(bucket) => bucket.read().await,
        }
    }

    async fn write(&self, content: Vec<u8>, replaces: Option<Version>) -> Result<(), StoreError> {
        match &self.0 {
            Client::Server(server) => server.write(content, replaces).await,
            Client::Bucket(bucket) => bucket.write(content, replaces).await,
        }
    }

    fn server_key(&self) -> Option<String> {
        match &self.0 {
            Client::Server(server) => server.key(),
            Client::Bucket(_) => None,
        }
    }
}

/// The innermost cause of an error. The outer ones repeat the URL, which can contain a signature.
fn cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    std::iter::successors(Some(error), |it| (*it).source()).last().unwrap_or(error)
}

/// An HTTP client that reaches only this URL: it follows no redirect, and ignores the proxies of
/// the environment. It trusts the certificates of the system, or those of `SSL_CERT_FILE`.
fn http_client(url: &str) -> ClientBuilder {
    let builder = ClientBuilder::new().no_proxy().redirect(redirect::Policy::none());
    // With HTTP/2, a timeout would end only its stream, and leave a dead connection in use.
    let builder = builder.http1_only();
    let builder = builder.connect_timeout(CONNECT_TIMEOUT).dns_resolver(Resolver::default());
    // Without TLS, the host needs no certificates.
    if url.starts_with("http:") { builder.tls_certs_only([]) } else { builder }
}

/// Makes one short line of the words of a store.
fn one_line(reason: &str) -> String {
    let words: Vec<&str> = reason.split_whitespace().collect();
    words.join(" ").chars().filter(|it| !it.is_control()).take(MAX_REASON).collect()
}
