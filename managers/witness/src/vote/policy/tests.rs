use witness::rule::{Memory, Record, Request};

use super::*;

/// Node `n` has the identity `10 × n`.
fn copies(nodes: &[u32]) -> Copies {
    nodes.iter().map(|node| (*node, u64::from(10 * node))).collect()
}

fn outdated(absent: &[u32], replaced: &[u32]) -> Vote {
    Vote::No(Refusal::Outdated { absent: absent.to_vec(), replaced: replaced.to_vec() })
}

/// Node 1 of a cluster, and its witness.
struct Bench {
    policy: Policy,
    arbiter: Arbiter,
    record: Option<Record>,
    now: Duration,
    total: u32,
}

impl Bench {
    /// A node without a ring. The record lists these nodes, or is missing without any.
    fn new(total: u32, current: &[u32]) -> Self {
        let topics = [(VOTE.to_owned(), Claim { term: 1, copies: copies(current) })].into();
        let record = Record { generation: 1, topics, ..Record::default() };
        Self {
            policy: Policy::new(1, None, 0),
            arbiter: Arbiter::new(1, Memory { id: 10, generation: 0 }),
            record: (!current.is_empty()).then_some(record),
            now: Duration::ZERO,
            total,
        }
    }

    /// All nodes are members of ring 4, and current.
    fn complete(total: u32) -> Self {
        let all = Vec::from_iter(1..=total);
        let mut it = Self::new(total, &all);
        it.ring(4, &all, &[]);
        all.iter().for_each(|node| it.announce(*node, 4));
        assert_eq!(it.serve(), Vote::Yes(copies(&all)));
        it
    }

    fn ring(&mut self, generation: u64, members: &[u32], left: &[u32]) {
        self.early_ring(generation, members, left, members.len().try_into().unwrap());
    }

    fn early_ring(&mut self, generation: u64, members: &[u32], left: &[u32], admitted: u32) {
        let ring = Ring {
            generation,
            representative: 1,
            members: members.iter().copied().collect(),
            left: left.to_vec(),
            votes: members.len().try_into().unwrap(),
            admitted,
            total: self.total,
            needed: (self.total + 3) / 2,
            is_ready: true,
            is_unstored: false,
        };
        self.policy.on_ring(self.now, ring);
        self.wait(Duration::ZERO);
    }

    fn announce(&mut self, node: u32, generation: u64) {
        self.receive(node, &Hello { generation, id: Some((10 * node).into()), ..Hello::default() });
    }

    fn receive(&mut self, from: u32, hello: &Hello) {
        if self.policy.on_hello(from, hello, &mut self.arbiter) {
            self.arbiter.probe();
        }
        self.wait(Duration::ZERO);
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        self.policy.step(self.now, &mut self.arbiter);
    }

    /// Executes all requests to the witness.
    fn serve(&mut self) -> Vote {
        while let Some(request) = self.arbiter.poll() {
            match request {
                Request::Read => self.arbiter.on_read(self.record.clone(), 7),
                Request::Write(record) => {
                    self.record = Some(record);
                    self.arbiter.on_written();
                }
            }
            self.wait(Duration::ZERO);
        }
        self.vote(false)
    }

    fn vote(&self, is_failing: bool) -> Vote {
        self.policy.vote(&self.arbiter, is_failing)
    }

    fn claimed(&self) -> Option<Vec<u32>> {
        claim_of(&self.arbiter).map(|(claim, _)| claim.copies.keys().copied().collect())
    }

    fn hello(&self) -> Hello {
        self.policy.hello(&self.arbiter, Some(10)).unwrap()
    }

    /// Delivers the message of this node, and the confirmation of node 2.
    fn confirm(&mut self, seen: u64) {
        let own = self.hello();
        let confirmed = own.token.map(|token| (1, token)).into_iter().collect();
        self.receive(1, &own);
        self.receive(2, &Hello { generation: own.generation, seen, confirmed, ..Hello::default() });
    }

    /// Node 1 of two has won ring 8 alone.
    fn alone() -> Self {
        let mut it = Self::complete(2);
        it.ring(8, &[1], &[]);
        assert_eq!(it.serve(), Vote::Yes(copies(&[1])));
        it
    }

    fn restart(&mut self) {
        self.policy = Policy::new(1, self.policy.grant().cloned(), 100);
        self.arbiter = Arbiter::new(1, self.arbiter.memory());
    }
}

#[test]
fn a_loss_is_claimed_at_once_and_the_old_grant_ends() {
    let mut it = Bench::complete(2);
    it.ring(8, &[1], &[]);
    assert_eq!((it.claimed(), it.vote(false)), (Some(vec![1]), Vote::Undecided));
    assert_eq!(it.vote(true), Vote::Undecided, "the witness may return in time");
    assert_eq!(it.serve(), Vote::Yes(copies(&[1])));
}

#[test]
fn a_member_becomes_current_only_by_an_announcement_on_this_ring() {
    let mut it = Bench::new(2, &[1]);
    it.ring(8, &[1, 2], &[]);
    it.announce(2, 4);
    it.receive(2, &Hello { generation: 8, id: None, ..Hello::default() });
    assert_eq!((it.claimed(), it.policy.deadline(it.now)), (None, Some(GRACE)));
    it.wait(GRACE);
    assert_eq!(it.serve(), Vote::Yes(copies(&[1])));
    it.announce(2, 8);
    assert_eq!(it.vote(false), Vote::Yes(copies(&[1])), "the grant has no gap");
    assert_eq!(it.serve(), Vote::Yes(copies(&[1, 2])));
}

#[test]
fn a_node_that_was_away_must_announce_itself_again() {
    let mut it = Bench::complete(3);
    it.ring(8, &[1, 2, 3], &[3]);
    it.wait(GRACE);
    assert_eq!(it.claimed(), Some(vec![1, 2]));
    // The message overtakes the notices of two rings.
    it.announce(3, 16);
    it.ring(12, &[1, 2], &[3]);
    assert_eq!(it.claimed(), Some(vec![1, 2]));
    it.ring(16, &[1, 2, 3], &[]);
    assert_eq!(it.claimed(), Some(vec![1, 2, 3]));
}

#[test]
fn a_side_that_the_vote_cannot_help_claims_nothing() {
    for (total, side, claims) in
        [(1, 1, true), (3, 1, false), (3, 2, true), (4, 1, false), (4, 2, true)]
    {
        let mut it = Bench::complete(total);
        it.ring(8, &Vec::from_iter(1..=side), &[]);
        assert_eq!(it.claimed().is_some(), claims, "{side} of {total}");
        assert_eq!(it.serve() == Vote::No(Refusal::TooFew), !claims, "{side} of {total}");
    }
}

#[test]
fn a_wiped_node_waits_for_its_former_host() {
    let mut it = Bench::new(2, &[1, 2]);
    it.arbiter = Arbiter::new(1, Memory { id: 11, generation: 0 });
    it.ring(4, &[1], &[]);
    assert_eq!(it.serve(), outdated(&[2], &[1]));
}

#[test]
fn an_outdated_node_reads_again_when_a_peer_lists_it() {
    let mut it = Bench::new(2, &[2]);
    it.ring(4, &[1], &[]);
    assert_eq!(it.serve(), outdated(&[2], &[]));
    it.ring(8, &[1, 2], &[]);
    it.announce(2, 8);
    assert_eq!(it.serve(), Vote::No(Refusal::Joining(vec![2])));
    let both = copies(&[1, 2]);
    it.record.as_mut().unwrap().topics.insert(VOTE.into(), Claim { term: 8, copies: both.clone() });
    let granted = Some(both.clone());
    it.receive(2, &Hello { generation: 8, id: Some(20), granted, ..Hello::default() });
    assert_eq!(it.serve(), Vote::Yes(both));
}

#[test]
fn only_a_side_that_needs_the_vote_keeps_it_without_a_record() {
    let mut it = Bench::complete(2);
    assert_eq!(it.vote(true), Vote::No(Refusal::Failing));
    let record = it.record.take();
    it.arbiter.probe();
    assert_eq!(it.serve(), Vote::No(Refusal::Creating));
    it.record = record;
    it.ring(8, &[1], &[]);
    let alone = it.serve();
    it.record = None;
    it.arbiter.probe();
    assert_eq!([it.serve(), it.vote(true), alone], [(); 3].map(|()| Vote::Yes(copies(&[1]))));
}

#[test]
fn a_record_is_created_after_an_exchange_that_follows_the_read() {
    let mut it = Bench::new(2, &[]);
    it.ring(4, &[1, 2], &[]);
    it.announce(2, 4);
    let early = it.hello();
    assert_eq!(it.serve(), Vote::No(Refusal::Creating));
    it.receive(1, &early);
    it.receive(1, &it.hello());
    assert_eq!(it.serve(), Vote::No(Refusal::Creating), "node 2 may reach another store");
    it.wait(CREATE_INTERVAL);
    assert_eq!(it.serve(), Vote::No(Refusal::Unconfirmed));
    it.confirm(1);
    assert_eq!(it.serve(), Vote::No(Refusal::Unconfirmed), "node 2 has seen more, and creates it");
    it.confirm(0);
    assert_eq!(it.serve(), Vote::Yes(copies(&[1, 2])));
}

#[test]
fn half_of_the_nodes_create_no_record() {
    let mut it = Bench::new(2, &[]);
    it.ring(4, &[1, 2], &[]);
    it.announce(2, 4);
    it.serve();
    let confirmation = it.hello();
    it.ring(8, &[1], &[]);
    it.serve();
    it.receive(1, &confirmation);
    it.receive(1, &it.hello());
    assert_eq!((it.serve(), it.record), (Vote::No(Refusal::Missing), None));
}

#[test]
fn the_side_with_more_services_has_a_head_start_unless_it_has_stopped() {
    for (own, other, left, waits) in [(0, 1, [0], true), (1, 1, [0], false), (0, 1, [2], false)] {
        let mut it = Bench::complete(2);
        it.policy.on_services([(1, own), (2, other)].into());
        it.ring(8, &[1], &left);
        assert_eq!(it.claimed().is_none(), waits, "{own} {other} {left:?}");
        it.wait(HEAD_START);
        assert_eq!(it.serve(), Vote::Yes(copies(&[1])));
    }
}

#[test]
fn a_restarted_program_continues_the_grant_of_its_ring_and_identity() {
    for (generation, id, continues) in [(8, 10, true), (12, 10, false), (8, 11, false)] {
        let mut it = Bench::complete(2);
        it.ring(8, &[1], &[]);
        it.serve();
        it.restart();
        it.arbiter = Arbiter::new(1, Memory { id, generation: 0 });
        it.ring(generation, &[1], &[]);
        assert_eq!(matches!(it.vote(true), Vote::Yes(_)), continues, "{generation} {id}");
    }
}

#[test]
fn a_grant_ends_when_the_record_lists_another_side() {
    let mut it = Bench::complete(2);
    it.ring(8, &[1], &[]);
    it.serve();
    it.restart();
    it.ring(8, &[1], &[]);
    it.record.as_mut().unwrap().topics.insert(VOTE.into(), Claim { term: 9, copies: copies(&[2]) });
    assert_eq!((it.serve(), it.policy.grant()), (outdated(&[2], &[]), None));
}

#[test]
fn a_lone_node_keeps_its_vote_while_another_one_is_not_admitted() {
    for is_emptied in [false, true] {
        let mut it = Bench::alone();
        it.record = None;
        for (generation, members) in [(12, &[1, 2][..]), (16, &[1]), (20, &[1, 2])] {
            it.early_ring(generation, members, &[], 1);
            it.wait(ADMISSION_TIMEOUT);
            let vote = if is_emptied { it.serve() } else { it.vote(true) };
            assert_eq!(vote, Vote::Yes(copies(&[1])), "{is_emptied} {generation}");
            it.restart();
            it.early_ring(generation, members, &[], 1);
        }
        it.ring(20, &[1, 2], &[]);
        assert_eq!(it.vote(true), Vote::No(Refusal::Failing));
    }
}

#[test]
fn a_grant_ends_with_its_ring_if_another_node_may_have_become_current() {
    for (id, token) in [(Some(20), None), (None, Some(5))] {
        let mut it = Bench::alone();
        it.record = None;
        it.ring(12, &[1, 2], &[]);
        it.receive(2, &Hello { generation: 12, id, token, ..Hello::default() });
        it.serve();
        it.restart();
        it.ring(12, &[1, 2], &[]);
        it.ring(16, &[1], &[]);
        assert_eq!((it.vote(true), it.policy.grant()), (Vote::Undecided, None), "{id:?}");
    }
}

#[test]
fn two_of_four_nodes_do_not_withdraw_the_vote_during_an_admission() {
    let mut it = Bench::complete(4);
    it.ring(8, &[1, 2], &[]);
    it.serve();
    it.record = None;
    it.early_ring(12, &[1, 2, 3], &[], 2);
    it.wait(GRACE);
    assert_eq!([it.vote(true), it.serve()], [Vote::Undecided, Vote::Undecided]);
    it.wait(ADMISSION_TIMEOUT);
    assert_eq!(it.vote(false), Vote::No(Refusal::Missing));
}

#[test]
fn a_member_confirms_only_what_a_later_read_has_found() {
    let mut it = Bench::complete(2);
    let record = it.record.take();
    it.arbiter.probe();
    it.serve();
    for (token, record, seen, confirms) in [(5, record, 2, false), (6, None, 2, true)] {
        it.record = record;
        it.receive(2, &Hello { generation: 4, token: Some(token), seen, ..Hello::default() });
        assert!(it.hello().confirmed.is_empty());
        it.serve();
        assert_eq!(it.hello().confirmed.get(&2) == Some(&token), confirms);
    }
    let mut it = Bench::complete(2);
    it.receive(2, &Hello { generation: 4, token: Some(7), seen: 99, ..Hello::default() });
    it.serve();
    assert_eq!(it.hello().confirmed, [(2, 7)].into(), "the record is too old for node 2");
}

#[test]
fn a_node_with_another_store_wins_no_partition() {
    let mut it = Bench::complete(2);
    it.policy.set_split(true);
    it.ring(8, &[1], &[]);
    assert_eq!((it.serve(), it.policy.grant()), (Vote::No(Refusal::Split), None));
    it.policy.set_split(false);
    it.wait(Duration::ZERO);
    assert_eq!(it.serve(), Vote::Yes(copies(&[1])));
}

#[test]
fn only_a_stored_identity_is_announced() {
    let it = Bench::complete(2);
    let announced = |stored| it.policy.hello(&it.arbiter, stored).unwrap().id;
    assert_eq!([None, Some(9), Some(10)].map(announced), [None, None, Some(10)]);
}

#[test]
fn a_member_that_cannot_store_the_configuration_is_not_current() {
    let withdrawal = Hello { generation: 4, withdrawn: Some(20), ..Hello::default() };
    let mut it = Bench::complete(2);
    it.receive(2, &withdrawal);
    assert_eq!(it.serve(), Vote::Yes(copies(&[1])));
    it.announce(2, 4);
    assert_eq!(it.serve(), Vote::Yes(copies(&[1, 2])));

    let ring = Ring { is_unstored: true, ..it.policy.ring().unwrap().clone() };
    it.policy.on_ring(it.now, ring);
    it.wait(STORE_TIMEOUT / 2);
    assert_eq!(it.hello().withdrawn, None);
    it.wait(STORE_TIMEOUT);
    assert_eq!(it.hello().withdrawn, Some(10));
    it.receive(2, &withdrawal);
    assert_eq!(it.serve(), Vote::Yes(copies(&[1, 2])), "neither has the configuration");
}

#[test]
fn only_a_side_with_a_consent_and_lowered_votes_replaces_the_absent_copies_and_only_once() {
    for (needed, consented, wins) in [(1, &[1][..], true), (2, &[1], false), (1, &[], false)] {
        let mut it = Bench::new(2, &[2]);
        let former = it.record.clone().unwrap().topics;
        it.ring(4, &[1], &[]);
        let ring = Ring { needed, ..it.policy.ring().unwrap().clone() };
        it.policy.on_ring(it.now, ring);
        it.policy.set_consented(consented.iter().copied().collect());
        it.wait(GRACE);
        let expected = if wins { Vote::Yes(copies(&[1])) } else { outdated(&[2], &[]) };
        assert_eq!(it.serve(), expected);
        // The other host gets a consent too.
        it.record.as_mut().unwrap().topics = former;
        it.arbiter.probe();
        assert_eq!(it.serve(), outdated(&[2], &[]));
    }
}
