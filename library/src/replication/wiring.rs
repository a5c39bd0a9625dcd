//! Passes each input to its part, and the results of one part to the next. It keeps no state.
//!
//! [`step`] has the order in which the parts send, and [`snapshots`] the work on the whole state.

mod snapshots;
mod step;

use bytes::Bytes;
use prost::Message;

use super::direct::{Context, Delivery, Direct};
use super::epoch::Epoch;
use super::wire::{Ballot, Body, Entry, Envelope, Request, Requests};
use super::{Core, Input, Notice, Output, Roster, State, Write};
use crate::{Error, Wait, checksum};

impl<S: State> Core<S> {
    pub(super) fn dispatch(&mut self, input: Input<'_>) -> Result<(), Error> {
        let (applied, consensus) = (self.applied().index, &mut self.consensus);
        match input {
            Input::Time(now, wall) => consensus.set_time(now, wall),
            Input::Roster(roster) => self.set_roster(roster),
            Input::Daemons(has_daemons) => consensus.set_daemons(has_daemons),
            Input::FirstStart(first_start) => consensus.set_first_start(first_start),
            Input::Recorded(is_recorded) => consensus.set_recorded(is_recorded),
            Input::Members(members) => self.set_members(members),
            Input::Left => {
                consensus.on_disconnected();
                self.set_members(Vec::new());
            }
            Input::RingChange => self.on_path(Direct::on_ring_change),
            Input::Message(from, message) => self.deliver(from, message, true)?,
            Input::Connected(node) => self.on_path(|it, cx| it.on_connected(cx, node)),
            Input::Frame(from, frame) => self.on_frame(from, frame)?,
            Input::Progress(node) => self.on_path(|it, cx| it.on_progress(cx, node)),
            Input::Disconnected(node) => self.on_path(|it, cx| it.on_disconnected(cx, node)),
            Input::Overflow(node) => self.on_path(|it, cx| it.on_overflow(cx, node)),
            Input::Deposited(message) => self.on_path(|it, cx| it.route(cx, message)),
            Input::Collected(part) => self.on_collected(part)?,
            Input::Written => consensus.store_mut().on_written(),
            Input::Idle => consensus.store_mut().store_commit(applied),
            Input::Shrunk => consensus.store_mut().request_snapshot(self.limits.log),
            Input::Finished(product) => self.on_job(product)?,
            Input::Staged(snapshot) => consensus.store_mut().on_staged(snapshot),
            Input::Marker(id, hold_millis) => self.send_marker(id, hold_millis),
            Input::Witness(reading) => self.witness.read(reading),
            Input::Room(has_room) => self.witness.set_room(has_room),
            Input::EndEpoch(ballot) => self.on_path(|it, cx| it.end_epoch(cx, ballot)),
            Input::Guests { need_snapshot, need_log } => {
                if !need_snapshot {
                    self.share.cancel();
                }
                consensus.store_mut().pin_log(need_log);
            }
        }
        Ok(())
    }

    /// Calls the part that has the path of the ballot.
    pub(super) fn on_path<T>(
        &mut self,
        call: impl FnOnce(&mut Direct, &mut Context<S::Reply>) -> T,
    ) -> T {
        let (has_requests, is_delayed) = (!self.calls.is_empty(), self.is_delayed());
        let Self { direct, consensus, outputs, .. } = self;
        call(direct, &mut Context { consensus, outputs, has_requests, is_delayed })
    }

    /// Sends a message with the promised ballot, if there is one.
    fn send(&mut self, body: Option<Body>) {
        if let Some(body) = body {
            self.on_path(|it, cx| it.send(cx, body));
        }
    }

    fn is_delayed(&self) -> bool {
        self.applier.is_delayed(self.consensus.now(), self.consensus.followed())
    }

    /// Like [`Core::wait`], without regard to a change of the path.
    pub(super) fn obstacle_to_readiness(&self) -> Option<Wait> {
        let obstacle = self.consensus.obstacle_to_readiness(self.is_delayed())?;
        let in_election = |_| self.witness.obstacle(&self.consensus, obstacle);
        self.consensus.electing_since().and_then(in_election).or(Some(obstacle))
    }

    fn set_roster(&mut self, roster: Roster) {
        if self.consensus.changes_admission(&roster) {
            self.on_path(Direct::interrupt);
        }
        self.consensus.set_roster(roster);
    }

    fn set_members(&mut self, members: Vec<u32>) {
        self.consensus.set_members(members);
        self.direct.reset_backoff();
        self.on_path(Direct::on_ring_change);
    }

    /// Appends a marker to the log, unless the epoch ends first.
    fn send_marker(&mut self, id: u64, hold_millis: u32) {
        let requests = vec![Request { id, hold_millis: Some(hold_millis), ..Request::default() }];
        self.send(self.consensus.followed().map(|_| Body::Requests(Requests { requests })));
    }

    fn on_frame(&mut self, from: u32, frame: Bytes) -> Result<(), Error> {
        match self.on_path(|it, cx| it.on_frame(cx, from, frame)) {
            Some(Delivery::Ordered(sender, message)) => self.deliver(sender, message, false)?,
            Some(Delivery::Submitted(kind)) => {
                self.deliver_ordered()?;
                self.direct.note_awaited(&self.consensus, from, kind);
            }
            None => {}
        }
        Ok(())
    }

    /// Delivers the messages that this replica has ordered. Returns whether there were any.
    pub(super) fn deliver_ordered(&mut self) -> Result<bool, Error> {
        let mut has_any = false;
        while let Some((from, message)) = self.direct.next_ordered() {
            self.deliver(from, message, false)?;
            has_any = true;
        }
        Ok(has_any)
    }

    fn deliver(&mut self, from: u32, message: Bytes, is_on_ring: bool) -> Result<(), Error> {
        // The others may have received an intact copy, so this replica has a gap.
        if !checksum::is_intact(&message) {
            if checksum::is_absent(&message) {
                self.consensus.note_old_release(from);
            }
            self.on_path(Direct::interrupt);
            return Ok(());
        }
        // All replicas ignore an invalid message, so they still agree.
        let Ok(Envelope { epoch, body: Some(body) }) = Envelope::decode(message) else {
            return Ok(());
        };
        if is_on_ring {
            self.on_ring_message(from, epoch, body)?;
        } else if epoch == self.consensus.promised() {
            self.on_ballot_message(from, body)?;
        }
        self.apply(self.consensus.commit())
    }

    fn on_ring_message(&mut self, from: u32, ballot: Ballot, body: Body) -> Result<(), Error> {
        self.consensus.note_refusal(from, &body);
        if let Body::Prepare(prepare) = body {
            self.on_path(|it, cx| it.on_ring_prepare(cx, from, ballot, prepare.is_tentative));
        } else if let Body::Announce(ticket) = &body {
            self.on_path(|it, cx| it.on_announce(cx, from, ticket));
        } else if ballot != self.consensus.promised() || self.sequencer().is_some() {
            self.on_path(|it, cx| it.on_foreign_message(cx, from, ballot, &body));
        } else {
            self.on_ballot_message(from, body)?;
        }
        Ok(())
    }

    /// Handles the next message in the order of the promised ballot.
    fn on_ballot_message(&mut self, from: u32, body: Body) -> Result<(), Error> {
        let (node, consensus) = (self.consensus.node(), &mut self.consensus);
        let mut start = None;
        match body {
            Body::Report(report) => {
                if report.log.voters.succeeds(consensus.latest_voters()) {
                    self.outputs.push_back(Output::Notice(Notice::Replaced));
                }
                if consensus.on_report(from, report) {
                    self.on_path(Direct::interrupt);
                }
            }
            Body::Promise(promise) => start = consensus.on_promise(from, promise),
            Body::Force(force) => {
                start = consensus.on_force(&force);
                if start.as_ref().is_some_and(|(epoch, _)| epoch.base.index == 0) {
                    self.outputs.push_back(Output::Notice(Notice::BeganEmpty));
                }
            }
            Body::Alone(alone) => start = consensus.on_alone(from, alone),
            Body::Presence(presence) => consensus.on_presence(from, presence),
            Body::Requests(it) => it.requests.into_iter().for_each(|it| consensus.on_request(it)),
            Body::Ack(ack) => consensus.on_ack(from, ack),
            Body::Seat(seat) => consensus.on_seat(from, seat),
            Body::Barrier(last_read) => self.calls.on_barrier(consensus, from, last_read),
            Body::Confirm(ack) => consensus.on_confirm(from, ack),
            Body::Compare(()) => {
                self.comparison.on_compare(consensus);
                self.send_digest();
            }
            Body::Digest(digest) => self.comparison.on_digest(from, digest),
            Body::Turn(is_requested) => {
                self.turns.on_turn(consensus.promised(), from, is_requested);
            }
            Body::Fetch(fetch) => self.on_fetch(from, fetch)?,
            Body::Entries(entries) if entries.to == node => self.on_entries(entries)?,
            Body::Chunk(chunk) if chunk.to == node => self.on_chunk(&chunk)?,
            Body::Parcel(parcel) if parcel.to == node => self.on_parcel(from, parcel.ticket),
            Body::Entries(_) | Body::Chunk(_) | Body::Parcel(_) => {}
            Body::Prepare(_) | Body::Announce(_) | Body::Moved(()) => {}
        }
        if let Some((epoch, first)) = start {
            self.enter(epoch, first);
        }
        Ok(())
    }

    fn enter(&mut self, epoch: Epoch, first: Entry) {
        self.watchdog.restart(self.consensus.now(), epoch.head);
        self.witness.reset_lag();
        self.direct.on_epoch(&self.consensus);
        self.calls.on_epoch();
        self.consensus.enter(epoch, first, self.applier.applied());
        if self.consensus.is_behind() {
            self.download.begin();
        }
        self.continue_catch_up();
    }

    /// Applies the entries up to index `commit`.
    pub(super) fn apply(&mut self, commit: u64) -> Result<(), Error> {
        while let Some(entry) = self.applier.next_entry(self.consensus.log(), commit) {
            let (previous, size) = (self.applier.applied(), entry.size());
            let reply = self.applier.apply(entry)?;
            if let Some(done) = self.calls.on_applied(&self.consensus, previous, entry, reply) {
                self.outputs.push_back(done);
            }
            self.consensus.store_mut().count_applied(size);
            self.send_digest();
            self.applier.on_applied(self.consensus.log());
        }
        Ok(())
    }

    fn send_digest(&mut self) {
        let digest = self.comparison.next_digest(&self.applier);
        self.send(digest);
    }

    pub(super) fn next_write(&mut self) -> Option<Write> {
        let (applied, receipt) = (self.applied().index, self.consensus.receipt());
        self.consensus.store_mut().next_write(applied, receipt)
    }
}
