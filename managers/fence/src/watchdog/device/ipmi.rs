//! The driver `ipmi_watchdog`, which does not use the watchdog core of Linux.
//!
//! It has a magic close, but does not declare it. Its only device is `/dev/watchdog`, and its
//! settings are parameters of the module. Its ioctl stops the timer even with `nowayout`.

use std::fs;
use std::path::{Path, PathBuf};

/// Directory with the parameters of the module.
pub(super) const PARAMETERS: &str = "/sys/module/ipmi_watchdog/parameters";

/// Maximum timeout in seconds. The BMC gets 16 bits of tenths, and the driver does not check that.
pub(super) const MAX_TIMEOUT: u32 = 6553;

/// The directory with the parameters of the driver.
#[derive(Debug)]
pub(super) struct Ipmi(PathBuf);

impl Ipmi {
    /// `None` if `identity` is the name of another driver.
    pub(super) fn of(identity: &[u8], parameters: &Path) -> Option<Self> {
        (identity == b"IPMI").then(|| Self(parameters.to_owned()))
    }

    pub(super) fn is_nowayout(&self) -> bool {
        ["Y", "1"].contains(&self.parameter("nowayout").as_str())
    }

    /// The action of the BMC at the timeout, unless it stops the host.
    pub(super) fn harmless_action(&self) -> Option<String> {
        let action = self.parameter("action");
        (!["reset", "power_cycle", "power_off"].contains(&action.as_str())).then_some(action)
    }

    fn parameter(&self, name: &str) -> String {
        fs::read_to_string(self.0.join(name)).unwrap_or_default().trim().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::Device;
    use super::{Ipmi, fs};

    /// The device is a plain file, so the first ioctl fails.
    #[test]
    fn only_this_driver_is_armed_without_a_declared_magic_close() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("action"), "reset\n").unwrap();
        for (identity, reason) in [("IPMI", "cannot be set to 5 s"), ("other", "no magic close")] {
            let (file, path) = (tempfile::tempfile().unwrap(), "watchdog".into());
            let ipmi = Ipmi::of(identity.as_bytes(), dir.path());
            let mut device = Device { file, path, has_magic_close: false, ipmi, holder: None };
            let why = device.arm(Duration::from_secs(5), dir.path()).unwrap_err();
            assert!(why.to_string().contains(reason), "{identity}: {why}");
        }
    }

    #[test]
    fn the_driver_is_accepted_only_if_it_stops_the_host() {
        let dir = tempfile::tempdir().unwrap();
        assert!(Ipmi::of(b"iTCO_wdt", dir.path()).is_none());
        let ipmi = Ipmi::of(b"IPMI", dir.path()).unwrap();
        assert!(ipmi.harmless_action().is_some(), "the action is unknown");
        for (action, nowayout, expected) in [
            ("reset", "N", (true, false)),
            ("power_cycle", "Y", (true, true)),
            ("none", "N", (false, false)),
        ] {
            fs::write(dir.path().join("action"), format!("{action}\n")).unwrap();
            fs::write(dir.path().join("nowayout"), format!("{nowayout}\n")).unwrap();
            assert_eq!(
                (ipmi.harmless_action().is_none(), ipmi.is_nowayout()),
                expected,
                "{action}"
            );
        }
    }
}
