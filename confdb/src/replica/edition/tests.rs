use super::*;

fn edition(version: u64, content: &str) -> Edition {
    Edition { version, digest: Digest::of(content.as_bytes()) }
}

/// Nodes as id, version, content and whether they are quorate.
fn ring(nodes: &[(u32, u64, &str, bool)]) -> BTreeMap<u32, ReplicaState> {
    let state = |&(id, version, content, quorate): &(u32, u64, &str, bool)| {
        let edition = edition(version, content);
        (
            id,
            ReplicaState {
                edition,
                quorate,
                accepted: Vec::new(),
                key_fingerprint: 0,
                defers: false,
                origin: Origin::Unnamed,
                consent: Consent::UNKNOWN,
            },
        )
    };
    nodes.iter().map(state).collect()
}

#[test]
fn digest_ignores_whitespace_and_comments() {
    let digest = |text: &str| Digest::of(text.as_bytes());
    let one = digest("<cluster name=\"a\" config_version=\"1\"><cman/></cluster>");
    let same = digest("<cluster  name='a'\n config_version=\"1\"><!-- x -->\n<cman/></cluster>\n");
    let other = digest("<cluster name=\"b\" config_version=\"1\"><cman/></cluster>");
    assert_eq!(one, same);
    assert_ne!(one, other);
    assert_ne!(digest("no xml"), digest("no  xml"));
}

#[test]
fn empty_membership_has_no_target_version() {
    assert_eq!(target(&BTreeMap::new()), None);
}

#[test]
fn highest_version_wins_after_a_cold_start() {
    let ring = ring(&[(1, 4, "a", false), (2, 6, "b", false), (3, 5, "c", false)]);
    assert_eq!(target(&ring), Some(edition(6, "b")));
}

#[test]
fn a_host_of_another_cluster_does_not_win_a_cold_start() {
    let of = |uuid: &str| Origin::of(format!("<cluster name=\"a\" {uuid}/>").as_bytes());
    let ours = of(&format!("uuid=\"{}\"", Uuid(1)));
    let target_with = |foreign| {
        let mut ring = ring(&[(1, 4, "a", false), (2, 5, "b", false), (3, 9, "c", false)]);
        for (state, origin) in ring.values_mut().zip([ours, ours, foreign]) {
            state.origin = origin;
        }
        target(&ring)
    };
    assert_eq!(target_with(of(&format!("uuid=\"{}\"", Uuid(2)))), Some(edition(5, "b")));
    assert_eq!(target_with(of("")), Some(edition(5, "b")));
    assert_eq!(target_with(ours), Some(edition(9, "c")));
    assert_eq!(target_with(Origin::Unknown), Some(edition(9, "c")), "as release 0.5 decides");
}

#[test]
fn quorate_members_win_over_a_newer_joining_node() {
    let ring = ring(&[(1, 5, "a", true), (2, 5, "a", true), (3, 6, "b", false)]);
    assert_eq!(target(&ring), Some(edition(5, "a")));
}

#[test]
fn highest_version_among_quorate_members_wins() {
    let ring = ring(&[(1, 5, "a", true), (2, 5, "a", true), (3, 6, "b", true)]);
    assert_eq!(target(&ring), Some(edition(6, "b")));
}

#[test]
fn most_frequent_content_wins_then_the_lowest_node_id() {
    let three = ring(&[(1, 5, "a", false), (2, 5, "b", false), (3, 5, "b", false)]);
    assert_eq!(target(&three), Some(edition(5, "b")));
    let two = ring(&[(1, 5, "a", false), (2, 5, "b", false)]);
    assert_eq!(target(&two), Some(edition(5, "a")));
}

#[test]
fn accepted_version_on_another_node_wins() {
    let mut ring = ring(&[(1, 5, "a", true), (2, 5, "a", true), (3, 6, "b", false)]);
    ring.get_mut(&2).expect("it exists").accept(edition(6, "b"));
    assert_eq!(target(&ring), Some(edition(6, "b")));
    // No node on this ring has the accepted version.
    ring.remove(&3);
    assert_eq!(target(&ring), Some(edition(5, "a")));
}

#[test]
fn quorate_members_switch_together_to_an_accepted_version() {
    let mut ring = ring(&[(1, 5, "a", true), (2, 5, "a", true), (3, 6, "b", false)]);
    ring.values_mut().for_each(|state| state.defers = true);
    assert_eq!(decided(&ring, &edition(5, "a")), None, "nobody had accepted it");
    ring.get_mut(&2).expect("it is there").accept(edition(6, "b"));
    assert_eq!(target(&ring), Some(edition(5, "a")));
    assert_eq!(decided(&ring, &edition(5, "a")), Some((3, edition(6, "b"))));
    ring.get_mut(&1).expect("it is there").defers = false;
    assert_eq!(target(&ring), Some(edition(6, "b")));
    assert_eq!(decided(&ring, &edition(5, "a")), None, "an older node would not take part");
}

#[test]
fn status_depends_on_version_and_content() {
    let target = edition(5, "a");
    let status = |version, content| VersionStatus::of(&edition(version, content), &target);
    assert_eq!(status(5, "a"), VersionStatus::Current);
    assert_eq!(status(4, "a"), VersionStatus::Behind);
    assert_eq!(status(6, "a"), VersionStatus::Ahead);
    assert_eq!(status(5, "b"), VersionStatus::Conflicting);
}

#[test]
fn newest_accepted_versions_are_remembered() {
    let mut state = ring(&[(1, 1, "a", false)]).remove(&1).expect("it is there");
    for version in (2..=12).rev() {
        state.accept(edition(version, "b"));
        state.accept(edition(version, "b"));
    }
    let versions = |state: &ReplicaState| -> Vec<u64> {
        state.accepted.iter().map(|accepted| accepted.version).collect()
    };
    assert_eq!(versions(&state), [5, 6, 7, 8, 9, 10, 11, 12]);
    state.adopt(edition(10, "c"), 7);
    assert_eq!(state.key_fingerprint, 7);
    assert_eq!(versions(&state), [11, 12]);
}

#[test]
fn a_corosync_conf_with_another_text_is_behind_unless_its_number_is_higher() {
    use crate::replica::version::revised;
    let status = |held: (u64, &str), target: (u64, &str)| {
        VersionStatus::of(&edition(held.0, held.1), &edition(target.0, target.1))
    };
    let used = (revised(4, 2), "a {");
    assert_eq!(status((revised(4, 2), "a {"), used), VersionStatus::Current);
    // The revision is from another cluster, where the node was before.
    assert_eq!(status((revised(4, 9), "a {"), used), VersionStatus::Current);
    assert_eq!(
        status((revised(4, 0), "a {"), used),
        VersionStatus::Behind,
        "to learn the revision"
    );
    assert_eq!(status((revised(4, 9), "b {"), used), VersionStatus::Behind);
    assert_eq!(status((revised(3, 9), "b {"), used), VersionStatus::Behind);
    assert_eq!(status((revised(5, 0), "b {"), used), VersionStatus::Ahead);
    assert_eq!(status((4, "<a/>"), used), VersionStatus::Conflicting, "a cluster.conf");
}

#[test]
fn the_newest_revision_wins_after_a_cold_start() {
    use crate::replica::version::revised;
    let (old, new) = (revised(0, 1), revised(0, 2));
    let nodes = ring(&[(1, old, "a {", false), (2, old, "a {", false), (3, new, "b {", false)]);
    assert_eq!(target(&nodes), Some(edition(new, "b {")));
    let nodes = ring(&[(1, old, "a {", true), (2, old, "a {", true), (3, new, "b {", false)]);
    assert_eq!(
        target(&nodes),
        Some(edition(old, "a {")),
        "a joining node does not change a running cluster"
    );
}

/// Node 1 has version 5 and a consent. The others have missed that, and have a higher version.
fn after_consent(quorate: [bool; 2]) -> BTreeMap<u32, ReplicaState> {
    let [kept, lost] = quorate;
    let mut ring = ring(&[(1, 5, "kept", kept), (2, 9, "lost", lost), (3, 9, "lost", lost)]);
    for (node, state) in &mut ring {
        state.defers = true;
        state.consent = if *node == 1 { Consent(7) } else { Consent::NEVER };
    }
    ring
}

#[test]
fn a_consent_outranks_a_higher_version_unless_only_the_others_are_quorate() {
    for quorate in [[false, false], [true, false], [true, true]] {
        assert_eq!(target(&after_consent(quorate)), Some(edition(5, "kept")), "{quorate:?}");
    }
    assert_eq!(target(&after_consent([false, true])), Some(edition(9, "lost")));
}

#[test]
fn a_given_up_version_is_not_completed_for_a_node_that_had_accepted_it() {
    let mut ring = after_consent([true, false]);
    ring.get_mut(&1).expect("it is there").accept(edition(9, "lost"));
    assert_eq!(target(&ring), Some(edition(5, "kept")));
    assert_eq!(decided(&ring, &edition(5, "kept")), None);
}

#[test]
fn a_consent_counts_neither_in_another_cluster_nor_beside_release_0_5() {
    for (node, origin) in [(1, Origin::Named(Uuid(1))), (3, Origin::Unknown)] {
        for quorate in [false, true] {
            let mut ring = after_consent([quorate; 2]);
            ring.get_mut(&node).expect("it is there").origin = origin;
            assert_eq!(target(&ring), Some(edition(9, "lost")), "{origin:?}");
        }
    }
}

#[test]
fn a_node_without_a_record_is_not_given_up() {
    let mut ring = after_consent([false; 2]);
    ring.get_mut(&2).expect("it is there").consent = Consent::UNKNOWN;
    assert_eq!(target(&ring), Some(edition(9, "lost")));
}

#[test]
fn a_consent_outranks_the_previous_one_whatever_the_clock_shows() {
    assert_eq!([0, 7, 9].map(|now| Consent(7).next(now)), [8, 8, 9].map(Consent));
    assert!(Consent::UNKNOWN.next(0) > Consent::NEVER);
}
