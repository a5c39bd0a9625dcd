//! Earlier states return beside the witness: of its store, of a host, or of the configuration.

use std::fs;
use std::time::{Duration, Instant};

use lab::{TIMEOUT, Witnessed, await_write};

use super::{is_quorate, losses, probe, running, snapshot, start_refused, stays, stop_all};

const NO_RECORD: &str = "have nothing newer, run here: cluster accept-loss";

/// Waits until the first line of a record on the server has a property.
fn until_record(site: &Witnessed, name: &str, holds: impl Fn(&str) -> bool) {
    let (end, path) = (Instant::now() + TIMEOUT, site.file(&format!("records/{name}.record")));
    loop {
        let text = fs::read_to_string(&path).unwrap_or_default();
        if text.lines().next().is_some_and(&holds) {
            return;
        }
        assert!(Instant::now() < end, "{text}{}", site.logs());
        await_write(&site.file("records"));
    }
}

/// Activates version 2, which this script of `sed` makes.
fn change(site: &Witnessed, script: &str) {
    let edit = format!("sed -i -e '{script}' -e 's/config_version=.1./config_version=\"2\"/'");
    site.shell(0, &format!("{edit} $CLUSTER_CONF && cman_tool version -r"));
    site.lab.wait_for_version(&[0, 1], 2);
}

#[test]
#[ignore = "root"]
fn a_restored_server_gives_no_vote() {
    let mut site = running(2);
    let [records, backup] = ["records", "backup"].map(|it| site.file(it).display().to_string());
    site.shell(2, &format!("mkdir {backup} && cp -a {records}/pair.record {backup}"));
    site.kill(1);
    site.until_current(&[0]);
    site.kill(0);
    site.stop_server();
    site.shell(2, &format!("cp -a {backup}/pair.record {records}"));
    site.start_server();
    site.start(1);
    site.until_logged(1, NO_RECORD);
    assert!(!is_quorate(&site, 1));
    site.start(0);
    site.until_current(&[0, 1]);
}

#[test]
#[ignore = "root"]
fn a_lone_host_repairs_a_store_that_has_gone_back() {
    let mut site = running(2);
    let earlier = snapshot(&site);
    site.kill(0);
    site.until_current(&[1]);
    site.partition([&[0], &[1]]);
    let (start, new) = (Instant::now(), site.file("earlier"));
    fs::write(&new, &earlier).expect("the test owns it");
    fs::rename(new, site.file("records/pair.record")).expect("the test owns it");
    until_record(&site, "pair", |it| !earlier.starts_with(it));
    assert!(start.elapsed() < Duration::from_secs(30), "it has waited for the probe");
    start_refused(&mut site, 0, "iscsi2");
    assert_eq!(losses(&site, 1), 0);
}

#[test]
#[ignore = "root"]
fn a_host_with_restored_files_is_refused() {
    let mut site = running(2);
    stop_all(&mut site, 2);
    let state = site.lab.home(0).dir().join("lib/witness.json");
    site.shell(0, &format!("cp -a {0} {0}.copy && mv {0}.copy {0}", state.display()));
    start_refused(&mut site, 0, "iscsi2 or the former host of iscsi1");
}

#[test]
#[ignore = "root"]
fn the_former_witness_gives_no_vote_after_a_move() {
    let mut site = running(2);
    let conf = fs::read(site.lab.home(1).config()).expect("the test owns it");
    change(&site, "s,/pair,/new,");
    until_record(&site, "pair", |it| !it.contains("\"vote\""));
    until_record(&site, "new", |it| it.contains("\"vote\""));
    site.until_current(&[0, 1]);
    stop_all(&mut site, 2);
    fs::write(site.lab.home(1).config(), conf).expect("the test owns it");
    site.start(1);
    site.until_logged(1, NO_RECORD);
    assert!(!is_quorate(&site, 1));
}

#[test]
#[ignore = "root"]
fn another_address_of_the_same_store_keeps_the_record() {
    let mut site = running(2);
    site.relay(5407, 15406);
    change(&site, "s,:5406/,:5407/,");
    for host in 0..2 {
        site.lab.until_logged(host, "cluster-witness.log", "the former witness");
    }
    site.until_current(&[0, 1]);
    let creations = |host| site.log(host).split("5407").skip(1).any(|it| it.contains("no record"));
    assert!(!(0..2).any(creations), "{}", site.logs());
}

#[test]
#[ignore = "root"]
fn a_host_that_cannot_store_the_configuration_is_not_current() {
    let mut site = running(2);
    // As in a container.
    site.shell(1, "mount --bind $CLUSTER_CONF $CLUSTER_CONF");
    change(&site, "");
    site.until_logged(1, "Make cluster.conf and its directory writable");
    let shown = site.lab.run(0, "cluster status --full").stdout;
    assert!(shown.contains("does not list iscsi2 as current"), "{shown}");
    stop_all(&mut site, 2);
    start_refused(&mut site, 1, "iscsi1");
}

#[test]
#[ignore = "root"]
fn the_last_current_host_survives_the_loss_of_its_ring_sequence() {
    let mut site = running(2);
    site.kill(0);
    site.until_current(&[1]);
    site.kill(1);
    site.shell(1, &format!("rm {}/lib/ringid_*", site.lab.home(1).dir().display()));
    site.start(1);
    site.until_current(&[1]);
}

#[test]
#[ignore = "root"]
fn a_host_that_is_cut_off_soon_reports_no_quorum() {
    let site = running(2);
    site.lab.cut(0);
    site.until_current(&[1]);
    let won = Instant::now();
    site.lab.shows(&[0], "no quorum", |it| !it.quorum.quorate);
    assert!(won.elapsed() < Duration::from_secs(15), "{:?}", won.elapsed());
}

#[test]
#[ignore = "root"]
fn a_crashed_daemon_causes_no_gap_while_the_witness_is_gone() {
    let mut site = Witnessed::running(&Witnessed::conf(2, "", "<totem token=\"20000\"/>"), 2);
    site.stop_server();
    // The vote is withdrawn only after the first crash.
    for _ in 0..2 {
        site.lab.kill(1);
        site.lab.start(1, &[]);
        site.lab.agree(&[0, 1]);
        site.lab.shows(&[0, 1], "a quorum", |it| it.quorum.quorate);
        drop(probe(&site, 0));
        site.lab.shows(&[0, 1], "no vote", |it| it.quorum.device == 0);
        stays(&site, 0, 1);
    }
    assert_eq!(losses(&site, 0), 0, "{}{}", site.logs(), site.lab.log(0));
}

/// Waits until the register of a host is current.
fn until_register(site: &Witnessed, host: usize) {
    let (end, mut daemon) = (Instant::now() + TIMEOUT, site.lab.connect(host).expect("it runs"));
    let mut view = daemon.register("").expect("the daemon runs");
    while !view.is_current() {
        assert!(Instant::now() < end, "{view:?}\n{}{}", site.logs(), site.lab.log(host));
        daemon.found_register().expect("root may ask");
        view = daemon.next_register("", view.serial).expect("the daemon runs");
    }
}

/// Waits until the list of the register has this number of copies.
fn until_listed(site: &Witnessed, count: usize) {
    until_record(site, "pair", |line| {
        let record: serde_json::Value = serde_json::from_str(line).expect("it is JSON");
        let mut topics = record["topics"].as_object().into_iter().flatten();
        let list = topics.find(|it| it.0.starts_with("#register/"));
        list.and_then(|it| it.1["copies"].as_object()).is_some_and(|it| it.len() == count)
    });
}

#[test]
#[ignore = "root"]
fn half_of_the_register_continues_with_the_witness_also_after_its_loss() {
    let mut site = running(2);
    for (lost, survivor) in [(0, 1), (1, 0)] {
        (0..2).for_each(|host| until_register(&site, host));
        until_listed(&site, 2);
        site.empty_server();
        (0..2).for_each(|host| drop(probe(&site, host)));
        until_listed(&site, 2);
        for host in 0..2 {
            until_register(&site, host);
        }
        site.until_current(&[0, 1]);
        site.kill(lost);
        site.until_current(&[survivor]);
        until_register(&site, survivor);
        until_listed(&site, 1);
        site.start(lost);
        site.until_current(&[0, 1]);
    }
}
