//! Table of the ring's counters and gauges with their descriptions. The status output, the
//! statistics keys, the Prometheus metrics and the documentation are generated from it.
//!
//! Monitoring depends on the names, so the meaning of a name must not change. A name that ends in a
//! unit (`_nanos`, `_frames`, `_bytes`) is a gauge, every other one is a counter.

use std::time::Duration;

use totem::{Gauges, Stats};

/// A counter or gauge.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Number {
    pub name: &'static str,
    pub value: u64,
    /// Description in one line.
    pub meaning: &'static str,
}

const fn number(name: &'static str, value: u64, meaning: &'static str) -> Number {
    Number { name, value, meaning }
}

/// All counters and gauges of the ring.
#[must_use]
pub fn numbers(stats: &Stats, pace: &Gauges) -> Vec<Number> {
    [&messages(stats)[..], &membership(stats), &signals(stats), &gauges(pace)].concat()
}

/// Packets that do not belong to this cluster. They are counted by the network layer.
#[must_use]
pub const fn foreign_packets(packets: u64) -> Number {
    number("foreign_packets", packets, "Packets of other clusters, or encrypted with another key")
}

const fn messages(stats: &Stats) -> [Number; 14] {
    let Stats { sent, received, .. } = stats;
    [
        number("tokens", stats.tokens, "Token visits at this node"),
        number(
            "tokens_made",
            stats.tokens_made,
            "Initial tokens of new rings, created by this node",
        ),
        number("tokens_sent", sent.tokens, "Tokens sent"),
        number("tokens_received", received.tokens, "Tokens received"),
        number(
            "token_retransmits",
            stats.token_retransmits,
            "Token retransmissions, because the next node showed no sign of having received it",
        ),
        number(
            "tokens_dropped",
            stats.tokens_dropped,
            "Tokens dropped as outdated, duplicate or from another ring",
        ),
        number("frames_sent", stats.frames_sent, "Frames sent for the first time"),
        number(
            "frames_resent",
            stats.frames_resent,
            "Frame retransmissions requested by other nodes; grows with packet loss",
        ),
        number("frames_received", stats.frames_received, "Frames received for the first time"),
        number(
            "frames_dropped",
            stats.frames_dropped,
            "Frames dropped as duplicate, too old, or too far ahead",
        ),
        number(
            "holes_requested",
            stats.holes_requested,
            "Retransmissions requested by this node for frames that it had lost",
        ),
        number("messages_delivered", stats.messages_delivered, "Messages delivered"),
        number("bytes_delivered", stats.bytes_delivered, "Delivered messages, bytes"),
        number("packets_refused", stats.packets_refused, "Packets dropped as malformed"),
    ]
}

const fn membership(stats: &Stats) -> [Number; 11] {
    let Stats { sent, received, .. } = stats;
    [
        number("gathers", stats.gathers, "Membership changes begun (gather state entered)"),
        number(
            "tokens_lost",
            stats.tokens_lost,
            "Membership changes begun because the token was lost",
        ),
        number("commits", stats.commits, "Agreements on a new ring (commit state entered)"),
        number("commits_sent", sent.commits, "Commit tokens sent"),
        number("commits_received", received.commits, "Commit tokens received"),
        number("commits_lost", stats.commits_lost, "Commit tokens lost"),
        number(
            "recoveries",
            stats.recoveries,
            "Recoveries of messages from an old ring (recovery state entered)",
        ),
        number("recoveries_lost", stats.recoveries_lost, "Tokens lost during recovery"),
        number(
            "disagreements",
            stats.disagreements,
            "Consensus timeouts, after which this node formed a ring of its own",
        ),
        number("rings", stats.rings, "Rings formed"),
        number(
            "recovery_sent",
            stats.recovery_sent,
            "Frames of an old ring retransmitted during recovery",
        ),
    ]
}

const fn signals(stats: &Stats) -> [Number; 10] {
    let Stats { sent, received, .. } = stats;
    [
        number("joins_sent", sent.joins, "Join messages sent"),
        number("joins_received", received.joins, "Join messages received"),
        number(
            "beacons_sent",
            sent.beacons,
            "Beacons sent, by which separate rings detect each other",
        ),
        number("beacons_received", received.beacons, "Beacons received from other rings"),
        number("hold_cancels_sent", sent.hold_cancels, "Hold-cancel messages sent"),
        number("hold_cancels_received", received.hold_cancels, "Hold-cancel messages received"),
        number("probes_sent", stats.probes_sent, "Probes sent to nodes that may have failed"),
        number("suspects_cleared", stats.suspects_cleared, "Suspected nodes that answered a probe"),
        number(
            "pauses",
            stats.pauses,
            "Pauses of this process, for example because it was not scheduled",
        ),
        number("bypasses", stats.bypasses, "Bypasses of a silent member by the token"),
    ]
}

/// Current timeouts and limits.
fn gauges(pace: &Gauges) -> [Number; 11] {
    let nanos = |span: Duration| u64::try_from(span.as_nanos()).unwrap_or(u64::MAX);
    let bytes = |size: usize| u64::try_from(size).unwrap_or(u64::MAX);
    let Gauges { rotation, retransmit, token, consensus, hold, round, outage, .. } = *pace;
    let Gauges { window, per_turn, backlog, max_backlog, .. } = *pace;
    [
        number("rotation_nanos", nanos(rotation), "Rotation time of the token"),
        number("retransmit_nanos", nanos(retransmit), "Token retransmission timeout"),
        number("token_nanos", nanos(token), "Token timeout"),
        number("consensus_nanos", nanos(consensus), "Consensus timeout"),
        number("hold_nanos", nanos(hold), "Time that an idle ring holds the token"),
        number(
            "round_nanos",
            nanos(round),
            "Minimum rotation time under load; 0 except at the node that enforces it",
        ),
        number(
            "outage_nanos",
            nanos(outage),
            "Time from the last token to the new ring, at the last loss of a member",
        ),
        number(
            "window_frames",
            window.into(),
            "Flow control window: frames that all members may send in one rotation",
        ),
        number(
            "per_turn_frames",
            per_turn.into(),
            "Frames that one member may send in one token visit",
        ),
        number(
            "backlog_bytes",
            bytes(backlog),
            "Messages that wait for the token on this node, bytes",
        ),
        number("most_backlog_bytes", bytes(max_backlog), "Maximum size of one queue, bytes"),
    ]
}
