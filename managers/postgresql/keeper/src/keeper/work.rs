//! Carries out one task at a time, and the actions of its procedure.
//!
//! A setting is written in the main loop itself, to a file in memory, so no write can come late.
//! All other actions may be given up at any moment.

use std::time::Duration;

use client::register::{Failure, Stamp};
use postgresql::key::{Hint, Key, Named, Names};
use postgresql::rule::{Action, Goal, Local, Outcome, Procedure};
use postgresql::timeline::Lsn;
use rustix::process::Signal;
use tokio::task::JoinSet;
use tracing::info;

use super::Keeper;
use super::duty::Duty;
use super::ladder::Ladder;
use super::policy::Task;
use super::views::repair_name;
use crate::error::{Error, Result};
use crate::record::{Record, Role, new_id};
use crate::report::Message;
use crate::server::Server;
use crate::server::repair::{Method, Repair};

/// Backoff after failed tasks. A primary always has the shortest one.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

/// Time after which a task that has no result of its own may be repeated.
const REPEAT_DELAY: Duration = Duration::from_secs(1);

/// Time without another pairing after one has failed, because each delays commits.
const PAIR_DELAY: Duration = Duration::from_secs(5);

/// A pairing fails if the standby replays nothing for this long.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Work {
    task: Option<Task>,
    procedure: Option<Procedure>,
    /// The primary that the key has named at the beginning.
    primary: Option<Named>,
    job: JoinSet<Result<Outcome>>,
    /// The position of the standby of a pairing, and the time since which it is there.
    replayed: Option<(Lsn, Duration)>,
    /// The tag of the last swap. Earlier ones were given up.
    swaps: u64,
    retry_at: Duration,
    retry_delay: Duration,
}

impl Work {
    pub(super) async fn next(&mut self) -> Result<Outcome> {
        match self.job.join_next().await {
            Some(result) => result.map_err(std::io::Error::from)?,
            None => std::future::pending().await,
        }
    }

    pub(super) const fn repair(&self) -> Option<Method> {
        if let Some(Task::Repair(method)) = self.task { Some(method) } else { None }
    }

    pub(super) const fn end_backoff(&mut self) {
        (self.retry_at, self.retry_delay) = (Duration::ZERO, Duration::ZERO);
    }

    fn spawn(&mut self, job: impl Future<Output = Result> + Send + 'static) {
        self.job.spawn(async { job.await.map(|()| Outcome::Done) });
    }
}

impl Keeper {
    pub(super) fn cancel_work(&mut self) {
        (self.work.task, self.work.procedure, self.work.job) = (None, None, JoinSet::new());
        (self.work.swaps, self.work.replayed) = (self.work.swaps + 1, None);
        self.observe_again();
    }

    pub(super) fn continue_work(&mut self) {
        let (state, procedure) = (&self.state, self.work.procedure);
        let primary = state.register.hint().map(|it| it.names.primary);
        let is_void = match procedure.map(|it| it.goal()) {
            Some(Goal::Pair(standby)) => !state.leads() || state.is_lost(standby),
            Some(Goal::Repair) => {
                state.consent.is_some() || primary.is_some_and(|it| Some(it) != self.work.primary)
            }
            Some(Goal::TakeOver) => state.seen.lacks_limits,
            Some(Goal::Resume | Goal::GoAlone | Goal::Wait | Goal::Demote) | None => false,
        };
        if is_void {
            return self.cancel_work();
        }
        if let Some(Action::Listen(standby)) = procedure.map(|it| it.action()) {
            return self.listen(standby);
        }
        if self.work.task.is_none()
            && state.now >= self.work.retry_at
            && let Some(task) = state.next_task()
        {
            (self.work.task, self.work.primary) = (Some(task.clone()), primary);
            if matches!(task, Task::Disconnect | Task::Kill) && state.ladder.is_due(state.now) {
                self.state.ladder.climb(self.state.now);
                // The server has answered, so its start has not failed.
                self.state.starts = 0;
            }
            if let Err(why) = self.begin(task) {
                self.end_work(Err(why));
            }
        }
    }

    fn listen(&mut self, standby: Named) {
        let report = self.state.report_of(standby).filter(|it| it.source.is_some());
        let (mark, now) = (report.map(|it| it.mark), self.state.now);
        let lsn = mark.map_or(0, |it| it.lsn);
        self.work.replayed.take_if(|it| it.0 < lsn);
        if now >= self.work.replayed.get_or_insert((lsn, now)).1 + REPLAY_TIMEOUT {
            let why = format!("the copy on node {} replays no WAL", standby.node);
            self.end_work(Err(Error::Obstacle(why)));
        } else if let Some(mark) = mark {
            self.on_result(Ok(Outcome::Marked(mark)));
        }
    }

    fn server(&self) -> Result<Server> {
        self.state.seen.server.clone().ok_or_else(|| missing("the configuration of the server"))
    }

    fn key(&self) -> Result<(Stamp, Key)> {
        self.state.register.key.clone().ok_or_else(|| missing("the key of the database"))
    }

    fn reload(&self) {
        self.state.seen.process.iter().for_each(|it| it.signal(Signal::HUP));
    }

    fn begin(&mut self, task: Task) -> Result {
        let (store, process) = (self.store.clone(), self.state.seen.process.clone());
        if let Some(line) = describe(&task) {
            info!("{}: {line}", self.place.instance);
        }
        match task {
            Task::Run(goal) => self.begin_procedure(goal)?,
            Task::Repair(_) => self.begin_procedure(Goal::Repair)?,
            Task::Start => {
                self.state.starts += 1;
                let (server, flushed) = (self.server()?, self.progress.flush());
                self.work.spawn(async move {
                    flushed.await;
                    server.start().await
                });
            }
            Task::Stop => self.stop_server(),
            Task::Kill => {
                let place = self.place.clone();
                self.work.spawn(async move { place.kill(process.as_ref()).await });
            }
            Task::Follow => self.follow()?,
            Task::Disconnect => {
                self.place.disconnect(true)?;
                self.reload();
                self.end_work(Ok(()));
            }
            Task::RemoveOverrides => {
                let server = self.server()?;
                self.work.retry_at = self.state.now + REPEAT_DELAY;
                self.work.spawn(async move {
                    server.remove_overrides().await?;
                    process.inspect(|it| it.signal(Signal::HUP));
                    Ok(())
                });
            }
            Task::Store(record) => self.work.spawn(async move { store.set(record).await }),
            Task::NoteCheckpoint(record) => {
                let server = self.server()?;
                self.work.spawn(async move {
                    server.sync_control().await?;
                    store.set(record).await
                });
            }
            Task::Adopt => {
                let record = self.adopted().ok_or_else(|| missing("the data"))?;
                self.work.spawn(async move { store.set(Record { id: new_id()?, ..record }).await });
            }
            Task::AskForFiles => {
                // It is sent again if no reply comes.
                let _ = self.group.try_send(Message::NeedFiles);
                self.work.retry_at = self.state.now + REPEAT_DELAY / 2;
                self.end_work(Ok(()));
            }
            Task::AcceptLoss => self.accept_loss()?,
            Task::Fail(why) => {
                self.set_duty(Duty::Failed(why));
                self.end_work(Ok(()));
            }
        }
        Ok(())
    }

    /// The record for data of unknown origin, except for its id.
    fn adopted(&self) -> Option<Record> {
        let (state, data) = (&self.state, self.state.seen.data?);
        let is_broken =
            state.record.is_some_and(|it| it.describes(&data) && it.role == Role::Repairing);
        let role = if data.is_standby { Role::Standby(None) } else { Role::Primary };
        Some(Record {
            id: postgresql::key::CopyId(0),
            identity: data.identity,
            checkpoint: 0,
            register: state.register.current?.1,
            lineage: state.register.lineage()?,
            role: if is_broken { Role::Repairing } else { role },
            is_alien: true,
        })
    }

    fn accept_loss(&mut self) -> Result {
        let ((stamp, key), me) = (self.key()?, self.state.me().ok_or_else(|| missing("the data"))?);
        if self.store.is_busy() {
            // A repair that was given up may be about to mark the data as unusable.
            self.end_work(Ok(()));
            return Ok(());
        }
        self.state.consent = None;
        self.swap(stamp, &Key { epoch: key.epoch.wrapping_add(1), names: Names::alone(me), ..key })
    }

    fn swap(&mut self, expected: Stamp, key: &Key) -> Result {
        self.work.swaps += 1;
        let value = Some(serde_json::to_vec(key)?.into());
        self.link.swap(self.work.swaps, self.place.instance.key(), Some(expected), value);
        Ok(())
    }

    pub(super) fn on_swapped(&mut self, tag: u64, result: std::result::Result<Stamp, Failure>) {
        if tag == self.work.swaps {
            self.on_result(Ok(match result {
                Ok(stamp) => Outcome::Swapped(stamp),
                Err(Failure::Conflict(Some(entry))) => Outcome::Conflict(entry.stamp),
                Err(_) => Outcome::Failed,
            }));
        }
    }

    fn stop_server(&mut self) {
        let seen = self.state.seen.clone();
        // The checkpoint of a former primary would remove WAL that its rewind needs.
        let is_former = seen.data.is_some_and(|it| !it.is_standby)
            && seen.process.as_ref().is_some_and(|it| it.is_managed);
        self.work.spawn(async move {
            match seen.server {
                Some(server) if is_former => server.place.kill(seen.process.as_ref()).await,
                Some(server) => server.stop(seen.process.as_ref()).await,
                None => Ok(()),
            }
        });
    }

    fn follow(&mut self) -> Result {
        let (state, server, store) = (&self.state, self.server()?, self.store.clone());
        let ((named, primary), old) =
            state.primary().zip(state.own_record()).ok_or_else(|| missing("the primary"))?;
        server.set_password(&self.key()?.1.password)?;
        let connection = self.place.connection(primary, &old.id.to_string());
        let (node, process) = (state.cluster.node, state.seen.process.clone());
        self.work.spawn(async move {
            if old.source() != Some(named.id) {
                store.set(Record { role: Role::Standby(Some(named.id)), ..old }).await?;
            }
            server.place.follow(named.id, &connection, node)?;
            process.inspect(|it| it.signal(Signal::HUP));
            Ok(())
        });
        Ok(())
    }

    fn begin_procedure(&mut self, goal: Goal) -> Result {
        let state = &self.state;
        let id = state.record.map_or_else(new_id, |it| Ok(it.id))?;
        let is_standby = state.seen.data.is_some_and(|it| it.is_standby);
        let local = Local { me: Named { node: state.cluster.node, id }, is_standby };
        let procedure = state.register.hint().and_then(|it| Procedure::begin(goal, local, it));
        self.act(procedure.ok_or_else(|| missing("the permission of the key"))?)
    }

    fn act(&mut self, procedure: Procedure) -> Result {
        self.work.procedure = Some(procedure);
        let (store, seen) = (self.store.clone(), &self.state.seen);
        let running =
            || self.server().ok().zip(seen.process.clone()).ok_or_else(|| missing("the server"));
        let record = || self.state.own_record().ok_or_else(|| missing("the data"));
        match procedure.action() {
            Action::Swap(Hint { stamp, names }) => {
                self.swap(stamp, &Key { names, ..self.key()?.1 })?;
            }
            Action::Write(setting) => {
                self.place.set_commits(setting)?;
                (self.state.setting, self.state.since.mismatch) = (setting, None);
                self.reload();
                self.on_result(Ok(Outcome::Done));
            }
            Action::Promote => {
                let ((server, process), record) = (running()?, record()?);
                self.work.spawn(async move {
                    store.set(Record { role: Role::Promoting, ..record }).await?;
                    server.promote(&process).await
                });
            }
            Action::Verify => {
                let (server, process) = running()?;
                self.work.spawn(async move { server.verify_wait(&process).await });
            }
            Action::Probe => {
                let (server, process) = running()?;
                self.work
                    .job
                    .spawn(async move { server.probe(&process).await.map(Outcome::Marked) });
            }
            Action::Listen(_) => {}
            Action::Stop => self.stop_server(),
            Action::MakeStandby => {
                let (server, record) = (self.server()?, record()?);
                self.work.spawn(async move {
                    server.make_standby().await?;
                    store.set(Record { role: Role::Standby(None), ..record }).await
                });
            }
            Action::Erase => {
                let (repair, place) = (self.plan_repair()?, self.place.clone());
                let line = match repair.method {
                    Method::Copy => "copying the data of the primary",
                    Method::Rewind(_) => "rewinding this copy",
                };
                info!("{}: {line}", place.instance);
                self.work.spawn(async move { repair.run(&place, &store).await });
            }
        }
        Ok(())
    }

    fn plan_repair(&mut self) -> Result<Repair> {
        let (Key { password, system, .. }, state) = (self.key()?.1, &self.state);
        let plan = || {
            let (named, primary) = state.primary()?;
            Some(Repair {
                method: self.work.repair()?,
                files: state.files.clone().filter(|_| state.record.is_none()),
                erasable: state.own_record().filter(|_| !state.is_alien()),
                system,
                source: named.id,
                connection: self.place.connection(primary, &repair_name(state.cluster.node)),
                password,
                register: state.register.current?.1,
                lineage: state.register.lineage()?,
            })
        };
        plan().ok_or_else(|| missing("the primary"))
    }

    pub(super) fn on_result(&mut self, result: Result<Outcome>) {
        let outcome = match result {
            Ok(outcome) => outcome,
            Err(why) => return self.end_work(Err(why)),
        };
        match self.work.procedure.and_then(|it| it.advance(outcome)) {
            Some(next) => self.act(next).unwrap_or_else(|why| self.end_work(Err(why))),
            None => {
                if matches!(outcome, Outcome::Conflict(_) | Outcome::Failed) {
                    self.work.retry_at = self.state.now + MIN_RETRY_DELAY;
                } else if let Some(Task::Repair(method)) = self.work.task {
                    self.state.has_recopied |= method == Method::Copy;
                    (self.state.starts, self.state.files) = (0, None);
                } else if let Some(Task::Run(Goal::Pair(Named { node, .. }))) = self.work.task {
                    info!("{}: node {node} has every commit", self.place.instance);
                }
                self.end_work(Ok(()));
            }
        }
    }

    fn end_work(&mut self, result: Result) {
        let (state, work) = (&mut self.state, &mut self.work);
        let is_repeated = work.task == Some(Task::Start) && state.starts > 1;
        if result.is_err() || is_repeated {
            let limit = if state.duty == Duty::None { MAX_RETRY_DELAY } else { MIN_RETRY_DELAY };
            work.retry_delay = (work.retry_delay * 2).clamp(MIN_RETRY_DELAY, limit);
            work.retry_at = state.now + work.retry_delay;
        } else if work.task == Some(Task::Follow) {
            work.retry_delay = Duration::ZERO;
        }
        if let (Err(_), Some(Task::Run(Goal::Pair(standby)))) = (&result, &work.task) {
            (state.pair_at, state.unpaired) = (state.now + PAIR_DELAY, Some(standby.node));
            state.preferred = None;
        }
        if let Some(Task::Repair(_)) = work.task {
            state.ladder = Ladder::default();
        }
        // The next attempt asks for the present files and needs of the primary.
        state.files.take_if(|_| result.is_err());
        state.error = result.err().map(|why| why.to_string());
        self.cancel_work();
    }
}

fn missing(what: &str) -> Error {
    Error::Obstacle(format!("{what} is missing"))
}

/// The line of a task in the log. A repair has its own, once its swap has succeeded.
fn describe(task: &Task) -> Option<String> {
    let line = match task {
        Task::Run(Goal::Pair(it)) => return Some(format!("making node {} the partner", it.node)),
        Task::Run(Goal::TakeOver) => "promoting this copy",
        Task::Run(Goal::Resume) => "awaiting the partner again",
        Task::Run(Goal::GoAlone) => "continuing without a partner",
        Task::Run(Goal::Wait) => "dropping the partner; commits wait",
        Task::Run(Goal::Demote) => "making this copy a standby",
        Task::Start => "starting the server",
        Task::Stop => "stopping the server",
        Task::Kill => "killing the server",
        Task::Follow => "following the primary",
        Task::Adopt => "the data or this host was replaced or restored, so the copy gets a new id",
        Task::AcceptLoss => "an operator has accepted the loss; this copy continues",
        Task::Run(Goal::Repair)
        | Task::Repair(_)
        | Task::Disconnect
        | Task::RemoveOverrides
        | Task::Store(_)
        | Task::NoteCheckpoint(_)
        | Task::AskForFiles
        | Task::Fail(_) => return None,
    };
    Some(line.to_owned())
}
