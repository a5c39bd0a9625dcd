//! Measures how the machine delays processes, so that a slow run can be told from a stuck one.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(100);

/// Two tasks that wait for a timer like a node. The second then writes a block and calls `fsync`.
pub(crate) struct Probe([Arc<Mutex<Vec<Duration>>>; 2]);

impl Probe {
    pub(crate) fn start(dir: &Path) -> Self {
        let file = File::create(dir.join("probe")).expect("the directory is writable");
        Self([sample(None), sample(Some(Arc::new(file)))])
    }

    /// Describes the time since the last call.
    pub(crate) fn report(&self) -> String {
        let [wake, sync] = self.0.each_ref().map(|samples| {
            let mut samples = std::mem::take(&mut *samples.lock().expect("no panic"));
            samples.sort();
            let at = |index: usize| samples.get(index).copied().unwrap_or(Duration::MAX);
            let (median, longest) = (at(samples.len() / 2), at(samples.len().saturating_sub(1)));
            format!("median {median:.1?}, longest {longest:.1?}")
        });
        let load = std::fs::read_to_string("/proc/loadavg").expect("Linux");
        let load = load.split(' ').take(3).collect::<Vec<_>>().join(" ");
        format!("load {load}; delay of a wake-up: {wake}; with fsync: {sync}")
    }
}

fn sample(file: Option<Arc<File>>) -> Arc<Mutex<Vec<Duration>>> {
    let samples = Arc::<Mutex<Vec<Duration>>>::default();
    let shared = Arc::clone(&samples);
    tokio::spawn(async move {
        loop {
            let start = Instant::now();
            tokio::time::sleep(INTERVAL).await;
            if let Some(file) = file.clone() {
                let write =
                    move || file.write_all_at(&[1; 4096], 0).and_then(|()| file.sync_data());
                // The runtime cancels the write when it ends.
                let Ok(result) = tokio::task::spawn_blocking(write).await else { return };
                result.expect("the directory is writable");
            }
            shared.lock().expect("no panic").push(start.elapsed() - INTERVAL);
        }
    });
    samples
}
