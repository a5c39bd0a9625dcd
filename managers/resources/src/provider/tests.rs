use super::*;

/// A provider that moves the address three seconds after a claim.
#[derive(Default)]
struct World {
    schedule: Schedule,
    now: Duration,
    /// The time from which the address is ours.
    ours_at: Option<Duration>,
    is_down: bool,
    claims: u32,
    polls: u32,
}

impl World {
    fn claim(&mut self) {
        if self.schedule.is_claim_due(self.now) {
            self.claims += 1;
            let result = if self.is_down { Err("failed".to_owned()) } else { Ok(()) };
            let moved = result.is_ok().then_some(self.now + Duration::from_secs(3));
            self.ours_at = self.ours_at.or(moved);
            self.schedule.on_claim(self.now, result);
        }
    }

    /// Runs for this many seconds, and returns the different states.
    fn run(&mut self, seconds: u64) -> Vec<Routing> {
        let (end, mut states) = (self.now + Duration::from_secs(seconds), Vec::new());
        (self.claims, self.polls) = (0, 0);
        while self.now < end {
            if self.now.is_zero() {
                self.claim();
            }
            self.polls += 1;
            let reply = match self.ours_at.filter(|at| *at <= self.now) {
                _ if self.is_down => Reply::None("failed".to_owned()),
                Some(_) => Reply::Ours,
                None => Reply::Elsewhere,
            };
            let (state, delay) = self.schedule.on_reply(self.now, reply);
            states.push(state);
            self.claim();
            self.now += delay;
        }
        states.dedup_by_key(|it| std::mem::discriminant(it));
        states
    }
}

#[test]
fn one_claim_is_followed_by_a_poll_every_five_seconds() {
    let mut world = World::default();
    assert_eq!(world.run(4), [Routing::Claiming, Routing::Confirmed]);
    assert_eq!(world.claims, 1);
    assert_eq!(world.run(3600), [Routing::Confirmed]);
    assert_eq!((world.claims, world.polls), (0, 720));
}

#[test]
fn a_late_call_of_the_old_owner_is_reported_and_corrected_at_once() {
    let mut world = World::default();
    world.run(60);
    world.ours_at = None;
    let lost = world.now;
    assert!(matches!(world.run(10)[..], [Routing::Missing(_), Routing::Confirmed]));
    assert_eq!((world.claims, world.ours_at), (1, Some(lost + Duration::from_secs(3))));
}

#[test]
fn an_api_that_fails_gets_fewer_requests_than_one_that_works() {
    let mut world = World::default();
    world.run(60);
    world.is_down = true;
    assert!(matches!(world.run(3600)[..], [Routing::Unconfirmed(_)]));
    assert!(world.claims + world.polls < 260, "{} and {}", world.claims, world.polls);
    world.is_down = false;
    assert_eq!(world.run(1), [Routing::Confirmed]);
}

#[test]
fn an_address_that_was_not_ours_at_the_last_answer_stays_missing_without_one() {
    let mut world = World { is_down: true, ..World::default() };
    assert_eq!(world.run(30), [Routing::Claiming]);
    assert_eq!(world.now, SETTLE_TIME);
    let why = "claimed failed, and claim failed".to_owned();
    assert_eq!(world.run(600), [Routing::Missing(why)]);
    world.is_down = false;
    assert_eq!(world.run(40).last(), Some(&Routing::Confirmed));
    world.ours_at = None;
    world.run(1);
    world.is_down = true;
    assert!(matches!(world.run(600)[..], [Routing::Missing(_)]));
}
