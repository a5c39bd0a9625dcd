//! Measures how the machine delays processes, so that a slow run can be told from a stuck one.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(100);

/// Two threads: one sleeps, and one writes a block and calls `fsync`. They end with the process.
pub(crate) struct Probe([Arc<Mutex<Vec<Duration>>>; 2]);

impl Probe {
    pub(crate) fn start(dir: &Path) -> Self {
        let file = File::create(dir.join("probe")).expect("the directory is writable");
        let write = move || {
            file.write_all_at(&[1; 4096], 0).and_then(|()| file.sync_data()).expect("a disk");
        };
        Self([sample(|| ()), sample(write)])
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

#[expect(clippy::disallowed_methods, reason = "it measures the delay of a sleep")]
fn sample(work: impl Fn() + Send + 'static) -> Arc<Mutex<Vec<Duration>>> {
    let samples = Arc::<Mutex<Vec<Duration>>>::default();
    let shared = Arc::clone(&samples);
    std::thread::spawn(move || {
        loop {
            let start = Instant::now();
            std::thread::sleep(INTERVAL);
            work();
            shared.lock().expect("no panic").push(start.elapsed() - INTERVAL);
        }
    });
    samples
}
