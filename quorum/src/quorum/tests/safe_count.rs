//! Unsafe files, after and during a rolling upgrade.

use super::cluster::Cluster;
use super::*;
use crate::safe_count::begin;

const WAITS: Rules = Rules {
    wait_for_all: true,
    tie_breaker: None,
    last_man_standing: None,
    allow_downscale: false,
};

/// Turns the safe settings of a node into the literal ones.
type Literal = fn(&Config) -> Config;

fn expects_one(safe: &Config) -> Config {
    Config::new(safe.me, safe.votes.clone(), Some(Votes::ONE), false).expect("it is configured")
}

fn corosync_expects_one(safe: &Config) -> Config {
    expects_one(safe).with_corosync_rules(false, Rules::default(), &Rules::default())
}

fn two_node(safe: &Config) -> Config {
    safe.clone().with_corosync_rules(true, Rules::default(), &Rules::default())
}

/// A cluster whose nodes are upgraded one after the other.
struct Upgrade {
    cluster: Cluster,
    upgraded: Vec<Config>,
    /// Number of upgraded nodes, which are the first ones.
    done: usize,
}

impl Upgrade {
    /// The nodes of the last release have formed these partitions.
    fn new(literal: Literal, parts: &[u8]) -> Self {
        let mut cluster = Cluster::new(&alloc::vec![1; parts.len()], &[], &Rules::default());
        let mut upgraded = Vec::new();
        for config in &mut cluster.configs {
            let (old, none) = (literal(config), Rules::default());
            let mut safe = config.clone();
            if old.is_corosync() {
                safe = safe.with_corosync_rules(false, none.clone(), &none);
            }
            upgraded.push(safe.with_literal(&old));
            *config = old;
        }
        cluster.counters = cluster.configs.iter().map(Quorum::new).collect();
        let mut upgrade = Self { cluster, upgraded, done: 0 };
        upgrade.divide(parts);
        upgrade
    }

    /// As in the daemon, a node announces its state before it learns the releases of the others.
    fn divide(&mut self, parts: &[u8]) {
        let done = self.done;
        self.cluster.divide_with(parts, &NodeSet::new(), |me, counter| {
            begin(counter, (done..parts.len()).all(|old| parts[old] != parts[me]));
        });
        self.cluster.wait();
        assert_eq!(self.cluster.disagreement(), None, "{parts:?}");
    }

    /// Upgrades the next node. The others of the first partition must stay quorate.
    fn next(&mut self) {
        let (at, parts) = (self.done, self.cluster.parts.clone());
        let mut apart = parts.clone();
        apart[at] = 99;
        self.divide(&apart);
        assert!(self.cluster.quorate_parts().contains(&0), "node {at} has left");
        self.cluster.counters[at] = Quorum::new(&self.upgraded[at]);
        self.done += 1;
        self.divide(&apart);
        assert!(!self.cluster.quorate_parts().contains(&99), "node {at} has started");
        self.divide(&parts);
        assert!(self.cluster.quorate_parts().contains(&0), "node {at} is back");
    }
}

#[test]
fn an_upgrade_ends_with_the_safe_count_and_never_costs_the_quorum() {
    for literal in [expects_one, corosync_expects_one, two_node] {
        for parts in [&[0, 0, 0][..], &[0, 0, 0, 4], &[0, 0, 0, 4, 5]] {
            let mut upgrade = Upgrade::new(literal, parts);
            (0..3).for_each(|_| upgrade.next());
            let first = &upgrade.cluster.counters[0];
            let all = u64::try_from(parts.len()).expect("there are few nodes");
            assert_eq!((first.verdict.expected.to_u64(), first.two_node()), (all, false));
        }
    }
}

#[test]
fn a_minority_keeps_its_quorum_until_the_safe_count_has_one() {
    for literal in [expects_one, corosync_expects_one, two_node] {
        let mut upgrade = Upgrade::new(literal, &[0, 0, 0, 4, 5]);
        (0..2).for_each(|_| upgrade.next());
        upgrade.divide(&[0, 0, 3, 4, 5]);
        assert!(upgrade.cluster.quorate_parts().contains(&0));
        // A member that has lost the quorum does not regain it by the literal count.
        upgrade.divide(&[0, 1, 3, 4, 5]);
        let is_lost = !upgrade.cluster.quorate_parts().contains(&0);
        upgrade.divide(&[0, 0, 3, 4, 5]);
        assert_eq!(upgrade.cluster.quorate_parts().contains(&0), !is_lost);
    }
}

/// Nodes of a `corosync.conf` with these rules, which have all been members.
fn complete(nodes: usize, rules: &Rules) -> Cluster {
    let mut cluster = Cluster::new(&alloc::vec![1; nodes], &[], &Rules::default());
    for config in &mut cluster.configs {
        *config = config.clone().with_corosync_rules(false, rules.clone(), rules);
    }
    cluster.counters = cluster.configs.iter().map(Quorum::new).collect();
    cluster.divide(&alloc::vec![0; nodes], &NodeSet::new());
    cluster
}

#[test]
fn lowered_votes_of_a_corosync_conf_do_not_end_the_wait_unless_an_operator_sets_them() {
    let rules = Rules { last_man_standing: Some(core::time::Duration::ZERO), ..WAITS };
    let mut cluster = complete(5, &rules);
    for parts in [[0, 0, 0, 0, 5], [0, 0, 0, 4, 5], [0, 0, 3, 4, 5], [0, 0, 3, 3, 3]] {
        cluster.divide(&parts, &NodeSet::new());
        cluster.wait();
        assert_eq!(cluster.quorate_parts(), [0].into());
    }
    cluster.divide(&[0, 1, 3, 3, 3], &NodeSet::new());
    cluster.divide(&[0, 0, 3, 3, 3], &NodeSet::new());
    assert!(cluster.quorate_parts().is_empty(), "both expected votes are present");
    let first = &mut cluster.counters[0];
    assert_eq!(first.on_message(node(1), &Message::SetExpected(Votes::new(2))), Ok(()));
    assert!(first.verdict.quorate);
}
