//! Finds managers whose main loop hangs, by heartbeats in their process group.
//!
//! Time is counted in the delivered heartbeats of this manager, so a stalled ring or a pause of
//! this host blames nobody. Managers before release 0.4 send none, and ignore them like every
//! command that they cannot parse.

use std::collections::BTreeMap;
use std::time::Duration;

use client::Member;

pub(super) const HEARTBEAT: &[u8] = b"heartbeat";

pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

/// A manager is unresponsive after this many heartbeats of this one without one of its own.
const MAX_MISSED: u32 = 3;

/// Missed heartbeats of the managers that have sent any.
#[derive(Debug, Default)]
pub(super) struct Heartbeats(BTreeMap<Member, u32>);

impl Heartbeats {
    /// All members of a new view have just answered, unless they were unresponsive before: the
    /// answer does not come from the main loop.
    pub(super) fn on_view(&mut self, members: &[Member]) {
        self.0.retain(|member, _| members.contains(member));
        self.0.values_mut().filter(|missed| **missed < MAX_MISSED).for_each(|missed| *missed = 0);
    }

    /// Returns whether the unresponsive managers have changed.
    pub(super) fn on_heartbeat(&mut self, from: Member, is_own: bool) -> bool {
        let before = self.unresponsive();
        if is_own {
            self.0.values_mut().for_each(|missed| *missed = missed.saturating_add(1));
        }
        self.0.insert(from, 0);
        before != self.unresponsive()
    }

    /// Ids of the nodes whose manager is unresponsive.
    pub(super) fn unresponsive(&self) -> Vec<u32> {
        let silent = self.0.iter().filter(|(_, missed)| **missed >= MAX_MISSED);
        silent.map(|(member, _)| member.node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{Heartbeats, Member};

    #[test]
    fn a_manager_is_unresponsive_until_it_sends_again_or_leaves() {
        let [own, other, old] = [1, 2, 3].map(|node| Member { node, pid: 10 });
        let mut heartbeats = Heartbeats::default();
        heartbeats.on_view(&[own, other, old]);
        let miss = |heartbeats: &mut Heartbeats| {
            heartbeats.on_heartbeat(other, false);
            assert_eq!(heartbeats.unresponsive(), [0; 0]);
            let changes = [(); 4].map(|()| heartbeats.on_heartbeat(own, true));
            assert_eq!(
                (changes, heartbeats.unresponsive()),
                ([false, false, true, false], vec![2])
            );
        };
        miss(&mut heartbeats);
        miss(&mut heartbeats);
        heartbeats.on_view(&[own, other]);
        assert_eq!(heartbeats.unresponsive(), [2]);
        heartbeats.on_view(&[own, Member { pid: 11, ..other }]);
        assert_eq!(heartbeats.unresponsive(), [0; 0]);
    }
}
