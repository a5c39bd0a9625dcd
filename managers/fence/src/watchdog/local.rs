//! Life cycle of the watchdog of this host: when the device is opened, fed and stopped.

use std::path::PathBuf;
use std::time::Duration;

use runtime::register::Link;
use tracing::{info, warn};

use super::device::{Device, DeviceError};
use super::feeder::Feeder;
use super::table::{Command, Table};
use super::{DeviceSettings, Settings, unannounced};

/// Interval between attempts to use the device.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Interval for feeding a watchdog that is not used any more, and cannot be stopped.
const UNUSED_INTERVAL: Duration = Duration::from_millis(500);

/// The watchdog of this host. Times are durations since a start chosen by the caller.
pub(super) struct Local {
    run_dir: PathBuf,
    feeder: Feeder,
    /// The configured device.
    wanted: Option<DeviceSettings>,
    /// The running watchdog, and the settings that it was started with.
    running: Option<(Device, DeviceSettings)>,
    /// Watchdogs that cannot be stopped. No node relies on them, so they are always fed.
    unused: Vec<Device>,
    /// Earliest time of the next attempt to use the device.
    retry_at: Duration,
    /// Another node has asked this one to let its watchdog expire.
    is_condemned: bool,
    register: Link,
    /// The id of this watchdog, and whether the present cluster daemon has it.
    id: u64,
    is_announced: bool,
}

impl Local {
    pub(super) const fn new(run_dir: PathBuf, feeder: Feeder, register: Link, id: u64) -> Self {
        Self {
            run_dir,
            feeder,
            wanted: None,
            running: None,
            unused: Vec::new(),
            retry_at: Duration::ZERO,
            is_condemned: false,
            register,
            id,
            is_announced: false,
        }
    }

    /// Notes that the cluster daemon has ended. Its successor does not know the watchdog.
    pub(super) const fn on_disconnected(&mut self) {
        self.is_announced = false;
    }

    /// Ends the reliance of the register on the watchdog. Returns whether it may stop.
    async fn withdraw(&mut self) -> bool {
        self.is_announced = false;
        self.running.is_none() || self.register.set_watchdog(None).await
    }

    /// Applies new settings. Without any, the watchdog stops once the others have recorded that.
    pub(super) fn configure(&mut self, settings: Option<&Settings>) {
        self.retry_at = Duration::ZERO;
        self.wanted = settings.and_then(|settings| settings.device.clone());
        if let Some(Settings { name, timers, .. }) = settings {
            self.feeder.set_name(name.clone());
            self.feeder.set_timers(timers.token, timers.grace);
        }
    }

    /// Starts or stops the watchdog as configured. `acts` is false while this node is not in the
    /// quorate partition.
    pub(super) async fn adjust(&mut self, now: Duration, acts: bool, table: &Table) {
        self.is_condemned |= self.feeder.is_condemned(table);
        let is_released = acts && self.feeder.is_released(table);
        if self.running.as_ref().is_some_and(|(_, used)| self.wanted.as_ref() != Some(used)) {
            self.feeder.set_watchdog(None, String::new());
        }
        // A stop that was announced is completed, even if the old settings have returned.
        if is_released && self.feeder.deadline().is_none() && self.withdraw().await {
            self.stop();
            unannounced::clear(&self.run_dir);
        }
        let is_due = is_released && self.running.is_none() && now >= self.retry_at;
        if let Some(wanted) = self.wanted.clone().filter(|_| is_due)
            && let Err(why) = self.start(wanted).await
        {
            warn!(error = %why, "the watchdog is not running: {why}");
            self.feeder.set_watchdog(None, why.to_string());
            self.retry_at = now + RETRY_INTERVAL;
        }
        if acts && self.running.is_some() && !self.is_announced {
            self.is_announced = self.register.set_watchdog(Some(self.id)).await;
        }
    }

    /// Feeds the watchdog if that is allowed. Returns a command for the table.
    pub(super) fn feed(&mut self, now: Duration, acts: bool, table: &Table) -> Option<Command> {
        let (feeds, command) = self.feeder.step(now, acts, table);
        let running = self.running.iter_mut().filter(|_| feeds).map(|(device, _)| device);
        for device in running.chain(&mut self.unused) {
            if let Err(why) = device.feed() {
                warn!(error = %why, "cannot feed the watchdog, so this host restarts soon: {why}");
            }
        }
        command
    }

    /// Time of the next step if no event arrives before.
    pub(super) fn deadline(&self, now: Duration, acts: bool) -> Option<Duration> {
        let renewal = self.feeder.deadline().filter(|_| acts);
        let unused = (!self.unused.is_empty()).then_some(now + UNUSED_INTERVAL);
        let retry = Some(self.retry_at).filter(|at| *at > now);
        [renewal, unused, retry].into_iter().flatten().min()
    }

    pub(super) const fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Prepares the end of `fenced`. A watchdog that the other nodes still rely on continues if
    /// there is a `reason` for that.
    pub(super) async fn end(&mut self, reason: Option<&str>) {
        let asked = self.is_condemned.then_some("another node has asked for a reset");
        let mut reason = asked.or(reason);
        if reason.is_none() && !self.withdraw().await {
            reason = Some("the cluster daemon does not reply");
        }
        match (&self.running, reason) {
            (Some((_, used)), Some(reason)) => warn!(
                "{reason}, so the watchdog continues: this host restarts within {} s unless \
                 fenced starts again",
                used.timeout.as_secs()
            ),
            (Some(_), None) => self.stop(),
            (None, _) => {}
        }
        for path in self.unused.iter().map(|device| device.path().display()) {
            warn!(device = %path, "{path} restarts this host unless fenced starts again in time");
        }
    }

    async fn start(&mut self, wanted: DeviceSettings) -> Result<(), DeviceError> {
        let mut device = match self.unused.iter().position(|it| it.path() == wanted.path) {
            Some(index) => self.unused.swap_remove(index),
            None => Device::open(&wanted.path, &self.run_dir).await?,
        };
        let timeout = match device.arm(wanted.timeout, &self.run_dir) {
            Ok(timeout) => timeout,
            Err(why) => {
                if device.stop().is_err() {
                    self.unused.push(device);
                }
                return Err(why);
            }
        };
        let (path, seconds) = (wanted.path.display(), timeout.as_secs());
        info!(
            device = %path,
            "{path} restarts this host {seconds} s after it has lost the cluster"
        );
        if timeout < wanted.timeout {
            warn!("the driver has shortened the timeout: the loss of a node may reset this host");
        }
        if device.is_nowayout() {
            warn!("{path} has the option nowayout: this host also restarts when fenced is stopped");
        }
        self.feeder.set_watchdog(Some(timeout), String::new());
        self.running = Some((device, wanted));
        Ok(())
    }

    fn stop(&mut self) {
        let Some((mut device, _)) = self.running.take() else { return };
        match device.stop() {
            Ok(()) => info!("the watchdog has stopped"),
            Err(why) => {
                warn!(error = %why, "the watchdog cannot be stopped: {why}");
                self.unused.push(device);
            }
        }
    }
}
