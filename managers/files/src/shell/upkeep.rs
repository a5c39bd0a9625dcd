//! The writes to the register that no user requests: its founding, the keys of new and of removed
//! groups, and revocations. Also compares the owner of the stored state with the register.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::Error;
use client::register::{Failure, Stamp};
use runtime::register::Update;
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::register::{Register, Swap};
use super::worker::Job;
use super::{Manager, RETRY_DELAY};
use crate::ownership::{Claim, Owner};
use crate::table::Table;
use crate::transfer::export::Provider;

/// Delay after a request that the register could not serve.
const RESEND_DELAY: Duration = Duration::from_millis(500);

/// The receiver of the result of a swap.
#[derive(Debug)]
pub(super) enum Purpose {
    Task(oneshot::Sender<Result<Stamp, Failure>>),
    /// With the group and the id of the change.
    Revoke(String, String),
    Import(String),
    Other,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Upkeep {
    /// The swaps that are running, by their tag.
    swaps: BTreeMap<u64, Purpose>,
    next_tag: u64,
    /// No request of this module is sent before this time.
    pub(super) retry_at: Duration,
    /// The removals that a later reading of the configuration has confirmed.
    orphans: Vec<Swap>,
    /// The owner of the stored state.
    pub(super) owner: Option<Owner>,
    /// The state belongs to this cluster. Until then, the node takes part in no group.
    pub(super) is_own: bool,
    is_claiming: bool,
    /// Release 0.5 has used the state since its owner was stored.
    was_downgraded: bool,
    /// The register has not counted that downgrade yet.
    pub(super) removes_keys: bool,
    /// Why the owner cannot be stored.
    pub(super) failure: Option<String>,
}

impl Upkeep {
    pub(super) fn new(owner: Option<Owner>, was_downgraded: bool) -> Self {
        Self { owner, was_downgraded, ..Self::default() }
    }
}

impl Manager {
    pub(super) fn register(&self) -> Arc<Register> {
        Arc::clone(&self.registers.borrow())
    }

    pub(super) fn swap(&mut self, swap: Swap, purpose: Purpose) {
        self.upkeep.next_tag += 1;
        self.upkeep.swaps.insert(self.upkeep.next_tag, purpose);
        self.link.swap(self.upkeep.next_tag, swap.key, swap.expected, swap.value);
    }

    /// Whether a swap of this module may begin. They run one after the other.
    pub(super) fn may_swap(&self, now: Duration) -> bool {
        let is_idle = self.upkeep.swaps.values().all(|it| matches!(it, Purpose::Task(_)));
        is_idle && now >= self.upkeep.retry_at
    }

    pub(super) async fn on_register(&mut self, update: Update) -> Result<(), Error> {
        let register = Register::new(self.link.view(), self.cluster.uuid.is_some());
        self.registers.send_replace(Arc::new(register));
        // Tasks wait on this channel.
        self.states.send_modify(|_| {});
        if let Update::Swapped { tag, result } = update {
            self.on_swapped(tag, result);
        }
        // Another node may have been faster with the version that has added a group.
        let is_known = |swap: &Swap| self.upkeep.orphans.iter().any(|it| it.key == swap.key);
        if !self.register().orphans(&self.layout).iter().all(is_known) {
            self.configure().await?;
        }
        Ok(())
    }

    /// Notes which keys the configuration lacks that was just read.
    pub(super) fn find_orphans(&mut self, is_readable: bool) {
        self.upkeep.orphans = self.register().orphans(&self.layout);
        self.upkeep.orphans.retain(|_| is_readable);
    }

    fn on_swapped(&mut self, tag: u64, result: Result<Stamp, Failure>) {
        let (Some(purpose), now) = (self.upkeep.swaps.remove(&tag), self.began.elapsed()) else {
            return;
        };
        if !matches!(purpose, Purpose::Task(_)) {
            self.upkeep.retry_at = match &result {
                Ok(_) | Err(Failure::Conflict(_)) => now,
                Err(Failure::TooLarge) => now + RETRY_DELAY,
                Err(Failure::Waiting | Failure::Unknown | Failure::Changed) => now + RESEND_DELAY,
            };
        }
        match purpose {
            // The user may have given up.
            Purpose::Task(answer) => drop(answer.send(result)),
            Purpose::Revoke(name, id) => {
                if let Some(group) = self.groups.get_mut(&name).filter(|_| result.is_ok()) {
                    group.revoked = Some(id);
                }
            }
            Purpose::Import(name) => {
                if let Some(group) = self.groups.get_mut(&name) {
                    group.is_too_large = result == Err(Failure::TooLarge);
                }
            }
            Purpose::Other => {}
        }
    }

    /// Compares the owner of the state with this cluster, and lets the worker store a new one.
    pub(super) fn check_owner(&mut self, now: Duration) {
        let (register, upkeep) = (self.register(), &mut self.upkeep);
        // Without an era, nothing is installed or pushed.
        let Some(era) = &register.view.era else { return };
        let downgrades = register.downgrades(upkeep.owner.as_ref());
        let owner = Owner { origin: era.origin, downgrades, ..self.cluster.clone() };
        let claim = owner.claim(upkeep.owner.as_ref(), register.may_bring_state(self.me));
        upkeep.removes_keys = claim == Claim::Own && upkeep.was_downgraded;
        upkeep.is_own = claim == Claim::Own && !upkeep.was_downgraded;
        let is_due = register.is_current() && self.settings.is_some() && now >= upkeep.retry_at;
        if claim != Claim::Own && is_due && !std::mem::replace(&mut upkeep.is_claiming, true) {
            self.worker.give(Job::Claim(owner, claim));
        }
    }

    pub(super) fn on_claimed(&mut self, result: Result<Owner, String>) {
        self.upkeep.is_claiming = false;
        self.upkeep.was_downgraded &= result.is_err();
        let failure = result.map(|owner| self.upkeep.owner = Some(owner)).err();
        let failure = failure.map(|why| format!("cannot store the name of its cluster: {why}"));
        if let Some(why) = &failure {
            self.upkeep.retry_at = self.began.elapsed() + RETRY_DELAY;
            if failure != self.upkeep.failure {
                warn!(error = why, "this node {why}");
            }
        }
        self.upkeep.failure = failure;
    }

    /// Whether a node has state from a register that no member has. Founding one needs a consent.
    pub(super) fn has_lost_register(&self, table: &Table) -> bool {
        let register = self.register();
        (register.is_unfounded() || register.is_lost())
            && table.reports().any(|(_, it)| it.has_owner)
    }

    /// Sends the next request that is due.
    pub(super) fn keep_register(&mut self, table: &Table, now: Duration) {
        let register = self.register();
        if register.is_unfounded() && self.settings.is_some() && self.may_swap(now) {
            if table.silent().next().is_none() && !self.has_lost_register(table) {
                self.link.found();
                self.upkeep.retry_at = now + RESEND_DELAY;
            }
        } else if register.is_current() && self.upkeep.removes_keys {
            // The report keeps the other nodes from creating a key again.
            if self.may_swap(now) && table.report(self.me).is_some_and(|it| it.removes_keys) {
                self.swap(register.after_downgrade(self.upkeep.owner.as_ref()), Purpose::Other);
            }
        } else if register.is_current() {
            let import = self.import(table, &register);
            if !self.may_swap(now) {
                return;
            }
            if let Some((name, swap)) = import {
                self.swap(swap, Purpose::Import(name));
            } else if let Some(swap) = self.upkeep.orphans.pop() {
                info!(key = swap.key, "removing {} from the register", swap.key);
                self.swap(swap, Purpose::Other);
            } else if self.is_settled(&register) {
                self.swap(register.settle([self.me]), Purpose::Other);
            }
        }
    }

    /// Whether this node is a founder whose groups are all in the register.
    fn is_settled(&self, register: &Register) -> bool {
        let mut own = self.layout.iter().filter(|(_, nodes)| nodes.contains(&self.me));
        self.upkeep.is_own
            && register.may_bring_state(self.me)
            && own.all(|(name, _)| register.stamp(name).is_some())
    }

    /// Judges the groups without a version. Returns a key that this node has to create.
    fn import(&mut self, table: &Table, register: &Register) -> Option<(String, Swap)> {
        let mut found = None;
        for (name, group) in &mut self.groups {
            let is_reported = table.local(self.me, name) == Some(&group.local);
            let is_new = register.hint(name).is_none() && self.layout.contains_key(name);
            let export = if is_new && is_reported { self.worker.export(name) } else { None };
            let agreement = register.agreement(table, name, &self.layout);
            let import = export.and_then(|it| agreement.import(self.me, &it.lineage));
            // A key that cannot be read may have a version that no present node knows. One that was
            // given up descends from the version that the consent has kept.
            let is_certain = register.stamp(name).is_none()
                && (!register.may_have_given_up(self.me) || agreement.is_unanimous());
            let import = import.map(|it| it.ok().filter(|_| is_certain));
            group.has_diverged = matches!(import, Some(None));
            group.is_too_large &= is_new;
            if let Some(Some(version)) = import {
                found = Some((name.clone(), register.set(name, version)));
            }
        }
        found
    }
}
