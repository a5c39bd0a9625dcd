//! Which node fences another one on which a service has failed to stop.

use services::machine::{Command, Outcome};
use services::policy::Policy;

use crate::cluster::{Cluster, OTHER, SERVICE, busy};

fn fail_to_stop(cluster: &mut Cluster, node: u32, name: &str) {
    cluster.finish(node, name, Outcome::Broken(busy()));
    cluster.finish(node, name, Outcome::NotStopped(busy()));
}

/// The fencer, the victim and the number of failed attempts.
fn attempts(cluster: &Cluster) -> Vec<(u32, u32, u32)> {
    let of = |me| cluster.to_fence(me).into_iter().map(move |(id, failed)| (me, id, failed));
    cluster.present().flat_map(of).collect()
}

#[test]
fn a_returning_manager_does_not_take_over_a_fencing() {
    let mut cluster = Cluster::running(Policy::default());
    cluster.lose(2);
    fail_to_stop(&mut cluster, 1, SERVICE);
    cluster.view(&[1, 2, 3]);
    cluster.arrive(2);
    assert_eq!(attempts(&cluster), [(3, 1, 0)]);
}

#[test]
fn two_nodes_with_failed_stops_fence_neither_themselves_nor_each_other_at_once() {
    let mut cluster = Cluster::running(Policy::default());
    cluster.fence(3);
    cluster.add(OTHER, Policy::default());
    cluster.work();
    fail_to_stop(&mut cluster, 1, SERVICE);
    fail_to_stop(&mut cluster, 2, OTHER);
    for _ in 0..4 {
        let all = attempts(&cluster);
        let [(fencer, node, spared)] = all[..] else { panic!("{all:?}") };
        assert_ne!(fencer, node);
        let words = busy();
        cluster.send(fencer, Command::Spared { node, spared, words, in_vain: false, at: 0 });
    }
}
