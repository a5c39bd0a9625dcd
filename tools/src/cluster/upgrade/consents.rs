//! Lists the layouts in which pushes and promotions wait for the register after the upgrade, where
//! the last release has continued or guessed.

use std::collections::BTreeSet;

use confdb::cluster::fencing::off::{self, Off};
use confdb::cluster::fencing::proof;
use confdb::{Configuration, Handle, Tree};

use crate::cluster::edit::NODES;
use crate::cluster::elements::{descendants, find_named, promotable_clones, value};
use crate::cluster::finding::Finding;
use crate::cluster::node_names;
use crate::cluster::witness::store;

const ADD_WITNESS: &str = "to avoid that, give the cluster a witness with a URL: see \
                           /usr/share/doc/clusterd/docs/witness.md";

const EQUAL_VOTES: &str = "to avoid that, give each node one vote, and use a witness with a URL: \
                           see /usr/share/doc/clusterd/docs/register.md";

/// `has_files` is whether the cluster has groups of files.
pub(super) fn warnings(conf: &Configuration, has_files: bool) -> Vec<Finding> {
    let (cluster, tree) = (&conf.cluster, &conf.tree);
    let users = match (has_files, !promotable_clones(tree).is_empty()) {
        (true, true) => "pushes and promotions",
        (true, false) => "pushes",
        (false, true) => "promotions",
        (false, false) => return Vec::new(),
    };
    let (nodes, rules) = (node_names(conf), &cluster.voting.rules);
    let votes = Vec::from_iter(cluster.nodes.iter().map(|it| it.votes).filter(|it| *it > 0));
    let has_witness = store::address(conf).is_some();
    let disk = cluster.quorum_disk.as_ref().map(|it| it.votes);
    let device = disk.or(cluster.voting.device_votes).unwrap_or(0);
    let half_is_quorate = votes.len() % 2 == 0
        && (cluster.voting.two_node || rules.tie_breaker.is_some() || device > 0);
    let minority_is_quorate = votes.len() > 2 && (device > 1 || has_falling_quorum(conf))
        || BTreeSet::from_iter(&votes).len() > 1;
    let mut found = Vec::new();
    let mut add = |what: String, remedy| {
        found.push(Finding::warning(&nodes, format!("after the upgrade, {what}"), remedy));
    };
    if half_is_quorate && !has_witness {
        if !nodes.iter().all(|node| can_stop(tree, node)) {
            let what = "wait for an operator if half of the nodes fail: no device stops those";
            add(format!("{users} {what}"), ADD_WITNESS);
        } else if has_files {
            let what = "pushes need a consent if all nodes fail, and only half of them return";
            add(what.to_owned(), ADD_WITNESS);
        }
    }
    if minority_is_quorate {
        let what = "need a consent if most nodes fail at once, or start without the last survivors";
        add(format!("{users} {what}"), EQUAL_VOTES);
    }
    found
}

/// The first register needs all nodes, so pushes also wait for those that the upgrade leaves out.
pub(super) fn absence(absent: &[&String]) -> Option<Finding> {
    let what =
        "after the upgrade, pushes need a consent until this node has joined with release 0.6";
    let remedy = "to avoid that, start it or remove it before the upgrade";
    (!absent.is_empty()).then(|| Finding::warning(absent, what, remedy))
}

const fn has_falling_quorum(conf: &Configuration) -> bool {
    let rules = &conf.cluster.voting.rules;
    rules.last_man_standing.is_some() || rules.allow_downscale
}

/// Whether `fenced` has a device that ends the daemon of a node, and not only its access.
fn can_stop(tree: &Tree, node: &str) -> bool {
    let stops = |device: Handle| {
        let name = value(tree, device, "name");
        let common = find_named(tree, "cluster.fencedevices.fencedevice", &name);
        common.is_none_or(|it| off::of_agent(&value(tree, it, "agent")) != Some(Off::NoAccess))
    };
    let all = find_named(tree, NODES, node).map(|it| descendants(tree, it)).unwrap_or_default();
    proof::can_prove(tree, node, false)
        && all.into_iter().any(|it| tree.name(it) == "device" && stops(it))
}

#[cfg(test)]
mod tests {
    use super::warnings;

    #[test]
    fn each_layout_that_needs_more_consents_is_named() {
        const PAIR: &str = "<cman two_node='1' expected_votes='1'/>";
        const CLONE: &str = "<rm><clone name='d' promotable='1'><ocf type='a:b'/></clone></rm>";
        let witness = "<cman keyfile='/k'/><witness url='http://w/c'/>";
        for (votes, sections, agent, has_files, expected) in [
            ("11", PAIR, "fence_apc", true, "only half of them return"),
            ("11", PAIR, "fence_scsi", true, "pushes wait for an operator"),
            ("11", &format!("{PAIR}{CLONE}"), "fence_scsi", false, "promotions wait for an"),
            ("11", &format!("{PAIR}{CLONE}"), "fence_apc", false, ""),
            ("11", PAIR, "fence_scsi", false, ""),
            ("11", witness, "fence_scsi", true, ""),
            ("111", "", "fence_scsi", true, ""),
            ("111", "<quorumd label='q' votes='2'/>", "fence_apc", true, "most nodes fail"),
            ("311", "", "fence_apc", true, "most nodes fail"),
        ] {
            let node = |(id, votes): (u32, char)| {
                format!(
                    "<clusternode name='n{id}' nodeid='{id}' votes='{votes}'><fence><method \
                     name='m'><device name='f' port='{id}'/></method></fence></clusternode>"
                )
            };
            let text = format!(
                "<cluster name='c' config_version='1'>{sections}<clusternodes>{}</clusternodes>\
                 <fencedevices><fencedevice name='f' agent='{agent}' ip='x'/></fencedevices>\
                 </cluster>",
                String::from_iter((1..).zip(votes.chars()).map(node))
            );
            let conf = confdb::load::configuration("", text.as_bytes()).unwrap();
            let found = warnings(&conf, has_files);
            assert_eq!(found.len(), usize::from(!expected.is_empty()), "{text}: {found:?}");
            assert!(found.iter().all(|it| it.what.contains(expected)), "{text}: {found:?}");
        }
    }
}
