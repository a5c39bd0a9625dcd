//! The tasks of one simulated process, which are paused and killed together.

use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinHandle};

use crate::lock;

thread_local! {
    /// The process whose task is being polled.
    static CURRENT: RefCell<Option<Arc<Process>>> = const { RefCell::new(None) };
}

/// Like `tokio::spawn`. In a task of a simulated node, the new task belongs to that node, too: it
/// is paused and ends with it. An application can use this function in all its builds.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    match CURRENT.with_borrow(Clone::clone) {
        Some(process) => process.spawn(task),
        None => tokio::spawn(task),
    }
}

#[derive(Debug, Default)]
pub(super) struct Process {
    is_dead: AtomicBool,
    /// The tasks to wake when the process resumes; `None` while it runs.
    paused: Mutex<Option<Vec<Waker>>>,
    tasks: Mutex<Vec<AbortHandle>>,
    /// Number of tasks that this process has started.
    spawned: AtomicUsize,
    has_warned: AtomicBool,
    /// Notified when a task panics.
    panicked: Arc<Notify>,
}

impl Process {
    pub(super) fn new(panicked: &Arc<Notify>) -> Arc<Self> {
        Arc::new(Self { panicked: Arc::clone(panicked), ..Self::default() })
    }

    pub(super) fn spawn<T: Send + 'static>(
        self: &Arc<Self>,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        let (process, mut task) = (Arc::clone(self), Box::pin(task));
        let handle = tokio::spawn(std::future::poll_fn(move |context| {
            if let Some(wakers) = &mut *lock(&process.paused) {
                wakers.push(context.waker().clone());
                return Poll::Pending;
            }
            process.enter(|| task.as_mut().poll(context))
        }));
        self.spawned.fetch_add(1, Ordering::Relaxed);
        if self.is_dead() {
            handle.abort();
        }
        let mut tasks = lock(&self.tasks);
        tasks.retain(|task| !task.is_finished());
        tasks.push(handle.abort_handle());
        handle
    }

    /// Runs one step of a task, and warns if that starts a task outside of this process.
    fn enter<T>(self: &Arc<Self>, step: impl FnOnce() -> T) -> T {
        let counts = || {
            (Handle::current().metrics().num_alive_tasks(), self.spawned.load(Ordering::Relaxed))
        };
        CURRENT.set(Some(Arc::clone(self)));
        let (_guard, before) = (Leave(&self.panicked), counts());
        let (result, after) = (step(), counts());
        let has_escaped = after.0 > before.0 + (after.1 - before.1);
        if has_escaped && !self.has_warned.swap(true, Ordering::Relaxed) {
            // Tests rarely have a subscriber for `tracing`.
            eprintln!(
                "warning: a simulated node has called tokio::spawn. That task ignores pauses and \
                 crashes of the node: use clusterd::testing::spawn"
            );
        }
        result
    }

    pub(super) fn pause(&self) {
        lock(&self.paused).get_or_insert_default();
    }

    pub(super) fn is_paused(&self) -> bool {
        lock(&self.paused).is_some()
    }

    pub(super) fn resume(&self) {
        lock(&self.paused).take().into_iter().flatten().for_each(Waker::wake);
    }

    pub(super) fn kill(&self) {
        self.is_dead.store(true, Ordering::Relaxed);
        lock(&self.tasks).drain(..).for_each(|task| task.abort());
    }

    pub(super) fn is_dead(&self) -> bool {
        self.is_dead.load(Ordering::Relaxed)
    }
}

/// Ends a step of a task, and reports its panic.
struct Leave<'a>(&'a Notify);

impl Drop for Leave<'_> {
    fn drop(&mut self) {
        CURRENT.set(None);
        if std::thread::panicking() {
            self.0.notify_one();
        }
    }
}
