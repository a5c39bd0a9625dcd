//! Settings of the LDAP client: servers, search base, bind DN, password and TLS. They come from the
//! command line, or from the environment variables of CMAN's LDAP loader.
//!
//! Passwords are read from a file or a variable, never from the command line, which all users can
//! see in the process list. Debug output omits them.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Parser;
use clap::builder::FalseyValueParser;
use confdb::directory::dn::{Dn, DnError};
use thiserror::Error;
use zeroize::Zeroizing;

/// Maximum number of servers.
const MAX_SERVERS: usize = 16;

/// Default server.
const DEFAULT_SERVER: &str = "ldap://localhost";

/// Default `ldapi` sockets: OpenLDAP on Debian, on Red Hat, and elsewhere.
const SOCKETS: [&str; 3] = ["/var/run/slapd/ldapi", "/var/run/ldapi", "/var/run/openldap/ldapi"];

/// Default timeout of a step in seconds.
const STEP_TIMEOUT: &str = "5";

/// Command line options and environment variables. An empty variable counts as unset.
#[derive(Clone, Debug, Parser)]
#[command(name = "clusterd directory", bin_name = "clusterd directory", version)]
#[command(about = "Prints the configuration in a directory")]
pub struct DirectoryOptions {
    /// Servers, tried in this order: ldap://, ldaps:// or ldapi://, separated by blanks.
    #[arg(long, env = "COROSYNC_LDAP_URL", default_value = DEFAULT_SERVER)]
    pub url: String,
    /// Entry below which the configuration is stored (search base).
    #[arg(long, env = "COROSYNC_LDAP_BASEDN", value_name = "DN")]
    pub base: Option<String>,
    /// Name to log in with (bind DN); anonymous if not given. The password comes from
    /// COROSYNC_LDAP_BINDPWD (or LDAP_BINDPWD), or from a file.
    #[arg(long, env = "COROSYNC_LDAP_BINDDN", value_name = "DN")]
    pub bind: Option<String>,
    /// File with the password on its first line.
    #[arg(long, env = "COROSYNC_LDAP_BINDPWD_FILE", value_name = "FILE")]
    pub password_file: Option<OsString>,
    /// Require StartTLS on ldap:// connections, or with =false never use it. By default it is
    /// tried, and required for a password to another host and once it has worked.
    #[arg(long, env = "COROSYNC_LDAP_STARTTLS", value_parser = FalseyValueParser::new(),
        value_name = "BOOLEAN", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", hide_possible_values = true)]
    pub starttls: Option<bool>,
    /// Directory in which this node records that TLS has worked.
    #[arg(long, env = "CLUSTER_LIB_DIR", value_name = "DIR")]
    #[arg(default_value = os::paths::DEFAULT_LIB_DIR)]
    pub lib_dir: PathBuf,
    /// PEM file with trusted certificates; those of the system if not given.
    #[arg(long, env = "COROSYNC_LDAP_CACERT", value_name = "FILE")]
    pub ca: Option<OsString>,
    /// Timeout of each step in seconds.
    #[arg(long, env = "COROSYNC_LDAP_TIMEOUT", value_name = "SECONDS", default_value = STEP_TIMEOUT,
        value_parser = seconds)]
    pub timeout: Duration,
    /// Timeout of the whole query, divided among the servers.
    #[arg(long, hide = true, value_name = "MILLISECONDS")]
    pub within: Option<u64>,
    /// Wait until the configuration has another version than this one, and print no configuration.
    #[arg(long, hide = true, value_name = "VERSION")]
    pub known: Option<u64>,
}

/// Validated settings.
#[derive(Clone, Debug)]
pub struct Source {
    /// Server URLs. They are tried in this order.
    pub urls: Vec<String>,
    /// Search base.
    pub base: Dn,
    /// Credentials; `None` for an anonymous bind.
    pub bind: Option<Bind>,
    /// Whether to use StartTLS on `ldap://` connections; `None` if the operator has not decided.
    pub starttls: Option<bool>,
    /// File that exists once TLS has worked on this node.
    pub tls_marker: PathBuf,
    /// File with trusted certificates.
    pub ca: Option<PathBuf>,
    /// Timeout of each step.
    pub patience: Duration,
    /// Timeout of the whole query.
    pub within: Option<Duration>,
}

/// Credentials of a simple bind.
#[derive(Clone)]
pub struct Bind {
    pub dn: String,
    pub password: Zeroizing<String>,
}

/// Omits the password.
impl core::fmt::Debug for Bind {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Bind").field("dn", &self.dn).finish_non_exhaustive()
    }
}

/// Why the settings are invalid.
#[derive(Debug, Error)]
pub enum SourceError {
    /// The search base is not set.
    #[error("no base: set COROSYNC_LDAP_BASEDN to the entry below which the configuration lies")]
    NoBase,
    /// The search base is not a distinguished name.
    #[error("base (COROSYNC_LDAP_BASEDN): {0}")]
    Base(DnError),
    /// There is no server, or there are too many.
    #[error("{0} servers in COROSYNC_LDAP_URL, 1 to {MAX_SERVERS} are allowed")]
    Servers(usize),
    /// A server is not an LDAP URL.
    #[error("server {0:?}: expected ldap://HOST, ldaps://HOST or ldapi:///PATH")]
    Url(String),
    /// A password without a bind DN. It would be ignored by an anonymous bind.
    #[error("a password is set, and COROSYNC_LDAP_BINDDN is not")]
    NoName,
    /// A bind DN without a password. Servers treat that as an anonymous bind (RFC 4513, section
    /// 5.1.2).
    #[error("no password for {0}: set COROSYNC_LDAP_BINDPWD or COROSYNC_LDAP_BINDPWD_FILE")]
    NoPassword(String),
    /// The password file cannot be read.
    #[error("password file {}: {source}", path.display())]
    PasswordFile { path: PathBuf, source: std::io::Error },
}

impl DirectoryOptions {
    /// Validates the settings and reads the password.
    ///
    /// # Errors
    /// The first invalid setting.
    pub fn source(&self) -> Result<Source, SourceError> {
        let base = self.base.as_deref().filter(|base| !base.trim().is_empty());
        let base = base.ok_or(SourceError::NoBase)?.parse().map_err(SourceError::Base)?;
        let urls = if self.url.is_empty() { DEFAULT_SERVER } else { &self.url };
        let urls: Vec<String> = urls.split_whitespace().map(server).collect();
        if urls.is_empty() || urls.len() > MAX_SERVERS {
            return Err(SourceError::Servers(urls.len()));
        }
        let known = |url: &&String| {
            !["ldap://", "ldaps://", "ldapi://"].iter().any(|scheme| url.starts_with(scheme))
        };
        if let Some(url) = urls.iter().find(known) {
            return Err(SourceError::Url(url.clone()));
        }
        Ok(Source {
            urls,
            base,
            bind: self.bind_as()?,
            starttls: self.starttls,
            tls_marker: self.lib_dir.join("ldap-tls"),
            ca: file(self.ca.as_ref()),
            patience: self.timeout,
            within: self.within.map(Duration::from_millis),
        })
    }

    /// The options as environment variables, except for the servers and the hidden ones. The
    /// password stays where it is.
    pub(crate) fn variables(&self) -> Vec<(&'static str, OsString)> {
        let seconds = self.timeout.as_secs().to_string();
        let mut variables = vec![
            ("CLUSTER_LIB_DIR", self.lib_dir.clone().into()),
            ("COROSYNC_LDAP_TIMEOUT", seconds.into()),
        ];
        let named = [
            ("COROSYNC_LDAP_STARTTLS", self.starttls.map(|it| it.to_string().into())),
            ("COROSYNC_LDAP_BASEDN", self.base.clone().map(OsString::from)),
            ("COROSYNC_LDAP_BINDDN", self.bind.clone().map(OsString::from)),
            ("COROSYNC_LDAP_BINDPWD_FILE", self.password_file.clone()),
            ("COROSYNC_LDAP_CACERT", self.ca.clone()),
        ];
        variables.extend(named.into_iter().filter_map(|(name, value)| Some((name, value?))));
        variables
    }

    fn bind_as(&self) -> Result<Option<Bind>, SourceError> {
        let password = self.password()?;
        match (self.bind.clone().filter(|name| !name.is_empty()), password) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err(SourceError::NoName),
            (Some(name), None) => Err(SourceError::NoPassword(name)),
            (Some(dn), Some(password)) => Ok(Some(Bind { dn, password })),
        }
    }

    fn password(&self) -> Result<Option<Zeroizing<String>>, SourceError> {
        if let Some(path) = file(self.password_file.as_ref()) {
            return match text::password::read_file(&path) {
                Ok(password) => Ok(Some(Zeroizing::new(password))),
                Err(why) if why.kind() == ErrorKind::UnexpectedEof => Ok(None),
                Err(source) => Err(SourceError::PasswordFile { path, source }),
            };
        }
        // CMAN's loader reads the first variable, its init script the second one.
        let names = ["COROSYNC_LDAP_BINDPWD", "LDAP_BINDPWD"];
        let found = names.iter().find_map(|name| std::env::var(name).ok());
        Ok(found.filter(|password| !password.is_empty()).map(Zeroizing::new))
    }
}

/// Normalizes a server URL for the LDAP library: the scheme in lower case, and the socket path of
/// `ldapi` percent-encoded. An empty path selects the first default socket that exists.
fn server(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or((url, ""));
    let scheme = scheme.to_ascii_lowercase();
    if scheme != "ldapi" {
        return if url.contains("://") { format!("{scheme}://{rest}") } else { url.to_owned() };
    }
    let path = match rest.trim_end_matches('/') {
        "" => SOCKETS.iter().find(|path| Path::new(path).exists()).unwrap_or(&SOCKETS[0]),
        path => path,
    };
    format!("{scheme}://{}", path.replace('/', "%2F").replace(':', "%3A"))
}

fn file(named: Option<&OsString>) -> Option<PathBuf> {
    named.filter(|name| !name.is_empty()).map(PathBuf::from)
}

/// Parses a timeout in seconds.
fn seconds(text: &str) -> Result<Duration, String> {
    let text = if text.trim().is_empty() { STEP_TIMEOUT } else { text };
    let seconds = text.trim().parse().ok().filter(|seconds| (1..=3600).contains(seconds));
    let wrong = || format!("{text:?} is not a number of seconds from 1 to 3600");
    seconds.map(Duration::from_secs).ok_or_else(wrong)
}

#[cfg(test)]
mod tests;
