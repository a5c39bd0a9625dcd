//! Copies of a service on other nodes than its owner, and the limits of a successful request.

use services::forecast::jobs;
use services::machine::{Code, Job, Operation, Outcome, Phase};
use services::policy::Policy;
use services::{Caveat, Stray};

use crate::cluster::{Cluster, ENABLE, NODES, OTHER, SERVICE, busy};

/// Ends all jobs. The service is found on the nodes 1 and 2, and stops only on its owner.
fn work_with_a_stuck_copy(cluster: &mut Cluster) {
    while let Some((node, name, job, _)) = jobs(cluster).into_iter().next() {
        let result = match job {
            Job::Stop if cluster.services()[&name].owner == Some(node) => Outcome::Stopped,
            Job::Stop => Outcome::NotStopped(busy()),
            Job::Look | Job::Watch if node == 3 => Outcome::Absent,
            Job::Look | Job::Watch => Outcome::Runs,
            Job::Start => panic!("the running service is adopted"),
        };
        cluster.finish(node, &name, result);
    }
}

/// The service runs on node 1, and has failed to stop on node 2.
fn with_a_stuck_copy() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.add(SERVICE, Policy::default());
    work_with_a_stuck_copy(&mut cluster);
    cluster
}

fn due(cluster: &Cluster) -> Vec<(u32, Job)> {
    jobs(cluster).into_iter().map(|(node, _, job, _)| (node, job)).collect()
}

#[test]
fn a_disabled_copy_with_a_failed_stop_is_not_probed_during_maintenance() {
    for maintenance in [false, true] {
        let mut cluster = with_a_stuck_copy();
        cluster.ask(SERVICE, Operation::Disable);
        work_with_a_stuck_copy(&mut cluster);
        cluster.configure(|it| it.maintenance = maintenance);
        work_with_a_stuck_copy(&mut cluster);
        cluster.end_backoff(SERVICE);
        assert_eq!(due(&cluster), Vec::from_iter((!maintenance).then_some((2, Job::Look))));
    }
}

#[test]
fn only_the_node_with_the_failed_stop_probes_a_disabled_copy() {
    let mut cluster = Cluster::new();
    cluster.add(SERVICE, Policy::default());
    for node in NODES {
        cluster.finish(node, SERVICE, Outcome::Runs);
    }
    cluster.finish(2, SERVICE, Outcome::NotStopped(busy()));
    cluster.ask(SERVICE, Operation::Disable);
    cluster.finish(1, SERVICE, Outcome::Stopped);
    // The stop on the owner causes one probe of each running copy.
    cluster.finish(3, SERVICE, Outcome::Runs);
    cluster.end_backoff(SERVICE);
    assert_eq!(due(&cluster), [(2, Job::Look)]);
}

/// Adds [`OTHER`], which must be apart from the service with the stuck copy. Node 3 is in standby.
/// `on_node_2` is the result of the probe for the new service there.
fn with_rival(on_node_2: &Outcome) -> Cluster {
    let mut cluster = with_a_stuck_copy();
    cluster.set_standby(3, true);
    cluster.add(OTHER, Policy { apart_from: [SERVICE.to_owned()].into(), ..Policy::default() });
    for node in NODES {
        cluster.finish(node, OTHER, if node == 2 { on_node_2.clone() } else { Outcome::Absent });
    }
    cluster
}

#[test]
fn a_service_waits_until_the_stuck_copy_of_its_rival_has_stopped() {
    let mut cluster = with_rival(&Outcome::Absent);
    assert_eq!(cluster.services()[OTHER].owner, None);
    cluster.end_backoff(SERVICE);
    assert_eq!(cluster.job(2, SERVICE), Some(Job::Stop));
    assert_eq!(cluster.services()[OTHER].owner, None, "the next stop can fail too");
    cluster.finish(2, SERVICE, Outcome::Stopped);
    assert_eq!(cluster.job(2, OTHER), Some(Job::Start));
}

#[test]
fn a_service_beside_the_stuck_copy_of_its_rival_keeps_running() {
    let mut cluster = with_rival(&Outcome::Runs);
    assert_eq!(cluster.try_to(OTHER, Operation::Restart), Some(Code::Domain));
    assert_eq!(cluster.job(2, OTHER), Some(Job::Watch));
}

#[test]
fn a_removed_service_with_a_stuck_copy_fails_only_where_a_manager_runs() {
    for (has_manager, place) in [(true, (Phase::Failed, Some(2))), (false, (Phase::Idle, None))] {
        let mut cluster = with_a_stuck_copy();
        if !has_manager {
            cluster.lose(2);
        }
        cluster.remove(SERVICE);
        cluster.finish(1, SERVICE, Outcome::Stopped);
        assert_eq!(cluster.place(SERVICE), place);
    }
}

#[test]
fn only_a_stop_is_unproven_on_an_absent_node() {
    let names = [SERVICE.to_owned()];
    let mut cluster = with_a_stuck_copy();
    cluster.lose(2);
    let unproven = cluster.seen().caveat(&names, Operation::Stop).expect("n2 is not fenced");
    assert_eq!(unproven, Caveat::MayRun("n2".to_owned()));
    assert_eq!(unproven.remedy(), "run this again when n2 is fenced, or its rgmanager is back");
    assert_eq!(cluster.seen().caveat(&names, ENABLE), None);
}

#[test]
fn only_a_lost_node_in_two_node_mode_can_undo_a_request() {
    for (contest, is_member) in [(true, false), (true, true), (false, false)] {
        let mut cluster = Cluster::running(Policy::default());
        cluster.configure(|it| it.contest = contest);
        cluster.lose(3);
        let mut view = cluster.seen();
        view.members.extend(is_member.then_some(3));
        let expected = (contest && !is_member).then(|| Caveat::Apart("n3".to_owned()));
        assert_eq!(view.caveat(&[SERVICE.to_owned()], Operation::Disable), expected);
        assert_eq!(view.caveat(&[SERVICE.to_owned()], Operation::Restart), None);
    }
}

#[test]
fn a_copy_that_its_manager_is_stopping_is_shown_without_an_error() {
    for (found, is_whole) in [(Outcome::Runs, true), (Outcome::Partly(busy()), false)] {
        let mut cluster = Cluster::running(Policy::default());
        cluster.arrive(2);
        cluster.finish(2, SERVICE, found);
        let expected = Stray { node: "n2".to_owned(), has_manager: true, is_whole, error: None };
        assert_eq!(cluster.stray(SERVICE), Some(expected));
    }
}

#[test]
fn a_stuck_copy_on_a_lost_node_needs_a_proof_only_for_the_next_start() {
    let mut cluster = with_a_stuck_copy();
    cluster.configure(|it| it.contest = true);
    cluster.lose(2);
    assert!(!cluster.awaits(2));
    cluster.finish(1, SERVICE, Outcome::Broken(busy()));
    cluster.work();
    assert_eq!((cluster.place(SERVICE), cluster.awaits(2)), ((Phase::Idle, None), true));
    cluster.fence(2);
    assert_eq!(cluster.job(1, SERVICE), Some(Job::Start));
}

#[test]
fn a_start_is_undone_when_a_copy_fails_to_stop() {
    let mut cluster = Cluster::new();
    cluster.add(SERVICE, Policy::default());
    cluster.work_until_start();
    cluster.arrive(2);
    cluster.finish(2, SERVICE, Outcome::Runs);
    assert_eq!(cluster.place(SERVICE), (Phase::Starting, Some(1)));
    cluster.finish(2, SERVICE, Outcome::NotStopped(busy()));
    assert_eq!(cluster.job(1, SERVICE), Some(Job::Stop));
}
