//! Worlds in which services are renamed, and resources move between them, also while all managers
//! restart. Some versions give one address to two services.
//!
//! Property: a resource has one user. That includes the data of a service, which has no claim, and
//! keeps its identity through a rename.

use std::collections::{BTreeMap, BTreeSet};

use services::machine::{Job, Outcome};
use services::node_agent::NodeAgent;
use services::policy::Claim;

use crate::agents::Agent;
use crate::hosts::Host;
use crate::world::World;

/// The worlds of this file have the seeds from here to those with a database.
pub(crate) const FIRST_SEED: u64 = crate::databases::FIRST_SEED / 2;

pub(crate) fn are_used(seed: u64) -> bool {
    (FIRST_SEED..crate::databases::FIRST_SEED).contains(&seed)
}

/// The resources that a service really uses on a host, as long as something of it runs there.
#[derive(Default)]
pub(crate) struct Usage {
    resources: BTreeSet<Claim>,
    /// The end of a change, and the resources that remain then.
    change: Option<(u64, BTreeSet<Claim>)>,
}

fn pool() -> [Claim; 4] {
    let (address, unit) = (Claim::Exclusive, Claim::Shared);
    [address("ip1".into()), address("ip2".into()), unit("unit1".into()), unit("unit2".into())]
}

/// The name that a service had before all its renames.
fn origin(name: &str) -> &str {
    name.trim_end_matches(|it: char| it.is_ascii_digit())
}

impl Host {
    /// The resources of a service in the configuration that the manager has read.
    fn definition(&self, service: &str) -> Option<BTreeSet<Claim>> {
        let policy = self.manager.node_agent.as_ref()?.policies().services.get(service)?;
        Some(policy.claims.clone())
    }

    /// The services that a manager has started here, and that still run.
    fn users(&self) -> impl Iterator<Item = (&String, &Usage)> {
        self.usage.iter().filter(|(name, _)| self.running.contains_key(*name))
    }

    fn is_watched(&self, service: &str) -> bool {
        self.agents.iter().any(|it: &Agent| it.service == service && it.is_watch())
    }

    /// Whether a probe of a service finds resources that another one has started.
    pub(crate) fn finds_foreign(&self, service: &str) -> bool {
        let wanted = self.definition(service).unwrap_or_default();
        self.users().any(|(_, it)| !it.resources.is_disjoint(&wanted))
    }

    /// A stop ends the resources of its definition, whichever service has started them.
    pub(crate) fn stop_resources(&mut self, service: &str, outcome: &Outcome) {
        if *outcome == Outcome::Stopped {
            let stopped = self.definition(service).unwrap_or_default();
            self.usage.values_mut().for_each(|it| it.resources = &it.resources - &stopped);
        }
    }
}

impl World {
    /// Gives each resource to one service, or to none.
    pub(crate) fn assign_resources(&mut self) {
        if self.moves_resources {
            pool().into_iter().for_each(|claim| self.give(&claim));
        }
    }

    fn give(&mut self, claim: &Claim) {
        let user = self.rng.usize(..=self.policies.services.len());
        for (number, policy) in self.policies.services.values_mut().enumerate() {
            policy.claims.remove(claim);
            policy.claims.extend((number == user).then(|| claim.clone()));
        }
    }

    /// Activates a version that renames a service or moves resources. Some are followed by the end
    /// of all managers.
    pub(crate) fn move_resources(&mut self) {
        let names = Vec::from_iter(self.policies.services.keys().cloned());
        let name = self.rng.choice(&names).expect("there are some");
        let claim = self.rng.choice(pool()).expect("there are some");
        match self.rng.u32(0..6) {
            0 | 1 => self.rename(name),
            2 => self.give(&claim),
            3 if claim.is_exclusive() => {
                self.policies.services.get_mut(name).expect("it exists").claims.insert(claim);
            }
            _ => self.assign_resources(),
        }
        self.activate();
        if self.rng.u32(0..4) == 0 {
            self.process_events();
            self.kill_managers();
        }
    }

    fn rename(&mut self, old: &str) {
        let new = format!("{}{}", origin(old), self.policies.version);
        let renamed = |name: String| if name == old { new.clone() } else { name };
        let services = std::mem::take(&mut self.policies.services).into_iter();
        let services = services.map(|(name, mut policy)| {
            (policy.depend, policy.with) = (policy.depend.map(renamed), policy.with.map(renamed));
            policy.apart_from = policy.apart_from.into_iter().map(renamed).collect();
            (renamed(name), policy)
        });
        self.policies.services = services.collect();
    }

    /// Leaves each resource in one service, as an operator does in the end.
    pub(crate) fn end_shared_resources(&mut self) {
        if self.moves_resources {
            let mut used = BTreeSet::new();
            for policy in self.policies.services.values_mut() {
                policy.claims.retain(|claim| used.insert(claim.clone()));
            }
            self.activate();
        }
    }

    fn activate(&mut self) {
        self.policies.version += 1;
        let claims = self.policies.services.iter().map(|(name, it)| (name, &it.claims));
        self.log(format_args!(
            "version {}: {:?}",
            self.policies.version,
            BTreeMap::from_iter(claims)
        ));
        self.ledger.configured(&self.policies, self.now);
    }

    /// Begins to use the resources of a service for a start.
    pub(crate) fn start_resources(&mut self, id: u32, service: &str, job: Job) {
        let host = self.hosts.get_mut(&id).expect("it exists");
        host.usage.retain(|name, _| host.running.contains_key(name));
        // The resources of a service that the host has started by itself are nobody's decision.
        let is_stray = host.running.contains_key(service) && !host.usage.contains_key(service);
        if self.moves_resources && job == Job::Start && !is_stray {
            let wanted = host.definition(service).unwrap_or_default();
            self.use_resources(id, service, wanted);
        }
    }

    fn use_resources(&mut self, id: u32, service: &str, wanted: BTreeSet<Claim>) {
        for (at, host) in &self.hosts {
            for (other, usage) in host.users().filter(|(other, _)| *other != service) {
                self.require(
                    origin(other) != origin(service) && usage.resources.is_disjoint(&wanted),
                    format_args!("{service} on {id} uses a resource of {other} on {at}"),
                );
            }
        }
        let host = self.hosts.get_mut(&id).expect("it exists");
        host.usage.entry(service.to_owned()).or_default().resources.extend(wanted);
    }

    /// Applies new definitions to running services. New resources start at once, and old ones take
    /// time to stop.
    pub(crate) fn change_resources(&mut self, id: u32) {
        let host = &self.hosts[&id];
        if !self.moves_resources || !host.manages(self.now) || host.stalled.is_some() {
            return;
        }
        let Some(agent) = &host.manager.node_agent else { return };
        let may_change = |name: &&String| {
            host.is_watched(name)
                && !agent.policies().maintenance
                && agent.deferred_changes().all(|it| it != *name)
        };
        let due = agent.claims().keys().filter(may_change);
        let due =
            Vec::from_iter(due.filter_map(|name| Some((name.clone(), host.definition(name)?))));
        let mut applied = BTreeSet::new();
        for (name, wanted) in due {
            if self.change(id, &name, &wanted) {
                applied.insert(name);
            }
        }
        let host = self.hosts.get_mut(&id).expect("it exists");
        let agent: &mut NodeAgent = host.manager.node_agent.as_mut().expect("it runs");
        agent.release_claims(|name| applied.contains(name));
        if *agent.claims() != host.claims {
            self.step_manager(id, services::node_agent::Input::Nothing);
        }
    }

    /// Advances the change of a service. Returns whether it uses exactly the `wanted` resources.
    fn change(&mut self, id: u32, service: &str, wanted: &BTreeSet<Claim>) -> bool {
        let host = self.hosts.get_mut(&id).expect("it exists");
        let runs = host.running.contains_key(service);
        let Some(usage) = host.usage.get_mut(service).filter(|_| runs) else { return true };
        if let Some((_, kept)) = usage.change.take_if(|(end, _)| *end <= self.now) {
            usage.resources.retain(|it| kept.contains(it));
        }
        if usage.change.is_some() || usage.resources == *wanted {
            return usage.change.is_none();
        }
        usage.change = Some((self.now + self.rng.u64(20..8000), wanted.clone()));
        let added = wanted - &usage.resources;
        self.log(format_args!("host {id}: {service} changes to {wanted:?}"));
        self.use_resources(id, service, added);
        false
    }
}
