//! Keys of the statistics map. Counters that Corosync has too appear under its names, and all
//! counters appear under our own. A name of Corosync is used only if the meaning is the same.

use std::time::Duration;

use confdb::Value;
use totem::{Gauges, Ring, Stats};

use super::ring_counters::numbers;
use crate::api::links::{LinkReport, LinkTraffic};

/// Corosync's names for counters that it has too, in its order, with the names used here.
pub const COROSYNC: [(&str, &str); 21] = [
    // Corosync counts the tokens that a node creates, not those that it passes on.
    ("orf_token_tx", "tokens_made"),
    ("orf_token_rx", "tokens"),
    ("memb_merge_detect_tx", "beacons_sent"),
    ("memb_merge_detect_rx", "beacons_received"),
    ("memb_join_tx", "joins_sent"),
    ("memb_join_rx", "joins_received"),
    ("mcast_tx", "frames_sent"),
    ("mcast_retx", "frames_resent"),
    ("mcast_rx", "frames_received"),
    ("memb_commit_token_tx", "commits_sent"),
    ("memb_commit_token_rx", "commits_received"),
    ("token_hold_cancel_tx", "hold_cancels_sent"),
    ("token_hold_cancel_rx", "hold_cancels_received"),
    ("operational_entered", "rings"),
    ("operational_token_lost", "tokens_lost"),
    ("gather_entered", "gathers"),
    ("commit_entered", "commits"),
    ("commit_token_lost", "commits_lost"),
    ("recovery_entered", "recoveries"),
    ("recovery_token_lost", "recoveries_lost"),
    ("consensus_timeouts", "disagreements"),
];

/// All statistics.
pub(crate) fn keys(stats: &Stats, pace: &Gauges) -> Vec<(String, Value)> {
    let known = ring(stats, pace).into_iter();
    let known = known.map(|(name, value)| (format!("stats.srp.{name}"), Value::U64(value)));
    let own = numbers(stats, pace).into_iter();
    let own = own.map(|it| (format!("stats.clusterd.{}", it.name), Value::U64(it.value)));
    let milliseconds = u32::try_from(pace.rotation.as_millis()).unwrap_or(u32::MAX);
    let rotation = ("stats.srp.mtt_rx_token".to_owned(), Value::U32(milliseconds));
    known.chain(own).chain([rotation]).collect()
}

/// The longest silences that this node has measured.
pub(crate) fn silences(ring: &Ring) -> impl Iterator<Item = (String, Value)> {
    ring.longest_silences().into_iter().map(|(node, silence)| {
        let millis = u64::try_from(silence.as_millis()).unwrap_or(u64::MAX);
        (format!("stats.longest_silence_ms.{node}"), Value::U64(millis))
    })
}

/// Statistics of the links of this node, with the names that Corosync uses for knet.
pub(crate) fn links(links: &[LinkReport]) -> Vec<(String, Value)> {
    let keys = |report: &LinkReport| {
        let LinkReport { link, way: status, .. } = *report;
        let number = |number: usize| Value::U32(u32::try_from(number).unwrap_or(u32::MAX));
        let key = |name| format!("stats.knet.node{}.link{link}.{name}", status.node);
        let trip = status.round_trip.map_or(0, |trip| trip.as_micros());
        [
            (key("connected"), Value::flag(status.answers)),
            (key("down_count"), Value::U32(status.outages)),
            (key("enabled"), Value::flag(true)),
            (key("latency_ave"), Value::U32(u32::try_from(trip).unwrap_or(u32::MAX))),
            (key("mtu"), number(status.mtu)),
            (key("up_count"), Value::U32(status.outages.saturating_add(status.answers.into()))),
        ]
    };
    links.iter().flat_map(keys).collect()
}

/// Traffic and latency of a link, with the names that Corosync uses for knet.
pub(crate) fn traffic(traffic: &LinkTraffic) -> [(String, Value); 7] {
    let LinkTraffic { link, node, sent, received, round_trips } = *traffic;
    let micros = |time: Duration| Value::U32(u32::try_from(time.as_micros()).unwrap_or(u32::MAX));
    [
        ("latency_max", micros(round_trips.max)),
        ("latency_min", micros(round_trips.min)),
        ("latency_samples", Value::U32(round_trips.samples)),
        ("rx_data_bytes", Value::U64(received.bytes)),
        ("rx_data_packets", Value::U64(received.packets)),
        ("tx_data_bytes", Value::U64(sent.bytes)),
        ("tx_data_packets", Value::U64(sent.packets)),
    ]
    .map(|(name, value)| (format!("stats.knet.node{node}.link{link}.{name}"), value))
}

/// The counters that Corosync has too, with its names.
pub(crate) fn ring(stats: &Stats, pace: &Gauges) -> Vec<(&'static str, u64)> {
    let numbers = numbers(stats, pace);
    let value = |own: &str| numbers.iter().find(|it| it.name == own).map(|it| it.value);
    COROSYNC.iter().filter_map(|(theirs, own)| Some((*theirs, value(own)?))).collect()
}

#[cfg(test)]
mod tests;
