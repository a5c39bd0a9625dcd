use std::time::Duration;

use super::Outcome;
use crate::domain::{CRASH_GRACE, Command, Domain, FenceReason};
use crate::node_agent::tests::{DELAYS, at, host, now, plan, report, two};
use crate::node_agent::{Action, Input, NodeAgent};

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Node 1 with a fence device for node 2, and both nodes in the domain.
fn ready() -> (NodeAgent, Domain) {
    let (mut node_agent, mut domain) = two();
    (1..=2).for_each(|id| domain.on_command(id, Command::Join(host(id))));
    node_agent.set_plan(DELAYS, plan());
    at(1, &mut node_agent, &mut domain, Input::Seen(report(&[1, 2])));
    (node_agent, domain)
}

/// Starts `fence_node` for node 2, and returns the number of the run.
fn begin(node_agent: &mut NodeAgent, domain: &mut Domain, second: u64) -> u64 {
    let number = node_agent.manual().begin(2, seconds(second), domain);
    (0..2).for_each(|_| drop(at(second, node_agent, domain, Input::Nothing)));
    assert!(domain.nodes()[&2].work.is_some(), "no other node fences it now");
    number.expect("nobody fences node 2")
}

fn end(node_agent: &mut NodeAgent, domain: &mut Domain, second: u64, outcome: Outcome) {
    assert!(node_agent.manual().end(2, outcome, seconds(second)));
    (0..2).for_each(|_| drop(at(second, node_agent, domain, Input::Nothing)));
}

/// The cluster loses node 2. Returns whether this node calls its fence device.
fn lose(node_agent: &mut NodeAgent, domain: &mut Domain, second: u64) -> bool {
    domain.on_view([(1, 1)]);
    let mut done = at(second, node_agent, domain, Input::Seen(report(&[1])));
    for _ in 0..5 {
        done.extend(at(second, node_agent, domain, Input::Nothing));
    }
    done.iter().any(|action| matches!(action, Action::Call { .. }))
}

fn results(domain: &Domain) -> Vec<bool> {
    domain.history().iter().map(|record| record.stopped).collect()
}

#[test]
fn a_success_counts_once_after_any_number_of_failures() {
    for failures in 0..4 {
        let (mut node_agent, mut domain) = ready();
        let failed: Vec<u64> = (0..failures)
            .map(|_| {
                let number = begin(&mut node_agent, &mut domain, 2);
                end(&mut node_agent, &mut domain, 2, Err("broken".to_owned()));
                number
            })
            .collect();
        let number = begin(&mut node_agent, &mut domain, 3);
        // The daemon notices late that the earlier processes have ended.
        failed.iter().for_each(|number| node_agent.manual().close(2, *number, seconds(8)));
        end(&mut node_agent, &mut domain, 4, Ok(()));
        at(9, &mut node_agent, &mut domain, Input::Nothing);
        assert!(!domain.nodes()[&2].is_safe(), "the cluster still counts it");

        assert!(!lose(&mut node_agent, &mut domain, 12), "it is fenced again: {domain:?}");
        node_agent.manual().close(2, number, seconds(20));
        at(30, &mut node_agent, &mut domain, Input::Nothing);
        assert!(domain.is_safe(2, 1) && domain.victims().next().is_none());
        assert_eq!(results(&domain), [vec![false; failures], vec![true]].concat());
        let reasons = domain.history().iter().map(|record| record.with_reason().why);
        assert!(reasons.eq(vec![FenceReason::Asked; failures + 1]));
    }
}

#[test]
fn a_success_covers_no_later_loss() {
    let (mut node_agent, mut domain) = ready();
    let number = begin(&mut node_agent, &mut domain, 2);
    end(&mut node_agent, &mut domain, 3, Ok(()));
    node_agent.manual().close(2, number, seconds(18));
    (0..2).for_each(|_| drop(at(18, &mut node_agent, &mut domain, Input::Nothing)));
    assert_eq!(results(&domain), [false], "the node was not lost");
    let grace = CRASH_GRACE.as_secs();
    assert!(!lose(&mut node_agent, &mut domain, 19), "it may restart its daemon");
    assert!(lose(&mut node_agent, &mut domain, 19 + grace));
}

#[test]
fn agents_are_called_for_a_lost_node_after_a_failure() {
    let (mut node_agent, mut domain) = ready();
    let number = begin(&mut node_agent, &mut domain, 2);
    assert!(!lose(&mut node_agent, &mut domain, 3), "fence_node still works on it");
    // It was killed.
    node_agent.manual().close(2, number, seconds(18));
    assert!(lose(&mut node_agent, &mut domain, 4));
}

#[test]
fn a_run_is_announced_again_if_the_message_was_lost() {
    let (mut node_agent, mut domain) = ready();
    let begins = |done: &[Action]| {
        done.iter().any(|action| matches!(action, Action::Send(Command::Begin(_))))
    };
    assert!(node_agent.manual().begin(2, seconds(2), &domain).is_some());
    assert!(begins(&node_agent.step(now(2), &domain, true, Input::Nothing)));
    // The success arrives before the domain has accepted the attempt.
    assert!(node_agent.manual().end(2, Ok(()), seconds(2)));
    assert!(begins(&at(3, &mut node_agent, &mut domain, Input::Nothing)));
    assert!(!lose(&mut node_agent, &mut domain, 4));
    assert_eq!((domain.is_safe(2, 1), results(&domain)), (true, vec![true]));
}
