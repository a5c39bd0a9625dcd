//! `trust_status`: a silent node is removed as soon as its fence device reports that it is off.

use std::time::{Duration, Instant};

use client::map::{Map, Track, Value};
use fence::power::TRUSTED_KEY;
use lab::power::Rack;
use lab::{Lab, TIMEOUT};

use super::{all_in, conf, is_safe, lab, method, until};
use crate::live::figure;

const SWITCH: &str = "<fencedevice name=\"switch\" agent=\"fence_lab\" trust_status=\"1\"/>";

/// Longer than any wait of these tests.
const NEVER: &str = "<totem token=\"120000\"/>";

fn cluster(nodes: usize, totem: &str) -> Option<Lab> {
    let methods = (1..=nodes).map(|id| method("switch", &format!("port=\"iscsi{id}\"")));
    lab(&conf(&methods.collect::<Vec<_>>(), SWITCH, totem))
}

/// Waits until a host would request the power state of the nodes with these ids.
fn until_trusted(lab: &Lab, host: usize, ids: &str) {
    let mut daemon = client::Connection::open(&lab.home(host).socket(), "test").expect("it runs");
    let (map, key) = (Map::Keys, TRUSTED_KEY.to_owned());
    let track = Track { map, key, prefix: false, added: true, changed: true, deleted: false };
    daemon.map_track(0, &track).expect("anybody may");
    let end = Instant::now() + TIMEOUT;
    while daemon.map_get(map, TRUSTED_KEY).ok() != Some(Value::text(ids)) {
        daemon.key_change(Some(end)).expect("it runs").expect("the devices are checked in time");
    }
}

fn log(lab: &Lab, host: usize) -> String {
    std::fs::read_to_string(lab.home(host).dir().join("log/fenced.log")).expect("it has a log")
}

#[test]
fn a_host_without_power_is_fenced_without_the_token_timeout() {
    // Of two nodes, the second one would lose the fence race.
    for (nodes, lost, asker, ids) in [(3, 2, 0, "2 3"), (2, 0, 1, "1")] {
        let Some(lab) = cluster(nodes, NEVER) else { return };
        let rack = Rack::new(&lab);
        rack.on(&(0..nodes).collect::<Vec<_>>());
        all_in(&lab, nodes);
        until_trusted(&lab, asker, ids);
        let environment = lab.home(asker).dir().join("environment");
        let checked = lab.run(asker, &format!(". {} && fence_tool check", environment.display()));
        assert!(checked.stdout.contains("on (trust_status is active)"), "{checked:?}");
        let before = rack.off(lost);
        let (_, proven) = until(&lab, asker, "the host is proven to have stopped", is_safe(lost));
        figure(&format!("power loss to proof, {nodes} nodes"), &[proven - before]);
        assert_eq!(rack.stopped_by(lost), ["switch"], "the report is no proof");
        assert!(log(&lab, asker).contains("off according to switch"), "{}", log(&lab, asker));
    }
}

#[test]
fn a_host_with_power_keeps_its_timeout_unless_the_device_is_wrong() {
    let Some(lab) = cluster(3, "<totem token=\"5000\"/>") else { return };
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);
    until_trusted(&lab, 0, "2 3");
    let before = rack.crash(2);
    let (_, proven) = until(&lab, 0, "iscsi3 is proven to have stopped", is_safe(2));
    assert!(proven - before > Duration::from_millis(4500), "{}", log(&lab, 0));
    all_in(&lab, 3);
    until_trusted(&lab, 0, "2 3");

    // The device now calls every port off, and cannot switch any.
    rack.set_device(Some("dark=1"));
    lab.cut(1);
    let (domain, _) = until(&lab, 0, "a fencing has failed", |domain| domain.history().len() > 1);
    assert!(log(&lab, 0).contains("removed iscsi2: it is silent"), "{}", log(&lab, 0));
    assert!(!is_safe(1)(&domain), "the report is no proof");
    rack.set_device(None);
    let _ = until(&lab, 0, "iscsi2 is proven to have stopped", is_safe(1));
    assert_eq!(rack.stopped_by(1), ["switch"]);
}
