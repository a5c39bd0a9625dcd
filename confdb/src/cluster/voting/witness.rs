//! Validates the witness, which is a quorum device with one vote.

use super::super::reader::Reader;
use super::Voting;
use crate::error::Fault;
use crate::tree::Handle;
use crate::witness::{address, elements, has_model};

/// Checks the witness and the other quorum devices. Returns whether a witness is configured.
pub(super) fn read(reader: &mut Reader<'_>, device: Option<Handle>) -> bool {
    let tree = reader.tree();
    let elements = elements(tree);
    let own_device = device.filter(|device| has_model(tree, *device));
    let Some((&witness, others)) = elements.split_first() else {
        if own_device.is_some() {
            let what = "the model witness needs an address: add a witness with a url";
            reader.error(device, Some("model"), Fault::new(what));
        }
        return false;
    };
    for other in others {
        let what = "a cluster has one witness: remove the others";
        reader.error(Some(*other), None, Fault::new(what));
    }
    if let Err(why) = address(tree, witness) {
        reader.error(Some(witness), None, Fault::new(why.to_string()));
    }
    if device != own_device {
        let what = "a cluster has one quorum device: remove either the witness or this device";
        reader.error(device, None, Fault::new(what));
    }
    for disk in tree.find(&super::quorum_device()) {
        let what = "a cluster has one quorum device: remove either the witness or quorumd";
        reader.error(Some(disk), None, Fault::new(what));
    }
    if reader.text(own_device, "votes").is_some_and(|votes| votes != "1") {
        reader.error(device, Some("votes"), Fault::new("a witness has one vote").expected("1"));
    }
    true
}

/// Refuses the settings with which a partition could be quorate beside the one that has the vote of
/// the witness. `sum` is the votes of all nodes.
pub(super) fn check_votes(
    reader: &mut Reader<'_>,
    cman: Option<Handle>,
    voting: &Voting,
    sum: u32,
) {
    // The conversion of a corosync.conf has refused these rules beside any device.
    let is_checked = reader.tree().original().is_some();
    let rules = &voting.rules;
    for (key, is_on, why) in [
        ("two_node", voting.two_node, "each node could continue alone"),
        ("auto_tie_breaker", rules.tie_breaker.is_some(), "both break ties"),
        ("last_man_standing", rules.last_man_standing.is_some(), "its vote must be expected"),
        ("allow_downscale", rules.allow_downscale, "its vote must be expected"),
    ] {
        if is_on && !is_checked {
            let what = format!("{key} cannot be combined with a witness: {why}. Remove {key}");
            reader.error(cman, Some(key), Fault::new(what));
        }
    }
    let all = sum.saturating_add(1);
    if let Some(expected) = voting.expected_votes_configured.filter(|expected| *expected < all) {
        let what = format!(
            "\"{expected}\" is less than the {all} votes of the nodes and the witness: two \
             partitions could both be quorate. Remove expected_votes"
        );
        reader.error(cman, Some("expected_votes"), Fault::new(what));
    }
}

#[cfg(test)]
mod tests {
    use crate::cluster::Cluster;
    use crate::load::xml;
    use crate::witness::of;

    const WITNESS: &str = r#"<witness url="http://nas/web"/>"#;

    /// The URL, the expected votes and the votes of the device, or the problems.
    fn read(elements: &str) -> Result<(String, u32, Option<u32>), String> {
        let text = format!(
            r#"<cluster name="web" config_version="1">{elements}<clusternodes>
            <clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/>
            </clusternodes></cluster>"#
        );
        let tree = xml::load("cluster.conf", text.as_bytes()).tree;
        let voting = Cluster::read(&tree).map_err(|all| format!("{all:?}"))?.cluster.voting;
        Ok((of(&tree).unwrap().url, voting.expected_votes, voting.device_votes))
    }

    #[test]
    fn a_witness_adds_one_vote() {
        for elements in [
            WITNESS.to_owned(),
            format!(r#"{WITNESS}<cman expected_votes="3"/>"#),
            format!(r#"{WITNESS}<quorum><device model="witness" sync_timeout="9000"/></quorum>"#),
            format!(r#"<quorum><device model="witness" votes="1">{WITNESS}</device></quorum>"#),
        ] {
            assert_eq!(read(&elements), Ok(("http://nas:5406/web".to_owned(), 3, Some(1))));
        }
    }

    #[test]
    fn settings_that_allow_two_quorate_partitions_are_refused() {
        for (other, message) in [
            (WITNESS, "one witness"),
            (r#"<cman two_node="1"/>"#, "Remove two_node"),
            (r#"<cman auto_tie_breaker="lowest"/>"#, "Remove auto_tie_breaker"),
            (r#"<cman expected_votes="2"/>"#, "Remove expected_votes"),
            (r#"<quorumd label="q"/>"#, "the witness or quorumd"),
            (r#"<quorum><device model="net"/></quorum>"#, "the witness or this device"),
            (r#"<quorum><device model="witness" votes="2"/></quorum>"#, "one vote"),
        ] {
            let problems = read(&format!("{WITNESS}{other}")).unwrap_err();
            assert!(problems.contains(message), "{problems}");
        }
    }

    #[test]
    fn a_corosync_conf_has_the_witness_in_its_device() {
        let text = "totem {\nversion: 2\ncluster_name: web\n}\n\
                    nodelist {\nnode {\nring0_addr: 10.0.0.1\nnodeid: 1\n}\n\
                    node {\nring0_addr: 10.0.0.2\nnodeid: 2\n}\n}\n\
                    quorum {\nprovider: corosync_votequorum\n\
                    device {\nmodel: witness\nwitness {\nurl: s3://bucket/web\n}\n}\n}\n";
        let conf = crate::load::configuration("corosync.conf", text.as_bytes()).unwrap();
        assert_eq!(of(&conf.tree).unwrap().url, "s3://bucket/web");
        assert_eq!(conf.cluster.voting.expected_votes, 3);
    }

    #[test]
    fn a_witness_needs_an_address() {
        assert!(read("<witness/>").unwrap_err().contains("no address of a witness"));
        let device = r#"<quorum><device model="witness"/></quorum>"#;
        assert!(read(device).unwrap_err().contains("needs an address"));
    }
}
