//! Duplicate node ids and clock errors: another cluster with the same name, nodes with another key,
//! and a host whose clock was set back.

use std::fs;
use std::time::{Duration, Instant, SystemTime};

use client::{Change, Connection};
use lab::{Lab, Setup};

use super::cman::succeed;
use super::{THREE, figure};

/// Another cluster with the same name, also without a key.
const NAMESAKE: &str = r#"<cluster name="iscsicluster" config_version="9"><clusternodes>
<clusternode name="iscsi4" nodeid="1"/><clusternode name="iscsi5" nodeid="2"/>
</clusternodes></cluster>"#;

fn conf(lab: &Lab, host: usize, text: &str) {
    fs::write(lab.home(host).config(), text).expect("the directory is writable");
}

#[test]
#[ignore = "root"]
fn another_cluster_with_the_same_name_takes_no_members() {
    // Each cluster lacks a node. With an agreed key, it could not even read the other's packets.
    let absent = r#"<clusternode name="iscsi6" nodeid="6" votes="0"/></clusternodes>"#;
    let [own, namesake] = [THREE, NAMESAKE].map(|text| text.replace("</clusternodes>", absent));
    let mut lab = Lab::new(&Setup::new(&own, 6));
    [3, 4].into_iter().for_each(|host| conf(&lab, host, &namesake));
    [0, 1, 2].into_iter().for_each(|host| lab.start(host, &[]));
    lab.agree(&[0, 1, 2]);
    let mut watches: Vec<Connection> = Vec::new();
    for host in [0, 1] {
        let mut watch = lab.connect(host).expect("the daemon runs");
        watch.watch(true).expect("every user may");
        watches.push(watch);
    }
    [3, 4].into_iter().for_each(|host| lab.start(host, &[]));
    let advice = "of iscsicluster: another cluster of that name? Set a keyfile";
    for host in [0, 2] {
        lab.logged(host, &format!("192.168.10.14 also claims to be node 1 {advice}"));
        lab.logged(host, &format!("192.168.10.15 also claims to be node 2 {advice}"));
    }
    lab.logged(3, &format!("192.168.10.11 also claims to be node 1 {advice}"));
    // A restarted node joins its own cluster again, not the other one.
    lab.kill(2);
    lab.agree(&[0, 1]);
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
    for host in [3, 4] {
        lab.terminate(host);
        lab.ended(host);
    }
    lab.agree(&[0, 1, 2]);
    for watch in &mut watches {
        while let Some(change) = watch.change(Some(Instant::now())).expect("the daemon runs") {
            assert!(!matches!(&change, Change::Quorum(it) if !it.quorate), "{change:?}");
        }
    }
}

#[test]
#[ignore = "root"]
fn a_node_without_files_rejoins_after_its_clock_was_set_back() {
    // An agreed key would be lost with the files.
    let text = THREE.replace("<cman/>", r#"<cman/><totem key="0123456789abcdef"/>"#);
    let mut lab = Lab::new(&Setup::new(&text, 3));
    let files = lab.home(2).dir().join("lib");
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("it is later");
    let ahead = (now + Duration::from_secs(3600)).as_nanos();
    fs::create_dir_all(&files).expect("the directory is writable");
    // The file that a daemon writes when it starts with such a clock.
    fs::write(files.join("boot"), format!("{ahead}\n")).expect("the directory is writable");
    lab.start_all();
    lab.kill(2);
    lab.agree(&[0, 1]);
    fs::remove_dir_all(&files).expect("the directory is writable");
    let mut watch = lab.watch(0);
    let started = Instant::now();
    lab.start(2, &[]);
    let back = watch.members(&[0, 1, 2]).duration_since(started);
    lab.agree(&[0, 1, 2]);
    lab.logged(2, "joining them as a restarted node");
    // The node may join before both members have ignored enough of its packets.
    let ignored =
        "node 3 (iscsi3) at 192.168.10.13 sends packets older than those already received";
    assert!((0..2).any(|host| lab.whole_log(host).contains(ignored)), "{}", lab.log(0));
    figure("back with a clock that went back an hour", &[back]);
    assert!(back < Duration::from_secs(15), "{back:?}");
}

#[test]
#[ignore = "root"]
fn foreign_packets_are_logged_once_and_counted() {
    let address = r#"<cman keyfile="KEY"><multicast addr="239.1.2.3"/></cman>"#;
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    let keys = [1_u8, 2].map(|byte| {
        let key = lab.scratch().join(format!("key{byte}"));
        fs::write(&key, [byte; 128]).expect("the directory is writable");
        key.display().to_string()
    });
    let text = |key: &str, name: &str| {
        let text = THREE.replace("<cman/>", &address.replace("KEY", key));
        text.replace("iscsicluster", name)
    };
    conf(&lab, 0, &text(&keys[0], "iscsicluster"));
    conf(&lab, 1, &text(&keys[1], "iscsicluster"));
    conf(&lab, 2, &text(&keys[0], "another"));
    (0..3).for_each(|host| lab.start(host, &[]));
    let lines = [
        "packets with another key come from 192.168.10.12 and are ignored",
        "packets of another cluster come from 192.168.10.13 and are ignored",
    ];
    lines.iter().for_each(|line| lab.logged(0, line));
    let many = "cman_tool status | grep -qE '^Foreign packets: [0-9]{2,} ignored'";
    succeed(&lab, 0, &format!("until {many}; do read x < /dev/null; done"));
    let log = lab.whole_log(0);
    for line in lines {
        assert_eq!(log.matches(line).count(), 1, "{log}");
    }
}
