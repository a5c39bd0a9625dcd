//! The fence ports that have reported a running node as off, as one host remembers them.
//!
//! The fence domain decides which ports are wrong ([`Ports`](crate::domain::Ports)), and forgets
//! that when all its daemons end. A lost node cannot be checked again, so each host keeps a copy on
//! its disk. The copy applies until the domain has a new result. If it is damaged, any port may
//! have been wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::domain::Domain;
use crate::plan::Plan;

/// Name of the file in the state directory. It exists only if a port has been wrong.
const FILE: &str = "wrong-fence-ports";

/// Stands for all ports of a node, after the file was damaged.
pub(crate) const ANY_PORT: &str = "*";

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

    /// Reads the copy in a state directory. A damaged file has [`ANY_PORT`] for each node.
    pub(crate) fn load(dir: &Path, plan: &Plan) -> Self {
        let stored = match fs::read(dir.join(FILE)) {
            Err(why) if why.kind() == io::ErrorKind::NotFound => return Self::default(),
            read => read.ok().and_then(|it| serde_json::from_slice::<Self>(&it).ok()),
        };
        let any = plan.nodes.iter().map(|node| (node.id, BTreeSet::from([ANY_PORT.to_owned()])));
        stored.unwrap_or_else(|| Self(any.collect()))
    }

    /// Replaces the copy in a state directory.
    pub(crate) fn store(&self, dir: &Path) -> io::Result<()> {
        os::file::replace(&dir.join(FILE), 0o644, &serde_json::to_vec(self)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Command, Ports, RULES};
    use crate::fencing_sequence::{Fencing, Next};
    use crate::plan::Agents;

    #[test]
    fn a_device_that_may_replace_a_wrong_port_must_be_on() {
        let text = "<cluster><clusternodes><clusternode name='b' nodeid='2'><fence><method>\
                    <device name='new'/></method><method><device name='other'/></method></fence>\
                    </clusternode></clusternodes></cluster>";
        let plan = Plan::read(&confdb::load::xml::load("cluster.conf", text.as_bytes()).tree);
        for (wrong, expected) in [("old", true), ("new", true), ("other", false)] {
            let wrong = BTreeSet::from([wrong.to_owned()]);
            let fencing = Fencing::new(&plan, 2, &Agents::default(), false, &wrong);
            let verifies = matches!(fencing.sequence.next(), Next::Ask(call) if call.verifies);
            assert_eq!(verifies, expected, "{wrong:?}");
        }
    }

    #[test]
    fn after_a_damaged_file_a_port_must_be_on_until_its_node_is_checked() {
        let text = "<cluster><clusternodes><clusternode name='b' nodeid='2'><fence><method>\
                    <device name='d'/></method></fence></clusternode></clusternodes></cluster>";
        let plan = Plan::read(&confdb::load::xml::load("cluster.conf", text.as_bytes()).tree);
        let verifies = |wrong: &WrongPorts| {
            let fencing = Fencing::new(&plan, 2, &Agents::default(), false, &wrong.of(2));
            matches!(fencing.sequence.next(), Next::Ask(call) if call.verifies)
        };
        let dir = tempfile::tempdir().unwrap();
        assert!(!verifies(&WrongPorts::load(dir.path(), &plan)));
        for damaged in ["", "{\"2\":[\"d"] {
            fs::write(dir.path().join(FILE), damaged).unwrap();
            assert!(verifies(&WrongPorts::load(dir.path(), &plan)), "{damaged}");
        }

        let (mut wrong, mut domain) = (WrongPorts::load(dir.path(), &plan), Domain::default());
        domain.on_rules(RULES);
        domain.on_command(2, Command::Weigh { weight: 0, known: true });
        wrong.learn(&domain);
        assert!(verifies(&wrong));
        domain.on_command(1, Command::Ports { node: 2, incarnation: 0, ports: Ports::default() });
        wrong.learn(&domain);
        assert!(!verifies(&wrong));
    }
}
