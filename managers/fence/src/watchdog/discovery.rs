//! Finds the watchdog of this host and its kernel module. The device is never opened here, because
//! that starts it, and some drivers cannot be stopped.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::DEVICE_PATH;

/// The module that gives any host a watchdog.
pub const SOFTDOG: &str = "softdog";

/// The only device of drivers that do not use the watchdog core, such as `ipmi_watchdog`.
const LEGACY_PATH: &str = "/dev/watchdog";

/// A watchdog device that exists.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Discovered {
    pub path: String,
    /// `None` if the driver is part of the kernel, or unknown.
    pub module: Option<String>,
}

/// The watchdog at the `configured` path, or else the first one of this host.
#[must_use]
pub fn discover(configured: Option<&str>) -> Option<Discovered> {
    discover_below(Path::new("/"), configured)
}

fn discover_below(root: &Path, configured: Option<&str>) -> Option<Discovered> {
    let exists = |path: &&str| root.join(path.trim_start_matches('/')).exists();
    let usual = || [DEVICE_PATH, LEGACY_PATH].into_iter().find(exists);
    let path = configured.map_or_else(usual, |path| Some(path).filter(exists))?;
    let is_module = |name: &String| root.join("sys/module").join(name).join("initstate").exists();
    Some(Discovered { path: path.to_owned(), module: driver(root, path).filter(is_module) })
}

fn driver(root: &Path, path: &str) -> Option<String> {
    let name = if path == LEGACY_PATH { DEVICE_PATH } else { path }.strip_prefix("/dev/")?;
    let class = root.join("sys/class/watchdog").join(name);
    if !class.exists() {
        return (path == LEGACY_PATH).then(|| "ipmi_watchdog".to_owned());
    }
    if fs::read_to_string(class.join("identity")).is_ok_and(|it| it.trim() == "Software Watchdog") {
        return Some(SOFTDOG.to_owned());
    }
    let module = fs::read_link(class.join("device/driver/module")).ok()?;
    Some(module.file_name()?.to_str()?.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The device and module on a host with these files. A text with `../` is a symbolic link.
    fn found(files: &[(&str, &str)], configured: Option<&str>) -> Option<String> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let file = root.path().join(path);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            if text.starts_with("../") {
                std::os::unix::fs::symlink(text, file).unwrap();
            } else {
                fs::write(file, text).unwrap();
            }
        }
        let Discovered { path, module } = discover_below(root.path(), configured)?;
        Some(format!("{path} {}", module.unwrap_or_default()))
    }

    #[test]
    fn the_first_watchdog_is_found_with_its_module() {
        let both = [
            ("dev/watchdog", ""),
            ("dev/watchdog0", ""),
            ("sys/class/watchdog/watchdog0/device/driver/module", "../../module/iTCO_wdt"),
            ("sys/module/iTCO_wdt/initstate", "live"),
            ("dev/watchdog1", ""),
            ("sys/class/watchdog/watchdog1/identity", "Software Watchdog\n"),
            ("sys/module/softdog/initstate", "live"),
        ];
        assert_eq!(found(&both, None).unwrap(), "/dev/watchdog0 iTCO_wdt");
        assert_eq!(found(&both[..3], None).unwrap(), "/dev/watchdog0 ", "part of the kernel");
        assert_eq!(found(&both, Some("/dev/watchdog1")).unwrap(), "/dev/watchdog1 softdog");
        assert_eq!(found(&both, Some("/dev/watchdog2")), None);
        let ipmi = [("dev/watchdog", ""), ("sys/module/ipmi_watchdog/initstate", "live")];
        assert_eq!(found(&ipmi, None).unwrap(), "/dev/watchdog ipmi_watchdog");
        assert_eq!(found(&[], None), None);
    }
}
