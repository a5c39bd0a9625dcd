//! One replica between scripted peers, for rules that a whole cluster hides or reaches rarely.
//!
//! The replica runs on node 2 of the voters 1 to 3. Each replica id equals its node id.

use std::time::Duration;

use prost::Message;

use super::consensus::MAX_UNCOMMITTED;
use super::wire::{Ack, Entry, Position, Promise, Report, Request, Requests, Seat, Voters};
use super::*;
use crate::Wait;

pub(super) const MILLISECOND: Duration = Duration::from_millis(1);

/// The applied commands, concatenated.
#[derive(Default)]
pub(super) struct Text<const HAS_HASH: bool>(pub(super) Vec<u8>);

impl<const HAS_HASH: bool> State for Text<HAS_HASH> {
    type Reply = ();
    const HAS_HASH: bool = HAS_HASH;

    fn apply(&mut self, command: &[u8]) -> Result<(), Error> {
        self.0.extend_from_slice(command);
        Ok(())
    }
    fn after_loss(&mut self, _: Ballot) {}
    fn save(&self) -> Result<Bytes, Error> {
        Ok(self.0.clone().into())
    }
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Error> {
        self.0 = snapshot.to_vec();
        Ok(())
    }
    fn hash(&self) -> Option<(StateHash, usize)> {
        Some((StateHash::default(), self.0.len()))
    }
}

pub(super) type Replica = Core<Text<false>>;

pub(super) const fn ballot(number: u64) -> Ballot {
    Ballot { number, nonce: number }
}

pub(super) const fn position(epoch: u64, index: u64) -> Position {
    Position { epoch: ballot(epoch), index }
}

/// The voters of a history whose first start has this time and nonce. The replica has history 7.
pub(super) fn history(first: u64) -> Voters {
    let current = [(1, 1), (2, 2), (3, 3)].into();
    Voters { current, lineage: first, origin: first, founded: ballot(first), ..Voters::default() }
}

/// An entry with a command of `size` bytes from another replica.
pub(super) fn entry(epoch: u64, size: usize) -> Entry {
    let request = Some(Request { command: Some(vec![0; size].into()), ..Request::default() });
    Entry { epoch: ballot(epoch), request, ..Entry::default() }
}

/// The report of a replica with `count` entries of epoch 1.
pub(super) fn report(node: u32, count: u64, voters: Voters) -> Report {
    let (id, lineage) = (node.into(), voters.lineage);
    let log = Promise { id, last: position(1, count), voters, lineage, opening: None };
    Report { log, voters: vec![1, 2, 3], ..Report::default() }
}

/// The report of a replica that is new, or has lost its state.
pub(super) fn empty_report() -> Report {
    let log = Promise { id: 99, ..Promise::default() };
    Report { log, voters: vec![1, 2, 3], ..Report::default() }
}

pub(super) fn setup(node: u32) -> Setup {
    let (limits, listens_until) = Default::default();
    Setup { node, seed: 0, limits, is_lease_table: false, witness: 0, listens_until }
}

impl<S: State> Core<S> {
    /// Like [`Core::handle`], for an input that must not fail.
    pub(super) fn take(&mut self, input: Input<'_>) {
        self.dispatch(input).unwrap();
    }
}

impl<const HAS_HASH: bool> Core<Text<HAS_HASH>> {
    /// An idle replica with `count` entries of epoch 1, none of them applied.
    pub(super) fn with_log(count: u64, voters: Voters) -> Self {
        let mut replica = Self::new(setup(2), Text::default());
        replica.advance(Duration::from_secs(100));
        replica.take(Input::Roster(Roster {
            voters: vec![1, 2, 3],
            observers: vec![],
            is_admitted: true,
        }));
        replica.take(Input::Members(vec![1, 2, 3]));
        replica.consensus.next_report();
        let meta = replica.consensus.store_mut().meta_mut();
        (meta.id, meta.promised) = (2, ballot(9));
        if count > 0 {
            meta.lineage = voters.lineage;
            replica.consensus.store_mut().push(Entry {
                voters: Some(voters.into()),
                request: None,
                ..entry(1, 0)
            });
            (1..count).for_each(|_| replica.consensus.store_mut().push(entry(1, 1)));
        }
        replica
    }

    /// A replica that is ready, and the donor of its epoch. The log has `count` earlier entries.
    pub(super) fn ready(count: u64) -> Self {
        let mut replica = Self::with_log(count, history(7));
        replica.start_epoch(report(1, count, history(7)));
        replica.commit();
        assert_eq!(replica.wait(), None);
        replica
    }

    pub(super) fn advance(&mut self, time: Duration) {
        self.consensus.set_time(self.consensus.now() + time, Duration::ZERO);
    }

    pub(super) fn receive(&mut self, from: u32, body: Body) {
        self.take(Input::Message(from, encode(self.consensus.promised(), body)));
    }

    /// Delivers the messages of the replica to itself until it is quiet, and returns them. Other
    /// outputs stay in the queue.
    pub(super) fn sent(&mut self) -> Vec<Body> {
        let mut sent = Vec::new();
        for _ in 0..1000 {
            self.flush(|_| false).unwrap();
            let next = self.outputs.iter().position(|it| matches!(it, Output::Send(_)));
            let Some(Output::Send(message)) = next.and_then(|at| self.outputs.remove(at)) else {
                return sent;
            };
            sent.extend(Envelope::decode(message.clone()).unwrap().body);
            self.take(Input::Message(2, message));
        }
        panic!("the replica does not stop sending");
    }

    /// The names of the messages that [`Self::sent`] returns.
    pub(super) fn sent_kinds(&mut self) -> String {
        let name = |body: &Body| format!("{body:?}").split('(').next().unwrap().to_owned();
        self.sent().iter().map(name).collect::<Vec<_>>().join(" ")
    }

    /// Delivers a `Prepare` with the next ballot, and these reports.
    pub(super) fn begin_election(&mut self, reports: &[(u32, Report)]) {
        let next = ballot(self.consensus.promised().number + 1);
        self.take(Input::Message(1, encode(next, Body::Prepare(wire::Prepare::default()))));
        for (node, report) in reports {
            self.receive(*node, Body::Report(report.clone()));
        }
    }

    /// Holds an election with one peer, whose promise is the last message.
    pub(super) fn start_epoch(&mut self, peer: Report) {
        let node = peer.log.id.try_into().unwrap();
        self.begin_election(&[(node, peer.clone())]);
        self.sent();
        self.receive(node, Body::Promise(peer.log));
    }

    /// Lets the replicas with these ids start an epoch without this one.
    pub(super) fn start_epoch_of(&mut self, peers: &[(u32, Report)]) {
        self.begin_election(peers);
        self.sent();
        for (node, report) in peers {
            self.receive(*node, Body::Promise(report.log.clone()));
        }
    }

    /// Delivers `count` commands of one byte from node 1.
    pub(super) fn receive_commands(&mut self, count: usize) {
        let requests = vec![entry(0, 1).request.unwrap(); count];
        self.receive(1, Body::Requests(Requests { requests }));
    }

    /// Lets nodes 1 and 3 acknowledge the whole log of the epoch.
    pub(super) fn commit(&mut self) {
        let index = self.consensus.epoch().unwrap().head;
        for node in [1, 3] {
            self.receive(node, Body::Ack(Ack { id: node.into(), index }));
        }
    }
}

#[test]
fn a_command_is_applied_when_a_majority_has_acknowledged_it_in_this_epoch() {
    let mut replica = Replica::with_log(1, history(7));
    replica.start_epoch(report(1, 1, history(7)));
    replica.receive_commands(2);
    assert_eq!((replica.sent_kinds().as_str(), replica.wait()), ("Ack", Some(Wait::Majority)));
    let ack = |index| Body::Ack(Ack { id: 1, index });
    replica.take(Input::Message(1, encode(ballot(9), ack(4))));
    assert_eq!(replica.applied().index, 0);
    replica.receive(1, ack(3));
    assert_eq!((replica.applied(), replica.applier.state().0.len()), (position(10, 3), 1));
}

#[test]
fn no_request_is_sent_while_too_many_entries_wait_for_a_majority() {
    let mut replica = Replica::ready(1);
    replica.receive_commands(MAX_UNCOMMITTED.try_into().unwrap());
    replica.submit(None);
    assert_eq!(replica.sent_kinds(), "Ack");
    replica.commit();
    assert_eq!(replica.sent_kinds(), "Requests Ack");
}

#[test]
fn a_request_that_the_next_epoch_lacks_is_sent_again() {
    let mut replica = Replica::ready(1);
    replica.submit(Some("lost".into()));
    replica.flush(|_| false).unwrap();
    replica.outputs.clear();
    replica.start_epoch(report(1, 1, history(7)));
    assert_eq!(replica.sent_kinds(), "Ack");
    replica.commit();
    assert_eq!(replica.sent_kinds(), "Requests Ack");
}

#[test]
fn a_command_that_an_epoch_inherits_has_an_unknown_outcome_only_after_a_loss() {
    for has_loss in [false, true] {
        let mut replica = Replica::ready(1);
        let id = replica.submit(Some("it".into()));
        replica.sent();
        let mut peer = report(1, 1, history(7));
        peer.log.lineage += u64::from(has_loss);
        replica.start_epoch(peer);
        replica.commit();
        let Some(Output::Done(done, outcome)) = replica.outputs.pop_front() else {
            panic!("no result")
        };
        assert_eq!((done, matches!(outcome, Outcome::Unknown)), (id, has_loss), "{outcome:?}");
    }
}

#[test]
fn a_new_replica_requests_its_seat_once_and_after_its_first_write() {
    let mut replica = Replica::with_log(1, history(7));
    replica.consensus.store_mut().meta_mut().id = 22;
    replica.consensus.store_mut().add_disk();
    replica.start_epoch_of(&[1, 3].map(|node| (node, report(node, 1, history(7)))));
    replica.commit();
    assert_eq!(replica.sent_kinds(), "");
    replica.next_write().unwrap();
    replica.take(Input::Written);
    let flush = |replica: &mut Replica| {
        replica.flush(|_| false).unwrap();
        std::mem::take(&mut replica.outputs).len()
    };
    assert_eq!(flush(&mut replica), 2);
    // This change has no effect, so only the pending request prevents a second one.
    let unchanged = Body::Seat(Seat { node: 1, id: 1 });
    replica.receive(1, unchanged.clone());
    assert_eq!(flush(&mut replica), 0);
    replica.receive(2, unchanged);
    replica.receive(2, Body::Ack(Ack { id: 22, index: 2 }));
    assert_eq!(replica.sent_kinds(), "Seat");
    replica.commit();
    assert_eq!(
        (replica.wait(), replica.consensus.seating()),
        (Some(Wait::CatchUp), Seating::Changing)
    );
    replica.commit();
    assert_eq!(
        (replica.wait(), replica.consensus.seating()),
        (None, Seating::Stable(vec![1, 2, 3]))
    );
}

#[test]
fn a_replica_takes_no_part_until_a_member_of_an_old_release_has_left() {
    let mut replica = Replica::ready(1);
    replica.sent();
    let prepare = Envelope { epoch: ballot(20), body: Some(Body::Prepare(Default::default())) };
    replica.take(Input::Message(3, prepare.encode_to_vec().into()));
    assert_eq!(replica.consensus.promised(), ballot(10));
    replica.start_epoch(report(1, 1, history(7)));
    assert_eq!((replica.consensus.epoch().is_none(), replica.wait()), (true, Some(Wait::Upgrade)));
    replica.take(Input::Members(vec![1, 2]));
    replica.start_epoch(report(1, 1, history(7)));
    replica.commit();
    assert_eq!(replica.wait(), None);
}
