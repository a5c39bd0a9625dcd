//! Reads the identity of this host, by which the other nodes tell a reboot from a replacement.

use std::fs;
use std::path::Path;

use ring::digest::{SHA256, digest};

use crate::stack::HostId;

const HARDWARE_UUID: &str = "/sys/class/dmi/id/product_uuid";
const MACHINE_ID: &str = "/etc/machine-id";

/// systemd keeps a machine id here that it has not stored. The next boot may have another one.
const TRANSIENT_ID: &str = "/run/machine-id";

pub(super) fn read() -> HostId {
    let [hardware, system, transient] =
        [HARDWARE_UUID, MACHINE_ID, TRANSIENT_ID].map(|file| digest_of(Path::new(file)));
    HostId { hardware, system: if system == transient { 0 } else { system } }
}

/// Returns 0 for a missing or empty file. machine-id(5) forbids sending the id itself.
fn digest_of(file: &Path) -> u64 {
    let text = fs::read_to_string(file).unwrap_or_default();
    if text.trim().is_empty() {
        return 0;
    }
    let hash = digest(&SHA256, format!("clusterd host {}", text.trim()).as_bytes());
    hash.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}
