//! Detects virtual machines. Their watchdogs stand still while the hypervisor pauses them, and
//! their BMCs stay behind when they migrate.

use std::fs;
use std::path::Path;
use std::sync::OnceLock;

/// Beginnings of the manufacturers that hypervisors report. Only x86 has a processor flag.
const VENDORS: [&str; 8] =
    ["QEMU", "VMware", "Xen", "Parallels", "OpenStack", "Amazon EC2", "Google", "KubeVirt"];

/// Whether this host is a virtual machine.
#[must_use]
pub fn is_guest() -> bool {
    static IS_GUEST: OnceLock<bool> = OnceLock::new();
    *IS_GUEST.get_or_init(|| is_guest_below(Path::new("/")))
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
            ("sys/class/dmi/id/sys_vendor", "Amazon EC2\n", true),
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
