//! The inventory of the secrets on a node. `cluster remove` and `cluster destroy` erase them by
//! this table, and `docs/security.md` shows it. They also erase the stored state of the cluster.
//! A host that joins only sets the state of a former cluster aside.

use std::collections::BTreeSet;
use std::path::Path;

use confdb::Cluster;
use confdb::edit::own_file;
use text::secrets::Secrets;

use super::ssh;
use crate::cluster::command::Step;
use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;
use crate::cluster::key::{agreed, usual_file};
use crate::cluster::plan::witness::QDEVICE;
use crate::cluster::plan::{Action, CONF_MODE, HostTask, Stages, shell_quote};
use crate::cluster::remote::Remote;
use crate::cluster::witness::{store, vote};
use crate::cluster::{KEY, redact};
use crate::loader::Environment;

/// Where a secret is stored.
#[derive(Clone, Copy)]
enum Location {
    /// The key files that the configuration names, with their temporary files and backups.
    RingKeys,
    /// The configuration file, with its versions and backups.
    Configuration,
    /// The file with the element `files`, with its versions and backups.
    FilesElement,
    /// The database of `corosync-qdevice`, if its certificate is that of this cluster.
    Certificate,
    /// The credentials of a bucket, beside the configuration.
    Credentials,
    /// A pattern of the shell.
    Pattern(&'static str),
}

/// Each secret: its location, its usual path, what it is, and what becomes of it on a host that
/// cannot be erased.
const SECRETS: [(Location, [&str; 3]); 11] = [
    (Location::RingKeys, ["/etc/cluster/key*", "the key of the ring", CHANGED]),
    (
        Location::Pattern(agreed::FILES),
        ["/var/lib/cluster/agreed_key", "the key of the ring, without a key file", CHANGED],
    ),
    (
        Location::Pattern("/etc/cluster/ssh_key* /etc/cluster/ssh_list*"),
        ["/etc/cluster/ssh_key", "the `ssh` key of this node", REVOKED],
    ),
    (
        Location::Certificate,
        ["/etc/corosync/qdevice/net/nssdb", "the certificate for the witness", REVOKED],
    ),
    (
        Location::Credentials,
        [
            "/etc/cluster/witness.credentials",
            "the credentials of the bucket, with which it can damage the record of the witness",
            "change them yourself",
        ],
    ),
    (
        Location::Pattern("\"${CLUSTER_LIB_DIR:-/var/lib/cluster}\"/witness.json*"),
        ["/var/lib/cluster/witness.json", "the key that signs the record of the witness", REVOKED],
    ),
    (
        Location::Configuration,
        [
            "/etc/cluster/cluster.conf*",
            "passwords of fence devices, resources and alerts, in all stored versions",
            "change them yourself",
        ],
    ),
    (
        Location::FilesElement,
        ["/etc/cluster/files.conf*", "passwords in commands of `<files>`", "change them yourself"],
    ),
    (
        Location::Pattern("/etc/cluster/description"),
        ["/etc/cluster/description", "passwords of the Ansible role", "change them yourself"],
    ),
    (
        Location::Pattern("/etc/cluster/monitor-password*"),
        ["/etc/cluster/monitor-password", "the password of the web page", "change it yourself"],
    ),
    (
        Location::Pattern(COPIES),
        [
            "/var/lib/cluster/files/hosts",
            "the copies of other hosts' files (`<host/>`), such as their private host keys",
            "create new host keys",
        ],
    ),
];

const CHANGED: &str = "changed";
const REVOKED: &str = "revoked";

/// The files that `cluster-files` keeps of each host.
const COPIES: &str = "\"${CLUSTER_LIB_DIR:-/var/lib/cluster}\"/files/hosts";

/// No secret, but a new cluster of the same name would wait for the nodes in it.
pub(in crate::cluster) const LAST_QUORUM: &str =
    "\"${CLUSTER_LIB_DIR:-/var/lib/cluster}\"/last_quorum_*";

/// The directory of the state, for the shell.
pub(in crate::cluster) const STATE_DIR: &str = "\"${CLUSTER_LIB_DIR:-/var/lib/cluster}\"";

/// The state that is no secret, but that a later cluster would take for its own. Ring sequences and
/// lock numbers stay, because they must only rise, and so do the logs.
const STATE: [&str; 15] = [
    "register*",
    "incomplete_*",
    "files",
    "promotions.json",
    "services.*",
    "frozen.json",
    "failed_starts.json",
    "lost_nodes.json",
    "guarded_services.json",
    "lease_terms.json",
    "last_quorum_*",
    "last_consent",
    "qdisk-identity",
    "wrong-fence-ports",
    "key_holders.json",
];

/// The beginning of the names of the directories with state that was set aside.
const FORMER: &str = "former.";

/// The directory of the state on this host, unless [`STATE_DIR`] finds it without help.
pub(in crate::cluster) fn moved_state_dir() -> Option<String> {
    let is_inherited = std::env::var_os("CLUSTER_LIB_DIR").is_some_and(|it| !it.is_empty());
    let directory = Environment::from_env().lib_dir().display().to_string();
    (!is_inherited && directory != os::paths::DEFAULT_LIB_DIR).then_some(directory)
}

/// Whether this host has stored a register.
pub(in crate::cluster) fn has_register() -> bool {
    Environment::from_env().lib_dir().join("register").exists()
}

/// Whether this host has stored a register, promotions, or versions of files.
pub(in crate::cluster) fn has_history() -> bool {
    let path = |name| Environment::from_env().lib_dir().join(name);
    let mut files = path("files").read_dir().into_iter().flatten().flatten();
    has_register() || path("promotions.json").exists() || files.any(|it| it.path().is_dir())
}

/// A shell command in which [`STATE_DIR`] is the directory that the daemon of `host` uses.
pub(in crate::cluster) fn with_state_dir(host: &Host, line: &str) -> String {
    let set = |directory: &str| format!("CLUSTER_LIB_DIR={} && {line}", shell_quote(directory));
    host.report.state_dir.as_deref().map_or_else(|| line.to_owned(), set)
}

/// Erases the state of a cluster on a host whose daemon does not run.
fn erase_state(host: &Host) -> HostTask {
    let state = STATE.join(" ");
    let line = format!("if cd {STATE_DIR} 2>/dev/null; then rm -rf {state} {FORMER}*; fi");
    let line = with_state_dir(host, &line);
    let purpose = "erase the stored register, and the state of files and services".to_owned();
    HostTask { host: host.name.clone(), action: Action::Script { purpose, line } }
}

/// Moves the state of a former cluster to a new directory, on hosts whose daemon does not run. It
/// may have the only copy of earlier versions of files, so it is reported and never erased.
pub(in crate::cluster) fn set_state_aside(hosts: &[&Host]) -> Vec<Step> {
    let line = format!(
        "if cd {STATE_DIR} 2>/dev/null; then d=; for f in {}; do test -e \"$f\" || continue; \
         d=${{d:-$(mktemp -d {FORMER}XXXXXX)}} && mv \"$f\" \"$d\" && sync . || exit; done; fi",
        STATE.join(" ")
    );
    let task = |host: &&Host| {
        let purpose = "set the stored state of a former cluster aside".to_owned();
        let action = Action::Script { purpose, line: with_state_dir(host, &line) };
        HostTask { host: host.name.clone(), action }
    };
    let warning = |host: &&Host| {
        let directory = host.report.state_dir.as_deref().unwrap_or(os::paths::DEFAULT_LIB_DIR);
        let what = format!(
            "its stored state is from a former cluster or node, and moves to {directory}/{FORMER}*"
        );
        let remedy = "delete that directory if you need none of its versions of files";
        Step::Warn(Finding::warning([&host.name], what, remedy))
    };
    let warnings = hosts.iter().filter(|it| it.report.has_history).map(warning);
    warnings.chain([Step::Tasks(hosts.iter().map(task).collect())]).collect()
}

impl Location {
    /// A shell command that erases the secret, except for the configuration in use.
    fn erase(self, host: &Host, cluster: &Cluster) -> String {
        let conf = Path::new(host.conf_path());
        let beside = |name: &str| conf.with_file_name(name).display().to_string();
        let with_suffixes = |file: &String| format!(" {0} {0}.* {0}[0-9]", shell_quote(file));
        let files: BTreeSet<String> = match self {
            Self::Pattern(pattern) => return format!("rm -rf {pattern}"),
            Self::Certificate => return erase_certificate(&cluster.name),
            Self::Configuration => return format!("rm -f {}.*", shell_quote(host.conf_path())),
            Self::Credentials => [store::path(host)].into(),
            Self::RingKeys => {
                // A host that has missed a version names other files.
                let clusters =
                    host.conf().map(|it| it.cluster).into_iter().chain([cluster.clone()]);
                let keys = clusters.flat_map(|it| [Some(usual_file(&it, conf)), it.ring.next_key]);
                keys.flatten().chain([beside("key"), KEY.to_owned()]).collect()
            }
            Self::FilesElement => {
                let text = host.report.conf.as_deref().unwrap_or_default();
                let own = own_file::separate(text.as_bytes()).map(|it| beside(&it.name));
                own.into_iter().chain([beside("files.conf")]).collect()
            }
        };
        format!("rm -f{}", String::from_iter(files.iter().map(with_suffixes)))
    }
}

/// A shell command that erases the certificate of this cluster for its witness.
pub(in crate::cluster) fn erase_certificate(cluster: &str) -> String {
    let subject = shell_quote(&format!("Subject: \"CN={cluster}\""));
    format!(
        "if certutil -L -d {QDEVICE}/nssdb -n 'Cluster Cert' 2>/dev/null | grep -qF {subject}; \
         then rm -rf {QDEVICE}/nssdb {QDEVICE}/qnetd-cacert.crt; fi"
    )
}

/// The steps that erase all secrets on a host, and the lines that let the nodes log in to it. With
/// `keeps_copy`, its last configuration is kept without passwords. The file in use is removed last,
/// so an interrupted command finds the host again.
pub(in crate::cluster) fn erase(host: &Host, cluster: &Cluster, keeps_copy: bool) -> Stages {
    let task = |action| vec![HostTask { host: host.name.clone(), action }];
    let commands = SECRETS.map(|(location, _)| location.erase(host, cluster));
    let path = host.conf_path();
    let text = redact::any_text(host.report.conf.as_deref().unwrap_or_default());
    // This also hides a value after a colon, as in the header of a request.
    let text = Secrets::default().hide(&text);
    let copy = Action::Write { path: format!("{path}.removed"), mode: CONF_MODE, text };
    // `cluster-access.service` may have written its list again.
    let lines = ssh::script("write", &[""; 3]);
    let line = format!("rm -f {} {} && {lines}", shell_quote(path), ssh::APPLIED);
    let purpose = format!("remove {path}, and the lines of the cluster in /root/.ssh");
    // The program would write its state again.
    let has_store = host.conf().is_some_and(|it| store::address(&it).is_some());
    let mut stages = Vec::from_iter(has_store.then(|| vote::stop([host])));
    stages.push(task(Action::Run(with_state_dir(host, &commands.join(" && ")))));
    stages.push(vec![erase_state(host)]);
    stages.extend(keeps_copy.then(|| task(copy)));
    stages.push(task(Action::Script { purpose, line }));
    stages
}

/// A shell command that erases the secrets of a removed node on a host that stays.
pub(in crate::cluster) fn erase_copies(node: &str) -> Option<String> {
    let is_file_name = !node.contains('/') && !node.trim_matches('.').is_empty();
    is_file_name.then(|| format!("rm -rf {COPIES}/{}", shell_quote(node)))
}

/// A warning for each secret of this host that a lock-out cannot change. The old hosts of `nodes`
/// have a copy of it.
pub(super) fn unchanged(remote: &Remote, here: &str, nodes: &[String]) -> Vec<Finding> {
    let warning = |(location, [_, what, fate]): (Location, [&str; 3])| {
        let pattern = match location {
            Location::Pattern(pattern) => pattern.to_owned(),
            Location::Credentials => {
                let file = Environment::from_env().file().with_file_name(store::CREDENTIALS);
                shell_quote(&file.display().to_string())
            }
            Location::RingKeys
            | Location::Configuration
            | Location::FilesElement
            | Location::Certificate => return None,
        };
        let test = format!("find {pattern} -type f | grep -q .");
        let is_left = ![CHANGED, REVOKED].contains(&fate)
            && remote.run_idempotent(here, &test, ssh::TIMEOUT).is_ok();
        let what = format!("its old host may still have {}", what.replace('`', ""));
        is_left.then(|| Finding::warning(nodes, what, format!("erase its disk, or {fate}")))
    };
    SECRETS.into_iter().filter_map(warning).collect()
}

/// The table of the manual.
#[cfg(test)]
pub(crate) fn table() -> String {
    let rows = SECRETS.map(|(_, [path, what, fate])| format!("| `{path}` | {what} | {fate} |\n"));
    format!("| file | secret | if the host cannot be erased |\n|---|---|---|\n{}", rows.concat())
}
