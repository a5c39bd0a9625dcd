//! Keeps the keeper of each PostgreSQL database running, and passes its reports on.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use postgresql::Instance;
use postgresql::control::{Reply, Request};
use postgresql::view::{Fitness, View};
use runtime::control::Replies;
use runtime::now::Now;
use runtime::outbox::Outbox;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::jobs::Jobs;
use crate::machine::Services;
use crate::machine::promotion::Message;
use crate::machine::recovery::HealthReport;

/// A keeper that is silent for this long is not waited for.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// Backoff of the attempts to start a keeper.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(50);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Databases {
    /// By the name of the service.
    followers: BTreeMap<String, Follower>,
    changed: Arc<Notify>,
    outbox: Outbox<(String, Fitness)>,
}

/// Runs until it is dropped.
struct Follower {
    instance: Instance,
    view: watch::Receiver<View>,
    _task: JoinSet<()>,
}

impl Databases {
    /// Applies the configuration that `jobs` has.
    pub(super) fn configure(&mut self, run_dir: &Path, jobs: &Jobs) {
        let mut before = std::mem::take(&mut self.followers);
        for (name, service) in jobs.definitions() {
            let Some(instance) = service.database() else { continue };
            let same = before.remove(name).filter(|it| it.instance == *instance);
            let follower = same.unwrap_or_else(|| self.follow(instance.clone(), run_dir, jobs));
            self.followers.insert(name.clone(), follower);
        }
    }

    fn follow(&self, instance: Instance, run_dir: &Path, jobs: &Jobs) -> Follower {
        let ((sender, view), mut task) = (watch::channel(View::default()), JoinSet::new());
        let (runner, changed) = (Arc::clone(jobs.runner()), Arc::clone(&self.changed));
        let (own, directory) = (instance.clone(), instance.directory(run_dir));
        let publish = move |view: View| {
            if sender.send_replace(view.clone()) != view {
                changed.notify_one();
            }
        };
        task.spawn(async move {
            let (mut heard, mut delay) = (Instant::now(), MIN_RETRY_DELAY);
            loop {
                // It ends only with an error.
                let _ = read_views(&directory, |view| {
                    (heard, delay) = (Instant::now(), MIN_RETRY_DELAY);
                    publish(view);
                })
                .await;
                let silent = Fitness::Unfit(format!("{} does not answer", own.keeper_unit()));
                let fitness = if heard.elapsed() < MAX_SILENCE { Fitness::Unknown } else { silent };
                publish(View { fitness, ..View::default() });
                runner.start_keeper(&own).await;
                sleep(delay).await;
                delay = MAX_RETRY_DELAY.min(delay * 2);
            }
        });
        Follower { instance, view, _task: task }
    }

    pub(super) fn views(&self) -> BTreeMap<String, View> {
        self.followers.iter().map(|(name, it)| (name.clone(), it.view.borrow().clone())).collect()
    }

    /// Waits until a view changes.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Times at which reports are sent again.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = Duration> {
        self.outbox.deadlines()
    }

    /// The reports that the state lacks. `state` is `None` while this node may not act.
    pub(super) fn step(&mut self, now: Now, me: u32, state: Option<&Services>) -> Vec<Message> {
        let Some(state) = state else {
            self.outbox.clear();
            return Vec::new();
        };
        let needed = self.followers.iter().filter_map(|(name, it)| {
            let fitness = it.view.borrow().fitness.clone();
            (*state.fitness(name, me)? != fitness).then(|| (name.clone(), fitness))
        });
        self.outbox.on_view(state.present());
        let due = self.outbox.due(now.elapsed, needed.collect(), PartialEq::eq);
        let message = |(name, it)| Message::Health(name, HealthReport::Database(it), now.unix);
        due.into_iter().map(message).collect()
    }
}

async fn read_views(directory: &Path, mut publish: impl FnMut(View)) -> io::Result<()> {
    let mut replies = Replies::to(directory, &Request::Follow).await?;
    loop {
        if let Reply::View(view) = timeout(MAX_SILENCE, replies.next()).await?? {
            publish(view);
        }
    }
}
