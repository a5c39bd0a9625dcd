//! Clones, their primaries, and services that run with them.

use std::collections::{BTreeMap, BTreeSet};

use crate::clones::ClonePolicy;
use crate::forecast::{Change, forecast};
use crate::machine::promotion::{CONSENT, Message};
use crate::machine::{
    Code, Command, Done, Job, Operation, Outcome, Phase, Request, Services, Task, Ticket,
};
use crate::policy::{ClusterPolicy, Domain, NodePolicy, Policy};
use crate::promotion::Report;
use crate::shell::control::ServiceView;

const CLONE: &str = "clone:db";
const PRIMARY: &str = "service:db";

fn instance(node: u32) -> String {
    format!("{CLONE}@n{node}")
}

/// Three nodes whose agents always succeed, and check the order of their actions.
struct Cluster {
    services: Services,
    /// The policy as the managers send it.
    policies: ClusterPolicy,
    up: BTreeSet<u32>,
    running: BTreeSet<(u32, String)>,
    count: u64,
}

impl Cluster {
    /// A promotable clone that prefers the last node. No job has run yet.
    fn new() -> Self {
        let node = |id| (id, NodePolicy { name: format!("n{id}"), fenced: true, standby: false });
        let instance = Policy { domain: Some("d".to_owned()), ..Policy::default() };
        let primary = Policy { with: Some(CLONE.to_owned()), ..instance.clone() };
        let clone = ClonePolicy { instance, primary: Some((PRIMARY.to_owned(), primary)) };
        let members = BTreeMap::from([(3, 1), (2, 2)]);
        let domain = Domain { ordered: true, nofailback: true, members, ..Domain::default() };
        let policies = ClusterPolicy {
            nodes: (1..=3).map(node).collect(),
            domains: BTreeMap::from([("d".to_owned(), domain)]),
            clones: BTreeMap::from([(CLONE.to_owned(), clone)]),
            ..ClusterPolicy::default()
        };
        let (services, up, running) = Default::default();
        let mut cluster = Self { services, policies, up, running, count: 0 };
        (1..=3).for_each(|id| cluster.boot(id));
        cluster.configure(|_| {});
        cluster
    }

    fn started() -> Self {
        let mut cluster = Self::new();
        cluster.work();
        cluster
    }

    fn configure(&mut self, change: impl FnOnce(&mut ClusterPolicy)) {
        self.policies.version += 1;
        change(&mut self.policies);
        self.services.on_command(1, Command::Configure(Box::new(self.policies.clone()), 1));
    }

    fn set_standby(&mut self, id: u32, on: bool) {
        self.configure(|it| it.nodes.get_mut(&id).expect("it exists").standby = on);
    }

    fn boot(&mut self, id: u32) {
        self.count += 1;
        self.running.retain(|(node, _)| *node != id);
        self.up.insert(id);
        self.services.on_view(self.up.iter().map(|id| (*id, 1)));
        let boot = self.count.to_string();
        self.services.on_command(id, Command::Arrive { boot, arrival: 1, first: true, at: 1 });
    }

    /// The node leaves, and its services keep running until it is fenced.
    fn lose(&mut self, id: u32) {
        self.up.remove(&id);
        self.services.on_view(self.up.iter().map(|id| (*id, 1)));
    }

    fn fence(&mut self, node: u32) {
        self.running.retain(|(id, _)| *id != node);
        let (boot, how) = (self.services.nodes()[&node].boot.clone(), "fenced".to_owned());
        self.services.on_command(1, Command::Off { node, boot, how, at: 1 });
    }

    fn ask(&mut self, service: &str, wish: Operation) {
        self.count += 1;
        let ticket = Ticket { node: 1, number: self.count };
        let request = Request { ticket, service: service.to_owned(), wish, at: 1 };
        self.services.on_command(1, Command::Ask(request));
    }

    fn report(&mut self, node: u32, service: &str, result: Outcome) {
        let generation = self.services.services()[service].generation;
        let done = Done { service: service.to_owned(), generation, result, at: 1 };
        self.services.on_command(node, Command::Done(done));
        self.services.assume_reports(&BTreeSet::new());
    }

    /// The jobs that end by themselves.
    fn jobs(&self) -> Vec<(u32, String, Job)> {
        let of = |id: &u32| {
            let job = |(name, task): (&str, Task)| (*id, name.to_owned(), task.job);
            self.services.duty(*id).into_iter().map(job).collect::<Vec<_>>()
        };
        self.up.iter().flat_map(of).filter(|(.., job)| *job != Job::Watch).collect()
    }

    fn run(&mut self, node: u32, name: &str, job: Job) {
        let key = (node, name.to_owned());
        let result = match job {
            Job::Look | Job::Watch if self.running.contains(&key) => Outcome::Runs,
            Job::Look | Job::Watch => Outcome::Absent,
            Job::Start => {
                assert_eq!(self.nodes_of(name), [0; 0], "{name} starts on n{node}");
                let needed = if name == PRIMARY { &instance(node) } else { name };
                self.running.insert(key);
                assert!(self.running.contains(&(node, instance(node))), "{needed} is missing");
                Outcome::Started
            }
            Job::Stop => {
                let is_last = name == PRIMARY || !self.nodes_of(PRIMARY).contains(&node);
                let is_gone = self.services.policies().clones.is_empty();
                assert!(is_last || is_gone, "{name} stops before its primary");
                self.running.remove(&key);
                Outcome::Stopped
            }
        };
        self.report(node, name, result);
    }

    /// Runs all jobs, those of the first node first.
    fn work(&mut self) {
        while let Some((node, name, job)) = self.jobs().into_iter().next() {
            self.run(node, &name, job);
        }
    }

    /// The nodes that run a service, or an instance of a clone.
    fn nodes_of(&self, name: &str) -> Vec<u32> {
        let running = self.running.iter().filter(|(_, it)| it.starts_with(name));
        running.map(|(node, _)| *node).collect()
    }

    fn placed(&self) -> (Vec<u32>, Vec<u32>) {
        (self.nodes_of(CLONE), self.nodes_of(PRIMARY))
    }

    fn alarms(&self) -> Vec<String> {
        let facts = self.services.facts(&Vec::from_iter(self.up.clone()), true).into_iter();
        facts.filter(|it| it.severity() < health::Severity::Note).map(|it| it.name).collect()
    }
}

#[test]
fn instances_run_everywhere_and_the_primary_waits_for_its_preferred_node() {
    assert_eq!(Cluster::started().placed(), (vec![1, 2, 3], vec![3]));
}

#[test]
fn another_instance_is_promoted_only_after_the_lost_primary_is_fenced() {
    let mut cluster = Cluster::started();
    cluster.lose(3);
    assert_eq!((cluster.jobs(), cluster.alarms()), (vec![], vec![PRIMARY.to_owned()]));
    cluster.fence(3);
    cluster.work();
    assert_eq!((cluster.placed(), cluster.alarms()), ((vec![1, 2], vec![2]), vec![]));
    let summary = cluster.services.summary(&instance(3), &[1, 2], true);
    assert_eq!(summary, "n3 was lost: fenced; waits for rgmanager on n3");
    cluster.boot(3);
    cluster.work();
    assert_eq!(cluster.placed(), (vec![1, 2, 3], vec![2]));
}

#[test]
fn a_failed_instance_restarts_and_the_primary_does_not_wait_for_it() {
    let mut cluster = Cluster::started();
    cluster.report(3, &instance(3), Outcome::Broken("it died".to_owned()));
    assert_eq!(cluster.jobs(), [(3, PRIMARY.to_owned(), Job::Stop)]);
    cluster.work();
    assert_eq!(cluster.placed(), (vec![1, 2, 3], vec![2]));
}

#[test]
fn standby_is_an_alarm_only_if_no_instance_is_left() {
    let mut cluster = Cluster::started();
    for id in [3, 2] {
        cluster.set_standby(id, true);
        cluster.work();
    }
    assert_eq!((cluster.placed(), cluster.alarms()), ((vec![1], vec![1]), vec![]));
    cluster.set_standby(1, true);
    cluster.work();
    assert_eq!(cluster.alarms().len(), 4);
}

#[test]
fn instances_follow_the_nodes_and_the_restricted_domain() {
    let mut cluster = Cluster::started();
    cluster.configure(|it| {
        let domain = it.domains.get_mut("d").expect("it exists");
        (domain.restricted, domain.members) = (true, BTreeMap::from([(1, 1), (4, 2)]));
        it.nodes.insert(4, NodePolicy { name: "n4".to_owned(), ..NodePolicy::default() });
    });
    cluster.boot(4);
    cluster.work();
    assert_eq!(cluster.placed(), (vec![1, 4], vec![1]));
    assert_eq!(cluster.services.instances(CLONE).count(), 2);
}

#[test]
fn a_disabled_clone_is_the_reason_why_its_primary_waits() {
    let mut cluster = Cluster::started();
    (1..=3).for_each(|id| cluster.ask(&instance(id), Operation::Disable));
    cluster.work();
    assert_eq!(cluster.services.explain(PRIMARY, &[1, 2, 3]).next, "clusvcadm -e clone:db");
}

#[test]
fn a_consent_that_leads_to_no_start_expires() {
    let mut cluster = Cluster::started();
    cluster.ask(PRIMARY, Operation::Disable);
    cluster.work();
    let start = |node| Operation::Enable { target: Some(node), only: true };
    let veto = Report { veto: Some("late".to_owned()), ..Report::default() };
    let ends: [&dyn Fn(&mut Cluster); 3] =
        [&|it| it.ask(PRIMARY, Operation::Disable), &|it| it.ask(PRIMARY, start(9)), &|it| {
            it.services.on_message(2, Message::Report(PRIMARY.to_owned(), veto.clone()));
        }];
    for end in ends {
        cluster.ask(&format!("{CONSENT}{PRIMARY}"), start(2));
        assert_eq!(cluster.services.evidence[PRIMARY].consent, Some(2));
        end(&mut cluster);
        assert_eq!(cluster.services.evidence[PRIMARY].consent, None);
        assert_eq!(cluster.services.services()[PRIMARY].target, None);
    }
}

#[test]
fn a_primary_that_is_found_broken_in_maintenance_mode_has_no_secondaries() {
    let mut cluster = Cluster::started();
    cluster.configure(|it| it.maintenance = true);
    assert!(cluster.services.follows(PRIMARY, 2));
    cluster.report(3, PRIMARY, Outcome::Broken("only its address is up".to_owned()));
    assert!(!cluster.services.follows(PRIMARY, 2));
}

#[test]
fn a_forecast_assumes_no_confirmation_by_a_manager_that_hangs() {
    for hangs in [false, true] {
        let mut services = Cluster::started().services;
        for id in [1, 2] {
            services.on_message(id, Message::Report(PRIMARY.to_owned(), Report::default()));
        }
        services.unresponsive.extend(hangs.then_some(3));
        let view = ServiceView { services, me: 1, members: vec![1, 2, 3], acting: true };
        let is_stranded = forecast(&view, &[Change::Fence(3)]).stranded().next().is_some();
        assert_eq!(is_stranded, hangs);
    }
}

#[test]
fn a_forecast_does_not_count_on_a_secondary_that_still_starts() {
    for (starting, is_stranded) in [(&[1][..], false), (&[1, 2], true)] {
        let mut cluster = Cluster::started();
        let evidence = cluster.services.evidence.get_mut(PRIMARY).unwrap();
        evidence.reports.values_mut().for_each(|it| it.record.promote(3));
        for id in starting {
            cluster.ask(&instance(*id), Operation::Restart);
        }
        let (services, members) = (cluster.services, vec![1, 2, 3]);
        let view = ServiceView { services, me: 1, members, acting: true };
        for change in [Change::Leave(3), Change::Standby(3, true), Change::Fence(3)] {
            let predicted = forecast(&view, &[change]);
            assert_eq!(predicted.stranded().next().is_some(), is_stranded, "{starting:?}");
        }
    }
}

/// `cluster service promote` is killed between its two requests.
#[test]
fn a_consent_covers_no_other_start_than_the_one_that_follows_it() {
    let enable = |target, only| Operation::Enable { target, only };
    for (start, consent) in [
        (enable(None, false), None),
        (enable(Some(2), false), None),
        (Operation::Restart, None),
        (enable(Some(2), true), Some(2)),
    ] {
        let mut cluster = Cluster::started();
        cluster.ask(PRIMARY, Operation::Disable);
        cluster.work();
        cluster.ask(&format!("{CONSENT}{PRIMARY}"), enable(Some(2), true));
        cluster.ask(PRIMARY, start);
        assert_eq!(cluster.services.evidence[PRIMARY].consent, consent, "{start:?}");
    }
}

/// `cluster service promote` predicts the start on the result of the consent.
#[test]
fn a_forecast_of_a_forecast_does_not_repeat_its_reply() {
    let mut cluster = Cluster::started();
    cluster.ask(PRIMARY, Operation::Disable);
    cluster.work();
    let view =
        ServiceView { services: cluster.services, me: 1, members: vec![1, 2, 3], acting: true };
    let start = |name| [Change::Operate(name, Operation::Enable { target: Some(2), only: true })];
    let consented = forecast(&view, &start(format!("{CONSENT}{PRIMARY}"))).after;
    let started = forecast(&consented, &start(PRIMARY.to_owned()));
    assert_eq!(started.refusal, None);
    assert_eq!(started.after.services.services()[PRIMARY].owner, Some(2));
}

#[test]
#[ignore = "slow"]
fn random_faults_never_cause_two_primaries_and_end_with_one() {
    kit::check_seeds(kit::seeds(0..200), |seed| {
        // A linear congruential generator (Knuth, MMIX).
        let mut state = seed;
        let mut below = |limit: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            usize::try_from(state >> 33).unwrap() % limit
        };
        let mut cluster = Cluster::new();
        for _ in 0..150 {
            let id = [1, 2, 3][below(3)];
            let (is_up, jobs) = (cluster.up.contains(&id), cluster.jobs());
            let runs = cluster.services.services()[&instance(id)].phase == Phase::Started;
            match below(24) {
                0 if is_up => cluster.lose(id),
                1 | 2 if !is_up => cluster.fence(id),
                3 | 4 if !is_up => cluster.boot(id),
                5 => cluster.set_standby(id, below(3) == 0),
                6 => cluster.ask(PRIMARY, Operation::Relocate { target: Some(id) }),
                7 => cluster.ask(&instance(id), Operation::Restart),
                8 if is_up && runs => {
                    cluster.report(id, &instance(id), Outcome::Broken("x".into()));
                }
                _ if jobs.is_empty() => {}
                _ => {
                    let (node, name, job) = &jobs[below(jobs.len())];
                    cluster.run(*node, name, *job);
                }
            }
        }
        for id in 1..=3 {
            cluster.set_standby(id, false);
            if !cluster.up.contains(&id) {
                cluster.boot(id);
            }
        }
        cluster.work();
        let (instances, primaries) = cluster.placed();
        assert_eq!((instances, primaries.len()), (vec![1, 2, 3], 1), "seed {seed}");
    });
}

#[test]
fn the_refusal_of_a_move_is_temporary_while_the_instance_starts() {
    let move_primary = |cluster: &mut Cluster| {
        cluster.ask(PRIMARY, Operation::Relocate { target: Some(2) });
        cluster.services.reply(Ticket { node: 1, number: cluster.count }).map(|reply| reply.code)
    };
    let mut cluster = Cluster::started();
    cluster.ask(&instance(2), Operation::Disable);
    cluster.work();
    assert_eq!(move_primary(&mut cluster), Some(Code::Depend));
    cluster.ask(&instance(2), Operation::Enable { target: None, only: false });
    assert_eq!(move_primary(&mut cluster), Some(Code::Again));
}

#[test]
fn the_stop_of_a_secondary_does_not_wait_for_the_primary() {
    let mut cluster = Cluster::started();
    cluster.ask(PRIMARY, Operation::Disable);
    cluster.ask(&instance(1), Operation::Disable);
    assert_eq!(cluster.jobs(), [(1, instance(1), Job::Stop), (3, PRIMARY.to_owned(), Job::Stop)]);
}
