//! Replicas of a manager on real daemons.

use std::fs;
use std::time::{Duration, Instant};

use client::strict::{Event, Strict};
use lab::{Lab, Setup, TIMEOUT};
use runtime::replica::{ReplicaHandle, Shared, Standing};
use serde::{Deserialize, Serialize};

/// Number of commands. The daemon delivers some of them before it replies to their sender.
const COMMANDS: u32 = 3000;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter(u32);

impl Shared for Counter {
    type Command = u32;
    const RULES: u32 = 1;

    fn on_rules(&mut self, _: u32) {}

    fn on_view(&mut self, _: impl Iterator<Item = (u32, u32)>) {}

    fn on_command(&mut self, _: u32, number: u32) {
        self.0 = number;
    }
}

async fn count(mut replica: ReplicaHandle<Counter>) {
    while replica.next().await.expect("the daemon runs").standing != Standing::Acting {}
    for number in 1..=COMMANDS {
        replica.send(number);
        let applied =
            async { while replica.next().await.expect("the daemon runs").shared.0 != number {} };
        let applied = tokio::time::timeout(Duration::from_secs(5), applied).await;
        assert!(applied.is_ok(), "command {number} has not arrived");
    }
}

#[test]
#[ignore = "root"]
fn a_replica_applies_its_own_commands_without_another_event() {
    let conf = "<cluster name=\"one\" config_version=\"1\"><clusternodes>\
                <clusternode name=\"iscsi1\" nodeid=\"1\"/></clusternodes></cluster>";
    let mut lab = Lab::new(&Setup::new(conf, 1));
    lab.start_all();
    let replica = ReplicaHandle::join(&lab.home(0).socket(), b"counter\0", "test");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let counted = count(replica.expect("the daemon runs"));
    runtime.expect("the system has resources").block_on(async {
        tokio::time::timeout(TIMEOUT, counted).await.expect("it is quick");
    });
}

/// Polls all replicas until the first one has installed a view of these nodes.
fn await_view(replicas: &mut [Strict], nodes: &[u32]) {
    let end = Instant::now() + TIMEOUT;
    while Instant::now() < end {
        for (index, replica) in replicas.iter_mut().enumerate() {
            match replica.event(Some(Instant::now() + Duration::from_millis(10))).expect("it runs")
            {
                Some(Event::Wanted) => replica.give(b"").expect("it runs"),
                Some(Event::View(view))
                    if index == 0
                        && view.members.iter().map(|it| it.node).eq(nodes.iter().copied()) =>
                {
                    return;
                }
                _ => {}
            }
        }
    }
    panic!("no view of {nodes:?}");
}

#[test]
#[ignore = "root"]
fn a_replica_on_a_refused_node_does_not_stop_the_others() {
    let conf = |version: u32| {
        let node = |n: u32| format!("<clusternode name=\"iscsi{n}\" nodeid=\"{n}\"/>");
        let nodes: String = (1..=3).map(node).collect();
        format!(
            "<cluster name=\"some\" config_version=\"{version}\">\
             <clusternodes>{nodes}</clusternodes></cluster>"
        )
    };
    let mut lab = Lab::new(&Setup::new(&conf(1), 3));
    let write = |lab: &Lab, host: usize, version: u32| {
        fs::write(lab.home(host).config(), conf(version)).expect("it is writable");
    };
    lab.start_all();
    let mut watch = lab.watch(0);
    lab.kill(2);
    watch.lost(2);
    lab.agree(&[0, 1]);
    write(&lab, 2, 9);
    lab.start(2, &[]);
    lab.logged(2, "this node has config version 9, the cluster only 1");

    let join = |host: usize| {
        let connection = lab.connect(host).expect("the daemon runs");
        Strict::join(connection, b"counter", 1).expect("the daemon runs")
    };
    let refused = join(2);
    let mut replicas = [join(0), join(1), refused];
    await_view(&mut replicas, &[1, 2]);

    write(&lab, 0, 10);
    assert_eq!(lab.run(0, "cman_tool version -r").code, Some(0), "{}", lab.log(0));
    await_view(&mut replicas, &[1, 2, 3]);
}
