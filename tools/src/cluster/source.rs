//! Where the configuration of this host comes from.

use std::fs;

use client::Connection;

use crate::loader::{Environment, read_file};

pub(super) fn uses_corosync_conf(environment: &Environment) -> bool {
    let text = read_file(environment.file_in_use()).unwrap_or_default();
    connects_hosts(&String::from_utf8_lossy(&text))
}

/// Whether the configuration of this host comes from an LDAP directory.
pub(super) fn uses_directory(environment: &Environment) -> bool {
    let loader = environment.loader.clone().or_else(|| variable(&defaults(), "CONFIG_LOADER"));
    loader.is_some_and(|loader| loader.to_lowercase().starts_with("ldap"))
}

/// The environment variables that the units of this host set.
pub(super) fn defaults() -> String {
    let files = ["/etc/sysconfig/cman", "/etc/default/cman"];
    files.map(|path| fs::read_to_string(path).unwrap_or_default()).concat()
}

/// The last value of a variable in a file for systemd; `None` if it is empty or not set.
pub(super) fn variable(text: &str, name: &str) -> Option<String> {
    let value = |line: &str| Some(line.trim().strip_prefix(name)?.strip_prefix('=')?.to_owned());
    let value = text.lines().filter_map(value).next_back()?;
    let value = value.trim().trim_matches(['"', '\'']);
    (!value.is_empty()).then(|| value.to_owned())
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
    Connection::open(&Environment::from_env().socket, super::NAME)?.running()
}
