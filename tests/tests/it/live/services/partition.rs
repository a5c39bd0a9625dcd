//! Two nodes that have lost contact are both quorate, and each applies the requests that it has
//! sent in the meantime.

use std::{fs, thread};

use lab::power::Rack;
use lab::{Lab, Setup};
use rustix::process::{Signal, kill_process};
use testbed::scratch::Scratch;

use super::super::locks::server;
use super::by_hand::expect;
use super::hangs::until;
use super::{answers, conf, httpd, start_managers};

#[test]
#[ignore = "root"]
fn a_service_that_both_nodes_enable_before_the_token_timeout_waits_for_a_proof() {
    let script = Scratch::new("services").expect("the temporary directory is writable");
    let slow = "<totem token=\"3000\"/><fence_daemon post_fail_delay=\"600\"/>";
    let conf = conf(&httpd(&script)).replace("<totem token=\"1000\"/>", slow);
    let lab = Lab::new(&Setup::new(&conf, 3));
    let (rack, _) = start_managers(&lab);
    assert_eq!(lab.run(0, "clusvcadm -d www").code, Some(0));
    let enable = |host: usize| lab.run(host, "timeout 30 clusvcadm -e www");
    lab.cut(1);
    let results = thread::scope(|scope| {
        [0, 1].map(|host| scope.spawn(move || enable(host))).map(|it| it.join().expect("it ends"))
    });
    assert!(results.iter().all(|it| it.code != Some(0)), "{results:?}");
    assert!(results.iter().all(|it| it.stdout.contains("Fencing")), "{results:?}");
    for host in [0, 1] {
        assert_eq!(lab.run(host, "curl -s -m 1 http://127.0.0.1/").stdout, "");
    }
    let _ = rack.off(1);
    let confirmed = lab.run(0, "fence_tool confirm iscsi2");
    assert_eq!(confirmed.code, Some(0), "{confirmed:?}");
    assert_eq!(answers(&lab, "").0, "iscsi1");
}

#[test]
#[ignore = "root"]
fn a_request_tells_what_a_peer_that_is_not_fenced_leaves_open() {
    let script = Scratch::new("services").expect("the temporary directory is writable");
    let slow = "<fence_daemon post_fail_delay=\"600\"/><clusternodes>";
    let conf = conf(&httpd(&script)).replace("<clusternodes>", slow);
    let lab = Lab::new(&Setup::new(&conf, 3));
    let rack = Rack::new(&lab);
    for host in 0..2 {
        fs::write(lab.home(host).dir().join("also"), "(rgmanager; rgmanager) &\n").unwrap();
    }
    rack.on(&[0, 1]);
    until(&lab, "clusvcadm -r www -m iscsi1 && clustat | grep -E \"www +iscsi1 +started\"");
    let run = |line: &str| {
        let ran = lab.run(1, line);
        (ran.code, ran.stdout + &ran.stderr)
    };
    lab.cut(0);
    until(&lab, "clustat | grep -E \"iscsi1 .*Offline\"");
    // The next manager does not know where the service runs.
    kill_process(server(&lab, 1, "rgmanager.sock"), Signal::KILL).unwrap();
    until(&lab, "clustat | grep -E \"www +.none. +stopped\"");
    let disables = [("clusvcadm -d www", 243), ("cluster service disable www", 1)];
    for (line, failure) in disables {
        let (code, text) = run(line);
        assert!(code == Some(failure) && text.contains("nothing proves"), "{code:?} {text}");
    }
    for line in ["cluster service freeze www", "clusvcadm -U www"] {
        let (code, text) = run(line);
        assert!(code != Some(0) && text.contains("its return can undo"), "{code:?} {text}");
    }
    let _ = rack.off(0);
    assert_eq!(run("fence_tool confirm iscsi1").0, Some(0));
    until(&lab, "clusvcadm -d www");
    for (line, _) in disables {
        let (code, text) = run(line);
        assert!(code == Some(0) && !text.contains("not fenced"), "{code:?} {text}");
    }
}

/// `cluster setup` leaves a pair without fence devices.
fn pair_without_fencing(script: &Scratch) -> Lab {
    let mut conf = conf(&httpd(script)).replace("two_node=", "wait_for_all=\"1\" two_node=");
    for element in ["fence", "fence", "fencedevices"] {
        let (before, rest) = conf.split_once(&format!("<{element}>")).expect("it has the element");
        let (_, after) = rest.split_once(&format!("</{element}>")).expect("the element ends");
        conf = format!("{before}{after}");
    }
    Lab::new(&Setup::new(&conf, 3))
}

#[test]
#[ignore = "root"]
fn a_removed_owner_needs_a_proof_after_a_reboot() {
    let script = Scratch::new("services").expect("the temporary directory is writable");
    let lab = pair_without_fencing(&script);
    let (rack, owner) = start_managers(&lab);
    let (lost, host) = if owner == "iscsi1" { (0, 1) } else { (1, 0) };
    let run = |line: &str| expect(&lab, host, line, 0, "");
    let await_text = |command: &str, text: &str| {
        run(&format!("until {command} | grep '{text}'; do sleep 0.1; done"));
    };
    run("cluster wait --services");
    lab.cut(lost);
    let (home, id) = (lab.home(host), lost + 1);
    let stored = home.dir().join("lib/lost_nodes.json");
    await_text(&format!("cat {}", stored.display()), &format!(",.{id}]"));
    let (config, edit) = (home.config(), r#"s/(two_node|expected_votes)="1"//g"#);
    let config = config.display();
    run(&format!("ccs_tool delnode -c {config} {owner} && sed -i -E '{edit}' {config}"));
    run("cman_tool version -r");
    let _ = rack.off(host);
    rack.on(&[host]);
    await_text("cluster status --full", &format!("proof that node {id} has stopped"));
    // This fails until the fence domain has the node.
    run(&format!("until cluster fence confirm {id}; do sleep 0.1; done"));
    await_text("cluster service show", "service:www: started");
}

/// The state of the peer may win the merge.
#[test]
#[ignore = "root"]
fn the_owner_of_a_split_pair_without_fencing_does_not_report_a_disable_as_done() {
    let script = Scratch::new("services").expect("the temporary directory is writable");
    let lab = pair_without_fencing(&script);
    let (_rack, owner) = start_managers(&lab);
    let host = usize::from(owner == "iscsi2");
    let peer = ["iscsi2", "iscsi1"][host];
    expect(&lab, host, "cluster wait --services", 0, "");
    lab.cut(host);
    let alone = format!("until clustat | grep '{peer} .*Offline'; do sleep 0.1; done");
    expect(&lab, host, &alone, 0, "");
    for line in ["cluster service disable www", "clusvcadm -d www"] {
        let ran = lab.run(host, &format!("{line} 2>&1"));
        assert!(ran.code != Some(0) && ran.stdout.contains(peer), "{line}: {ran:?}");
    }
}
