//! The witness of a world with a promotable clone. It fails, returns and is emptied, and the
//! programs that access it restart. The quorum does not depend on it here, so a host with old data
//! is often quorate.

use std::collections::BTreeMap;

use runtime::witness::{Request, WitnessView};
use services::Promotions;
use services::node_agent::Input;

use crate::voters::Voters;
use crate::world::World;

/// The worlds with a witness have the seeds from here on.
pub(crate) const FIRST_SEED: u64 = 2 * crate::databases::FIRST_SEED;

/// Time in which the witness or a disk learns that a secondary is lost, in milliseconds.
const MAX_DELAY: u64 = 10_000;

#[derive(Default)]
pub(crate) struct Witness {
    voters: Voters,
    /// The requests of each manager that have not arrived yet.
    pub(crate) requests: BTreeMap<u32, Vec<Request>>,
    views: BTreeMap<u32, WitnessView>,
    pub(crate) next_at: u64,
    /// For each primary and other host: the first and the last time of an interval in which the
    /// loss of that host's instance could be noted.
    intervals: BTreeMap<[u32; 2], [u64; 2]>,
}

impl Witness {
    pub(crate) const fn set_gone(&mut self, is_gone: bool) {
        self.voters.is_gone = is_gone;
    }

    /// An empty disk has no identity. The search of the rule covers restored ones.
    pub(crate) fn replace_disk(&mut self, id: u32) {
        self.voters.stop(id);
        self.voters.memories.remove(&id);
    }

    /// Whether the witness or the manager of the second host has had the time to note that this
    /// host misses the writes of the first one.
    pub(crate) fn notes(
        &mut self,
        now: u64,
        hosts: [u32; 2],
        misses: bool,
        has_manager: bool,
    ) -> bool {
        let [first, last] = self.intervals.entry(hosts).or_default();
        if !misses || self.voters.is_gone && !has_manager || now > *last + 1000 {
            *first = now;
        }
        *last = now;
        now > *first + MAX_DELAY
    }
}

impl World {
    pub(crate) fn harm_witness(&mut self, id: u32) {
        let Some(witness) = self.database.as_mut().and_then(|it| it.witness.as_mut()) else {
            return;
        };
        let voters = &mut witness.voters;
        match self.rng.u32(0..24) {
            0..4 => voters.is_gone = true,
            4..10 => voters.is_gone = false,
            10 => voters.record = None,
            11..13 => voters.stop(id),
            _ => return,
        }
        let (is_gone, record) = (voters.is_gone, voters.record.clone());
        self.log(format_args!("the witness is gone: {is_gone}, and has {record:?}"));
    }

    /// Passes the view of its program to the manager of a host.
    pub(crate) fn report_witness(&mut self, id: u32) {
        let Some(witness) = self.database.as_ref().and_then(|it| it.witness.as_ref()) else {
            return;
        };
        let agent = self.hosts.get_mut(&id).and_then(|it| it.manager.node_agent.as_mut());
        if let Some(promotions) = agent.and_then(Promotions::of) {
            promotions.set_witness(Some(witness.voters.view(id)));
        }
    }

    /// Lets the program of each host receive requests, and access the witness once.
    pub(crate) fn run_witness(&mut self) {
        let witness = self.database.as_mut().and_then(|it| it.witness.as_mut());
        let Some(witness) = witness.filter(|it| it.next_at <= self.now) else { return };
        witness.next_at = self.now + self.rng.u64(50..500);
        let mut changed = Vec::new();
        for (&id, host) in &self.hosts {
            if !host.powered {
                witness.voters.stop(id);
                witness.requests.remove(&id);
            } else if host.paused <= self.now {
                witness.voters.start(id, &mut self.rng);
                let requests = witness.requests.get(&id).cloned().unwrap_or_default();
                requests.into_iter().for_each(|it| witness.voters.request(id, it));
                if host.manager.node_agent.is_none() {
                    witness.requests.remove(&id);
                }
                if self.rng.u32(..50) == 0 {
                    witness.voters.probe(id);
                }
                witness.voters.access(id, &mut self.rng);
            }
            let view = witness.voters.view(id);
            if witness.views.insert(id, view.clone()).as_ref() != Some(&view) {
                changed.push((id, view));
            }
        }
        for (id, view) in changed {
            self.log(format_args!("witness {id}: {:?}, {:?}", view.claims, view.recorded));
            self.step_manager(id, Input::Nothing);
        }
    }
}
