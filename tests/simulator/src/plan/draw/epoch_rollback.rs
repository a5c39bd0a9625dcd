//! Rollbacks of boot epochs: a clock that was set back together with a replaced disk, or a restored
//! virtual machine snapshot.
//!
//! The faults have a separate random stream, so the other faults of a seed stay the same.

use core::time::Duration;

use super::{Plan, ms};
use crate::faults::Fault;
use crate::rng::Rng;

/// Restarts of nodes with an old boot epoch, in half of the worlds with encryption.
pub(super) fn forgets(plan: &Plan) -> Vec<(Duration, Fault)> {
    let mut rng = Rng::new(plan.seed ^ 0x666f_7267_6574);
    if plan.tamper.is_none() || rng.once_in(2) {
        return Vec::new();
    }
    let mut faults = Vec::new();
    for _ in 0..rng.size(1, 4) {
        let node = rng.size(0, plan.machines.len() - 1);
        let at = rng.duration(ms(200), plan.heal);
        faults.push((at, Fault::Crash { node, written: rng.once_in(2) }));
        faults.push((at, Fault::Forget { node, starts: rng.between_u32(0, 3) }));
        faults.push((at + rng.duration(ms(1), ms(300)), Fault::Start { node }));
    }
    faults
}
