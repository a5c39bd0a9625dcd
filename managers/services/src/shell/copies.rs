//! Watches for resources that somebody starts by hand on a node that does not run their service.
//!
//! They are only reported: an operator may be testing a standby, and nothing proves that a stop
//! would be harmless. The same search finds the programs that a start on this node would lack.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use resources::{Runner, Service};
use tokio::sync::{Mutex, Notify, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::readiness::ReadyTests;

/// Time between two searches for one service.
const INTERVAL: Duration = Duration::from_secs(15);

/// Pause after each search, which limits the load with many services.
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(super) struct Copies {
    pub(super) ready_tests: ReadyTests,
    searches: BTreeMap<String, Search>,
    /// Held during a search, so that only one agent runs at a time.
    turn: Arc<Mutex<()>>,
    changed: Arc<Notify>,
}

/// The search for the resources of one service, which runs until this is dropped.
struct Search {
    definition: Arc<Service>,
    found: watch::Receiver<Found>,
    _task: JoinSet<()>,
}

#[derive(Clone, PartialEq, Eq, Default)]
struct Found {
    copies: Vec<String>,
    obstacle: Option<String>,
}

impl Copies {
    /// Sets the services that should not run here.
    pub(super) fn watch<'s>(
        &mut self,
        runner: &Arc<Runner>,
        services: impl Iterator<Item = (&'s String, &'s Arc<Service>)>,
    ) {
        let mut before = std::mem::take(&mut self.searches);
        for (name, definition) in services {
            let is_same = |it: &Search| {
                Arc::ptr_eq(&it.definition, definition) || it.definition == *definition
            };
            let search = before.remove(name).filter(is_same);
            let search = search.unwrap_or_else(|| self.search(runner, definition));
            self.searches
                .insert(name.clone(), Search { definition: Arc::clone(definition), ..search });
        }
    }

    fn search(&self, runner: &Arc<Runner>, definition: &Arc<Service>) -> Search {
        let (runner, service) = (Arc::clone(runner), Arc::clone(definition));
        let (turn, changed) = (Arc::clone(&self.turn), Arc::clone(&self.changed));
        let ((sender, found), mut task) = (watch::channel(Found::default()), JoinSet::new());
        task.spawn(async move {
            loop {
                sleep(INTERVAL).await;
                let _turn = turn.lock().await;
                let copies = runner.find_copies(&service).await;
                let result = Found { copies, obstacle: runner.find_obstacle(&service).await };
                if sender.send_replace(result.clone()) != result {
                    changed.notify_one();
                }
                sleep(PAUSE).await;
            }
        });
        Search { definition: Arc::clone(definition), found, _task: task }
    }

    /// The resources that the last searches have found, by service.
    pub(super) fn found(&self) -> BTreeMap<String, Vec<String>> {
        let all = self.searches.iter().filter(|(_, it)| !it.found.borrow().copies.is_empty());
        all.map(|(name, it)| (name.clone(), it.found.borrow().copies.clone())).collect()
    }

    /// Why services could not start here, by the last searches.
    pub(super) fn obstacles(&self) -> BTreeMap<String, String> {
        let all = self.searches.iter();
        all.filter_map(|(name, it)| Some((name.clone(), it.found.borrow().obstacle.clone()?)))
            .collect()
    }

    /// Waits until the result of a search or of a `ready` command changes.
    pub(super) async fn changed(&self) {
        tokio::select! { () = self.changed.notified() => {} () = self.ready_tests.changed() => {} }
    }
}
