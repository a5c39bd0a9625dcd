//! Where the configuration of this host comes from. [`Environment`] decides that for all tools.

use std::io::ErrorKind;

use client::Connection;

use super::NO_CLUSTER;
use super::finding::Finding;
use super::remote::hostname;
use crate::loader::{Defaults, Environment, read_file};

pub(super) fn uses_corosync_conf(environment: &Environment) -> bool {
    let text = read_file(environment.file_in_use()).unwrap_or_default();
    connects_hosts(&String::from_utf8_lossy(&text))
}

/// The refusal of a change on a host that reads its configuration from an LDAP directory.
pub(super) fn in_directory(host: &str) -> Finding {
    let remedy = "change it there and raise rhcsConfig-version, then run cman_tool version -r";
    Finding::problem([host], "this cluster is configured in an LDAP directory", remedy)
}

/// The remedy on a host that has no configuration.
pub(super) fn no_cluster() -> String {
    // The variables may name another file, or an LDAP directory.
    if Defaults::are_denied() {
        return "run this as root".to_owned();
    }
    ignored_variable().map_or_else(|| NO_CLUSTER.to_owned(), |it| it.remedy)
}

/// The warning about a variable that the units of this host do not get.
pub(super) fn ignored_variable() -> Option<Finding> {
    let defaults = Defaults::read();
    let name = defaults.ignored()?;
    let remedy = format!(
        "in /etc/default/cman or /etc/sysconfig/cman, begin the line with {name}=, without export \
         or a byte order mark"
    );
    Some(Finding::warning([hostname()], format!("systemd ignores the variable {name}"), remedy))
}

/// Why this host has no text of a configuration.
pub(super) fn unreadable(environment: &Environment) -> Option<Finding> {
    let (why, file) = (environment.stored_text().err()?, environment.stored_file().display());
    let (what, remedy) = if why.kind() == ErrorKind::PermissionDenied {
        (format!("cannot read {file}: {why}"), "run this as root".to_owned())
    } else if environment.uses_directory() {
        let what = format!("its LDAP directory cannot be read, and it has no copy: {why}");
        (what, "correct the server, or the variables in /etc/default/cman".to_owned())
    } else if environment.file_in_use() == environment.file() {
        (format!("{file} is missing or unreadable on this host"), no_cluster())
    } else {
        return None;
    };
    Some(Finding::problem([hostname()], what, remedy))
}

/// Whether a `corosync.conf` connects this host with others. The one that Debian installs has only
/// the loopback address.
pub(super) fn connects_hosts(conf: &str) -> bool {
    let address = |line: &str| {
        let (name, value) = line.split_once(':')?;
        let name = name.trim();
        let is_address =
            name == "bindnetaddr" || name.starts_with("ring") && name.ends_with("_addr");
        is_address.then(|| value.trim().to_owned())
    };
    let is_local = |address: &String| {
        address.starts_with("127.") || address == "::1" || address == "localhost"
    };
    conf.lines().filter_map(address).any(|address| !is_local(&address))
}

/// The configuration that the daemon of this host uses. Only root may read it.
pub(super) fn running() -> Result<client::Running, client::Error> {
    connect()?.running()
}

pub(super) fn connect() -> Result<Connection, client::Error> {
    Connection::open(&Environment::from_env().socket, super::NAME)
}
