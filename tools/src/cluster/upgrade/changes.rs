//! Lists the settings of the running configuration whose meaning changes with the upgrade from the
//! last release, and refuses the loss of a last fence method. `guard.sh` has the checks that need
//! the node itself.

use confdb::cluster::fencing::proof::{self, Cause};
use confdb::cluster::ring::Key;
use confdb::load::{Configuration, configuration};
use control::Facts;
use text::printable;

use crate::cluster::finding::Finding;
use crate::cluster::{CONF, node_names, source};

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
    last_method_lost(&conf).map_or_else(|| Ok(changes(&conf)), Err)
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
    let mut add = |what: String, page: &str| {
        let remedy = format!("see /usr/share/doc/clusterd/docs/{page}");
        let what = format!("after the upgrade, {}", printable(&what));
        found.push(Finding::warning(&nodes, what, remedy));
    };
    for hazard in conf.hazards() {
        add(format!("this setting has a safe meaning: {hazard}"), "configuration.md");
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
    use super::{CONF, changes, configuration, last_method_lost};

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
