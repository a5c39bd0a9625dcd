//! The journal of `cluster adopt`. Every node stores it before the first change, and keeps it until
//! the last one. It has the state from before the switch, which cannot be found out afterwards.
//! `cluster upgrade` has one for each restart under Pacemaker, in another file.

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
    /// For an upgrade, the node whose engine restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) restarts: Option<String>,
}

impl Journal {
    pub(super) fn has_unit(&self, node: &str, unit: &str) -> bool {
        self.units.get(node).is_some_and(|units| units.contains(unit))
    }

    pub(super) fn nodes_with(&self, unit: &str) -> Vec<&String> {
        self.units.keys().filter(|node| self.has_unit(node, unit)).collect()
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
