//! The task of a replica: connects the protocol to its group, its storage, the clock and the
//! callers. It decides nothing. All events that are ready are handled together, so that one write
//! and one acknowledgement cover many commands.

mod logging;
mod monitor;

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep_until;
use tracing::{error, warn};
use witness::watch;

use self::monitor::Monitor;
use super::background::Background;
use super::mesh::Mesh;
use super::relay::{self, Relay};
use super::retry::Retrying;
use super::{Machine, Place, Replica, Shared, Status};
use crate::founding::Founder;
use crate::host::{Event, Link, Task, compute};
use crate::overview::Summary;
use crate::replication::wire::{Claim, Position, Seats};
use crate::replication::{Action, Core, FirstStart, Input, Notice, Outcome, Output, Setup};
use crate::witness::Risks;
use crate::{Error, Risk, View, Views, Wait, lock, replacement};

/// Resolution of the timeouts, and delay before the next attempt to join the group.
const TICK: Duration = Duration::from_millis(100);

/// Idle time after which a replica stores its commit index.
const COMMIT_DELAY: Duration = Duration::from_millis(200);

/// Maximum number of events, and of requests, between two writes.
const BATCH: usize = 512;

/// Maximum number of requests without a result. Further callers wait.
pub(super) const MAX_PENDING: usize = 16 << 10;

/// A reason to wait is logged after this time.
pub(super) const LOG_DELAY: Duration = Duration::from_secs(3);

/// Time that a new name delays the readiness of its node. The others may be about to open it.
const NEW_NAME_DELAY: Duration = Duration::from_secs(2);

/// Time that a replica is not ready while the witness records both voters.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) type Caller<R> = oneshot::Sender<Result<Option<R>, Error>>;

pub(super) enum Request<R> {
    /// A command, or a read.
    Submit(Option<Bytes>, Caller<R>),
    /// An entry without a command.
    Store(Caller<R>),
}

pub(super) struct Driver<M: Machine> {
    place: Place,
    shared: Arc<Shared<M>>,
    core: Core<Arc<Shared<M>>>,
    requests: mpsc::Receiver<Request<M::Reply>>,
    callers: BTreeMap<u64, Caller<M::Reply>>,
    views: Views,
    /// The last view, and the nodes with a replica in the group, for the log.
    view: Option<View>,
    members: Vec<u32>,
    link: Option<Link>,
    mesh: Mesh,
    relay: Relay,
    /// Why this replica is not in its group, and the details for the log.
    outside: Option<(Wait, String)>,
    storage: Option<Arc<Retrying>>,
    background: Background<M>,
    write: Option<Task<'static, Result<(), Error>>>,
    /// The commands that the next write sets aside first.
    discarded: Vec<Bytes>,
    /// The part of a state transfer that is on its way, and its donor.
    collection: Option<Task<'static, (u32, io::Result<Bytes>)>>,
    /// Whether the last part could not be deposited.
    cannot_deposit: bool,
    published: Position,
    waiting_since: Duration,
    logged: Option<Wait>,
    monitor: Monitor,
    /// The last claim that the lease table has passed to its host.
    claim: Option<Claim>,
    /// The last one that the node has. With many replicas, a comparison there takes long.
    summary: Option<Summary>,
    witness_changes: Option<watch::Receiver<()>>,
    witness_risks: Risks,
    /// The last time at which the replica was ready or catching up, or else its start.
    worked_at: Duration,
    /// Start of the last write to the disk.
    written_at: Duration,
    /// The end of the wait for the witness to record both voters. It begins in each epoch.
    confirm_until: Option<Duration>,
}

impl<M: Machine> Driver<M> {
    pub(super) async fn load(
        place: Place,
        shared: Arc<Shared<M>>,
        requests: mpsc::Receiver<Request<M::Reply>>,
    ) -> Result<Self, Error> {
        let host = &place.host;
        let setup = Setup {
            node: place.node,
            seed: host.random()?,
            limits: host.limits(),
            is_lease_table: shared.hooks.is_some(),
            witness: place.witness.as_ref().map_or(0, |witness| witness.address),
            listens_until: place.overview.founding.listens_until,
        };
        let (storage, state) = (Retrying::new(host, &place.group), Arc::clone(&shared));
        let core = if let Some(storage) = &storage {
            let stored = storage.load().await?;
            compute(&**host, move || Core::open(setup, state, Some(stored))).await?
        } else {
            Core::open(setup, state, None)?
        };
        let mut driver = Self {
            background: Background::new(&place, &shared, storage.clone()),
            shared,
            core,
            requests,
            callers: BTreeMap::new(),
            views: host.views().subscribe(),
            view: None,
            members: Vec::new(),
            link: (!place.overview.replacement.is_known()).then(|| host.join(&place.group)),
            mesh: Mesh::new(&place),
            relay: Relay::new(&place, Replica::<M>::check_command),
            outside: None,
            storage,
            write: None,
            discarded: Vec::new(),
            collection: None,
            cannot_deposit: false,
            published: Position::default(),
            waiting_since: host.now(),
            logged: None,
            monitor: Monitor::default(),
            claim: None,
            summary: None,
            witness_changes: place.witness.as_ref().map(|it| it.session.subscribe()),
            witness_risks: Risks::default(),
            worked_at: host.now(),
            written_at: Duration::ZERO,
            confirm_until: None,
            place,
        };
        let status = lock(&driver.shared.status).clone();
        driver.sample(&status);
        driver.summarize(status.waiting);
        Ok(driver)
    }

    pub(super) async fn run(mut self) {
        let Err(why) = self.serve().await;
        let has_failed = why != Error::Stopped;
        if has_failed {
            error!(group = self.place.group, "the replica has stopped: {why}");
        }
        lock(&self.shared.status).stopped = Some(why);
        self.link = None;
        self.mesh.close();
        self.background.close().await;
        // The next replica under this name must find the final state on the disk.
        if self.finish_write().await && !has_failed {
            self.store_commit().await;
        }
    }

    /// Waits for the write in progress. Returns `false` if that fails.
    async fn finish_write(&mut self) -> bool {
        let Some(write) = self.write.take() else { return true };
        write.await.map(|()| self.core.handle(Input::Written)).is_ok()
    }

    /// Stores which entries are committed, so that the next start has them without a majority. The
    /// list of the voters is among them.
    async fn store_commit(&mut self) {
        self.core.handle(Input::Idle);
        while let Some(output) = self.core.poll() {
            if matches!(output, Output::Discard(_) | Output::Write(_)) {
                self.execute(output);
            }
        }
        self.finish_write().await;
    }

    async fn serve(&mut self) -> Result<std::convert::Infallible, Error> {
        let host = Arc::clone(&self.place.host);
        let mut tick_at = host.now() + TICK;
        let mut tick = std::pin::pin!(sleep_until(host.instant(tick_at)));
        loop {
            let (mut event, mut request, mut part, mut step) = (None, None, None, None);
            tokio::select! {
                biased;
                view = self.views.next() => self.on_view(view.ok_or(Error::Stopped)?),
                result = finished(&mut self.write) => result.map(|()| self.on_written())?,
                () = &mut tick => {
                    tick_at = host.now() + TICK;
                    tick.as_mut().reset(host.instant(tick_at));
                    self.join_or_leave();
                }
                next = self.background.next(self.core.has_backlog()) => step = Some(next),
                () = changed(&mut self.witness_changes) => {}
                result = finished(&mut self.collection) => part = Some(result),
                next = next_event(&mut self.link) => event = Some(next),
                () = self.mesh.ready() => {}
                next = self.requests.recv(), if self.callers.len() < MAX_PENDING => {
                    request = Some(next.ok_or(Error::Stopped)?);
                }
                () = self.relay.ready() => {}
            }
            self.core.handle(Input::Time(host.now(), host.wall()));
            if self.core.consensus().is_empty() {
                self.core.handle(Input::FirstStart(self.first_start()));
            }
            if !self.core.consensus().is_recorded()
                || (self.core.consensus().is_empty() && self.shared.hooks.is_none())
            {
                self.core.handle(Input::Recorded(self.is_recorded()));
            }
            if let Some(step) = step {
                self.background.handle(step, &mut self.core)?;
            }
            if let Some((donor, part)) = part {
                self.on_collected(donor, part);
            }
            for _ in 0..BATCH {
                let ready = || self.link.as_mut()?.events.try_recv().ok();
                let Some(event) = event.take().or_else(ready) else { break };
                self.on_event(event);
            }
            self.mesh.receive(&mut self.core);
            for _ in 0..BATCH.min(MAX_PENDING - self.callers.len()) {
                let ready = || self.requests.try_recv().ok();
                let Some(request) = request.take().or_else(ready) else { break };
                self.on_request(request);
            }
            self.flush()?;
            if let Some(deadline) = self.core.deadline().filter(|at| *at < tick_at) {
                tick_at = deadline;
                tick.as_mut().reset(host.instant(tick_at));
            }
        }
    }

    fn on_written(&mut self) {
        let time = self.place.host.now().saturating_sub(self.written_at);
        self.shared.listing.instruments.syncs.record(time);
        self.core.handle(Input::Written);
    }

    fn on_view(&mut self, view: View) {
        self.core.handle(Input::Roster(view.roster(self.place.node)));
        self.view = Some(view);
    }

    fn is_recorded(&self) -> bool {
        self.place.overview.catalog.is_recorded(&self.place.group)
    }

    /// Keeps the replica in its group, except while its disk fails, and in a replaced cluster.
    fn join_or_leave(&mut self) {
        let Place { host, group, overview, .. } = &self.place;
        if overview.replacement.is_known() {
            return self.close_link(Wait::OtherHistory, replacement::REASON.to_owned());
        }
        let Some(why) = self.storage.as_ref().and_then(|it| it.failure()) else {
            self.link.get_or_insert_with(|| host.join(group));
            return;
        };
        if self.outside.as_ref().is_none_or(|(_, logged)| *logged != why) {
            error!(group, "the replica has left its group until its disk works again: {why}");
        }
        self.close_link(Wait::Disk, why);
    }

    fn first_start(&self) -> Option<FirstStart> {
        let Place { overview, group, host, .. } = &self.place;
        let is_complete = |view: &View| view.voters.iter().all(|it| view.members.contains(it));
        let founder = Founder {
            group,
            is_lease_table: self.shared.hooks.is_some(),
            is_durable: self.storage.is_some(),
            lacks_daemons: host.has_daemons() && !self.view.as_ref().is_some_and(is_complete),
        };
        overview.founding.first_start(&founder, &overview.catalog)
    }

    /// The voters that have no replica in the group.
    fn absent_voters(&self) -> impl Iterator<Item = u32> {
        let voters = self.view.iter().flat_map(|view| &view.voters).map(|it| it.id);
        voters.filter(|id| *id != self.place.node && !self.members.contains(id))
    }

    /// Whether a map or machine cannot work while some voter does not use it. The reason does not
    /// matter: see `node::updates`. A replica that is catching up does work.
    fn awaits_update(&mut self, waiting: Option<Wait>) -> bool {
        let Place { overview, group, host, .. } = &self.place;
        if matches!(waiting, None | Some(Wait::CatchUp)) {
            self.worked_at = host.now();
        }
        self.shared.hooks.is_none()
            && self.outside.is_none()
            && host.now() >= self.worked_at + NEW_NAME_DELAY
            && self.absent_voters().any(|node| overview.catalog.is_unused_on(node, group))
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Members(members) => {
                self.outside = None;
                self.members.clone_from(&members);
                self.core.handle(Input::Members(members));
            }
            Event::Interrupted => self.core.handle(Input::RingChange),
            Event::Reconfigured => self.renew_ticket(),
            Event::Message { from, payload } => self.core.handle(Input::Message(from, payload)),
            Event::Closed(wait, why) => self.close_link(wait, why),
        }
    }

    /// Replaces the keys of the direct connections. A host that is locked out has the old ones.
    fn renew_ticket(&mut self) {
        if !self.mesh.forget_ticket() {
            return;
        }
        match self.mesh.execute(Action::Announce, &mut self.core) {
            Some(message) => self.send(message),
            None => self.close_link(Wait::Connection, "the transfer port is closed".to_owned()),
        }
    }

    fn on_collected(&mut self, donor: u32, part: io::Result<Bytes>) {
        if let Err(why) = &part {
            let group = &self.place.group;
            warn!(group, "cannot fetch the state from node {donor}, using the ring: {why}");
        }
        self.core.handle(Input::Collected(part.ok()));
    }

    fn on_request(&mut self, request: Request<M::Reply>) {
        match request {
            Request::Submit(None, caller) => drop(self.callers.insert(self.core.read(), caller)),
            Request::Submit(command, caller) => {
                self.callers.insert(self.core.submit(command), caller);
            }
            Request::Store(caller) => drop(self.callers.insert(self.core.submit(None), caller)),
        }
    }

    fn close_link(&mut self, wait: Wait, why: String) {
        (self.link, self.outside) = (None, Some((wait, why)));
        // The replica would miss a new configuration.
        self.mesh.forget_ticket();
        self.core.handle(Input::Left);
    }

    fn flush(&mut self) -> Result<(), Error> {
        self.relay.receive(&mut self.core);
        let Place { witness, host, .. } = &self.place;
        if let Some(witness) = witness {
            self.witness_risks = witness.read(&self.place, &mut self.core);
        }
        let is_closed = |id| self.callers.get(&id).is_none_or(Caller::is_closed);
        self.core.flush(|id| is_closed(id) && !self.relay.awaits(id))?;
        if let Some(witness) = witness {
            witness.write(&self.place, &mut self.core);
        }
        self.background.update(&mut self.core);
        if host.now() >= self.written_at + COMMIT_DELAY {
            self.core.handle(Input::Idle);
        }
        while let Some(output) = self.core.poll() {
            self.execute(output);
        }
        self.publish();
        let delay = self.delays_guests().then_some(Wait::Expiry);
        let health = || relay::health(self.view.as_ref()?, &self.shared.listing);
        self.relay.flush(&mut self.core, self.place.host.now(), delay, health)
    }

    /// Whether a guest could take a lease that an absent voter still has (`leader::absence`). Its
    /// commands count only in the epoch that it has seen, so none passes a loss unnoticed.
    fn delays_guests(&self) -> bool {
        let (Some(hooks), host) = (&self.shared.hooks, &self.place.host) else { return false };
        if self.relay.guests() == 0 || self.storage.is_some() || !host.has_daemons() {
            return false;
        }
        let (voters, now) = (self.view.as_ref().map_or(&[][..], |it| &it.voters), host.now());
        (hooks.uncertain_until)(&lock(&self.shared.machine), voters, now).is_some_and(|it| now < it)
    }

    fn execute(&mut self, output: Output<M::Reply>) {
        let Place { host, group, .. } = &self.place;
        match output {
            Output::Send(message) => self.send(message),
            Output::Direct(action) => {
                if let Some(message) = self.mesh.execute(action, &mut self.core) {
                    self.send(message);
                }
            }
            Output::Deposit(part) => {
                let ticket = host.deposit(group, part.to, &part.content);
                if !std::mem::replace(&mut self.cannot_deposit, ticket.is_err())
                    && let Err(why) = &ticket
                {
                    warn!(group, "cannot open the transfer port, using the ring: {why}");
                }
                let message = ticket.map(|it| part.announcement(it)).unwrap_or(part.content);
                self.core.handle(Input::Deposited(message));
            }
            Output::Collect(donor, ticket) => {
                let part = host.collect(ticket);
                self.collection = Some(Box::pin(async move { (donor, part.await) }));
            }
            Output::Write(write) => {
                self.written_at = host.now();
                let discarded = std::mem::take(&mut self.discarded);
                self.write = self.storage.as_ref().map(|storage| storage.write(*write, discarded));
            }
            Output::Discard(commands) => {
                self.log_discarded(commands.len());
                self.discarded.extend(commands);
            }
            Output::Job(job) => self.background.start(*job),
            Output::Stage(snapshot) => self.background.stage(*snapshot),
            Output::Done(id, outcome) => self.reply(id, outcome),
            Output::Notice(Notice::BeganEmpty) if self.shared.hooks.is_some() => {
                self.place.overview.founding.on_founded();
            }
            Output::Notice(notice) => self.log_notice(notice),
        }
    }

    fn send(&mut self, message: Bytes) {
        let sent = self.link.as_ref().map(|link| link.messages.try_send(message));
        // A link that has ended reports the reason with its last event.
        if matches!(sent, Some(Err(mpsc::error::TrySendError::Full(_)))) {
            self.close_link(Wait::Connection, "it does not read".to_owned());
        }
    }

    fn reply(&mut self, id: u64, outcome: Outcome<M::Reply>) {
        self.relay.on_done(id, &outcome, self.core.applied());
        let result = match outcome {
            Outcome::Applied(Some(_)) if self.place.host.loses_reply() => {
                Err(Error::OutcomeUnknown)
            }
            Outcome::Applied(reply) => Ok(reply),
            Outcome::Refused(wait) => {
                Err(Error::Unavailable(self.outside.as_ref().map_or(wait, |(wait, _)| *wait)))
            }
            Outcome::Unknown => Err(Error::OutcomeUnknown),
        };
        if let Some(caller) = self.callers.remove(&id) {
            // Fails if the caller no longer waits.
            let _ = caller.send(result);
        }
    }

    /// Updates the status, and wakes the tasks that wait for a change.
    fn publish(&mut self) {
        let waiting = self.outside.as_ref().map(|(wait, _)| *wait).or_else(|| self.core.wait());
        let waiting = if self.awaits_update(waiting) { Some(Wait::NewName) } else { waiting };
        if let Some(hooks) = &self.shared.hooks {
            (hooks.on_applied)(&mut lock(&self.shared.machine), self.place.host.now());
        }
        let risk = self.risk();
        let is_unconfirmed = self.awaits_witness(waiting.is_none());
        let waiting = waiting.or(is_unconfirmed.then_some(Wait::CatchUp));
        // A stall is only reported. It must not delay a change of the voters.
        let obstacle = waiting;
        let waiting = waiting.or(self.core.is_stalled().then_some(Wait::Majority));
        let (unresponsive, differing) = (self.core.unresponsive(), self.core.differing());
        let (unresponsive, differing) = (unresponsive.to_vec(), differing.to_vec());
        let ahead = self.core.consensus().peer().filter(|_| waiting == Some(Wait::Outdated));
        let (sequencer, stopped) = (self.core.sequencer(), None);
        let new = Status { waiting, unresponsive, differing, risk, ahead, sequencer, stopped };
        self.sample(&new);
        self.summarize(obstacle);
        let old = std::mem::replace(&mut *lock(&self.shared.status), new.clone());
        self.log(&old, &new);
        let applied = self.core.applied();
        let is_elected = applied.epoch != self.published.epoch && !self.members.is_empty();
        self.shared.listing.instruments.elections.increment(is_elected.into());
        if std::mem::replace(&mut self.published, applied) != applied || old != new {
            self.shared.changed.notify_waiters();
        }
    }

    fn risk(&self) -> Option<Risk> {
        self.place.witness.as_ref()?;
        let risk = self.core.risk();
        let Risks { removed, obstacle } = &self.witness_risks;
        removed
            .as_ref()
            .or(obstacle.as_ref())
            .cloned()
            .filter(|_| risk != Some(Risk::Alone))
            .or(risk)
    }

    /// A rolling restart must not stop the other voter before the witness lists this one. A witness
    /// that fails or is full must not block the program either.
    fn awaits_witness(&mut self, works: bool) -> bool {
        let may_confirm = self.place.witness.is_some() && self.witness_risks.obstacle.is_none();
        let waits = may_confirm && self.core.risk() == Some(Risk::Unconfirmed);
        let now = self.place.host.now();
        let until = self.confirm_until.unwrap_or(now + CONFIRMATION_TIMEOUT);
        let until = if waits { until } else { now };
        self.confirm_until = works.then_some(until);
        works && now < until
    }

    /// Passes the condition of this replica to its node.
    fn summarize(&mut self, waiting: Option<Wait>) {
        let is_partial = self.absent_voters().next().is_some();
        let Self { core, place, .. } = self;
        let claim = self.shared.hooks.is_some().then(|| core.consensus().claim());
        if let Some(claim) = claim.filter(|claim| self.claim.as_ref() != Some(claim)) {
            place.host.claim(self.claim.insert(claim).clone());
        }
        let summary = Summary {
            is_ready: waiting.is_none(),
            is_new: waiting == Some(Wait::NewName),
            is_partial,
            identity: core.consensus().identity().filter(|_| self.shared.hooks.is_some()),
            ancestors: self.claim.as_ref().map(|it| it.ancestors.clone()).unwrap_or_default(),
            history: core.consensus().identity().map_or(0, |it| it.id),
            // Only the seats of the lease table are used.
            seats: if self.shared.hooks.is_some() {
                core.consensus().seats().clone()
            } else {
                Seats::new()
            },
            seating: core.consensus().seating(),
            is_only_voter: core.consensus().is_only_voter(),
            is_alone: core.consensus().is_alone(),
            unseated: core.consensus().unseated().to_vec(),
        };
        if self.summary.as_ref() != Some(&summary) {
            place.overview.publish(&place.group, self.summary.insert(summary).clone());
        }
    }
}

/// Also runs after a panic of the state machine, and when the runtime shuts down.
impl<M: Machine> Drop for Driver<M> {
    fn drop(&mut self) {
        if let Some(witness) = &self.place.witness {
            witness.session.change(|arbiter| arbiter.release(&self.place.group));
        }
        self.shared.on_end(&self.place, self.requests.is_closed());
    }
}

/// Waits for the task, if there is one, and removes it. Cancel safe.
pub(super) async fn finished<T>(slot: &mut Option<Task<'static, T>>) -> T {
    let Some(task) = slot else { return pending().await };
    let result = task.await;
    *slot = None;
    result
}

async fn changed(changes: &mut Option<watch::Receiver<()>>) {
    let Some(changes) = changes else { return pending().await };
    // The replica has a handle of the sender.
    let _ = changes.changed().await;
}

async fn next_event(link: &mut Option<Link>) -> Event {
    let Some(link) = link else { return pending().await };
    let closed = || Event::Closed(Wait::Connection, "the connection has ended".to_owned());
    link.events.recv().await.unwrap_or_else(closed)
}
