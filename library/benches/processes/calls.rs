//! The requests of the benchmark, and the loop that times the calls. `tests/hiqlite` includes this
//! file too, so the same code measures all systems.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Row {
    Write,
    Read,
    Writers,
    Large,
    LostFollower,
    LostSequencer,
    Distance,
    Snapshot,
}

impl Row {
    /// The value that a call writes, or `None` if it reads.
    pub(crate) fn value(self) -> Option<String> {
        (self != Self::Read).then(|| "x".repeat(if self == Self::Large { 64 << 10 } else { 100 }))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// The reply is the figure of the row.
    Measure(Row, Duration),
    /// The reply is 1 if this node orders the writes, and otherwise 0.
    Orders,
}

/// A client of one of the systems.
pub(crate) trait Caller: Send + 'static {
    /// Returns a further client of the same node.
    fn another(&self) -> Self;

    /// Repeats one call until it has succeeded.
    fn call(&mut self, row: Row, key: String) -> impl Future<Output = ()> + Send;
}

/// Returns calls per second, or the median or the longest latency in milliseconds.
pub(crate) async fn measure(caller: &impl Caller, row: Row, time: Duration) -> f64 {
    let (start, mut tasks) = (Instant::now(), JoinSet::new());
    let writers = if row == Row::Large {
        8
    } else if row == Row::Writers {
        64
    } else {
        1
    };
    for number in 0..writers {
        let mut client = caller.another();
        tasks.spawn(async move {
            let mut latencies = Vec::new();
            while latencies.is_empty() || start.elapsed() < time {
                let before = Instant::now();
                client.call(row, format!("{number}/{}", latencies.len() % 100)).await;
                latencies.push(before.elapsed().as_secs_f64() * 1e3);
            }
            latencies
        });
    }
    let latencies = tasks.join_all().await.concat();
    let count = f64::from(u32::try_from(latencies.len()).unwrap_or(u32::MAX));
    let rate = count / start.elapsed().as_secs_f64();
    let [_, median, longest] = spread(latencies);
    match row {
        Row::Write | Row::Read => median,
        Row::Writers | Row::Large => rate,
        Row::LostFollower | Row::LostSequencer | Row::Distance | Row::Snapshot => longest,
    }
}

/// The lowest value, the median and the highest value.
pub(crate) fn spread(mut values: Vec<f64>) -> [f64; 3] {
    values.sort_by(f64::total_cmp);
    [0, values.len() / 2, values.len() - 1].map(|index| values[index])
}
