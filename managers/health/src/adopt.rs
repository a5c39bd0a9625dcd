//! The problem of a switch between Corosync and `clusterd` that has not ended. All hosts have its
//! journal from the first step to the last one, so each finds the problem by itself. The same holds
//! for the restart of a daemon under Pacemaker, during an upgrade.

use crate::code::Code;
use crate::problem::Problem;

pub const UNFINISHED: &str = "a switch of the engine is unfinished, so services may not fail over";

pub const HOW_TO_FINISH: &str =
    "finish it: cluster adopt; or return to Corosync: cluster adopt --back";

/// The problem of a host that has the journal.
#[must_use]
pub fn unfinished(host: &str) -> Problem {
    let why = "the switch is still running, or was interrupted";
    let texts = [UNFINISHED, why, HOW_TO_FINISH].map(str::to_owned);
    Problem::new(Code::AdoptionUnfinished, vec![host.to_owned()], texts)
}

pub const UNFINISHED_UPGRADE: &str =
    "an upgrade has put Pacemaker into maintenance mode, so services do not fail over";

pub const FINISH_UPGRADE: &str =
    "wait for the upgrade; if it was interrupted, finish it: cluster upgrade";

/// The problem of a host that has the journal of an upgrade.
#[must_use]
pub fn unfinished_upgrade(host: &str) -> Problem {
    let why = "a daemon is still restarting, or the upgrade was interrupted";
    let texts = [UNFINISHED_UPGRADE, why, FINISH_UPGRADE].map(str::to_owned);
    Problem::new(Code::AdoptionUnfinished, vec![host.to_owned()], texts)
}
