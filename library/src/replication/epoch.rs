//! Decisions of one epoch: when it starts, the index of each entry, what is committed, who votes.
//!
//! In Raft, a leader makes these decisions. Here they depend only on the messages since the
//! `Prepare`, which all replicas receive in the same order. So each replica computes them itself,
//! whether the ring or a sequencer has made that order.

use std::collections::BTreeMap;

use super::wire::{
    Ack, Alone, Ballot, Entry, Force, Position, Presence, Promise, Request, Seat, Seats, Voters,
};

/// Maximum length of [`Voters::unseated`], which is part of each promise.
const MAX_UNSEATED: usize = 64;

/// The promises for a ballot, by node.
pub(super) type Promises = BTreeMap<u32, Promise>;

/// Whether `is_present` holds for more than half of the nodes.
pub(crate) fn is_majority(nodes: &[u32], is_present: impl Fn(&u32) -> bool) -> bool {
    2 * nodes.iter().filter(|node| is_present(node)).count() > nodes.len()
}

/// The highest index that a majority of the seats has reached. `reached` returns the id and the
/// index of the replica on a node. A replica with another id does not count.
fn majority_index(seats: &Seats, reached: &impl Fn(u32) -> Option<Ack>) -> u64 {
    let index = |(&node, &id)| reached(node).filter(|ack| ack.id == id).map_or(0, |ack| ack.index);
    let mut indexes: Vec<u64> = seats.iter().map(index).collect();
    indexes.sort_unstable_by(|a, b| b.cmp(a));
    indexes.get(seats.len() / 2).copied().unwrap_or(0)
}

impl Voters {
    /// The first epoch. Release 0.4 has not stored its number, and after a loss not its nonce. The
    /// epoch of that loss then stands for it.
    pub(crate) const fn first_epoch(&self) -> Ballot {
        match (self.founded.nonce, self.origin) {
            (0, 0) => Ballot { number: 0, nonce: self.lineage },
            (0, nonce) => Ballot { number: 0, nonce },
            (_, _) => self.founded,
        }
    }

    /// Whether the state is recovered, and has had no first start.
    pub(super) fn is_restored(&self) -> bool {
        self.current.is_empty() && self.origin != 0
    }

    /// Whether this cluster has started, and descends from the other one by recoveries.
    pub(super) fn succeeds(&self, other: &Self) -> bool {
        !self.current.is_empty() && self.ancestors.contains(&other.first_epoch().nonce)
    }

    /// Whether both logs go back to one first start. After a loss, release 0.4 has left no proof.
    pub(super) const fn has_same_history(&self, other: &Self) -> bool {
        let (own, others) = (self.first_epoch(), other.first_epoch());
        let is_old = own.number == 0 && others.number == 0;
        own.nonce == others.nonce
            || self.lineage == other.lineage
            || (is_old && (self.origin == 0 || other.origin == 0))
    }

    /// Whether the nodes with a seat have a majority without those that are `is_present`.
    pub(super) fn has_majority_without(&self, is_present: impl Fn(&u32) -> bool) -> bool {
        let has_majority = |seats: &Seats| {
            is_majority(&seats.keys().copied().collect::<Vec<_>>(), |node| !is_present(node))
        };
        let may_be_alone = self.witness != 0 && !self.current.keys().all(&is_present);
        has_majority(&self.current) || has_majority(&self.next) || may_be_alone
    }

    /// Whether the seats have a witness, and each of their majorities contains this replica.
    pub(super) fn depends_on(&self, node: u32, id: u64) -> bool {
        let needs = |seats: &Seats| seats.len() <= 2 && seats.get(&node) == Some(&id);
        self.witness != 0 && needs(&self.current) && (self.next.is_empty() || needs(&self.next))
    }

    /// The value of `unseated` after the change that is in progress. The empty seat that a forced
    /// epoch gives an absent node does not count: that node may be a voter of another cluster.
    fn next_unseated(&self) -> Vec<u32> {
        let seated = self.current.iter().filter(|(_, id)| **id != 0).map(|(node, _)| node);
        let nodes = self.unseated.iter().chain(seated).copied();
        let mut nodes: Vec<u32> = nodes.filter(|node| !self.next.contains_key(node)).collect();
        nodes.split_off(nodes.len().saturating_sub(MAX_UNSEATED))
    }

    fn majority_index(&self, reached: &impl Fn(u32) -> Option<Ack>) -> u64 {
        let current = majority_index(&self.current, reached);
        if self.next.is_empty() {
            current
        } else {
            current.min(majority_index(&self.next, reached))
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Epoch {
    pub(super) ballot: Ballot,
    /// End of the log that the epoch continues.
    pub(super) base: Position,
    /// The node that had this log.
    pub(super) donor: u32,
    /// Index of the last entry.
    pub(super) head: u64,
    /// Index of the last committed entry; 0 until the first entry of this epoch is committed.
    pub(super) commit: u64,
    /// The latest voters, committed or not.
    pub(super) voters: Voters,
    pub(super) voters_index: u64,
    /// The node that commits alone, with the grant of the witness.
    pub(super) alone: Option<u32>,
    pub(super) presences: BTreeMap<u32, Presence>,
    acks: BTreeMap<u32, Ack>,
    /// Number of read barriers, and the last one that each replica has confirmed.
    pub(super) barriers: u64,
    confirms: BTreeMap<u32, Ack>,
}

/// The promise with the most recent log.
fn best(promises: &Promises) -> Option<(&u32, &Promise)> {
    promises.iter().max_by_key(|(_, promise)| promise.last)
}

/// Whether no replica that has promised needs the state any more.
pub(super) fn is_given_up(promises: &Promises) -> bool {
    promises.values().all(|promise| promise.opening.as_ref().is_some_and(|it| it.replaces_state))
}

/// Whether a replica has promised that has followed another forced epoch than these voters.
fn joins_lineages(promises: &Promises, voters: &Voters) -> bool {
    promises.values().any(|promise| ![0, voters.lineage].contains(&promise.lineage))
}

impl Epoch {
    /// Starts the epoch if a majority of the voters in the most recent log has promised. Returns
    /// its first entry, too.
    pub(super) fn start(ballot: Ballot, promises: &Promises) -> Option<(Self, Entry)> {
        let (&donor, best) = best(promises)?;
        let promised = |node| promises.get(&node).map(|it| Ack { id: it.id, index: 1 });
        if best.voters.majority_index(&promised) == 0 {
            return None;
        }
        let (epoch, entry) = Self::begin(ballot, donor, best.last, best.voters.clone());
        Some((epoch, Entry { after_loss: joins_lineages(promises, &best.voters), ..entry }))
    }

    /// Starts the epoch with the log of a node that has the grant of the witness.
    pub(super) fn start_alone(
        ballot: Ballot,
        promises: &Promises,
        node: u32,
        message: Alone,
    ) -> (Self, Entry) {
        let Alone { log: Promise { last, mut voters, .. }, lineage } = message;
        let is_consented = lineage != voters.lineage;
        if is_consented {
            let founded = voters.first_epoch();
            voters = Voters { lineage, origin: 0, founded, ..voters };
        }
        let after_loss = is_consented || joins_lineages(promises, &voters);
        let (epoch, entry) = Self::begin(ballot, node, last, voters);
        (Self { alone: Some(node), ..epoch }, Entry { after_loss, ..entry })
    }

    /// Starts the epoch with the replicas that have promised as voters. Absent nodes keep a seat,
    /// so that a majority of the seats is a majority of the nodes.
    pub(super) fn force(
        ballot: Ballot,
        promises: &Promises,
        force: &Force,
    ) -> Option<(Self, Entry)> {
        let (&donor, best) = best(promises)?;
        let id = |node: &u32| {
            let previous = || best.voters.current.get(node).copied();
            promises.get(node).map(|promise| promise.id).or_else(previous).unwrap_or(0)
        };
        let first = Ballot { number: force.wall, ..ballot };
        let origin = if best.voters.is_restored() { best.voters.origin } else { ballot.nonce };
        let voters = Voters {
            current: force.nodes.iter().map(|node| (*node, id(node))).collect(),
            next: Seats::new(),
            lineage: ballot.nonce,
            origin: if force.is_restart { 0 } else { origin },
            founded: if best.last.index == 0 { first } else { best.voters.first_epoch() },
            witness: 0,
            unseated: Vec::new(),
            predecessor: best.voters.predecessor,
            ancestors: best.voters.ancestors.clone(),
        };
        let (epoch, entry) = Self::begin(ballot, donor, best.last, voters);
        let begins = best.last.index == 0 || (force.is_restart && is_given_up(promises));
        let openings = promises.values().filter_map(|it| it.opening.as_ref()).filter(|_| begins);
        let command = openings.map(|it| it.command.clone()).max();
        let request = command.map(|it| Request { command: Some(it), ..Request::default() });
        Some((epoch, Entry { after_loss: true, request, ..entry }))
    }

    fn begin(ballot: Ballot, donor: u32, base: Position, voters: Voters) -> (Self, Entry) {
        let mut epoch = Self {
            ballot,
            base,
            donor,
            head: base.index,
            commit: 0,
            voters: Voters::default(),
            voters_index: 0,
            alone: None,
            presences: BTreeMap::new(),
            acks: BTreeMap::new(),
            barriers: 0,
            confirms: BTreeMap::new(),
        };
        let entry = epoch.set_voters(voters);
        (epoch, entry)
    }

    fn set_voters(&mut self, voters: Voters) -> Entry {
        self.head += 1;
        self.voters_index = self.head;
        self.voters.clone_from(&voters);
        Entry { epoch: self.ballot, voters: Some(Box::new(voters)), ..Entry::default() }
    }

    pub(super) fn on_request(&mut self, request: Request) -> Entry {
        if let Some(witness) = request.witness.filter(|_| self.is_pair()) {
            return self.set_voters(Voters { witness, ..self.voters.clone() });
        }
        self.head += 1;
        Entry { epoch: self.ballot, request: Some(request), ..Entry::default() }
    }

    /// Advances the commit index. Returns the entry that completes a change of the voters.
    pub(super) fn on_ack(&mut self, node: u32, ack: Ack) -> Option<Entry> {
        self.acks.insert(node, ack);
        let has_returned = self.voters.next.is_empty() && self.majority_index() > 0;
        self.alone.take_if(|_| has_returned);
        let stored = self.quorum_index(&|node| self.acks.get(&node).copied());
        self.commit = self.commit.max(stored.min(self.head));
        (!self.voters.next.is_empty() && self.commit >= self.voters_index).then(|| {
            let current = self.voters.next.clone();
            let witness = if current.len() == 2 { self.voters.witness } else { 0 };
            self.alone.take_if(|_| witness == 0);
            let (next, unseated) = (Seats::new(), self.voters.next_unseated());
            self.set_voters(Voters { current, next, witness, unseated, ..self.voters.clone() })
        })
    }

    fn majority_index(&self) -> u64 {
        self.voters.majority_index(&|node| self.acks.get(&node).copied())
    }

    /// The highest index that enough replicas for a commit have `reached`. The grant of the witness
    /// stands for the second seat. It does not count among three.
    fn quorum_index(&self, reached: &impl Fn(u32) -> Option<Ack>) -> u64 {
        let Some(node) = self.alone else { return self.voters.majority_index(reached) };
        let Some(own) = reached(node) else { return 0 };
        if self.voters.depends_on(node, own.id) {
            return own.index;
        }
        own.index.min(majority_index(&self.voters.next, reached))
    }

    /// The commit index with an acknowledgement that is not ordered yet. That counts only while the
    /// rule for a commit cannot change with it.
    pub(super) fn commit_with(&self, own: u32, ack: Ack) -> u64 {
        if self.alone.is_some() || !self.has_stable_voters() {
            return self.commit;
        }
        let reached = |node| if node == own { Some(ack) } else { self.acks.get(&node).copied() };
        self.voters.majority_index(&reached).min(self.head)
    }

    /// Counts a read barrier, and returns its number.
    pub(super) const fn on_barrier(&mut self) -> u64 {
        self.barriers += 1;
        self.barriers
    }

    pub(super) fn on_confirm(&mut self, node: u32, confirm: Ack) {
        self.confirms.insert(node, confirm);
    }

    /// The number of the last barrier that the replica on a node has confirmed.
    pub(super) fn last_confirmed(&self, node: u32) -> u64 {
        self.confirms.get(&node).map_or(0, |confirm| confirm.index)
    }

    /// The number of the last confirmed barrier, for a replica that still follows this epoch.
    pub(super) fn confirmed(&self, own: u32, id: u64) -> u64 {
        let all = Ack { id, index: self.barriers };
        self.quorum_index(&|node| {
            if node == own { Some(all) } else { self.confirms.get(&node).copied() }
        })
    }

    /// Whether there are two seats, which have all committed entries and are needed for more.
    pub(super) fn is_pair(&self) -> bool {
        let is_complete = self.alone.is_none() && self.majority_index() >= self.commit;
        self.voters.current.len() == 2 && self.has_stable_voters() && is_complete
    }

    /// Returns the entry that begins a change of the voters, if the change is possible now.
    pub(super) fn on_seat(&mut self, seat: Seat) -> Option<Entry> {
        let next = self.changed_by(seat)?;
        Some(self.set_voters(Voters { next, ..self.voters.clone() }))
    }

    /// The seats after a change. `None` while another change is in progress, and if the replicas
    /// that follow this epoch would not be a majority afterwards.
    pub(super) fn changed_by(&self, seat: Seat) -> Option<Seats> {
        let mut next = self.voters.current.clone();
        match seat.id {
            0 => next.remove(&seat.node),
            id => next.insert(seat.node, id),
        };
        let works = majority_index(&next, &|node| self.acks.get(&node).copied()) > 0;
        (self.has_stable_voters() && works && next != self.voters.current).then_some(next)
    }

    pub(super) fn has_stable_voters(&self) -> bool {
        self.voters.next.is_empty() && self.commit >= self.voters_index
    }

    /// Whether the replica on a node follows this epoch, and has the seat of that node.
    pub(super) fn has_vote(&self, node: u32) -> bool {
        self.acks.get(&node).is_some_and(|ack| self.voters.current.get(&node) == Some(&ack.id))
    }

    /// The last committed entry that each replica has acknowledged.
    pub(super) fn committed_acks(&self) -> impl Iterator<Item = (u32, Ack)> {
        self.acks
            .iter()
            .map(|(node, ack)| (*node, Ack { index: ack.index.min(self.commit), ..*ack }))
    }

    /// The highest index that the replica on a node has acknowledged.
    pub(super) fn acknowledged(&self, node: u32) -> u64 {
        self.acks.get(&node).map_or(0, |ack| ack.index)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{ballot, history, report};
    use super::*;

    #[test]
    fn a_history_is_known_by_its_first_start_also_after_a_loss() {
        let after_loss = Voters { origin: 0, lineage: 9, ..history(7) };
        assert!(
            after_loss.has_same_history(&history(7)) && !after_loss.has_same_history(&history(8))
        );
        // Release 0.4 stores no first start, and forces an epoch after each loss.
        let old = |lineage, origin| Voters { lineage, origin, ..Voters::default() };
        assert!(old(7, 7).has_same_history(&old(9, 0)) && !old(7, 7).has_same_history(&old(8, 8)));
        assert!(!old(9, 0).has_same_history(&history(8)));
    }

    #[test]
    fn a_change_of_the_seats_needs_a_majority_of_both_sets() {
        let current = Seats::from([(1, 11), (2, 12), (3, 13)]);
        let next = Seats::from([(1, 21), (2, 12), (3, 13)]);
        let voters = Voters { current, next, ..Voters::default() };
        for id in [11, 21] {
            let base = Position::default();
            let (mut epoch, _) = Epoch::begin(Ballot::default(), 1, base, voters.clone());
            epoch.on_ack(1, Ack { id, index: 1 });
            epoch.on_ack(2, Ack { id: 12, index: 1 });
            assert_eq!(epoch.commit, 0);
            assert!(epoch.on_ack(3, Ack { id: 13, index: 1 }).is_some() && epoch.commit == 1);
        }
    }

    #[test]
    fn a_first_start_has_the_time_of_the_clock_and_a_loss_keeps_it() {
        let founded = |promise, wall| {
            let force = Force { nodes: vec![1], is_restart: true, wall };
            Epoch::force(ballot(90), &[(1, promise)].into(), &force).unwrap().0.voters.founded
        };
        assert_eq!(founded(Promise::default(), 50), Ballot { number: 50, nonce: 90 });
        assert_eq!(founded(report(1, 1, history(7)).log, 50), ballot(7));
    }

    #[test]
    fn only_the_last_nodes_without_a_seat_are_stored() {
        let unseated = |next: u32| {
            let (current, next) = ([(65, 1)].into(), [(next, 1)].into());
            let unseated = (1..=64).collect();
            Voters { current, next, unseated, ..Voters::default() }.next_unseated()
        };
        assert_eq!(unseated(66), (2..=65).collect::<Vec<_>>());
        assert_eq!(unseated(64), (1..=63).chain([65]).collect::<Vec<_>>());
    }

    #[test]
    fn a_seat_changes_only_if_a_majority_follows_afterwards() {
        let (mut epoch, _) = Epoch::begin(ballot(1), 1, Position::default(), history(7));
        epoch.on_ack(1, Ack { id: 1, index: 1 });
        epoch.on_ack(2, Ack { id: 2, index: 1 });
        let is_removable = |node| epoch.changed_by(Seat { node, id: 0 }).is_some();
        assert_eq!([2, 3].map(is_removable), [false, true]);
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod fingerprint;
