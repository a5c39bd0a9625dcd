use std::collections::BTreeSet;
use std::time::Duration;

use super::*;

#[test]
fn each_counter_has_a_unique_name_and_a_description() {
    let numbers = numbers(&Stats::default(), &Gauges::default());
    let names: BTreeSet<&str> = numbers.iter().map(|it| it.name).collect();
    assert_eq!(names.len(), numbers.len());
    assert!(numbers.iter().all(|it| !it.meaning.is_empty() && !it.meaning.contains(['\n', '|'])));
}

#[test]
fn counters_are_also_available_by_their_corosync_names() {
    let mut stats = Stats { tokens_made: 1, tokens: 2, frames_resent: 3, ..Stats::default() };
    (stats.sent.joins, stats.received.joins) = (4, 5);
    let pace = Gauges { rotation: Duration::from_millis(3), ..Gauges::default() };
    let ring = ring(&stats, &pace);
    assert_eq!(ring.len(), COROSYNC.len(), "a counter is missing: {ring:?}");
    for (name, value) in [
        ("orf_token_tx", 1),
        ("orf_token_rx", 2),
        ("mcast_retx", 3),
        ("memb_join_tx", 4),
        ("memb_join_rx", 5),
    ] {
        assert!(ring.contains(&(name, value)), "{name}: {ring:?}");
    }
    let keys = keys(&stats, &pace);
    for key in ["stats.srp.orf_token_rx", "stats.clusterd.tokens"] {
        assert!(keys.contains(&(key.to_owned(), Value::U64(2))), "{key}: {keys:?}");
    }
    assert!(keys.contains(&("stats.srp.mtt_rx_token".to_owned(), Value::U32(3))), "{keys:?}");
}
