//! Frozen services, and how they stay frozen when all managers end.
//!
//! Every node stores their names, with a serial that rises at each request. A node that has a later
//! serial than the state reports its names before the results of its probes. So a new state has
//! them before it acts on a service, and a node that was absent cannot undo an `unfreeze`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Code, Phase, Services};

/// The frozen services, as a node stores them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Freezes {
    pub serial: u64,
    pub services: BTreeSet<String>,
}

/// The part of the replicated state that orders the stored [`Freezes`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct FreezeHistory {
    /// At least the Unix time of the last request, so that it also orders separate states.
    serial: u64,
    /// Services that a node has reported as frozen. The state may never have seen them run.
    restored: BTreeSet<String>,
}

impl FreezeHistory {
    pub(super) const fn is_empty(&self) -> bool {
        self.serial == 0
    }

    fn advance(&mut self, clock: u64) {
        self.serial = clock.max(self.serial.saturating_add(1));
    }
}

impl Services {
    pub(super) fn freeze(&mut self, name: &str, frozen: bool) -> Code {
        let Some(service) = self.services.get_mut(name) else { return Code::NoService };
        if frozen && !matches!(service.phase, Phase::Idle | Phase::Started) {
            return Code::Again;
        }
        // A request without an effect also repeats a failed write, unless reports may still follow.
        let is_counted = service.frozen || service.phase != Phase::New;
        if is_counted && self.has_claims() {
            self.freezes.advance(self.clock);
        }
        let why = if frozen { "an operator froze it" } else { "an operator unfroze it" };
        self.set_frozen(name, frozen, why);
        Code::Success
    }

    fn set_frozen(&mut self, name: &str, frozen: bool, why: &str) {
        let Some(service) = self.services.get_mut(name).filter(|it| it.frozen != frozen) else {
            return;
        };
        service.frozen = frozen;
        if self.freezes.restored.remove(name) && service.owner.is_none() {
            // The operator may have started it on its former node since the last probe.
            service.probe_again(&self.nodes);
        }
        self.log_event(name, why);
    }

    /// Whether a node has to report the freezes that it has stored.
    pub(crate) fn lacks_freezes(&self, stored: &Freezes) -> bool {
        self.has_claims() && !self.policies.nodes.is_empty() && stored.serial > self.freezes.serial
    }

    pub(super) fn restore_freezes(&mut self, stored: &Freezes) {
        if !self.lacks_freezes(stored) {
            return;
        }
        for name in Vec::from_iter(self.services.keys().cloned()) {
            if stored.services.contains(&name) {
                self.set_frozen(&name, true, "an operator froze it earlier");
                self.freezes.restored.insert(name);
            } else {
                self.set_frozen(&name, false, "an operator unfroze it earlier");
            }
        }
        self.freezes.serial = stored.serial;
    }

    /// Drops the history beside an older manager, and begins it when the last one has gone.
    pub(super) fn adapt_freezes_to_rules(&mut self) {
        if !self.has_claims() {
            self.freezes = FreezeHistory::default();
        } else if self.freezes.is_empty() && self.services.values().any(|it| it.frozen) {
            self.freezes.advance(self.clock);
        }
    }

    /// The freezes that replace the `stored` ones. Beside an older manager they are empty, because
    /// its replica counts no `unfreeze`.
    pub(crate) fn later_freezes(&self, stored: &Freezes) -> Option<Freezes> {
        if !self.has_claims() {
            return Some(Freezes::default());
        }
        let frozen = self.services.iter().filter(|(_, it)| it.frozen).map(|(name, _)| name.clone());
        let serial = self.freezes.serial;
        (serial > stored.serial).then(|| Freezes { serial, services: frozen.collect() })
    }
}
