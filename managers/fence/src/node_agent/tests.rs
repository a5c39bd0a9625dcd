use std::time::Duration;

use runtime::now::Now;

use super::{Action, Claim, Delays, Input, NodeAgent};
use crate::domain::{Command, Domain, Host, Proof, Report, STILL_MEMBER, Seen};
use crate::plan::Plan;

pub(super) const DELAYS: Delays = Delays {
    post_fail: Duration::ZERO,
    post_join: Duration::from_secs(6),
    retry: Duration::from_secs(3),
    contest: Duration::from_secs(3),
    silence: Duration::from_secs(10),
    agents: Duration::from_secs(60),
};

pub(super) fn host(id: u32) -> Host {
    Host { name: format!("node{id}"), boot: "first".to_owned(), at: 0 }
}

/// Fence domain with two nodes, and the node agent of node 1.
pub(super) fn two() -> (NodeAgent, Domain) {
    let mut domain = Domain::default();
    domain.on_view([(1, 1), (2, 1)]);
    (1..=2).for_each(|id| domain.on_command(id, Command::Join(host(id))));
    domain.on_command(1, Command::Report(report(&[1, 2])));
    (NodeAgent::new(1, host(1), DELAYS, Plan::default()), domain)
}

pub(super) fn report(members: &[u32]) -> Report {
    let seen = |id| Seen {
        id,
        name: format!("node{id}"),
        member: members.contains(&id),
        silent: false,
        left: false,
    };
    Report { nodes: (1..=2).map(seen).collect(), ..Report::default() }
}

/// The host of node 2 is lost, so the domain does not wait for a restart of its daemon.
fn silent_loss() -> Report {
    let mut lost = report(&[1]);
    lost.nodes[1].silent = true;
    lost
}

/// The time `second` seconds after the start.
pub(super) fn now(second: u64) -> Now {
    Now { elapsed: Duration::from_secs(second), unix: second }
}

/// Executes a step at this second, and applies its commands to the domain.
pub(super) fn at(
    second: u64,
    node_agent: &mut NodeAgent,
    domain: &mut Domain,
    input: Input,
) -> Vec<Action> {
    let done = node_agent.step(now(second), domain, true, input);
    for action in &done {
        if let Action::Send(command) = action {
            domain.on_command(1, command.clone());
        }
    }
    done
}

#[test]
fn an_idle_agent_sends_nothing() {
    let (mut node_agent, mut domain) = two();
    assert_eq!(at(1, &mut node_agent, &mut domain, Input::Seen(report(&[1, 2]))), []);
    assert_eq!(node_agent.deadline(), None);
}

#[test]
fn a_missing_method_is_reported_and_fencing_is_retried() {
    let (mut node_agent, mut domain) = two();
    domain.on_view([(1, 1)]);
    // The steps report the loss, announce the fencing, and end the round, which has no method.
    at(1, &mut node_agent, &mut domain, Input::Seen(silent_loss()));
    for _ in 0..3 {
        at(1, &mut node_agent, &mut domain, Input::Nothing);
    }
    let victim = domain.nodes()[&2].victim.clone().expect("node 2 is a victim");
    assert_eq!((victim.attempt, victim.words.as_str()), (1, "no fence method is configured"));
    at(1, &mut node_agent, &mut domain, Input::Nothing);
    assert_eq!(node_agent.deadline(), Some(Duration::from_secs(4)));
    assert!(!domain.is_safe(2, 1));
}

/// A plan with one fence method for node 2.
pub(super) fn plan() -> Plan {
    plan_with("")
}

fn plan_with(attribute: &str) -> Plan {
    let text = format!(
        "<cluster><clusternodes><clusternode name=\"node2\" nodeid=\"2\"><fence>\
         <method name=\"1\"><device name=\"d\"/></method></fence></clusternode></clusternodes>\
         <fencedevices><fencedevice name=\"d\" agent=\"fence_x\" {attribute}/></fencedevices>\
         </cluster>"
    );
    Plan::read(&confdb::load::xml::load("cluster.conf", text.as_bytes()).tree)
}

#[test]
fn a_running_fence_agent_is_not_restarted_when_a_node_joins() {
    let (mut node_agent, mut domain) = two();
    node_agent.set_plan(DELAYS, plan());
    domain.on_view([(1, 1)]);
    let mut called = at(1, &mut node_agent, &mut domain, Input::Seen(silent_loss()));
    for _ in 0..3 {
        called.extend(at(1, &mut node_agent, &mut domain, Input::Nothing));
    }
    assert!(called.iter().any(|done| matches!(done, Action::Call { .. })), "{called:?}");
    let mut pauses = |between_views: bool| {
        node_agent.set_between_views(between_views);
        node_agent.step(now(2), &domain, false, Input::Nothing)
    };
    assert_eq!(pauses(true), []);
    assert!(matches!(pauses(false)[..], [Action::Abort(_)]), "without quorum it is ended");
}

#[test]
fn a_success_of_an_agent_that_turns_out_to_lack_metadata_counts_only_with_the_attribute() {
    for (attribute, is_safe) in [("", false), ("without_metadata=\"1\"", true)] {
        let (mut node_agent, mut domain) = two();
        node_agent.set_plan(DELAYS, plan_with(attribute));
        domain.on_view([(1, 1)]);
        let mut done = at(1, &mut node_agent, &mut domain, Input::Seen(silent_loss()));
        for _ in 0..3 {
            done.extend(at(1, &mut node_agent, &mut domain, Input::Nothing));
        }
        let shooting = done.iter().find_map(|it| {
            if let Action::Call { shooting, .. } = it { Some(*shooting) } else { None }
        });
        node_agent.set_agents([("fence_x".to_owned(), None)].into_iter().collect());
        let (shooting, words) = (shooting.unwrap(), String::new());
        at(2, &mut node_agent, &mut domain, Input::Answered { shooting, worked: true, words });
        (0..3).for_each(|_| drop(at(2, &mut node_agent, &mut domain, Input::Nothing)));
        assert_eq!(domain.history().iter().any(|it| it.stopped), is_safe, "{domain:?}");
    }
}

#[test]
fn an_interrupted_fencing_ends_when_the_victim_comes_back() {
    for restarted in [false, true] {
        let (mut node_agent, mut domain) = two();
        node_agent.set_plan(DELAYS, plan());
        domain.on_view([(1, 1)]);
        at(1, &mut node_agent, &mut domain, Input::Seen(silent_loss()));
        (0..3).for_each(|_| drop(at(1, &mut node_agent, &mut domain, Input::Nothing)));
        assert!(domain.nodes()[&2].work.is_some());
        if restarted {
            node_agent = NodeAgent::new(1, host(1), DELAYS, plan());
        } else {
            // Quorum is lost, and the agent is aborted.
            node_agent.step(now(2), &domain, false, Input::Nothing);
        }
        domain.on_view([(1, 1), (2, 1)]);
        domain.on_command(2, Command::Join(host(2)));
        at(3, &mut node_agent, &mut domain, Input::Seen(report(&[1, 2])));
        at(4, &mut node_agent, &mut domain, Input::Nothing);
        assert!(domain.nodes()[&2].is_back(), "{restarted}: {domain:?}");
        assert!(!domain.history()[0].stopped);
    }
}

#[test]
fn a_report_that_waited_for_quorum_does_not_cover_a_later_boot() {
    let (mut node_agent, mut domain) = two();
    node_agent.claim(Claim { node: 2, how: Proof::External, incarnation: None }, now(1));
    node_agent.step(now(1), &domain, false, Input::Nothing);
    // The node has booted and joined the others in the meantime, and is lost again.
    domain.on_command(2, Command::Join(Host { boot: "second".to_owned(), ..host(2) }));
    domain.on_view([(1, 1)]);
    at(90, &mut node_agent, &mut domain, Input::Seen(report(&[1])));
    at(91, &mut node_agent, &mut domain, Input::Nothing);
    assert!(!domain.nodes()[&2].is_safe(), "{domain:?}");
}

#[test]
fn a_success_for_a_member_is_refuted_although_the_domain_has_missed_its_return() {
    for has_fenced in [false, true] {
        let (mut node_agent, mut domain) = two();
        domain.on_view([(1, 1)]);
        domain.on_command(1, Command::Report(report(&[1])));
        node_agent.claim(Claim { node: 2, how: Proof::External, incarnation: None }, now(1));
        // Either the view or the cluster daemon shows the return first.
        let first = if has_fenced {
            domain.on_view([(1, 1), (2, 1)]);
            Input::Nothing
        } else {
            Input::Seen(report(&[1, 2]))
        };
        node_agent.step(now(1), &domain, false, first);
        at(2, &mut node_agent, &mut domain, Input::Nothing);
        for second in 2..12 {
            assert!(!domain.nodes()[&2].is_safe(), "{has_fenced}: {domain:?}");
            at(second, &mut node_agent, &mut domain, Input::Seen(report(&[1, 2])));
        }
        let is_refuted = domain.history().iter().any(|it| it.words.contains(STILL_MEMBER));
        assert!(is_refuted, "{has_fenced}: {domain:?}");
    }
}

#[test]
fn a_success_that_waited_for_the_domain_covers_only_a_prompt_loss() {
    for (lost, counts) in [(10, true), (50, false)] {
        let (mut node_agent, mut domain) = two();
        node_agent.claim(Claim { node: 2, how: Proof::External, incarnation: None }, now(1));
        for second in 1..55 {
            let members: &[u32] = if second < lost { &[1, 2] } else { &[1] };
            node_agent.step(now(second), &domain, false, Input::Seen(report(members)));
        }
        domain.on_view([(1, 1)]);
        at(55, &mut node_agent, &mut domain, Input::Seen(report(&[1])));
        at(56, &mut node_agent, &mut domain, Input::Nothing);
        assert_eq!(domain.nodes()[&2].is_safe(), counts, "{domain:?}");
    }
}

#[test]
fn a_report_to_a_new_fenced_counts_if_the_domain_state_arrives_soon() {
    for (arrives, counts) in [(2, true), (90, false)] {
        let (mut node_agent, mut domain) = two();
        domain.on_view([(1, 1)]);
        domain.on_command(1, Command::Report(report(&[1])));
        node_agent.claim(Claim { node: 2, how: Proof::Acknowledged, incarnation: None }, now(1));
        let none = Domain::default();
        assert_eq!(node_agent.step(now(1), &none, false, Input::Nothing), []);
        at(arrives, &mut node_agent, &mut domain, Input::Seen(report(&[1])));
        at(arrives, &mut node_agent, &mut domain, Input::Nothing);
        assert_eq!(domain.nodes()[&2].is_safe(), counts, "{domain:?}");
    }
}

#[test]
fn commands_without_effect_are_repeated() {
    let (mut node_agent, mut domain) = two();
    node_agent.set_weight(3);
    let mut step =
        |second, domain: &Domain| node_agent.step(now(second), domain, true, Input::Nothing);
    let weigh = [Action::Send(Command::Weigh { weight: 3, known: true })];
    assert_eq!(
        [step(5, &domain), step(5, &domain), step(6, &domain)],
        [weigh.to_vec(), Vec::new(), weigh.to_vec()]
    );
    domain.on_command(1, Command::Weigh { weight: 3, known: true });
    assert_eq!(step(9, &domain), []);
}

/// The service managers have asked the domain to guard the node while its `fenced` was stopped.
#[test]
fn a_restarted_fenced_joins_a_domain_that_guards_its_node() {
    let (_, mut domain) = two();
    domain.on_command(1, Command::Leave { at: 1 });
    domain.on_command(2, Command::Guard { node: 1, boot: host(1).boot });
    assert!(domain.nodes()[&1].outside, "{domain:?}");
    let mut restarted = NodeAgent::new(1, host(1), DELAYS, Plan::default());
    at(2, &mut restarted, &mut domain, Input::Seen(report(&[1, 2])));
    let node = &domain.nodes()[&1];
    assert!(node.joined && !node.outside, "{domain:?}");
}

#[test]
fn a_node_fenced_by_mistake_must_restart_its_state() {
    let (mut node_agent, mut domain) = two();
    at(1, &mut node_agent, &mut domain, Input::Nothing);
    // Node 1 lost its network but not its power, and node 2 trusts the wrong answer of a switch.
    domain.on_command(2, Command::Report(report(&[2])));
    domain.on_command(
        2,
        Command::Confirm { node: 1, how: Proof::External, at: 3, incarnation: None },
    );
    assert_eq!(at(4, &mut node_agent, &mut domain, Input::Nothing), [Action::Fall]);
    let mut node_agent = NodeAgent::new(1, host(1), DELAYS, Plan::default());
    assert_eq!(at(9, &mut node_agent, &mut domain, Input::Nothing).len(), 1);
    assert!(domain.is_safe(1, 1) && !domain.is_safe(1, 2) && domain.nodes()[&1].member);
}

#[test]
fn a_returning_node_that_was_fenced_leaves_the_cluster() {
    for fenced in [false, true] {
        let (_, mut domain) = two();
        (1..=2).for_each(|id| domain.on_command(id, Command::Join(host(id))));
        domain.on_view([(2, 1)]);
        domain.on_command(2, Command::Report(report(&[2])));
        if fenced {
            let (node, how) = (1, Proof::Acknowledged);
            domain.on_command(2, Command::Confirm { node, how, at: 0, incarnation: None });
        }
        domain.on_view([(1, 2), (2, 1)]);
        let mut node_agent = NodeAgent::new(1, host(1), DELAYS, Plan::default());
        node_agent.set_former_member();
        let done = at(1, &mut node_agent, &mut domain, Input::Seen(report(&[1, 2])));
        assert_eq!(done.contains(&Action::Fall), fenced, "{done:?}");
    }
}

/// The second at which node 1 begins to fence in a race from second 10. Node 2 runs `services`, and
/// its device may have `reported` it as off at some second.
fn start_of_fencing(delays: Delays, services: u32, reported: Option<u64>) -> Option<u64> {
    let (mut node_agent, mut domain) = two();
    node_agent.set_plan(delays, Plan::default());
    domain.on_command(2, Command::Weigh { weight: services, known: true });
    let mut lost = Report { contest: true, ..report(&[1]) };
    lost.nodes[1].silent = true;
    let first = (5..60).find(|&second| {
        if reported == Some(second) {
            node_agent.reported_off(2, now(second).elapsed);
        }
        if second == 10 {
            domain.on_view([(1, 1)]);
            at(second, &mut node_agent, &mut domain, Input::Seen(lost.clone()));
        }
        let done = at(second, &mut node_agent, &mut domain, Input::Nothing);
        done.iter().any(|it| matches!(it, Action::Send(Command::Begin(_))))
    });
    assert!(!domain.is_safe(2, 1), "a report is no proof");
    first
}

#[test]
fn a_node_that_is_reported_off_gets_a_short_head_start_in_a_fence_race() {
    for (reported, begins) in [(None, 13), (Some(10), 11), (Some(11), 12), (Some(5), 13)] {
        assert_eq!(start_of_fencing(DELAYS, 1, reported), Some(begins), "reported at {reported:?}");
    }
}

#[test]
fn the_head_start_in_a_fence_race_follows_the_post_fail_delay() {
    for delay in [0, 1, 3, 30] {
        let delays = Delays { post_fail: Duration::from_secs(delay), ..DELAYS };
        let winner = 10 + delay;
        assert_eq!(start_of_fencing(delays, 0, None), Some(winner));
        assert_eq!(start_of_fencing(delays, 1, None), Some(winner + 3), "after {delay} s");
        assert_eq!(start_of_fencing(delays, 1, Some(10)), Some(winner + 1), "after {delay} s");
    }
}

#[test]
fn services_that_start_or_stop_during_a_fence_race_do_not_change_the_winner() {
    for (before, after, begins) in [(1, 0, 15), (0, 1, 18)] {
        let (mut node_agent, mut domain) = two();
        node_agent.set_plan(Delays { post_fail: Duration::from_secs(5), ..DELAYS }, plan());
        domain.on_command(2, Command::Weigh { weight: 1, known: true });
        domain.on_view([(1, 1)]);
        let mut lost = Report { contest: true, ..report(&[1]) };
        lost.nodes[1].silent = true;
        at(10, &mut node_agent, &mut domain, Input::Seen(lost));
        for (second, weight) in [(10, before), (11, after)] {
            node_agent.set_weight(weight);
            domain.on_command(1, Command::Weigh { weight, known: true });
            at(second, &mut node_agent, &mut domain, Input::Nothing);
            assert_eq!(node_agent.deadline(), Some(Duration::from_secs(begins)), "at {second} s");
        }
    }
}

#[test]
fn a_crashed_daemon_of_a_pair_must_be_back_on_the_ring_within_the_token_timeout() {
    for (services, returns, begins) in [(0, false, 20), (1, false, 25), (0, true, 30)] {
        let (mut node_agent, mut domain) = two();
        domain.on_command(2, Command::Weigh { weight: services, known: true });
        domain.on_view([(1, 1)]);
        let seen = |members: &[u32]| Input::Seen(Report { contest: true, ..report(members) });
        at(10, &mut node_agent, &mut domain, seen(&[1]));
        at(10, &mut node_agent, &mut domain, Input::Nothing);
        if returns {
            at(15, &mut node_agent, &mut domain, seen(&[1, 2]));
            at(15, &mut node_agent, &mut domain, Input::Nothing);
        }
        assert_eq!(
            node_agent.deadline(),
            Some(Duration::from_secs(begins)),
            "{services} {returns}"
        );
    }
}

#[test]
fn the_watchdog_of_a_guest_is_skipped_whatever_this_host_is() {
    let text = "<cluster><clusternodes><clusternode name='node2' nodeid='2'><fence>\
                <method><device name='watchdog'/></method><method><device name='d'/></method>\
                </fence></clusternode></clusternodes></cluster>";
    let plan = Plan::read(&confdb::load::xml::load("cluster.conf", text.as_bytes()).tree);
    for (is_guest, expected) in [(false, "watchdog"), (true, "d")] {
        let (mut node_agent, mut domain) = two();
        node_agent.set_plan(DELAYS, plan.clone());
        node_agent.set_guest(!is_guest);
        domain.on_rules(crate::domain::RULES);
        domain.on_command(2, Command::Guest { is_guest });
        domain.on_view([(1, 1)]);
        let mut done = at(1, &mut node_agent, &mut domain, Input::Seen(silent_loss()));
        (0..3).for_each(|_| done.extend(at(1, &mut node_agent, &mut domain, Input::Nothing)));
        let is_called =
            |it: &Action| matches!(it, Action::Call { device, .. } if device.name == expected);
        assert!(done.iter().any(is_called), "{done:?}");
    }
}

/// The time at which node 1 begins to fence in a race from second 10, which it should lose. Node 2
/// has these `methods`, and its `fenced` supports these `rules`.
fn start_of_loser(methods: &str, rules: u32) -> Option<Duration> {
    let text = format!(
        "<cluster><clusternodes><clusternode name='node2' nodeid='2'><fence>{methods}</fence>\
         </clusternode></clusternodes></cluster>"
    );
    let plan = Plan::read(&confdb::load::xml::load("cluster.conf", text.as_bytes()).tree);
    let (mut node_agent, mut domain) = two();
    node_agent.set_plan(DELAYS, plan);
    domain.on_command(2, Command::Weigh { weight: 1, known: true });
    domain.on_rules(rules);
    at(5, &mut node_agent, &mut domain, Input::Nothing);
    domain.on_rules(crate::domain::RULES);
    domain.on_view([(1, 1)]);
    at(10, &mut node_agent, &mut domain, Input::Seen(Report { contest: true, ..silent_loss() }));
    at(10, &mut node_agent, &mut domain, Input::Nothing);
    node_agent.deadline()
}

#[test]
fn a_delay_shortens_the_head_start_only_if_every_device_has_it() {
    let delayed = "<method><device name='d' delay='2'/></method>";
    let start = |methods: &str| start_of_loser(methods, crate::domain::RULES);
    assert_eq!(start(delayed), Some(Duration::from_secs(11)));
    let both = format!("<method><device name='e'/></method>{delayed}");
    assert_eq!(start(&both), Some(Duration::from_secs(13)));
}

#[test]
fn the_head_start_of_release_0_5_follows_its_grace_after_a_refusal() {
    assert_eq!(start_of_loser("", crate::domain::RULES), Some(Duration::from_secs(13)));
    // The winner may have noticed a refusal just now.
    assert_eq!(start_of_loser("", 3), Some(Duration::from_secs(28)));
}

#[test]
fn only_the_winner_subtracts_the_time_until_it_noticed_a_refusal() {
    for (services, begins) in [(0, 14), (1, 25)] {
        let (mut node_agent, mut domain) = two();
        domain.on_command(2, Command::Weigh { weight: services, known: true });
        domain.on_view([(1, 1)]);
        node_agent.set_outage(Duration::from_secs(6));
        at(10, &mut node_agent, &mut domain, Input::Seen(Report { contest: true, ..report(&[1]) }));
        at(10, &mut node_agent, &mut domain, Input::Nothing);
        assert_eq!(node_agent.deadline(), Some(Duration::from_secs(begins)), "{services}");
    }
}
