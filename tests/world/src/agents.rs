//! Simulated resource agents: how long they run, what they report, and what they leave running.

use services::machine::{Job, Outcome, Phase};
use services::node_agent::Input;

use crate::hosts::{Host, NEVER};
use crate::world::World;

/// Timeout after which the runner kills an agent, in milliseconds.
const VALIDATION_TIMEOUT: u64 = 8000;

/// Range of the random number that selects the outcome of an agent.
const FACES: u32 = 16;

/// Actual state of a service on a host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Running {
    Fully,
    Partly,
}

pub(crate) struct Agent {
    pub(crate) service: String,
    pub(crate) ends: u64,
    /// State of the service when the agent ends, and the reported outcome; `None` for a periodic
    /// check.
    pub(crate) result: Option<(Option<Running>, Outcome)>,
}

impl Agent {
    pub(crate) const fn is_watch(&self) -> bool {
        self.result.is_none()
    }
}

impl World {
    /// Runs the agents of a service for its manager.
    pub(crate) fn run(&mut self, id: u32, service: &str, job: Job) {
        self.log(format_args!("host {id}: {job:?} {service}"));
        if matches!(job, Job::Start | Job::Stop) {
            // A manager that starts before the ring has formed stops all services, to be safe.
            let touches = job == Job::Start || self.hosts[&id].running.contains_key(service);
            self.require(
                !(self.quiet && touches),
                format_args!("{service} is touched on {id}, and nobody had a reason"),
            );
            // An operator can request the repair of a running service on any host.
            let repairs = job == Job::Start && self.hosts[&id].running.contains_key(service);
            if !repairs && self.database.is_none() {
                self.judge(id, service, job);
            }
        }
        if job == Job::Start {
            self.may_start(id, service);
        }
        self.start_resources(id, service, job);
        let is = self.hosts[&id].running.get(service).copied();
        let (takes, result) = match job {
            _ if !self.judge_promotion(id, service, job) => {
                (10, Some((None, Outcome::NotStarted(words()))))
            }
            Job::Look if is.is_none() && self.hosts[&id].finds_foreign(service) => {
                self.look_for(Some(Running::Partly))
            }
            Job::Look => self.look_for(is),
            Job::Start => self.start_service(id, service),
            Job::Stop => self.stop_service(service, is),
            Job::Watch => (self.notices(is), None),
        };
        let host = self.hosts.get_mut(&id).expect("it exists");
        if job == Job::Stop {
            host.stopped.insert(service.to_owned());
        }
        if job == Job::Start {
            // From now on, the manager controls this service.
            host.strays.remove(service);
            host.running.entry(service.to_owned()).or_insert(Running::Partly);
        }
        let (service, ends) = (service.to_owned(), self.now.saturating_add(takes));
        host.agents.push(Agent { service, ends, result });
    }

    fn throw(&mut self) -> u32 {
        if self.calm { 0 } else { self.rng.u32(0..FACES) }
    }

    fn look_for(&mut self, is: Option<Running>) -> (u64, Option<(Option<Running>, Outcome)>) {
        let found = match is {
            _ if self.throw() == FACES - 1 => Outcome::Partly(words()),
            Some(Running::Fully) => Outcome::Runs,
            Some(Running::Partly) => Outcome::Partly(words()),
            None => Outcome::Absent,
        };
        (self.rng.u64(5..750), Some((is, found)))
    }

    fn start_service(&mut self, id: u32, name: &str) -> (u64, Option<(Option<Running>, Outcome)>) {
        let takes = self.rng.u64(20..3000);
        let lame = self.lame.as_ref().is_some_and(|it| (it.0, it.1.as_str()) == (id, name));
        let fails = || Outcome::NotStarted(words());
        let result = match self.throw() {
            _ if lame => (Running::Partly, fails()),
            // The service starts, and the agent reports a failure.
            1 => (Running::Fully, fails()),
            // Only a part of the service starts, and the agent reports a success.
            2 => (Running::Partly, Outcome::Started),
            3 => (Running::Partly, fails()),
            4 => return (VALIDATION_TIMEOUT, Some((Some(Running::Partly), fails()))),
            _ => (Running::Fully, Outcome::Started),
        };
        (takes, Some((Some(result.0), result.1)))
    }

    fn stop_service(
        &mut self,
        name: &str,
        is: Option<Running>,
    ) -> (u64, Option<(Option<Running>, Outcome)>) {
        let takes = self.rng.u64(20..3000);
        let fails = || Outcome::NotStopped(words());
        let sloppy = self.sloppy.as_deref() == Some(name) && is != Some(Running::Fully);
        match self.throw() {
            // The stop operation of this service reports a failure whenever its program is dead.
            _ if sloppy => (takes, Some((None, fails()))),
            1 => (takes, Some((is, fails()))),
            2 => (VALIDATION_TIMEOUT, Some((is, fails()))),
            _ => (takes, Some((None, Outcome::Stopped))),
        }
    }

    /// Returns the delay until a periodic check detects that a service is broken.
    pub(crate) fn notices(&mut self, is: Option<Running>) -> u64 {
        if is == Some(Running::Fully) { NEVER } else { self.rng.u64(500..4000) }
    }

    /// Checks that no other host runs a part of the service, unless that host started it by itself.
    fn may_start(&self, id: u32, service: &str) {
        let runs = |(other, host): (&u32, &Host)| {
            let runs = host.powered && host.running.contains_key(service);
            (*other != id && runs && !host.strays.contains(service)).then_some(*other)
        };
        let other = self.hosts.iter().find_map(runs);
        self.require(
            other.is_none(),
            format_args!("{service} starts on {id}, and runs on {other:?}"),
        );
        let known = self.known(id).and_then(|copy| copy.services().get(service));
        let wanted = known.is_none_or(|it| it.phase == Phase::Starting);
        self.require(wanted, format_args!("{service} starts on {id}, and nobody wanted that"));
    }

    pub(crate) fn work(&mut self) {
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            while let Some(at) = self.due(id) {
                let host = self.hosts.get_mut(&id).expect("it exists");
                let Agent { service, result, .. } = host.agents.remove(at);
                let outcome = if let Some((running, outcome)) = result {
                    let starts = matches!(outcome, Outcome::Started | Outcome::NotStarted(_));
                    // Other agents do not revive a service that has broken in the meantime.
                    let now = host.running.get(&service).copied();
                    host.put(&service, if starts { running } else { running.and(now) });
                    host.stop_resources(&service, &outcome);
                    outcome
                } else {
                    Outcome::Broken("it does not answer".to_owned())
                };
                self.make_sure(id, &service, &outcome);
                if matches!(outcome, Outcome::NotStopped(_)) {
                    self.ledger.stop_failed(id);
                }
                self.log(format_args!("host {id}: {service} {outcome:?}"));
                if matches!(outcome, Outcome::Broken(_) | Outcome::Partly(_)) {
                    self.broke(id, &service);
                }
                self.step_manager(id, Input::Ended { service, outcome });
            }
        }
    }

    /// Clears a service that failed to stop if an operator has disabled it: the operator has
    /// checked that no part of it runs.
    fn make_sure(&mut self, id: u32, service: &str, outcome: &Outcome) {
        let known = self.known(id).and_then(|copy| copy.services().get(service));
        if matches!(outcome, Outcome::NotStopped(_)) && known.is_some_and(|it| it.sure) {
            self.hosts.get_mut(&id).expect("it exists").put(service, None);
        }
    }

    /// Finds an agent that has ended on a host whose manager can process the result.
    fn due(&self, id: u32) -> Option<usize> {
        let reads = |host: &&Host| host.manages(self.now) && host.stalled.is_none();
        let host = self.hosts.get(&id).filter(reads)?;
        host.agents.iter().position(|agent| agent.ends <= self.now)
    }
}

fn words() -> String {
    "the disk is busy".to_owned()
}
