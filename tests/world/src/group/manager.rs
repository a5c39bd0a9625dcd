//! A manager as a member of its group. The core of `client::strict` and the rules of
//! `runtime::replica` make all decisions. Queues replace their sockets and threads.

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use client::GroupEvent;
use client::strict::Event;
use client::strict::core::{Action, Core, Input};
use runtime::replica::heartbeat::Pulse;
use runtime::replica::rules::{self as replica, Replica, Snapshot};
use runtime::replica::{Shared, Standing, State};

use super::{Observed, Session};
use crate::ring::Ring;

/// The start of the simulated time. The production code uses only differences to it.
static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);

fn instant(millis: u64) -> Instant {
    *EPOCH + Duration::from_millis(millis)
}

fn millis(at: Instant) -> u64 {
    u64::try_from(at.duration_since(*EPOCH).as_millis()).unwrap_or(u64::MAX)
}

pub(crate) struct Manager<S: Shared> {
    /// The state and the standing that the main loop has received last.
    pub(crate) copy: Arc<S>,
    pub(crate) standing: Standing,
    /// The manager has not processed the current state yet.
    pub(crate) changed: bool,
    /// A view was installed or suspended since the manager last checked.
    pub(crate) viewed: bool,
    pub(super) core: Core,
    pub(super) replica: Replica<S>,
    snapshot: Snapshot<S>,
    pulse: Pulse,
    /// The replica has the state of a view.
    has_state: bool,
    pub(super) session: Session,
    /// The members that the daemon has announced last. Empty outside of the group.
    pub(super) view: Vec<Session>,
    /// Notices that the process has not read yet.
    pub(super) inbox: VecDeque<Input>,
    /// Messages in transit, with their arrival times.
    pub(super) outbox: VecDeque<(u64, Vec<u8>)>,
    /// The last request to the daemon was to join the group, not to leave it.
    pub(super) is_joined: bool,
    /// The cluster daemon of the manager runs.
    pub(super) is_connected: bool,
    pub(super) hangs: bool,
    /// The process is connected, and neither it nor its host hangs.
    pub(super) is_running: bool,
}

impl<S: Shared> Manager<S> {
    pub(super) fn new(now: u64, session: Session) -> Self {
        Self {
            copy: Arc::default(),
            standing: Standing::Outside,
            changed: true,
            viewed: true,
            core: Core::new(session.member, false, replica::options::<S>()),
            replica: Replica::new(session.member),
            snapshot: Snapshot::default(),
            pulse: Pulse::new(instant(now)),
            has_state: false,
            session,
            view: Vec::new(),
            inbox: VecDeque::new(),
            outbox: VecDeque::new(),
            is_joined: true,
            is_connected: true,
            hangs: false,
            is_running: true,
        }
    }

    pub(super) fn is_on(&self, ring: &Ring) -> bool {
        self.is_connected && ring.members.contains(&self.session.member.node)
    }

    pub(super) fn disconnect(&mut self) {
        (self.is_connected, self.is_running, self.standing) = (false, false, Standing::Lost);
        self.outbox.clear();
    }

    /// Times of the next events. Ordinary heartbeats wait for some other event, which saves time.
    pub(super) fn event_times(&self) -> [Option<u64>; 4] {
        let heartbeat = self.pulse.doubts(&self.snapshot).then(|| millis(self.pulse.deadline()));
        let (flush, grace) = (self.core.flush_deadline(), self.replica.deadline());
        [self.outbox.front().map(|(at, _)| *at), flush.map(millis), grace.map(millis), heartbeat]
    }

    /// Sends a command or a heartbeat, unless there is no view.
    pub(super) fn send(&mut self, at: u64, payload: &[u8]) {
        if let Some(message) = self.core.message(payload).filter(|_| self.is_connected) {
            // Messages of one member keep their order.
            let last = self.outbox.back().map_or(0, |(at, _)| *at);
            self.outbox.push_back((at.max(last), message));
        }
    }

    /// Sends a message of the protocol. Commands that are not due yet are dropped, as if the
    /// replica thread had taken them from its queue between two views.
    fn post(&mut self, now: u64, message: Vec<u8>) {
        self.outbox.retain(|(at, _)| *at <= now);
        self.outbox.push_back((now, message));
    }

    /// Ends a hang in the worst order: the main loop gets the last state of the old view, before
    /// the replica has read that this view has ended.
    pub(super) fn resume(&mut self, now: u64, observed: &mut Observed) {
        (self.hangs, self.is_running) = (false, self.is_connected);
        let is_message = |it: &&Input| matches!(it, Input::Group(GroupEvent::Message(_)));
        let later = self.inbox.split_off(self.inbox.iter().take_while(is_message).count());
        self.read(now, observed);
        self.inbox.extend(later);
        self.wake(now);
        self.publish(now);
    }

    /// Runs the part of the main loop that detects hangs and sends heartbeats.
    pub(super) fn wake(&mut self, now: u64) {
        if !self.is_running {
            return;
        }
        let (has_hung, heartbeat) = self.pulse.on_wake(instant(now), &self.snapshot);
        if let Some(heartbeat) = heartbeat {
            self.send(now, &heartbeat);
        }
        if has_hung {
            self.update_copy();
        }
    }

    /// Passes a changed state to the main loop.
    pub(super) fn publish(&mut self, now: u64) {
        if !self.is_running {
            return;
        }
        self.replica.check_flush(instant(now), self.core.is_open());
        if self.replica.is_changed() {
            self.snapshot = self.replica.snapshot(self.core.is_open());
            self.update_copy();
        }
    }

    fn update_copy(&mut self) {
        let State { shared, standing } = self.pulse.state(&self.snapshot);
        (self.copy, self.standing, self.changed) = (shared, standing, true);
    }

    /// Runs the replica thread until no notice is left.
    pub(super) fn read(&mut self, now: u64, observed: &mut Observed) {
        if !self.is_running {
            return;
        }
        let time = instant(now);
        while let Some(input) = self.inbox.pop_front() {
            let actions = self.core.on_input(time, input).expect("all members are in strict mode");
            self.execute(now, actions, observed);
        }
        let actions = self.core.on_idle(time);
        self.execute(now, actions, observed);
    }

    fn execute(&mut self, now: u64, actions: Vec<Action>, observed: &mut Observed) {
        for action in actions {
            match action {
                Action::Emit(event) => self.on_event(now, &event, observed),
                Action::Send(message) => self.post(now, message),
                Action::Leave => {
                    self.is_joined = false;
                    self.outbox.clear();
                }
                Action::Join => self.is_joined = true,
                Action::TooLarge(_) => unreachable!("no member refuses a snapshot"),
            }
        }
    }

    fn on_event(&mut self, now: u64, event: &Event, observed: &mut Observed) {
        self.observe(event, observed);
        let action = self.replica.on_event(event, self.core.is_left_out());
        match action.expect("every manager decodes the state") {
            Some(replica::Action::Give(state)) => {
                let message = self.core.snapshot(&state);
                self.post(now, message.expect("the view is installed"));
            }
            Some(replica::Action::DiscardState) => {
                self.has_state = false;
                let actions = self.core.discard_state();
                self.execute(now, actions, observed);
            }
            Some(replica::Action::Refuse(_)) => unreachable!("all managers have the same rules"),
            None => {}
        }
    }

    fn observe(&mut self, event: &Event, observed: &mut Observed) {
        let me = self.session.member;
        self.viewed |= !matches!(event, Event::Message(..));
        match event {
            Event::View(view) => {
                let is_holder = !view.newcomers.contains(&me);
                observed.recreated |= is_holder && !self.has_state;
                self.has_state = is_holder;
                observed.has_new_view = true;
            }
            Event::State(_) => self.has_state = true,
            Event::Message(from, message) if *from == me => {
                observed.delivered.push((me.node, message.to_vec()));
            }
            Event::Message(..) | Event::Wanted | Event::Suspended => {}
        }
    }
}
