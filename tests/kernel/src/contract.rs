//! The rules of a watchdog that the proofs of `fenced` rely on, tested with the code of `fenced`.
//!
//! The watchdog must report its expiry instead of resetting the host. Never run this on a real one.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use fence::watchdog::device::Device;
use tempfile::TempDir;

/// Longest delay of an expiry on a busy host. The rules on earlier expiries need no tolerance.
const DELAY: Duration = Duration::from_secs(60);

/// A watchdog under test.
pub struct Contract<'a> {
    path: &'a Path,
    expiries: &'a Receiver<Instant>,
    timeout: Duration,
    run_dir: TempDir,
}

impl<'a> Contract<'a> {
    /// `expiries` receives the time of each expiry of the watchdog at `path`.
    ///
    /// # Panics
    /// If there is no temporary directory.
    #[must_use]
    pub fn new(path: &'a Path, expiries: &'a Receiver<Instant>, timeout: Duration) -> Self {
        let run_dir = tempfile::tempdir().expect("the temporary directory is writable");
        Self { path, expiries, timeout, run_dir }
    }

    /// Verifies a driver that can be stopped.
    ///
    /// # Panics
    /// If a rule is broken.
    pub fn verify(&self) {
        let mut device = self.open();
        assert!(device.arm(Duration::from_secs(1 << 20), self.run_dir.path()).is_err());
        device.stop().expect("a watchdog with a refused timeout can be stopped");
        drop(device);

        let mut device = self.armed();
        self.restarts_timeout("a write", || device.feed().expect("it is open"));
        device.stop().expect("it has a way out");
        drop(device);

        // The holder ends together with `fenced`.
        let file = self.unheld();
        self.restarts_timeout("a close", || drop(file));
        self.open().stop().expect("it has a way out");

        // Another program stops a free watchdog, as `wdctl` does.
        self.unheld().write_all(b"V").expect("it is open");
        self.stays_silent(self.timeout * 3 / 2, "after a magic close");

        // `fenced` is killed.
        drop(self.armed());
        let opened = File::options().write(true).open(self.path);
        assert_eq!(opened.map(drop).map_err(|why| why.kind()), Err(ErrorKind::ResourceBusy));
        Command::new("wdctl").arg(self.path).output().expect("util-linux is installed");
        self.expiries.recv_timeout(self.timeout + DELAY).expect("wdctl has not stopped it");
        self.open().stop().expect("the next fenced takes it over");

        self.armed().stop().expect("it has a way out");
        self.stays_silent(self.timeout * 3 / 2, "after a stop");
    }

    /// Verifies a driver with the option `nowayout`, which keeps running afterwards.
    ///
    /// # Panics
    /// If a rule is broken.
    pub fn verify_nowayout(&self) {
        let mut device = self.armed();
        let why = device.stop().expect_err("there is no way out").to_string();
        assert!(why.contains("nowayout"), "{why}");
        drop(device);
        let mut file = self.free();
        self.restarts_timeout("a magic close", move || file.write_all(b"V").expect("it is open"));
    }

    /// Opens the watchdog as `fenced` does.
    ///
    /// # Panics
    /// If that fails.
    #[must_use]
    pub fn open(&self) -> Device {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let opening = Device::open(self.path, self.run_dir.path());
        runtime.expect("a runtime starts").block_on(opening).expect("the watchdog is free")
    }

    fn armed(&self) -> Device {
        let mut device = self.open();
        assert_eq!(
            device.arm(self.timeout, self.run_dir.path()).expect("the driver is suitable"),
            self.timeout
        );
        device
    }

    /// The only descriptor of a running watchdog with the timeout of the test.
    fn unheld(&self) -> File {
        self.armed().stop().expect("it has a way out");
        self.free()
    }

    /// Opens the watchdog as another program does, as soon as it is free.
    fn free(&self) -> File {
        let end = Instant::now() + DELAY;
        loop {
            match File::options().write(true).open(self.path) {
                Err(why) if why.kind() == ErrorKind::ResourceBusy && Instant::now() < end => {}
                opened => return opened.expect("the watchdog is free"),
            }
        }
    }

    /// Verifies that the watchdog expires a whole timeout after an action, and not before.
    fn restarts_timeout(&self, action: &str, act: impl FnOnce()) {
        self.stays_silent(self.timeout / 4, "before its timeout");
        let before = Instant::now();
        act();
        let expired = self.expiries.recv_timeout(self.timeout + DELAY);
        let after = expired.unwrap_or_else(|_| panic!("{action} has stopped it")) - before;
        assert!(after >= self.timeout * 19 / 20, "expired {after:?} after {action}");
        println!("{}: expired {after:.2?} after {action}", self.path.display());
    }

    fn stays_silent(&self, time: Duration, when: &str) {
        assert!(self.expiries.recv_timeout(time).is_err(), "it has expired {when}");
    }
}
