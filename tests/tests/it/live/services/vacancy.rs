//! A node that runs nothing is fenced late, so that it survives a pause beyond the token timeout.

use std::fs;
use std::time::{Duration, Instant};

use fence::domain::Domain;
use fence::shell::control::{Answer, Asker, ControlRequest};
use lab::power::Rack;
use lab::{Lab, Setup};

use super::lost::{ALSO, until};
use crate::live::fencing::{all_in, until as until_domain};

/// Less than the delay of a vacant node, which is 9 s here.
const SOON: Duration = Duration::from_secs(6);

fn conf() -> String {
    let node = |id: u32| {
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"><fence><method name=\"1\">\
             <device name=\"switch\" port=\"iscsi{id}\"/></method></fence></clusternode>"
        )
    };
    format!(
        "<cluster name=\"vacancy\" config_version=\"1\"><totem token=\"1000\"/><clusternodes>{}\
         </clusternodes><fencedevices><fencedevice name=\"switch\" agent=\"fence_lab\"/>\
         </fencedevices><rm><failoverdomains><failoverdomain name=\"first\" restricted=\"1\">\
         <failoverdomainnode name=\"iscsi1\"/></failoverdomain></failoverdomains>\
         <service name=\"www\" domain=\"first\"><script name=\"x\" file=\"/bin/true\"/></service>\
         </rm></cluster>",
        (1..=3).map(node).collect::<String>()
    )
}

/// Waits until exactly these nodes are vacant.
fn await_vacant(lab: &Lab, nodes: &[u32]) {
    let _ = until_domain(lab, 0, &format!("{nodes:?} are vacant"), |domain| {
        let vacant = domain.nodes().iter().filter(|(_, it)| it.vacant && it.is_idle());
        vacant.map(|(id, _)| id).eq(nodes) && domain.members().count() == 3
    });
}

fn is_lost(domain: &Domain) -> bool {
    domain.victims().any(|(id, _)| id == 3)
}

#[test]
#[ignore = "root"]
fn a_node_that_runs_nothing_survives_a_pause_unless_a_lock_waits() {
    let lab = Lab::new(&Setup::new(&conf(), 4));
    let rack = Rack::new(&lab);
    for host in 0..3 {
        fs::write(lab.home(host).dir().join("also"), ALSO).expect("the directory is writable");
    }
    rack.on(&[0, 1, 2]);
    until(&lab, "clustat | grep -q \"www  *iscsi1  *started\"");
    await_vacant(&lab, &[2, 3]);

    let paused = lab.pause(2);
    let _ = until_domain(&lab, 0, "iscsi3 is lost", is_lost);
    let mut watch = lab.watch(0);
    assert!(watch.is_quiet(Duration::from_secs(2)));
    drop(paused);
    all_in(&lab, 3);
    await_vacant(&lab, &[2, 3]);
    assert_eq!(rack.stopped_by(2), [""; 0]);
    let log = fs::read_to_string(lab.home(0).dir().join("log/fenced.log")).expect("it has a log");
    assert!(log.contains("iscsi3 ran nothing") && !log.contains("fencing node"), "{log}");

    // This test is another user of the fence domain.
    let mut fenced = Asker::open(lab.home(1).dir()).expect("it runs");
    assert!(matches!(fenced.ask(&ControlRequest::Follow), Ok(Answer::Domain(_))));
    let _ = until_domain(&lab, 0, "iscsi2 is not vacant", |domain| !domain.nodes()[&2].vacant);

    rack.crash(2);
    let _ = until_domain(&lab, 0, "iscsi3 is lost", is_lost);
    let asked = Instant::now();
    assert_eq!(lab.run(0, "cluster-lock job true").code, Some(0));
    assert!(asked.elapsed() < SOON, "{:?}", asked.elapsed());
    assert_eq!(rack.stopped_by(2), ["switch"], "the lock needs the proof");
}
