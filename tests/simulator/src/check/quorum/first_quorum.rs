//! First quorum of a cluster: nodes that become quorate for the first time need more than half of
//! the highest number of expected votes among their configuration files.
//!
//! Members that a quorate node may have influenced are not checked: its expected votes apply to
//! them, whatever the files contain.

use std::collections::{BTreeMap, BTreeSet};

use totem::RingId;

use crate::check::group::NodeIndexSet;
use crate::check::history::{History, Membership};
use crate::check::{Breach, CheckResult};

/// A node and the number of its start.
type NodeStart = (usize, u32);

/// Checker for the first quorum.
#[derive(Clone, Debug, Default)]
pub(super) struct FirstQuorum {
    /// Expected votes in the file of each node; 0 if the node may be quorate alone.
    expected: Vec<u64>,
    /// Nodes that were quorate, or on one ring with a quorate node.
    led: BTreeSet<NodeStart>,
    /// The highest number of expected votes on rings without such a node; `None` for other rings.
    rings: BTreeMap<RingId, Option<u64>>,
}

impl FirstQuorum {
    pub(super) fn new(expected: Vec<u64>) -> Self {
        Self { expected, ..Self::default() }
    }

    /// The members have exchanged their states. The first member that has received all of them
    /// records the result for all.
    pub(super) fn meet(&mut self, history: &History, view: &Membership) {
        if self.rings.contains_key(&view.ring) {
            return;
        }
        let lives: Vec<NodeStart> = lives(history, view.members).collect();
        let was = |life: &NodeStart| history.processes[life.0].quorate || self.led.contains(life);
        let led = lives.iter().any(was);
        if led {
            self.led.extend(lives);
        }
        let most = view.members.iter().filter_map(|node| self.expected.get(node)).max().copied();
        self.rings.insert(view.ring, most.filter(|_| !led));
    }

    /// Checks the quorum state of a node whose membership has this many votes.
    pub(super) fn judge(
        &mut self,
        history: &History,
        node: usize,
        quorate: bool,
        votes: u64,
    ) -> CheckResult {
        let Some(view) = history.processes[node].view.filter(|_| quorate) else { return Ok(()) };
        self.led.extend(lives(history, view.members));
        let most = self.rings.get(&view.ring).copied().flatten().unwrap_or_default();
        if most == 0 || 2 * votes > most {
            return Ok(());
        }
        let detail = format!("became quorate with {votes} votes of {most} expected ones");
        Err(Breach::about([node], detail))
    }
}

fn lives(history: &History, nodes: NodeIndexSet) -> impl Iterator<Item = NodeStart> {
    nodes.iter().map(|node| (node, history.processes[node].boot))
}
