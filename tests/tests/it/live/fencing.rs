//! Fencing of lost hosts with `fenced`, Debian's fence agents, and the simulated power supplies and
//! devices of [`lab::power`].
//!
//! The tests check the power supplies themselves, not only the reports of `fenced`.

mod alarms;
mod broken_paths;
mod devices;
mod last_quorum;
mod once;
mod power_status;
mod proofs;
mod race;
mod units;
mod watchdog;
mod wrong_off;

use std::time::Instant;

use fence::domain::{Domain, FenceReason, FenceRecord};
use fence::shell::control::{Answer, Asker, ControlRequest, View};
use lab::power::Rack;
use lab::{Lab, Setup, TIMEOUT, id};

/// A simulated fence device that needs no package.
const SWITCH: &str = "<fencedevice name=\"switch\" agent=\"fence_lab\"/>";

/// A token timeout of one second, so that lost nodes are detected soon.
const QUICK: &str = "<totem token=\"1000\"/>";

/// A fence method with one device.
fn method(device: &str, attributes: &str) -> String {
    format!("<method name=\"{device}\"><device name=\"{device}\" {attributes}/></method>")
}

/// A configuration with one node for each of these fence methods. If there are more than two, the
/// first node has quorum alone.
fn conf(methods: &[String], devices: &str, more: &str) -> String {
    let few = methods.len() == 2;
    let node = |(index, methods): (usize, &String), all: usize| {
        let (id, votes) = (index + 1, if index > 0 || few { 1 } else { all });
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\" votes=\"{votes}\"><fence>{methods}\
             </fence></clusternode>\n"
        )
    };
    let all = methods.len();
    let nodes: String = methods.iter().enumerate().map(|it| node(it, all)).collect();
    let cman = if few { "<cman two_node=\"1\" expected_votes=\"1\"/>" } else { "" };
    format!(
        "<cluster name=\"fencing\" config_version=\"1\">\n{cman}{more}\n<clusternodes>\n{nodes}\
         </clusternodes>\n<fencedevices>{devices}</fencedevices>\n</cluster>\n"
    )
}

/// A host for each configured node, and one more for the fence devices.
fn lab(conf: &str) -> Lab {
    Lab::new(&Setup::new(conf, conf.matches("<clusternode ").count() + 1))
}

/// Waits until the fence domain satisfies `wanted` on a host. Returns the domain, and the time.
pub(super) fn until(
    lab: &Lab,
    host: usize,
    what: &str,
    wanted: impl Fn(&Domain) -> bool,
) -> (Domain, Instant) {
    until_view(lab, host, what, |view| wanted(&view.domain))
}

/// Like `until`, with a condition on the whole view of `fenced`.
fn until_view(
    lab: &Lab,
    host: usize,
    what: &str,
    wanted: impl Fn(&View) -> bool,
) -> (Domain, Instant) {
    let end = Instant::now() + TIMEOUT;
    let give_up = |why: &dyn std::fmt::Display| -> ! {
        let logs = |host: usize| {
            let file = lab.home(host).dir().join("log/fenced.log");
            let console = lab.home(host).dir().join("console");
            [file, console].map(|it| std::fs::read_to_string(it).unwrap_or_default()).concat()
        };
        let logs: String = (0..lab.len()).map(|host| format!("{host}:\n{}", logs(host))).collect();
        panic!("{what}: {why}\n{logs}{}", lab.log(host));
    };
    let opened = Asker::open_until(lab.home(host).dir(), Some(end));
    let mut fenced = opened.unwrap_or_else(|why| give_up(&why));
    let mut answer = fenced.ask(&ControlRequest::Follow);
    loop {
        match answer {
            Ok(Answer::Domain(view)) if wanted(&view) => {
                return (view.domain, Instant::now());
            }
            Ok(_) => {}
            Err(why) => give_up(&why),
        }
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() {
            give_up(&"not so in time");
        }
        fenced.set_reply_timeout(Some(left)).expect("there is time left");
        answer = fenced.next_answer();
    }
}

/// Waits until all of the first `nodes` hosts are in the fence domain.
pub(super) fn all_in(lab: &Lab, nodes: usize) {
    let all: Vec<u32> = (0..nodes).map(id).collect();
    for host in 0..nodes {
        let _ = until(lab, host, "all are in the domain", |domain| {
            domain.members().eq(all.iter().copied()) && domain.victims().next().is_none()
        });
    }
}

/// Whether the first incarnation of a host is proven to have stopped.
fn is_safe(host: usize) -> impl Fn(&Domain) -> bool {
    move |domain| domain.is_safe(id(host), 1)
}

#[test]
#[ignore = "root"]
fn a_crashed_host_is_fenced_once_and_rejoins() {
    let broken = "<fencedevice name=\"broken\" agent=\"fence_lab\" fails=\"1\"/>";
    let methods = [
        method("switch", "port=\"iscsi1\""),
        method("switch", "port=\"iscsi2\""),
        method("broken", "port=\"iscsi3\"") + &method("switch", "port=\"iscsi3\""),
    ];
    let lab = lab(&conf(&methods, &[SWITCH, broken].concat(), QUICK));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);
    let warned = "iscsi3 could not be stopped if it were lost: broken: it does not answer: the \
                  device is broken";
    let (domain, _) =
        until(&lab, 1, "all know what would not work", |domain| !domain.warnings().is_empty());
    assert_eq!(domain.warnings(), [warned]);
    // The cluster daemon gets the warning later than the clients of `fenced`.
    let line = "until cman_tool status | grep ^Fencing; do :; done; cman_tool services | head -n 2";
    let status = lab.run(1, line);
    assert_eq!(status.stdout, format!("Fencing: {warned}\nfence domain\nmember count  3\n"));

    rack.crash(2);
    let _ = until(&lab, 1, "iscsi3 is proven to have stopped", is_safe(2));
    assert_eq!(rack.stopped_by(2), ["switch"], "by one, once");
    all_in(&lab, 3);
    let (domain, _) = until(&lab, 2, "who comes back knows", |domain| !domain.history().is_empty());
    let records: Vec<&FenceRecord> = domain.history().iter().collect();
    let [FenceRecord { name, by: 1, why: FenceReason::Silent, stopped: true, method, words, .. }] =
        records[..]
    else {
        panic!("{records:?}");
    };
    assert_eq!((name.as_str(), method.as_str()), ("iscsi3", "switch"));
    assert_eq!(words, "broken: the device is broken", "what the agents said");
    assert_eq!(rack.stopped_by(2).len(), 1, "nobody stops it again");
    let listed = lab.run(1, "fence_tool ls -n | tail -n 4");
    assert_eq!(
        listed.stdout,
        "nodeid 1 member 1 victim 0 last fence master 0 how none\n\
         nodeid 2 member 1 victim 0 last fence master 0 how none\n\
         nodeid 3 member 1 victim 0 last fence master 1 how agent\n\n"
    );
}

#[test]
#[ignore = "root"]
fn fence_node_and_fenced_stop_a_node_only_once() {
    let methods = [
        method("switch", "port=\"iscsi1\""),
        method("switch", "port=\"iscsi2\" lies=\"1\""),
        // The cluster has lost it long before the device answers.
        method("switch", "port=\"iscsi3\" action=\"off\" lasts=\"4\""),
    ];
    let lab = lab(&conf(&methods, SWITCH, QUICK));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);
    // The agent lies where hosts find it that have power.
    let fence = |host: usize, node: &str| {
        let environment = lab.home(host).dir().join("environment");
        lab.run(host, &format!(". {} && fence_node {node}", environment.display()))
    };
    // The domain would have node 1 do it.
    let fenced = fence(1, "iscsi3");
    assert_eq!((fenced.code, fenced.stderr.as_str()), (Some(0), "fence iscsi3 success\n"));
    let (domain, _) = until(&lab, 0, "iscsi3 is proven to have stopped", is_safe(2));
    assert_eq!(rack.stopped_by(2), ["switch"], "by one, once");
    let records: Vec<bool> = domain.history().iter().map(|record| record.stopped).collect();
    assert_eq!(records, [true]);

    let fenced = fence(0, "iscsi2");
    let text =
        "fence iscsi2 success, but iscsi2 is still a member: the device does not control it\n";
    assert_eq!((fenced.code, fenced.stderr.as_str()), (Some(1), text));
    assert!(!is_safe(1)(&until(&lab, 0, "it is known", |it| it.history().len() == 2).0));
}
