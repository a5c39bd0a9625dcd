//! Lists the settings of the running configuration whose meaning changes with the upgrade from the
//! last release, and refuses the loss of a last fence method. `guard.sh` has the checks that need
//! the node itself. Variables and modes are those of this host.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use confdb::cluster::fencing::proof::{self, Cause};
use confdb::cluster::ring::Key;
use confdb::load::{Configuration, configuration};
use confdb::secrets::is_confidential;
use control::Facts;
use text::printable;

use crate::cluster::finding::Finding;
use crate::cluster::{CONF, node_names, source};
use crate::loader::{DEFAULTS_FILES, Defaults, Environment, read_file};

/// The beginning of the numbers of the last release.
const LAST_RELEASE: &str = "0.5.";

/// The changes, as warnings. There are none if no member runs the last release.
pub(super) fn pending(facts: &Facts) -> Result<Vec<Finding>, Finding> {
    if !facts.picture.status.releases.values().any(|it| it.starts_with(LAST_RELEASE)) {
        return Ok(Vec::new());
    }
    let unknown =
        |why: client::Error| Finding::problem([facts.here()], why.to_string(), "run this as root");
    let running = source::running().map_err(unknown)?;
    // A daemon that was started without a configuration has no settings.
    let Ok(conf) = configuration(CONF, &running.text) else { return Ok(Vec::new()) };
    last_method_lost(&conf).map_or(Ok(()), Err)?;
    let (environment, variables) = (Environment::from_env(), Defaults::read());
    let (mut found, here) = (changes(&conf), [facts.here().to_owned()]);
    found.extend(super::consents::warnings(&conf, conf.cluster.files.is_some()));
    let absent = facts.picture.nodes.iter().filter(|it| !health::picture::is_there(it));
    let absent = Vec::from_iter(absent.map(|it| &it.name));
    found.extend(super::consents::absence(&absent).filter(|_| conf.cluster.files.is_some()));
    if environment.uses_directory() && may_lose_directory(&variables) {
        let what = "the LDAP password goes to another host only with TLS and a trusted \
                    certificate; without them, a node stays with its last good copy";
        found.push(change(&here, what, "ldap.md"));
    }
    for file in exposed_secrets(&conf, environment.file(), &variables) {
        let what = format!("other users cannot read {}, on any node", file.display());
        found.push(change(&here, &what, "security.md"));
    }
    Ok(found)
}

fn change(nodes: &[String], what: &str, page: &str) -> Finding {
    let remedy = format!("see /usr/share/doc/clusterd/docs/{page}");
    Finding::warning(nodes, format!("after the upgrade, {}", printable(what)), remedy)
}

/// Whether the last release uses `ldap://` in clear text despite a password or certificates.
fn may_lose_directory(variables: &Defaults) -> bool {
    let urls = variables.get("COROSYNC_LDAP_URL").unwrap_or_default().to_ascii_lowercase();
    let mut servers = urls.split_whitespace().filter_map(|it| it.strip_prefix("ldap://"));
    let is_local =
        |it: &str| matches!(it.split([':', '/']).next(), Some("localhost" | "127.0.0.1"));
    let has_certificates = variables.get("COROSYNC_LDAP_CACERT").is_some();
    (variables.get("COROSYNC_LDAP_BINDDN").is_some() || has_certificates)
        && variables.get("COROSYNC_LDAP_STARTTLS").is_none()
        && servers.any(|it| !is_local(it))
}

/// The files of this host that lose the permissions of others. `file` is its `cluster.conf`.
fn exposed_secrets(conf: &Configuration, file: &Path, variables: &Defaults) -> Vec<PathBuf> {
    let has_secret = |it: &&Path| read_file(it).is_ok_and(|text| is_confidential(&text));
    let has_password =
        variables.all().iter().any(|it| it.0.ends_with("BINDPWD") && !it.1.is_empty());
    let defaults = DEFAULTS_FILES.iter().filter(|_| has_password).map(Path::new);
    let mut files = Vec::from_iter(defaults.chain([file]).filter(has_secret).map(Path::to_owned));
    files.push(file.with_file_name("witness.credentials"));
    files.extend(variables.get("COROSYNC_LDAP_BINDPWD_FILE").map(PathBuf::from));
    if let Key::File(key) = &conf.cluster.ring.key {
        files.push(key.into());
    }
    files.retain(|it| it.metadata().is_ok_and(|it| it.mode() & os::file::OTHERS != 0));
    files
}

/// A node whose fence methods have counted so far, and would all be skipped.
fn last_method_lost(conf: &Configuration) -> Option<Finding> {
    proof::of_methods(&conf.tree, false).into_iter().find_map(|(node, flaw)| {
        let flaw = flaw.filter(|it| !matches!(it.cause, Cause::NeverOff(_)))?;
        let what = format!("no fence method would give a proof: {}: {}", flaw.device, flaw.cause);
        let remedy = "add or correct a method: see /usr/share/doc/clusterd/docs/fencing.md";
        let is_lost = !proof::can_prove(&conf.tree, &node, false);
        is_lost.then(|| Finding::problem([&node], printable(&what).to_string(), remedy))
    })
}

fn changes(conf: &Configuration) -> Vec<Finding> {
    let (nodes, voting) = (node_names(conf), &conf.cluster.voting);
    let mut found = Vec::new();
    let mut add = |what: String, page: &str| found.push(change(&nodes, &what, page));
    for hazard in conf.hazards() {
        add(
            format!("this setting is unsafe, and may mean something else: {hazard}"),
            "configuration.md",
        );
    }
    if voting.literal.is_some() && voting.expected_votes_configured.is_none() {
        add(format!("all {} votes are expected", voting.expected_votes), "votes.md");
    }
    if voting.two_node && !voting.rules.wait_for_all {
        let what = "a node starts alone only if the other one has left cleanly or was fenced";
        add(what.to_owned(), "votes.md");
    }
    for (node, flaw) in proof::of_methods(&conf.tree, true) {
        if let Some(flaw) = flaw.filter(|it| it.cause == Cause::PausedGuest) {
            let what = format!("{} gives no proof if {node} is a virtual machine", flaw.device);
            add(what, "fencing.md");
        }
    }
    if matches!(conf.cluster.ring.key, Key::Name(_)) {
        let what = "the nodes agree on a key, which release 0.5 cannot use";
        add(what.to_owned(), "security.md");
    }
    found
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::{
        CONF, Defaults, changes, configuration, exposed_secrets, last_method_lost,
        may_lose_directory,
    };

    #[test]
    fn an_ldap_password_is_listed_if_it_went_to_another_host_in_clear_text() {
        for (variables, is_listed) in [
            ("URL=ldaps://a ldap://b\nBINDDN=c", true),
            ("URL=ldaps://a ldap://localhost:389\nBINDDN=c", false),
            ("URL=ldap://b\nBINDDN=c\nSTARTTLS=false", false),
            ("URL=ldap://b", false),
        ] {
            let text = format!("\n{variables}").replace('\n', "\nCOROSYNC_LDAP_");
            assert_eq!(may_lose_directory(&Defaults::parse(&text)), is_listed, "{text}");
        }
    }

    #[test]
    fn files_with_secrets_are_listed_if_others_can_read_them() {
        let dir = tempfile::tempdir().unwrap();
        let [file, key] = ["cluster.conf", "key"].map(|name| dir.path().join(name));
        let text = format!(
            "<cluster name='c' config_version='1'><cman keyfile='{}'/><clusternodes>\
             <clusternode name='a' nodeid='1'/></clusternodes></cluster>",
            key.display()
        );
        let conf = configuration(CONF, text.as_bytes()).unwrap();
        let exposed = |content: &str, mode| {
            for path in [&file, &key] {
                fs::write(path, content).unwrap();
                fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
            }
            exposed_secrets(&conf, &file, &Defaults::default())
        };
        assert_eq!(exposed("<a passwd='b'/>", 0o644), [file.as_path(), key.as_path()]);
        assert_eq!(exposed("<a/>", 0o644), [key.as_path()]);
        assert!(exposed("<a passwd='b'/>", 0o640).is_empty());
    }

    /// The changes for a pair with these sections, and this content of its first node.
    fn listed(sections: &str, first: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='c' config_version='1'>{sections}<clusternodes>\
             <clusternode name='a' nodeid='1'>{first}</clusternode>\
             <clusternode name='b' nodeid='2'/></clusternodes></cluster>"
        );
        let conf = configuration(CONF, text.as_bytes()).unwrap();
        changes(&conf).into_iter().map(|it| it.what).collect()
    }

    #[test]
    fn a_shared_port_is_refused_unless_the_nodes_have_other_methods() {
        let method =
            |port| format!("<method name='m{port}'><device name='d' port='{port}'/></method>");
        let lost = |a: &str, b: &str| {
            let text = format!(
                "<cluster name='c' config_version='1'><clusternodes>\
                 <clusternode name='a' nodeid='1'><fence>{a}</fence></clusternode>\
                 <clusternode name='b' nodeid='2'><fence>{b}</fence></clusternode></clusternodes>\
                 <fencedevices><fencedevice name='d' agent='fence_apc' ip='x'/></fencedevices>\
                 </cluster>"
            );
            last_method_lost(&configuration(CONF, text.as_bytes()).unwrap()).is_some()
        };
        assert!(lost(&method(1), &method(1)));
        assert!(!lost(&(method(1) + &method(2)), &(method(1) + &method(3))));
        assert!(!lost("", ""));
    }

    #[test]
    fn only_the_changes_that_concern_a_file_are_listed() {
        let safe = "<cman keyfile='/k' expected_votes='3'/><quorumd label='q'/>";
        assert_eq!(listed(safe, ""), [""; 0]);
        let watchdog = "<fence><method name='m'><device name='watchdog'/></method></fence>";
        for (sections, first, change) in [
            ("", "", "agree on a key"),
            ("<cman keyfile='/k' expected_votes='1'/>", "", "so all 2 votes are expected"),
            ("<cman keyfile='/k'/><quorumd label='q' votes='2'/>", "", "all 4 votes are expected"),
            ("<cman keyfile='/k' two_node='1' expected_votes='1'/>", "", "starts alone only if"),
            (safe, watchdog, "watchdog gives no proof if a is a virtual machine"),
        ] {
            let found = listed(sections, first);
            assert!(matches!(&found[..], [only] if only.contains(change)), "{found:?}");
        }
    }
}
