//! Connects the rule with the guards of this host, and with their files.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use confdb::cluster::lease::wait;
use tokio::sync::watch;
use tracing::{info, warn};

use crate::control::{Reply, Update};
use crate::resource::{Files, Resource};
use crate::rule::{Holding, Lease, Rule};

pub(super) struct Guards {
    files: Files,
    updates: BTreeMap<String, watch::Sender<Update>>,
    /// Resources without a file for their lease yet, and since when they are wanted.
    waiting: BTreeMap<String, Duration>,
    /// Resources whose lost lease was logged.
    lost: BTreeSet<String>,
}

impl Guards {
    pub(super) const fn new(files: Files) -> Self {
        Self { files, updates: BTreeMap::new(), waiting: BTreeMap::new(), lost: BTreeSet::new() }
    }

    /// Handles a guard that has connected.
    pub(super) fn subscribe(
        &mut self,
        now: Duration,
        name: &str,
        lease: Option<Lease>,
        rule: &mut Rule,
    ) -> Reply {
        if !rule.holdings().contains_key(name) {
            if lease.is_some() || Resource::parse(name).is_none() || !self.files.is_wanted(name) {
                return Reply::Update(Update::Holding(Holding::Ended));
            }
            rule.want(name);
            self.waiting.insert(name.to_owned(), now);
        }
        rule.resume(name, lease);
        // Only `update` passes on a lease.
        let first = || watch::Sender::new(Update::Holding(Holding::Wanted));
        Reply::Follow(self.updates.entry(name.to_owned()).or_insert_with(first).subscribe())
    }

    /// Gives up the resources whose files are gone.
    pub(super) fn release_ended(&mut self, rule: &mut Rule) {
        let has_file = |name: &str| {
            if self.waiting.contains_key(name) {
                self.files.is_wanted(name)
            } else {
                self.files.is_held(name)
            }
        };
        for name in Vec::from_iter(rule.holdings().keys().filter(|it| !has_file(it)).cloned()) {
            self.release(&name, rule);
        }
    }

    /// Records new leases in their files. One that cannot be recorded is given up.
    fn record_taken(&mut self, rule: &mut Rule) {
        let is_taken = |name: &&String| rule.holdings().get(*name) != Some(&Holding::Wanted);
        for name in Vec::from_iter(self.waiting.keys().filter(is_taken).cloned()) {
            self.waiting.remove(&name);
            match self.files.hold(&name) {
                Ok(()) => info!("took the lease of {name}"),
                Err(_) => self.release(&name, rule),
            }
        }
    }

    /// Sends each guard its lease. A wait ends if another node keeps the resource.
    pub(super) fn update(&mut self, now: Duration, rule: &mut Rule) {
        self.record_taken(rule);
        let limit = 2 * wait(rule.terms_to_store(now).length);
        let overdue = self.waiting.iter().filter(|(_, since)| now > **since + limit);
        for name in Vec::from_iter(overdue.map(|(name, _)| name.clone())) {
            warn!("no lease for {name}: another node has it, or this one has no majority");
            self.release(&name, rule);
        }
        for (name, holding) in rule.holdings() {
            let is_lost = match holding {
                Holding::Held(lease) => lease.deadline <= now,
                Holding::Ended => true,
                Holding::Wanted | Holding::Inherited => false,
            };
            if is_lost && self.lost.insert(name.clone()) {
                warn!("the lease of {name} has ended");
            }
            if let Some(updates) = self.updates.get(name) {
                updates.send_replace(Update::Holding(*holding));
            }
        }
    }

    fn release(&mut self, name: &str, rule: &mut Rule) {
        rule.release(name);
        self.waiting.remove(name);
        self.lost.remove(name);
        if let Some(updates) = self.updates.remove(name) {
            updates.send_replace(Update::Holding(Holding::Ended));
        }
    }
}
