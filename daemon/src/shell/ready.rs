//! Reports the state of the startup to the service manager (`sd_notify(3)`), and to the tool that
//! started the daemon and waits on a pipe. Errors are ignored, because neither of the two has to
//! exist.

use std::fs::OpenOptions;
use std::io::Write;
use std::time::Duration;

/// Timeout extension requested with each progress report of a startup that waits.
const STARTUP_EXTENSION: Duration = Duration::from_secs(90);

/// Receivers of startup notifications.
#[derive(Debug, Default)]
pub(super) struct Readiness {
    descriptor: Option<u32>,
    /// The status text that the service manager shows for this node.
    shown: String,
    silent: bool,
}

impl Readiness {
    /// `descriptor` is the write end of a pipe whose reader waits for the result of the startup.
    #[must_use]
    pub(super) const fn new(descriptor: Option<u32>) -> Self {
        Self { descriptor, shown: String::new(), silent: false }
    }

    /// Reports nothing: the service manager belongs to the program that embeds the node.
    pub(super) fn silent() -> Self {
        Self { silent: true, ..Self::default() }
    }

    /// Startup is complete, and the daemon accepts requests.
    pub(super) fn ready(&mut self) {
        self.send_result("ready");
        self.notify("READY=1");
    }

    /// Startup has failed.
    pub(super) fn failed(&mut self, why: &str) {
        self.send_result(why);
        self.notify(&format!("STATUS={why}"));
    }

    /// Updates the status line of the service manager.
    pub(super) fn shows(&mut self, state: String) {
        if self.shown != state {
            self.notify(&format!("STATUS={state}"));
            self.shown = state;
        }
    }

    /// Startup waits for `what`. Extends the startup timeout of the service manager.
    pub(super) fn waits(&mut self, what: String) {
        self.notify(&format!("EXTEND_TIMEOUT_USEC={}", STARTUP_EXTENSION.as_micros()));
        self.shows(what);
    }

    /// The daemon is shutting down.
    pub(super) fn stopping(&self) {
        self.notify("STOPPING=1");
    }

    /// Resets the watchdog of the service manager.
    pub(super) fn alive(&self) {
        self.notify("WATCHDOG=1");
    }

    /// Interval for [`Readiness::alive`]: half of the watchdog timeout. `None` without a watchdog.
    #[must_use]
    pub(super) fn pulse() -> Option<Duration> {
        service_manager::watchdog_timeout().map(|timeout| timeout / 2)
    }

    fn send_result(&mut self, text: &str) {
        let Some(descriptor) = self.descriptor.take() else { return };
        // The descriptor is opened again through `/proc`, because safe Rust cannot take ownership
        // of a bare descriptor number.
        let path = format!("/proc/self/fd/{descriptor}");
        let written =
            OpenOptions::new().write(true).open(path).and_then(|mut pipe| writeln!(pipe, "{text}"));
        if let Err(error) = written {
            tracing::warn!(target: "MAIN", "cannot write to descriptor {descriptor}: {error}");
        }
        if let Ok(number) = i32::try_from(descriptor)
            && number > 2
        {
            // Close the original descriptor, so that the reader sees the end of the pipe.
            let _ = nix::unistd::close(number);
        }
    }

    fn notify(&self, state: &str) {
        if !self.silent {
            service_manager::notify(state);
        }
    }
}

#[cfg(feature = "program")]
mod service_manager {
    pub(super) use sd_notify::watchdog_enabled as watchdog_timeout;

    pub(super) fn notify(state: &str) {
        // Without a service manager this fails, and there is nobody to report it to.
        let _ = sd_notify::notify(&[sd_notify::NotifyState::Custom(state)]);
    }
}

/// The service manager belongs to the program that embeds the node.
#[cfg(not(feature = "program"))]
mod service_manager {
    pub(super) const fn watchdog_timeout() -> Option<std::time::Duration> {
        None
    }

    pub(super) const fn notify(_state: &str) {}
}
