//! Adapts remedies to the distribution of this host.

use std::path::Path;

/// Commands, packages and paths of Debian, with those of RHEL. Longer ones come first.
const RHEL: [(&str, &str); 7] = [
    ("apt install --only-upgrade", "dnf upgrade"),
    ("apt install", "dnf install"),
    ("_*.deb", "-[0-9]*.rpm"),
    (" fence-agents", " fence-agents-all"),
    ("systemd-timesyncd", "chrony"),
    ("/usr/local/share/ca-certificates", "/etc/pki/ca-trust/source/anchors"),
    ("update-ca-certificates", "update-ca-trust"),
];

/// Adapts a remedy that is written for Debian to the package manager of this host.
#[must_use]
pub fn for_this_system(remedy: &str) -> String {
    let has = |program: &str| Path::new("/usr/bin").join(program).exists();
    if has("dnf") && !has("apt") { for_rhel(remedy) } else { remedy.to_owned() }
}

pub(crate) fn for_rhel(remedy: &str) -> String {
    RHEL.iter().fold(remedy.to_owned(), |remedy, (debian, rhel)| remedy.replace(debian, rhel))
}
