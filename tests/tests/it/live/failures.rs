//! Failure detection times: killed, leaving and disconnected nodes, and their return.

use std::time::{Duration, Instant};

use lab::{Lab, Setup, Watch};

use super::{THREE, figure};

fn three(setup: &Setup) -> Lab {
    let mut lab = Lab::new(setup);
    lab.start_all();
    lab
}

/// Times until the first two hosts were informed about the loss of the third.
fn noticed(watches: &mut [Watch], lost: Instant) -> Vec<Duration> {
    watches.iter_mut().map(|watch| watch.lost(2).saturating_duration_since(lost)).collect()
}

fn within(what: &str, times: &[Duration], bound: Duration, lab: &Lab) {
    figure(what, times);
    let logs = || -> String { (0..lab.len()).map(|host| lab.log(host)).collect() };
    assert!(
        times.iter().all(|time| *time < bound),
        "{what}: {times:?}, bound {bound:?}\n{}",
        logs()
    );
}

#[test]
#[ignore = "root"]
fn a_killed_daemon_is_detected_within_half_a_second_and_can_rejoin() {
    let mut lab = three(&Setup::new(THREE, 3));
    let mut watches = [0, 1].map(|host| lab.watch(host));
    let killed = lab.kill(2);
    let times = noticed(&mut watches, killed);
    within("kill -9 of one of three", &times, Duration::from_millis(500), &lab);
    lab.agree(&[0, 1]);
    let started = Instant::now();
    lab.start(2, &[]);
    let back = watches.each_mut().map(|watch| watch.members(&[0, 1, 2]).duration_since(started));
    figure("back after a kill, from its start", &back);
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn a_leaving_daemon_is_removed_within_100_ms() {
    let mut lab = three(&Setup::new(THREE, 3));
    let mut watches = [0, 1].map(|host| lab.watch(host));
    let asked = lab.terminate(2);
    let times = noticed(&mut watches, asked);
    let status = lab.ended(2);
    assert!(status.success(), "{status}\n{}", lab.log(2));
    within("SIGTERM of one of three", &times, Duration::from_millis(100), &lab);
    assert!(!lab.home(2).socket().exists(), "the daemon removes its socket");
}

#[test]
#[ignore = "root"]
fn a_cut_link_is_detected_within_the_token_timeout_and_can_heal() {
    let lab = three(&Setup::new(THREE, 3).token(1000));
    let mut watches = [0, 1].map(|host| lab.watch(host));
    let cut = lab.cut(2);
    let times = noticed(&mut watches, cut);
    within("cut link, token 1000 ms", &times, Duration::from_millis(1500), &lab);
    let healed = lab.heal(2);
    let back = watches.each_mut().map(|watch| watch.members(&[0, 1, 2]).duration_since(healed));
    figure("healed link, token 1000 ms", &back);
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn a_cut_link_is_detected_within_the_default_token_timeout() {
    let lab = three(&Setup::new(THREE, 3));
    let mut watches = [0, 1].map(|host| lab.watch(host));
    let cut = lab.cut(2);
    let times = noticed(&mut watches, cut);
    within("cut link, token 10000 ms", &times, Duration::from_millis(10_500), &lab);
}

#[test]
#[ignore = "root"]
fn failure_of_the_representative_is_detected_like_any_other() {
    let mut lab = three(&Setup::new(THREE, 3));
    let mut watches = [1, 2].map(|host| lab.watch(host));
    let killed = lab.kill(0);
    let times = watches.each_mut().map(|watch| watch.lost(0).duration_since(killed));
    within("kill -9 of the representative", &times, Duration::from_millis(500), &lab);
}

/// There are fewer ICMP errors for closed ports then, because the kernel limits them to one per
/// second.
#[test]
#[ignore = "root"]
fn a_second_crash_is_detected_within_the_token_timeout() {
    let mut lab = three(&Setup::new(THREE, 3));
    for _ in 0..2 {
        let mut watches = [0, 1].map(|host| lab.watch(host));
        let killed = lab.kill(2);
        let times = noticed(&mut watches, killed);
        within("kill -9, back, and at once again", &times, Duration::from_millis(10_500), &lab);
        lab.agree(&[0, 1]);
        lab.start(2, &[]);
        lab.agree(&[0, 1, 2]);
    }
}

#[test]
#[ignore = "root"]
fn an_idle_daemon_occupies_little_memory() {
    let lab = three(&Setup::new(THREE, 3));
    for host in 0..lab.len() {
        let resident = lab.resident(host);
        assert!(resident < 25 << 20, "{resident} bytes");
    }
}

#[test]
#[ignore = "root"]
fn a_ring_forms_with_small_and_jumbo_frames() {
    for mtu in [1280, 9000] {
        let setup = Setup { mtu, ..Setup::new(THREE, 3) };
        let _lab = three(&setup);
    }
}
