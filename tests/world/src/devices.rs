//! Simulated fence devices, and the fence agents that `fenced` and `fence_node` call.

use fence::domain::{FenceAttempt, Proof};
use fence::node_agent::{Claim, Input};

use crate::hosts::NEVER;
use crate::world::World;

/// Timeout of a fence agent, in milliseconds.
pub(crate) const VALIDATION_TIMEOUT: u64 = 10_000;

/// Device names: the management controller (BMC) of a host, and the outlets of its two power
/// supplies.
pub(crate) const BMC: &str = "bmc";
pub(crate) const STRIP: [&str; 2] = ["left", "right"];

/// Longest time that a fence agent needs to switch all outlets of a host, in milliseconds.
const SWITCHING: u64 = 40_000;

/// Time within which each manager tries to fence a host at most once, in milliseconds.
const FENCING_PAUSE: u64 = 5000;

/// A running fence agent.
pub(crate) struct Call {
    pub(crate) by: u32,
    pub(crate) caller: Caller,
    pub(crate) victim: u32,
    /// The outlet to switch; `None` for the whole host.
    supply: Option<usize>,
    /// Time and kind of the device's action; `None` if the device does nothing.
    acts: Option<(u64, Act)>,
    ends: u64,
    worked: bool,
    /// Whether the caller still runs and accepts the result.
    pub(crate) connected: bool,
    /// The managers have lost their record of this call, and may make another one.
    forgotten: bool,
    /// Number of the request to `fenced` whose reply ends this call.
    request: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Act {
    Off,
    On,
    Reboot,
}

/// The program that called an agent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Caller {
    Fenced(FenceAttempt),
    /// `fence_node` for a resource manager.
    Manager,
    /// `fence_node` for an operator.
    Operator,
}

impl Call {
    pub(crate) fn event_times(&self) -> impl Iterator<Item = u64> + use<> {
        self.acts.map(|(at, _)| at).into_iter().chain([self.ends])
    }
}

impl World {
    /// Whether the same kind of caller on another host is fencing the victim.
    fn is_fenced_by_another(&self, by: u32, victim: u32, caller: &Caller) -> bool {
        let same = |call: &Call| match (&call.caller, caller) {
            (Caller::Fenced(_), Caller::Fenced(_)) => call.connected,
            (Caller::Manager, Caller::Manager) => call.connected && !call.forgotten,
            _ => false,
        };
        self.calls.iter().any(|call| call.victim == victim && call.by != by && same(call))
    }

    /// Calls the agent of a device, given its name and action. Without a device, `fence_node`
    /// reboots the host.
    pub(crate) fn fence(
        &mut self,
        by: u32,
        victim: u32,
        caller: Caller,
        device: Option<(String, Option<String>)>,
    ) {
        self.log(format_args!("host {by} fences {victim}: {caller:?} {device:?}"));
        let (name, action) = device.unwrap_or_default();
        let act = match action.as_deref() {
            Some("off") => Act::Off,
            Some("on") => Act::On,
            _ => Act::Reboot,
        };
        let has_rival = self.is_fenced_by_another(by, victim, &caller);
        self.require(!has_rival, format_args!("two nodes fence the same one"));
        if caller == Caller::Manager {
            self.expect_pauses(victim);
        }
        if let Caller::Fenced(attempt) = &caller
            && self.hosts[&victim].late_incarnation != Some(attempt.incarnation)
        {
            let late = self.hosts[&victim].refused.is_some_and(|until| until <= self.now);
            let lost = act == Act::On || self.hosts[&victim].suspect || late;
            self.require(lost, format_args!("{victim} is fenced, and was not lost since"));
        }
        if self.watchdogs.is_some() {
            return self.wait_for_watchdog(by, victim, caller);
        }
        let supply = STRIP.iter().position(|outlet| *outlet == name);
        let dark = self.hosts[&victim].dark;
        let is_believed = matches!(caller, Caller::Fenced(_)) && self.is_migrating(victim);
        let luck = if self.calm { 0 } else { self.rng.u32(0..10) };
        let takes = self.rng.u64(200..4000);
        let (acts, ends, worked) = match luck {
            _ if dark => (None, takes, false),
            // The agent finds the host "already off".
            _ if is_believed => (None, takes, true),
            0..=5 => (Some(takes / 2), takes, true),
            6 => (None, VALIDATION_TIMEOUT, false),
            // The device acts, and the agent reports a failure.
            7 => (Some(takes / 2), takes, false),
            _ => (None, takes, false),
        };
        let (acts, ends) = (acts.map(|after| (self.now + after, act)), self.now + ends);
        if supply.is_some() {
            self.hosts.get_mut(&victim).expect("it exists").switching = self.now + SWITCHING;
        }
        let (connected, forgotten) = (true, false);
        self.calls.push(Call {
            by,
            caller,
            victim,
            supply,
            acts,
            ends,
            worked,
            connected,
            forgotten,
            request: None,
        });
    }

    /// Requires that the managers pause after each of them has tried to fence the host.
    fn expect_pauses(&mut self, victim: u32) {
        let now = self.now;
        let attempts = self.attempts.entry(victim).or_default();
        attempts.retain(|at| now - at < FENCING_PAUSE);
        attempts.push(now);
        let (count, nodes) = (attempts.len(), self.hosts.len());
        self.require(count <= nodes, format_args!("{victim} is fenced without a pause"));
    }

    /// Calls the agent of a watchdog, which waits for the reply of `fenced`.
    fn wait_for_watchdog(&mut self, by: u32, victim: u32, caller: Caller) {
        let request = self.request_reset(by, victim);
        if let Err(why) = &request {
            self.log(format_args!("host {by} cannot fence {victim}: {why}"));
        }
        self.calls.push(Call {
            by,
            caller,
            victim,
            supply: None,
            acts: None,
            ends: if request.is_ok() { NEVER } else { self.now + self.rng.u64(200..1000) },
            worked: false,
            connected: true,
            forgotten: false,
            request: request.ok(),
        });
    }

    /// Ends the agent that waits for this reply of `fenced`.
    pub(crate) fn end_request(&mut self, request: u64, worked: bool) {
        let waits = |call: &&mut Call| call.request == Some(request);
        if let Some(call) = self.calls.iter_mut().find(waits) {
            (call.ends, call.worked) = (self.now, worked);
        }
    }

    /// Simulates a `fence_node` that uses the device of another host and reports a success.
    pub(crate) fn fence_wrong(&mut self, by: u32, victim: u32) {
        self.log(format_args!("host {by} fences {victim} by a device of another host"));
        let ends = self.now + self.rng.u64(200..2000);
        let caller = Caller::Operator;
        let (supply, acts, worked, connected, forgotten) = (None, None, true, true, false);
        self.calls.push(Call {
            by,
            caller,
            victim,
            supply,
            acts,
            ends,
            worked,
            connected,
            forgotten,
            request: None,
        });
        // A false success for a silent host cannot be detected. The victim therefore has no faults
        // until 12 s after the call.
        self.spared.insert(victim, ends + 12_000);
    }

    /// Runs the device actions that are due, and ends the agents that are done.
    pub(crate) fn switch(&mut self) {
        let now = self.now;
        let due = |call: &Call| call.acts.is_some_and(|(at, _)| at <= now);
        while let Some(at) = self.calls.iter().position(due) {
            let act = self.calls[at].acts.take().map(|(_, act)| act);
            self.act(at, act.expect("it is due"));
        }
        while let Some(at) = {
            let ended = |call: &Call| call.ends <= now && self.hosts[&call.by].paused <= now;
            self.calls.iter().position(ended)
        } {
            let call = self.calls.remove(at);
            if call.connected && self.hosts[&call.by].powered {
                self.answered(call);
            }
        }
    }

    fn act(&mut self, at: usize, act: Act) {
        let Call { victim, supply, worked, connected, forgotten, ref caller, .. } = self.calls[at];
        let by_fenced = matches!(caller, Caller::Fenced(_));
        let by_manager = *caller == Caller::Manager && !forgotten;
        let host = self.hosts.get_mut(&victim).expect("it exists");
        for (number, on) in host.supplies.iter_mut().enumerate() {
            if supply.is_none_or(|supply| supply == number) {
                *on = act != Act::Off;
            }
        }
        let (on, suspect) = (host.supplies.contains(&true), host.suspect);
        // The success does not count if the victim has rejoined the domain, or if the caller has
        // ended.
        let counts =
            worked && connected && by_fenced && !self.fences.managers.contains_key(&victim);
        if let Caller::Fenced(attempt) = caller
            && counts
            && act == Act::Reboot
        {
            // A late incarnation gets only one fencing of its own.
            host.late_incarnation.take_if(|late| *late == attempt.incarnation);
        }
        if by_manager {
            self.charge(victim);
        }
        let stops = act == Act::Reboot || !on;
        if stops {
            self.power_off(victim);
        }
        if on {
            self.boot(victim);
        }
        // If `fenced` is interrupted between two outlets, it starts again with the first one,
        // although the host is already off.
        self.hosts.get_mut(&victim).expect("it exists").suspect = match act {
            Act::Reboot => !counts,
            Act::Off => stops || suspect,
            Act::On => suspect,
        };
    }

    fn answered(&mut self, Call { by, caller, victim, worked, .. }: Call) {
        let words = if worked { "done" } else { "error" }.to_owned();
        match caller {
            Caller::Fenced(shooting) => {
                self.hosts.get_mut(&victim).expect("it exists").suspect |= !worked;
                self.step_fenced(by, Input::Answered { shooting, worked, words });
            }
            Caller::Manager | Caller::Operator if worked => {
                // `fence_node` reports the success to `fenced`, and waits for its reply.
                let now = self.time();
                let fenced = &mut self.hosts.get_mut(&by).expect("it exists").fenced;
                if let Some(node_agent) = &mut fenced.node_agent {
                    let how = Proof::External;
                    node_agent.claim(Claim { node: victim, how, incarnation: None }, now);
                    self.waiting.extend((caller == Caller::Manager).then_some((by, victim)));
                    self.step_fenced(by, Input::Nothing);
                } else if caller == Caller::Manager {
                    self.fenced_for(by, victim, None);
                }
            }
            Caller::Manager => self.fenced_for(by, victim, Some(words)),
            Caller::Operator => {}
        }
    }

    /// Records that the resource managers have lost their state, with their fencing attempts.
    pub(crate) fn forget_attempts(&mut self) {
        let theirs = |call: &&mut Call| call.caller == Caller::Manager;
        self.calls.iter_mut().filter(theirs).for_each(|call| call.forgotten = true);
    }

    pub(crate) fn is_spared(&self, id: u32) -> bool {
        self.spared.get(&id).is_some_and(|until| self.now < *until)
    }
}
