//! Explains the state of a service to operators and scripts: the reason, the nodes that may run it,
//! what it is waiting for, and the command that resolves the situation.
//!
//! All user interfaces share this definition: `clustat`, `clusvcadm`, `cman_tool top`, the web page
//! and the metrics.

use health::{Precondition, Remedy, Wait};
use serde::{Deserialize, Serialize};

use super::claims::Holder;
use super::{Goal, LocalState, Phase, Service, Services};

/// Recorded reason of a service in backoff after a start has failed on every node.
pub(super) const NOT_STARTED: &str = "no node could start it";

/// Prints a remedy for the tools of CMAN, or for `cluster`.
pub(crate) type Dialect = fn(&Remedy) -> String;

/// Explanation of the state of a service.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Explanation {
    /// Event that the service is waiting for. Empty if there is none.
    pub waits: String,
    /// Node names, each with the reason why the service cannot start there. The reason is empty if
    /// it can.
    pub nodes: Vec<(String, String)>,
    /// Command that an operator should run next. Empty if none is needed.
    pub next: String,
}

/// State of a service for display.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Condition {
    /// Name of the state in `clustat`, as in rgmanager.
    pub state: &'static str,
    /// Number of the state, as in rgmanager.
    pub number: u8,
    /// Node where the service is starting, running or stopping.
    pub owner: Option<u32>,
    /// Previous node of the service.
    pub last_owner: Option<u32>,
    pub why: String,
}

impl Services {
    /// Removes the service managers of nodes that are not cluster members. A node without quorum
    /// receives no updates of the replicated state, and would otherwise show the services of a
    /// failed node as running.
    pub fn keep_members(&mut self, members: &[u32]) {
        self.present.retain(|id, _| members.contains(id));
    }

    /// Applies a view without the manager of this node.
    pub fn lose(&mut self, node: u32) {
        let others = self.present.clone().into_iter().filter(|(id, _)| *id != node);
        self.on_view(others);
    }

    /// Returns the state of a service. `members` are the ids of the cluster members, and `acting`
    /// is whether the cluster is quorate.
    #[must_use]
    pub fn condition(&self, name: &str, members: &[u32], acting: bool) -> Condition {
        let Some(service) = self.services.get(name) else { return Condition::default() };
        let is_waiting = (service.phase, service.goal) == (Phase::Idle, Goal::Run);
        // No other node recovers an instance of a clone.
        let is_absent = is_waiting && self.absence(name).is_some();
        let (state, number) = if is_absent { ("stopped", 110) } else { service.state() };
        let Service { owner, last_owner, .. } = *service;
        let mut why = service.why.clone();
        if why.is_empty() && service.phase == Phase::New {
            why.push_str("it may already be running");
        }
        if is_waiting && self.waits_for_consent(name).is_some() {
            let part = if self.database(name).is_some() { "copy" } else { "instance" };
            why = format!("no {part} may be promoted");
        }
        let error = service.tried.values().find(|error| !error.is_empty());
        if let Some(error) =
            error.filter(|_| (service.phase, service.goal) == (Phase::Idle, Goal::Pause))
        {
            why = format!("{why}: {}", error.replace('\n', "; "));
        }
        let shown = Condition { state, number, owner, last_owner, why };
        let active = [Phase::Starting, Phase::Started, Phase::Stopping].contains(&service.phase);
        let Some(owner) = owner.filter(|_| active) else { return shown };
        let known = self.present.contains_key(&owner) || members.contains(&owner);
        let (owner, last_owner) = (None, Some(owner));
        if !known {
            let node = self.policies.name(last_owner.unwrap_or_default());
            let why = format!("not running: {node} is lost");
            return Condition { state: "recovering", number: 118, owner, last_owner, why };
        }
        if !acting && !self.is_held(name) {
            let why = "not running: the cluster has no quorum here".to_owned();
            return Condition { state: "stopped", number: 110, owner, last_owner, why };
        }
        shown
    }

    /// Explains the state of a service. `members` are the ids of the cluster members.
    #[must_use]
    pub fn explain(&self, name: &str, members: &[u32]) -> Explanation {
        self.explain_in(name, members, Remedy::for_cman)
    }

    fn explain_in(&self, name: &str, members: &[u32], dialect: Dialect) -> Explanation {
        let Some(service) = self.services.get(name) else { return Explanation::default() };
        let judged = self.judge(name);
        let only = self.policies.node_of(name);
        let nodes = judged.iter().filter(|(id, _)| only.is_none_or(|only| only == *id));
        let nodes = nodes.map(|(id, verdict)| {
            // Other refusals prevent a start, and do not concern a service that is already there.
            let is_owner = service.owner == Some(*id);
            let why = if is_owner { self.forbidden(name) } else { verdict.clone().err() };
            let text = |why| self.held_back(name, *id, &why).unwrap_or_else(|| why.text());
            (self.policies.name(*id), why.map(text).unwrap_or_default())
        });
        let nodes = nodes.collect();
        if let Some((wait, next)) = self.waits_for_consent(name) {
            return Explanation { waits: wait.to_string(), nodes, next };
        }
        let free = judged.iter().find(|it| it.1.is_ok()).map(|it| it.0);
        let wait = self.waits(name, free, members);
        let next = wait.remedy.as_ref().map(dialect).unwrap_or_default();
        Explanation { waits: wait.to_string(), nodes, next }
    }

    /// The addresses of a service.
    #[must_use]
    pub fn addresses(&self, name: &str) -> &[String] {
        self.addresses.get(name).map(Vec::as_slice).unwrap_or_default()
    }

    /// The event that a service waits for.
    pub(crate) fn wait(&self, name: &str, members: &[u32]) -> Wait {
        if let Some((wait, _)) = self.waits_for_consent(name) {
            return wait;
        }
        let free = self.judge(name).into_iter().find(|it| it.1.is_ok()).map(|it| it.0);
        self.waits(name, free, members)
    }

    /// The command that an operator should run next for a service, if one is needed. Only
    /// [`Services::explain`] has the command that consents to a promotion.
    #[must_use]
    pub fn remedy(&self, name: &str, members: &[u32]) -> Option<Remedy> {
        self.wait(name, members).remedy
    }

    /// The services as [`health`] judges them.
    #[must_use]
    pub fn facts(&self, members: &[u32], acting: bool) -> Vec<health::Service> {
        self.facts_in(members, acting, Remedy::for_cman)
    }

    pub(crate) fn facts_in(
        &self,
        members: &[u32],
        acting: bool,
        dialect: Dialect,
    ) -> Vec<health::Service> {
        let named = |id: Option<u32>| id.map(|id| self.policies.name(id));
        let facts = |(name, service): (&String, &Service)| {
            let shown = self.condition(name, members, acting);
            let explained = self.explain_in(name, members, dialect);
            let summary = self.summarize(name, shown.why.clone(), &explained);
            let Explanation { waits, next, .. } = explained;
            // Otherwise the maintenance mode is reported once, with the command that ends it.
            let has_next = service.frozen || !self.policies.maintenance;
            health::Service {
                name: name.clone(),
                state: shown.state.to_owned(),
                wanted: matches!(service.goal, Goal::Run | Goal::Pause) && !self.is_excused(name),
                owner: named(shown.owner),
                last_owner: named(shown.last_owner),
                since: i64::try_from(self.since(name, service)).unwrap_or_default(),
                reason: shown.why,
                waits_for: waits,
                next: if has_next { next } else { String::new() },
                summary,
                frozen: service.frozen,
                unanswered: service.unanswered.clone(),
                unanswered_since: i64::try_from(service.unanswered_since).unwrap_or_default(),
                stopped: service.stopped,
            }
        };
        self.services.iter().map(facts).collect()
    }

    /// Lists the maintenance mode, the standby nodes, and the services that need an operator: one
    /// line each, with the reason and the next command.
    #[must_use]
    pub fn hints(&self, members: &[u32], acting: bool) -> Vec<String> {
        let (facts, maintenance) = (self.facts(members, acting), self.policies.maintenance);
        let modes = health::modes::hints(maintenance, &self.policies.standby_nodes());
        modes.into_iter().chain(facts.iter().filter_map(|it| it.hint(maintenance))).collect()
    }

    /// Summarises a service in one line: the reason of its state, what it is waiting for, and the
    /// next command if an operator must act.
    #[must_use]
    pub fn summary(&self, name: &str, members: &[u32], acting: bool) -> String {
        let why = self.condition(name, members, acting).why;
        self.summarize(name, why, &self.explain(name, members))
    }

    fn summarize(&self, name: &str, mut text: String, explained: &Explanation) -> String {
        let Explanation { waits, next, .. } = explained;
        if !waits.is_empty() {
            text.push_str(&format!("; waits for {waits}"));
        }
        let is_urgent = self.services.get(name).is_some_and(|it| self.is_urgent(it));
        if !next.is_empty() && (is_urgent || self.waits_for_consent(name).is_some()) {
            text.push_str(&format!(": {next}"));
        }
        text
    }

    /// Whether the service stays impaired until an operator acts.
    fn is_urgent(&self, service: &Service) -> bool {
        let lost = service.owner.is_some_and(|owner| !self.present.contains_key(&owner));
        service.frozen || lost || service.recovers || service.phase == Phase::Failed
    }

    fn waits(&self, name: &str, free: Option<u32>, members: &[u32]) -> Wait {
        let Some(service) = self.services.get(name) else { return Wait::default() };
        let owner = service.owner.map(|owner| (owner, self.policies.name(owner)));
        if service.frozen {
            return Wait::new("the operator who froze it", Some(Remedy::Unfreeze(name.to_owned())));
        }
        let is_lost = owner.as_ref().is_some_and(|(id, _)| !self.present.contains_key(id));
        if self.policies.maintenance {
            let waits = is_lost || service.phase != Phase::Started;
            let event = if waits { "the end of the maintenance mode" } else { "" };
            return Wait::new(event, Some(Remedy::EndMaintenance));
        }
        if let Some((id, node)) = &owner
            && !self.present.contains_key(id)
        {
            let lease = self.waits_for_lease(name, *id, members);
            return lease.unwrap_or_else(|| self.waits_for(*id, node, members));
        }
        if let Some(holder) = self.awaited_holder(name).filter(|_| service.phase != Phase::Started)
        {
            return self.waits_for_holder(holder, members);
        }
        self.waits_in_phase(name, service, free, members)
    }

    /// The reasons for a wait that follow from the phase of the service alone.
    fn waits_in_phase(
        &self,
        name: &str,
        service: &Service,
        free: Option<u32>,
        members: &[u32],
    ) -> Wait {
        let owner = service.owner.map(|owner| (owner, self.policies.name(owner)));
        let plain = |text: &str| Wait::new(text, None);
        let agents = |verb: &str| match self.slow_action(name) {
            Some((action, _)) => plain(&format!("the action {action}")),
            None => plain(&format!("its agents, which {verb} it")),
        };
        match (service.phase, service.goal) {
            (Phase::New, _) => {
                let looking = self.nodes.iter().filter(|(_, node)| node.here);
                let looking = looking.filter(|(id, _)| !service.looked.contains(id));
                let names: Vec<String> = looking.map(|(id, _)| self.policies.name(*id)).collect();
                Wait::new(format!("{} still look whether it runs there", names.join(", ")), None)
            }
            (Phase::Idle, Goal::Off) => Wait::new("", self.enabling(name, members)),
            (Phase::Idle, Goal::Rest) => {
                Wait::new("a node that comes or goes", self.enabling(name, members))
            }
            (Phase::Idle, Goal::Pause) => Wait::new(
                "another try, in a minute or when a node comes or goes",
                self.enabling(name, members),
            ),
            (Phase::Idle, Goal::Run) => self.waits_to_start(name, free, members),
            (Phase::Stopping, _) if self.condemned_for(name).is_some() => {
                let (id, node) = owner.unwrap_or_default();
                let words = self.nodes.get(&id).map_or("", |node| node.words.as_str());
                let failed = if words.is_empty() { "" } else { ", which fails: " };
                let text = format!("{node} to be fenced, since it could not be stopped there");
                Wait::new(format!("{text}{failed}{words}"), Some(Remedy::Fence(node)))
            }
            (Phase::Starting, _) => self.awaited_peer(name).map_or_else(
                || agents("start"),
                |id| self.waits_for(id, &self.policies.name(id), members),
            ),
            (Phase::Stopping, _) => agents("stop"),
            (Phase::Started, _) if self.forbidden(name).is_some() => {
                let node = owner.unwrap_or_default().1;
                let event = "another node that may run it";
                Wait::new(format!("{event}, since the configuration forbids {node}"), None)
            }
            (Phase::Started, _) => plain(""),
            (Phase::Failed, _) => {
                let node = owner.unwrap_or_default().1;
                Wait::new(
                    format!("somebody who makes sure that nothing of it runs on {node}"),
                    Some(Remedy::Recover(name.to_owned())),
                )
            }
        }
    }

    /// The event for which a running service waits before its resources change.
    #[must_use]
    pub fn wait_of_change(&self, name: &str, members: &[u32]) -> Option<Wait> {
        let for_node = |id: u32| self.waits_for(id, &self.policies.name(id), members);
        let for_holder = self.awaited_holder(name).map(|it| self.waits_for_holder(it, members));
        for_holder.or_else(|| self.awaited_node(name).map(for_node))
    }

    fn waits_for_holder(&self, holder: Holder<'_>, members: &[u32]) -> Wait {
        let (service, node) = (holder.service, self.policies.name(holder.node));
        let event = match holder.claim {
            Some(claim) => format!("{service} to release {} on {node}", claim.resource()),
            None => format!("{service}, which was removed, to stop on {node}"),
        };
        if !self.present.contains_key(&holder.node) {
            return Wait { event, ..self.waits_for(holder.node, &node, members) };
        }
        let is_stuck = |it: &Service| it.frozen || it.phase == Phase::Failed;
        if self.services.get(service).is_some_and(is_stuck) {
            // The remedy can confirm a stop, so it must not be shown without its condition.
            let cause = self.waits(service, None, members);
            return Wait { event: format!("{event}, and so for {}", cause.event), ..cause };
        }
        Wait::new(event, None)
    }

    fn waits_to_start(&self, name: &str, free: Option<u32>, members: &[u32]) -> Wait {
        if let Some(event) = self.absence(name) {
            return Wait::new(event, None);
        }
        if let Some(instance) = self.awaited_instance(name, &self.judge(name)) {
            return Wait::new(format!("{instance}, on the node that it prefers"), None);
        }
        if let Some(needed) = self.lacks(name) {
            let missing = if !self.providers(needed).is_empty() {
                ""
            } else {
                " and which is not in cluster.conf"
            };
            return Wait::new(
                format!("{needed}, which it needs{missing}"),
                self.enabling(name, members),
            );
        }
        let Some(free) = free else {
            return Wait::new("a node that may run it", None);
        };
        let doubts = self.doubts(name, free);
        let lost = doubts.iter().find(|id| !self.present.contains_key(id));
        if let Some(lost) = lost {
            let lease = self.waits_for_lease(name, *lost, members);
            return lease
                .unwrap_or_else(|| self.waits_for(*lost, &self.policies.name(*lost), members));
        }
        let names: Vec<String> = doubts.iter().map(|id| self.policies.name(*id)).collect();
        let stuck = |id: &&u32| {
            matches!(
                self.services[name].local_states.get(id),
                Some(LocalState::Stuck(_) | LocalState::Remains)
            )
        };
        let doing = if doubts.iter().any(|id| stuck(&id)) { "stop it" } else { "look" };
        Wait::new(format!("{} to {doing}", names.join(", ")), None)
    }

    /// Command that enables a service. As long as a service that it needs is not running,
    /// `clusvcadm -e` would be refused, so this is the next command for that one.
    fn enabling(&self, name: &str, members: &[u32]) -> Option<Remedy> {
        let mut needed = name;
        // The dependencies may form a cycle. No command helps then.
        for _ in 0..=self.services.len() {
            match self.lacks(needed) {
                Some(other) => needed = other,
                None if needed == name => return Some(Remedy::Enable(name.to_owned())),
                None if self.instances(needed).any(|(_, it)| it.goal != Goal::Run) => {
                    return Some(Remedy::Enable(needed.to_owned()));
                }
                None => return self.remedy(needed, members),
            }
        }
        None
    }

    /// Explains a wait for a node where the service may still be running.
    fn waits_for(&self, id: u32, node: &str, members: &[u32]) -> Wait {
        if members.contains(&id) {
            let text =
                format!("the resource manager of {node}: what runs there is not looked after");
            return Wait::new(text, Some(Remedy::StartManager(node.to_owned())));
        }
        let fenced = self.policies.nodes.get(&id).is_some_and(|node| node.fenced);
        let how = if fenced { "the cluster fences it" } else { "it has no fence method" };
        // The fence domain still contains a node that was removed from the configuration.
        let name =
            self.policies.nodes.get(&id).map_or_else(|| id.to_string(), |it| it.name.clone());
        Wait {
            event: format!("proof that {node} has stopped, where it may still run; {how}"),
            precondition: Some(Precondition::NodeIsOff),
            remedy: Some(Remedy::Confirm(name)),
        }
    }
}
