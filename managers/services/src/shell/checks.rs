//! Runs the health checks of the services, and reports their results to all managers.
//!
//! Gateways are checked on every node, and everything else only while the service runs here. Each
//! check has a task of its own, so that neither an agent nor another check delays it.

use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

use resources::{Check, CheckResult, InvalidCheck, Runner, Service, checks_of};
use runtime::now::Now;
use runtime::outbox::Outbox;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use crate::machine::promotion::Message;
use crate::machine::recovery::{CheckOutcome, CheckStatus, HealthReport};
use crate::machine::{Phase, Services, shorten};

/// The checks of all services on this node.
pub(super) struct Checks {
    runner: Arc<Runner>,
    services: BTreeMap<String, Checked>,
    /// Version of the configuration.
    version: u64,
    changed: Arc<Notify>,
    outbox: Outbox<(String, Option<CheckStatus>)>,
}

/// A service that has checks.
struct Checked {
    context: Context,
    /// The checks that are not those of gateways.
    others: Vec<Definition>,
    gateway: Running,
    /// The `others` while the service runs here, with its generation.
    server: Option<(u64, Running)>,
    /// The timeout of one of them that got no answer when they last ran.
    hang: Option<Duration>,
}

#[derive(Clone, PartialEq, Eq)]
struct Definition {
    id: String,
    check: Result<Check, InvalidCheck>,
    /// Generation of the running service to which this check was added. A typing error must not
    /// interrupt that service, so the check has to pass once before it can fail.
    added_in: Option<u64>,
}

/// What the checks of one service share.
#[derive(Clone)]
struct Context {
    runner: Arc<Runner>,
    service: Arc<Service>,
    changed: Arc<Notify>,
}

/// Checks that run until this is dropped.
struct Running {
    verdicts: Vec<watch::Receiver<Finding>>,
    _tasks: JoinSet<()>,
}

/// The state of one check.
struct Finding {
    verdict: CheckOutcome,
    /// Its timeout, if it fails for lack of an answer.
    hang: Option<Duration>,
    /// Why it fails during its grace time.
    in_grace: Option<String>,
}

impl Finding {
    const fn new(verdict: CheckOutcome) -> Self {
        Self { verdict, hang: None, in_grace: None }
    }

    fn kind(&self) -> (Discriminant<CheckOutcome>, bool) {
        (discriminant(&self.verdict), self.in_grace.is_some())
    }
}

impl Running {
    fn start(checks: &[Definition], generation: u64, context: &Context) -> Self {
        let (mut tasks, mut verdicts) = (JoinSet::new(), Vec::new());
        for it in checks.iter().cloned() {
            let (sender, receiver) = watch::channel(Finding::new(CheckOutcome::Pending));
            verdicts.push(receiver);
            tasks.spawn(run(it, generation, sender, context.clone()));
        }
        Self { verdicts, _tasks: tasks }
    }

    fn verdict(&self) -> CheckOutcome {
        self.verdicts
            .iter()
            .map(|it| it.borrow().verdict.clone())
            .max()
            .unwrap_or(CheckOutcome::Passes)
    }

    fn hang(&self) -> Option<Duration> {
        self.verdicts.iter().filter_map(|it| it.borrow().hang).max()
    }

    fn in_grace(&self) -> Option<String> {
        self.verdicts.iter().find_map(|it| it.borrow().in_grace.clone())
    }
}

async fn run(it: Definition, generation: u64, to: watch::Sender<Finding>, context: Context) {
    let Context { runner, service, changed } = &context;
    let mut is_new = it.added_in == Some(generation);
    let text = |why: String| format!("{}: {}", it.id, shorten(why).replace('\n', "; "));
    let mut report = |result: Option<CheckResult>| {
        is_new &= result != Some(CheckResult::Passed);
        let fails = |why: String| {
            if is_new {
                CheckOutcome::Unknown(format!("{}; it is new, and has never passed", text(why)))
            } else {
                CheckOutcome::Fails(text(why))
            }
        };
        let finding = match result {
            None => Finding::new(CheckOutcome::Pending),
            Some(CheckResult::Passed) => Finding::new(CheckOutcome::Passes),
            Some(CheckResult::InGrace(why)) => Finding {
                in_grace: (!is_new).then(|| text(why)),
                ..Finding::new(CheckOutcome::Pending)
            },
            Some(CheckResult::Failed(why)) => Finding::new(fails(why)),
            Some(overdue @ CheckResult::Overdue(timeout)) => Finding {
                hang: (!is_new).then_some(timeout),
                ..Finding::new(fails(overdue.to_string()))
            },
            Some(CheckResult::Unknown(why)) => Finding::new(CheckOutcome::Unknown(text(why))),
        };
        // The first reason stays: the output of a command may differ each time.
        if to.borrow().kind() != finding.kind() {
            to.send_replace(finding);
            changed.notify_one();
        }
    };
    match &it.check {
        Ok(check) => check.watch(|| runner.is_suspended(service), report).await,
        Err(why) => report(Some(CheckResult::Unknown(why.to_string()))),
    }
}

impl Checks {
    pub(super) fn new(runner: Arc<Runner>) -> Self {
        let (services, changed, outbox) = Default::default();
        Self { runner, services, version: 0, changed, outbox }
    }

    /// Gives a server that was started again a new grace time.
    pub(super) fn begin_again(&mut self, name: &str) {
        if let Some(checked) = self.services.get_mut(name) {
            checked.server = None;
        }
    }

    /// The timeout of a check that has got no answer from a service, for the job that follows.
    pub(super) fn take_hang(&mut self, name: &str) -> Option<Duration> {
        self.services.get_mut(name)?.hang.take()
    }

    /// Waits until the result of a check changes.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Times at which reports are sent again.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = Duration> {
        self.outbox.deadlines()
    }

    /// Applies a new configuration. The checks of a changed service begin again, because its
    /// resources may restart.
    pub(super) fn configure(
        &mut self,
        version: u64,
        definitions: &BTreeMap<String, Arc<Service>>,
        state: &Services,
    ) {
        self.version = version;
        let mut before = std::mem::take(&mut self.services);
        for (name, definition) in definitions {
            let checked = match before.remove(name) {
                Some(old) if old.context.service.root == definition.root => Some(old),
                old => {
                    let runs = state.services().get(name).filter(|it| it.phase == Phase::Started);
                    self.define(definition, old, runs.map(|it| it.generation))
                }
            };
            self.services.extend(checked.map(|it| (name.clone(), it)));
        }
    }

    /// Returns `None` for a service without checks. `generation` is that of a running service.
    fn define(
        &self,
        definition: &Arc<Service>,
        old: Option<Checked>,
        generation: Option<u64>,
    ) -> Option<Checked> {
        let known = old.map(|it| it.others).unwrap_or_default();
        let (mut gateways, mut others) = (Vec::new(), Vec::new());
        for (id, check) in checks_of(definition) {
            if check.as_ref().is_ok_and(Check::is_gateway) {
                gateways.push(Definition { id, check, added_in: None });
            } else {
                let same = known.iter().find(|it| it.check == check);
                others.push(Definition {
                    id,
                    check,
                    added_in: same.map_or(generation, |it| it.added_in),
                });
            }
        }
        if gateways.is_empty() && others.is_empty() {
            return None;
        }
        let (runner, changed) = (Arc::clone(&self.runner), Arc::clone(&self.changed));
        let context = Context { runner, service: Arc::clone(definition), changed };
        let gateway = Running::start(&gateways, 0, &context);
        Some(Checked { context, others, gateway, server: None, hang: None })
    }

    /// Starts and ends checks, and returns the reports that the state lacks. `state` is `None`
    /// while this node may not act. A server is not checked while its service `is_changing`.
    pub(super) fn step(
        &mut self,
        now: Now,
        me: u32,
        state: Option<&Services>,
        is_changing: impl Fn(&str) -> bool,
    ) -> Vec<Message> {
        let Some(state) = state else {
            self.services.values_mut().for_each(|it| it.server = None);
            self.outbox.clear();
            return Vec::new();
        };
        let mut reported: BTreeMap<&String, &CheckStatus> = state.checks_on(me).collect();
        let mut needed = Vec::new();
        for (name, it) in &mut self.services {
            let record = state.services().get(name);
            let runs = record
                .filter(|it| it.phase == Phase::Started && it.owner == Some(me) && !it.frozen);
            let generation = runs.filter(|_| !is_changing(name)).map(|it| it.generation);
            if it.server.as_ref().map(|(generation, _)| *generation) != generation {
                it.server = generation.map(|at| (at, Running::start(&it.others, at, &it.context)));
            }
            if let Some((_, running)) = &it.server {
                it.hang = running.hang();
            }
            let server = it.server.as_ref().map(|(at, running)| (*at, running.verdict()));
            if matches!(server, Some((_, CheckOutcome::Passes))) {
                it.others.iter_mut().for_each(|check| check.added_in = None);
            }
            let running = it.server.as_ref().filter(|_| state.has_claims());
            let in_grace = running.and_then(|(_, running)| running.in_grace());
            let status = CheckStatus {
                version: self.version,
                gateway: it.gateway.verdict(),
                server,
                in_grace,
            };
            if reported.remove(name) != Some(&status) && record.is_some() {
                needed.push((name.clone(), Some(status)));
            }
        }
        needed.extend(reported.into_keys().map(|name| (name.clone(), None)));
        self.outbox.on_view(state.present());
        let due = self.outbox.due_by_key(now.elapsed, needed, |it| it.0.clone(), PartialEq::eq);
        let message =
            |(name, status)| Message::Health(name, HealthReport::Checks(status), now.unix);
        due.into_iter().map(message).collect()
    }
}
