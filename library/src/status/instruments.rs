//! The metrics of one replica, through the facade `metrics`. Without a recorder they do nothing.

use std::time::Duration;

use metrics::{Counter, Gauge, Histogram, Label, Unit};

use super::listing::Row;
use crate::Error;

/// The name, the description and the value of a gauge.
type Definition = (&'static str, &'static str, fn(&Row) -> u64);

const GAUGES: [Definition; 10] = [
    ("clusterd_ready", "1 if the replica is up to date and has its vote", |row| {
        (row.replica.status.waiting.is_none() && row.replica.status.stopped.is_none()).into()
    }),
    ("clusterd_stopped", "1 if an error has stopped the replica", |row| {
        row.replica.status.stopped.is_some().into()
    }),
    ("clusterd_at_risk", "1 if one failure could stop the replica despite a witness", |row| {
        row.replica.status.risk.is_some().into()
    }),
    ("clusterd_problems", "Nodes whose replica is missing, stopped or behind", |row| {
        wide(row.problems.len())
    }),
    ("clusterd_max_lag_entries", "Committed entries that the slowest replica lacks", |row| {
        row.replica.lag.values().copied().max().unwrap_or(0)
    }),
    ("clusterd_applied_index", "Index of the last applied entry", |row| row.replica.applied),
    ("clusterd_pending_requests", "Requests without a result", |row| wide(row.replica.pending)),
    ("clusterd_keys", "Keys of a map", |row| wide(row.replica.keys.unwrap_or(0))),
    ("clusterd_log_bytes", "Size of the log in memory", |row| wide(row.replica.log_bytes)),
    ("clusterd_snapshot_bytes", "Size of the last snapshot", |row| {
        wide(row.replica.snapshot_bytes)
    }),
];

const REQUESTS: &str = "clusterd_requests_total";
const DURATION: &str = "clusterd_request_duration_seconds";
const SYNCS: &str = "clusterd_sync_duration_seconds";

pub(crate) struct Instruments {
    gauges: [Gauge; GAUGES.len()],
    reads: Requests,
    writes: Requests,
    labels: Vec<Label>,
    is_sequencer: Gauge,
    guests: Gauge,
    pub(crate) elections: Counter,
    pub(crate) syncs: Histogram,
}

/// Counts one lease as held while it exists.
pub(crate) struct HeldLease(Gauge);

impl Drop for HeldLease {
    fn drop(&mut self) {
        self.0.decrement(1);
    }
}

/// The metrics of the leaders on one node.
pub(crate) struct Leadership {
    held: Gauge,
    acquired: Counter,
    pub(crate) lost: Counter,
}

impl Leadership {
    pub(crate) fn on_grant(&self) -> HeldLease {
        self.acquired.increment(1);
        self.held.increment(1);
        HeldLease(self.held.clone())
    }
}

fn gauge(name: &'static str, description: &'static str, labels: &[Label]) -> Gauge {
    metrics::describe_gauge!(name, description);
    metrics::gauge!(name, labels.to_vec())
}

fn counter(name: &'static str, description: &'static str, labels: &[Label]) -> Counter {
    metrics::describe_counter!(name, description);
    metrics::counter!(name, labels.to_vec())
}

struct Requests {
    ok: Counter,
    failed: Counter,
    unknown: Counter,
    duration: Histogram,
}

impl Instruments {
    pub(super) fn new(application: &str, node: u32, replica: &str) -> Self {
        let labels = vec![
            Label::new("application", application.to_owned()),
            Label::new("node", node.to_string()),
            Label::new("replica", replica.to_owned()),
        ];
        metrics::describe_counter!(REQUESTS, "Linearizable reads and writes, by their outcome");
        metrics::describe_histogram!(DURATION, Unit::Seconds, "Time until a request has a result");
        let gauges = GAUGES.map(|(name, description, _)| gauge(name, description, &labels));
        metrics::describe_histogram!(SYNCS, Unit::Seconds, "Time of a write to the disk");
        let [reads, writes] = ["read", "write"].map(|kind| {
            let labels = [&labels[..], &[Label::new("kind", kind)]].concat();
            let [ok, failed, unknown] = ["ok", "failed", "unknown"].map(|outcome| {
                let labels = [&labels[..], &[Label::new("outcome", outcome)]].concat();
                metrics::counter!(REQUESTS, labels)
            });
            Requests { ok, failed, unknown, duration: metrics::histogram!(DURATION, labels) }
        });
        Self {
            gauges,
            reads,
            writes,
            is_sequencer: gauge(
                "clusterd_sequencer",
                "1 if this node orders the commands",
                &labels,
            ),
            guests: gauge("clusterd_guests", "Guests that follow this replica", &labels),
            elections: counter("clusterd_elections_total", "Epochs that have begun", &labels),
            syncs: metrics::histogram!(SYNCS, labels.clone()),
            labels,
        }
    }

    /// Only the lease table has these metrics.
    pub(crate) fn leadership(&self) -> Leadership {
        let labels = &self.labels;
        Leadership {
            held: gauge("clusterd_leases_held", "Leases that this node holds", labels),
            acquired: counter("clusterd_leases_acquired_total", "Leases that were granted", labels),
            lost: counter("clusterd_leases_lost_total", "Leases that have ended in use", labels),
        }
    }

    pub(crate) fn show_role(&self, is_sequencer: bool, guests: usize) {
        self.is_sequencer.set(u8::from(is_sequencer));
        self.guests.set(float(wide(guests)));
    }

    /// Sets the gauges. Those of a closed replica are 0, because the facade cannot remove them.
    pub(super) fn show(&self, row: Option<&Row>) {
        for (gauge, (.., value)) in self.gauges.iter().zip(GAUGES) {
            gauge.set(float(row.map_or(0, value)));
        }
        if row.is_none_or(|row| row.replica.status.stopped.is_some()) {
            self.show_role(false, 0);
        }
    }

    pub(crate) fn on_result(&self, is_read: bool, error: Option<&Error>, time: Duration) {
        let requests = if is_read { &self.reads } else { &self.writes };
        match error {
            None => requests.ok.increment(1),
            Some(Error::OutcomeUnknown) => requests.unknown.increment(1),
            Some(_) => requests.failed.increment(1),
        }
        requests.duration.record(time);
    }
}

fn wide(number: usize) -> u64 {
    number.try_into().unwrap_or(u64::MAX)
}

#[expect(clippy::as_conversions, reason = "the numbers are far below 2^53")]
const fn float(number: u64) -> f64 {
    number as f64
}
