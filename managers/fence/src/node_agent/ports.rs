//! Reports the answers of the fence devices to the domain, and refutes a wrong "off" about this
//! node: see [`Ports`].

use std::collections::{BTreeMap, BTreeSet};

use runtime::planted;

use crate::domain::{Command, Domain, Ports};
use crate::wrong_ports::WrongPorts;

/// The answers of a node's devices in one check. All other ports are on, or not configured.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PortAnswers {
    pub off: BTreeSet<String>,
    /// Ports whose device has failed, or was not asked.
    pub unknown: BTreeSet<String>,
    /// The configured ports, if a device has failed. It may be a wrong port under a new name.
    pub incomplete: Option<BTreeSet<String>>,
    /// As [`Ports::seconds`].
    pub seconds: u32,
}

#[derive(Debug, Default)]
pub(super) struct PortReports {
    pub(super) wrong: WrongPorts,
    /// Answers that the domain lacks by node, with its incarnation at the start of the check.
    pending: BTreeMap<u32, (u64, PortAnswers)>,
}

impl PortAnswers {
    /// The new state of a node with these `wrong` ports.
    fn result(&self, wrong: &BTreeSet<String>) -> Ports {
        let renamed = self.incomplete.iter().flat_map(|configured| wrong.difference(configured));
        let still_wrong = wrong.intersection(&self.unknown).chain(renamed).cloned().collect();
        let mut ports = Ports { off: self.off.clone(), wrong: still_wrong, seconds: self.seconds };
        ports.refute(if planted!(EveryOffIsWrong) { &self.off } else { wrong });
        ports
    }
}

impl PortReports {
    pub(super) fn add(&mut self, node: u32, incarnation: u64, answers: PortAnswers) {
        self.pending.insert(node, (incarnation, answers));
    }

    /// Records that a wrong port has reported "on" during a fencing.
    pub(super) fn is_on(&mut self, id: u32, port: &str, domain: &Domain) {
        let Some(node) = domain.nodes().get(&id) else { return };
        let seconds = node.ports.as_ref().map_or(0, |ports| ports.seconds);
        let unasked = PortAnswers { unknown: self.wrong.of(id), seconds, ..PortAnswers::default() };
        let (_, answers) = self.pending.entry(id).or_insert((node.incarnation, unasked));
        answers.off.remove(port);
        answers.unknown.remove(port);
    }

    /// Follows the domain, and drops the answers that it has or would ignore.
    pub(super) fn update(&mut self, domain: &Domain) {
        self.wrong.learn(domain);
        self.pending.retain(|id, (incarnation, answers)| {
            let node = domain.nodes().get(id).filter(|node| node.incarnation == *incarnation);
            node.is_some_and(|node| node.ports != Some(answers.result(&self.wrong.of(*id))))
        });
    }

    /// Commands to send. `me` is this node, if it is in the domain in its present boot.
    pub(super) fn wanted(&self, me: Option<u32>, domain: &Domain) -> Vec<Command> {
        if !domain.records_ports() {
            return Vec::new();
        }
        let report = |(&node, (incarnation, answers)): (&u32, &(u64, PortAnswers))| {
            let ports = answers.result(&self.wrong.of(node));
            Command::Ports { node, incarnation: *incarnation, ports }
        };
        let own = me.and_then(|me| domain.nodes().get(&me)?.ports.as_ref());
        let runs =
            own.filter(|it| !it.off.is_empty()).map(|it| Command::Runs { off: it.off.clone() });
        self.pending.iter().map(report).chain(runs).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_wrong_port_is_remembered_until_a_check_is_complete() {
        let [old, new] = ["old", "new"].map(|name| BTreeSet::from([name.to_owned()]));
        let (unknown, incomplete) = (new.clone(), Some(new));
        let failed = PortAnswers { unknown, incomplete, ..PortAnswers::default() };
        assert_eq!(failed.result(&old).wrong, old);
        assert!(PortAnswers::default().result(&old).wrong.is_empty());
    }
}
