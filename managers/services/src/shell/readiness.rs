//! Runs the `ready` commands of the services that this node could get, and does not run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use resources::{Runner, Service};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::machine::recovery::CheckOutcome;
use crate::machine::shorten;

/// Time between two tests of one service.
const INTERVAL: Duration = Duration::from_secs(15);

/// Maximum number of tests that run at the same time.
const MAX_RUNNING: usize = 4;

pub(super) struct ReadyTests {
    /// All services with a command. Only those that are idle here have a test.
    tests: BTreeMap<String, Option<Test>>,
    turns: Arc<Semaphore>,
    changed: Arc<Notify>,
}

/// The repeated test of one service, which runs until this is dropped.
struct Test {
    definition: Arc<Service>,
    result: watch::Receiver<CheckOutcome>,
    _task: JoinSet<()>,
}

impl Default for ReadyTests {
    fn default() -> Self {
        let turns = Arc::new(Semaphore::new(MAX_RUNNING));
        Self { tests: BTreeMap::new(), turns, changed: Arc::default() }
    }
}

impl ReadyTests {
    /// Starts and ends tests. A changed service loses its result.
    pub(super) fn watch(
        &mut self,
        runner: &Arc<Runner>,
        services: &BTreeMap<String, Arc<Service>>,
        is_standby: impl Fn(&str) -> bool,
    ) {
        let mut before = std::mem::take(&mut self.tests);
        for (name, definition) in services.iter().filter(|(_, it)| it.ready_command().is_some()) {
            let same = before.remove(name).flatten().filter(|it| it.definition == *definition);
            let test = || same.unwrap_or_else(|| self.start(runner, definition));
            let test = is_standby(name).then(test);
            self.tests.insert(name.clone(), test);
        }
    }

    fn start(&self, runner: &Arc<Runner>, definition: &Arc<Service>) -> Test {
        let (runner, service) = (Arc::clone(runner), Arc::clone(definition));
        let (turns, changed) = (Arc::clone(&self.turns), Arc::clone(&self.changed));
        let ((sender, result), mut task) = (watch::channel(CheckOutcome::Pending), JoinSet::new());
        task.spawn(async move {
            loop {
                let turn = turns.acquire().await;
                let outcome = test(&runner, &service).await;
                drop(turn);
                if sender.send_replace(outcome.clone()) != outcome {
                    changed.notify_one();
                }
                sleep(INTERVAL).await;
            }
        });
        Test { definition: Arc::clone(definition), result, _task: task }
    }

    /// The last result for each service with a command.
    pub(super) fn results(&self) -> BTreeMap<String, CheckOutcome> {
        let result = |test: &Option<Test>| {
            test.as_ref().map_or(CheckOutcome::Pending, |it| it.result.borrow().clone())
        };
        self.tests.iter().map(|(name, test)| (name.clone(), result(test))).collect()
    }

    /// Waits until a result changes.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }
}

async fn test(runner: &Runner, service: &Service) -> CheckOutcome {
    if let Some(why) = runner.find_obstacle(service).await {
        return CheckOutcome::Unknown(shorten(why));
    }
    runner.run_ready_command(service).await.map_or(CheckOutcome::Passes, CheckOutcome::Fails)
}
