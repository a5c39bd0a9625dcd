//! The managers of three nodes, whose jobs end as a test decides.

use std::ops::Deref;

use runtime::replica::Shared;
use services::clones::ClonePolicy;
use services::forecast::jobs;
use services::machine::{
    Code, Command, Done, Job, LocalState, Operation, Outcome, Phase, Request, Services, Ticket,
};
use services::policy::{ClusterPolicy, Domain, NodePolicy, Policy};
use services::shell::control::ServiceView;

pub(crate) const NODES: [u32; 3] = [1, 2, 3];
pub(crate) const SERVICE: &str = "service:db";
pub(crate) const OTHER: &str = "service:test";
pub(crate) const CLONE: &str = "clone:db";
pub(crate) const ENABLE: Operation = Operation::Enable { target: None, only: false };

const BOOT: &str = "first";

#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) replica: Services,
    /// The time of the next commands.
    pub(crate) now: u64,
    policy: ClusterPolicy,
    requests: u64,
}

impl Deref for Cluster {
    type Target = Services;

    fn deref(&self) -> &Services {
        &self.replica
    }
}

impl Cluster {
    /// A cluster without services.
    pub(crate) fn new() -> Self {
        let node = |id| (id, NodePolicy { name: format!("n{id}"), fenced: true, standby: false });
        let policy = ClusterPolicy { nodes: NODES.map(node).into(), ..ClusterPolicy::default() };
        let replica = Services::default();
        let mut cluster = Self { replica, now: 1, policy, requests: 0 };
        cluster.replica.on_rules(<Services as Shared>::RULES);
        cluster.view(&NODES);
        for id in NODES {
            cluster.arrive(id);
        }
        cluster
    }

    /// A cluster in which [`SERVICE`] has started on node 1.
    pub(crate) fn running(policy: Policy) -> Self {
        let mut cluster = Self::new();
        cluster.add(SERVICE, policy);
        cluster.work();
        assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(1)));
        cluster
    }

    pub(crate) fn view(&mut self, managers: &[u32]) {
        self.replica.on_view(managers.iter().map(|id| (*id, 1)));
    }

    pub(crate) fn arrive(&mut self, node: u32) {
        self.send(node, Command::Arrive { boot: BOOT.to_owned(), arrival: 1, first: true, at: 0 });
    }

    pub(crate) fn lose(&mut self, node: u32) {
        self.view(&Vec::from_iter(self.present().filter(|id| *id != node)));
    }

    pub(crate) fn fence(&mut self, node: u32) {
        self.lose(node);
        let (boot, how) = (BOOT.to_owned(), "fenced".to_owned());
        self.send(self.sender(), Command::Off { node, boot, how, at: 0 });
    }

    pub(crate) fn send(&mut self, from: u32, command: Command) {
        self.replica.on_command(from, command.at(self.now));
    }

    fn sender(&self) -> u32 {
        self.present().next().expect("a manager is left")
    }

    pub(crate) fn configure(&mut self, change: impl FnOnce(&mut ClusterPolicy)) {
        change(&mut self.policy);
        self.policy.version += 1;
        self.send(self.sender(), Command::Configure(Box::new(self.policy.clone()), 0));
    }

    pub(crate) fn add(&mut self, name: &str, policy: Policy) {
        self.configure(|it| drop(it.services.insert(name.to_owned(), policy)));
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.configure(|it| drop(it.services.remove(name)));
    }

    /// Adds [`CLONE`]. With a policy for it, [`SERVICE`] is its primary.
    pub(crate) fn add_clone(&mut self, primary: Option<Policy>) {
        let primary = primary.map(|it| (SERVICE.to_owned(), with_clone(it)));
        let clone = ClonePolicy { instance: Policy::default(), primary };
        self.configure(|it| drop(it.clones.insert(CLONE.to_owned(), clone)));
    }

    /// Returns a policy with a new failover domain, in which the nodes have these priorities.
    pub(crate) fn prefer(&mut self, priorities: [u32; 3]) -> Policy {
        let members = NODES.into_iter().zip(priorities).collect();
        self.add_domain(Domain { ordered: true, members, ..Domain::default() })
    }

    /// Returns a policy with a new failover domain that allows only these nodes.
    pub(crate) fn restrict_to(&mut self, nodes: &[u32]) -> Policy {
        let members = nodes.iter().map(|id| (*id, 1)).collect();
        self.add_domain(Domain { restricted: true, members, ..Domain::default() })
    }

    fn add_domain(&mut self, domain: Domain) -> Policy {
        let name = format!("domain{}", self.policy.domains.len());
        self.configure(|it| drop(it.domains.insert(name.clone(), domain)));
        Policy { domain: Some(name), ..Policy::default() }
    }

    pub(crate) fn set_standby(&mut self, node: u32, on: bool) {
        self.configure(|it| it.nodes.get_mut(&node).expect("it is configured").standby = on);
    }

    pub(crate) fn ask(&mut self, name: &str, wish: Operation) -> Ticket {
        self.ask_on(self.sender(), name, wish)
    }

    pub(crate) fn ask_on(&mut self, node: u32, name: &str, wish: Operation) -> Ticket {
        self.requests += 1;
        let ticket = Ticket { node, number: self.requests };
        self.send(node, Command::Ask(Request { ticket, service: name.to_owned(), wish, at: 0 }));
        ticket
    }

    pub(crate) fn code(&self, ticket: Ticket) -> Option<Code> {
        self.reply(ticket).map(|reply| reply.code)
    }

    /// Sends a request, and returns the reply if it needs no job.
    pub(crate) fn try_to(&mut self, name: &str, wish: Operation) -> Option<Code> {
        let ticket = self.ask(name, wish);
        self.code(ticket)
    }

    pub(crate) fn finish(&mut self, node: u32, name: &str, result: Outcome) {
        let (service, generation) = (name.to_owned(), self.services()[name].generation);
        self.send(node, Command::Done(Done { service, generation, result, at: 0 }));
    }

    pub(crate) fn end_backoff(&mut self, name: &str) {
        let (service, generation) = (name.to_owned(), self.services()[name].generation);
        self.send(self.sender(), Command::Again { service, generation, at: 0 });
    }

    /// Lets all jobs succeed.
    pub(crate) fn work(&mut self) {
        self.work_except(|_, _, _| false);
    }

    /// Lets all jobs succeed except those that hang, given by node, service and job.
    pub(crate) fn work_except(&mut self, hangs: impl Fn(u32, &str, Job) -> bool) {
        while let Some((node, name, job, _)) =
            jobs(self).into_iter().find(|(node, name, job, _)| !hangs(*node, name, *job))
        {
            let runs = self.services()[&name].local_states.get(&node) == Some(&LocalState::Runs);
            let result = match job {
                Job::Start => Outcome::Started,
                Job::Stop => Outcome::Stopped,
                Job::Look | Job::Watch if runs => Outcome::Runs,
                Job::Look | Job::Watch => Outcome::Absent,
            };
            self.finish(node, &name, result);
        }
    }

    /// Lets all jobs succeed except the starts, which do not end.
    pub(crate) fn work_until_start(&mut self) {
        self.work_except(|_, _, job| job == Job::Start);
    }

    pub(crate) fn place(&self, name: &str) -> (Phase, Option<u32>) {
        let service = &self.services()[name];
        (service.phase, service.owner)
    }

    pub(crate) fn job(&self, node: u32, name: &str) -> Option<Job> {
        self.duty(node).get(name).map(|task| task.job)
    }

    /// What a client sees if only the nodes with a manager are members.
    pub(crate) fn seen(&self) -> ServiceView {
        let (members, services) = (self.present().collect(), Services::clone(self));
        ServiceView { me: self.sender(), members, acting: true, services }
    }
}

pub(crate) fn with_clone(policy: Policy) -> Policy {
    Policy { with: Some(CLONE.to_owned()), ..policy }
}

pub(crate) fn instance(node: u32) -> String {
    format!("{CLONE}@n{node}")
}

/// The output of an agent that has failed.
pub(crate) fn busy() -> String {
    "busy".to_owned()
}
