//! Notices the end of a systemd unit at once, through a pidfd of its main process, and starts the
//! unit again without the rest of its service.
//!
//! The event only says when to look. Systemd decides whether the unit has ended, because the main
//! process also changes with a restart or an upgrade. The periodic status checks remain, and find
//! the end of a unit without a main process.

use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

use rustix::process::{Pid, PidfdFlags, pidfd_open};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::unit::{QUERY_TIMEOUT, systemctl};
use super::{Host, Outcome, Runner, script, unit_of};
use crate::backend::ResourceBackend;
use crate::order::{Layout, Sequence};
use crate::plan::{FailureScope, Resource, Service};

/// Rate limit for a crash loop: further ends of a service within the window are left to its
/// periodic checks. It stays below the start limit of systemd.
const MAX_EXITS: usize = 3;
const EXIT_WINDOW: Duration = Duration::from_secs(30);

/// Backoff of the queries while systemd changes the state of a unit.
const MIN_QUERY_DELAY: Duration = Duration::from_millis(10);
const MAX_QUERY_DELAY: Duration = Duration::from_secs(1);

/// Time for which a unit may be stopped cleanly, because a script may start it again.
const STOP_GRACE: Duration = Duration::from_secs(1);

/// Interval of the queries during that time.
const GRACE_STEP: Duration = Duration::from_millis(100);

/// State of a unit in systemd.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum UnitState {
    Runs(Pid),
    /// It has a job, or is between two states.
    Changing,
    Inactive,
    Failed,
    /// It has no main process, or systemd does not answer.
    Unwatchable,
}

impl Runner {
    /// Waits until a unit of a running service has ended, and returns the `type:name` of its
    /// resource. The next [`Runner::check`] includes that resource.
    pub async fn await_exit(&self, service: &Service) -> String {
        let layout = Layout::new(&service.root);
        let mut exits = JoinSet::new();
        for place in 0..layout.count() {
            let resource = layout.resource(place);
            if let Some(unit) = self.watched_unit(resource)
                && !self.is_given_up(&service.name, &layout, place)
            {
                let (host, id) = (self.host.clone(), resource.id());
                exits.spawn(async move {
                    await_end(&host, &unit).await;
                    id
                });
            }
        }
        match exits.join_next().await {
            Some(Ok(id)) if self.count_exit(&service.name) => {
                if let Some(watch) = self.memory().watches.get_mut(&service.name) {
                    watch.expire_resource(&id);
                }
                id
            }
            Some(_) | None => pending().await,
        }
    }

    /// The unit of a resource, unless its configuration has no status checks or counts their
    /// failures.
    fn watched_unit(&self, resource: &Resource) -> Option<String> {
        let is_checked =
            resource.actions.iter().any(|it| it.name == "status" && !it.interval.is_zero());
        let unit = resource.database().map(postgresql::Instance::server_unit);
        let unit = unit.or_else(|| unit_of(resource, &self.host));
        let unit = unit.filter(|it| it.ends_with(".service"))?;
        let runs_directly = script::behind(&unit, &self.host).is_some();
        (is_checked && resource.patience.most == 0 && !runs_directly).then_some(unit)
    }

    /// Records the end of a unit, if the rate limit allows it.
    fn count_exit(&self, service: &str) -> bool {
        let (now, mut memory) = (self.now(), self.memory());
        memory.exits.retain(|(_, at)| now < *at + EXIT_WINDOW);
        let has_room = memory.exits.iter().filter(|(name, _)| name == service).count() < MAX_EXITS;
        memory.exits.extend(has_room.then(|| (service.to_owned(), now)));
        has_room
    }

    /// Sets the services whose recovery is a restart on this node that affects no other service.
    pub fn allow_unit_restarts(&self, services: BTreeSet<String>) {
        self.memory().restartable = services;
    }

    /// Starts the unit `id` again, if the service has only addresses and checks besides it. These
    /// stay. `None` if the whole service has to be recovered.
    pub async fn restart_unit(&self, service: &Service, id: &str) -> Option<Outcome> {
        let layout = Layout::new(&service.root);
        let is_server = |place: &usize| {
            let resource = layout.resource(*place);
            resource.means != ResourceBackend::Nothing && !resource.is_address()
        };
        let servers: BTreeSet<usize> = (0..layout.count()).filter(is_server).collect();
        let is_plain = |place: usize| layout.resource(place).stake == FailureScope::Service;
        let is_it = |place: &usize| {
            layout.resource(*place).id() == id && layout.lineage(*place).all(is_plain)
        };
        if !servers.iter().all(is_it) || !self.memory().restartable.contains(&service.name) {
            return None;
        }
        self.memory().restarting.insert(service.name.clone());
        let _restart = Restart { runner: self, service: &service.name };
        let start = Sequence::start(&layout, &servers);
        Some(self.start_some(&service.name, &layout, &servers, start).await)
    }

    /// Whether [`Runner::restart_unit`] is at work.
    #[must_use]
    pub fn is_restarting(&self, service: &str) -> bool {
        self.memory().restarting.contains(service)
    }
}

/// Ends the record of a restart, also if that is aborted.
struct Restart<'r> {
    runner: &'r Runner,
    service: &'r str,
}

impl Drop for Restart<'_> {
    fn drop(&mut self) {
        self.runner.memory().restarting.remove(self.service);
    }
}

async fn await_end(host: &Host, unit: &str) {
    let (mut delay, mut inactive, mut ended) = (MIN_QUERY_DELAY, Duration::ZERO, None);
    loop {
        let state = unit_state(host, unit).await;
        match state {
            UnitState::Failed => return,
            UnitState::Inactive if inactive >= STOP_GRACE => return,
            UnitState::Inactive => sleep(GRACE_STEP).await,
            UnitState::Runs(main) if ended != Some(main) => {
                await_process(main).await;
                (delay, ended) = (MIN_QUERY_DELAY, Some(main));
            }
            // Systemd has not handled the end of the process yet.
            UnitState::Runs(_) | UnitState::Changing => {
                sleep(delay).await;
                delay = MAX_QUERY_DELAY.min(delay + delay / 2);
            }
            UnitState::Unwatchable => pending().await,
        }
        inactive =
            if state == UnitState::Inactive { inactive + GRACE_STEP } else { Duration::ZERO };
    }
}

/// Waits until a process has ended. Returns at once if it cannot be watched.
#[expect(deprecated, reason = "its successor is unsafe, and an OwnedFd stays open")]
async fn await_process(process: Pid) {
    let Ok(pidfd) = pidfd_open(process, PidfdFlags::empty()) else { return };
    if let Ok(pidfd) = AsyncFd::with_interest(pidfd, Interest::READABLE) {
        // The caller asks systemd in any case.
        let _ = pidfd.readable().await;
    }
}

async fn unit_state(host: &Host, unit: &str) -> UnitState {
    let arguments = ["show", "-p", "ActiveState,MainPID,Job", "--", unit];
    let shown = systemctl(host, &arguments, QUERY_TIMEOUT).await.stdout.text();
    let value =
        |key: &str| shown.lines().find_map(|line| line.strip_prefix(key)).unwrap_or_default();
    let main = value("MainPID=").parse().ok().and_then(Pid::from_raw);
    match value("ActiveState=") {
        "" => UnitState::Unwatchable,
        "active" => main.map_or(UnitState::Unwatchable, UnitState::Runs),
        _ if !value("Job=").is_empty() => UnitState::Changing,
        "failed" => UnitState::Failed,
        "inactive" => UnitState::Inactive,
        _ => UnitState::Changing,
    }
}
