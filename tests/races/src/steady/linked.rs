//! Compares the instructions of `LinkedStack` with direct calls between stack and transport.

use daemon::stack::Stack;
use daemon::stack::internal::LinkedStack;
use lab::record::Journal;

use super::{compare, per_message};
use crate::stacks::{Traffic, deliver};

/// Name, traffic and number of messages. With a window of one, no cost is shared by a batch.
const WORKLOADS: [(&str, Traffic, u64); 5] = [
    ("one-sender-64", Traffic { size: 64, senders: 1, window: 1 }, 5_000),
    ("single-64", Traffic { size: 64, senders: 3, window: 1 }, 10_000),
    ("batched-64", Traffic { size: 64, senders: 3, window: 64 }, 50_000),
    ("batched-1024", Traffic { size: 1024, senders: 3, window: 32 }, 10_000),
    ("batched-65536", Traffic { size: 64 << 10, senders: 3, window: 2 }, 300),
];

/// Runs the workload `linked-NAME` or `direct-NAME` `times` times. Returns `None` for other names.
pub(super) fn run(name: &str, times: u64) -> Option<()> {
    let (wiring, name) = name.split_once('-')?;
    let (_, traffic, messages) = WORKLOADS.into_iter().find(|(it, ..)| *it == name)?;
    match wiring {
        "linked" => deliver::<LinkedStack>(traffic, messages * times),
        "direct" => deliver::<Stack>(traffic, messages * times),
        _ => return None,
    };
    Some(())
}

/// Measures all workloads. Returns a text for each one that exceeds the tolerance.
pub(super) fn regressions(journal: &mut Journal) -> Result<Vec<String>, String> {
    let mut found = Vec::new();
    for (name, _, messages) in WORKLOADS {
        let baseline = per_message(&format!("direct-{name}"), messages)?;
        let count = per_message(&format!("linked-{name}"), messages)?;
        found.extend(compare(name, count, baseline, journal)?);
    }
    Ok(found)
}
