//! The place of a witness: a bucket, or a host that runs `cluster-witness serve`.

use std::fmt;

use text::quote;

use crate::tree::{Handle, Tree};

/// The `model` of the quorum device that stands for a witness.
pub const MODEL: &str = "witness";

/// TCP port of `cluster-witness serve`.
pub const DEFAULT_PORT: u16 = 5406;

/// Maximum length of a URL or an endpoint in bytes. The URL is the name of the quorum device.
pub const MAX_URL: usize = 255;

/// Maximum length of the name of a record on a server, in bytes.
pub const MAX_NAME: usize = 64;

/// Key in the map of the daemon that is 1 while the configuration has a witness. Every user may
/// read it.
pub const MAP_KEY: &str = "runtime.config.witness";

/// Exit status of `cluster-witness test` for credentials on its standard input that are invalid.
pub const EXIT_INVALID_CREDENTIALS: u8 = 3;

/// The protocol of a witness.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// `http://HOST[:PORT]/NAME`, or `https://` through a proxy.
    Server,
    /// `s3://BUCKET/PATH`
    S3,
    /// `az://CONTAINER/PATH`
    Azure,
    /// `gs://BUCKET/PATH`
    Google,
}

/// Where the record of a cluster is. It is the same on all nodes, and contains no secret.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Address {
    pub kind: Kind,
    /// The URL without a final slash. An `http` URL has its port.
    pub url: String,
    /// The bucket, or the host with its port.
    pub authority: String,
    /// The path in the bucket, or the name on the server.
    pub path: String,
    /// URL of the server of a bucket, if it is not the default one of the cloud.
    pub endpoint: Option<String>,
    /// Region of an S3 bucket.
    pub region: Option<String>,
}

/// Why a text is no address. No message contains a password of a URL.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AddressError {
    #[error("the address of the witness has {0} bytes; at most {MAX_URL} are allowed")]
    TooLong(usize),
    #[error("the address of a witness takes no login and no query: credentials belong in a file")]
    Secret,
    #[error(
        "{} is no address of a witness: write http://HOST:{DEFAULT_PORT}/NAME, s3://BUCKET/PATH, \
         az://CONTAINER/PATH or gs://BUCKET/PATH, with letters, digits and . - _ in each part",
        quote(.0)
    )]
    Form(String),
    #[error("the name on the witness has {0} bytes; at most {MAX_NAME} are allowed")]
    LongName(usize),
    #[error("{} is no endpoint of a bucket: write https://HOST or http://HOST:PORT", quote(.0))]
    Endpoint(String),
    #[error("{} is no region: write one such as eu-central-1", quote(.0))]
    Region(String),
    #[error("only a bucket has an endpoint, and only one of S3 has a region")]
    Unused,
}

/// Whether this is one part of a path, which needs no escape in a URL or as a file name.
#[must_use]
pub fn is_name(part: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    !part.is_empty() && !part.starts_with('.') && part.bytes().all(is_plain)
}

/// Checks `HOST[:PORT]`, and returns whether it has a port.
fn has_port(authority: &str) -> Option<bool> {
    let (is_host, rest) = match authority.strip_prefix('[') {
        Some(rest) => rest
            .split_once(']')
            .map(|(host, rest)| (host.parse::<core::net::Ipv6Addr>().is_ok(), rest))?,
        None => {
            let (host, rest) = authority.split_at(authority.find(':').unwrap_or(authority.len()));
            (is_name(host), rest)
        }
    };
    let is_port = |port: &str| !port.starts_with(['+', '0']) && port.parse::<u16>().is_ok();
    let is_valid = rest.is_empty() || rest.strip_prefix(':').is_some_and(is_port);
    (is_host && is_valid).then_some(!rest.is_empty())
}

/// Splits a URL into its scheme in lower case, its authority and its path.
fn split(url: &str) -> Result<(String, &str, &str), AddressError> {
    if url.len() > MAX_URL {
        return Err(AddressError::TooLong(url.len()));
    } else if url.contains(['@', '?']) {
        return Err(AddressError::Secret);
    }
    let (scheme, rest) = url.trim().trim_end_matches('/').split_once("://").unwrap_or_default();
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    Ok((scheme.to_ascii_lowercase(), authority, path))
}

fn endpoint_of(url: &str) -> Result<String, AddressError> {
    let (scheme, authority, path) = split(url)?;
    let is_http = matches!(scheme.as_str(), "http" | "https") && has_port(authority).is_some();
    if is_http && (path.is_empty() || path.split('/').all(is_name)) {
        Ok(format!("{scheme}://{authority}/{path}").trim_end_matches('/').to_owned())
    } else {
        Err(AddressError::Endpoint(url.to_owned()))
    }
}

impl Address {
    /// Parses the attributes of a witness.
    ///
    /// # Errors
    /// One of them is invalid, or does not apply to this kind of witness.
    pub fn new(
        url: &str,
        endpoint: Option<&str>,
        region: Option<&str>,
    ) -> Result<Self, AddressError> {
        let (scheme, authority, path) = split(url)?;
        let form = || AddressError::Form(url.to_owned());
        let kind = match scheme.as_str() {
            "http" | "https" => Kind::Server,
            "s3" => Kind::S3,
            "az" => Kind::Azure,
            "gs" => Kind::Google,
            _ => return Err(form()),
        };
        let mut authority = authority.to_owned();
        if kind == Kind::Server {
            if !has_port(&authority).filter(|_| is_name(path)).ok_or_else(form)? && scheme == "http"
            {
                authority = format!("{authority}:{DEFAULT_PORT}");
            }
            if path.len() > MAX_NAME {
                return Err(AddressError::LongName(path.len()));
            }
        } else if !is_name(&authority) || !path.split('/').all(is_name) {
            return Err(form());
        }
        if endpoint.is_some() && kind == Kind::Server || region.is_some() && kind != Kind::S3 {
            return Err(AddressError::Unused);
        }
        if let Some(region) = region.filter(|it| !is_name(it) || it.len() > MAX_NAME) {
            return Err(AddressError::Region(region.chars().take(MAX_NAME).collect()));
        }
        Ok(Self {
            kind,
            url: format!("{scheme}://{authority}/{path}"),
            authority,
            path: path.to_owned(),
            endpoint: endpoint.map(endpoint_of).transpose()?,
            region: region.map(str::to_owned),
        })
    }
}

/// The witness of a configuration, which was loaded from any source. `None` if it has none, or an
/// invalid one, which [`Cluster::read`](crate::Cluster::read) refuses.
#[must_use]
pub fn of(tree: &Tree) -> Option<Address> {
    address(tree, *elements(tree).first()?).ok()
}

/// All `witness` elements: those below `cluster`, then those in a quorum device of this model, as
/// in a `corosync.conf`.
#[must_use]
pub fn elements(tree: &Tree) -> Vec<Handle> {
    let below = |parents: &[Handle], name: &str| -> Vec<Handle> {
        let children = parents.iter().flat_map(|parent| tree.children(*parent));
        children.copied().filter(|child| tree.name(*child) == name).collect()
    };
    let cluster = below(&[Handle::ROOT], "cluster");
    let mut devices = below(&below(&cluster, "quorum"), "device");
    devices.truncate(1);
    devices.retain(|device| has_model(tree, *device));
    [below(&cluster, "witness"), below(&devices, "witness")].concat()
}

/// Whether a quorum device has the model [`MODEL`].
pub(crate) fn has_model(tree: &Tree, device: Handle) -> bool {
    tree.key(device, "model").is_some_and(|key| key.value.to_string().trim() == MODEL)
}

/// Parses the attributes of a `witness` element.
pub(crate) fn address(tree: &Tree, element: Handle) -> Result<Address, AddressError> {
    let text = |key: &str| tree.key(element, key).map(|it| it.value.to_string().trim().to_owned());
    let (url, endpoint, region) = (text("url"), text("endpoint"), text("region"));
    Address::new(&url.unwrap_or_default(), endpoint.as_deref(), region.as_deref())
}

impl fmt::Display for Address {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(&self.url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_address_are_equal() {
        for (written, url) in [
            ("HTTP://nas/web/", "http://nas:5406/web"),
            (" http://[::1]/web", "http://[::1]:5406/web"),
            ("http://10.0.0.1:80/web", "http://10.0.0.1:80/web"),
            ("https://nas/web", "https://nas/web"),
            ("s3://bucket/a/b.c/", "s3://bucket/a/b.c"),
        ] {
            assert_eq!(Address::new(written, None, None).unwrap().url, url);
            assert_eq!(Address::new(written, None, None), Address::new(url, None, None));
        }
    }

    #[test]
    fn other_texts_are_refused_without_their_secrets() {
        let forms = "nas http://nas http://nas/a/b http://nas:0/a http://nas:/a http://[x]/a \
                     s3://bucket s3://b/../c s3://b//c s3://b:1/c ftp://nas/a gs://b/ä";
        for url in forms.split(' ') {
            assert_eq!(Address::new(url, None, None), Err(AddressError::Form(url.to_owned())));
        }
        for (url, endpoint) in [("s3://me:pw@b/c", None), ("az://b/c", Some("https://h?sig=pw"))] {
            assert_eq!(Address::new(url, endpoint, None), Err(AddressError::Secret));
        }
        assert_eq!(Address::new("http://nas/a", Some("http://b"), None), Err(AddressError::Unused));
        assert!(Address::new("s3://b/c", Some("nas:9000"), None).is_err());
    }
}
