//! Order of the agent calls that fence one node, depending on their results.
//!
//! A method succeeds only after all of its devices have succeeded, because a machine with two power
//! supplies keeps running on one. For the same reason all devices are switched off before any is
//! switched on again, also if the configured actions have another order.
//!
//! A method that gives no proof is skipped, because it may switch off another machine. A device
//! that has reported the running node as off must report "on" before its method switches anything.

use std::collections::{BTreeSet, VecDeque};

use confdb::cluster::fencing::power_off;
use runtime::planted;

use crate::plan::{Agents, Device, Method, Plan};
use crate::wrong_ports::ANY_PORT;

/// The methods of one node, and the order of their calls.
#[derive(Debug)]
pub(crate) struct Fencing {
    name: String,
    pub(crate) methods: Vec<Method>,
    pub(crate) sequence: FencingSequence,
    /// The reason and the remedy for each method that is skipped.
    pub(crate) skipped: Vec<String>,
    /// The record of the wrong ports was damaged.
    is_record_lost: bool,
    /// A wrong port is not configured any more, so any device may be its replacement.
    is_changed: bool,
}

impl Fencing {
    /// Plans the fencing of the node `id`. `is_guest` is whether it is a virtual machine, and
    /// `wrong` are its [wrong ports](crate::wrong_ports).
    pub(crate) fn new(
        plan: &Plan,
        id: u32,
        agents: &Agents,
        is_guest: bool,
        wrong: &BTreeSet<String>,
    ) -> Self {
        let node = plan.by_id(id).map(|node| (node.name.clone(), node.methods.clone()));
        let (name, methods) = node.unwrap_or_default();
        let (mut flawed, mut skipped) = (Vec::new(), Vec::new());
        for (number, method) in methods.iter().enumerate() {
            if let Some(flaw) = plan.flaw(id, method, agents, is_guest) {
                flawed.push(number);
                skipped.push(explain(&flaw.device, &flaw.cause.to_string(), &flaw.remedy(&name)));
            }
        }
        let devices = methods.iter().map(|method| method.devices.as_slice());
        let mut sequence = FencingSequence::new(devices, &flawed, |it| agents.reboots(&it.agent));
        let is_record_lost = wrong.contains(ANY_PORT);
        let ports = methods.iter().flat_map(|method| &method.devices).map(Device::port_name);
        let is_changed = !wrong.is_subset(&ports.collect());
        let is_wrong = |it: &Device| {
            let may_be = is_changed && agents.offers(&it.agent, "status") != Some(false);
            (may_be || wrong.contains(&it.port_name())) && !planted!(WrongOffIsProof)
        };
        sequence.verify(&methods, is_wrong);
        Self { name, methods, sequence, skipped, is_record_lost, is_changed }
    }

    /// The device of a call.
    pub(crate) fn device(&self, call: &DeviceCall) -> Option<&Device> {
        self.methods.get(call.method)?.devices.get(call.device)
    }

    /// The reason and the remedy if a wrong port has not reported "on".
    pub(crate) fn still_wrong(&self, device: &Device) -> String {
        if self.is_record_lost {
            let why = "the record of the wrong ports was damaged, so it gives no proof until it \
                       reports \"on\"";
            return explain(&device.name, why, "");
        }
        if self.is_changed {
            let why = "a wrong port of the node was changed, so it gives no proof until it reports \
                       \"on\"";
            return explain(&device.name, why, "");
        }
        let why = "it has reported \"off\" while the node ran, and gives no proof until it reports \
                   \"on\"";
        explain(&device.name, why, &device.correction(&self.name))
    }
}

/// One line about a device. Its name and the remedy may be empty.
pub(crate) fn explain(device: &str, why: &str, remedy: &str) -> String {
    let text = if device.is_empty() { why.to_owned() } else { format!("{device}: {why}") };
    if remedy.is_empty() { text } else { format!("{text}; {remedy}") }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct DeviceCall {
    /// Index of the method.
    pub method: usize,
    /// Index of the device in its method.
    pub device: usize,
    /// Action for the agent. `None` selects its default.
    pub action: Option<String>,
    /// Whether the method fails if this call fails.
    pub decides: bool,
    /// Whether the call only verifies that a wrong port is on again.
    pub verifies: bool,
}

/// Next step of the fencing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Next {
    Ask(DeviceCall),
    /// The node is fenced by the method with this index.
    Done(usize),
    /// All methods have failed.
    Failed,
}

/// State machine that steps through the methods of one node.
#[derive(Clone, Debug)]
pub(crate) struct FencingSequence {
    /// Agent calls of each method, in order.
    methods: Vec<Vec<DeviceCall>>,
    method: usize,
    step: usize,
    /// Set when the node has rejoined: only its power is still restored.
    back: Option<PowerRestore>,
}

/// Remaining steps after the node has rejoined in the middle of the fencing.
#[derive(Clone, Debug)]
struct PowerRestore {
    /// Whether the last call before that is still running.
    busy: bool,
    /// Method that succeeds if the running call does. In that case the node was stopped and has
    /// rebooted before the device answered.
    last_of: Option<usize>,
    /// Method that has already succeeded.
    done: Option<usize>,
    steps: VecDeque<DeviceCall>,
}

impl FencingSequence {
    /// Starts with the first method that is not in `failed`. `reboots` returns whether the agent of
    /// a device can reboot.
    #[must_use]
    pub(crate) fn new<'a>(
        methods: impl IntoIterator<Item = &'a [Device]>,
        failed: &[usize],
        reboots: impl Fn(&Device) -> bool,
    ) -> Self {
        let mut steps = Vec::new();
        for (method, devices) in methods.into_iter().enumerate() {
            let skipped = failed.contains(&method) || !devices.iter().any(stops);
            steps.push(if skipped { Vec::new() } else { plan(method, devices, &reboots) });
        }
        Self { methods: steps, method: 0, step: 0, back: None }
    }

    /// Lets each method begin with a status request to its wrong ports.
    fn verify(&mut self, methods: &[Method], is_wrong: impl Fn(&Device) -> bool) {
        let planned = self.methods.iter_mut().zip(methods).enumerate();
        for (method, (steps, Method { devices, .. })) in planned.filter(|(_, it)| !it.0.is_empty())
        {
            let wrong = devices.iter().enumerate().filter(|(_, it)| stops(it) && is_wrong(it));
            let request = |(device, _): (usize, &Device)| {
                let action = Some("status".to_owned());
                DeviceCall { method, device, action, decides: true, verifies: true }
            };
            steps.splice(0..0, wrong.map(request));
        }
    }

    /// Skips a method, before the first call.
    pub(crate) fn skip(&mut self, method: usize) {
        self.methods.get_mut(method).into_iter().for_each(Vec::clear);
    }

    /// Returns the current step.
    #[must_use]
    pub(crate) fn next(&self) -> Next {
        if let Some(back) = &self.back {
            let end = back.done.map_or(Next::Failed, Next::Done);
            return back.steps.front().cloned().map_or(end, Next::Ask);
        }
        for (number, steps) in self.methods.iter().enumerate().skip(self.method) {
            let at = if number == self.method { self.step } else { 0 };
            match steps.get(at) {
                Some(step) => return Next::Ask(step.clone()),
                None if at > 0 => return Next::Done(number),
                None => {}
            }
        }
        Next::Failed
    }

    /// The node has rejoined during the fencing: stop fencing it, and switch on again what was
    /// switched off. `busy` is whether the current call is still running. Repeated calls have no
    /// effect.
    pub(crate) fn spare(&mut self, busy: bool) {
        if self.back.is_some() {
            return;
        }
        let Next::Ask(current) = self.next() else { return };
        let steps = self.methods.get(current.method).map_or(&[][..], Vec::as_slice);
        let before = steps.iter().take_while(|step| **step != current);
        let done = before.chain(busy.then_some(&current));
        let off: Vec<usize> = done.filter(|step| is(step, "off")).map(|it| it.device).collect();
        // With configured actions, another `<device>` switches the same port on.
        let separate = |device| !steps.iter().any(|step| is(step, "off") && step.device == device);
        let restores = |step: &&DeviceCall| {
            off.contains(&step.device) || !off.is_empty() && separate(step.device)
        };
        let on = steps.iter().filter(|step| is(step, "on")).filter(restores);
        // The method has succeeded once all steps up to the last deciding one have.
        let decided = steps.iter().rposition(|step| step.decides).map_or(0, |at| at + 1);
        let at = steps.iter().position(|step| *step == current).unwrap_or(0);
        let complete = |steps: usize| (steps >= decided).then_some(current.method);
        let (done, last_of) = (complete(at), complete(at + 1).filter(|_| busy));
        self.back = Some(PowerRestore { busy, last_of, done, steps: on.cloned().collect() });
    }

    /// Whether [`FencingSequence::spare`] was called.
    #[must_use]
    pub(crate) const fn is_spared(&self) -> bool {
        self.back.is_some()
    }

    /// Records the result of the current call.
    pub(crate) fn answered(&mut self, worked: bool) {
        if let Some(back) = &mut self.back {
            if !std::mem::take(&mut back.busy) {
                back.steps.pop_front();
            } else if worked {
                back.done = back.done.or(back.last_of);
            }
            return;
        }
        let Next::Ask(step) = self.next() else { return };
        if worked || !step.decides {
            self.step = if step.method == self.method { self.step + 1 } else { 1 };
            self.method = step.method;
        } else {
            (self.method, self.step) = (step.method + 1, 0);
        }
    }
}

fn is(step: &DeviceCall, action: &str) -> bool {
    step.action.as_deref() == Some(action)
}

/// Whether a success proves that a part of the node was switched off.
fn stops(device: &Device) -> bool {
    power_off::can_power_off(&device.agent, device.action.as_deref())
}

fn plan(method: usize, devices: &[Device], reboots: &impl Fn(&Device) -> bool) -> Vec<DeviceCall> {
    let step = |device, action: Option<&str>, decides| DeviceCall {
        method,
        device,
        action: action.map(str::to_owned),
        decides,
        verifies: false,
    };
    let free = |device: &Device| matches!(device.action.as_deref(), None | Some("reboot"));
    if let [device] = devices {
        let action = match device.action.as_deref() {
            None | Some("reboot") if !reboots(device) => Some("off"),
            action => action,
        };
        return vec![step(0, action, true)];
    }
    let mut steps: Vec<DeviceCall> = Vec::new();
    let mut ordered: Vec<(usize, &Device)> = devices.iter().enumerate().collect();
    // Otherwise a machine with two power supplies would never be without power.
    ordered.sort_by_key(|(_, device)| power_off::switches_on(device.action.as_deref()));
    for (number, device) in ordered {
        let action = if free(device) { Some("off") } else { device.action.as_deref() };
        // The node is stopped when all power is off. A failure to switch it on again does not
        // matter.
        let decides = action != Some("on");
        steps.push(step(number, action, decides));
    }
    let back = devices.iter().enumerate().filter(|(_, device)| free(device) && reboots(device));
    steps.extend(back.map(|(number, _)| step(number, Some("on"), false)));
    steps
}

#[cfg(test)]
mod tests;
