//! The journal of `cluster adopt`. Every node stores it before the first change, and keeps it until
//! the last one. It has the state from before the switch, which cannot be found out afterwards.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::cluster::engine::Engine;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Journal {
    /// The engine that was requested last.
    pub(super) to: Engine,
    /// Units that ran on each node and use the engine.
    pub(super) units: BTreeMap<String, BTreeSet<String>>,
    /// Pacemaker's property `maintenance-mode`; `None` if it was not set.
    pub(super) maintenance: Option<String>,
    /// How the HA manager of Proxmox VE is disarmed; `None` if it was not armed.
    pub(super) proxmox: Option<Disarm>,
}

impl Journal {
    pub(super) fn has_unit(&self, node: &str, unit: &str) -> bool {
        self.units.get(node).is_some_and(|units| units.contains(unit))
    }
}

/// How the HA manager is made to release its watchdogs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Disarm {
    ByCommand,
    /// By stopping its services.
    ByStop,
}
