//! Runs the jobs of a replica on a thread outside of the runtime, stages its snapshots, and
//! encodes its state for a backup.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::sleep_until;

use super::driver::finished;
use super::retry::Retrying;
use super::{Machine, Place, Shared};
use crate::backup::capture::{Capture, Order};
use crate::host::{Host, Task, compute};
use crate::large::freed_in_background;
use crate::replication::wire::Snapshot;
use crate::replication::{Core, Input, Job, Product, State};
use crate::{Error, Wait, lock};

/// An event for [`Background::handle`].
pub(super) enum Step {
    Job(Result<Product, Error>),
    Staged(Result<Snapshot, Error>),
    Order(Order),
    /// Other tasks have run, and the replica can apply more entries.
    Backlog,
}

pub(super) struct Background<M: Machine> {
    shared: Arc<Shared<M>>,
    host: Arc<dyn Host>,
    storage: Option<Arc<Retrying>>,
    job: Option<Task<'static, Result<Product, Error>>>,
    staging: Option<Task<'static, Result<Snapshot, Error>>>,
    orders: mpsc::Receiver<Order>,
    /// The backups that wait for their marker, by its id.
    captures: BTreeMap<u64, Capture>,
}

impl<M: Machine> Background<M> {
    pub(super) fn new(
        place: &Place,
        shared: &Arc<Shared<M>>,
        storage: Option<Arc<Retrying>>,
    ) -> Self {
        Self {
            shared: Arc::clone(shared),
            host: Arc::clone(&place.host),
            storage,
            job: None,
            staging: None,
            orders: place.overview.sources.register(&place.group),
            captures: BTreeMap::new(),
        }
    }

    /// Cancel safe.
    pub(super) async fn next(&mut self, has_backlog: bool) -> Step {
        tokio::select! {
            biased;
            product = finished(&mut self.job) => Step::Job(product),
            snapshot = finished(&mut self.staging) => Step::Staged(snapshot),
            Some(order) = self.orders.recv() => Step::Order(order),
            () = yield_now(), if has_backlog => Step::Backlog,
        }
    }

    pub(super) fn handle(
        &mut self,
        step: Step,
        core: &mut Core<Arc<Shared<M>>>,
    ) -> Result<(), Error> {
        match step {
            Step::Job(product) => {
                core.handle(Input::Finished(product?));
                // The job may have replaced the state.
                self.shared.changed.notify_waiters();
            }
            Step::Staged(snapshot) => core.handle(Input::Staged(snapshot?)),
            Step::Order(Order::Probe(reply)) => {
                let waiting = lock(&self.shared.status).waiting;
                // Fails if the backup was cancelled.
                let _ = reply.send(waiting.or(core.is_busy().then_some(Wait::CatchUp)));
            }
            Step::Order(Order::Capture(capture)) => {
                let id = self.host.random()?;
                core.handle(Input::Marker(id, capture.hold_millis));
                self.captures.insert(id, capture);
            }
            Step::Backlog => {}
        }
        Ok(())
    }

    /// Passes on that the state has shrunk, and drops the backups whose marker is late. Call it
    /// after each flush.
    pub(super) fn update(&mut self, core: &mut Core<Arc<Shared<M>>>) {
        if self.shared.has_shrunk.swap(false, Ordering::Relaxed) {
            core.handle(Input::Shrunk);
        }
        self.captures.retain(|_, it| self.host.now() <= it.deadline && !it.reply.is_closed());
    }

    pub(super) fn stage(&mut self, snapshot: Snapshot) {
        self.staging = self.storage.as_ref().map(|it| it.stage(snapshot));
    }

    pub(super) fn start(&mut self, job: Job) {
        let (host, shared) = (Arc::clone(&self.host), Arc::clone(&self.shared));
        let Job::Hold(id, time) = job else {
            let work = |state: &mut Arc<Shared<M>>| job.run(state);
            self.job = Some(Box::pin(async move { lend(&*host, &shared, work).await }));
            return;
        };
        let (end, capture) = (host.now() + time, self.captures.remove(&id));
        self.job = Some(Box::pin(async move {
            if let Some(Capture { reply, .. }) = capture {
                let state = lend(&*host, &shared, |state| state.save()).await;
                // Fails if the backup was cancelled.
                let _ = reply.send(state.map(freed_in_background));
            }
            if time.is_zero() {
                // A timer would take a millisecond for each old marker.
                yield_now().await;
            } else {
                sleep_until(host.instant(end)).await;
            }
            Ok(Product::Nothing)
        }));
    }

    /// Refuses further backups, stops the repetition of failed writes, and waits for the file that
    /// is being written.
    pub(super) async fn close(&mut self) {
        self.orders.close();
        self.storage.iter().for_each(|storage| storage.close());
        if let Some(staging) = self.staging.take() {
            let _ = staging.await;
        }
    }
}

/// Passes the state to another thread. Linearizable reads wait for it without blocking.
pub(super) async fn lend<M: Machine, T: Send + 'static>(
    host: &dyn Host,
    shared: &Arc<Shared<M>>,
    work: impl FnOnce(&mut Arc<Shared<M>>) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (_lent, mut state) = (shared.access.write().await, Arc::clone(shared));
    compute(host, move || work(&mut state)).await
}
