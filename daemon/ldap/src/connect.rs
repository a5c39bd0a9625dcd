//! Opens the connection to a server, and decides whether it may be unencrypted.
//!
//! Unless the operator has chosen, `ldap://` begins with StartTLS. An attacker can make that fail
//! (a downgrade attack). So another host is asked in clear text only without a password, and only
//! if TLS has never worked on this node.

use std::fs;
use std::net::TcpStream;
use std::path::Path;

use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, StdStream};
use url::Url;

use super::fetch::{Failure, within};
use super::source::Source;
use super::tls;

const DEFAULT_PORT: u16 = 389;

type Connection = (LdapConnAsync, Ldap);

pub(super) async fn connect(source: &Source, url: &str) -> Result<Connection, Failure> {
    let settings = LdapConnSettings::new();
    if url.starts_with("ldaps://") {
        return encrypted(source, url, settings).await;
    }
    match source.starttls.filter(|_| url.starts_with("ldap://")) {
        Some(true) => encrypted(source, url, settings.set_starttls(true)).await,
        None if url.starts_with("ldap://") => prefer_tls(source, url).await,
        Some(false) | None => open(source, url, settings).await,
    }
}

async fn prefer_tls(source: &Source, url: &str) -> Result<Connection, Failure> {
    let on = |stream| LdapConnSettings::new().set_std_stream(StdStream::Tcp(stream));
    let why = match encrypted(source, url, on(tcp(source, url).await?).set_starttls(true)).await {
        Ok(connection) => return Ok(connection),
        Err(Failure::Theirs(why)) => why,
        // The operator has not asked for TLS, so the node still starts with its last good copy.
        Err(Failure::Ours(why)) => why.to_string(),
    };
    // The name may resolve differently each time, so the check is of the connection that is used.
    let stream = tcp(source, url).await?;
    match objection(source).filter(|_| !is_to_this_host(&stream)) {
        None => open(source, url, on(stream)).await,
        Some(objection) => Err(Failure::Theirs(format!(
            "StartTLS has failed, and {objection}: {why}. Give the server a certificate that this \
             host trusts (COROSYNC_LDAP_CACERT), or allow clear text: COROSYNC_LDAP_STARTTLS=false"
        ))),
    }
}

/// Why no other host may be asked in clear text.
fn objection(source: &Source) -> Option<&'static str> {
    if source.bind.is_some() {
        return Some("the password needs it");
    }
    if source.ca.is_some() {
        return Some("certificates are configured for it");
    }
    source.tls_marker.try_exists().unwrap_or(true).then_some("this node has used TLS before")
}

/// A connection to an address of this host has that address at both ends.
fn is_to_this_host(stream: &TcpStream) -> bool {
    let (Ok(own), Ok(peer)) = (stream.local_addr(), stream.peer_addr()) else { return false };
    peer.ip().is_loopback() || peer.ip() == own.ip()
}

async fn tcp(source: &Source, url: &str) -> Result<TcpStream, Failure> {
    let connect = async {
        let url = Url::parse(url)?;
        let host = url.host_str().ok_or(url::ParseError::EmptyHost)?;
        let address = format!("{host}:{}", url.port().unwrap_or(DEFAULT_PORT));
        Ok(tokio::net::TcpStream::connect(address).await?.into_std()?)
    };
    within(source.patience, "connect", connect).await
}

async fn encrypted(
    source: &Source,
    url: &str,
    settings: LdapConnSettings,
) -> Result<Connection, Failure> {
    let (config, reason) = tls::config(source.ca.as_deref()).map_err(Failure::Ours)?;
    let opened = open(source, url, settings.set_config(config)).await;
    let connection = opened.map_err(|why| match reason.get() {
        Some(reason) => Failure::Theirs(format!("cannot connect: {reason}")),
        None => why,
    })?;
    mark(&source.tls_marker);
    Ok(connection)
}

async fn open(
    source: &Source,
    url: &str,
    settings: LdapConnSettings,
) -> Result<Connection, Failure> {
    within(source.patience, "connect", LdapConnAsync::with_settings(settings, url)).await
}

/// Records that TLS has worked. That fails for users other than root, and on a node that cannot
/// store its copy of the configuration either, which the daemon reports.
fn mark(marker: &Path) {
    if let Some(directory) = marker.parent().filter(|_| !marker.exists()) {
        let created = fs::create_dir_all(directory);
        let _ = created.and_then(|()| os::file::replace(marker, os::file::PUBLIC, b""));
    }
}
