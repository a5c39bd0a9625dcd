//! The report of a host: the input of diagnosis and plans.
//!
//! The report is sent as JSON, possibly between different releases: unknown fields are ignored,
//! missing ones get their default, and names in JSON must not change. It contains a fingerprint of
//! the key, not the key.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use confdb::Configuration;
pub(super) use control::questions::{DeviceCheck as FenceCheck, MemoryRootProblem};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

const FINGERPRINT_BYTES: usize = 8;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ReportRequest {
    /// Names to resolve on the host.
    pub(super) names: BTreeSet<String>,
    /// Whether to report the engine.
    pub(super) engine: bool,
    /// Whether to leave out the test of the other engine. Corosync logs it like a shutdown.
    pub(super) keeps_engine: bool,
    /// Path of the next key that the cluster is about to use.
    pub(super) next_key: Option<String>,
    /// Whether to report the keys of earlier versions, too.
    pub(super) stored_keys: bool,
    /// Whether to access the witness again, instead of reporting the last result.
    pub(super) probe_witness: bool,
    /// Whether to report the register.
    pub(super) register: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct HostReport {
    /// Installed release.
    pub(super) release: String,
    /// Whether the report was written by root.
    pub(super) root: bool,
    /// Unix time in milliseconds.
    pub(super) clock: i64,
    /// Whether systemd starts the services.
    pub(super) systemd: bool,
    /// Whether `cluster disable` keeps the cluster from starting at boot.
    pub(super) disabled_at_boot: bool,
    /// Addresses of the network interfaces.
    pub(super) addresses: Vec<IpAddr>,
    /// Addresses of the requested names as this host resolves them; empty if unknown.
    pub(super) names: BTreeMap<String, Vec<IpAddr>>,
    /// Content of `cluster.conf`.
    pub(super) conf: Option<String>,
    /// Path of `cluster.conf`.
    pub(super) conf_path: Option<String>,
    /// The directory of the state, if `/etc/default/cman` names another one than a shell would use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) state_dir: Option<String>,
    /// Whether the host has stored a register.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_register: bool,
    /// Whether it has stored that, promotions, or versions of files.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_history: bool,
    /// Whether the daemon does not start, because a consent has given up its configuration.
    pub(super) is_given_up: bool,
    /// Whether it is the copy of an LDAP directory.
    pub(super) in_directory: bool,
    /// Whether the daemon uses exactly this content.
    pub(super) conf_in_use: bool,
    /// Differences between the files and the settings in use: see [`client::map::UNUSED`].
    pub(super) unused: String,
    /// Content of `corosync.conf`, if there is no `cluster.conf`.
    pub(super) corosync_conf: Option<String>,
    pub(super) key: Option<KeyFile>,
    /// Whether the key file was changed after the daemon had started.
    pub(super) key_changed: bool,
    /// The requested next key, without a fingerprint if the file is missing.
    pub(super) next_key: Option<KeyFile>,
    /// For key files with an added line end: the fingerprint of the key by that of the whole file.
    /// The latter stands in `key` and `next_key` between hosts.
    pub(super) edited_keys: BTreeMap<String, String>,
    /// Fingerprints of the key files of all stored versions, if requested.
    pub(super) stored_keys: BTreeSet<String>,
    /// State of the daemon; `None` if it does not run.
    pub(super) daemon: Option<Daemon>,
    /// Last log lines of a daemon that has failed.
    pub(super) complaints: Vec<String>,
    /// State of `corosync-qdevice`.
    pub(super) device: QdeviceState,
    /// `None` unless the daemon runs with a witness of `cluster-witness`.
    pub(super) witness: Option<WitnessReport>,
    /// The copy of the register, if requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) register: Option<RegisterReport>,
    /// Whether `fenced` runs.
    pub(super) fenced: bool,
    pub(super) fenced_installed: bool,
    /// Whether `rgmanager` runs or is about to start.
    pub(super) rgmanager: bool,
    pub(super) rgmanager_installed: bool,
    /// Whether the service that sends alerts runs, or is about to start.
    pub(super) alerts: bool,
    pub(super) alerts_installed: bool,
    pub(super) qdiskd_installed: bool,
    /// Whether `cluster-witness` is installed.
    pub(super) witness_installed: bool,
    /// Whether `cluster-witness vote` runs.
    pub(super) witness_runs: bool,
    /// Whether the lock manager of the kernel uses TCP.
    pub(super) dlm_tcp: bool,
    /// Directories of the cluster that are not writable.
    pub(super) unwritable: BTreeMap<String, Unwritable>,
    /// Results of the test of the fence devices, filled in later.
    pub(super) fencing: Vec<FenceCheck>,
    /// Problems of the root file system in memory, with their remedies.
    pub(super) memory_root: Vec<MemoryRootProblem>,
    /// The engine and its configuration, if requested.
    pub(super) engine: Option<EngineReport>,
}

/// State of the engine and of the services on top of it, for moving a cluster between Corosync and
/// `clusterd`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct EngineReport {
    /// The running engine, "corosync" or "clusterd"; `None` if none runs.
    pub(super) running: Option<String>,
    /// Content of `corosync.conf`.
    pub(super) conf: Option<String>,
    /// Whether a `cluster.conf` takes precedence over it.
    pub(super) has_cluster_conf: bool,
    /// Fingerprint of `/etc/corosync/authkey`.
    pub(super) key: Option<String>,
    /// Number of members that this node sees.
    pub(super) members: u32,
    pub(super) quorate: bool,
    /// Links of Corosync that are disconnected, as its tool prints them.
    pub(super) broken_links: Vec<String>,
    /// Whether Pacemaker runs.
    pub(super) pacemaker: bool,
    /// Whether it is known to have no resources.
    pub(super) has_empty_cib: bool,
    /// Whether the HA manager of Proxmox VE runs.
    pub(super) proxmox_ha: bool,
    /// Whether the lock manager of GFS2 runs.
    pub(super) dlm: bool,
    /// Votes of the members and of the witness.
    pub(super) votes: u32,
    /// Active units that use the engine.
    pub(super) users: BTreeSet<String>,
    /// Reasons why this host cannot switch to the other engine, with their remedies.
    pub(super) obstacles: Vec<(String, String)>,
    /// Whether new programs load the libraries of the engine that does not run.
    pub(super) wrong_libraries: bool,
    /// Watchdog timeout of sbd in seconds, if it runs.
    pub(super) sbd_timeout: Option<u64>,
    /// The journal of an unfinished `cluster adopt`.
    pub(super) journal: Option<String>,
    /// State of the cluster as Corosync sees it, if that is running.
    pub(super) corosync: Option<Daemon>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Unwritable {
    Full,
    ReadOnly,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct KeyFile {
    /// Truncated hash of the key, to compare hosts.
    #[serde(rename = "mark")]
    pub(super) fingerprint: String,
    /// Whether users other than the owner can read the file.
    pub(super) open: bool,
}

/// State of the cluster as one daemon sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Daemon {
    /// Release of the running daemon.
    pub(super) release: String,
    /// Releases of all members by name.
    pub(super) releases: BTreeMap<String, String>,
    pub(super) cluster: String,
    /// Version of the configuration in use.
    pub(super) version: u64,
    pub(super) members: BTreeSet<String>,
    pub(super) quorate: bool,
    /// Votes of the quorum device that are counted.
    pub(super) device_votes: u32,
    /// No program has registered a quorum device on this node. The votes of the device still count
    /// while another member has them.
    pub(super) device_unregistered: bool,
    /// Packets of other clusters, or encrypted with another key, since the daemon started.
    pub(super) foreign_packets: u64,
    /// Whether the daemon still accepts the key from before a change.
    pub(super) has_old_key: bool,
    /// Whether it uses a key that the nodes have agreed on.
    pub(super) has_agreed_key: bool,
    /// Whether a former host may have the key in use.
    pub(super) has_exposed_key: bool,
    /// Whether this node lacks the key of the members, or that of another running node.
    pub(super) lacks_key: bool,
    /// Conditions that the daemon waits for, as text.
    pub(super) waits: Vec<String>,
    /// Paths to the other nodes.
    #[serde(rename = "ways")]
    pub(super) paths: Vec<PeerPath>,
    /// The longest silences that this daemon has measured, by node, in milliseconds.
    pub(super) silences: BTreeMap<String, u64>,
}

impl Host {
    /// Whether the daemon of this host uses a key that the nodes have agreed on.
    pub(super) fn has_agreed_key(&self) -> bool {
        self.report.daemon.as_ref().is_some_and(|daemon| daemon.has_agreed_key)
    }
}

impl Daemon {
    pub(super) fn is_corosync(&self) -> bool {
        self.release.starts_with("corosync ")
    }
}

/// Network path between this node and a peer.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct PeerPath {
    /// Name of the peer.
    pub(super) node: String,
    /// Whether packets of the peer arrive.
    pub(super) hears: bool,
    /// Whether the peer acknowledges packets.
    pub(super) answers: bool,
    /// Whether multicast does not reach the peer, so that it gets unicast copies.
    pub(super) copies: bool,
    /// Whether multicast of the peer does not arrive here.
    pub(super) unheard: bool,
    /// Path MTU in bytes; 0 if unknown.
    pub(super) fits: u32,
}

/// The register as one host sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RegisterReport {
    /// The state of its copy, such as "current".
    pub(super) state: String,
    /// Whether files or clones may need the register.
    pub(super) is_needed: bool,
    /// The affected members, or none for the reporting host; the problem; and its remedy.
    pub(super) problems: Vec<(Vec<String>, String, String)>,
}

/// The witness as one host sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct WitnessReport {
    /// Whether `cluster-witness` is not installed.
    pub(super) is_absent: bool,
    /// Whether it runs, but would not start at boot.
    pub(super) is_disabled: bool,
    /// Path of the credentials, if users other than the owner have access.
    pub(super) exposed_credentials: Option<String>,
    pub(super) problems: Vec<WitnessProblem>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct WitnessProblem {
    pub(super) is_critical: bool,
    /// The affected members; empty for the reporting host.
    pub(super) nodes: Vec<String>,
    pub(super) what: String,
    pub(super) remedy: String,
}

/// State of `corosync-qdevice`, the client of the witness.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum QdeviceState {
    #[default]
    #[serde(rename = "absent")]
    NotInstalled,
    /// Without the CA certificate of a witness.
    #[serde(rename = "blank")]
    NoCa,
    /// Has the CA certificate of the witness, and no client certificate.
    #[serde(rename = "acquainted")]
    HasCa,
    /// Has a client certificate signed by the witness.
    Certified,
}

/// A host with its report.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Host {
    /// The name under which it was queried.
    pub(super) name: String,
    /// Minimum offset of its clock from the one of this host, milliseconds.
    pub(super) clock_offset: i64,
    pub(super) report: HostReport,
}

impl Host {
    /// Path of `cluster.conf` on this host.
    pub(super) fn conf_path(&self) -> &str {
        self.report.conf_path.as_deref().unwrap_or(super::CONF)
    }

    /// Its configuration, if it has a valid one.
    pub(super) fn conf(&self) -> Option<Configuration> {
        confdb::load::configuration("", self.report.conf.as_ref()?.as_bytes()).ok()
    }

    pub(super) fn has_certificate(&self) -> bool {
        self.report.device == QdeviceState::Certified
    }

    pub(super) fn is_quorate(&self) -> bool {
        self.report.daemon.as_ref().is_some_and(|daemon| daemon.quorate)
    }

    /// Names of the members that its daemon sees.
    pub(super) fn members(&self) -> Vec<String> {
        self.report.daemon.iter().flat_map(|daemon| &daemon.members).cloned().collect()
    }

    /// The address for cluster traffic: an address of this host that its own name resolves to.
    pub(super) fn address(&self) -> Option<IpAddr> {
        let own = self.report.names.get(&self.name).into_iter().flatten();
        let mut own = own.filter(|it| !it.is_loopback() && self.report.addresses.contains(it));
        own.next().copied()
    }
}

impl HostReport {
    /// The report for another host: it has the fingerprints of whole key files.
    pub(super) fn with_whole_key_files(mut self) -> Self {
        let whole = self.edited_keys.iter().map(|(file, key)| (key.clone(), file.clone()));
        let whole: BTreeMap<String, String> = whole.collect();
        self.replace_fingerprints(&whole);
        self
    }

    fn replace_fingerprints(&mut self, replacements: &BTreeMap<String, String>) {
        for key in self.key.iter_mut().chain(&mut self.next_key) {
            if let Some(new) = replacements.get(&key.fingerprint) {
                key.fingerprint.clone_from(new);
            }
        }
    }
}

/// Replaces the fingerprints of whole key files by those of their keys, as far as any host knows
/// them.
pub(super) fn ignore_line_ends(hosts: &mut [Host]) {
    let edited: BTreeMap<String, String> =
        hosts.iter().flat_map(|host| host.report.edited_keys.clone()).collect();
    for host in hosts {
        host.report.replace_fingerprints(&edited);
    }
}

/// The fingerprint of a key file. The daemon does not read a line end that an editor has added.
pub(super) fn key_fingerprint(content: &[u8]) -> String {
    match content.split_at_checked(crate::keygen::KEY_LENGTH) {
        Some((key, b"\n" | b"\r\n")) => fingerprint(key),
        Some(_) | None => fingerprint(content),
    }
}

/// A truncated hash of a key. The daemon computes it too, to refuse a revoked key.
pub(super) fn fingerprint(key: &[u8]) -> String {
    let digest = Sha256::new_with_prefix("cluster key").chain_update(key).finalize();
    const_hex::encode(&digest[..FINGERPRINT_BYTES])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fingerprint_of_a_key_is_that_of_the_daemon() {
        assert_eq!(key_fingerprint(&[7; crate::keygen::KEY_LENGTH]), "ca038438e44f6c29");
    }

    #[test]
    fn a_key_with_a_line_end_has_one_fingerprint_on_all_hosts() {
        let plain = vec![7_u8; crate::keygen::KEY_LENGTH];
        let edited = [plain.as_slice(), b"\n".as_slice()].concat();
        let (key, whole) = (key_fingerprint(&edited), fingerprint(&edited));
        let report = |mark: &str| {
            let file = Some(KeyFile { fingerprint: mark.to_owned(), open: false });
            HostReport { key: file.clone(), next_key: file, ..HostReport::default() }
        };
        let edited_keys = BTreeMap::from([(whole.clone(), key.clone())]);
        let upgraded = HostReport { edited_keys, ..report(&key) }.with_whole_key_files();
        let former = report(&whole);
        assert_eq!((&upgraded.key, &upgraded.next_key), (&former.key, &former.next_key));

        let reports = [former, upgraded, report(&fingerprint(&plain)), report("other")];
        let mut hosts = reports.map(|report| Host { report, ..Host::default() });
        ignore_line_ends(&mut hosts);
        let marks = hosts.map(|host| host.report.key.unwrap().fingerprint);
        assert_eq!(marks, [key.as_str(), key.as_str(), key.as_str(), "other"]);
    }
}
