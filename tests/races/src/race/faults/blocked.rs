//! Finds the longest time without a write in the reports of all hosts.

use std::ops::Range;
use std::time::Duration;

use crate::race::watchers::{Event, Report};

/// Times without a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(in crate::race) struct Blocked {
    pub(in crate::race) longest: Duration,
    /// Time since the last write of the node that has waited longest.
    pub(in crate::race) at_end: Duration,
}

/// One node, or the whole cluster.
#[derive(Clone, Copy, Debug, Default)]
struct Writer {
    quorate: bool,
    /// Nanoseconds without a write. Does not grow while a node is not quorate.
    idle: u64,
}

/// Longest time when one of the first `hosts` was quorate and wrote nothing, or when no quorate
/// node of them wrote. So a cluster without quorum counts as blocked, and a single node without
/// quorum does not.
///
/// `reports` are sorted by time. Those before the `span` only define which nodes are quorate.
pub(in crate::race) fn blocked(reports: &[Report], hosts: usize, span: Range<u64>) -> Blocked {
    let mut nodes = vec![Writer::default(); hosts];
    let mut cluster = Writer { quorate: true, idle: 0 };
    let (mut longest, mut last) = (0, span.start);
    let mut pass = |nodes: &mut [Writer], cluster: &mut Writer, now: u64| {
        let time = now.saturating_sub(last);
        last = last.max(now);
        for writer in nodes.iter_mut().chain([cluster]).filter(|writer| writer.quorate) {
            writer.idle += time;
            longest = longest.max(writer.idle);
        }
    };
    for report in reports.iter().take_while(|report| report.at < span.end) {
        pass(&mut nodes, &mut cluster, report.at);
        let Some(node) = nodes.get_mut(report.host) else { continue };
        match report.event {
            Event::Quorate(quorate) => node.quorate = quorate,
            Event::Wrote => {
                node.idle = 0;
                if node.quorate {
                    cluster.idle = 0;
                }
            }
        }
    }
    pass(&mut nodes, &mut cluster, span.end);
    let waiting = nodes.iter().chain([&cluster]).filter(|writer| writer.quorate);
    let at_end = waiting.map(|writer| writer.idle).max().unwrap_or(0);
    Blocked { longest: Duration::from_nanos(longest), at_end: Duration::from_nanos(at_end) }
}

#[cfg(test)]
mod tests;
