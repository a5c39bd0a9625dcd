//! Waits for asynchronous effects: after a daemon has answered a command, other nodes, logs and
//! disks may change a moment later.

use std::fs;
use std::path::Path;
use std::time::Instant;

use client::Status;

use super::{Lab, TIMEOUT};
use crate::file_watch::FileWatch;

impl Lab {
    /// Waits until each of these hosts reports a state that satisfies `wanted`.
    ///
    /// # Panics
    /// After a timeout.
    pub fn shows(&self, hosts: &[usize], what: &str, wanted: impl Fn(&Status) -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        for &host in hosts {
            let shown = self.watch(host).shows(&wanted, deadline);
            assert!(shown, "host {host} does not show {what}\n{}", self.log(host));
        }
    }

    /// Waits until these hosts use a version of the configuration. A successful reply to a change
    /// only proves that one node uses it.
    ///
    /// # Panics
    /// After a timeout.
    pub fn wait_for_version(&self, hosts: &[usize], version: u64) {
        let what = format!("version {version}");
        self.shows(hosts, &what, |status| status.config_version == version);
    }

    /// Waits until these hosts accept only a secret key that no former host has.
    ///
    /// # Panics
    /// After a timeout.
    pub fn await_key(&self, hosts: &[usize]) {
        let has_key = |Status { counters, key, .. }| {
            let has_other = counters.iter().any(|(name, _)| name == "no_key" || name == "old_key");
            !has_other && !key.changing && key.former_nodes.is_empty()
        };
        for &host in hosts {
            let status = || self.connect(host).and_then(|mut daemon| daemon.status());
            self.until(host, "there is no secret key", || status().is_ok_and(has_key));
        }
    }

    /// Waits until the log of a host contains this text. A separate thread writes the log.
    ///
    /// # Panics
    /// After a timeout.
    pub fn logged(&self, host: usize, text: &str) {
        self.until(host, &format!("{text:?} is missing"), || self.whole_log(host).contains(text));
    }

    /// Waits until the content of a file satisfies `wanted`, and returns it. The disk may be slower
    /// than the ring.
    ///
    /// # Panics
    /// After a timeout.
    pub fn written(&self, host: usize, file: &Path, wanted: impl Fn(&str) -> bool) -> String {
        let read = || fs::read_to_string(file).unwrap_or_default();
        self.until(host, &format!("{} never matches", file.display()), || wanted(&read()));
        read()
    }

    /// The complete log of a host's daemons.
    #[must_use]
    pub fn whole_log(&self, host: usize) -> String {
        let home = self.home(host);
        // A daemon started by `cman_tool join` has no standard error and logs only to its file. The
        // others write to both.
        let log = fs::read_to_string(home.log());
        log.or_else(|_| fs::read_to_string(home.dir().join("log/clusterd.log"))).unwrap_or_default()
    }

    /// Waits until a condition is met, and checks it whenever a file of the host changes.
    fn until(&self, host: usize, otherwise: &str, mut look: impl FnMut() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        let home = self.home(host).dir();
        let places = [home.to_owned(), home.join("lib"), home.join("log")];
        let watch = FileWatch::new(places.iter().map(AsRef::as_ref)).expect("inotify works");
        while !look() {
            assert!(Instant::now() < deadline, "{otherwise}\n{}", self.log(host));
            watch.wait().expect("inotify works");
        }
    }
}
