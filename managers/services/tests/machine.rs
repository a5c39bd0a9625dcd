//! Rules of the state machine that other crates can observe.

use std::collections::BTreeMap;

use common::replica::Shared;
use services::clones::ClonePolicy;
use services::internal::{ChangeReport, Message, Replicated, after_all_jobs};
use services::machine::{Command, Phase, Services};
use services::policy::{ClusterPolicy, NodePolicy, Policy};

/// The first version of the rules with evidence for a promotion, and with reports of changes.
const RULES: u32 = 4;

#[test]
fn a_new_clone_gets_its_primary_although_a_node_is_absent() {
    let (clone, primary) = ("clone:db".to_owned(), "service:db".to_owned());
    let mut services = Services::default();
    services.on_rules(RULES);
    services.on_view([(1, 1), (2, 1), (3, 1)]);
    let boot = || "first".to_owned();
    for id in 1..=3 {
        services.on_command(id, Command::Arrive { boot: boot(), arrival: 1, first: true, at: 1 });
    }
    services.on_view([(1, 1), (2, 1)]);
    services.on_command(1, Command::Off { node: 3, boot: boot(), how: "fenced".to_owned(), at: 1 });

    let node = |id| (id, NodePolicy { name: format!("n{id}"), fenced: true, standby: false });
    let with_clone = Policy { with: Some(clone.clone()), ..Policy::default() };
    let promotable =
        ClonePolicy { instance: Policy::default(), primary: Some((primary.clone(), with_clone)) };
    let policy = ClusterPolicy {
        version: 1,
        nodes: (1..=3).map(node).collect(),
        clones: BTreeMap::from([(clone, promotable)]),
        ..ClusterPolicy::default()
    };
    services.on_command(1, Command::Configure(Box::new(policy), 1));
    assert_eq!(after_all_jobs(&services).services()[&primary].phase, Phase::Started);
}

#[test]
fn a_report_of_changes_counts_only_if_all_managers_support_it() {
    for (rules, counts) in [(RULES - 1, false), (RULES, true)] {
        let mut replica = Replicated::default();
        replica.on_rules(rules);
        let before = replica.clone();
        let report =
            ChangeReport { version: 2, services: ["vm:a".to_owned()].into(), missing: [].into() };
        replica.on_command(1, Message::Changes(report, 7));
        assert_eq!(replica != before, counts, "rules {rules}");
    }
}
