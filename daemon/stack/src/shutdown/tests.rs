use super::super::effect::Effect;
use super::*;

const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
const ASKER: SessionId = SessionId(1);
const ONE: SessionId = SessionId(2);
const OTHER: SessionId = SessionId(3);
const PLAIN: Leave = Leave { remove: false, force: false };
const FORCE: Leave = Leave { remove: false, force: true };

/// A shutdown request, and its effects.
struct Harness {
    shutdown: Shutdown,
    outbox: Outbox,
}

impl Harness {
    fn new() -> Self {
        let mut harness =
            Self { shutdown: Shutdown::new(REPLY_TIMEOUT), outbox: Outbox::default() };
        for session in [ONE, OTHER] {
            harness.outbox.watch(session, true);
            harness.shutdown.register(session, true);
        }
        harness
    }

    fn ask(&mut self, number: u64, leave: Leave) -> Option<Agreed> {
        let request = request(number);
        self.shutdown.begin(Instant::ORIGIN, request, leave, &mut self.outbox)
    }

    fn answer(&mut self, session: SessionId, agrees: bool) -> Option<Agreed> {
        self.shutdown.answer(session, agrees, &mut self.outbox)
    }

    /// Sessions that were asked for their consent, and the error replies to requests.
    fn effects(&mut self) -> (Vec<SessionId>, Vec<(u64, Refusal)>) {
        let (mut asked, mut refused) = (Vec::new(), Vec::new());
        while let Some(effect) = self.outbox.poll() {
            match effect {
                Effect::Notify { to, notice: Notice::TryShutdown(_) } => asked.push(to),
                Effect::Reply { to, reply: Reply::Refused(why) } => refused.push((to.number, why)),
                Effect::Reply { .. }
                | Effect::Notify { .. }
                | Effect::NotifyAll { .. }
                | Effect::Send { .. }
                | Effect::Store(_)
                | Effect::Report(_)
                | Effect::File(_)
                | Effect::StoreQuorum(_)
                | Effect::Debug(_)
                | Effect::Key(_)
                | Effect::Admit(_)
                | Effect::Exit(_)
                | Effect::Wait(_) => panic!("{effect:?}"),
            }
        }
        (asked, refused)
    }
}

fn request(number: u64) -> RequestId {
    RequestId { session: ASKER, number }
}

#[test]
fn a_shutdown_without_registered_clients_starts_at_once() {
    let mut harness = Harness { shutdown: Shutdown::new(REPLY_TIMEOUT), outbox: Outbox::default() };
    assert_eq!(harness.ask(7, PLAIN), Some((request(7), PLAIN)));
    assert!(!harness.shutdown.is_under_way());
}

#[test]
fn all_clients_must_agree_to_a_shutdown() {
    let mut harness = Harness::new();
    assert_eq!(harness.ask(7, PLAIN), None);
    assert!(harness.shutdown.is_under_way());
    assert_eq!(harness.effects(), (vec![ONE, OTHER], vec![]));
    assert_eq!(harness.answer(ONE, true), None);
    assert_eq!(harness.answer(ONE, true), None, "a second answer is ignored");
    assert_eq!(harness.answer(OTHER, true), Some((request(7), PLAIN)));
    assert_eq!(harness.answer(OTHER, false), None, "too late");
}

#[test]
fn a_single_objection_prevents_the_shutdown() {
    let mut harness = Harness::new();
    harness.ask(7, PLAIN);
    harness.effects();
    assert_eq!(harness.answer(OTHER, false), None);
    assert_eq!(harness.effects(), (vec![], vec![(7, Refusal::Busy)]));
    assert!(!harness.shutdown.is_under_way());
    assert_eq!(harness.shutdown.deadline(), None);
    harness.ask(8, PLAIN);
    assert!(harness.shutdown.is_under_way(), "a new question is possible");
}

#[test]
fn a_disconnected_client_counts_as_agreeing() {
    let mut harness = Harness::new();
    harness.ask(7, PLAIN);
    assert_eq!(harness.shutdown.remove_session(ONE, &mut harness.outbox), None);
    assert_eq!(
        harness.shutdown.remove_session(OTHER, &mut harness.outbox),
        Some((request(7), PLAIN))
    );
    assert_eq!(harness.ask(8, PLAIN), Some((request(8), PLAIN)), "no registered clients");
}

#[test]
fn a_timeout_counts_as_an_objection() {
    let mut harness = Harness::new();
    harness.ask(7, PLAIN);
    harness.effects();
    harness.answer(ONE, true);
    let end = Instant::ORIGIN + REPLY_TIMEOUT;
    assert_eq!(harness.shutdown.deadline(), Some(end));
    let before = Instant::ORIGIN + (REPLY_TIMEOUT - Duration::from_nanos(1));
    assert_eq!(harness.shutdown.on_time(before, &mut harness.outbox), None);
    assert!(harness.shutdown.is_under_way());
    assert_eq!(harness.shutdown.on_time(end, &mut harness.outbox), None);
    assert_eq!(harness.effects(), (vec![], vec![(7, Refusal::Busy)]));
}

#[test]
fn a_forced_shutdown_overrules_objections_and_timeouts() {
    let mut harness = Harness::new();
    assert_eq!(harness.ask(7, FORCE), None, "clients have time to prepare");
    assert_eq!(harness.answer(ONE, false), None);
    assert_eq!(harness.answer(OTHER, false), Some((request(7), FORCE)));
    harness.ask(8, FORCE);
    let end = Instant::ORIGIN + REPLY_TIMEOUT;
    assert_eq!(harness.shutdown.on_time(end, &mut harness.outbox), Some((request(8), FORCE)));
}

#[test]
fn a_concurrent_shutdown_request_is_refused() {
    let mut harness = Harness::new();
    harness.ask(7, PLAIN);
    harness.ask(8, FORCE);
    assert_eq!(harness.effects(), (vec![ONE, OTHER], vec![(8, Refusal::Already)]));
    harness.shutdown.give_up(&mut harness.outbox);
    assert_eq!(harness.effects(), (vec![], vec![(7, Refusal::Leaving)]));
}

#[test]
fn the_requester_of_a_shutdown_is_not_asked() {
    let mut harness = Harness::new();
    harness.shutdown.register(ASKER, true);
    harness.shutdown.register(OTHER, false);
    assert_eq!(harness.ask(7, PLAIN), None);
    assert_eq!(harness.answer(ONE, true), Some((request(7), PLAIN)));
}

#[test]
fn a_registered_client_is_asked_even_without_watching() {
    let mut harness = Harness::new();
    let quiet = SessionId(9);
    harness.shutdown.register(quiet, true);
    harness.shutdown.register(ASKER, true);
    harness.ask(7, PLAIN);
    assert_eq!(harness.effects().0, vec![ONE, OTHER, quiet], "the requester does not watch");
}
