//! The task of a replica on a [guest](crate::guest): follows one voter, passes the calls to it, and
//! fails over to the next voter when that one is silent or not ready.

mod calls;
mod status;

use std::convert::Infallible;
use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::sleep_until;
use tracing::{debug, error};

use self::calls::Queue;
use self::status::Shown;
use super::background::lend;
use super::driver::{Request, finished};
use super::{Machine, Place, Shared};
use crate::guest::wire::{Calls, Health, Hello, Update, WAITS, WINDOW};
use crate::host::Task;
use crate::host::pipe::{Incoming, Outbox, Signal, queue};
use crate::replication::State;
use crate::replication::wire::{Position, Snapshot, Voters};
use crate::{Error, Member, Views, Wait, checksum, lock};

/// Resolution of the timeouts.
const TICK: Duration = Duration::from_millis(100);

/// Limits for the time that a guest stays with a voter that does not serve it. The time grows with
/// each round over all voters, for slow links and name servers.
const MIN_TIMEOUT: Duration = Duration::from_millis(500);
const MAX_TIMEOUT: Duration = Duration::from_secs(5);

/// Each failure adds the first value to the delay before the next attempt (backoff).
const DELAY_STEP: Duration = Duration::from_millis(10);
const MAX_DELAY: Duration = Duration::from_millis(500);

/// Number of updates for one acknowledgement, and of frames that wait for the replica.
const ACK_INTERVAL: u64 = WINDOW / 8;
const FRAMES: usize = 8;

pub(super) struct Follower<M: Machine> {
    place: Place,
    shared: Arc<Shared<M>>,
    requests: mpsc::Receiver<Request<M::Reply>>,
    calls: Queue<M::Reply>,
    /// Ends when the node leaves.
    views: Views,
    failure_timeout: Duration,
    applied: Position,
    history: Option<Voters>,
    /// While this task runs, the state is older than `applied`, and the voter sends no entries.
    decoding: Option<Task<'static, Result<(), Error>>>,
    /// Attempts since this replica was ready, and since a voter has replied.
    failures: u32,
    unanswered: u32,
    waiting: Option<Wait>,
    health: Health,
    shown: Shown,
}

/// The state of one attempt to follow a voter.
struct Connection {
    outbox: Outbox,
    /// The guest leaves this voter at this time.
    deadline: Duration,
    /// Number of updates.
    received: u64,
    acknowledged: u64,
    /// Whether the voter waits for the end of the decoding.
    must_acknowledge: bool,
    chunks: checksum::Parts,
}

impl Connection {
    fn new(outbox: Outbox, deadline: Duration) -> Self {
        let (received, acknowledged, must_acknowledge, chunks) = Default::default();
        Self { outbox, deadline, received, acknowledged, must_acknowledge, chunks }
    }
}

impl<M: Machine> Follower<M> {
    pub(super) fn new(
        place: Place,
        shared: Arc<Shared<M>>,
        requests: mpsc::Receiver<Request<M::Reply>>,
        failure_timeout: Duration,
    ) -> Self {
        let unsettled = lock(&place.overview.unsettled).remove(&place.group);
        let mut follower = Self {
            shared,
            requests,
            calls: Queue::new(Arc::clone(&place.host), unsettled),
            views: place.host.views().subscribe(),
            failure_timeout,
            applied: Position::default(),
            history: None,
            decoding: None,
            failures: 0,
            unanswered: 0,
            waiting: Some(Wait::NoVoter),
            health: Health::default(),
            shown: Shown::default(),
            place,
        };
        follower.publish();
        follower
    }

    pub(super) async fn run(mut self) {
        let Err(why) = self.serve().await;
        if why != Error::Stopped {
            error!(group = self.place.group, "the replica has stopped: {why}");
        }
        lock(&self.shared.status).stopped = Some(why);
    }

    async fn serve(&mut self) -> Result<Infallible, Error> {
        // The random start spreads the guests over the voters.
        let mut turn = usize::from(self.place.host.random()?.to_le_bytes()[0]);
        loop {
            let voters = self.place.host.views().current().voters;
            let voter = voters.iter().cycle().nth(turn).ok_or(Error::Stopped)?;
            turn = (turn + 1) % voters.len();
            let why = self.follow(voter).await?;
            let cause = format!("node {} at {}: {why}", voter.id, voter.name);
            debug!(group = self.place.group, "trying the next voter after {cause}");
            self.on_failure(cause);
            self.finish_decoding().await?;
        }
    }

    /// Keeps a snapshot whose connection has ended. The next voter continues after it.
    async fn finish_decoding(&mut self) -> Result<(), Error> {
        let host = Arc::clone(&self.place.host);
        while self.decoding.is_some() {
            tokio::select! {
                biased;
                view = self.views.next() => drop(view.ok_or(Error::Stopped)?),
                result = finished(&mut self.decoding) => result?,
                () = sleep_until(host.instant(host.now() + TICK)) => {}
            }
            self.take_requests(None);
            self.calls.expire(Wait::CatchUp);
            self.publish();
        }
        Ok(())
    }

    fn take_requests(&mut self, mut first: Option<Request<M::Reply>>) {
        while self.calls.has_room()
            && let Some(request) = first.take().or_else(|| self.requests.try_recv().ok())
        {
            self.calls.push(request);
        }
    }

    /// Follows a voter, and returns the reason for the end of that.
    async fn follow(&mut self, voter: &Member) -> Result<io::Error, Error> {
        let host = Arc::clone(&self.place.host);
        let ((outbox, outgoing), (signals, mut frames)) = (queue(), mpsc::channel(FRAMES));
        let (group, history) = (self.place.group.clone(), self.history.clone());
        let voters = host.views().voters().into_iter().collect();
        let unsettled = self.calls.unsettled();
        let cluster = self.place.overview.identity().map_or(0, |it| it.id);
        let (applied, id) = (self.applied, self.place.node);
        let hello = Hello { group, applied, history, voters, unsettled, id, cluster };
        outbox.push(checksum::encode(&hello).into());
        let start = host.now() + MAX_DELAY.min(DELAY_STEP * self.failures);
        let mut pipe = std::pin::pin!(async {
            sleep_until(host.instant(start)).await;
            match host.dial_voter(voter).await {
                Ok(pipe) => pipe(outgoing, Incoming { number: 0, signals }).await,
                Err(why) => why,
            }
        });
        let mut connection = Connection::new(outbox, start + self.timeout());
        loop {
            let (mut frame, mut request, mut end) = (None, None, None);
            tokio::select! {
                biased;
                view = self.views.next() => drop(view.ok_or(Error::Stopped)?),
                result = finished(&mut self.decoding) => {
                    result?;
                    connection.must_acknowledge = true;
                }
                why = &mut pipe => end = Some(why),
                Some(next) = frames.recv() => frame = Some(next),
                next = self.requests.recv(), if self.calls.has_room() => {
                    request = Some(next.ok_or(Error::Stopped)?);
                }
                () = sleep_until(host.instant(connection.deadline.min(host.now() + TICK))) => {}
            }
            self.take_requests(request);
            while let Some((_, signal)) = frame.take().or_else(|| frames.try_recv().ok()) {
                if !self.on_signal(signal, &mut connection)? {
                    return Ok(io::Error::other("a message is damaged"));
                }
            }
            self.calls.expire(self.waiting.unwrap_or(Wait::Overloaded));
            if let Some(why) = end.or_else(|| self.send(&mut connection).err()) {
                return Ok(why);
            }
            self.publish();
        }
    }

    /// Number of voters, at least 1.
    fn round(&self) -> u32 {
        u32::try_from(self.place.host.views().voters().len()).unwrap_or(1).max(1)
    }

    fn timeout(&self) -> Duration {
        let first = MIN_TIMEOUT.max(2 * self.failure_timeout);
        first.saturating_mul(1 + self.failures / self.round()).min(MAX_TIMEOUT).max(first)
    }

    /// Returns `false` for a damaged frame.
    fn on_signal(&mut self, signal: Signal, connection: &mut Connection) -> Result<bool, Error> {
        let Signal::Frame(frame) = signal else {
            // A large frame is arriving over a slow link.
            connection.deadline = self.place.host.now() + self.timeout();
            return Ok(true);
        };
        let Some(update) = checksum::decode::<Update>(frame) else { return Ok(false) };
        connection.chunks.push(&update.chunk);
        if update.is_last_chunk {
            let Some(snapshot) = std::mem::take(&mut connection.chunks).decode() else {
                return Ok(false);
            };
            self.start_decoding(snapshot);
        }
        for entry in update.entries {
            if entry.after_loss {
                self.shared.after_loss(entry.epoch);
            }
            if let Some(request) = entry.request
                && let Some(command) = request.command
                && let Some(reply) = self.shared.execute(&command)?
            {
                self.calls.on_applied(request.id, reply);
            }
            self.applied = Position { epoch: entry.epoch, index: self.applied.index + 1 };
            self.history = entry.voters.map(|it| *it).or(self.history.take());
        }
        update.results.into_iter().for_each(|done| self.calls.on_done(done));
        (self.waiting, self.unanswered) = (update.waiting.map(|it| WAITS.decode(it)), 0);
        if self.waiting.is_none() {
            self.failures = 0;
            update.health.into_iter().for_each(|health| self.on_health(health));
        }
        if update.is_serving {
            connection.deadline = self.place.host.now() + self.timeout();
        }
        connection.received += 1;
        Ok(true)
    }

    /// Replaces the state on another thread. The lease table is small, and does that at once.
    fn start_decoding(&mut self, snapshot: Snapshot) {
        let Snapshot { position, voters, state, .. } = snapshot;
        (self.applied, self.history) = (position, Some(voters));
        if self.shared.hooks.is_some() {
            self.decoding = Some(Box::pin(ready(self.shared.restore(&state))));
            return;
        }
        let (host, shared) = (Arc::clone(&self.place.host), Arc::clone(&self.shared));
        self.decoding = Some(Box::pin(async move {
            lend(&*host, &shared, move |it| it.restore(&state)).await?;
            shared.changed.notify_waiters();
            Ok(())
        }));
    }

    /// Sends the calls and the acknowledgement. Fails if the guest must leave this voter.
    fn send(&mut self, connection: &mut Connection) -> io::Result<()> {
        let Connection { outbox, deadline, received, acknowledged, must_acknowledge, .. } =
            connection;
        if self.place.host.now() >= *deadline {
            let why = if *received == 0 { "no reply" } else { "it is silent, or not ready" };
            return Err(io::Error::other(why));
        }
        let (epoch, is_decoding) = (self.applied.epoch, self.decoding.is_some());
        let calls = if self.waiting.is_none() { self.calls.take_unsent(epoch) } else { Vec::new() };
        let is_due = std::mem::take(must_acknowledge) || *received >= *acknowledged + ACK_INTERVAL;
        if is_due || !calls.is_empty() {
            *acknowledged = *received;
            let calls = Calls { calls, received: *received, is_decoding, epoch };
            if !outbox.push(checksum::encode(&calls).into()) {
                return Err(io::Error::other("it does not read"));
            }
        }
        Ok(())
    }

    /// The reason that a voter has given stays until no voter replies any more.
    fn on_failure(&mut self, cause: String) {
        self.calls.on_disconnect();
        self.failures = self.failures.saturating_add(1).min(u16::MAX.into());
        self.unanswered = self.unanswered.saturating_add(1);
        let is_recent = self.unanswered <= self.round();
        self.waiting = self.waiting.filter(|_| is_recent).or(Some(Wait::NoVoter));
        (self.health, self.shown.cause) = (Health::default(), cause);
        if self.shared.hooks.is_some() {
            self.place.host.views().disconnect();
        }
        self.publish();
    }
}

/// Also runs after a panic of the state machine, and when the runtime shuts down.
impl<M: Machine> Drop for Follower<M> {
    fn drop(&mut self) {
        self.shared.on_end(&self.place, self.requests.is_closed());
        self.calls.on_disconnect();
        if let Some(epoch) = self.calls.unsettled() {
            lock(&self.place.overview.unsettled).insert(self.place.group.clone(), epoch);
        }
    }
}
