//! Runs the fence methods of one node in turn, on the node that fences it.
//!
//! Each call of an agent needs the permission of the fence domain ([`Domain::allows`]). A node that
//! was paused in the middle of a round may have been replaced by another one, and would otherwise
//! fence a node that has rebooted and rejoined in the meantime.

use std::time::Duration;

use confdb::cluster::fencing::proof::{WITHOUT_METADATA, is_set};
use runtime::planted;

use crate::domain::{Call, Domain, FenceAttempt, RoundResult};
use crate::fencing_sequence::{Fencing, Next};
use crate::plan::{Agents, Device};
use crate::power::trust::Stop;

#[derive(Debug)]
pub(super) struct Round {
    /// Follows the configuration at the start of the round.
    fencing: Fencing,
    /// The metadata by which the methods were judged.
    agents: Agents,
    words: Vec<String>,
    since: Duration,
    /// Number of the current call in this round.
    call: u32,
    /// Whether an agent is running.
    busy: bool,
    /// The proof that each method gives to the register. Empty if this round gives none.
    pub(super) stops: Vec<Option<Stop>>,
}

/// Call of an agent that the shell should make.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct AgentCall {
    pub(super) at: (usize, usize),
    pub(super) device: Device,
    pub(super) action: Option<String>,
}

impl Round {
    pub(super) fn new(
        fencing: Fencing,
        agents: Agents,
        since: Duration,
        stops: Vec<Option<Stop>>,
    ) -> Self {
        Self { words: fencing.skipped.clone(), fencing, agents, since, call: 0, busy: false, stops }
    }

    /// The proof of the method that has succeeded.
    pub(super) fn stop(&self) -> Option<Stop> {
        let Next::Done(method) = self.fencing.sequence.next() else { return None };
        *self.stops.get(method)?
    }

    /// Sets the number of the first call.
    pub(super) const fn starting_at(mut self, call: u32) -> Self {
        self.call = call;
        self
    }

    /// Call that needs the permission of the domain next.
    pub(super) fn wants(&self, shooting: FenceAttempt) -> Option<Call> {
        let calls = !self.busy && matches!(self.fencing.sequence.next(), Next::Ask(_));
        calls.then(|| Call {
            shooting,
            number: self.call,
            gives: self.fencing.sequence.is_spared(),
        })
    }

    /// Returns the next agent to call if the domain permits it.
    pub(super) fn ask(
        &mut self,
        me: u32,
        shooting: FenceAttempt,
        domain: &Domain,
    ) -> Option<AgentCall> {
        let call = self.wants(shooting)?;
        if !domain.allows(me, &call) && !planted!(CallBeforeBegun) {
            return None;
        }
        let Next::Ask(step) = self.fencing.sequence.next() else { return None };
        self.busy = true;
        let device = self.fencing.device(&step)?.clone();
        Some(AgentCall { at: (step.method, step.device), device, action: step.action })
    }

    /// Whether later metadata give another verdict on the running agent than the round has used.
    pub(super) fn is_misjudged(&self, later: &Agents) -> bool {
        let Next::Ask(step) = self.fencing.sequence.next() else { return false };
        let Some(Device { agent, arguments, .. }) = self.fencing.device(&step) else {
            return false;
        };
        if is_set(arguments, WITHOUT_METADATA) {
            return later.doubtful_off(agent) != self.agents.doubtful_off(agent);
        }
        !later.agrees_with(&self.agents, agent)
    }

    /// Handles the result of an agent. Returns the name of a wrong port that has reported "on".
    pub(super) fn answered(&mut self, worked: bool, words: &str) -> Option<String> {
        let mut is_on = None;
        if let Next::Ask(step) = self.fencing.sequence.next()
            && let Some(device) = self.fencing.device(&step)
        {
            if !words.is_empty() {
                self.words.push(format!("{}: {words}", device.name));
            }
            if step.verifies && !worked {
                self.words.push(self.fencing.still_wrong(device));
            }
            is_on = (step.verifies && worked).then(|| device.port_name());
        }
        self.fencing.sequence.answered(worked);
        (self.busy, self.call) = (false, self.call + 1);
        is_on
    }

    /// The victim has rejoined the cluster: stop fencing it, and only restore its power.
    pub(super) fn spare(&mut self) {
        self.fencing.sequence.spare(self.busy);
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.busy
    }

    /// Result and duration of the round, once it is over.
    pub(super) fn end(&self, now: Duration) -> Option<(RoundResult, Duration)> {
        let method = match self.fencing.sequence.next() {
            _ if self.busy => return None,
            Next::Ask(_) => return None,
            Next::Done(number) => {
                self.fencing.methods.get(number).map(|method| method.name.clone())
            }
            Next::Failed => None,
        };
        let mut words = self.words.join("\n");
        if self.fencing.sequence.is_spared() && method.is_none() {
            words.push_str("\nit has come back by itself");
        } else if self.fencing.methods.is_empty() {
            "no fence method is configured".clone_into(&mut words);
        }
        let words = words.trim_start().to_owned();
        let verdict =
            RoundResult { stopped: method.is_some(), method: method.unwrap_or_default(), words };
        Some((verdict, now.saturating_sub(self.since)))
    }
}
