//! Revoked keys of the ring.
//!
//! A rotation replaces one file. An old configuration, a backup or another key file can bring an
//! earlier key back. So a lock-out first enters the fingerprints of all keys that the members have
//! into the access list, and each rotation enters the key that it replaces. The gate, the
//! daemons and `cluster check` compare the configured keys with them.

use std::collections::BTreeSet;
use std::path::Path;

use confdb::Configuration;
use confdb::load::configuration;

use super::lock_out::change;
use super::{AccessList, LIST, REVOKED, State};
use crate::cluster::command::Step;
use crate::cluster::edit::Editor;
use crate::cluster::elements::{find, value};
use crate::cluster::finding::Finding;
use crate::cluster::host_report::{Host, ReportRequest, key_fingerprint};
use crate::cluster::plan::join::key_and_witness;
use crate::cluster::remote::Remote;
use crate::cluster::{KEY, collect};
use crate::loader::{kept_versions, read_file};

/// The mark of all keys that are not in a file: the name of the cluster, or `key` of `<totem>`.
const IN_TEXT: &str = "text";

fn mark_of(file: &str) -> Option<String> {
    read_file(Path::new(file)).ok().map(|key| key_fingerprint(&key))
}

/// Fingerprints of the default key file, and of those that any stored version of `conf` names.
pub(in crate::cluster) fn stored_keys(conf: &Path) -> BTreeSet<String> {
    let mut files = BTreeSet::from([KEY.to_owned()]);
    for path in kept_versions(conf).into_iter().chain([conf.to_owned()]) {
        if let Ok(read) = configuration("", &read_file(&path).unwrap_or_default()) {
            files.extend(key_and_witness(&read).0.map(str::to_owned));
            files.extend(read.cluster.ring.next_key);
        }
    }
    files.iter().filter_map(|file| mark_of(file)).collect()
}

/// The step that records all keys of these `hosts` as revoked. It precedes the change of the key.
pub(in crate::cluster) fn revoke(remote: &Remote, here: &str, hosts: Vec<String>) -> Step {
    let (remote, here) = (remote.clone(), here.to_owned());
    Step::call("record the present keys of the ring as revoked".to_owned(), move || {
        let request = ReportRequest { stored_keys: true, ..ReportRequest::default() };
        let (hosts, unreached) = collect::reports(&remote, &hosts, &request);
        if !unreached.is_empty() {
            return Err(unreached);
        }
        change(&remote, &here, |list| {
            list.revoked_keys.insert(IN_TEXT.to_owned());
            for Host { report, .. } in hosts {
                list.revoked_keys.extend(report.stored_keys);
                // The key in use need not belong to a stored version.
                list.revoked_keys.extend(report.key.map(|it| it.fingerprint));
            }
        })
    })
}

/// Records the key of `here` as revoked, in the version that ends its use. The rotation overwrites
/// the file afterwards, so a later lock-out could not find the key.
pub(in crate::cluster) fn retire(editor: &mut Editor, here: &Host) -> Result<(), Finding> {
    let Some(key) = &here.report.key else { return Ok(()) };
    let tree = editor.tree();
    if find(tree, REVOKED).into_iter().any(|it| value(tree, it, "mark") == key.fingerprint) {
        return Ok(());
    }
    editor.add(LIST, "revoked", &[("mark", &key.fingerprint)]).map(drop)
}

/// The hosts that accept a revoked key. Those that have missed a version, or are apart from the
/// quorate members, are left out: they need the key of the others, and no new one.
pub(super) fn with_revoked_key<'h>(hosts: &'h [Host], state: &State) -> Vec<&'h String> {
    let is_affected = |host: &&Host| {
        let Some(conf) = host.conf() else { return false };
        let files = [&host.report.key, &host.report.next_key].into_iter().flatten();
        let mut marks = files.map(|it| it.fingerprint.as_str());
        let revoked = &state.list.revoked_keys;
        let is_revoked = match key_and_witness(&conf).0 {
            Some(_) => marks.any(|it| revoked.contains(it)),
            None => revoked.contains(IN_TEXT),
        };
        is_revoked
            && u64::from(conf.cluster.config_version) == state.list.version
            && (!state.is_quorate || state.members.contains(&host.name))
    };
    hosts.iter().filter(is_affected).map(|it| &it.name).collect()
}

/// The objection to a version that announces a revoked key. Running nodes take no key otherwise.
pub(in crate::cluster) fn objection(old: &Configuration, new: &Configuration) -> Option<Finding> {
    let [before, after] = [old, new].map(|it| it.cluster.ring.next_key.as_ref());
    let file = after.filter(|_| after != before)?;
    let what = format!("the key in {file} is revoked: a former host may have it");
    let is_revoked = AccessList::of(old).revoked_keys.contains(&mark_of(file)?);
    is_revoked.then(|| Finding::new(what, "remove next_keyfile from the text, or create a new key"))
}
