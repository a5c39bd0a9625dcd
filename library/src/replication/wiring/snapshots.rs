//! The events that concern the whole state: its start, transfers, jobs and the compaction.

use bytes::Bytes;

use super::super::donor::Reply;
use super::super::store::Growth;
use super::super::wire::{Body, Chunk, Entries, Envelope, Fetch, Snapshot, Ticket};
use super::super::{Core, Download, Job, Output, Product, Share, State, Stored};
use crate::{Error, checksum};

impl<S: State> Core<S> {
    /// Restores the state from stable storage.
    pub(in crate::replication) fn load(&mut self, stored: Stored) -> Result<(), Error> {
        if let Some(snapshot) = &stored.snapshot {
            self.install(snapshot)?;
        }
        let committed = self.consensus.store_mut().load(stored.meta, stored.entries);
        self.apply(committed)
    }

    /// Replaces the state and the log.
    fn install(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        self.start_job(Job::Restore(snapshot.state.clone()))?;
        self.applier.skip_to(snapshot.position);
        self.consensus.store_mut().restart_after(snapshot);
        self.donor.withdraw_offer();
        Ok(())
    }

    /// Requests the next part from the donor, unless the replica has caught up.
    pub(super) fn continue_catch_up(&mut self) {
        if self.consensus.followed().is_some() {
            self.download = Download::new(self.limits.chunk);
        }
        let has_connection = self.direct.followed_sequencer(&self.consensus).is_some();
        let fetch = self.download.fetch(&self.consensus, has_connection);
        self.send(fetch);
    }

    pub(super) fn on_parcel(&mut self, donor: u32, ticket: Ticket) {
        if self.consensus.is_behind() {
            self.download.on_parcel(donor);
            self.outputs.push_back(Output::Collect(donor, ticket));
        }
    }

    pub(super) fn on_collected(&mut self, part: Option<Bytes>) -> Result<(), Error> {
        let Some(donor) = self.download.on_collected() else { return Ok(()) };
        match part.and_then(checksum::decode) {
            Some(Envelope { epoch, .. }) if epoch != self.consensus.promised() => {
                self.continue_catch_up();
            }
            Some(Envelope { body: Some(Body::Entries(reply)), .. }) => self.on_entries(reply)?,
            Some(Envelope { body: Some(Body::Chunk(chunk)), .. }) => self.on_chunk(&chunk)?,
            Some(_) | None => {
                self.download.set_unreachable(donor);
                self.continue_catch_up();
            }
        }
        self.apply(self.consensus.commit())
    }

    pub(super) fn on_entries(&mut self, reply: Entries) -> Result<(), Error> {
        let Some(cursor) = self.consensus.cursor() else { return Ok(()) };
        let cursor = self.consensus.add_fetched(cursor, reply.entries);
        self.consensus.catch_up_to(cursor);
        self.continue_catch_up();
        self.apply(reply.committed.min(cursor.index))
    }

    pub(super) fn on_chunk(&mut self, chunk: &Chunk) -> Result<(), Error> {
        if !self.consensus.is_behind() {
            return Ok(());
        }
        if let Some(snapshot) = self.download.on_chunk(chunk) {
            let (position, applied) = (snapshot.position, self.applied());
            if position.index < applied.index || !self.consensus.log().contains(position) {
                self.consensus.store_mut().check_replacement(&snapshot, applied)?;
                self.install(&snapshot)?;
                self.calls.on_snapshot(position.epoch, &mut self.outputs);
                self.consensus.store_mut().on_fetched(snapshot);
            }
            self.consensus.catch_up_to(position);
        }
        self.continue_catch_up();
        Ok(())
    }

    pub(super) fn on_fetch(&mut self, from: u32, fetch: Fetch) -> Result<(), Error> {
        let consensus = &self.consensus;
        self.watchdog.on_fetch(from);
        if from == consensus.node() && self.direct.followed_sequencer(consensus).is_some() {
            self.download.start_timeout(consensus.now());
        }
        let is_donor = consensus.followed().is_some_and(|epoch| epoch.donor == consensus.node());
        if is_donor { self.serve(from, fetch) } else { Ok(()) }
    }

    fn serve(&mut self, to: u32, fetch: Fetch) -> Result<(), Error> {
        let applied = self.applied().index;
        let Some(reply) = self.donor.serve(&self.consensus, to, fetch, applied) else {
            return self.serve_waiting();
        };
        self.send_reply(reply);
        Ok(())
    }

    /// Begins the offer for the waiting requests. While the state is busy, they get empty chunks.
    fn serve_waiting(&mut self) -> Result<(), Error> {
        if self.donor.needs_offer(&self.consensus) && !self.is_busy() {
            return self.start_job(Job::Offer(self.empty_snapshot()));
        }
        while let Some(reply) = self.donor.next_keepalive(&self.consensus) {
            self.send_reply(reply);
        }
        Ok(())
    }

    fn send_reply(&mut self, reply: Reply) {
        match reply {
            Reply::Direct(part) => self.outputs.push_back(Output::Deposit(part)),
            Reply::Ordered(message) => self.on_path(|it, cx| it.route(cx, message)),
        }
    }

    fn empty_snapshot(&self) -> Snapshot {
        self.consensus.store().empty_snapshot(self.applied())
    }

    pub(in crate::replication) fn start_job(&mut self, job: Job) -> Result<(), Error> {
        self.applier.start_job(job)?.map_or(Ok(()), |product| self.on_job(product))
    }

    pub(super) fn on_job(&mut self, product: Product) -> Result<(), Error> {
        self.share.on_job();
        if !self.applier.finish_job() {
            return Ok(());
        }
        self.send_digest();
        match product {
            Product::Saved(snapshot) => {
                self.shorten_log(snapshot.state.len());
                let may_stage = self.applier.has_external_jobs();
                let staged = self.consensus.store_mut().on_saved(snapshot, may_stage);
                self.outputs.extend(staged.map(|it| Output::Stage(Box::new(it))));
            }
            Product::Offer(position, encoded) => {
                let id = self.consensus.nonce();
                for (to, fetch) in self.donor.on_offer(&self.consensus, id, position, encoded) {
                    self.serve(to, fetch)?;
                }
            }
            Product::Shared(position, encoded) => self.share = Share::Done(position, encoded),
            Product::Nothing => {}
        }
        Ok(())
    }

    /// Continues the work that jobs have delayed.
    pub(in crate::replication) fn resume(&mut self) -> Result<(), Error> {
        self.applier.on_flush();
        self.apply(self.consensus.commit())?;
        self.serve_waiting()
    }

    /// Starts the snapshots for the disk and for guests, when this replica has the turn.
    pub(in crate::replication) fn compact(&mut self) -> Result<(), Error> {
        let store = self.consensus.store_mut();
        store.free_obsolete();
        let (growth, is_durable) = (store.growth(self.limits.log), store.is_durable());
        let needs_turn = growth == Growth::Due && is_durable && self.applier.has_external_jobs();
        let has_turn = self.take_turn(needs_turn || self.share.needs_turn());
        self.start_share(has_turn)?;
        if growth == Growth::Small || self.is_busy() || (needs_turn && !has_turn) {
            return Ok(());
        } else if is_durable {
            return self.start_job(Job::Save(self.empty_snapshot()));
        }
        self.shorten_log(0);
        Ok(())
    }

    fn shorten_log(&mut self, snapshot_bytes: usize) {
        let (applied, needs_log) = (self.applied().index, self.donor.needs_log());
        self.consensus.store_mut().compact(applied, snapshot_bytes, needs_log);
    }

    /// Requests or releases the turn, and returns whether this replica has it.
    pub(in crate::replication) fn take_turn(&mut self, is_needed: bool) -> bool {
        self.turns.renew(self.consensus.promised());
        // In a new epoch, a replica that has begun sends first, because it does not wait until it
        // is ready. `wait` would hide a planned election.
        if self.turns.has_requested() != is_needed
            && self.consensus.followed().is_some()
            && (self.is_busy() || self.obstacle_to_readiness().is_none())
        {
            let request = self.turns.request(is_needed);
            self.send(Some(request));
        }
        self.turns.has_turn(&self.consensus, self.unresponsive())
    }

    pub(in crate::replication) fn start_share(&mut self, has_turn: bool) -> Result<(), Error> {
        if self.is_busy() || !self.share.start(self.consensus.now(), has_turn) {
            return Ok(());
        }
        self.start_job(Job::Share(self.empty_snapshot()))
    }
}
