//! Watchdogs of the simulated hosts. In some worlds they are the only fence devices.
//!
//! Each `fenced` feeds the watchdog of its host while the quorate partition receives its renewals,
//! and calculates when the watchdogs of lost nodes have reset them. A watchdog that is not fed
//! resets its host, often late. As on Linux, closing the device restarts its timeout: the worlds
//! assume that the process that holds the device ends together with `fenced`.

use std::collections::BTreeMap;
use std::time::Duration;

use fence::watchdog::feeder::Feeder;
use fence::watchdog::judge::Judge;
use fence::watchdog::table::{Command, Table};
use runtime::replica::Standing;

use crate::group::Group;
use crate::hosts::NEVER;
use crate::world::World;

/// Timeout of the watchdogs.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Longest time until a ring detects the loss of a member.
const TOKEN: Duration = Duration::from_millis(2500);

/// Longest delay of a watchdog in milliseconds, because its clock is slow.
const MAX_DELAY: u64 = 1000;

/// Time for a `fenced` that ends to tell the other nodes that its watchdog stops, in milliseconds.
const RELEASE_TIMEOUT: u64 = 3000;

/// The part of `fenced` that is responsible for watchdogs.
struct Service {
    feeder: Feeder,
    judge: Judge,
    /// The service has started the watchdog.
    feeds: bool,
    /// `fenced` ends, and waits until this time for the watchdog to stop.
    stops: Option<u64>,
}

/// All watchdogs, and the services that feed them, by host.
#[derive(Default)]
pub(crate) struct Watchdogs {
    services: BTreeMap<u32, Service>,
    pub(crate) table: Group<Table>,
    /// Time when each running watchdog resets its host.
    expiries: BTreeMap<u32, u64>,
    requests: u64,
}

/// Whether watchdogs are the only fence devices in the world of a seed.
pub(crate) const fn are_used(seed: u64) -> bool {
    // Hosts lose their power, the network fails, daemons are killed, and everything together.
    matches!(seed % 96, 50 | 63 | 76 | 84)
}

impl Service {
    fn new(id: u32, boot: u32, now: u64) -> Self {
        let mut feeder = Feeder::new(id, boot.to_string(), now);
        feeder.set_name(format!("node{id}"));
        feeder.set_timers(TOKEN, Duration::ZERO);
        let mut judge = Judge::new(id, now);
        judge.set_token(TOKEN);
        Self { feeder, judge, feeds: false, stops: None }
    }
}

impl Watchdogs {
    /// Times of the next events.
    pub(crate) fn event_times(&self) -> impl Iterator<Item = u64> {
        let deadlines = |service: &Service| [service.feeder.deadline(), service.judge.deadline()];
        let services = self.services.values().flat_map(deadlines).flatten();
        let services = services.map(|at| u64::try_from(at.as_millis()).unwrap_or(NEVER));
        let stops = self.services.values().filter_map(|service| service.stops);
        services.chain(stops).chain(self.table.event_times()).chain(self.expiries.values().copied())
    }

    /// Ends the service of a host. Closing a running watchdog restarts its timeout.
    fn end(&mut self, id: u32, now: u64) {
        let was_open = self.services.remove(&id).is_some_and(|service| service.feeds);
        if let Some(expiry) = self.expiries.get_mut(&id).filter(|at| was_open && **at > now) {
            *expiry = now + u64::try_from(TIMEOUT.as_millis()).unwrap_or(NEVER);
        }
        self.table.leave(id);
    }
}

impl World {
    /// Starts the watchdog service of a `fenced`.
    pub(crate) fn start_watchdog(&mut self, id: u32) {
        let (now, boot) = (self.now, self.hosts[&id].boot);
        let Some(watchdogs) = &mut self.watchdogs else { return };
        watchdogs.end(id, now);
        watchdogs.services.insert(id, Service::new(id, boot, now));
        watchdogs.table.join(now, id);
    }

    /// Ends the watchdog service of a `fenced`. If `fenced` was killed, the watchdog itself
    /// continues.
    pub(crate) fn end_watchdog(&mut self, id: u32) {
        let (now, leaves) = (self.now, self.hosts[&id].fenced.leaving);
        let Some(watchdogs) = &mut self.watchdogs else { return };
        match watchdogs.services.get_mut(&id).filter(|_| leaves) {
            Some(service) => service.stops = Some(now + RELEASE_TIMEOUT),
            None => watchdogs.end(id, now),
        }
    }

    /// Removes the watchdog of a host that has lost its power.
    pub(crate) fn cut_watchdog(&mut self, id: u32) {
        if let Some(watchdogs) = &mut self.watchdogs {
            watchdogs.end(id, self.now);
            watchdogs.expiries.remove(&id);
        }
    }

    /// Asks the `fenced` of a host for the proof that a watchdog has reset its host. Returns the
    /// number of the request.
    pub(crate) fn request_reset(&mut self, by: u32, victim: u32) -> Result<u64, String> {
        let known = self.domain(by).and_then(|domain| domain.nodes().get(&victim));
        let boot = known.map(|node| node.boot.clone()).unwrap_or_default();
        let watchdogs = self.watchdogs.as_mut().expect("this world has watchdogs");
        let service = watchdogs.services.get_mut(&by).ok_or("fenced does not run")?;
        watchdogs.requests += 1;
        let table = &watchdogs.table.managers[&by].copy;
        service
            .judge
            .request(watchdogs.requests, &format!("node{victim}"), &boot, table)
            .map_err(|why| why.to_string())?;
        Ok(watchdogs.requests)
    }

    /// Runs the watchdog services, and resets the hosts whose watchdogs have expired.
    pub(crate) fn watch(&mut self) {
        let Some(mut watchdogs) = self.watchdogs.take() else { return };
        let mut rng = self.rng.fork();
        let runs = |id: u32| self.hosts[&id].paused <= self.now;
        watchdogs.table.advance(self.now, &self.rings, runs, || rng.u64(2..60));
        for id in watchdogs.services.keys().copied().collect::<Vec<_>>() {
            if self.hosts[&id].runs(self.now) && !self.fenced_hangs(id) {
                self.step_watchdog(id, &mut watchdogs);
            }
        }
        let expired = watchdogs.expiries.iter().filter(|(_, at)| **at <= self.now);
        let expired: Vec<u32> = expired.map(|(id, _)| *id).collect();
        self.watchdogs = Some(watchdogs);
        for id in expired {
            self.log(format_args!("the watchdog of host {id} resets it"));
            self.power_off(id);
            self.power_on(id);
        }
    }

    fn step_watchdog(&mut self, id: u32, watchdogs: &mut Watchdogs) {
        let (now, elapsed) = (self.now, self.time().elapsed);
        let Watchdogs { services, table, expiries, .. } = watchdogs;
        let (Some(service), Some(manager)) = (services.get_mut(&id), table.managers.get(&id))
        else {
            return;
        };
        let acts = manager.standing == Standing::Acting;
        let Service { feeder, judge, feeds, stops } = service;
        let may_open = acts && stops.is_none() && feeder.is_released(&manager.copy);
        if may_open && !std::mem::replace(feeds, true) {
            feeder.set_watchdog(Some(TIMEOUT), String::new());
            expiries.insert(id, self.expiry());
        }
        if let Some(until) = *stops {
            feeder.set_watchdog(None, String::new());
            let is_known = acts && feeder.is_released(&manager.copy);
            let is_idle = !self.hosts[&id].marked && !feeder.is_condemned(&manager.copy);
            // As in `finish_stop` of `fenced`, a quorate node announces the stop even when idle.
            if is_known || is_idle && (!acts || now >= until) {
                expiries.remove(&id);
            } else if now < until {
                let (_, command) = feeder.step(elapsed, acts, &manager.copy);
                return self.send_watchdog(id, table, command);
            }
            return watchdogs.end(id, now);
        }
        let (is_fed, renewal) = feeder.step(elapsed, acts, &manager.copy);
        if is_fed {
            expiries.insert(id, self.expiry());
        }
        let (commands, replies) = judge.step(elapsed, acts, &manager.copy);
        self.send_watchdog(id, table, commands.into_iter().chain(renewal));
        for (request, result) in replies {
            self.log(format_args!("fenced {id}: {result:?}"));
            self.end_request(request, result.is_ok());
        }
    }

    fn send_watchdog(
        &mut self,
        id: u32,
        table: &mut Group<Table>,
        commands: impl IntoIterator<Item = Command>,
    ) {
        for command in commands {
            table.send(id, self.now + self.rng.u64(1..40), &command);
        }
    }

    /// Returns the expiry time of a watchdog that is fed now.
    fn expiry(&mut self) -> u64 {
        let timeout = u64::try_from(TIMEOUT.as_millis()).unwrap_or(NEVER);
        self.now + timeout + self.rng.u64(0..MAX_DELAY)
    }
}
