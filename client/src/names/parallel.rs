//! Resolves many host names with a common timeout.
//!
//! One thread resolves the names in turn, which takes microseconds each from `/etc/hosts`. If that
//! is slow, every remaining name gets its own thread, because an unreachable name server delays
//! each query by its full timeout.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// Time for the first thread, before the remaining names are resolved in parallel.
const SERIAL_TIME: Duration = Duration::from_millis(100);

type Resolve = fn(&str) -> Vec<IpAddr>;

/// Names that no thread has taken yet.
#[derive(Clone)]
struct Queue(Arc<Mutex<Vec<String>>>);

/// Addresses of the names that `resolve` finds within `limit`.
pub(super) fn look_up_with(
    resolve: Resolve,
    mut names: Vec<String>,
    limit: Duration,
) -> BTreeMap<String, Vec<IpAddr>> {
    let literal = |name: &String| Some((name.clone(), vec![name.parse().ok()?]));
    let mut found: BTreeMap<_, _> = names.iter().filter_map(literal).collect();
    names.retain(|name| !found.contains_key(name));
    let mut waiting = names.len();
    let queue = Queue(Arc::new(Mutex::new(names)));
    let (sender, answers) = channel();
    let began = Instant::now();
    for (threads, until) in [(1, SERIAL_TIME.min(limit)), (usize::MAX, limit)] {
        queue.start_threads(threads, resolve, &sender);
        while waiting > 0 {
            match answers.recv_timeout(until.saturating_sub(began.elapsed())) {
                Ok((name, addresses)) => {
                    waiting -= 1;
                    if !addresses.is_empty() {
                        found.insert(name, addresses);
                    }
                }
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => break,
            }
        }
    }
    found
}

impl Queue {
    /// Starts up to `max` threads, at most one for each remaining name.
    fn start_threads(&self, max: usize, resolve: Resolve, answers: &Sender<(String, Vec<IpAddr>)>) {
        let remaining = self.0.lock().unwrap_or_else(PoisonError::into_inner).len();
        for _ in 0..remaining.min(max) {
            let (queue, answers) = (self.clone(), answers.clone());
            let work = move || {
                while let Some(name) = queue.pop() {
                    let addresses = resolve(&name);
                    if answers.send((name, addresses)).is_err() {
                        // The caller has timed out.
                        return;
                    }
                }
            };
            // If a thread does not start, the others take its names, or the caller times out.
            let _ =
                thread::Builder::new().name("names".to_owned()).stack_size(512 << 10).spawn(work);
        }
    }

    fn pop(&self) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).pop()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    const NAMES: usize = 20;

    fn names() -> Vec<String> {
        (0..NAMES).map(|number| format!("node{number}")).collect()
    }

    #[test]
    fn slow_names_are_resolved_in_parallel() {
        static ALL_STARTED: Barrier = Barrier::new(NAMES);
        let resolve = |_: &str| {
            ALL_STARTED.wait();
            vec![IpAddr::from([192, 0, 2, 1])]
        };
        assert_eq!(look_up_with(resolve, names(), Duration::from_secs(60)).len(), NAMES);
    }

    #[test]
    #[ignore = "slow"]
    fn a_name_without_an_answer_does_not_block_the_others() {
        let resolve = |name: &str| match name {
            "node7" => loop {
                thread::park();
            },
            "node8" => Vec::new(),
            _ => vec![IpAddr::from([192, 0, 2, 1])],
        };
        let names = names().into_iter().chain(["192.0.2.9".to_owned()]).collect();
        let found = look_up_with(resolve, names, Duration::from_secs(2));
        assert_eq!(found.len(), NAMES - 1, "{found:?}");
        assert!(!found.contains_key("node7") && !found.contains_key("node8"));
        assert_eq!(found["192.0.2.9"], [IpAddr::from([192, 0, 2, 9])]);
    }
}
