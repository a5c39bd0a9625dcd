//! The side of a voter towards its [guests](crate::guest): submits their calls, and sends them the
//! committed entries. The replica never waits for a guest.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::Place;
use crate::guest::wire::{
    CONDITIONS, Call, Calls, Done, Health, Hello, MAX_CALLS, RISKS, Update, WAITS, WINDOW,
};
use crate::guest::{Event, QUEUE};
use crate::host::pipe::Outbox;
use crate::overview::Overview;
use crate::planted::{Bug, planted};
use crate::replication::wire::{Ballot, Position};
use crate::replication::{Core, Input, Outcome, State};
use crate::status::listing::Listing;
use crate::{Condition, Error, Member, View, Wait, checksum};

/// Minimum time between two heartbeats. It is below the tick of the replica.
const HEARTBEAT: Duration = Duration::from_millis(80);

/// The id of the read that precedes the first state on a connection.
const FIRST_READ: u64 = 0;

/// A guest receives this many characters of an error, which may quote its whole command.
const ERROR_LENGTH: usize = 1000;

/// Fails for a command that would stop the replicas.
type Check = fn(&[u8]) -> Result<(), Error>;

enum Stage {
    New(Box<Hello>),
    /// The first read has no result yet.
    Reading,
    NeedsSnapshot,
    /// The rest of the snapshot.
    Loading(Bytes),
    /// The update with this number has completed the snapshot.
    Decoding(u64),
    Behind,
    Current,
}

impl Stage {
    /// Whether the guest is catching up, and would need a snapshot after a compaction.
    fn needs_log(&self) -> bool {
        match self {
            Self::NeedsSnapshot | Self::Loading(_) | Self::Behind => true,
            Self::Decoding(_) => !planted(Bug::GuestOutlastsLog),
            Self::New(_) | Self::Reading | Self::Current => false,
        }
    }
}

struct Guest {
    outbox: Outbox,
    stage: Stage,
    /// Whether its lease table is from another cluster.
    is_foreign: bool,
    /// The last entry that was sent.
    cursor: Position,
    /// The guest is not ready in this epoch, and so makes no call.
    unsettled: Option<Ballot>,
    /// The id of each call whose result is not sent, by the id of its request.
    calls: BTreeMap<u64, u64>,
    /// Each result, with the index that must be sent first and the id of its request or 0.
    results: VecDeque<(u64, u64, Done)>,
    /// Number of updates.
    sent: u64,
    received: u64,
    /// The fields `waiting` and `is_serving` of the last update.
    shown: Option<(Option<u32>, bool)>,
}

pub(super) struct Relay {
    events: mpsc::Receiver<Event>,
    check: Check,
    /// For the id of the cluster; `None` in memory, where each full restart draws another one.
    overview: Option<Arc<Overview>>,
    /// An event that [`Relay::ready`] has taken from the queue.
    first: Option<Event>,
    guests: BTreeMap<u64, Guest>,
    /// The connection of each request that has no result.
    owners: BTreeMap<u64, u64>,
    /// Guests that start at the same time share a snapshot.
    snapshot: Option<(Position, Bytes)>,
    health: Option<Health>,
    heartbeat_at: Duration,
}

impl Relay {
    pub(super) fn new(place: &Place, check: Check) -> Self {
        let events = place.overview.relays.register(&place.group);
        let (first, guests, owners, snapshot, health, heartbeat_at) = Default::default();
        let overview = place.host.storage(&place.group).map(|_| Arc::clone(&place.overview));
        Self { events, check, overview, first, guests, owners, snapshot, health, heartbeat_at }
    }

    /// Waits until [`Relay::receive`] has work. Cancel safe.
    pub(super) async fn ready(&mut self) {
        if self.first.is_none() {
            // The node has a sender while this replica runs.
            self.first = self.events.recv().await;
        }
    }

    /// Submits the calls that have arrived, and the first read of each new guest.
    pub(super) fn receive<S: State>(&mut self, core: &mut Core<S>) {
        for _ in 0..=QUEUE {
            match self.first.take().or_else(|| self.events.try_recv().ok()) {
                Some(Event::Opened(number, hello, outbox)) => {
                    self.guests.insert(number, Guest::new(hello, outbox));
                }
                Some(Event::Calls(number, calls)) => self.on_calls(number, calls, core),
                None => break,
            }
        }
        // The guest has given up older calls, which expire here a little later.
        let has_room = |it: &Guest| it.calls.len().max(it.results.len()) <= 4 * MAX_CALLS;
        self.guests.retain(|_, it| !it.outbox.is_closed() && has_room(it));
        for (number, guest) in &mut self.guests {
            if let (Stage::New(hello), Some(overview)) = (&guest.stage, &self.overview) {
                let own = overview.identity().map_or(0, |it| it.id);
                guest.is_foreign = ![0, own].contains(&hello.cluster);
            }
            if let Some(epoch) = guest.unsettled {
                core.handle(Input::EndEpoch(epoch));
            }
            if matches!(guest.stage, Stage::New(_)) && core.wait().is_none() && guest.is_own(core) {
                let id = core.read();
                guest.stage = Stage::Reading;
                guest.calls.insert(id, FIRST_READ);
                self.owners.insert(id, *number);
            }
        }
    }

    fn on_calls<S: State>(&mut self, number: u64, message: Calls, core: &mut Core<S>) {
        let Some(guest) = self.guests.get_mut(&number) else { return };
        guest.received = message.received;
        if matches!(guest.stage, Stage::Decoding(last) if last <= guest.received)
            && !message.is_decoding
        {
            guest.stage = Stage::Behind;
        }
        for Call { id: call, command } in message.calls {
            if let Some(Err(why)) = command.as_deref().map(self.check)
                && !planted(Bug::GuestSkipsCheck)
            {
                let error = Some(why.to_string().chars().take(ERROR_LENGTH).collect());
                guest.results.push_back((0, 0, Done { id: call, error, ..Done::default() }));
                continue;
            }
            let id = match command {
                Some(command) => core.submit_in(message.epoch, command),
                None => core.read(),
            };
            guest.calls.insert(id, call);
            self.owners.insert(id, number);
        }
    }

    pub(super) fn guests(&self) -> usize {
        self.guests.len()
    }

    /// Whether a guest waits for this request.
    pub(super) fn awaits(&self, id: u64) -> bool {
        self.owners.get(&id).is_some_and(|number| self.guests.contains_key(number))
    }

    /// Notes the end of a request, if it is that of a guest.
    pub(super) fn on_done<R>(&mut self, id: u64, outcome: &Outcome<R>, applied: Position) {
        let Some(number) = self.owners.remove(&id) else { return };
        let Some(guest) = self.guests.get_mut(&number) else { return };
        let (is_applied, refusal) = match outcome {
            Outcome::Applied(_) => (true, None),
            Outcome::Refused(wait) => (false, Some(WAITS.encode(wait))),
            Outcome::Unknown => (false, None),
        };
        match guest.calls.get(&id).copied() {
            Some(FIRST_READ) if is_applied => {
                guest.calls.remove(&id);
                guest.stage = Stage::Behind;
            }
            Some(FIRST_READ) | None => drop(self.guests.remove(&number)),
            Some(call) => {
                let done = Done { id: call, is_applied, refusal, error: None };
                guest.results.push_back((applied.index, id, done));
            }
        }
    }

    /// Sends the updates that are due. `health` is called for each heartbeat. With a `delay`, the
    /// guests are not ready, and so make no calls.
    pub(super) fn flush<S: State>(
        &mut self,
        core: &mut Core<S>,
        now: Duration,
        delay: Option<Wait>,
        health: impl FnOnce() -> Option<Health>,
    ) -> Result<(), Error> {
        let is_heartbeat = !self.guests.is_empty() && now >= self.heartbeat_at;
        if is_heartbeat {
            (self.health, self.heartbeat_at) = (health(), now + HEARTBEAT);
        }
        self.snapshot.take_if(|(position, _)| !core.can_continue(*position));
        for guest in self.guests.values_mut() {
            let mut is_due = is_heartbeat;
            while guest.sent.saturating_sub(guest.received) < WINDOW {
                let mut update = guest.next_update(core, &mut self.snapshot, delay)?;
                let shown = Some((update.waiting, update.is_serving));
                let has_changed = std::mem::replace(&mut guest.shown, shown) != shown;
                if std::mem::take(&mut is_due) || has_changed {
                    update.health.clone_from(&self.health);
                } else if update.is_empty() {
                    break;
                }
                // The window is smaller than the queue.
                guest.outbox.push(checksum::encode(&update).into());
                guest.sent += 1;
            }
        }
        let stages = || self.guests.values().map(|guest| &guest.stage);
        let need_snapshot = stages().any(|it| matches!(it, Stage::NeedsSnapshot));
        core.handle(Input::Guests { need_snapshot, need_log: stages().any(Stage::needs_log) });
        let is_loading = stages().any(|it| matches!(it, Stage::Loading(_)));
        self.snapshot.take_if(|_| !is_loading);
        Ok(())
    }
}

impl Update {
    fn is_empty(&self) -> bool {
        self.chunk.is_empty() && self.entries.is_empty() && self.results.is_empty()
    }
}

impl Guest {
    fn new(hello: Box<Hello>, outbox: Outbox) -> Self {
        let unsettled = hello.unsettled.filter(|_| !planted(Bug::GuestKeepsEpoch));
        let (cursor, stage) = (hello.applied, Stage::New(hello));
        let (calls, results, sent, received, shown) = Default::default();
        Self {
            outbox,
            stage,
            is_foreign: false,
            cursor,
            unsettled,
            calls,
            results,
            sent,
            received,
            shown,
        }
    }

    /// Whether the guest belongs to the cluster of this replica.
    fn is_own<S: State>(&self, core: &Core<S>) -> bool {
        let Stage::New(hello) = &self.stage else { return true };
        core.consensus().is_cluster_of(hello.history.as_ref(), &hello.voters) && !self.is_foreign
    }

    fn next_update<S: State>(
        &mut self,
        core: &mut Core<S>,
        snapshot: &mut Option<(Position, Bytes)>,
        delay: Option<Wait>,
    ) -> Result<Update, Error> {
        let own = core.wait().or(core.is_stalled().then_some(Wait::Majority));
        let own = own.or_else(|| (!self.is_own(core)).then_some(Wait::OtherVoters));
        let mut update = Update::default();
        if matches!(self.stage, Stage::Behind | Stage::Current) {
            if core.can_continue(self.cursor) {
                self.add_entries(core, &mut update);
            } else if own.is_none() {
                self.stage = Stage::NeedsSnapshot;
            }
        }
        if matches!(self.stage, Stage::NeedsSnapshot) {
            if snapshot.is_none() {
                *snapshot = core.snapshot_for_guests()?;
            }
            if let Some((position, encoded)) = snapshot.clone() {
                (self.cursor, self.stage) = (position, Stage::Loading(encoded));
            }
        }
        // If the guest left now, a second voter would encode its state, too.
        let needs_snapshot = matches!(self.stage, Stage::Loading(_) | Stage::Decoding(_))
            || (matches!(self.stage, Stage::NeedsSnapshot) && core.is_busy());
        if let Stage::Loading(rest) = &mut self.stage {
            update.chunk = rest.split_to(rest.len().min(core.part_size()));
            if rest.is_empty() {
                (update.is_last_chunk, self.stage) = (true, Stage::Decoding(self.sent + 1));
            }
        }
        let is_current = matches!(self.stage, Stage::Current);
        let waiting = own.or((!is_current).then_some(Wait::CatchUp)).or(delay);
        update.waiting = waiting.map(|it| WAITS.encode(&it));
        update.is_serving = own.is_none() || needs_snapshot;
        Ok(update)
    }

    /// Adds the next entries, and the results that depend on no later ones.
    fn add_entries<S: State>(&mut self, core: &Core<S>, update: &mut Update) {
        let call = |id| self.calls.get(&id).copied().unwrap_or(0);
        update.entries = core.feed(&mut self.cursor, call);
        let has_all = self.cursor.index >= core.applied().index;
        if has_all && self.unsettled != Some(self.cursor.epoch) {
            self.stage = Stage::Current;
        }
        while let Some(&(index, ..)) = self.results.front()
            && (has_all || index <= self.cursor.index)
            && let Some((_, id, done)) = self.results.pop_front()
        {
            self.calls.remove(&id);
            update.results.push(done);
        }
    }
}

/// The part of the status of a voter that its guests show.
pub(super) fn health(view: &View, listing: &Listing) -> Option<Health> {
    let (replica, mut problems) = listing.row()?;
    problems.retain(|it| it.condition != Condition::Closed);
    let names = |nodes: &[Member]| nodes.iter().map(|it| (it.id, it.name.clone())).collect();
    Some(Health {
        members: names(&view.members),
        voters: names(&view.voters),
        quorate: view.quorate,
        problems: problems.iter().map(|it| (it.node, CONDITIONS.encode(&it.condition))).collect(),
        lag: replica.lag,
        risk: replica.status.risk.map(|it| RISKS.encode(&it)),
        sequencer: replica.status.sequencer,
    })
}
