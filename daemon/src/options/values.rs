//! Parses the values of command-line options.

use std::time::Duration;

use confdb::boolean;

use super::{Load, Loader, SMALLEST};

/// Default timeout for the LDAP directory, seconds.
pub(super) const LOADER_TIMEOUT: &str = "30";

/// Parses a number. Yes and no count as numbers too.
pub(super) fn level(text: &str) -> Result<u32, String> {
    let number =
        text.parse().or_else(|error| boolean::parse_bool(text).map(u32::from).ok_or(error));
    number.map_err(|error| format!("{error}"))
}

/// Parses a value of `CONFIG_LOADER`, or a shorter name. An empty variable counts as unset.
pub(super) fn loader(text: &str) -> Result<Loader, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "" | "xmlconfig" | "xml" => Ok(Loader::File),
        "ldapconfig" | "ldap" => Ok(Loader::Directory),
        "corosync" | "corosync.conf" | "corosync_parser" => Ok(Loader::Corosync),
        _ => Err(format!("{text:?} is not known: there are xmlconfig, corosync and ldapconfig")),
    }
}

/// Finds the loader in a list of CMAN's modules.
#[expect(clippy::unnecessary_wraps, reason = "this is what the command line's reader calls")]
pub(super) fn loaders(text: &str) -> Result<Loader, String> {
    let has = |loader| text.split(':').any(|name| name.trim() == loader);
    Ok(match (has("ldapconfig"), has("corosync_parser")) {
        (true, _) => Loader::Directory,
        (false, true) => Loader::Corosync,
        (false, false) => Loader::File,
    })
}

/// Parses a timeout that is neither zero nor longer than a start may take.
pub(super) fn some_seconds(text: &str) -> Result<Duration, String> {
    let longest = Duration::from_secs(3600);
    let time = seconds(if text.is_empty() { LOADER_TIMEOUT } else { text })?;
    let fits = !time.is_zero() && time <= longest;
    if fits { Ok(time) } else { Err(format!("{text:?} is not a number from 1 to 3600")) }
}

/// Parses a message size and the number of senders.
pub(crate) fn load(text: &str) -> Result<Load, String> {
    let (size, senders) = match text.split_once(',') {
        Some((size, senders)) => (size, Some(senders)),
        None => (text, None),
    };
    let number = |text: &str| -> Result<usize, String> {
        text.parse().map_err(|error| format!("{text:?}: {error}"))
    };
    let size = number(size)?;
    if size < SMALLEST {
        return Err(format!("{size} bytes, at least {}", SMALLEST));
    }
    Ok(Load { size, senders: senders.map(number).transpose()? })
}

/// Parses a time in whole seconds.
pub(crate) fn seconds(text: &str) -> Result<Duration, String> {
    let seconds: u32 = text.parse().map_err(|error| format!("{text:?}: {error}"))?;
    Ok(Duration::from_secs(u64::from(seconds)))
}
