//! The fence ports that have reported a running node as off, as one host remembers them.
//!
//! The fence domain decides which ports are wrong ([`Ports`](crate::domain::Ports)), and forgets
//! that when all its daemons end. A lost node cannot be checked again, so each host keeps a copy on
//! its disk. The copy applies until the domain has a new result.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::domain::Domain;

/// Name of the file in the state directory. It exists only if a port has been wrong.
const FILE: &str = "wrong-fence-ports";

/// Names of the ports by node id.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct WrongPorts(BTreeMap<u32, BTreeSet<String>>);

impl WrongPorts {
    /// The wrong ports of a node.
    #[must_use]
    pub fn of(&self, node: u32) -> BTreeSet<String> {
        self.0.get(&node).cloned().unwrap_or_default()
    }

    /// Takes over the results that the domain has.
    pub fn learn(&mut self, domain: &Domain) {
        let checked = domain.nodes().iter().filter_map(|(id, it)| Some((*id, it.ports.as_ref()?)));
        self.0.extend(checked.map(|(id, ports)| (id, ports.wrong.clone())));
        self.0.retain(|_, ports| !ports.is_empty());
    }

    /// Reads the copy in a state directory. A missing or damaged file has no ports.
    pub(crate) fn load(dir: &Path) -> Self {
        serde_json::from_slice(&fs::read(dir.join(FILE)).unwrap_or_default()).unwrap_or_default()
    }

    /// Replaces the copy in a state directory.
    pub(crate) fn store(&self, dir: &Path) -> io::Result<()> {
        os::file::replace(&dir.join(FILE), 0o644, &serde_json::to_vec(self)?)
    }
}
