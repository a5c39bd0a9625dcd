//! Configuration changes with `cman_tool version -r`: distribution times, refused changes, nodes
//! that were down, and key rotation.

use std::fs;
use std::time::{Duration, Instant};

use client::Change;
use lab::{Lab, Setup};

use super::{LISTING1, THREE, figure};

/// Replaces the configuration file of a host.
fn edit(lab: &Lab, host: usize, text: &str) {
    fs::write(lab.home(host).dir().join("cluster.conf"), text).expect("the directory is writable");
}

fn conf(lab: &Lab, host: usize) -> String {
    fs::read_to_string(lab.home(host).dir().join("cluster.conf")).expect("it exists")
}

/// A configuration with this many hosts and this token timeout in milliseconds.
fn text(version: u32, nodes: usize, token: u32) -> String {
    let node = |n: usize| format!("<clusternode name=\"iscsi{n}\" nodeid=\"{n}\"/>");
    let nodes: String = (1..=nodes).map(node).collect();
    format!(
        "<cluster name=\"some\" config_version=\"{version}\">\n<totem token=\"{token}\"/>\n\
         <clusternodes>{nodes}</clusternodes>\n</cluster>\n"
    )
}

fn numbered(text: &str, version: u32) -> String {
    let (before, rest) = text.split_once("config_version=\"").expect("it has a version");
    let (_, after) = rest.split_once('"').expect("it is closed");
    format!("{before}config_version=\"{version}\"{after}")
}

#[test]
#[ignore = "root"]
fn a_change_reaches_five_nodes_within_a_second_and_keeps_the_old_file() {
    let text = |version| text(version, 5, 10_000);
    let mut lab = Lab::new(&Setup::new(&text(1), 5));
    lab.start_all();
    let mut times = Vec::new();
    for version in 2..=6 {
        let mut watching: Vec<_> =
            (0..5).map(|host| lab.connect(host).expect("the daemon runs")).collect();
        watching.iter_mut().for_each(|daemon| daemon.watch(true).expect("every user may"));
        edit(&lab, 2, &text(version));
        let asked = Instant::now();
        let ran = lab.run(2, &format!("cman_tool version -r {version}"));
        let answered = asked.elapsed();
        assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(2));
        for daemon in &mut watching {
            let end = Some(asked + Duration::from_secs(10));
            while daemon.change(end).expect("the daemon runs").expect("the notice arrives in time")
                != Change::ConfigUpdate(u64::from(version))
            {}
        }
        times.push(asked.elapsed().max(answered));
        for host in 0..5 {
            let shown = lab.run(host, "cman_tool version").stdout;
            assert_eq!(shown, format!("6.2.0 config {version}\n"));
        }
    }
    figure("a version reaches five nodes, command included", &times);
    assert!(times.iter().all(|time| *time < Duration::from_secs(1)), "{times:?}");
    for host in 0..5 {
        lab.written(host, lab.home(host).config(), |now| now == text(6));
        let old = lab.home(host).dir().join("cluster.conf.5");
        assert_eq!(fs::read_to_string(old).expect("the old file is kept"), text(5));
    }
}

#[test]
#[ignore = "root"]
fn a_change_that_the_loss_of_a_node_interrupts_is_repeated() {
    let mut lab = Lab::new(&Setup::new(&text(1, 3, 1000), 3));
    lab.start_all();
    edit(&lab, 0, &text(2, 3, 1000));
    let commands = [(2, "cman_tool version -r"), (3, "corosync-objctl -w totem.token=1100")];
    for (version, command) in commands {
        // The change waits for this node until the token times out.
        lab.cut(2);
        let ran = lab.run(0, command);
        assert_eq!(ran.code, Some(0), "{command}: {ran:?}\n{}", lab.log(0));
        lab.heal(2);
        lab.wait_for_version(&[0, 1, 2], version);
        lab.agree(&[0, 1, 2]);
    }
}

#[test]
#[ignore = "root"]
fn a_returning_node_gets_the_current_version_before_it_joins() {
    let mut lab = Lab::new(&Setup::new(THREE, 3).token(1000));
    lab.start_all();
    let mut watch = lab.watch(0);
    lab.kill(2);
    watch.lost(2);
    lab.agree(&[0, 1]);
    let old = conf(&lab, 0);
    edit(&lab, 0, &numbered(&old, 77));
    assert_eq!(lab.run(0, "cman_tool version -r").code, Some(0), "{}", lab.log(0));
    assert_eq!(conf(&lab, 2), old);
    lab.start(2, &[]);
    watch.members(&[0, 1, 2]);
    lab.wait_for_version(&[0, 1, 2], 77);
    for host in 0..3 {
        assert_eq!(lab.run(host, "cman_tool version").stdout, "6.2.0 config 77\n");
    }
    lab.logged(2, "Now got config information version 77, continuing");
    let new = conf(&lab, 0);
    lab.written(2, lab.home(2).config(), |now| now == new);
}

#[test]
#[ignore = "root"]
fn a_version_that_one_node_rejects_changes_no_node() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    let old = conf(&lab, 1);
    // The second host cannot create the file, because a directory has its name.
    fs::create_dir(lab.home(1).dir().join("cluster.conf.6.new"))
        .expect("the directory is writable");
    edit(&lab, 0, &numbered(&old, 6));
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!(ran.code, Some(1));
    let refused = "cman_tool: node 2 refuses: cannot create ";
    assert!(ran.stderr.starts_with(refused), "{}", ran.stderr);
    for host in 0..2 {
        assert_eq!(lab.run(host, "cman_tool version").stdout, "6.2.0 config 5\n");
    }
    assert_eq!(conf(&lab, 1), old);
}

#[test]
#[ignore = "root"]
fn nodes_and_timeouts_can_change_at_runtime() {
    let mut lab = Lab::new(&Setup::new(&text(7, 2, 1000), 3));
    for host in 0..2 {
        lab.start(host, &[]);
    }
    lab.agree(&[0, 1]);
    let mut watch = lab.watch(0);
    edit(&lab, 1, &text(8, 3, 1500));
    let printed = lab.run(1, "cman_tool version -r --dry-run").stdout;
    assert!(printed.starts_with("configuration version 7 -> 8\n"), "{printed}");
    assert!(printed.contains("token"), "{printed}");
    assert_eq!(lab.run(1, "cman_tool version").stdout, "6.2.0 config 7\n");
    let ran = lab.run(1, "cman_tool version -r");
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(1));
    edit(&lab, 2, &text(8, 3, 1500));
    lab.start(2, &[]);
    watch.members(&[0, 1, 2]);
    lab.agree(&[0, 1, 2]);
    let shown = lab.run(2, "cman_tool nodes -F id,type,name").stdout;
    assert_eq!(shown, "1 M iscsi1 \n2 M iscsi2 \n3 M iscsi3 \n");
    // A running node cannot be removed.
    edit(&lab, 1, &text(9, 2, 1500));
    let ran = lab.run(1, "cman_tool version -r");
    let remedy = "iscsi3 is running, and this version does not contain it: run cluster stop";
    assert!(ran.code == Some(1) && ran.stderr.contains(remedy), "{ran:?}");
    let shown = lab.run(0, "cman_tool status | grep -E '^(Expected|Total|Quorum)'").stdout;
    assert_eq!(shown, "Expected votes: 3\nTotal votes: 3\nQuorum: 2  \n");
}

#[test]
#[ignore = "root"]
fn keys_and_logging_change_without_a_membership_change() {
    let mut lab = Lab::new(&Setup::new(&text(1, 3, 1000), 3));
    let [first, second, log] = ["key1", "key2", "new.log"].map(|name| lab.scratch().join(name));
    fs::write(&first, [1; 128]).expect("the directory is writable");
    fs::write(&second, [2; 128]).expect("the directory is writable");
    let keyed = |version: u32, keys: &str, more: &str| {
        let cman = format!("<cman {keys}/>{more}<clusternodes>");
        text(version, 3, 1000).replace("<clusternodes>", &cman)
    };
    let (first, second) = (first.display(), second.display());
    for host in 0..3 {
        edit(&lab, host, &keyed(1, &format!("keyfile=\"{first}\""), ""));
    }
    lab.start_all();
    let generation =
        lab.connect(0).expect("the daemon runs").status().expect("the daemon answers").generation;
    let logging = format!("<logging logfile=\"{}\" debug=\"on\"/>", log.display());
    let steps = [
        keyed(2, &format!("keyfile=\"{first}\" next_keyfile=\"{second}\""), ""),
        keyed(3, &format!("keyfile=\"{second}\""), ""),
        keyed(4, &format!("keyfile=\"{second}\""), &logging),
    ];
    // Always uses the same host, because other hosts may still be writing the previous file.
    for conf in &steps {
        edit(&lab, 0, conf);
        let ran = lab.run(0, "cman_tool version -r");
        assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(0));
    }
    lab.wait_for_version(&[0, 1, 2], 4);
    let status = lab.connect(0).expect("the daemon runs").status().expect("the daemon answers");
    assert_eq!((status.generation, status.config_version, status.members), (generation, 4, 3));
    // A key that the other nodes do not have would disconnect them, so it is refused.
    edit(&lab, 0, &keyed(5, &format!("keyfile=\"{first}\""), ""));
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!(ran.code, Some(1), "{}", ran.stderr);
    lab.written(0, &log, |content| !content.is_empty());
}

#[test]
#[ignore = "root"]
fn the_running_configuration_can_be_dumped_after_its_file_changed() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    let on_disk = lab.run(1, "ccs_config_dump");
    let running = lab.run(1, "ccs_config_dump -r");
    assert_eq!((running.code, running.stderr.as_str()), (Some(0), ""));
    assert_eq!(running, on_disk);
    edit(&lab, 0, &numbered(LISTING1, 6).replace("<rm/>", "<rm log_level=\"5\"/>"));
    assert_eq!(lab.run(0, "cman_tool version -r").code, Some(0), "{}", lab.log(0));
    lab.wait_for_version(&[0, 1], 6);
    // The new file may replace the old one with a delay.
    lab.written(1, lab.home(1).config(), |now| now.contains("log_level"));
    let changed = on_disk.stdout.replace("config_version=\"5\"", "config_version=\"6\"");
    let changed = changed.replace("<rm/>", "<rm log_level=\"5\"/>");
    for host in 0..2 {
        edit(&lab, host, "no XML");
        let name = format!("nodename=\"iscsi{}\"", host + 1);
        let running = lab.run(host, "ccs_config_dump -r");
        assert_eq!(running.stdout, changed.replace("nodename=\"iscsi2\"", &name));
        let checked = lab.run(host, "ccs_config_validate -r");
        assert_eq!((checked.code, checked.stdout.as_str()), (Some(0), "Configuration validates\n"));
    }
    let older = lab.run(0, "ccs_config_validate -r -R 6");
    assert_eq!(older.code, Some(254), "{older:?}");
}

#[test]
#[ignore = "root"]
fn disallowed_mode_and_shutdown_timeout_can_change_at_runtime() {
    let mut lab = Lab::new(&Setup::new(&text(1, 2, 1000), 2));
    lab.start_all();
    let mut program = lab.connect(0).expect("the daemon runs");
    program.watch_and_object().expect("it is permitted");
    let cman = "<cman disallowed=\"1\" shutdown_timeout=\"200\"/>\n<clusternodes>";
    edit(&lab, 0, &text(2, 2, 1000).replace("<clusternodes>", cman));
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(0));
    lab.wait_for_version(&[0, 1], 2);
    for host in 0..2 {
        let flags = lab.run(host, "cman_tool status | grep Flags").stdout;
        assert_eq!(flags, "Flags: DisallowedEnabled \n");
    }
    // A client that does not answer in time objects. The earlier timeout would take five seconds.
    let asked = Instant::now();
    assert_eq!(lab.run(0, "cman_tool leave").code, Some(1));
    assert!(asked.elapsed() < Duration::from_secs(5), "{:?}", asked.elapsed());
}

#[test]
#[ignore = "root"]
fn node_specific_values_are_reported_with_their_source() {
    let mut lab = Lab::new(&Setup::new(&text(1, 2, 1000), 2));
    let local = lab.home(0).dir().join("local.conf");
    fs::write(&local, "<cluster>\n<logging debug=\"on\"/></cluster>")
        .expect("the file is writable");
    lab.start(0, &["--expected-votes", "2", "--no-realtime"]);
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    let origins = |host| {
        let status =
            lab.connect(host).expect("the daemon runs").status().expect("the daemon answers");
        let printed = status.origins.into_iter();
        printed.map(|it| format!("{} {} {}", it.from, it.path, it.value)).collect::<Vec<_>>()
    };
    let start = ["expected_votes 2", "realtime no"]
        .map(|value| format!("command line or environment cluster.cman.{value}"));
    let local = format!("{}:2 cluster.logging.debug on", local.display());
    assert_eq!(origins(0), [&[local], &start[..]].concat());
    assert_eq!(origins(1), Vec::<String>::new());
    fs::remove_file(lab.home(0).dir().join("local.conf")).expect("the file is writable");
    edit(&lab, 1, &text(2, 2, 1000));
    assert_eq!(lab.run(1, "cman_tool version -r").code, Some(0), "{}", lab.log(1));
    lab.wait_for_version(&[0, 1], 2);
    assert_eq!(origins(0), start[1..], "all nodes use the new file");
    let json = lab.run(0, "cman_tool status --json").stdout;
    assert!(json.contains("\"origins\":[{\"path\":\"cluster.cman.realtime\""), "{json}");
}

/// Starts a daemon in its own directory, so that a path below `/proc/self/cwd` is a different file
/// on each host.
fn join(lab: &Lab, host: usize) {
    let joined = lab.run(host, "cd $CLUSTER_RUN_DIR && cman_tool join -w -t 30");
    assert_eq!((joined.code, joined.stderr.as_str()), (Some(0), ""));
}

/// A configuration with a key file at such a path.
fn keyed(version: u32, nodes: usize, attribute: &str) -> String {
    let cman = format!("<cman {attribute}=\"/proc/self/cwd/next.key\"/><clusternodes>");
    text(version, nodes, 1000).replace("<clusternodes>", &cman)
}

/// Writes the key file of a host.
fn key(lab: &Lab, host: usize, byte: u8) {
    fs::write(lab.home(host).dir().join("next.key"), [byte; 128]).expect("the test owns it");
}

/// Error message for an operator whose node has another key.
const FOUND_OUT: &str = "refuses: its new key differs from that of node";

#[test]
#[ignore = "root"]
fn a_different_next_key_is_detected_before_the_key_changes() {
    let lab = Lab::new(&Setup::new(&text(1, 2, 1000), 2));
    (0..2).for_each(|host| join(&lab, host));
    lab.settle();
    key(&lab, 0, 1);
    key(&lab, 1, 2);
    edit(&lab, 0, &keyed(2, 2, "next_keyfile"));
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!(ran.code, Some(1), "{ran:?}");
    assert!(ran.stderr.contains(FOUND_OUT), "{ran:?}\n{}", lab.log(0));
    assert_eq!(lab.run(1, "cman_tool version").stdout, "6.2.0 config 1\n");
    key(&lab, 1, 1);
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(0));
    lab.wait_for_version(&[0, 1], 2);
    for host in 0..2 {
        assert_eq!(lab.run(host, "cman_tool leave -w -t 30").code, Some(0));
    }
}

#[test]
#[ignore = "root"]
fn a_joining_node_with_a_different_next_key_is_reported() {
    let lab = Lab::new(&Setup::new(&text(1, 3, 1000), 3));
    let reload = |conf: &str| {
        edit(&lab, 0, conf);
        lab.run(0, "cman_tool version -r")
    };
    let all = [0, 1, 2];
    (0..2).for_each(|host| join(&lab, host));
    lab.settle();
    (0..2).for_each(|host| key(&lab, host, 1));
    assert_eq!(reload(&keyed(2, 3, "next_keyfile")).code, Some(0), "{}", lab.whole_log(0));
    // A node without the file joins as soon as it has one.
    assert_eq!(lab.run(2, "cd $CLUSTER_RUN_DIR && cman_tool join").code, Some(0));
    lab.logged(2, "Can't get updated config version 2: cannot read key file");
    key(&lab, 2, 2);
    lab.wait_for_version(&all, 2);
    lab.settle();
    for host in all {
        lab.logged(host, "has another key or next key than this node in its files");
    }
    let ran = reload(&keyed(3, 3, "keyfile"));
    assert_eq!(ran.code, Some(1), "{ran:?}");
    assert!(ran.stderr.contains(FOUND_OUT), "{ran:?}\n{}", lab.whole_log(0));
    // The corrected key file is read with the next version.
    key(&lab, 2, 1);
    let before =
        lab.connect(0).expect("the daemon runs").status().expect("the daemon answers").generation;
    for (version, attribute) in [(3, "next_keyfile"), (4, "keyfile")] {
        let ran = reload(&keyed(version, 3, attribute));
        assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.whole_log(0));
        lab.wait_for_version(&all, version.into());
    }
    let after = lab.connect(0).expect("the daemon runs").status().expect("the daemon answers");
    assert_eq!((after.generation, after.members), (before, 3));
    for host in all {
        assert_eq!(lab.run(host, "cman_tool leave -w -t 30").code, Some(0));
    }
}
