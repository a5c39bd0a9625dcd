//! Worlds of all other kinds with the bypass on. In most of them, members also bypass successors
//! that are healthy.

use super::PERCENT;
use crate::faults::Fault;
use crate::plan::{Kind, Plan};
use crate::rng::Rng;

/// The world of this seed. Half of the worlds have the kinds with the most faults.
#[must_use]
pub fn bypassed(seed: u64) -> Plan {
    let mut rng = Rng::new(seed ^ 0x6279_7061_7373);
    let (_, any) = rng.pick(&Kind::ALL);
    let is_rare = any == Kind::Bypassed || any == Kind::Large && !rng.once_in(8);
    let kind = if is_rare || rng.once_in(2) { rng.pick(&[Kind::Usual, Kind::Torn]) } else { any };
    let false_alarms = rng.pick(&[0, PERCENT / 10, PERCENT, 5 * PERCENT]);
    Plan { false_alarms, ..with_bypass(kind.draw(seed)) }
}

/// The same world with the bypass on.
#[must_use]
pub fn with_bypass(mut plan: Plan) -> Plan {
    plan.timing.bypass = Some(plan.timing.probe);
    for (_, fault) in &mut plan.faults {
        if let Fault::Retune { tuning, .. } = fault {
            tuning.timing.bypass = Some(tuning.timing.probe);
        }
    }
    plan
}
