//! Serves the programs of this node over a Unix socket, apart from the loop that runs the ring.
//!
//! The ring never waits for a program: every queue is bounded, and a program that does not read is
//! disconnected. Until a program is identified, the daemon only reads its frames.
//!
//! Shared memory would save about 15 % of the processor time. But it needs a way to wake the
//! daemon, and protection from programs that write invalid data.
//!
//! The listener accepts connections. One task per session reads and writes frames, and all tasks
//! report to the shell through one bounded queue, which [`Ipc::next`] empties. In the other
//! direction, each session has a bounded queue. The shell needs these calls:
//!
//! - `ipc.next().await` in its `select!` (safe to cancel) → [`Incoming`];
//! - [`Ipc::reply`] for `Effect::Reply`;
//! - [`Ipc::notify`] for `Effect::Notify`, [`Ipc::notify_all`] for `Effect::NotifyAll`;
//! - [`Ipc::resume`] when the ring may have room again;
//! - [`Ipc::close`] before the shell ends, so that the last replies are still sent.

pub(crate) mod connection_limits;
pub(crate) mod credentials;
pub mod flow;
#[doc(hidden)]
pub mod fuzz;
pub(crate) mod listener;
mod log_limit;
mod naming;
mod notice_frame;
mod notice_routes;
pub(crate) mod session;
mod subsystems;
pub(crate) mod translate;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use client::frame;
use client::proto::{self, Reason, reply};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tracing::{debug, warn};

use self::credentials::Policy;
use self::flow::delayed::{DelayedRequest, DelayedRequests, Outcome};
use self::flow::send_queue::{Overrun, SendQueue};
use self::flow::watermarks::Load;
use self::listener::{ListenError, Listener, ListeningSocket};
use self::log_limit::log_limited;
use self::notice_frame::NoticeFrame;
use self::notice_routes::NoticeRoutes;
use self::session::Key;
use self::subsystems::Subsystems;
use self::translate::Origin;
use self::translate::context::LinkEvent;
use self::translate::context::{ReplyContext, ShellStatus};
use crate::stack::command::{Command, RequestId, SessionId};
use crate::stack::connections::Connections;
use crate::stack::effect::{Admitted, Notice, Refusal, Reply};
use crate::stack::map::is_private;

/// Capacity of the event queue to the shell. A session with further events waits.
const EVENTS: usize = 256;

/// Maximum number of link failures and repairs in the history.
const MAX_LINK_EVENTS: usize = 256;

/// Settings that the shell fixes at the start.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Path of the socket; usually `clusterd.sock` in the run directory.
    pub socket: PathBuf,
    /// Decides which programs may change things.
    pub policy: Policy,
    pub limits: Limits,
    /// Data for replies that the stack does not have.
    pub context: ReplyContext,
}

/// Limits on the resources that programs can take up in the daemon.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Maximum number of concurrent sessions; usually `connection_limits::possible`. Half of
    /// them are reserved for programs that may change things.
    pub sessions: usize,
    /// Largest frame from a program that may change things, and largest frame to any program,
    /// bytes.
    pub frame: usize,
    /// Largest frame from a program that may only read, bytes.
    pub small_frame: usize,
    /// Maximum bytes queued for a program. Its own multicasts are held back from 1/64 of this limit
    /// on, or from half of it if the program reads nothing at all.
    pub queued_bytes: usize,
    /// Maximum frames queued for a program, with the same thresholds for its multicasts.
    pub queued_frames: usize,
    /// Timeout for the hello of a new session.
    pub hello: Duration,
    /// Time for a disconnected program to read the reason.
    pub last_words: Duration,
}

impl Limits {
    /// Limits of the send queue of one program.
    const fn load(&self) -> Load {
        Load { frames: self.queued_frames, bytes: self.queued_bytes }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            sessions: 1024,
            frame: frame::MAX_FRAME,
            small_frame: 4 << 10,
            // A ring at full speed delivers this much while a program waits a third of a second for
            // a processor.
            queued_bytes: 128 << 20,
            queued_frames: 2 << 20,
            hello: Duration::from_secs(5),
            last_words: Duration::from_secs(10),
        }
    }
}

/// Requests and events of programs, for the shell.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Incoming {
    /// Pass this command to the stack. Exactly one reply to `request` is due.
    Command { request: RequestId, command: Command },
    /// Reopen the log files. Exactly one reply is due.
    ReopenLogs(RequestId),
    /// Notify the stack that this session has ended. Sent once for every session.
    Gone(SessionId),
    /// A program has read enough that its multicasts are no longer held back: [`Ipc::resume`] may
    /// return one.
    CaughtUp,
}

/// Events from the sessions to [`Ipc`].
#[derive(Debug)]
enum Event {
    /// A session began.
    Arrived { session: SessionId, queue: SendQueue, key: Key, uid: u32, permitted: bool },
    /// Requests for the shell.
    Requests(SessionId, Vec<DelayedRequest>),
    /// The session asks to carry the notices of the session with this key.
    Listen { request: RequestId, key: Bytes },
    /// The session asks for the number of sessions.
    Subsystems(RequestId),
    /// The session has ended.
    Gone(SessionId),
    /// The program has read enough to send again.
    CaughtUp,
}

/// All sessions, by id.
#[derive(Debug)]
pub struct Ipc {
    events: mpsc::Receiver<Event>,
    /// Requests that a session sent in one batch, oldest first.
    requests: VecDeque<(SessionId, DelayedRequest)>,
    sessions: BTreeMap<SessionId, SendQueue>,
    /// Sessions that may only read, and get no secrets.
    readers: BTreeSet<SessionId>,
    subsystems: Subsystems,
    routes: NoticeRoutes,
    stalled: DelayedRequests,
    listener: JoinHandle<()>,
    listening: Option<ListeningSocket>,
    policy: watch::Sender<Policy>,
    context: ReplyContext,
    max_frame: usize,
    /// Number of sessions that have ended.
    closed: u64,
    /// Names and meanings of conditions that the node status lists among its counters.
    flags: Vec<(&'static str, &'static str)>,
}

impl Ipc {
    /// Opens the socket and starts to accept connections. Requires a tokio runtime.
    ///
    /// # Errors
    /// The socket cannot be opened, or another daemon answers on it.
    pub fn listen(settings: Settings) -> Result<Self, ListenError> {
        Self::serve(ListeningSocket::open(&settings.socket)?, settings)
    }

    /// Serves programs on a socket that is already open.
    ///
    /// # Errors
    /// A system call fails.
    pub fn serve(listening: ListeningSocket, settings: Settings) -> Result<Self, ListenError> {
        Self::accepting(Some(listening), None, settings)
    }

    /// Serves the connections from a socket, and those that a program with an embedded node passes
    /// through `direct`.
    pub(crate) fn accepting(
        listening: Option<ListeningSocket>,
        direct: Option<mpsc::Receiver<tokio::net::UnixStream>>,
        settings: Settings,
    ) -> Result<Self, ListenError> {
        let (sender, events) = mpsc::channel(EVENTS);
        let Settings { socket: _, policy, limits, context } = settings;
        let (policy, current) = watch::channel(policy);
        let listener = Listener::new(listening.as_ref(), current, limits)?;
        Ok(Self {
            events,
            requests: VecDeque::new(),
            sessions: BTreeMap::new(),
            readers: BTreeSet::new(),
            subsystems: Subsystems::default(),
            routes: NoticeRoutes::default(),
            stalled: DelayedRequests::default(),
            listener: tokio::spawn(listener.run(direct, sender)),
            listening,
            policy,
            context,
            max_frame: limits.frame,
            closed: 0,
            flags: Vec::new(),
        })
    }

    /// Whether no request of a program is waiting.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.requests.is_empty() && self.events.is_empty()
    }

    /// Waits for the next request or event of a program. Can be cancelled at any time without loss.
    pub async fn next(&mut self) -> Incoming {
        loop {
            if let Some((session, parked)) = self.requests.pop_front() {
                match self.on_command(session, parked) {
                    Some(incoming) => return incoming,
                    None => continue,
                }
            }
            let Some(event) = self.events.recv().await else {
                // Happens only if the listener died, and every sender with it. No program can
                // connect any more, and the ring keeps running.
                std::future::pending::<()>().await;
                continue;
            };
            if let Some(incoming) = self.on_event(event) {
                return incoming;
            }
        }
    }

    /// Answers a request. Does nothing if its session has ended.
    pub fn reply(&mut self, to: RequestId, reply: &Reply) {
        let no_room = matches!(reply, Reply::Refused(Refusal::TryAgain));
        let answered = self.stalled.answered(to, no_room);
        let queue = self.sessions.get_mut(&to.session);
        match (answered, reply) {
            (Outcome::Repeat, _) => return queue.into_iter().for_each(SendQueue::count_delay),
            (Outcome::ReplyIfRefused, Reply::Refused(_)) | (Outcome::Reply, _) => {}
            (Outcome::ReplyIfRefused, _) => {
                return queue.into_iter().for_each(|queue| queue.finish(to.number));
            }
        }
        let sessions = if matches!(reply, Reply::Status(_)) { self.count_sessions() } else { 0 };
        let mut what = translate::reply(reply, &self.context, sessions);
        if let reply::What::Status(status) = &mut what {
            status.counters.extend(self.flags.iter().map(|&(name, meaning)| proto::Counter {
                name: name.to_owned(),
                value: 1,
                meaning: meaning.to_owned(),
            }));
        }
        if let reply::What::MapPage(page) = &mut what
            && self.readers.contains(&to.session)
        {
            translate::map::hide_private(page);
        }
        self.answer(to, what);
    }

    /// Sends a notice to a session. Does nothing if the session has ended.
    pub fn notify(&mut self, to: SessionId, notice: &Notice) {
        self.notify_all(&[to], notice);
    }

    /// Sends one notice to several sessions. The notice is encoded only once.
    pub fn notify_all(&mut self, to: &[SessionId], notice: &Notice) {
        if matches!(notice, Notice::Key(change) if is_private(&change.key)) {
            let permitted =
                Vec::from_iter(to.iter().copied().filter(|it| !self.readers.contains(it)));
            return self.broadcast(&permitted, notice);
        }
        self.broadcast(to, notice);
    }

    fn broadcast(&mut self, to: &[SessionId], notice: &Notice) {
        let mut receivers = to.iter().map(|&session| self.routes.receiver(session));
        if !receivers.any(|receiver| self.sessions.contains_key(&receiver)) {
            return;
        }
        let notice = NoticeFrame::of(notice);
        if let [session] = to {
            let receiver = self.routes.receiver(*session);
            let max_frame = self.max_frame;
            self.send(receiver, |queue| queue.notify(&notice, max_frame));
            return;
        }
        let frame = notice.frame(self.max_frame);
        for &session in to {
            let receiver = self.routes.receiver(session);
            self.send(receiver, |queue| match &frame {
                Ok(frame) => queue.queue_frame(frame.clone()),
                Err(why) => Err(Overrun::Frame(why.clone())),
            });
        }
    }

    /// Returns the next request to repeat now that the ring accepts messages of `room` bytes, if
    /// one was waiting for room or for its program to read. Call this until it returns `None` or
    /// [`Ipc::stalls`] has grown.
    pub fn resume(&mut self, room: usize) -> Option<Incoming> {
        let (sessions, routes) = (&self.sessions, &self.routes);
        let incoming = self.stalled.resume(room, |session| is_behind(sessions, routes, session))?;
        if let Incoming::Gone(session) = incoming {
            self.forget(session);
        }
        Some(incoming)
    }

    /// Number of times that a multicast had to wait for room, since the start.
    #[must_use]
    pub const fn stalls(&self) -> u64 {
        self.stalled.refused()
    }

    /// Sets the users and groups that may change things, besides those that always may. Applies to
    /// new connections.
    pub fn admit(&mut self, admitted: &Admitted) {
        self.policy.send_modify(|policy| policy.admit(admitted));
    }

    /// Number of connections of programs as CMAN counts them: those of CMAN's own library and of
    /// programs that need no library. A pair of sessions counts as one.
    #[must_use]
    pub fn sessions(&self) -> usize {
        self.subsystems.count(&self.sessions)
    }

    fn count_sessions(&mut self) -> usize {
        self.subsystems.classify(&self.sessions);
        self.sessions()
    }

    fn remove(&mut self, session: SessionId) -> Option<SendQueue> {
        self.subsystems.remove(session);
        self.readers.remove(&session);
        self.sessions.remove(&session)
    }

    /// Connected programs, and the number of earlier ones.
    #[must_use]
    pub fn connections(&self) -> Connections {
        let shown = |(session, queue): (&SessionId, &SendQueue)| {
            queue.statistics(*session, self.stalled.holds(*session))
        };
        Connections { active: self.sessions.iter().map(shown).collect(), closed: self.closed }
    }

    /// Sets the shell's part of the node status. Call this before a reply that contains it.
    pub fn set_status(&mut self, status: ShellStatus) {
        self.context.shell = status;
    }

    /// Sets the conditions that the node status lists among its counters: names and meanings.
    pub(crate) fn set_flags(&mut self, flags: Vec<(&'static str, &'static str)>) {
        self.flags = flags;
    }

    /// Sets the values that do not come from the configuration that all nodes share.
    pub fn set_origins(&mut self, origins: Vec<Origin>) {
        self.context.origins = origins;
    }

    /// Adds an event to the link history. A full history drops its oldest event.
    pub fn note_link(&mut self, event: LinkEvent) {
        let events = &mut self.context.link_events;
        if events.len() >= MAX_LINK_EVENTS {
            events.pop_front();
        }
        events.push_back(event);
    }

    /// Accepts no more programs, lets each session send its queued frames, and ends. Programs that
    /// do not read them within `patience` lose them.
    pub async fn close(mut self, timeout: Duration) {
        drop(self.listening.take());
        self.end(timeout).await;
    }

    /// Ends the sessions like `close`, but keeps the socket open. Programs can still connect, and
    /// the next owner of the socket accepts them.
    pub async fn hand_on(mut self, timeout: Duration) -> Option<ListeningSocket> {
        let listening = self.listening.take();
        self.end(timeout).await;
        listening
    }

    async fn end(&mut self, timeout: Duration) {
        self.listener.abort();
        let mut waiting: usize = self.sessions.len();
        self.sessions.clear();
        let all = async {
            while waiting > 0 {
                match self.events.recv().await {
                    Some(Event::Gone(_)) => waiting -= 1,
                    Some(Event::Arrived { .. }) => waiting += 1,
                    Some(
                        Event::Requests(..)
                        | Event::Subsystems(_)
                        | Event::Listen { .. }
                        | Event::CaughtUp,
                    ) => {}
                    None => return,
                }
            }
        };
        if tokio::time::timeout(timeout, all).await.is_err() {
            warn!(target: "ipc", "programs did not read their last replies within {timeout:?}");
        }
    }

    fn on_event(&mut self, event: Event) -> Option<Incoming> {
        match event {
            Event::Arrived { session, queue, key, uid, permitted } => {
                self.readers.extend((!permitted).then_some(session));
                self.sessions.insert(session, queue);
                self.subsystems.add(session);
                self.routes.arrived(session, key, uid);
                None
            }
            Event::Requests(session, asked) => {
                self.requests.extend(asked.into_iter().map(|parked| (session, parked)));
                None
            }
            Event::CaughtUp => Some(Incoming::CaughtUp),
            Event::Subsystems(request) => {
                let count = translate::subsystems(self.count_sessions());
                self.answer(request, count);
                None
            }
            Event::Listen { request, key } => {
                self.pair(request, &key);
                None
            }
            Event::Gone(session) => {
                let incoming = Incoming::Gone(session);
                let parked = DelayedRequest { incoming, size: 0, unanswered: false };
                let incoming = self.stalled.pass(session, parked, false)?;
                self.forget(session);
                Some(incoming)
            }
        }
    }

    /// Passes a request on. A program that does not read its notices cannot send more multicasts
    /// until it has read them.
    fn on_command(&mut self, session: SessionId, parked: DelayedRequest) -> Option<Incoming> {
        let request = match &parked.incoming {
            Incoming::Command { request, command } if command.may_go_unanswered() => *request,
            Incoming::Command { .. }
            | Incoming::ReopenLogs(_)
            | Incoming::Gone(_)
            | Incoming::CaughtUp => return self.stalled.pass(session, parked, false),
        };
        // The end of a message is accepted if its beginning is already on the ring. If it were
        // refused, the program would send the whole message again, and concurrent senders would
        // never finish.
        let behind = !parked.ends_message() && is_behind(&self.sessions, &self.routes, session);
        if behind && !parked.unanswered {
            let text = "its queue is full: it must read before it sends more";
            self.answer(request, translate::refused(Reason::TryAgain, text.to_owned()));
            return None;
        }
        self.stalled.pass(session, parked, behind)
    }

    /// Removes a session that has ended, and the session that carried its notices.
    fn forget(&mut self, session: SessionId) {
        self.remove(session);
        self.closed += 1;
        debug!(target: "ipc", "session {} has ended", session.0);
        let other = self.routes.remove_session(session);
        if let Some(queue) = other.and_then(|other| self.remove(other)) {
            queue.cut(None);
        }
    }

    /// Lets a session carry the notices of another one, or replies with the reason and ends it.
    fn pair(&mut self, request: RequestId, key: &[u8]) {
        match self.routes.listen(request.session, key) {
            Ok(()) => {
                self.subsystems.remove(request.session);
                self.answer(request, reply::What::Done(proto::Done {}));
            }
            Err(why) => {
                log_limited!(info, "session {} cannot get notices: {why}", request.session.0);
                self.answer(request, translate::refused(Reason::Invalid, why.to_string()));
                // Frames that are already queued are still sent.
                self.remove(request.session);
            }
        }
    }

    fn answer(&mut self, to: RequestId, what: reply::What) {
        self.send(to.session, |queue| queue.reply(to.number, what));
    }

    fn send(&mut self, to: SessionId, what: impl FnOnce(&mut SendQueue) -> Result<(), Overrun>) {
        let Some(queue) = self.sessions.get_mut(&to) else { return };
        if let Err(why) = what(queue) {
            self.cut(to, &why);
        }
    }

    /// Disconnects a session whose queue is full, and its other half.
    fn cut(&mut self, session: SessionId, why: &Overrun) {
        log_limited!(warn, "session {} disconnected: {why}", session.0);
        for half in [Some(session), self.routes.other(session)].into_iter().flatten() {
            if let Some(queue) = self.remove(half) {
                queue.cut(Some(why.to_string()));
            }
        }
    }
}

/// Whether too much is queued for the program of this session, on the session that carries its
/// notices.
fn is_behind(
    sessions: &BTreeMap<SessionId, SendQueue>,
    routes: &NoticeRoutes,
    session: SessionId,
) -> bool {
    sessions.get(&routes.receiver(session)).is_some_and(SendQueue::is_behind)
}

#[cfg(test)]
pub(crate) mod tests;
