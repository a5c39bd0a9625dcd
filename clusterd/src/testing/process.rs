//! The tasks of one simulated process, which are paused and killed together.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

use tokio::sync::Notify;
use tokio::task::AbortHandle;

use crate::host::Task;
use crate::lock;

#[derive(Debug, Default)]
pub(super) struct Process {
    is_dead: AtomicBool,
    /// The tasks to wake when the process resumes; `None` while it runs.
    paused: Mutex<Option<Vec<Waker>>>,
    tasks: Mutex<Vec<AbortHandle>>,
    /// Notified when a task panics.
    panicked: Arc<Notify>,
}

impl Process {
    pub(super) fn new(panicked: &Arc<Notify>) -> Arc<Self> {
        Arc::new(Self { panicked: Arc::clone(panicked), ..Self::default() })
    }

    pub(super) fn spawn(self: &Arc<Self>, mut task: Task<'static, ()>) {
        if self.is_dead() {
            return;
        }
        let process = Arc::clone(self);
        let handle = tokio::spawn(std::future::poll_fn(move |context| {
            if let Some(wakers) = &mut *lock(&process.paused) {
                wakers.push(context.waker().clone());
                return Poll::Pending;
            }
            let _guard = ReportPanic(&process.panicked);
            task.as_mut().poll(context)
        }));
        let mut tasks = lock(&self.tasks);
        tasks.retain(|task| !task.is_finished());
        tasks.push(handle.abort_handle());
    }

    pub(super) fn pause(&self) {
        lock(&self.paused).get_or_insert_default();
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

struct ReportPanic<'a>(&'a Notify);

impl Drop for ReportPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.notify_one();
        }
    }
}
