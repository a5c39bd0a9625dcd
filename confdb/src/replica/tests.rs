use proptest::prelude::*;

use super::*;

mod decided;
mod orders;

/// Several replicas, and the total order of their messages.
struct Cluster {
    nodes: BTreeMap<u32, Replica>,
    order: VecDeque<(u32, Message, bool)>,
    checks: Vec<(u32, Ticket, u64)>,
    /// Key fingerprint of each node; the default is 0.
    key_fingerprints: BTreeMap<u32, u64>,
    announced: Vec<u32>,
    switched: Vec<(u32, u64)>,
    discarded: Vec<u32>,
    ended: Vec<(u32, Outcome)>,
    events: Vec<(u32, Event)>,
}

fn text(version: u64, more: &str) -> Vec<u8> {
    format!("<cluster name=\"c\" config_version=\"{version}\">{more}</cluster>").into_bytes()
}

fn edition(version: u64) -> Edition {
    Edition { version, digest: Digest::of(&text(version, "")) }
}

fn replica(id: u32, version: u64, key_fingerprint: u64, accepted: Vec<Edition>) -> Replica {
    Replica::new(id, edition(version), key_fingerprint, Arc::from(text(version, "")), accepted)
}

impl Cluster {
    fn new(nodes: &[(u32, u64)]) -> Self {
        let replica = |&(id, version): &(u32, u64)| (id, replica(id, version, 0, Vec::new()));
        Self {
            nodes: nodes.iter().map(replica).collect(),
            order: VecDeque::new(),
            checks: Vec::new(),
            key_fingerprints: BTreeMap::new(),
            announced: Vec::new(),
            switched: Vec::new(),
            discarded: Vec::new(),
            ended: Vec::new(),
            events: Vec::new(),
        }
    }

    /// Forms a ring of these nodes, which exchange their states.
    fn ring(&mut self, members: &[u32]) {
        self.order.clear();
        let ring: BTreeMap<u32, ReplicaState> =
            members.iter().map(|id| (*id, self.nodes[id].state())).collect();
        for id in members {
            self.node(*id).on_states(ring.clone());
        }
        self.drain();
    }

    fn node(&mut self, id: u32) -> &mut Replica {
        self.nodes.get_mut(&id).expect("existing node")
    }

    fn drain(&mut self) {
        for (&id, node) in &mut self.nodes {
            while let Some(output) = node.poll() {
                match output {
                    Output::Send { message, safe } => self.order.push_back((id, message, safe)),
                    Output::Check { ticket, edition, .. } => {
                        self.checks.push((id, ticket, edition.version));
                    }
                    Output::Discard(_) => self.discarded.push(id),
                    Output::Switch { edition, .. } => self.switched.push((id, edition.version)),
                    Output::Announce => self.announced.push(id),
                    Output::ProposalEnded(outcome) => self.ended.push((id, outcome)),
                    Output::Report(event) => self.events.push((id, event)),
                }
            }
        }
    }

    /// Delivers up to `max` messages to these nodes.
    fn deliver(&mut self, members: &[u32], max: usize) {
        for _ in 0..max {
            let Some((from, message, _)) = self.order.pop_front() else { return };
            for id in members {
                self.node(*id).on_message(from, message.clone());
            }
            self.drain();
        }
    }

    fn check(&mut self, wanted: u32, result: Result<(), &str>) {
        let at = self.checks.iter().position(|(id, ..)| *id == wanted).expect("pending check");
        let (id, ticket, _) = self.checks.remove(at);
        let result = result.map(|()| self.key_fingerprints.get(&id).copied().unwrap_or_default());
        self.node(id).on_checked(ticket, result.map_err(Rejection::decode));
        self.drain();
    }

    fn propose(&mut self, id: u32, version: u64) {
        let text = text(version, "");
        self.node(id).propose(edition(version), &text, GUARDED).expect("valid proposal");
        self.drain();
    }

    fn versions(&self) -> Vec<u64> {
        self.nodes.values().map(|node| node.edition().version).collect()
    }
}

const ALL: [u32; 3] = [1, 2, 3];
const GUARDED: ProposalOptions =
    ProposalOptions { forced: false, guarded: true, keeps_votes: false };
const MANY: usize = 10_000;

fn three() -> Cluster {
    let mut cluster = Cluster::new(&[(1, 5), (2, 5), (3, 5)]);
    cluster.ring(&ALL);
    cluster.nodes.values_mut().for_each(|node| node.set_quorate(true));
    cluster
}

#[test]
fn all_nodes_switch_with_the_last_acceptance() {
    let mut cluster = three();
    cluster.propose(1, 6);
    cluster.deliver(&ALL, MANY);
    assert_eq!(cluster.checks.len(), 3);
    for id in ALL {
        cluster.check(id, Ok(()));
    }
    assert!(cluster.order.iter().all(|(.., safe)| *safe), "acceptances use safe delivery");
    cluster.deliver(&ALL, 2);
    assert_eq!(cluster.versions(), [5, 5, 5]);
    cluster.deliver(&ALL, 1);
    assert_eq!(cluster.switched, [(1, 6), (2, 6), (3, 6)]);
    assert_eq!(cluster.ended, [(1, Outcome::Switched)]);
    assert_eq!(cluster.nodes[&2].text()[..], text(6, "")[..]);
    assert_eq!(cluster.nodes[&2].state().accepted, []);
}

#[test]
fn one_refusal_aborts_the_proposal_on_all_nodes() {
    let mut cluster = three();
    cluster.propose(2, 6);
    cluster.deliver(&ALL, MANY);
    cluster.check(1, Ok(()));
    cluster.check(3, Err("disk full"));
    cluster.check(2, Ok(()));
    cluster.deliver(&ALL, MANY);
    let why = Outcome::Refused { node: 3, reason: Rejection::decode("disk full") };
    assert_eq!(cluster.ended, [(2, why)]);
    assert_eq!(cluster.versions(), [5, 5, 5]);
    assert_eq!(cluster.discarded, ALL);
    assert!(cluster.nodes.values().all(|node| node.state().accepted.is_empty()));
    // The next proposal succeeds.
    cluster.propose(2, 7);
    cluster.deliver(&ALL, MANY);
    ALL.iter().for_each(|id| cluster.check(*id, Ok(())));
    cluster.deliver(&ALL, MANY);
    assert_eq!(cluster.versions(), [7, 7, 7]);
}

#[test]
fn acceptance_with_a_different_key_aborts_the_proposal() {
    let mut cluster = three();
    cluster.key_fingerprints = [(1, 9), (2, 9), (3, 8)].into();
    cluster.propose(2, 6);
    cluster.deliver(&ALL, MANY);
    [2, 3, 1].iter().for_each(|id| cluster.check(*id, Ok(())));
    cluster.deliver(&ALL, MANY);
    let reason = Rejection::decode("its new key differs from that of node 2");
    assert_eq!(cluster.ended, [(2, Outcome::Refused { node: 3, reason })]);
    assert_eq!(cluster.versions(), [5, 5, 5]);
    assert_eq!(cluster.discarded, ALL);
    assert!(cluster.nodes.values().all(|node| node.state().accepted.is_empty()));
    // With the same key on all nodes, the proposal succeeds.
    cluster.key_fingerprints = [(1, 9), (2, 9), (3, 9)].into();
    cluster.propose(2, 7);
    cluster.deliver(&ALL, MANY);
    ALL.iter().for_each(|id| cluster.check(*id, Ok(())));
    cluster.deliver(&ALL, MANY);
    assert_eq!(cluster.versions(), [7, 7, 7]);
}

#[test]
fn different_key_is_reported_on_both_nodes() {
    let mut cluster = Cluster::new(&[(3, 4)]);
    // Node 2 has the same text and another key. Node 3 has an old text and another key.
    cluster.nodes.insert(1, replica(1, 5, 9, Vec::new()));
    cluster.nodes.insert(2, replica(2, 5, 8, Vec::new()));
    cluster.node(1).set_quorate(true);
    cluster.ring(&ALL);
    let other = |on: u32, node: u32| (on, Event::KeyMismatch { node });
    let named = |cluster: &mut Cluster| {
        let events = std::mem::take(&mut cluster.events).into_iter();
        events.filter(|(_, it)| matches!(it, Event::KeyMismatch { .. })).collect::<Vec<_>>()
    };
    assert_eq!(named(&mut cluster), [other(1, 2), other(2, 1)]);
    cluster.key_fingerprints = [(3, 8)].into();
    cluster.deliver(&ALL, MANY);
    cluster.check(3, Ok(()));
    assert_eq!(named(&mut cluster), []);
    let state = cluster.nodes[&3].state();
    ALL.iter().for_each(|id| cluster.node(*id).on_state(3, state.clone()));
    cluster.drain();
    assert_eq!(named(&mut cluster), [other(1, 3), other(3, 1)]);
    // With the next version, all nodes have the same key.
    cluster.key_fingerprints = [(1, 7), (2, 7), (3, 7)].into();
    cluster.propose(1, 6);
    cluster.deliver(&ALL, MANY);
    ALL.iter().for_each(|id| cluster.check(*id, Ok(())));
    cluster.deliver(&ALL, MANY);
    assert_eq!(cluster.versions(), [6, 6, 6]);
    cluster.ring(&ALL);
    assert_eq!(named(&mut cluster), []);
}

#[test]
fn different_key_in_the_transitional_configuration_aborts_the_proposal() {
    let mut cluster = three();
    cluster.key_fingerprints = [(1, 9), (2, 9), (3, 8)].into();
    cluster.propose(1, 6);
    cluster.deliver(&ALL, MANY);
    ALL.iter().for_each(|id| cluster.check(*id, Ok(())));
    cluster.deliver(&ALL, 2);
    ALL.iter().for_each(|id| cluster.node(*id).on_transitional());
    cluster.deliver(&ALL, 1);
    ALL.iter().for_each(|id| cluster.node(*id).on_ring_ended(*id != 3));
    cluster.drain();
    assert_eq!(cluster.versions(), [5, 5, 5]);
    assert!(cluster.nodes.values().all(|node| node.state().accepted.is_empty()));
}

#[test]
fn second_of_two_concurrent_proposals_is_refused() {
    let mut cluster = three();
    cluster.propose(1, 6);
    cluster.propose(3, 7);
    cluster.deliver(&ALL, MANY);
    assert_eq!(cluster.ended, [(3, Outcome::Busy { version: 6, by: 1 })]);
    ALL.iter().for_each(|id| cluster.check(*id, Ok(())));
    cluster.deliver(&ALL, MANY);
    assert_eq!(cluster.versions(), [6, 6, 6]);
    assert_eq!(cluster.ended.last(), Some(&(1, Outcome::Switched)));
    let again = cluster.node(2).propose(edition(8), &text(8, ""), GUARDED);
    assert_eq!(again, Ok(()));
    let busy = ProposalError::Busy { version: 8, by: 2 };
    assert_eq!(cluster.node(2).propose(edition(9), &text(9, ""), GUARDED), Err(busy));
}

#[test]
fn membership_change_before_the_last_acceptance_aborts_the_proposal() {
    let mut cluster = three();
    cluster.propose(1, 6);
    cluster.deliver(&ALL, MANY);
    cluster.check(1, Ok(()));
    cluster.deliver(&ALL, MANY);
    for id in [1, 2] {
        cluster.node(id).on_transitional();
        cluster.node(id).on_ring_ended(true);
    }
    cluster.drain();
    assert_eq!(cluster.ended, [(1, Outcome::Interrupted)]);
    assert_eq!(cluster.nodes[&1].state().accepted, []);
    // A text that is checked after the abort is discarded.
    let before = cluster.discarded.len();
    cluster.check(2, Ok(()));
    assert_eq!(cluster.discarded.len(), before + 1);
}

/// All nodes accept, and the last acceptance is delivered in the transitional configuration.
fn committed_in_transitional_configuration() -> Cluster {
    let mut cluster = three();
    cluster.propose(1, 6);
    cluster.deliver(&ALL, MANY);
    ALL.iter().for_each(|id| cluster.check(*id, Ok(())));
    cluster.deliver(&ALL, 2);
    ALL.iter().for_each(|id| cluster.node(*id).on_transitional());
    cluster.deliver(&ALL, 1);
    assert_eq!(cluster.versions(), [5, 5, 5]);
    cluster
}

#[test]
fn quorate_partition_commits_after_the_transitional_configuration() {
    let mut cluster = committed_in_transitional_configuration();
    cluster.node(1).on_ring_ended(true);
    cluster.node(2).on_ring_ended(true);
    cluster.node(3).on_ring_ended(false);
    cluster.drain();
    assert_eq!(cluster.versions(), [6, 6, 5]);
    assert_eq!(cluster.ended, [(1, Outcome::Switched)]);
    assert_eq!(cluster.nodes[&3].state().accepted, [edition(6)]);
    cluster.ring(&ALL);
    cluster.deliver(&ALL, MANY);
    cluster.check(3, Ok(()));
    assert_eq!((cluster.versions(), cluster.announced), (vec![6, 6, 6], vec![3]));
}

#[test]
fn commit_on_a_single_node_is_adopted_by_the_others() {
    let mut cluster = committed_in_transitional_configuration();
    // Node 3 has switched before it restarted, and rejoins with the newer version.
    cluster.nodes.insert(3, replica(3, 6, 0, Vec::new()));
    for id in [1, 2] {
        cluster.node(id).on_ring_ended(false);
        cluster.node(id).set_quorate(false);
    }
    cluster.drain();
    assert_eq!(cluster.ended, [(1, Outcome::Undecided)]);
    cluster.ring(&ALL);
    assert_eq!(cluster.nodes[&3].status(1), Some(VersionStatus::Behind));
    cluster.deliver(&ALL, MANY);
    cluster.check(1, Ok(()));
    cluster.check(2, Ok(()));
    assert_eq!(cluster.versions(), [6, 6, 6]);
}

#[test]
fn accepted_version_is_not_replaced_by_another_text() {
    let mut cluster = committed_in_transitional_configuration();
    for id in ALL {
        cluster.node(id).on_ring_ended(false);
    }
    cluster.drain();
    cluster.ring(&[1, 2]);
    let other = text(6, "<cman/>");
    let proposed = Edition { version: 6, digest: Digest::of(&other) };
    let result = cluster.node(1).propose(proposed, &other, GUARDED);
    assert_eq!(result, Err(ProposalError::Conflicts(6)));
    // A node that did not accept the version can propose another one, but the others refuse it.
    cluster.nodes.insert(1, replica(1, 5, 0, Vec::new()));
    cluster.ring(&[1, 2]);
    assert_eq!(cluster.node(1).propose(proposed, &other, GUARDED), Ok(()));
    cluster.drain();
    cluster.deliver(&[1, 2], MANY);
    cluster.check(1, Ok(()));
    cluster.deliver(&[1, 2], MANY);
    let reason = Rejection::decode("version 6 was accepted here before and may already be active");
    assert_eq!(cluster.ended.last(), Some(&(1, Outcome::Refused { node: 2, reason })));
    cluster.propose(1, 7);
    cluster.deliver(&[1, 2], MANY);
    cluster.check(1, Ok(()));
    cluster.check(2, Ok(()));
    cluster.deliver(&[1, 2], MANY);
    assert_eq!(cluster.versions(), [7, 7, 5]);
}

/// Node 1 has accepted version 6, which node 3 committed, and then version 7, which was aborted
/// (seed 53794).
#[test]
fn older_accepted_version_is_not_forgotten() {
    // Members that are quorate stay current until they switch.
    for (quorate, status) in [(false, VersionStatus::Current), (true, VersionStatus::Ahead)] {
        let mut cluster = Cluster::new(&[(1, 5), (2, 5), (3, 6)]);
        let accepted = vec![edition(6), edition(7)];
        cluster.nodes.insert(1, replica(1, 5, 0, accepted));
        cluster.node(1).set_quorate(quorate);
        cluster.ring(&ALL);
        assert_eq!(cluster.nodes[&1].status(3), Some(status));
        cluster.deliver(&ALL, MANY);
        cluster.check(1, Ok(()));
        cluster.check(2, Ok(()));
        cluster.deliver(&ALL, MANY);
        assert_eq!(cluster.versions(), [6, 6, 6]);
        assert_eq!(cluster.nodes[&1].state().accepted, [edition(7)]);
    }
}

#[test]
fn node_with_an_aborted_version_gets_the_committed_one() {
    let mut cluster = Cluster::new(&[(1, 6), (2, 6), (3, 5)]);
    let other = Edition { version: 6, digest: Digest::of(b"other") };
    cluster.nodes.insert(3, replica(3, 5, 0, vec![other]));
    cluster.node(1).set_quorate(true);
    cluster.ring(&ALL);
    cluster.deliver(&ALL, MANY);
    cluster.check(3, Ok(()));
    assert_eq!(cluster.versions(), [6, 6, 6]);
}

#[test]
fn repeated_states_cause_no_second_offer() {
    let mut cluster = Cluster::new(&[(1, 4), (2, 4), (3, 5)]);
    cluster.node(3).set_quorate(true);
    cluster.ring(&ALL);
    cluster.deliver(&ALL, MANY);
    cluster.check(1, Ok(()));
    cluster.check(2, Ok(()));
    for id in [1, 2] {
        let state = cluster.nodes[&id].state();
        ALL.iter().for_each(|to| cluster.node(*to).on_state(id, state.clone()));
        cluster.drain();
        assert!(cluster.order.is_empty(), "node {id} repeats the offer");
    }
    assert_eq!(cluster.switched, [(1, 5), (2, 5)]);
}

#[test]
fn old_node_catches_up_before_it_can_vote() {
    let mut cluster = Cluster::new(&[(1, 4), (2, 5), (3, 5)]);
    cluster.node(2).set_quorate(true);
    cluster.node(3).set_quorate(true);
    cluster.ring(&ALL);
    assert_eq!(cluster.nodes[&3].status(1), Some(VersionStatus::Behind));
    let why = Event::VersionMismatch { node: 1, status: VersionStatus::Behind, held: 4, wanted: 5 };
    assert!(ALL.iter().all(|id| cluster.events.contains(&(*id, why.clone()))));
    assert!(cluster.order.iter().all(|(from, ..)| *from == 2));
    cluster.deliver(&ALL, MANY);
    cluster.propose(3, 6);
    cluster.deliver(&ALL, MANY);
    cluster.check(1, Ok(()));
    assert_eq!((cluster.versions()[0], &cluster.announced[..]), (5, &[1][..]));
    // The node becomes a voter during a proposal that lacks its vote.
    let state = cluster.nodes[&1].state();
    ALL.iter().for_each(|id| cluster.node(*id).on_state(1, state.clone()));
    cluster.drain();
    assert_eq!(cluster.ended, [(3, Outcome::Interrupted)]);
    assert_eq!(cluster.nodes[&2].status(1), Some(VersionStatus::Current));
}

#[test]
fn outdated_transfer_is_replaced_by_the_next_version() {
    let mut cluster = Cluster::new(&[(1, 5), (2, 5), (3, 4)]);
    cluster.node(1).set_quorate(true);
    cluster.ring(&ALL);
    cluster.deliver(&ALL, MANY);
    cluster.propose(1, 6);
    cluster.deliver(&ALL, MANY);
    cluster.check(1, Ok(()));
    cluster.check(2, Ok(()));
    cluster.deliver(&ALL, 2);
    assert_eq!(cluster.versions(), [6, 6, 4]);
    cluster.deliver(&ALL, MANY);
    assert_eq!(
        cluster.checks.iter().map(|(id, _, version)| (*id, *version)).collect::<Vec<_>>(),
        [(3, 5), (3, 6)]
    );
    cluster.check(3, Ok(()));
    assert_eq!(cluster.versions(), [6, 6, 4], "the first transfer is obsolete");
    cluster.check(3, Ok(()));
    assert_eq!(cluster.versions(), [6, 6, 6]);
}

#[test]
fn node_that_cannot_apply_the_version_stays_behind_until_it_can() {
    let mut cluster = Cluster::new(&[(1, 5), (2, 4)]);
    cluster.node(1).set_quorate(true);
    cluster.ring(&[1, 2]);
    cluster.deliver(&[1, 2], MANY);
    let check = cluster.checks[0];
    let failed =
        |reason: &str| (2, Event::CatchUpFailed { version: 5, reason: Rejection::decode(reason) });
    cluster.events.clear();
    // Each reason is reported once.
    for reason in ["no address", "no address", "disk full"] {
        cluster.check(2, Err(reason));
        cluster.checks.push(check);
    }
    assert_eq!(cluster.events, [failed("no address"), failed("disk full")]);
    assert_eq!(cluster.versions(), [5, 4]);
    assert_eq!(cluster.node(2).propose(edition(9), b"x", GUARDED), Err(ProposalError::NotCurrent));
    cluster.check(2, Ok(()));
    assert_eq!(cluster.versions(), [5, 5]);
}

#[test]
fn joining_node_with_a_newer_version_does_not_change_the_cluster() {
    let mut cluster = Cluster::new(&[(1, 5), (2, 5), (3, 7)]);
    cluster.node(1).set_quorate(true);
    cluster.ring(&ALL);
    assert_eq!(cluster.nodes[&1].status(3), Some(VersionStatus::Ahead));
    assert!(cluster.order.is_empty(), "no transfer");
    cluster.propose(2, 8);
    cluster.deliver(&ALL, MANY);
    cluster.check(1, Ok(()));
    cluster.check(2, Ok(()));
    cluster.deliver(&ALL, MANY);
    cluster.check(3, Ok(()));
    assert_eq!(cluster.versions(), [8, 8, 8]);
}

#[test]
fn text_with_a_wrong_digest_is_refused() {
    let mut cluster = three();
    let lie = edition(6);
    let size = 4;
    for message in [
        Message::Propose { number: 9, base: edition(5), edition: lie, size },
        Message::Part { number: 9, offset: 0, bytes: b"not ".to_vec() },
    ] {
        cluster.order.push_back((1, message, false));
    }
    cluster.deliver(&ALL, MANY);
    assert!(cluster.checks.is_empty());
    assert!(matches!(&cluster.events.last(), Some((3, Event::Aborted { .. }))));
}

#[test]
fn too_long_text_is_not_proposed() {
    let mut cluster = three();
    let mixed = ProposalOptions { guarded: false, ..GUARDED };
    for (options, max) in [(GUARDED, 1 << 20), (mixed, 512 << 10)] {
        for size in [0, max + 1] {
            let refused = cluster.node(1).propose(edition(6), &vec![b' '; size], options);
            assert_eq!(refused, Err(ProposalError::Size { size, max }));
        }
        cluster
            .node(1)
            .check_proposal(edition(6), &vec![b' '; max], options)
            .expect("within the limit");
    }
}

#[test]
fn change_of_votes_aborts_a_guarded_proposal() {
    let mut cluster = three();
    cluster.propose(1, 6);
    cluster.deliver(&ALL, MANY);
    ALL.iter().for_each(|id| cluster.check(*id, Ok(())));
    ALL.iter().for_each(|id| cluster.node(*id).on_votes_changed(2));
    cluster.deliver(&ALL, MANY);
    cluster.drain();
    assert_eq!(cluster.ended, [(1, Outcome::Interrupted)]);
    assert!(cluster.switched.is_empty());
    // Nodes without this feature would switch, so the others must do the same.
    let text = text(7, "");
    cluster
        .node(1)
        .propose(edition(7), &text, ProposalOptions::default())
        .expect("no pending proposal");
    cluster.drain();
    cluster.deliver(&ALL, MANY);
    ALL.iter().for_each(|id| cluster.node(*id).on_votes_changed(2));
    ALL.iter().for_each(|id| cluster.check(*id, Ok(())));
    cluster.deliver(&ALL, MANY);
    assert_eq!(cluster.switched, [(1, 7), (2, 7), (3, 7)]);
}

#[test]
fn outdated_nodes_also_learn_whether_a_switch_kept_the_votes() {
    let mut cluster = Cluster::new(&[(1, 5), (2, 5), (3, 4)]);
    [1, 2].iter().for_each(|id| cluster.node(*id).set_quorate(true));
    cluster.ring(&ALL);
    for (version, keeps_votes) in [(6, true), (7, false)] {
        let options = ProposalOptions { keeps_votes, ..GUARDED };
        cluster.node(1).propose(edition(version), &text(version, ""), options).expect("it can be");
        cluster.drain();
        cluster.deliver(&ALL, MANY);
        [1, 2].iter().for_each(|id| cluster.check(*id, Ok(())));
        cluster.deliver(&ALL, MANY);
        assert_eq!(ALL.map(|id| cluster.nodes[&id].kept_votes()), [keeps_votes; 3]);
    }
    // Only guarded proposals can keep the votes: nodes without this feature would recount them.
    let unguarded = ProposalOptions { guarded: false, keeps_votes: true, forced: true };
    assert!(!ProposalOptions::decode(unguarded.encode(1)).keeps_votes);
}

proptest! {
    /// Random messages in any order cause no panic, and no node switches without a check.
    #[test]
    fn arbitrary_messages_never_panic(
        steps in proptest::collection::vec((1..5_u32, 0..5_u8, 0..4_u32, 0..8_u64), 0..60)
    ) {
        let mut cluster = three();
        for (from, kind, number, value) in steps {
            let to = u32::try_from(value).expect("fits into u32");
            let message = match kind {
                0 => Message::Propose {
                    number, base: edition(5), edition: edition(value), size: 2 + to,
                },
                1 => Message::Offer { number, edition: edition(value), size: 1 + to },
                2 => Message::Part { number, offset: to, bytes: vec![7; 3] },
                3 => Message::Accept { proposer: to, number, key_fingerprint: value % 2 },
                _ => Message::Refuse { proposer: to, number, reason: Rejection::decode("") },
            };
            cluster.order.push_back((from, message, false));
            cluster.deliver(&ALL, 1);
            if value == 7 {
                cluster.node(1).on_ring_ended(number == 1);
                cluster.node(1).on_states(BTreeMap::new());
            }
        }
        prop_assert!(cluster.switched.is_empty());
    }
}
