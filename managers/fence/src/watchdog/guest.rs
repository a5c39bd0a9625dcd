//! Detects virtual machines. Their watchdogs stand still while the hypervisor pauses them.

use std::fs;
use std::path::Path;

use confdb::cluster::fencing::watchdog::AGENT;

/// Warning for a guest that relies on its watchdog.
pub(super) const WARNING: &str = "this host is a virtual machine: a paused machine is not reset, \
                                  and may write again when it resumes; prefer a fence agent for \
                                  the hypervisor";

/// Beginnings of the manufacturers that hypervisors report. Only x86 has a processor flag.
const VENDORS: [&str; 5] = ["QEMU", "VMware", "Xen", "Parallels", "OpenStack"];

/// Whether this host is a virtual machine.
pub(super) fn is_guest() -> bool {
    is_guest_below(Path::new("/"))
}

/// Text to append to the result of a check, if this fence agent relies on the watchdog of a guest.
pub(crate) fn note(agent: &str) -> String {
    let uses_watchdog = matches!(agent.rsplit('/').next(), Some(AGENT | "fence_sbd"));
    if uses_watchdog && is_guest() { format!(" (warning: {WARNING})") } else { String::new() }
}

fn is_guest_below(root: &Path) -> bool {
    let read = |path| fs::read_to_string(root.join(path)).unwrap_or_default();
    let (processors, vendor) = (read("proc/cpuinfo"), read("sys/class/dmi/id/sys_vendor"));
    let flags = processors.lines().find(|line| line.starts_with("flags")).unwrap_or_default();
    flags.split_whitespace().any(|flag| flag == "hypervisor")
        || VENDORS.iter().any(|name| vendor.starts_with(name))
        || read("sys/class/dmi/id/product_name").contains("Virtual Machine")
        || root.join("proc/device-tree/hypervisor").exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guests_are_recognized_by_processor_or_firmware() {
        for (path, text, expected) in [
            ("proc/cpuinfo", "processor\t: 0\nflags\t\t: fpu hypervisor lahf_lm\n", true),
            ("proc/cpuinfo", "model name\t: no hypervisor\nflags\t\t: fpu vmx\n", false),
            ("sys/class/dmi/id/sys_vendor", "QEMU\n", true),
            ("sys/class/dmi/id/sys_vendor", "Dell Inc.\n", false),
            ("sys/class/dmi/id/product_name", "KVM Virtual Machine\n", true),
            ("proc/device-tree/hypervisor/compatible", "linux,kvm", true),
        ] {
            let root = tempfile::tempdir().expect("it is writable");
            let file = root.path().join(path);
            fs::create_dir_all(file.parent().expect("it has one")).expect("it is ours");
            fs::write(file, text).expect("it is ours");
            assert_eq!(is_guest_below(root.path()), expected, "{path}: {text}");
        }
    }
}
