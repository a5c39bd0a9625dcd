//! A replica of a manager applies its own commands at once, without another event of the cluster.

use std::time::Duration;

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
