use std::collections::BTreeMap;
use std::time::Duration;

use runtime::now::Now;
use runtime::replica::OldManager;

use super::{Action, Input, NodeAgent, START_BACKOFF, Standing};
use crate::machine::{
    CheckReport, Command, Done, Freezes, Job, Operation, Outcome, RULES, Request, Services, Ticket,
};
use crate::policy::{Claim, ClusterPolicy, NodePolicy, Policy, Recovery};

const WWW: &str = "service:www";

/// The only node of a cluster.
struct Node {
    node_agent: NodeAgent,
    services: Services,
    now: Duration,
}

impl Node {
    /// Processes an input, and delivers all commands that follow from it. Returns the jobs that
    /// begin.
    fn step(&mut self, standing: Standing, input: Input) -> Vec<Job> {
        let (mut input, mut jobs) = (Some(input), Vec::new());
        loop {
            self.now += Duration::from_millis(1);
            let now = Now { elapsed: self.now, unix: self.now.as_secs() };
            let input = input.take().unwrap_or(Input::Nothing);
            let mut is_done = true;
            for action in self.node_agent.step(now, &self.services, standing, input) {
                match action {
                    Action::Send(command) => {
                        self.services.on_command(1, command);
                        is_done = false;
                    }
                    Action::Run { job, .. } => jobs.push(job),
                    Action::Abort(_) | Action::Fence(_) => {}
                }
            }
            if is_done {
                return jobs;
            }
        }
    }

    fn ended(&mut self, standing: Standing, outcome: Outcome) -> Vec<Job> {
        self.step(standing, Input::Ended { service: WWW.to_owned(), outcome })
    }
}

/// A node that probes the service.
fn probing(policy: Policy) -> Node {
    let node = NodePolicy { name: "iscsi1".to_owned(), fenced: true, standby: false };
    let policies = ClusterPolicy {
        version: 1,
        nodes: BTreeMap::from([(1, node)]),
        services: BTreeMap::from([(WWW.to_owned(), policy)]),
        ..ClusterPolicy::default()
    };
    let node_agent = NodeAgent::new(1, "boot".to_owned(), 1, true);
    let mut node = Node { node_agent, services: Services::default(), now: Duration::ZERO };
    node.services.on_view([(1, 10)]);
    let configured = Input::Configured(Box::new(policies));
    assert_eq!(node.step(Standing::Acting, configured), [Job::Look]);
    node
}

/// A node that runs the service.
fn running(recovery: Recovery) -> Node {
    let mut node = probing(Policy { recovery, ..Policy::default() });
    assert_eq!(node.ended(Standing::Acting, Outcome::Absent), [Job::Start]);
    assert_eq!(node.ended(Standing::Acting, Outcome::Started), [Job::Watch]);
    node
}

#[test]
fn the_old_configuration_of_a_returning_node_decides_no_start() {
    for autostart in [false, true] {
        let configured = |version, autostart| {
            let node = NodePolicy { name: "iscsi1".to_owned(), fenced: true, standby: false };
            let policy = Policy { autostart, ..Policy::default() };
            Input::Configured(Box::new(ClusterPolicy {
                version,
                nodes: BTreeMap::from([(1, node)]),
                services: BTreeMap::from([(WWW.to_owned(), policy)]),
                ..ClusterPolicy::default()
            }))
        };
        let node_agent = NodeAgent::new(1, "boot".to_owned(), 1, true);
        let mut node = Node { node_agent, services: Services::default(), now: Duration::ZERO };
        node.services.on_view([(1, 10)]);
        node.node_agent.begin_read();
        assert_eq!(node.step(Standing::Acting, configured(1, !autostart)), []);
        node.node_agent.end_read();
        assert_eq!(node.step(Standing::Acting, configured(2, autostart)), [Job::Look]);
        let start = Vec::from_iter(autostart.then_some(Job::Start));
        assert_eq!(node.ended(Standing::Acting, Outcome::Absent), start);
    }
}

/// Otherwise the shutdown of the host would wait forever.
#[test]
fn a_manager_that_ends_stops_the_remains_of_a_disabled_service() {
    for stop in [Outcome::Stopped, Outcome::NotStopped("the disk is busy".to_owned())] {
        let mut node = probing(Policy { autostart: false, ..Policy::default() });
        assert_eq!(node.ended(Standing::Acting, Outcome::Partly("it failed".to_owned())), []);
        node.node_agent.leave();
        assert_eq!(node.step(Standing::Acting, Input::Nothing), [Job::Stop]);
        assert!(!node.node_agent.is_done(&node.services, Standing::Acting));
        assert_eq!(node.ended(Standing::Acting, stop), []);
        assert!(node.node_agent.is_done(&node.services, Standing::Acting));
    }
}

#[test]
fn a_manager_that_has_dropped_its_state_stops_nothing_in_maintenance_mode() {
    for (maintenance, stops) in [(true, vec![]), (false, vec![Job::Stop])] {
        let mut node = running(Recovery::Restart);
        let policies =
            ClusterPolicy { version: 2, maintenance, ..node.services.policies().clone() };
        node.step(Standing::Acting, Input::Configured(Box::new(policies)));
        node.services = Services::default();
        assert_eq!(node.step(Standing::Refusing(OldManager { node: 2 }), Input::Nothing), []);
        assert_eq!(node.step(Standing::Lost, Input::Nothing), stops);
        assert_eq!(node.node_agent.is_done(&node.services, Standing::Lost), maintenance);
    }
}

#[test]
fn a_start_waits_until_the_state_has_a_disk_that_was_attached_since() {
    let claims = [Claim::Exclusive("vdb1".to_owned())].into();
    let mut node = probing(Policy { claims, ..Policy::default() });
    node.services.on_rules(RULES);
    assert_eq!(node.step(Standing::Acting, Input::Nothing), []);
    let (service, generation) = (WWW.to_owned(), node.services.services()[WWW].generation);
    let probed = Done { service, generation, result: Outcome::Absent, at: 0 };
    node.services.on_command(1, Command::Done(probed));
    node.node_agent.identify_disks(|_| [("vdb1".to_owned(), "a".to_owned())].into());
    let now = Now { elapsed: node.now, unix: 0 };
    let actions = node.node_agent.step(now, &node.services, Standing::Acting, Input::Nothing);
    let [Action::Abort(_), Action::Send(report)] = &actions[..] else { panic!("{actions:?}") };
    node.services.on_command(1, report.clone());
    node.node_agent.identify_disks(|_| BTreeMap::new());
    assert_eq!(node.step(Standing::Acting, Input::Nothing), [Job::Start]);
    assert!(node.services.lacks_disks(1, &BTreeMap::new()), "a failed path keeps its UUID");
}

#[test]
fn a_long_reason_of_a_check_without_a_result_is_sent_once() {
    let mut node = running(Recovery::Restart);
    let report = CheckReport { words: "ä".repeat(400), stopped: false };
    node.step(Standing::Acting, Input::Unanswered { service: WWW.to_owned(), report });
    assert_eq!(node.services.services()[WWW].unanswered, "ä".repeat(250));
    let later = Now { elapsed: Duration::from_secs(60), unix: 60 };
    assert_eq!(node.node_agent.step(later, &node.services, Standing::Acting, Input::Nothing), []);
}

#[test]
fn the_report_of_a_check_is_not_repeated_for_a_later_job() {
    let mut node = running(Recovery::Restart);
    let report = CheckReport { words: "no answer".to_owned(), stopped: false };
    node.step(Standing::Acting, Input::Unanswered { service: WWW.to_owned(), report });
    let policies =
        ClusterPolicy { version: 2, maintenance: true, ..node.services.policies().clone() };
    node.step(Standing::Acting, Input::Configured(Box::new(policies)));
    assert_eq!(node.ended(Standing::Acting, Outcome::Broken("down".to_owned())), [Job::Watch]);
    assert_ne!(node.services.services()[WWW].unanswered, "no answer");
}

/// Otherwise a service with `recovery="disable"` would stay disabled after a loss of quorum.
#[test]
fn a_service_that_did_not_stop_without_quorum_has_not_failed() {
    let mut node = running(Recovery::Disable);
    assert_eq!(node.step(Standing::Lost, Input::Nothing), [Job::Stop]);
    let failed = Outcome::NotStopped("the disk is busy".to_owned());
    assert_eq!(node.ended(Standing::Lost, failed), []);
    assert_eq!(node.step(Standing::Acting, Input::Nothing), [Job::Stop], "the rest of it");
    assert_eq!(node.ended(Standing::Acting, Outcome::Stopped), [Job::Look]);
    assert_eq!(node.ended(Standing::Acting, Outcome::Absent), [Job::Start]);
}

/// Otherwise the other nodes would wait for a proof that the service has stopped, and fence a node
/// that was shut down.
#[test]
fn a_manager_ends_after_its_last_report_was_received() {
    let mut node = running(Recovery::Restart);
    node.node_agent.leave();
    assert_eq!(node.step(Standing::Acting, Input::Nothing), [Job::Stop]);
    let now = Now { elapsed: node.now, unix: 1 };
    let stopped = Input::Ended { service: WWW.to_owned(), outcome: Outcome::Stopped };
    let actions = node.node_agent.step(now, &node.services, Standing::Acting, stopped);
    assert!(matches!(&actions[..], [Action::Send(_)]), "{actions:?}");
    assert!(
        !node.node_agent.is_done(&node.services, Standing::Acting),
        "it may not have been sent yet"
    );
    for action in actions {
        if let Action::Send(command) = action {
            node.services.on_command(1, command);
        }
    }
    node.step(Standing::Acting, Input::Nothing);
    assert!(node.node_agent.is_done(&node.services, Standing::Acting));
}

#[test]
fn a_service_in_backoff_is_tried_at_once_when_its_definition_changes() {
    let mut node = running(Recovery::Restart);
    let fail = |node: &mut Node, outcome| {
        assert_eq!(node.ended(Standing::Acting, outcome), [Job::Stop]);
        node.ended(Standing::Acting, Outcome::Stopped)
    };
    let typo = || Outcome::NotStarted("there is no unit ngnix".to_owned());
    assert_eq!(fail(&mut node, Outcome::Broken("it has stopped".to_owned())), [Job::Start]);
    // The definition changes while a start with the old one runs.
    node.node_agent.set_redefined([WWW.to_owned()]);
    assert_eq!(fail(&mut node, typo()), [Job::Start]);
    assert_eq!(fail(&mut node, typo()), [], "a change causes one attempt");
    node.node_agent.set_redefined([WWW.to_owned()]);
    assert_eq!(node.step(Standing::Acting, Input::Nothing), [Job::Start]);
    assert!(!node.services.summary(WWW, &[1], true).contains("ngnix"));
}

#[test]
fn a_service_that_no_node_could_start_is_tried_again_after_the_backoff() {
    let jobs_after = |wait| {
        let mut node = running(Recovery::Restart);
        let broken = Outcome::Broken("it has stopped".to_owned());
        for outcome in [broken, Outcome::NotStarted("it exits".to_owned())] {
            assert_eq!(node.ended(Standing::Acting, outcome), [Job::Stop]);
            node.ended(Standing::Acting, Outcome::Stopped);
        }
        node.now += wait;
        node.step(Standing::Acting, Input::Nothing)
    };
    assert_eq!(jobs_after(START_BACKOFF / 2), []);
    assert_eq!(jobs_after(START_BACKOFF), [Job::Start]);
}

#[test]
fn a_removed_service_that_does_not_stop_delays_no_stop_after_a_loss_of_quorum() {
    let mut node = running(Recovery::Restart);
    let outcome = Outcome::NotStopped("its script is missing".to_owned());
    let failed = || Input::Ended { service: "service:old".to_owned(), outcome: outcome.clone() };
    assert_eq!(node.step(Standing::Acting, failed()), [Job::Stop]);
    assert_eq!(node.step(Standing::Acting, failed()), []);
    assert_eq!(node.step(Standing::Lost, Input::Nothing), [Job::Stop, Job::Stop]);
}

#[test]
fn a_removed_service_is_left_alone_after_the_confirmation_of_its_stop() {
    let mut node = running(Recovery::Restart);
    let outcome = Outcome::NotStopped("its script is missing".to_owned());
    node.node_agent.receive(node.now, Input::Ended { service: "service:old".to_owned(), outcome });
    node.node_agent.forget("service:old");
    assert_eq!(node.step(Standing::Acting, Input::Nothing), []);
    assert_eq!(node.node_agent.weight(), 1);
}

fn ask(node: &mut Node, wish: Operation, number: u64) -> Vec<Job> {
    let request = Request { ticket: Ticket { node: 1, number }, service: WWW.into(), wish, at: 0 };
    node.step(Standing::Acting, Input::Request(request))
}

/// The next manager of a node that has frozen its service. It has a new state, and has not acted.
fn restarted_after_a_freeze() -> (Node, Freezes) {
    let mut old = running(Recovery::Restart);
    old.services.on_rules(RULES);
    ask(&mut old, Operation::Freeze, 1);
    let stored = old.services.later_freezes(&Freezes::default()).expect("it was frozen");
    let node_agent = NodeAgent::new(1, "boot".to_owned(), 2, false);
    let mut node = Node { node_agent, services: Services::default(), now: Duration::ZERO };
    node.services.on_rules(RULES);
    node.services.on_view([(1, 11)]);
    node.node_agent.set_freezes(&stored);
    let policies = Box::new(old.node_agent.policies().clone());
    node.node_agent.receive(Duration::ZERO, Input::Configured(policies));
    (node, stored)
}

#[test]
fn a_freeze_outlasts_all_managers() {
    let partly = Outcome::Partly("a disk is unmounted".to_owned());
    for (found, after_thaw) in
        [(Outcome::Runs, Job::Watch), (Outcome::Absent, Job::Look), (partly, Job::Look)]
    {
        let (mut node, _) = restarted_after_a_freeze();
        assert_eq!(node.step(Standing::Lost, Input::Nothing), [], "no stop without quorum");
        assert_eq!(node.step(Standing::Acting, Input::Nothing), [Job::Look]);
        assert_eq!(node.ended(Standing::Acting, found), []);
        assert_eq!(ask(&mut node, Operation::Thaw, 1), [after_thaw]);
    }
}

#[test]
fn a_node_that_was_absent_does_not_undo_an_unfreeze() {
    let (mut node, stored) = restarted_after_a_freeze();
    node.step(Standing::Acting, Input::Nothing);
    node.ended(Standing::Acting, Outcome::Runs);
    ask(&mut node, Operation::Thaw, 1);
    node.services.on_command(1, Command::Frozen(stored.clone()));
    assert!(!node.services.is_held(WWW));
    assert!(node.services.later_freezes(&stored).is_some_and(|it| it.services.is_empty()));
}

#[test]
fn a_freeze_beside_an_older_manager_is_stored_after_the_upgrade() {
    let (mut node, none) = (running(Recovery::Restart), Freezes::default());
    ask(&mut node, Operation::Freeze, 1);
    assert_eq!(node.services.later_freezes(&none), Some(Freezes::default()));
    node.services.on_rules(RULES);
    assert!(node.services.later_freezes(&none).is_some_and(|it| it.services.contains(WWW)));
}
