//! Recovery after a series of disturbances: all faults end, an operator reverts the commands of
//! others, and all services must run again within [`MAX_RECOVERY`].
//!
//! The operator only does what no daemon does: enables disabled services, and restores the power of
//! hosts that no node can or must fence.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::Status;
use fence::shell::control as fences;
use lab::id;
use services::machine::{Goal, Phase, Services};
use services::shell::control::{Answer, Asker, ControlRequest, ServiceView};

use super::SERVICES;
use super::story::{Story, is_past};

/// Time until all services run again. Longer than the retry delays for fencing a host and for
/// starting a service, which are at most one minute.
const MAX_RECOVERY: Duration = Duration::from_secs(120);

/// Minimum time before the operator repeats a command.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// How long the operator watches a host without a cluster daemon before restoring its power.
const WATCHED: Duration = Duration::from_secs(10);

/// Longest interval between two checks if nothing changes.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// State of the simulated operator.
#[derive(Default)]
struct Operator {
    /// Time of the last use of each command.
    given: BTreeMap<String, Instant>,
    /// Hosts without a cluster daemon that no node will fence, and since when.
    dark: BTreeMap<usize, Instant>,
    /// Time since which hosts have had different versions of `cluster.conf`.
    differ: Option<Instant>,
}

impl Story<'_> {
    /// Ends the disturbances, and waits until all services run. Returns how long that took.
    pub(super) fn calm(&mut self) -> Duration {
        self.undo();
        let (began, mut operator) = (Instant::now(), Operator::default());
        loop {
            // This call panics if a service has two owners.
            let _ = self.services.owners();
            let Err(why) = self.is_well(&mut operator) else { break };
            assert!(!is_past(began, MAX_RECOVERY), "after {MAX_RECOVERY:?}: {why}");
            self.wait();
        }
        self.note("all services run");
        began.elapsed()
    }

    /// Checks whether all services run. If not, the operator issues the missing commands.
    fn is_well(&mut self, operator: &mut Operator) -> Result<(), String> {
        let states: Vec<Option<Status>> = (0..self.hosts).map(|host| self.status(host)).collect();
        let quorate = |state: &Option<Status>| state.as_ref().is_some_and(|it| it.quorum.quorate);
        let first = states.iter().position(quorate);
        let domain = first.and_then(|host| self.domain(host));
        self.give_power(operator, &states, domain.as_ref());
        let (Some(first), Some(domain)) = (first, domain) else {
            return Err("no host is quorate and in the fence domain".to_owned());
        };
        let all: Vec<u32> = (0..self.hosts).map(id).collect();
        let versions: Vec<u64> = states.iter().flatten().map(|it| it.config_version).collect();
        self.agree(operator, first, &versions);
        if !domain.domain.members().eq(all.iter().copied()) || domain.domain.victims().count() > 0 {
            return Err(format!("the fence domain is {:?}", domain.domain.nodes()));
        }
        let Some(view) = self.view(first) else { return Err("no rgmanager answers".to_owned()) };
        self.enable(operator, first, &view.services);
        if versions.iter().any(|version| *version != view.services.policies().version) {
            return Err(format!("versions are {versions:?}"));
        }
        if !view.acting || !view.services.present().eq(all) {
            return Err(format!("resource managers: {:?}", view.services.nodes()));
        }
        let runs = |name: &str| {
            let service = view.services.services().get(name);
            service.is_some_and(|it| it.phase == Phase::Started && !it.frozen)
        };
        let mut names = (0..SERVICES).map(|number| format!("service:s{number}"));
        if let Some(name) = names.find(|name| !runs(name)) {
            let service = view.services.services().get(&name);
            return Err(format!("{name}: {}: {service:?}", view.summary(&name)));
        }
        let idle = self.services.idle();
        if !idle.is_empty() {
            return Err(format!("these are said to run, and do not: {idle:?}"));
        }
        self.unfinished().map_or(Ok(()), |given| {
            let (host, output) = (given.host + 1, given.output().unwrap_or_default());
            Err(format!("iscsi{host}: {} has not ended: {output}", given.line))
        })
    }

    fn status(&self, host: usize) -> Option<Status> {
        self.lab.connect(host).ok()?.status().ok()
    }

    fn domain(&self, host: usize) -> Option<fences::View> {
        let mut fenced = fences::Asker::open(self.lab.home(host).dir()).ok()?;
        let answer = fenced.look(&fences::ControlRequest::Domain).ok()?;
        let fences::Answer::Domain(view) = answer else { return None };
        (view.joined && view.acting).then_some(*view)
    }

    fn view(&self, host: usize) -> Option<ServiceView> {
        let nodes = self.lab.connect(host).ok()?.nodes().ok()?;
        let mut manager = Asker::open(self.lab.home(host).dir()).ok()?;
        let Answer::Services(mut view) = manager.look(&ControlRequest::Services).ok()? else {
            return None;
        };
        view.see(&nodes);
        let failed =
            |(_, service): &(&String, &services::machine::Service)| service.phase == Phase::Failed;
        // The stop operation of these services always succeeds.
        let failed = view.services.services().iter().find(failed);
        assert!(failed.is_none(), "it could be stopped: {failed:?}");
        Some(*view)
    }

    /// Restores the power of hosts that no node fences, because no host has quorum or because they
    /// have left the cluster.
    fn give_power(
        &mut self,
        operator: &mut Operator,
        states: &[Option<Status>],
        domain: Option<&fences::View>,
    ) {
        let victim = |host: usize| {
            let node = domain.and_then(|domain| domain.domain.nodes().get(&id(host)));
            node.is_some_and(|node| node.victim.is_some() || node.member)
        };
        for (host, state) in states.iter().enumerate() {
            if state.is_some() || victim(host) {
                operator.dark.remove(&host);
                continue;
            }
            let since = *operator.dark.entry(host).or_insert_with(Instant::now);
            if is_past(since, WATCHED) {
                operator.dark.remove(&host);
                self.log_event(host, "gets power again from the operator");
                let _ = self.rack.off(host);
                self.rack.on(&[host]);
            }
        }
    }

    /// Resolves different configuration versions. A host that crashed with an edited `cluster.conf`
    /// returns with a newer version than the cluster, and can join only when there is a version
    /// above both.
    fn agree(&mut self, operator: &mut Operator, host: usize, versions: &[u64]) {
        let same = versions.iter().all(|version| Some(version) == versions.first());
        operator.differ = operator.differ.or_else(|| Some(Instant::now())).filter(|_| !same);
        if operator.differ.is_some_and(|since| is_past(since, WATCHED)) {
            operator.differ = None;
            self.configure(host, SERVICES);
        }
    }

    /// Reverts the operators' changes to services.
    fn enable(&mut self, operator: &mut Operator, host: usize, services: &Services) {
        let mut lines: Vec<(usize, String)> = Vec::new();
        for (name, service) in services.services() {
            if service.frozen {
                lines.push((host, format!("clusvcadm -U {name}")));
            } else if service.phase == Phase::Idle && matches!(service.goal, Goal::Off | Goal::Rest)
            {
                lines.push((host, format!("clusvcadm -e {name}")));
            }
        }
        for (node, known) in services.nodes().iter().filter(|(_, known)| known.locked) {
            let locked = (0..self.hosts).find(|host| id(*host) == *node);
            lines.extend(locked.filter(|_| known.here).map(|it| (it, "clusvcadm -u".to_owned())));
        }
        if services.policies().services.len() < SERVICES && operator.may_give(host, "a version") {
            self.configure(host, SERVICES);
        }
        for (host, line) in lines {
            if operator.may_give(host, &line) {
                self.command(host, &line);
            }
        }
    }

    /// Waits until the services change, or for a moment.
    fn wait(&self) {
        let mut managers = (0..self.hosts).filter_map(|host| {
            let mut manager = Asker::open(self.lab.home(host).dir()).ok()?;
            manager.set_reply_timeout(Some(LOOK_INTERVAL)).ok()?;
            let Answer::Services(view) = manager.ask(&ControlRequest::Follow).ok()? else {
                return None;
            };
            view.acting.then_some(manager)
        });
        match managers.next() {
            // The answer arrives when the services change. Without an answer, the time is over.
            Some(mut manager) => drop(manager.next_answer()),
            None => self.pass(LOOK_INTERVAL),
        }
    }
}

impl Operator {
    /// Whether a command may be issued now, which requires some time since its last use.
    fn may_give(&mut self, host: usize, line: &str) -> bool {
        let key = format!("{host} {line}");
        let waits = self.given.get(&key).is_some_and(|at| !is_past(*at, RETRY_DELAY));
        if !waits {
            self.given.insert(key, Instant::now());
        }
        !waits
    }
}
