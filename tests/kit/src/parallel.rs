//! A thread pool for independent simulations.

use std::sync::Mutex;
use std::thread;

/// Number of processors that this process may use.
pub(crate) fn processors() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Passes each item to one of `threads` new threads, and waits for them. Starts at least one.
///
/// # Panics
/// If `work` panics, after the other threads have finished.
pub fn for_each_in_parallel<T>(
    items: impl Iterator<Item = T> + Send,
    threads: usize,
    work: impl Fn(T) + Sync,
) {
    in_parallel(items, threads, |next| std::iter::from_fn(next).for_each(&work));
}

/// Runs `work` once on each of `threads` new threads, for workers with a state of their own. Each
/// takes items from its argument.
///
/// # Panics
/// As for [`for_each_in_parallel`].
pub fn in_parallel<T>(
    items: impl Iterator<Item = T> + Send,
    threads: usize,
    work: impl Fn(&dyn Fn() -> Option<T>) + Sync,
) {
    let items = Mutex::new(items.fuse());
    let next = || items.lock().expect("the lock is not poisoned").next();
    thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(|| work(&next));
        }
    });
}
