//! Devices whose success proves nothing.

use fence::domain::Domain;
use lab::Lab;
use lab::power::Rack;

use super::{QUICK, SWITCH, all_in, conf, is_safe, lab, method, until};

/// Runs a command on the first host, with the fence agents. Returns its status and its output.
fn run(lab: &Lab, line: &str) -> (Option<i32>, String) {
    let environment = lab.home(0).dir().join("environment");
    let ran = lab.run(0, &format!(". {} && CLUSTER_SSH=false {line}", environment.display()));
    (ran.code, ran.stdout + &ran.stderr)
}

fn has_failed(domain: &Domain) -> bool {
    domain.victims().any(|(_, victim)| victim.attempt > 0)
}

#[test]
#[ignore = "root"]
fn a_device_that_has_reported_a_running_node_as_off_proves_nothing_until_it_reports_on() {
    let methods = [1, 2, 3].map(|id| method("switch", &format!("port=\"iscsi{id}\"")));
    let lab = lab(&conf(&methods, SWITCH, QUICK));
    let rack = Rack::new(&lab);
    rack.set_device(Some("moved=1"));
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);
    let _ = until(&lab, 0, "the port is known to be wrong", |domain| {
        domain.nodes()[&3].ports.as_ref().is_some_and(|it| it.wrong.contains("switch:iscsi3"))
    });
    let (_, status) = run(&lab, "cluster status --full");
    assert!(status.contains("cluster fence change switch --node iscsi3:PORT"), "{status}");

    lab.cut(2);
    let (domain, _) = until(&lab, 0, "the fencing fails", has_failed);
    assert!(domain.warnings().concat().contains("gives no proof until"), "{domain:?}");
    let (code, output) = run(&lab, "fence_node -v iscsi3");
    assert!(code == Some(1) && output.contains("gives no proof until"), "{output}");
    let stored = std::fs::read_to_string(lab.home(0).dir().join("lib/wrong-fence-ports"));
    assert!(stored.as_ref().is_ok_and(|it| it.contains("switch:iscsi3")), "{stored:?}");

    rack.set_device(None);
    let _ = until(&lab, 0, "iscsi3 is proven to have stopped", is_safe(2));
    assert_eq!(rack.stopped_by(2), ["switch"]);
}

#[test]
#[ignore = "root"]
fn a_shared_port_and_a_dummy_are_skipped_and_their_remedies_work() {
    lab::power::need(&["fence_dummy"]);
    let shared = method("switch", "port=\"iscsi2\"");
    let third = shared.clone() + &method("dummy", "") + &method("spare", "port=\"iscsi3\"");
    let devices = "<fencedevice name=\"spare\" agent=\"fence_lab\"/>\
                   <fencedevice name=\"dummy\" agent=\"fence_dummy\" status_file=\"/dev/null\"/>";
    let methods = [method("switch", "port=\"iscsi1\""), shared, third];
    let lab = lab(&conf(&methods, &[SWITCH, devices].concat(), QUICK));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);
    rack.crash(2);
    let (domain, _) = until(&lab, 0, "iscsi3 is proven to have stopped", is_safe(2));
    assert_eq!(domain.history()[0].method, "spare");
    assert_eq!([1, 2].map(|host| rack.stopped_by(host).len()), [0, 1]);
    all_in(&lab, 3);

    let (_, found) = run(&lab, "cluster fence check");
    let remedy = "cluster fence change switch --node iscsi3:PORT";
    assert!(found.contains(remedy) && found.contains("give dummy test_only=1"), "{found}");
    let file = lab.scratch().join("power");
    std::fs::write(&file, "on").expect("the test owns it");
    let file = format!("status_file={}", file.display());
    for (line, refusal) in [
        (
            format!("cluster fence add new --agent fence_dummy --node iscsi1 {file}"),
            "only simulates",
        ),
        ("cluster fence add new --agent fence_lab --node iscsi1:x action=on".into(), "can never"),
    ] {
        let (code, output) = run(&lab, &line);
        assert!(code == Some(3) && output.contains(refusal), "{line}: {output}");
    }
    let accept = format!("cluster fence change dummy test_only=1 {file}");
    for line in [&remedy.replace("PORT", "iscsi3"), &accept, "cluster fence check"] {
        let (code, output) = run(&lab, line);
        assert_eq!(code, Some(0), "{line}: {output}");
    }
}
