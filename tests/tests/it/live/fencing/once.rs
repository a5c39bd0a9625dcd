//! `fence_node` and `fenced` fence a node at the same time: it is stopped once, and both report the
//! same result.

use std::fs::{self, OpenOptions};
use std::io::Write;

use fence::domain::{Domain, Node};
use fence::shell::control::SOCKET;
use lab::power::Rack;
use rustix::process::{Signal, kill_process};

use super::super::locks::server;
use super::{QUICK, SWITCH, all_in, conf, is_safe, lab, method, until, until_view};

/// Runs each line that the test writes into the pipe "do".
const ALSO: &str = "mkfifo \"$home/do\"\nwhile read -r line; do sh -c \"$line\" & done \
                    <>\"$home/do\" &\n";

#[test]
#[ignore = "root"]
fn a_second_request_to_fence_a_node_joins_the_first() {
    // The cluster has lost it long before the device answers.
    let slow = method("switch", "port=\"iscsi3\" action=\"off\" lasts=\"4\"");
    let [one, other] = [1, 2].map(|id| method("switch", &format!("port=\"iscsi{id}\"")));
    let lab = lab(&conf(&[one, other, slow], SWITCH, QUICK));
    let rack = Rack::new(&lab);
    fs::write(lab.home(0).dir().join("also"), ALSO).expect("the directory is ours");
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);

    let _ = rack.crash(2);
    let begun = |domain: &Domain| domain.nodes().get(&3).is_some_and(|node| node.work.is_some());
    let _ = until(&lab, 1, "somebody fences iscsi3", begun);
    let environment = lab.home(1).dir().join("environment");
    let fenced = lab.run(1, &format!(". {} && fence_node iscsi3", environment.display()));
    let text = "fence iscsi3: iscsi1 is already fencing it, waiting for the result\n\
                fence iscsi3 success\n";
    assert_eq!((fenced.code, fenced.stderr.as_str()), (Some(0), text));
    assert_eq!(rack.stopped_by(2), ["switch"], "once");

    // The daemon is killed between the request and the loss of the node.
    rack.on(&[2]);
    all_in(&lab, 3);
    let pipe = OpenOptions::new().write(true).open(lab.home(0).dir().join("do"));
    let mut pipe = pipe.expect("the host reads it");
    let output = lab.home(0).dir().join("output");
    writeln!(pipe, "fence_node iscsi3 >{} 2>&1", output.display()).expect("it is read");
    let stopped = lab.home(2).dir().join("stopped-by");
    lab.written(2, &stopped, |text| text.lines().count() == 2);
    // The socket of a killed daemon may still take a connection.
    let restart = "pkill -KILL -x fenced; fenced & until fence_tool join -t 30; do :; done";
    writeln!(pipe, "{restart}").expect("it is read");
    lab.written(0, &output, |text| text == "fence iscsi3 success\n");
    let safe = |domain: &Domain| domain.nodes().get(&3).is_some_and(Node::is_safe);
    let _ = until(&lab, 0, "the new daemon knows that iscsi3 has stopped", safe);
    assert_eq!(rack.stopped_by(2).len(), 2, "once more");
}

#[test]
#[ignore = "root"]
fn fence_node_succeeds_after_failed_attempts() {
    let ports = ["port=\"iscsi1\"", "port=\"iscsi2\" action=\"off\""];
    let methods = ports.map(|port| method("switch", port));
    // The cluster detects the loss more than 5 s after the first failure.
    let lab = lab(&conf(&methods, SWITCH, "<totem token=\"6000\"/>"));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1]);
    all_in(&lab, 2);
    let environment = lab.home(0).dir().join("environment");
    let fence = || lab.run(0, &format!(". {} && fence_node iscsi2", environment.display()));

    rack.set_device(Some("fails=1"));
    let failed = [fence(), fence()].map(|fenced| (fenced.code, fenced.stderr));
    assert_eq!(failed, [(); 2].map(|()| (Some(1), "fence iscsi2 failed\n".to_owned())));
    rack.set_device(None);
    let fenced = fence();
    assert_eq!((fenced.code, fenced.stderr.as_str()), (Some(0), "fence iscsi2 success\n"));

    let (domain, _) = until(&lab, 0, "iscsi2 is proven to have stopped", is_safe(1));
    assert_eq!(rack.stopped_by(1), ["switch"], "once");
    let records: Vec<bool> = domain.history().iter().map(|record| record.stopped).collect();
    assert_eq!(records, [false, false, true], "{:?}", domain.history());
    let history = lab.run(0, "fence_tool history").stdout;
    let asked = "iscsi2 was to be stopped on request: NOT stopped by iscsi1, method fence_node in ";
    assert_eq!(history.matches(asked).count(), 2, "{history}");
}

#[test]
#[ignore = "root"]
fn a_request_joins_a_fencing_while_fenced_waits_for_a_peer() {
    let slow = method("switch", "port=\"iscsi4\" action=\"off\" waits=\"8\"");
    let [a, b, c] = [1, 2, 3].map(|id| method("switch", &format!("port=\"iscsi{id}\"")));
    let lab = lab(&conf(&[a, b, c, slow], SWITCH, QUICK));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2, 3]);
    all_in(&lab, 4);
    rack.crash(3);
    let has_begun = |domain: &Domain| domain.nodes()[&4].work.is_some();
    let _ = until(&lab, 0, "the fencing begins", has_begun);
    lab::suspend(server(&lab, 2, SOCKET));
    kill_process(server(&lab, 1, SOCKET), Signal::KILL).unwrap();
    let _ = until_view(&lab, 0, "fenced waits for its peer", |view| !view.acting);

    let environment = lab.home(0).dir().join("environment");
    let ran = lab.run(0, &format!(". {} && fence_node iscsi4", environment.display()));
    assert!(ran.code == Some(0) && ran.stderr.contains("is already fencing it"), "{ran:?}");
    assert_eq!(rack.stopped_by(3), ["switch"], "by one, once");
}
