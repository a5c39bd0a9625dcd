//! Command-line tools `clusvcadm` and `clustat`, compatible with rgmanager.
//!
//! Standard output and exit statuses equal those of rgmanager byte for byte, because scripts parse
//! them. Reasons and hints are printed to stderr, by `clustat -l`, and in JSON.

mod clones;
pub mod clustat;
pub mod clusvcadm;
mod problems;
mod show;
mod waits;
mod xml;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::machine::{Condition, Services};

/// Adds the default prefix to a service name: `www` becomes `service:www`.
fn full_name(name: &str) -> String {
    resources::plan::full_name(name)
}

/// Formats a time like `ctime` of the C library: `Fri Nov 20 10:56:43 2026`.
fn date(seconds: u64) -> String {
    let at = Timestamp::from_second(i64::try_from(seconds).unwrap_or(i64::MAX)).unwrap_or_default();
    at.to_zoned(TimeZone::system()).strftime("%a %b %e %H:%M:%S %Y").to_string()
}

/// Name of a node, or `none`.
fn node(services: &Services, node: Option<u32>) -> String {
    node.map_or_else(|| "none".to_owned(), |node| services.policies().name(node))
}

/// Owner for the table of `clustat`. If the service is not running, the last owner in parentheses.
fn owner(services: &Services, shown: &Condition) -> String {
    match shown.owner {
        Some(owner) if shown.state != "failed" => services.policies().name(owner),
        owner => format!("({})", node(services, owner.or(shown.last_owner))),
    }
}
