mod changes;
mod clones;
mod colocation;
mod cost;
mod forbidden;
mod leases;
mod modes;
mod names;
mod placement;
mod proofs;
mod reasons;
mod recovery;

use std::collections::BTreeMap;

use super::{Code, Command, Done, Goal, Job, Operation, Outcome, Phase, Request, Services, Ticket};
use crate::policy::{ClusterPolicy, Domain, NodePolicy, Policy, Recovery};

const WWW: &str = "service:www";

/// Two nodes and a service that is running on the first one. Both nodes have probed it.
fn running() -> Services {
    let node =
        |id: u32| (id, NodePolicy { name: format!("iscsi{id}"), fenced: id == 1, standby: false });
    let policies = ClusterPolicy {
        version: 1,
        nodes: (1..=2).map(node).collect(),
        services: BTreeMap::from([(WWW.to_owned(), Policy::default())]),
        ..ClusterPolicy::default()
    };
    let mut services = Services::default();
    services.on_view([(1, 10), (2, 20)]);
    services.on_command(1, Command::Configure(Box::new(policies), 1));
    for id in 1..=2 {
        arrive(&mut services, id, "boot");
        done(&mut services, id, Outcome::Absent);
    }
    assert_eq!(job(&services, 1), Some(Job::Start));
    done(&mut services, 1, Outcome::Started);
    assert_eq!((job(&services, 1), job(&services, 2)), (Some(Job::Watch), None));
    services
}

fn arrive(services: &mut Services, id: u32, boot: &str) {
    let boot = boot.to_owned();
    services.on_command(id, Command::Arrive { boot, arrival: 1, first: false, at: 1 });
}

fn job(services: &Services, id: u32) -> Option<Job> {
    services.duty(id).get(WWW).map(|task| task.job)
}

fn done(services: &mut Services, id: u32, result: Outcome) {
    let generation = services.services()[WWW].generation;
    let done = Done { service: WWW.to_owned(), generation, result, at: 2 };
    services.on_command(id, Command::Done(done));
}

/// Reports a health check after which the service is left as it is.
fn report(services: &mut Services, id: u32, words: &str, stopped: bool, at: u64) {
    let (service, generation) = (WWW.to_owned(), services.services()[WWW].generation);
    let words = words.to_owned();
    services.on_command(id, Command::Unanswered { service, generation, words, stopped, at });
}

fn ask(services: &mut Services, id: u32, wish: Operation) -> Option<Code> {
    let number = services.replied * 1000 + u64::try_from(services.replies.len()).expect("few");
    let ticket = Ticket { node: id, number };
    let request = Request { ticket, service: WWW.to_owned(), wish, at: 3 };
    services.on_command(id, Command::Ask(request));
    services.reply(ticket).map(|reply| reply.code)
}

fn words() -> String {
    "the disk is busy".to_owned()
}

#[test]
fn services_fail_over_once_a_lost_node_is_proven_stopped() {
    let mut services = running();
    services.on_view([(2, 20)]);
    assert_eq!(job(&services, 2), None, "nobody knows whether it still runs");
    let explained = services.explain(WWW, &[2]);
    assert_eq!(explained.next, "fence_tool confirm iscsi1");
    assert_eq!(services.explain(WWW, &[1, 2]).next, "on iscsi1: systemctl start rgmanager");
    let off = |boot: &str| Command::Off { node: 1, boot: boot.into(), how: "fenced".into(), at: 4 };
    services.on_command(2, off("another"));
    assert_eq!(job(&services, 2), None, "that was another life of the node");
    services.on_command(2, off("boot"));
    assert_eq!(job(&services, 2), Some(Job::Start));
    assert_eq!(services.services()[WWW].why, "iscsi1 was lost: fenced");
}

#[test]
fn only_a_failed_restart_in_place_disables_a_service() {
    let after = |events: fn(&mut Services)| {
        let mut services = running();
        let mut policies = services.policies().clone();
        policies.version = 2;
        let policy = policies.services.get_mut(WWW).expect("it is configured");
        policy.recovery = Recovery::RestartDisable;
        services.on_command(1, Command::Configure(Box::new(policies), 3));
        events(&mut services);
        services.services()[WWW].goal
    };
    let restart_fails = |services: &mut Services| {
        for result in [Outcome::Broken(words()), Outcome::Stopped, Outcome::NotStarted(words())] {
            done(services, 1, result);
        }
    };
    assert_eq!(after(restart_fails), Goal::Off);
    let failover_fails = |services: &mut Services| {
        services.on_view([(2, 20)]);
        let (boot, how) = ("boot".to_owned(), "fenced".to_owned());
        services.on_command(2, Command::Off { node: 1, boot, how, at: 4 });
        assert_eq!(job(services, 2), Some(Job::Start));
        done(services, 2, Outcome::NotStarted(words()));
    };
    assert_eq!(after(failover_fails), Goal::Run);
}

#[test]
fn a_service_on_a_lost_node_is_not_shown_as_running() {
    let mut services = running();
    let state = |services: &Services, members: &[u32], acting: bool| {
        let shown = services.condition(WWW, members, acting);
        (shown.state, shown.number, shown.owner, shown.why)
    };
    let runs = ("started", 112, Some(1), "it starts by itself".to_owned());
    assert_eq!(state(&services, &[1, 2], true), runs);
    assert_eq!(services.hints(&[1, 2], true), Vec::<String>::new());
    let lost = ("recovering", 118, None, "not running: iscsi1 is lost".to_owned());
    let hint = "service:www: not running: iscsi1 is lost; waits for proof that iscsi1 has stopped, \
                where it may still run; the cluster fences it; once you have made \
                sure that it is off: fence_tool confirm iscsi1";
    // A node without quorum receives no view without the other manager.
    let mut alone = services.clone();
    alone.keep_members(&[2]);
    assert_eq!(
        (state(&alone, &[2], false), alone.hints(&[2], false)),
        (lost.clone(), [hint].map(str::to_owned).to_vec())
    );
    let mut here = services.clone();
    here.keep_members(&[1]);
    let stopped = "not running: the cluster has no quorum here".to_owned();
    assert_eq!(state(&here, &[1], false), ("stopped", 110, None, stopped));
    services.on_view([(2, 20)]);
    assert_eq!(
        (state(&services, &[2], true), services.hints(&[2], true)),
        (lost, [hint].map(str::to_owned).to_vec())
    );
    // The node is still a member: only its manager has gone, and the service keeps running.
    assert_eq!(state(&services, &[1, 2], true), runs);
    assert!(services.hints(&[1, 2], true)[0].ends_with(": on iscsi1: systemctl start rgmanager"));
}

#[test]
fn a_service_can_be_disabled_while_its_check_hangs() {
    let mut services = running();
    arrive(&mut services, 1, "boot");
    assert_eq!(job(&services, 1), Some(Job::Look));
    assert_eq!(ask(&mut services, 2, Operation::Disable), None);
    assert_eq!(job(&services, 1), Some(Job::Stop));
    done(&mut services, 1, Outcome::Stopped);
    assert_eq!(services.condition(WWW, &[1, 2], true).state, "disabled");
    assert!(services.replies.iter().any(|reply| reply.code == Code::Success));
}

#[test]
fn a_check_without_a_result_only_causes_a_warning() {
    let mut services = running();
    let before = services.clone();
    report(&mut services, 2, "it is not there", false, 9);
    assert_eq!(services, before, "that is for its owner to say");
    report(&mut services, 1, "libvirt hangs", false, 9);
    assert_eq!((job(&services, 1), job(&services, 2)), (Some(Job::Watch), None));
    let hint = "service:www is left running, but a check had no answer: libvirt hangs";
    assert_eq!(services.hints(&[1, 2], true), [hint]);
    report(&mut services, 1, "", false, 10);
    assert_eq!(services, before);
}

#[test]
fn a_restarted_manager_adopts_running_services() {
    let mut services = running();
    services.on_view([(2, 20)]);
    services.on_view([(1, 11), (2, 20)]);
    arrive(&mut services, 1, "boot");
    assert_eq!((job(&services, 1), job(&services, 2)), (Some(Job::Look), None));
    done(&mut services, 1, Outcome::Runs);
    assert_eq!((job(&services, 1), job(&services, 2)), (Some(Job::Watch), None));
}

/// Two-node mode: the nodes lose each other for a moment, and both stay quorate.
#[test]
fn a_rejoining_node_is_checked_for_running_services_first() {
    let mut services = running();
    let policies = ClusterPolicy { version: 2, contest: true, ..services.policies().clone() };
    services.on_command(1, Command::Configure(Box::new(policies), 3));
    done(&mut services, 1, Outcome::Broken(words()));
    done(&mut services, 1, Outcome::Stopped);
    for id in 1..=2 {
        assert_eq!(job(&services, id), Some(Job::Start));
        done(&mut services, id, Outcome::NotStarted(words()));
        done(&mut services, id, Outcome::Stopped);
    }
    services.on_view([(1, 10)]);
    assert_eq!(job(&services, 1), None, "it was last on the other node, which may try again");
    services.on_view([(1, 10), (2, 20)]);
    assert_eq!(job(&services, 1), None);
    arrive(&mut services, 2, "boot");
    assert_eq!((job(&services, 1), job(&services, 2)), (None, Some(Job::Look)));
    done(&mut services, 2, Outcome::Partly(words()));
    assert_eq!((job(&services, 1), job(&services, 2)), (None, Some(Job::Stop)));
}

#[test]
fn a_start_that_only_one_of_two_partitions_has_decided_waits_for_a_proof() {
    let mut shared = running();
    let policies = ClusterPolicy { version: 2, contest: true, ..shared.policies().clone() };
    shared.on_command(1, Command::Configure(Box::new(policies), 3));
    ask(&mut shared, 1, Operation::Disable);
    done(&mut shared, 1, Outcome::Stopped);
    for (me, peer) in [(1, 2), (2, 1)] {
        let mut side = shared.clone();
        ask(&mut side, me, Operation::Enable { target: Some(me), only: true });
        assert_eq!(job(&side, me), Some(Job::Start));
        side.on_view([(me, me * 10)]);
        assert_eq!((job(&side, me), side.awaits(peer)), (None, true));
        assert_eq!(side.explain(WWW, &[me]).next, format!("fence_tool confirm iscsi{peer}"));
        let (boot, how) = ("boot".to_owned(), "fenced".to_owned());
        side.on_command(me, Command::Off { node: peer, boot, how, at: 4 });
        assert_eq!(job(&side, me), Some(Job::Start));
    }
}

#[test]
fn a_failed_stop_causes_fencing_unless_the_service_was_disabled() {
    let mut services = running();
    done(&mut services, 1, Outcome::Broken(words()));
    assert_eq!(job(&services, 1), Some(Job::Stop));
    done(&mut services, 1, Outcome::NotStopped(words()));
    assert_eq!((services.to_fence(1), services.to_fence(2)), (vec![], vec![(1, 0)]));
    assert_eq!(services.services()[WWW].phase, Phase::Stopping);
    // If an operator disables the service, a failed stop causes no fencing.
    let mut services = running();
    assert_eq!(ask(&mut services, 1, Operation::Disable), None);
    done(&mut services, 1, Outcome::NotStopped(words()));
    assert_eq!(services.to_fence(2), []);
    assert_eq!(services.services()[WWW].phase, Phase::Failed);
    // By disabling the service after that, an operator confirms that nothing of it is running.
    assert_eq!(ask(&mut services, 1, Operation::Disable), None);
    done(&mut services, 1, Outcome::NotStopped(words()));
    assert_eq!(services.services()[WWW].state(), ("disabled", 119));
    assert_eq!(ask(&mut services, 2, Operation::Enable { target: Some(2), only: false }), None);
    assert_eq!(job(&services, 2), Some(Job::Start));
}

#[test]
fn local_restarts_are_limited_within_restart_expire() {
    let mut services = running();
    let mut policies = services.policies().clone();
    let policy = Policy { max_restarts: 1, restart_expire: 10, ..Policy::default() };
    policies.services.insert(WWW.to_owned(), policy);
    services
        .on_command(1, Command::Configure(Box::new(ClusterPolicy { version: 2, ..policies }), 3));
    let mut breaks = |at: u64| {
        for result in [Outcome::Broken(words()), Outcome::Stopped] {
            let generation = services.services()[WWW].generation;
            let done = Done { service: WWW.to_owned(), generation, result, at };
            services.on_command(1, Command::Done(done));
        }
        done(&mut services, 1, Outcome::Started);
        services.services()[WWW].owner
    };
    assert_eq!([breaks(20), breaks(40), breaks(45)], [Some(1), Some(1), Some(2)]);
}

/// The program of the service dies, and its init script cannot stop a dead process.
#[test]
fn the_same_stop_failure_fences_only_one_node() {
    let cannot_stop = |services: &mut Services, id: u32, why: &str| {
        done(services, id, Outcome::Broken(words()));
        done(services, id, Outcome::NotStopped(why.to_owned()));
    };
    let fenced = |services: &mut Services, id: u32, boot: &str| {
        services.on_view([(3 - id, 10 * (3 - id))]);
        let (boot, how) = (boot.to_owned(), "fenced".to_owned());
        services.on_command(3 - id, Command::Off { node: id, boot, how, at: 4 });
        assert_eq!(job(services, 3 - id), Some(Job::Start));
        done(services, 3 - id, Outcome::Started);
        services.on_view([(id, 11), (3 - id, 10 * (3 - id))]);
        arrive(services, id, "next");
        done(services, id, Outcome::Absent);
    };
    let mut services = running();
    let mut policies = services.policies().clone();
    policies.nodes.values_mut().for_each(|node| node.fenced = true);
    services
        .on_command(1, Command::Configure(Box::new(ClusterPolicy { version: 2, ..policies }), 3));
    cannot_stop(&mut services, 1, "no process 4711");
    assert_eq!(services.to_fence(2), [(1, 0)]);
    fenced(&mut services, 1, "boot");
    let mut again = services.clone();
    cannot_stop(&mut again, 2, "no process 815");
    assert_eq!((again.to_fence(1), again.services()[WWW].phase), (vec![], Phase::Failed));
    assert!(again.services()[WWW].why.contains("a node was already fenced for that"));
    assert_eq!(
        again.explain(WWW, &[1, 2]).next,
        "clusvcadm -d service:www && clusvcadm -e service:www"
    );
    assert_eq!(ask(&mut again, 1, Operation::Disable), None);
    done(&mut again, 2, Outcome::NotStopped(words()));
    assert_eq!(ask(&mut again, 1, Operation::Enable { target: Some(1), only: false }), None);
    assert_eq!(job(&again, 1), Some(Job::Start), "the recommended commands work");
    // Another reason may cause the fencing of another node.
    cannot_stop(&mut services, 2, "the disk is busy");
    assert_eq!(services.to_fence(1), [(2, 0)]);
    // The device reported success, but the node is still running: it controls another machine.
    let words = "success".to_owned();
    services.on_command(1, Command::Spared { node: 2, spared: 0, words, in_vain: true, at: 5 });
    assert_eq!((services.to_fence(1), services.services()[WWW].phase), (vec![], Phase::Failed));
}

/// Three nodes: one service fails to stop on the first node, then another one on the second.
#[test]
fn another_node_takes_over_if_the_fencing_node_fails() {
    let node =
        |id: u32| (id, NodePolicy { name: format!("iscsi{id}"), fenced: true, standby: false });
    let names = ["service:a", "service:b"];
    let policy = |name: &str| (name.to_owned(), Policy::default());
    let policies = ClusterPolicy {
        version: 1,
        nodes: (1..=3).map(node).collect(),
        services: names.map(policy).into(),
        ..ClusterPolicy::default()
    };
    let mut services = Services::default();
    services.on_view([(1, 10), (2, 20), (3, 30)]);
    services.on_command(1, Command::Configure(Box::new(policies), 1));
    (1..=3).for_each(|id| arrive(&mut services, id, "boot"));
    let report = |services: &mut Services, id: u32, name: &str, result: Outcome| {
        let (service, generation) = (name.to_owned(), services.services()[name].generation);
        services.on_command(id, Command::Done(Done { service, generation, result, at: 2 }));
    };
    for id in 1..=3 {
        names.iter().for_each(|name| report(&mut services, id, name, Outcome::Absent));
    }
    let breaks = |services: &mut Services, id: u32, name: &str| {
        report(services, id, name, Outcome::Started);
        report(services, id, name, Outcome::Broken(words()));
        report(services, id, name, Outcome::NotStopped(words()));
    };
    let fenced_by = |services: &Services| [1, 2, 3].map(|id| services.to_fence(id));
    breaks(&mut services, 1, "service:a");
    assert_eq!(fenced_by(&services), [vec![], vec![(1, 0)], vec![]]);
    breaks(&mut services, 2, "service:b");
    assert_eq!(fenced_by(&services), [vec![], vec![(1, 0)], vec![]], "2 is at work on 1");
    let mut gone = services.clone();
    gone.on_view([(1, 10), (3, 30)]);
    assert_eq!(fenced_by(&gone), [vec![], vec![], vec![(1, 0), (2, 0)]]);
    let spared = |spared| {
        let (node, words, in_vain) = (1, "no answer".to_owned(), false);
        Command::Spared { node, spared, words, in_vain, at: 3 }
    };
    services.on_command(2, spared(0));
    assert_eq!(fenced_by(&services), [vec![], vec![], vec![(1, 1), (2, 0)]]);
    // An operator disables the service, so the node no longer has to be fenced.
    let (ticket, wish) = (Ticket { node: 1, number: 1 }, Operation::Disable);
    let request = Request { ticket, service: "service:a".to_owned(), wish, at: 4 };
    services.on_command(1, Command::Ask(request));
    assert_eq!((services.to_fence(3), services.to_release(3)), (vec![(2, 0)], vec![(1, 1)]));
    services.on_command(3, spared(1));
    assert_eq!(services.to_release(3), []);
}

#[test]
fn requests_return_the_codes_of_rgmanager() {
    let mut services = running();
    let enable = Operation::Enable { target: Some(1), only: false };
    assert_eq!(ask(&mut services, 1, enable), Some(Code::Runs));
    assert_eq!(ask(&mut services, 1, Operation::Migrate), Some(Code::Invalid));
    assert_eq!(ask(&mut services, 1, Operation::Freeze), Some(Code::Success));
    assert_eq!(ask(&mut services, 1, enable), Some(Code::Frozen));
    assert_eq!(ask(&mut services, 1, Operation::Thaw), Some(Code::Success));
    assert_eq!(ask(&mut services, 1, Operation::Relocate { target: Some(3) }), Some(Code::Node));
    assert_eq!(ask(&mut services, 1, Operation::Disable), None);
    done(&mut services, 1, Outcome::Stopped);
    assert_eq!(services.replies.back().map(|reply| reply.code), Some(Code::Success));
    assert_eq!(ask(&mut services, 1, Operation::Restart), Some(Code::Invalid));
    assert_eq!(ask(&mut services, 1, Operation::Lock), Some(Code::Success));
    assert_eq!(ask(&mut services, 1, enable), Some(Code::Again));
}

#[test]
fn a_relocated_service_starts_without_an_address_check() {
    let mut services = running();
    let ran = |services: &Services| services.services()[WWW].ran;
    assert_eq!(ask(&mut services, 1, Operation::Relocate { target: None }), None);
    done(&mut services, 1, Outcome::Stopped);
    assert_eq!((job(&services, 2), ran(&services)), (Some(Job::Start), true));
    done(&mut services, 2, Outcome::NotStarted(words()));
    done(&mut services, 2, Outcome::Stopped);
    assert_eq!((job(&services, 1), ran(&services)), (Some(Job::Start), false));
    done(&mut services, 1, Outcome::Started);
    assert_eq!(ask(&mut services, 1, Operation::Disable), None);
    done(&mut services, 1, Outcome::Stopped);
    assert_eq!(ask(&mut services, 1, Operation::Enable { target: None, only: false }), None);
    assert_eq!((job(&services, 1), ran(&services)), (Some(Job::Start), false));
}

#[test]
fn a_service_that_runs_alone_starts_only_where_all_others_were_looked_for() {
    let alone = Policy { exclusive: true, ..Policy::default() };
    let policies = [("service:alone", alone), (WWW, Policy::default())];
    let policies = ClusterPolicy {
        version: 1,
        nodes: [(1, NodePolicy { name: "iscsi1".to_owned(), fenced: true, standby: false })].into(),
        services: policies.map(|(name, policy)| (name.to_owned(), policy)).into(),
        ..ClusterPolicy::default()
    };
    let mut services = Services::default();
    services.on_view([(1, 10)]);
    services.on_command(1, Command::Configure(Box::new(policies), 1));
    arrive(&mut services, 1, "boot");
    let absent =
        Done { service: "service:alone".into(), generation: 0, result: Outcome::Absent, at: 2 };
    services.on_command(1, Command::Done(absent));
    let starts = |services: &Services| services.duty(1).contains_key("service:alone");
    assert!(!starts(&services), "the other one may run here");
    done(&mut services, 1, Outcome::Runs);
    assert!(!starts(&services), "the other one runs here");
    assert_eq!(job(&services, 1), Some(Job::Watch));
}

#[test]
fn the_reason_of_a_fencing_is_kept_when_an_operator_stops_the_service() {
    let mut services = running();
    services.on_view([(1, 10), (2, 20)]);
    done(&mut services, 1, Outcome::Broken(words()));
    done(&mut services, 1, Outcome::NotStopped(words()));
    assert_eq!(services.to_fence(2), [(1, 0)]);
    assert_eq!(ask(&mut services, 2, Operation::Stop), None);
    services.on_view([(2, 20)]);
    let (boot, how) = ("boot".to_owned(), "fenced".to_owned());
    services.on_command(2, Command::Off { node: 1, boot, how, at: 4 });
    assert!(services.services()[WWW].blamed.contains(&super::reason(&words())));
}

/// Node 2 joins while its agents are slow, and an operator moves the service there at that time.
#[test]
fn the_node_that_an_operator_chose_outranks_a_pending_failback() {
    let mut services = running();
    let mut policies = services.policies().clone();
    let members = BTreeMap::from([(1, 1), (2, 2)]);
    let domain = Domain { ordered: true, members, ..Domain::default() };
    policies.domains = BTreeMap::from([("first".to_owned(), domain)]);
    policies.services.get_mut(WWW).unwrap().domain = Some("first".to_owned());
    services
        .on_command(1, Command::Configure(Box::new(ClusterPolicy { version: 2, ..policies }), 3));
    services.on_view([(1, 10), (2, 21)]);
    let boot = "next".to_owned();
    services.on_command(2, Command::Arrive { boot, arrival: 2, first: true, at: 4 });
    assert_eq!(ask(&mut services, 1, Operation::Disable), None);
    done(&mut services, 1, Outcome::Stopped);
    assert_eq!(ask(&mut services, 1, Operation::Enable { target: Some(2), only: false }), None);
    done(&mut services, 2, Outcome::Absent);
    done(&mut services, 2, Outcome::Started);
    assert_eq!((job(&services, 1), job(&services, 2)), (None, Some(Job::Watch)));
}

/// `clusvcadm -e` would be refused for a service that is frozen, or that needs another one.
#[test]
fn the_advice_for_a_dependent_service_is_a_command_that_works() {
    let mut services = running();
    assert_eq!(ask(&mut services, 1, Operation::Disable), None);
    done(&mut services, 1, Outcome::Stopped);
    let needs = |name: &str, needed: &str| {
        let depend = Some(format!("service:{needed}"));
        (format!("service:{name}"), Policy { depend, ..Policy::default() })
    };
    let others = [
        needs("shop", "www"),
        needs("page", "shop"),
        needs("typo", "wwww"),
        needs("egg", "hen"),
        needs("hen", "egg"),
    ];
    let mut policies = ClusterPolicy { version: 2, ..services.policies().clone() };
    policies.services.extend(others.clone());
    services.on_command(1, Command::Configure(Box::new(policies), 3));
    for (name, _) in others {
        for id in 1..=2 {
            let done =
                Done { service: name.clone(), generation: 0, result: Outcome::Absent, at: 2 };
            services.on_command(id, Command::Done(done));
        }
    }
    let next = |services: &Services, name: &str| services.explain(name, &[1, 2]).next;
    assert_eq!(next(&services, "service:page"), "clusvcadm -e service:www");
    assert_eq!(ask(&mut services, 1, Operation::Freeze), Some(Code::Success));
    assert_eq!(next(&services, "service:page"), "clusvcadm -U service:www");
    assert_eq!(
        (next(&services, "service:typo"), next(&services, "service:egg")),
        Default::default()
    );
    assert!(services.explain("service:typo", &[]).waits.ends_with("which is not in cluster.conf"));
}

#[test]
fn a_lost_node_is_confirmed_by_its_id_after_its_removal() {
    let mut services = running();
    services.on_view([(2, 20)]);
    let mut policies = ClusterPolicy { version: 2, ..services.policies().clone() };
    policies.nodes.remove(&1);
    services.on_command(2, Command::Configure(Box::new(policies), 3));
    assert_eq!(services.explain(WWW, &[2]).next, "fence_tool confirm 1");
}
