//! Settings of `fenced`: options of the command line override the cluster configuration.

use std::path::PathBuf;
use std::time::Duration;

use confdb::tree::{Handle, Tree};

use crate::node_agent::{Delays, HEAD_START};
use crate::plan::{MIN_TIMEOUT, Plan};
use crate::tools::HostPaths;
use crate::watchdog::Timers;

/// Command-line options.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Options {
    /// Enables debug logging.
    pub debug: bool,
    /// Assumes that nodes which are absent at startup are off.
    pub clean_start: bool,
    /// The same, only for nodes without a fence method.
    pub skip_undefined: bool,
    /// Delay in seconds before nodes are fenced that were absent at startup (`post_join_delay`). A
    /// negative value disables their fencing.
    pub post_join: Option<i64>,
    /// Delay in seconds before a failed node is fenced (`post_fail_delay`).
    pub post_fail: Option<u64>,
    /// Seconds between two rounds of fencing. An operator can override a failure during this time.
    pub override_time: Option<u64>,
    /// Path of the named pipe for the override.
    pub override_path: Option<PathBuf>,
}

/// Effective settings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Settings {
    pub plan: Plan,
    pub delays: Delays,
    /// See [`Options::clean_start`].
    pub clean_start: bool,
    /// See [`Options::override_path`].
    pub override_path: PathBuf,
    pub log_file: PathBuf,
    /// Whether no service waits for the fencing of a node.
    pub leases_suffice: bool,
}

/// Default name of the override pipe, in the run directory.
const DEFAULT_OVERRIDE_PIPE: &str = "fenced_override";

/// Default name of the log file, in the log directory.
const LOG: &str = "fenced.log";

/// Stands for an infinite delay. Other durations can be added without an overflow.
const INFINITE: Duration = Duration::from_secs(10 * 365 * 86_400);

impl Settings {
    /// Whether leases take the place of the fencing of this node.
    pub(super) fn is_exempt(&self, node: &str) -> bool {
        self.leases_suffice && self.plan.by_name(node).is_none_or(|it| it.methods.is_empty())
    }

    /// Reads the current cluster configuration.
    #[must_use]
    pub fn read(text: &[u8], options: &Options, paths: &HostPaths) -> Self {
        let tree = confdb::load::xml::load("cluster.conf", text).tree;
        let section = |name| -> Option<Handle> {
            let cluster = tree.children_named(Handle::ROOT, "cluster").next()?;
            tree.children_named(cluster, name).next()
        };
        let fencing = section("fence_daemon");
        let seconds = |key, usual| number(&tree, fencing, key).unwrap_or(usual);
        let post_join = options.post_join.map_or_else(
            || Duration::from_secs(seconds("post_join_delay", 6)),
            |given| u64::try_from(given).map_or(INFINITE, Duration::from_secs),
        );
        let post_fail = options.post_fail.unwrap_or_else(|| seconds("post_fail_delay", 0));
        let retry = options.override_time.unwrap_or_else(|| seconds("override_time", 3));
        let path = |key| text_of(&tree, fencing, key).map(PathBuf::from);
        let logs = section("logging").and_then(|logging| {
            let fenced = tree.children_named(logging, "logging_daemon").find(|daemon| {
                text_of(&tree, Some(*daemon), "name").is_some_and(|name| name == "fenced")
            })?;
            text_of(&tree, Some(fenced), "logfile").map(PathBuf::from)
        });
        let clean = number(&tree, fencing, "clean_start") == Some(1);
        Self {
            plan: Plan::read(&tree),
            leases_suffice: confdb::cluster::lease::replaces_fencing(&tree),
            delays: Delays {
                post_fail: Duration::from_secs(post_fail).min(INFINITE),
                post_join: post_join.min(INFINITE),
                retry: Duration::from_secs(retry.max(1)).min(INFINITE),
                contest: HEAD_START,
                silence: Timers::read(text).silence(),
                agents: MIN_TIMEOUT,
            },
            clean_start: options.clean_start || clean,
            override_path: options
                .override_path
                .clone()
                .or_else(|| path("override_path"))
                .unwrap_or_else(|| paths.run_dir.join(DEFAULT_OVERRIDE_PIPE)),
            log_file: logs.unwrap_or_else(|| paths.log_dir.join(LOG)),
        }
    }
}

fn text_of(tree: &Tree, object: Option<Handle>, key: &str) -> Option<String> {
    let text = tree.key(object?, key)?.value.as_text()?.trim();
    (!text.is_empty()).then(|| text.to_owned())
}

/// Reads a number. Negative and invalid values are ignored, as in CMAN.
fn number(tree: &Tree, object: Option<Handle>, key: &str) -> Option<u64> {
    text_of(tree, object, key)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{HostPaths, INFINITE, Options, Settings};

    #[test]
    fn the_longest_delays_cannot_overflow_a_deadline() {
        let text = format!(
            "<cluster><fence_daemon post_fail_delay='{0}' post_join_delay='{0}' \
             override_time='{0}'/></cluster>",
            u64::MAX
        );
        let paths = HostPaths::of_process();
        let delays = Settings::read(text.as_bytes(), &Options::default(), &paths).delays;
        assert_eq!([delays.post_fail, delays.post_join, delays.retry], [INFINITE; 3]);
    }
}
