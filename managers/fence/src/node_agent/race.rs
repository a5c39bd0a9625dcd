//! The fence race of two-node mode: after a loss of contact, each node may be fencing the other.
//!
//! Both nodes count from their last contact. The winner begins when the ring would give up a silent
//! node, at the latest. The loser adds a head start to that time, within which the winner's device
//! has cut its power.
//!
//! A refusal can be noticed at any time within the token timeout, because each packet of the rival
//! ends the suspicion. So the winner subtracts the time that the ring has measured. The loser does
//! not: a later start is always safe.

use std::time::Duration;

use agents::metadata::span;
use runtime::planted;

use super::Delays;
use crate::domain::{CRASH_GRACE, Domain, FenceReason, Wait};
use crate::plan::{Device, NodePlan, Plan};

/// Head start without the measured time of the device: 10 s to cut the power, and 3 s by which the
/// winner can notice the loss later, if packets are lost in one direction only.
pub const HEAD_START: Duration = Duration::from_secs(13);

/// The last contact with a rival.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastContact {
    /// Time from then until this node noticed the loss.
    pub(super) outage: Duration,
    /// Whether the rival ran release 0.5.
    pub(super) is_old: bool,
}

/// A race as one of its nodes sees it.
#[derive(Clone, Copy)]
pub(crate) struct Race<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) domain: &'a Domain,
    pub(crate) me: u32,
    pub(crate) rival: u32,
}

impl Race<'_> {
    /// Whether this node should survive. The agents wait for the `delay` of a device before they
    /// switch, so a longer one decides.
    pub(crate) fn is_won(self) -> bool {
        let ((_, own), (_, other)) = (self.delay(self.me), self.delay(self.rival));
        let order = own.cmp(&other);
        if order.is_eq() { self.domain.wins(self.me, self.rival) } else { order.is_gt() }
    }

    /// The shortest and the longest `delay` of the devices that fence a node.
    fn delay(self, node: u32) -> (Duration, Duration) {
        let delay = |device: &Device| {
            let found = device.arguments.iter().find(|(name, _)| name == "delay");
            found.and_then(|(_, value)| span(value)).unwrap_or_default()
        };
        let all = || self.plan.by_id(node).into_iter().flat_map(NodePlan::devices).map(delay);
        (all().min().unwrap_or_default(), all().max().unwrap_or_default())
    }

    /// Replaces the grace after a crash, while the rival may be alive behind a firewall.
    pub(super) fn wait(self, wait: Wait) -> Wait {
        let is_crash = matches!(wait, Wait::Restart(it) if u64::from(it) <= CRASH_GRACE.as_secs());
        let is_back = self.domain.nodes().get(&self.rival).is_some_and(|node| node.member);
        if is_crash && !is_back { Wait::Refusal } else { wait }
    }

    /// Time from the loss of the rival until this node fences it. `alone` is that time without a
    /// race.
    pub(super) fn pause(
        self,
        wait: Wait,
        alone: Duration,
        delays: Delays,
        contact: LastContact,
    ) -> Duration {
        let Delays { post_fail, contest, silence, .. } = delays;
        let nodes = self.domain.nodes();
        // A refusal can be noticed at once, and silence only after its timeout.
        let victim = nodes.get(&self.rival).and_then(|node| node.victim.as_ref());
        let is_early = victim.is_some_and(|it| it.why == FenceReason::Died);
        let is_early = is_early && !planted!(RaceFromRefusal);
        let winner_begins =
            post_fail.saturating_add(if is_early { silence } else { Duration::ZERO });
        if self.is_won() {
            let is_cut = wait == Wait::Refusal && !planted!(WinnerGivesGrace);
            let rest = winner_begins.saturating_sub(contact.outage.min(silence));
            return if is_cut { alone.min(rest) } else { alone };
        }
        let ports = nodes.get(&self.me).and_then(|node| node.ports.as_ref());
        let login = ports.filter(|_| !planted!(LoginIgnored)).map_or(0, |ports| ports.seconds);
        // Each node may use any of the methods.
        let ((_, of_winner), (of_loser, _)) = (self.delay(self.me), self.delay(self.rival));
        let head_start = (contest + Duration::from_secs(login.into())).saturating_add(of_winner);
        // Release 0.5 gives the whole grace after a refusal, however late it notices that.
        let grace = if contact.is_old { CRASH_GRACE } else { Duration::ZERO };
        alone.max(winner_begins.max(grace).saturating_add(head_start.saturating_sub(of_loser)))
    }
}
