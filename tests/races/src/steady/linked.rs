//! The workloads for stack and transport, joined by `LinkedStack` or by direct calls.

use daemon::stack::{LinkedStack, Stack};

use crate::stacks::{Traffic, deliver};

/// Name, traffic and number of messages. With a window of one, no cost is shared by a batch.
pub(super) const WORKLOADS: [(&str, Traffic, u64); 5] = [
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
