//! Applies the rule of [`crate::promotion`] to the placement of primaries, and explains it.

use std::collections::{BTreeMap, BTreeSet};

use health::{Precondition, Wait};
use serde::{Deserialize, Deserializer, Serialize};
use text::{operand, quote};

use super::changes::ChangeReport;
use super::recovery::HealthReport;
use super::{Command, Goal, Job, LocalState, Operation, Phase, Request, Service, Services};
use crate::placement::Refusal;
use crate::policy::Claim;
use crate::promotion::{Evidence, KeyReport, KeyState, Obstacle, Presence, Report};

/// Prefix of the name in a request that consents to a promotion, before the name of the primary.
/// Its operation is [`Operation::Enable`]. Without a target, the request announces a new clone.
pub const CONSENT: &str = "promotion of ";

/// An operator's decision about the promotion of a primary. It travels as a [`Request`], see
/// [`CONSENT`].
pub(crate) struct Consent<'r> {
    primary: &'r str,
    /// The node that may be promoted. `None` announces a new clone, which has no data to lose.
    node: Option<u32>,
}

impl<'r> Consent<'r> {
    pub(crate) fn decode(service: &'r str, operation: Operation) -> Option<Self> {
        let Operation::Enable { target, .. } = operation else { return None };
        Some(Self { primary: service.strip_prefix(CONSENT)?, node: target })
    }
}

/// A message among the managers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// The evidence of the sender about the clone of this primary.
    Report(String, Report),
    /// The health of this service on the sender, and the Unix time.
    Health(String, HealthReport, u64),
    /// The new definitions that the sender applies, and the Unix time.
    Changes(ChangeReport, u64),
    #[serde(untagged)]
    Command(Command),
}

/// The derived code buffers an enum with an untagged variant, and then cannot parse numeric keys
/// such as node ids. A JSON value can.
impl<'de> Deserialize<'de> for Message {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = serde_json::Value::deserialize(from)?;
        let message = match (value.get("report"), value.get("health")) {
            (Some(fields), _) => {
                Deserialize::deserialize(fields).map(|(name, it)| Self::Report(name, it))
            }
            (None, Some(fields)) => {
                Deserialize::deserialize(fields).map(|(name, it, at)| Self::Health(name, it, at))
            }
            (None, None) => match value.get("changes") {
                Some(fields) => {
                    Deserialize::deserialize(fields).map(|(it, at)| Self::Changes(it, at))
                }
                None => Command::deserialize(&value).map(Self::Command),
            },
        };
        message.map_err(serde::de::Error::custom)
    }
}

impl Services {
    /// Applies a message from the manager of node `from`.
    pub fn on_message(&mut self, from: u32, message: Message) {
        match message {
            Message::Command(command) => self.on_command(from, command),
            Message::Health(name, report, at) => self.on_health(from, &name, report, at),
            Message::Changes(report, at) => self.on_changes(from, report, at),
            Message::Report(name, mut report) => {
                // The replica of an older manager drops this field.
                report.key.take_if(|_| !self.has_claims());
                let evidence = self.evidence.entry(name.clone()).or_default();
                let had_veto = evidence.reports.get(&from).is_some_and(|it| it.veto.is_some());
                // A consent overrules only a veto that the operator could see.
                let is_new_veto = report.veto.is_some() && !had_veto;
                evidence.reports.insert(from, report);
                self.withdraw_consent(&name, |id| id == from && is_new_veto);
                self.reconsider(&name);
            }
        }
    }

    fn reconsider(&mut self, name: &str) {
        self.touch(name);
        self.settle();
    }

    /// Records the consent in a request, if it is one. The reply says that there is no such
    /// service.
    pub(super) fn consent(&mut self, request: &Request) {
        let Some(consent) = Consent::decode(&request.service, request.wish) else { return };
        let Consent { primary: name, node: target } = consent;
        let evidence = self.evidence.entry(name.to_owned()).or_default();
        (evidence.consent, evidence.is_new) = (target, target.is_none());
        if let Some(service) = self.services.get_mut(name).filter(|it| it.owner.is_none()) {
            service.target = target;
            self.touch(name);
        }
    }

    /// Withdraws a consent that has led to no start yet, unless it is for the node `except`.
    pub(super) fn expire_consent(&mut self, name: &str, except: Option<u32>) {
        if self.services.get(name).is_some_and(|it| it.owner.is_none()) {
            self.withdraw_consent(name, |id| Some(id) != except);
        }
    }

    fn withdraw_consent(&mut self, name: &str, applies: impl FnOnce(u32) -> bool) {
        let evidence = self.evidence.get_mut(name);
        if let Some(node) = evidence.and_then(|it| it.consent.take_if(|id| applies(*id)))
            && let Some(service) = self.services.get_mut(name).filter(|it| it.owner.is_none())
        {
            service.target.take_if(|id| *id == node);
            self.touch(name);
        }
    }

    /// Drops the reports of managers that have left. A consent applies only to the members for
    /// which it was given.
    pub(super) fn expire_evidence(&mut self, stays: impl Fn(u32) -> bool) {
        for evidence in self.evidence.values_mut() {
            evidence.reports.retain(|id, _| stays(*id));
            (evidence.consent, evidence.is_new) = (None, false);
        }
        self.evidence.retain(|_, evidence| !evidence.reports.is_empty());
    }

    pub(crate) fn evidence(&self, primary: &str) -> Option<&Evidence> {
        self.evidence.get(primary)
    }

    /// The names of the promotable clones, each with that of its primary.
    pub(crate) fn primaries(&self) -> impl Iterator<Item = (&String, &String)> {
        let clones = self.policies.clones.iter();
        clones.filter_map(|(clone, policy)| Some((clone, &policy.primary.as_ref()?.0)))
    }

    /// Whether a service is the primary of a promotable clone.
    #[must_use]
    pub fn is_primary(&self, name: &str) -> bool {
        let primary = |clone| self.policies.clones.get(clone)?.primary.as_ref();
        self.clone_with(name).and_then(primary).is_some_and(|(it, _)| it == name)
    }

    /// The nodes that have an instance of the clone of this primary.
    pub(crate) fn instance_nodes(&self, primary: &str) -> BTreeSet<u32> {
        let has_one = |id: &u32| self.instance_for(primary, *id).is_some();
        self.policies.nodes.keys().copied().filter(has_one).collect()
    }

    /// The claims of the instances of the clone of this primary.
    pub(crate) fn instance_claims(&self, primary: &str) -> Option<&BTreeSet<Claim>> {
        Some(&self.policies.clones.get(self.clone_with(primary)?)?.instance.claims)
    }

    /// Whether the manager of a node is a member that accepts a consent.
    #[must_use]
    pub fn accepts_consent(&self, node: u32) -> bool {
        self.presence(node) == Presence::Present
    }

    pub(crate) fn presence(&self, node: u32) -> Presence {
        if self.present.contains_key(&node) { Presence::Present } else { Presence::Absent }
    }

    /// Whether the manager of a node is a member, and has found the service running there.
    pub(crate) fn is_seen_on(&self, service: &Service, node: u32) -> bool {
        let is_here = self.nodes.get(&node).is_some_and(|it| it.here);
        let runs = service.local_states.get(&node) == Some(&LocalState::Runs) && !service.stopped;
        is_here && runs && service.phase == Phase::Started && service.looked.contains(&node)
    }

    /// Whether it is certain that no manager has promoted the instance on this node, or would adopt
    /// it as the primary.
    pub(crate) fn must_be_secondary(&self, name: &str, node: u32) -> bool {
        let is_clean = |it: &Service| {
            it.owner != Some(node)
                && it.looked.contains(&node)
                && it.local_states.get(&node) == Some(&LocalState::Clean)
        };
        self.services.get(name).is_some_and(is_clean) && !self.is_held(name)
    }

    /// Whether the primary runs, and so does the instance on this node.
    pub(crate) fn follows(&self, name: &str, node: u32) -> bool {
        // A frozen service has no checks, and may have been stopped by hand.
        let is_seen = |it: &Service, id| !it.frozen && self.is_seen_on(it, id);
        let runs = |it: &Service| it.owner.is_some_and(|owner| is_seen(it, owner));
        self.services.get(name).is_some_and(runs)
            && self.instance_for(name, node).is_some_and(|(_, it)| is_seen(it, node))
    }

    /// Why the instance on this node may not be promoted. `None` for other services.
    pub(crate) fn promotion_obstacle(&self, name: &str, node: u32) -> Option<Obstacle> {
        let service = self.services.get(name).filter(|_| self.is_primary(name))?;
        let is_promoted = service.local_states.get(&node) == Some(&LocalState::Runs);
        if is_promoted || self.presence(node) != Presence::Present {
            return None;
        }
        let Some(evidence) = self.evidence.get(name) else { return Some(Obstacle::Pending) };
        let obstacle =
            evidence.obstacle(node, &self.instance_nodes(name), |id| self.presence(id))?;
        let is_about_to_report = self.follows(name, node)
            && !matches!(obstacle, Obstacle::Veto(_))
            && self.can_list(name, node);
        Some(if is_about_to_report { Obstacle::Pending } else { obstacle })
    }

    /// Whether a secondary that runs beside the primary becomes a successor by itself.
    fn can_list(&self, name: &str, node: u32) -> bool {
        let state = |id| Some(&self.evidence(name)?.reports.get(&id)?.key.as_ref()?.state);
        let owner = self.services.get(name).and_then(|it| it.owner);
        [Some(node), owner].into_iter().flatten().all(|id| match state(id) {
            Some(KeyState::Waiting) => false,
            Some(KeyState::Unfounded) => {
                !self.evidence[name].reports.values().any(Report::knows_key)
            }
            Some(KeyState::Present(key)) => !key.is_full && !self.is_held(name),
            Some(KeyState::Pending | KeyState::Missing) | None => true,
        })
    }

    pub(super) fn promotion_refusal(&self, name: &str, node: u32) -> Option<Refusal> {
        match self.promotion_obstacle(name, node)? {
            Obstacle::Pending => Some(Refusal::Looking),
            Obstacle::Veto(_)
            | Obstacle::Register
            | Obstacle::Replaced
            | Obstacle::Forgotten
            | Obstacle::NotLast(_)
            | Obstacle::Absent(_)
            | Obstacle::Blank(_)
            | Obstacle::Unfinished
            | Obstacle::Diverged(_)
            | Obstacle::Outdated(_) => Some(Refusal::NoInstance(self.clone_with(name)?.to_owned())),
        }
    }

    /// The text of the obstacle, if that is the only reason for a refusal.
    pub(super) fn held_back(&self, name: &str, node: u32, refusal: &Refusal) -> Option<String> {
        let runs = self.instance_for(name, node)?.1.phase == Phase::Started;
        let is_cause = runs && matches!(refusal, Refusal::NoInstance(_) | Refusal::Tried(_));
        let obstacle = self.promotion_obstacle(name, node).filter(|_| is_cause)?;
        Some(obstacle.text(|id| self.policies.name(id)))
    }

    /// The wait of a primary that only an operator's consent can start now, and the command for it.
    pub(super) fn waits_for_consent(&self, name: &str) -> Option<(Wait, String)> {
        if self.database(name).is_some() {
            return self.waits_for_copy(name);
        }
        let evidence = self.evidence.get(name).filter(|_| !self.is_held(name))?;
        let is_due = |it: &&Service| matches!(it.goal, Goal::Run | Goal::Pause);
        self.services.get(name).filter(is_due).filter(|it| it.phase == Phase::Idle)?;
        let mut held = BTreeMap::new();
        for (id, verdict) in self.judge(name) {
            let refusal = verdict.err()?;
            match self.held_back(name, id, &refusal) {
                Some(text) => drop(held.insert(id, text)),
                None if matches!(refusal, Refusal::Looking | Refusal::Tried(_)) => return None,
                None => {}
            }
        }
        let precondition = Some(Precondition::LossIsAccepted);
        let can_swap = |id: &u32| self.promotion_obstacle(name, *id) != Some(Obstacle::Register);
        let Some(best) = evidence.best(held.keys().copied().filter(can_swap)) else {
            let event = "the register, which records its promotion".to_owned();
            let wait = Wait { event, precondition, remedy: None };
            return (!held.is_empty()).then(|| (wait, "cluster accept-loss".to_owned()));
        };
        let node = self.policies.name(best);
        let event = "an instance that is known to have the newest data";
        let event = format!("{event} ({node}: {})", held[&best]);
        let wait = Wait { event, precondition, remedy: None };
        Some((wait, format!("cluster service promote {} {}", quote(name), operand(&node))))
    }

    /// The running instances whose agents forbid a promotion, with the reasons.
    #[must_use]
    pub fn vetoed_instances(&self) -> Vec<(&String, String)> {
        let vetoed = |name: &str, node: u32| {
            let (instance, service) = self.instance_for(name, node)?;
            let Obstacle::Veto(reason) = self.promotion_obstacle(name, node)? else { return None };
            (service.phase == Phase::Started).then_some((instance, reason))
        };
        let of_clone = |(_, name): (_, &String)| {
            self.present().filter_map(|node| vetoed(name, node)).collect::<Vec<_>>()
        };
        self.primaries().flat_map(of_clone).collect()
    }

    /// Whether the managers are about to report evidence on which a primary waits.
    #[must_use]
    pub fn awaits_evidence(&self) -> bool {
        let is_pending =
            |name: &str, id| self.promotion_obstacle(name, id) == Some(Obstacle::Pending);
        self.primaries().any(|(_, name)| self.present().any(|id| is_pending(name, id)))
            || self.awaits_keeper()
    }

    /// The services that have to settle before the next instance or node may stop without a risk
    /// for a primary: itself and those that it needs while they start or stop, and secondaries that
    /// are not confirmed.
    #[must_use]
    pub fn unsettled(&self) -> Vec<String> {
        let primaries = || self.primaries().map(|(_, it)| it).filter(|it| !self.is_held(it));
        // A probe may never end.
        let jobs = super::jobs(self).into_iter().filter(|it| it.2 != Job::Look);
        let matters =
            |name: &String| primaries().any(|it| it == name || self.policies.needs(it, name));
        let mut unsettled: BTreeSet<String> =
            jobs.map(|(_, name, ..)| name).filter(matters).collect();
        for (name, id) in primaries().flat_map(|name| self.present().map(move |id| (name, id))) {
            if self.follows(name, id)
                && self.promotion_obstacle(name, id) == Some(Obstacle::Pending)
            {
                unsettled.extend(self.instance_for(name, id).map(|(it, _)| it.clone()));
            }
        }
        unsettled.extend(self.pairing_databases().cloned());
        Vec::from_iter(unsettled)
    }

    /// The instances that do not run beside their primary: its name, and their node.
    pub(crate) fn absent_secondaries(&self) -> BTreeSet<(String, u32)> {
        let all = self.primaries().flat_map(|(_, name)| self.present().map(move |id| (name, id)));
        all.filter(|(name, id)| !self.follows(name, *id))
            .map(|(name, id)| (name.clone(), id))
            .collect()
    }

    /// The primary that runs with this instance or clone.
    #[must_use]
    pub fn primary_of(&self, name: &str) -> Option<&String> {
        let clone = self.policies.clone_of(name).unwrap_or(name);
        self.policies.clones.get(clone)?.primary.as_ref().map(|(primary, _)| primary)
    }

    /// Adds the reports that the managers would send in this state, for a forecast. The absent
    /// nodes are assumed never to have run a clone about which no report has arrived. The
    /// secondaries in `late` are not confirmed yet.
    pub(crate) fn assume_reports(&mut self, late: &BTreeSet<(String, u32)>) {
        let names: Vec<String> = self.primaries().map(|(_, name)| name.clone()).collect();
        for name in names {
            let mut evidence = self.evidence.remove(&name).unwrap_or_default();
            evidence.is_new |= evidence.reports.is_empty();
            let last = self.services.get(&name).and_then(|it| it.owner.or(it.last_owner));
            let confirms = !last.is_some_and(|id| self.unresponsive.contains(&id));
            let model = evidence.reports.values().find(|it| it.present_key().is_some());
            let model = model.and_then(|it| it.key.clone());
            for id in self.present() {
                let report = evidence.reports.entry(id).or_default();
                let instance = self.instance_for(&name, id);
                let runs = instance.is_some_and(|(_, it)| it.phase == Phase::Started);
                report.is_current &= runs || last == Some(id);
                let is_late = late.contains(&(name.clone(), id));
                let follows = confirms && !is_late && self.follows(&name, id);
                report.is_current |= follows;
                if report.key.is_none() {
                    report.key = model.clone().map(|it| it.of_newcomer(id));
                }
                report.key.iter_mut().for_each(|key| self.assume_key(&name, id, follows, key));
            }
            self.evidence.insert(name.clone(), evidence);
            self.reconsider(&name);
        }
    }

    /// Applies the swaps that the node of the primary would make.
    fn assume_key(&self, name: &str, node: u32, follows: bool, report: &mut KeyReport) {
        let Some(primary) = self.services.get(name) else { return };
        let Some(owner) = primary.owner else { return };
        report.may_restart &= owner == node;
        let KeyState::Present(key) = &mut report.state else { return };
        if primary.phase == Phase::Started {
            key.primary = owner;
        }
        let runs = self.instance_for(name, node).is_some_and(|(_, it)| it.phase == Phase::Started);
        if key.primary == owner {
            let is_kept = key.is_listed && runs || follows;
            key.is_listed = node == owner || is_kept && !self.is_held(name);
        }
    }
}

#[test]
fn messages_with_node_ids_as_keys_are_decoded() {
    let node = crate::policy::NodePolicy { name: "node1".to_owned(), fenced: true, standby: false };
    let policy = crate::policy::ClusterPolicy { nodes: [(1, node)].into(), ..Default::default() };
    let mut record = crate::LastPrimary::default();
    record.promote(1);
    let confirmed = [(2, std::time::Duration::from_nanos(7))].into();
    for message in [
        Message::Command(Command::Configure(Box::new(policy), 7)),
        Message::Health("service:db".to_owned(), HealthReport::Checks(None), 7),
        Message::Changes(
            ChangeReport { version: 2, services: ["vm:a".to_owned()].into(), ..Default::default() },
            7,
        ),
        Message::Report("service:db".to_owned(), Report { record, confirmed, ..Report::default() }),
    ] {
        let json = serde_json::to_vec(&message).expect("it can be serialised");
        assert_eq!(serde_json::from_slice::<Message>(&json).ok(), Some(message));
    }
}
