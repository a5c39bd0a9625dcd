//! Hosts that return in an old state, faults of the witness, and restarts.

mod data;
mod history;
mod pacemaker;
mod services;

use std::fs;
use std::time::{Duration, Instant};

use lab::Witnessed;
use runtime::control::Asker;
use runtime::witness::{Claim, Health, Reply, Request, VOTE, WitnessView};

use super::{REFUSED, is_quorate, losses, running, start_refused};
use crate::live::figure_of;

type Step<'a> = &'a dyn Fn(&mut Witnessed);

fn ask(site: &Witnessed, host: usize, request: &Request) -> Result<WitnessView, String> {
    let vote = Asker::open_until(site.lab.home(host).dir(), Some(Instant::now() + lab::TIMEOUT));
    match vote.and_then(|mut it| it.ask(request)).expect("the vote runs") {
        Reply::View(view) => Ok(view),
        Reply::Refused(why) => Err(why),
        Reply::Follow(_) => unreachable!("it is never sent"),
    }
}

/// The view after an access. A program that has just started makes none until it has the daemon.
fn probe(site: &Witnessed, host: usize) -> WitnessView {
    let end = Instant::now() + lab::TIMEOUT;
    loop {
        let view = ask(site, host, &Request::Probe).expect("root may probe");
        if !view.identities.is_empty() {
            return view;
        }
        assert!(Instant::now() < end, "{view:?}\n{}", site.logs());
        lab::await_write(site.lab.home(host).dir());
    }
}

fn accept_loss(site: &Witnessed, host: usize) -> Result<WitnessView, String> {
    ask(site, host, &Request::AcceptLoss { topic: VOTE.to_owned() })
}

/// Switches all nodes off without a takeover.
fn stop_all(site: &mut Witnessed, nodes: usize) {
    (0..nodes).for_each(|host| site.kill_vote(host));
    (0..nodes).for_each(|host| _ = site.lab.kill(host));
}

/// Checks that no member or vote changes for this time.
fn stays(site: &Witnessed, host: usize, seconds: u64) {
    let is_quiet = site.lab.watch(host).is_quiet(Duration::from_secs(seconds));
    assert!(is_quiet && is_quorate(site, host), "{}{}", site.logs(), site.lab.log(host));
}

#[test]
#[ignore = "root"]
fn after_all_were_off_only_a_current_host_starts_alone() {
    let mut site = running(2);
    for (first, other, name) in [(0, 1, "iscsi1"), (1, 0, "iscsi2")] {
        stop_all(&mut site, 2);
        site.start(first);
        site.until_current(&[first]);
        site.kill(first);
        start_refused(&mut site, other, name);
        site.start(first);
        site.until_current(&[0, 1]);
    }
}

#[test]
#[ignore = "root"]
fn wiped_and_restored_hosts_are_refused_until_the_loss_is_accepted() {
    let mut site = running(2);
    let state = site.lab.home(0).dir().join("lib/witness.json");
    for is_wiped in [true, false] {
        let backup = site.lab.written(0, &state, |it| !it.is_empty());
        (0..2).for_each(|_| drop(probe(&site, 0)));
        stop_all(&mut site, 2);
        let changed = if is_wiped { fs::remove_file(&state) } else { fs::write(&state, backup) };
        changed.expect("the test owns it");
        start_refused(&mut site, 0, "iscsi2 or the former host of iscsi1");
        assert!(accept_loss(&site, 0).is_ok_and(|view| view.votes), "{}", site.logs());
        site.until_current(&[0]);
        site.kill(0);
        start_refused(&mut site, 1, "iscsi1");
        site.start(0);
        site.until_current(&[0, 1]);
    }
}

#[test]
#[ignore = "root"]
fn a_consent_ends_if_the_witness_does_not_reply() {
    let mut site = running(2);
    site.kill(0);
    site.until_current(&[1]);
    site.kill(1);
    start_refused(&mut site, 0, "iscsi2");
    site.stop_server();
    assert!(accept_loss(&site, 0).is_err_and(|why| why.starts_with("the witness failed")));
    site.start_server();
    let view = probe(&site, 0);
    assert!(view.health == Health::Working && !view.votes && !is_quorate(&site, 0), "{view:?}");
}

#[test]
#[ignore = "root"]
fn no_fault_of_the_witness_stops_two_hosts() {
    let mut site = Witnessed::new(&Witnessed::conf(2, "", ""), 2);
    let survives_a_failure = |site: &Witnessed| {
        site.lab.connect(0).and_then(|mut it| it.what_if(&[])).expect("the daemon runs").any > 0
    };
    let (records, filler) = (site.file("records"), site.file("records/filler"));
    let (records, filler) = (records.display(), filler.display());
    let full = |it: &mut Witnessed| it.shell(2, &format!("! cat /dev/zero >{filler}"));
    let writable = |it: &mut Witnessed| it.shell(2, &format!("rm {filler}"));
    site.stop_server();
    site.shell(2, &format!("mount -t tmpfs -o size=256k small {records}"));
    site.start_server();
    (0..2).for_each(|host| site.start(host));
    site.until_current(&[0, 1]);
    let faults: [[Step<'_>; 2]; 4] = [
        [&|it| it.set_delay(Duration::from_secs(6)), &|it| it.set_delay(Duration::ZERO)],
        [&|it| _ = it.lab.cut(2), &|it| _ = it.lab.heal(2)],
        [&Witnessed::stop_server, &Witnessed::start_server],
        [&full, &writable],
    ];
    for [begin, end] in faults {
        begin(&mut site);
        for host in 0..2 {
            let view = probe(&site, host);
            assert!(matches!(view.health, Health::Unavailable(_)), "{view:?}");
        }
        // The reply to a probe can precede the withdrawal of the vote.
        site.lab.shows(&[0, 1], "no vote", |it| it.quorum.device == 0);
        assert!(!survives_a_failure(&site));
        end(&mut site);
        site.until_current(&[0, 1]);
        site.lab.shows(&[0], "the vote of both", |_| survives_a_failure(&site));
    }
    assert_eq!([0, 1].map(|host| losses(&site, host)), [0, 0]);
}

#[test]
#[ignore = "root"]
fn only_both_hosts_create_a_lost_record() {
    let mut site = running(2);
    site.empty_server();
    probe(&site, 0);
    site.until_current(&[0, 1]);
    assert_eq!(probe(&site, 1).recorded[VOTE].copies.len(), 2, "{}", site.logs());
    site.kill(0);
    site.until_current(&[1]);
    site.empty_server();
    assert!(probe(&site, 1).recorded.is_empty());
    stays(&site, 1, 3);
    assert_eq!(losses(&site, 1), 0);
    site.kill(1);
    site.start(1);
    site.until_logged(1, "have nothing newer, run here: cluster accept-loss");
    assert!(!is_quorate(&site, 1));
    site.start(0);
    site.until_current(&[0, 1]);
}

/// Follows the advice of the status on the first host. The second one is off.
fn continue_first_host(site: &mut Witnessed) {
    let command = "cluster accept-loss";
    probe(site, 0);
    let shown = site.lab.run(0, "cluster status --full").stdout;
    assert!(shown.contains(&format!("off for good: {command}")), "{shown}");
    let refused = site.lab.run(0, &format!("{command} 2>&1"));
    assert!(refused.code != Some(0) && refused.stdout.contains("--force"), "{refused:?}");
    site.shell(0, &format!("{command} --force"));
    let state = site.lab.home(0).dir().join("lib/witness.json");
    drop(site.lab.written(0, &state, |it| !it.contains("split")));
    site.kill(0);
    site.start(0);
    site.until_current(&[0]);
}

#[test]
#[ignore = "root"]
fn a_lone_host_creates_a_lost_record_with_consent() {
    let mut site = running(2);
    site.kill(1);
    site.until_current(&[0]);
    fs::remove_file(site.file("records/pair.record")).expect("the test owns it");
    continue_first_host(&mut site);
}

#[test]
#[ignore = "root"]
fn a_returning_host_causes_no_gap_while_the_witness_is_gone_or_empty() {
    let mut site = running(2);
    let faults: [[Step<'_>; 2]; 2] =
        [[&Witnessed::stop_server, &Witnessed::start_server], [&Witnessed::empty_server, &|_| {}]];
    for [begin, end] in faults {
        site.kill(1);
        site.until_current(&[0]);
        begin(&mut site);
        assert!(probe(&site, 0).votes, "{}", site.logs());
        site.start(1);
        site.lab.agree(&[0, 1]);
        end(&mut site);
        site.until_current(&[0, 1]);
        assert_eq!(losses(&site, 0), 0, "{}{}", site.logs(), site.lab.log(0));
    }
}

/// Checks that only the second host wins a partition.
fn second_host_wins(site: &Witnessed) {
    site.partition([&[0], &[1]]);
    site.until_current(&[1]);
    site.lab.agree(&[0]);
    assert!(!probe(site, 0).votes && !is_quorate(site, 0), "{}", site.logs());
}

#[test]
#[ignore = "root"]
fn a_host_that_reaches_an_empty_store_creates_no_second_record() {
    let mut site = running(2);
    site.divert(0);
    site.start_vote(0);
    site.until_logged(0, "reach the same store");
    let (topic, claim) = ("files/web".to_owned(), Claim { term: 1, copies: [(1, 1)].into() });
    ask(&site, 0, &Request::Claim { topic: topic.clone(), claim }).expect("root may claim");
    let forced = ask(&site, 0, &Request::AcceptLoss { topic });
    assert!(forced.is_err_and(|why| why.contains("no record of the vote")));
    assert!(!site.file("others/pair.record").exists(), "{}", site.logs());
    second_host_wins(&site);
}

/// The record as a bucket or a snapshot would keep it: without the line that reveals a copy.
fn snapshot(site: &Witnessed) -> String {
    let text = fs::read_to_string(site.file("records/pair.record")).expect("the test owns it");
    text.split("\n#file ").next().unwrap_or_default().to_owned()
}

/// Routes new connections of the first host to a snapshot of the server.
fn divert_to_copy(site: &mut Witnessed) {
    fs::create_dir(site.file("others")).expect("the test owns it");
    fs::copy(site.file("records/.key"), site.file("others/.key")).expect("the test owns it");
    fs::write(site.file("others/pair.record"), snapshot(site)).expect("the test owns it");
    site.divert(0);
}

#[test]
#[ignore = "root"]
fn hosts_that_start_together_notice_a_copy_and_recover_in_one_store() {
    let mut site = running(2);
    (0..2).for_each(|host| site.kill_vote(host));
    divert_to_copy(&mut site);
    // Both hosts write the same generation before either announces it.
    site.set_delay(Duration::from_secs(1));
    (0..2).for_each(|host| site.start_vote(host));
    let end = Instant::now() + Duration::from_secs(120);
    // A probe would put one store ahead.
    while !(0..2).any(|host| site.log(host).contains("different stores")) {
        assert!(Instant::now() < end, "{}", site.logs());
        let _ = site.lab.watch(0).is_quiet(Duration::from_secs(1));
    }
    site.set_delay(Duration::ZERO);
    site.partition([&[0], &[1]]);
    (0..2).for_each(|host| site.lab.agree(&[host]));
    assert!(!(0..2).all(|host| probe(&site, host).votes), "{}", site.logs());
    site.undivert(0);
    site.start_vote(0);
    site.join();
    site.until_current(&[0, 1]);
}

#[test]
#[ignore = "root"]
fn a_host_that_reaches_a_copy_of_the_store_withdraws_its_vote() {
    let mut site = running(2);
    site.kill_vote(0);
    divert_to_copy(&mut site);
    // The first store stays ahead, so only the first host finds an older record.
    (0..10).for_each(|_| drop(probe(&site, 1)));
    site.start_vote(0);
    let (end, dir) = (Instant::now() + lab::TIMEOUT, site.lab.home(0).dir());
    while !site.log(0).contains("different stores") {
        assert!(Instant::now() < end, "{}", site.logs());
        drop(probe(&site, 1));
        // The vote may not listen yet.
        let vote = Asker::open_until(dir, Some(end));
        drop(vote.and_then(|mut it| it.ask(&Request::Probe)));
    }
    let advice = "are off for good, run here: cluster accept-loss";
    site.until_logged(0, advice);
    let path = site.file("others/pair.record");
    let copy = fs::read_to_string(&path).expect("the test owns it");
    second_host_wins(&site);
    // A reboot after fencing keeps the split.
    let state = site.lab.home(0).dir().join("lib/witness.json");
    drop(site.lab.written(0, &state, |it| it.contains("split")));
    site.kill(0);
    site.start(0);
    site.until_logged(0, advice);
    assert!(probe(&site, 0).health == Health::Split(2) && !is_quorate(&site, 0));
    assert_eq!(fs::read_to_string(path).expect("the test owns it"), copy);
    site.kill(1);
    site.join();
    continue_first_host(&mut site);
}

#[test]
#[ignore = "root"]
fn a_restart_of_the_vote_does_not_cost_the_last_host_its_quorum() {
    let conf = Witnessed::conf(2, "", "<totem token=\"4000\"/>");
    let mut site = Witnessed::running(&conf, 2);
    site.kill(0);
    site.until_current(&[1]);
    site.stop_server();
    for stop in [Witnessed::stop_vote, Witnessed::kill_vote] {
        stop(&mut site, 1);
        site.start_vote(1);
        stays(&site, 1, 5);
    }
    assert_eq!(losses(&site, 1), 0, "{}", site.lab.log(1));
    // The vote outlives the daemon, but its grant does not.
    site.lab.kill(1);
    site.lab.start(1, &[]);
    site.lab.agree(&[1]);
    assert!(!probe(&site, 1).votes && !is_quorate(&site, 1));
    site.start_server();
    site.until_current(&[1]);
    site.kill_vote(1);
    site.lab.logged(1, "quorum lost");
}

#[test]
#[ignore = "root"]
fn the_record_follows_an_agreed_key_when_a_node_is_dropped() {
    let conf = Witnessed::conf(3, "", "<totem token=\"2000\"/>").replace(" keyfile=\"@KEY@\"", "");
    let mut site = Witnessed::running(&conf, 3);
    site.kill(2);
    site.until_current(&[0, 1]);
    let edit = "sed -i -e /iscsi3/d -e 's/config_version=.1./config_version=\"2\"/' $CLUSTER_CONF";
    site.shell(0, &format!("{edit} && cman_tool version -r"));
    site.lab.wait_for_version(&[0, 1], 2);
    site.lab.await_key(&[0, 1]);
    // The vote reads the keys a moment after the daemon.
    stays(&site, 0, 1);
    assert!([0, 1].into_iter().all(|host| probe(&site, host).is_key_current), "{}", site.logs());
    site.kill(0);
    site.until_current(&[1]);
    site.start(2);
    site.lab.agree(&[2]);
    let view = probe(&site, 2);
    assert!(view.health == Health::Foreign && !is_quorate(&site, 2), "{view:?}");
}

#[test]
#[ignore = "root"]
fn the_record_follows_a_rotation_of_the_key_while_a_host_is_away() {
    let mut site = running(2);
    site.kill(1);
    site.until_current(&[0]);
    let [old, new] = ["key", "next"].map(|it| site.file(it).display().to_string());
    site.shell(0, &format!("umask 077; head -c 128 /dev/urandom >{new}"));
    let file = site.lab.home(0).config().to_owned();
    let first = fs::read_to_string(&file).expect("the test owns it");
    let steps = [format!("{old}\" next_keyfile=\"{new}"), new];
    for (version, key) in (2..).zip(steps) {
        let text =
            first.replace("version=\"1", &format!("version=\"{version}")).replace(&old, &key);
        fs::write(&file, text).expect("the test owns it");
        site.shell(0, "cman_tool version -r");
    }
    // The vote reads the keys a moment after the daemon.
    stays(&site, 0, 1);
    assert!(probe(&site, 0).is_key_current);
    site.kill(0);
    site.start(1);
    site.lab.agree(&[1]);
    let view = probe(&site, 1);
    assert!(view.health == Health::Foreign && !is_quorate(&site, 1), "{view:?}");
    site.kill(1);
    fs::copy(&file, site.lab.home(1).config()).expect("the test owns it");
    start_refused(&mut site, 1, "iscsi1");
    site.start(0);
    site.until_current(&[0, 1]);
}

#[test]
#[ignore = "root"]
fn one_half_of_four_nodes_wins() {
    let mut site = running(4);
    let before = [0, 1, 2, 3].map(|host| losses(&site, host));
    site.partition([&[0, 1], &[2, 3]]);
    site.lab.agree(&[0, 1]);
    site.lab.agree(&[2, 3]);
    let (won, lost) = if is_quorate(&site, 0) { ([0, 1], [2, 3]) } else { ([2, 3], [0, 1]) };
    site.until_current(&won);
    assert!(won.iter().all(|host| losses(&site, *host) == before[*host]), "{}", site.logs());
    lost.iter().for_each(|host| site.until_logged(*host, REFUSED));
    assert!(!lost.iter().any(|host| is_quorate(&site, *host)));
    site.kill(won[0]);
    site.until_logged(won[1], "no quorum even with its vote");
    site.join();
    site.start(won[0]);
    site.until_current(&[0, 1, 2, 3]);
    site.stop_server();
    site.kill(3);
    site.lab.agree(&[0, 1, 2]);
    assert!(is_quorate(&site, 0), "three nodes need no witness");
}

#[test]
#[ignore = "root"]
fn a_healthy_node_sends_two_requests_a_minute() {
    let site = running(2);
    // A probe restarts the timer of its node. If both wrote at once, one would have to repeat it.
    for host in 0..2 {
        stays(&site, 0, 10);
        drop(probe(&site, host));
    }
    let before = site.requests();
    stays(&site, 0, 90);
    let requests = site.requests() - before;
    figure_of("requests of two healthy nodes in 90 s", &requests.to_string());
    assert_eq!(requests, 4);
}
