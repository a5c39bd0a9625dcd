//! The state of a new machine, and the progress of its adoption, which is recorded there.
//!
//! A blank machine has no program of the cluster, so a shell script reads the state.

use std::collections::BTreeSet;

use crate::cluster::CONF;
use crate::cluster::access::inventory::STATE_DIR;
use crate::cluster::finding::Finding;
use crate::cluster::plan::shell_quote;
use crate::cluster::remote::Remote;
use crate::cluster::upgrade::PACKAGES;

/// Directory with the progress, which exists until the replacement is complete. The file `standby`
/// has the former state of the node, and `adopted` the id of the boot that adopted the files.
const PROGRESS: &str = "replacement";

/// Seconds.
const INSPECTION_TIMEOUT: u32 = 30;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    /// The machine does not have all packages and files yet.
    Blank,
    Adopted,
    Rebooted,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Machine {
    machine_id: String,
    boot_id: String,
    pub(super) has_conf: bool,
    /// Installed packages of the cluster.
    packages: BTreeSet<String>,
    /// Whether the node was in standby before the first attempt. `None` before that attempt.
    pub(super) was_standby: Option<bool>,
    /// Id of the boot that adopted the files.
    adopted_in: Option<String>,
}

impl Machine {
    pub(super) fn inspect(remote: &Remote, node: &str) -> Result<Self, Finding> {
        let script = format!(
            "echo machine $(cat /etc/machine-id); \
             echo boot $(cat /proc/sys/kernel/random/boot_id); \
             test ! -e {CONF} || echo conf yes; \
             for name in standby adopted; do \
             echo $name $(cat {STATE_DIR}/{PROGRESS}/$name); done; \
             dpkg-query -W -f '${{db:Status-Status}} ${{Package}}\\n' {PACKAGES}; :"
        );
        let output = remote.run_idempotent(node, &script, INSPECTION_TIMEOUT);
        Ok(Self::parse(&output.map_err(|why| why.finding(node, "ssh failed"))?))
    }

    pub(super) fn parse(text: &str) -> Self {
        let values =
            |key| text.lines().filter_map(move |it| it.strip_prefix(key)?.strip_prefix(' '));
        let value = |key| values(key).next().map(str::to_owned);
        Self {
            machine_id: value("machine").unwrap_or_default(),
            boot_id: value("boot").unwrap_or_default(),
            has_conf: value("conf").is_some(),
            packages: values("installed").map(str::to_owned).collect(),
            was_standby: value("standby").and_then(|it| it.parse().ok()),
            adopted_in: value("adopted"),
        }
    }

    /// Whether a package of the cluster is installed.
    pub(super) fn has(&self, package: &str) -> bool {
        self.packages.contains(package)
    }

    /// Whether this is certainly not the node itself, whose machine id was `old_id`. An adoption
    /// would replace the edits of an intact node, and reboot it.
    pub(super) fn is_new(&self, old_id: Option<&str>) -> bool {
        let has_other_id = |old: &str| !self.machine_id.is_empty() && old.trim() != self.machine_id;
        self.was_standby.is_some() || !self.has_conf || old_id.is_some_and(has_other_id)
    }

    pub(super) fn phase(&self) -> Phase {
        match &self.adopted_in {
            None => Phase::Blank,
            Some(boot) if *boot == self.boot_id => Phase::Adopted,
            Some(_) => Phase::Rebooted,
        }
    }

    /// Shell command that records that the machine has all packages and files.
    pub(super) fn record_adoption(&self) -> String {
        record("adopted", &self.boot_id)
    }
}

/// Shell command that records the begin of the replacement.
pub(super) fn record_begin(was_standby: bool) -> String {
    format!("mkdir -p {STATE_DIR}/{PROGRESS} && {}", record("standby", &was_standby.to_string()))
}

/// Shell command that records the end of the replacement.
pub(super) fn record_end() -> String {
    format!("rm -rf {STATE_DIR}/{PROGRESS}")
}

fn record(name: &str, value: &str) -> String {
    let directory = format!("{STATE_DIR}/{PROGRESS}");
    format!("echo {} >{directory}/{name} && sync -f {directory}", shell_quote(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configured_machine_is_new_only_with_a_proof() {
        let is_new = |state, old_id| Machine::parse(state).is_new(old_id);
        assert!(is_new("machine a\nstandby\n", Some("a\n")), "a clone of the same image");
        assert!(is_new("machine b\nconf yes\nstandby\n", Some("a\n")), "it has joined before");
        assert!(is_new("machine a\nconf yes\nstandby false\n", Some("a\n")), "it was interrupted");
        assert!(!is_new("machine a\nconf yes\nstandby\n", Some("a\n")));
        assert!(!is_new("machine b\nconf yes\nstandby\n", None));
        assert!(!is_new("machine\nconf yes\nstandby\n", Some("a\n")));
    }

    #[test]
    fn only_another_boot_id_proves_the_reboot() {
        let phase = |state| Machine::parse(state).phase();
        assert_eq!(phase("boot 1\nadopted\n"), Phase::Blank);
        assert_eq!(phase("boot 1\nadopted 1\n"), Phase::Adopted);
        assert_eq!(phase("boot 2\nadopted 1\n"), Phase::Rebooted);
    }
}
