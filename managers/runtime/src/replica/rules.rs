//! The replica of one manager, without I/O: applies the events of the strict mode to the state,
//! and decides whether the manager may act on it. States and commands travel as JSON.

use std::sync::Arc;
use std::time::{Duration, Instant};

use client::strict::{Event, Options};
use client::{Error, Member};
use serde::Serialize;

use super::heartbeat::{self, Heartbeats};
use super::{OldManager, Shared, Standing, State, common_rules};
use crate::planted;

/// Time for which a manager may act on its last snapshot during a flush. An ordinary flush takes
/// milliseconds, and must not make the status flap.
const FLUSH_GRACE: Duration = Duration::from_secs(1);

/// The options with which a manager joins its group.
#[must_use]
pub fn options<S: Shared>() -> Options {
    // Managers rebuild their state from the hosts, so the quorate partition always wins.
    Options::default().accept_new_histories().flush_timeout(S::FLUSH_TIMEOUT)
}

/// Encodes a command or a state for the group.
///
/// # Panics
/// If the value has no representation in JSON.
#[must_use]
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("it can be serialised")
}

/// A call of the strict mode that must precede its next event.
#[derive(Debug)]
pub enum Action {
    /// Send this state to the joining members.
    Give(Vec<u8>),
    /// Join again as a member without a state.
    DiscardState,
    /// Leave the group and drop this replica, which has not applied the view.
    Refuse(OldManager),
}

/// The state as the replica passes it to the main loop.
#[derive(Debug, Default)]
pub struct Snapshot<S> {
    pub(super) state: State<S>,
    /// The state includes everything that happened before the main loop had hung this many times.
    pub(super) confirmed: u64,
}

/// The state of one manager, and its standing in the group.
#[derive(Debug)]
pub struct Replica<S> {
    /// This manager in its group.
    me: Member,
    shared: S,
    standing: Standing,
    /// Version of the rules that all members of the view support.
    rules: u32,
    heartbeats: Heartbeats,
    /// See [`Snapshot::confirmed`].
    confirmed: u64,
    is_changed: bool,
    /// The last snapshot is [`Standing::Acting`].
    shows_acting: bool,
    /// End of the [`FLUSH_GRACE`] of the last snapshot.
    grace_end: Option<Instant>,
}

impl<S: Shared> Replica<S> {
    #[must_use]
    pub fn new(me: Member) -> Self {
        Self {
            me,
            shared: S::default(),
            standing: Standing::Outside,
            rules: 0,
            heartbeats: Heartbeats::default(),
            confirmed: 0,
            is_changed: false,
            shows_acting: false,
            grace_end: None,
        }
    }

    #[must_use]
    pub const fn shared(&self) -> &S {
        &self.shared
    }

    /// Whether the last snapshot is outdated.
    #[must_use]
    pub const fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// Outdates the last snapshot if a flush lasts, because commands are dropped during that time.
    /// The start of a flush is no event, so call this whenever the strict mode has run.
    pub fn check_flush(&mut self, now: Instant, is_open: bool) {
        let waits = self.shows_acting && !is_open;
        self.grace_end = waits.then_some(self.grace_end.unwrap_or(now + FLUSH_GRACE));
        self.is_changed |= self.grace_end.is_some_and(|end| end <= now);
    }

    /// When [`Replica::check_flush`] is due.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.grace_end.filter(|_| !self.is_changed)
    }

    /// Copies the state for the main loop. `is_open` is whether the strict mode can send now.
    pub fn snapshot(&mut self, is_open: bool) -> Snapshot<S> {
        self.is_changed = false;
        let mut shared = self.shared.clone();
        shared.show_unresponsive(self.heartbeats.unresponsive());
        let waits = self.standing == Standing::Acting && !is_open;
        let standing = if waits { Standing::Outside } else { self.standing };
        (self.shows_acting, self.grace_end) = (standing == Standing::Acting, None);
        Snapshot { state: State { shared: Arc::new(shared), standing }, confirmed: self.confirmed }
    }

    /// Applies an event. `is_left_out` is whether this member has missed a flush timeout.
    ///
    /// # Errors
    /// The state that another member has sent cannot be decoded.
    pub fn on_event(&mut self, event: &Event, is_left_out: bool) -> Result<Option<Action>, Error> {
        self.is_changed |= !matches!(event, Event::Message(..));
        match event {
            Event::Message(from, message) => self.on_message(*from, message),
            Event::View(view) => match OldManager::among::<S>(&view.members) {
                Some(old) => return Ok(Some(Action::Refuse(old))),
                None => self.on_view(&view.members),
            },
            Event::Wanted => return Ok(Some(Action::Give(encode(&self.shared)))),
            Event::State(state) => {
                let text = || format!("a state of {} bytes that cannot be decoded", state.len());
                self.shared = serde_json::from_slice(state).map_err(|_| Error::Protocol(text()))?;
                self.shared.on_rules(self.rules);
            }
            Event::Suspended if is_left_out => {
                self.standing = Standing::Outside;
                // The outdated state would continue if all other managers ended.
                let is_kept = planted!(LeftOutKeepsState);
                if S::HAS_HEARTBEAT && !is_kept {
                    self.shared = S::default();
                    return Ok(Some(Action::DiscardState));
                }
            }
            Event::Suspended => self.standing = Standing::Lost,
        }
        Ok(None)
    }

    fn on_message(&mut self, from: Member, message: &[u8]) {
        if let Some(hangs) = heartbeat::decode(message) {
            self.is_changed |= self.heartbeats.on_heartbeat(from, from == self.me);
            if from == self.me && hangs > self.confirmed {
                (self.confirmed, self.is_changed) = (hangs, true);
            }
            return;
        }
        self.is_changed = true;
        // Commands of a newer version that cannot be parsed are ignored.
        if let Ok(command) = serde_json::from_slice(message) {
            self.shared.on_command(from.node, command);
        }
    }

    fn on_view(&mut self, members: &[Member]) {
        self.standing = Standing::Acting;
        self.rules = common_rules(members.iter().map(|it| it.pid));
        if S::HAS_HEARTBEAT {
            self.heartbeats.on_view(members);
        }
        self.shared.on_rules(self.rules);
        self.shared.on_view(members.iter().map(|it| (it.node, it.pid)));
    }
}

#[cfg(test)]
mod tests {
    use client::strict::StrictView;
    use serde::Deserialize;

    use super::*;
    use crate::replica::announce;

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Empty;

    impl Shared for Empty {
        type Command = ();
        const RULES: u32 = 1;

        fn on_view(&mut self, _: impl Iterator<Item = (u32, u32)>) {}

        fn on_command(&mut self, _: u32, (): ()) {}
    }

    #[test]
    fn only_a_flush_that_lasts_changes_the_standing() {
        let (me, start) = (Member { node: 1, pid: announce(1, Empty::RULES) }, Instant::now());
        let view = Event::View(StrictView { members: vec![me], newcomers: Vec::new() });
        let mut replica = Replica::<Empty>::new(me);
        let mut step = |millis: u64, event: Option<&Event>| {
            if let Some(event) = event {
                replica.on_event(event, false).unwrap();
            }
            let is_open = event.is_some();
            replica.check_flush(start + Duration::from_millis(millis), is_open);
            let standing = replica.is_changed().then(|| replica.snapshot(is_open).state.standing);
            (standing, replica.deadline().map(|at| at.duration_since(start).as_millis()))
        };
        assert_eq!(step(0, Some(&view)), (Some(Standing::Acting), None));
        assert_eq!(step(100, None), (None, Some(1100)));
        assert_eq!(step(200, Some(&view)), (Some(Standing::Acting), None));
        assert_eq!(step(2000, None), (None, Some(3000)));
        assert_eq!(step(2999, None), (None, Some(3000)));
        assert_eq!(step(3000, None), (Some(Standing::Outside), None));
        assert_eq!(step(9000, None), (None, None));
        assert_eq!(step(9100, Some(&view)), (Some(Standing::Acting), None));
    }
}
