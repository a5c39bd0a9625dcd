//! A model of three hosts with systemd, Pacemaker, sbd, a witness and Proxmox VE. It panics when a
//! step would stop a service or reset a host, and it can be interrupted at any step.

use std::collections::BTreeSet;

use super::*;
use crate::cluster::adopt::pacemaker::is_on;
use crate::cluster::adopt::step::UNSET;

pub(super) const NODES: usize = 3;

const HA_SERVICES: [&str; 2] = ["pve-ha-crm.service", "pve-ha-lrm.service"];

/// The programs of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stack {
    /// With sbd, `dlm_controld` and a witness, and this value of `maintenance-mode`.
    Pacemaker(Option<&'static str>),
    Proxmox(Disarm),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    /// The command is killed.
    Kill,
    /// `ssh` no longer reaches this node. The step that was running there completes.
    Disconnect(usize),
    /// These nodes lose their power: a bit for each. The command runs on the first one.
    Power(u8),
    /// The step completes, and only its reply is lost.
    LostReply,
}

#[derive(Clone, Debug)]
struct Node {
    is_on: bool,
    selected: Engine,
    libraries: Engine,
    running: Option<Engine>,
    units: BTreeSet<String>,
    journal: Option<String>,
    upgrade_journal: Option<String>,
    /// Its permanent attribute in Pacemaker, and the copy of that in `/run`.
    standby: Option<String>,
    saved_standby: Option<String>,
    /// Version and `maintenance-mode` of its copy of Pacemaker's configuration.
    cib: (u32, Option<String>),
}

#[derive(Clone, Debug)]
pub(super) struct Model {
    stack: Stack,
    nodes: Vec<Node>,
    is_armed: bool,
    clock: Duration,
    /// The fault, and the number of steps before it.
    pub(super) fault: Option<(usize, Fault)>,
    unreachable: BTreeSet<usize>,
    /// `clusterd` does not start on the last node.
    pub(super) has_broken_node: bool,
    /// The witness does not vote for nodes with `clusterd`.
    pub(super) has_broken_witness: bool,
    /// Nodes whose stored quorum lists nodes that no longer exist.
    pub(super) outdated: BTreeSet<usize>,
    /// Number of nodes that the command inspects.
    pub(super) known: usize,
    /// Nodes on which another run holds the lock.
    pub(super) locked: BTreeSet<usize>,
    /// A step that fails on all nodes.
    pub(super) broken_step: Option<Step>,
    /// Ids that `crm_mon` lists as online, instead of the true ones.
    pub(super) listed: Option<Vec<usize>>,
    /// A rule disables the set of properties with `maintenance-mode`.
    pub(super) ignores_maintenance: bool,
    pub(super) configuration: &'static str,
    /// An action that Pacemaker plans for the end of the maintenance.
    pub(super) planned: Option<&'static str>,
    /// Actions from before the maintenance are still running.
    is_busy: bool,
    /// The value of `standby` that the administrator has set on all nodes.
    standby: Option<String>,
    /// The value that each start of Pacemaker sets.
    start_state: Option<&'static str>,
}

pub(super) fn name(index: usize) -> String {
    format!("node{index}")
}

impl Model {
    pub(super) fn new(stack: Stack, engine: Engine) -> Self {
        let maintenance = if let Stack::Pacemaker(value) = stack { value } else { None };
        let node = Node {
            is_on: true,
            selected: engine,
            libraries: engine,
            running: Some(engine),
            units: Self::units(stack),
            journal: None,
            upgrade_journal: None,
            standby: None,
            saved_standby: None,
            cib: (0, maintenance.map(str::to_owned)),
        };
        Self {
            stack,
            nodes: vec![node; NODES],
            is_armed: true,
            clock: Duration::ZERO,
            fault: None,
            unreachable: BTreeSet::new(),
            has_broken_node: false,
            has_broken_witness: false,
            outdated: BTreeSet::new(),
            known: NODES,
            locked: BTreeSet::new(),
            broken_step: None,
            listed: None,
            ignores_maintenance: false,
            configuration: "",
            planned: None,
            is_busy: false,
            standby: None,
            start_state: None,
        }
    }

    /// Sets the attribute `standby` of all nodes, and the value that a start gives it.
    pub(super) fn with_start_state(mut self, standby: Option<&str>, start: &'static str) -> Self {
        (self.standby, self.start_state) = (standby.map(str::to_owned), Some(start));
        self.nodes.iter_mut().for_each(|node| node.standby.clone_from(&self.standby));
        self
    }

    /// Whether the engines and their users run on all nodes.
    pub(super) fn runs_everything(&self) -> bool {
        self.nodes.iter().all(|it| it.running.is_some() && it.units == Self::units(self.stack))
    }

    pub(super) fn maintenance(&self, index: usize) -> Option<&str> {
        self.nodes[index].cib.1.as_deref()
    }

    /// Changes `maintenance-mode` as the administrator does. That value is expected from now on.
    pub(super) fn set_maintenance(&mut self, value: Option<&'static str>) {
        let version = self.nodes.iter().map(|node| node.cib.0).max().unwrap() + 1;
        self.nodes.iter_mut().for_each(|node| node.cib = (version, value.map(str::to_owned)));
        self.stack = Stack::Pacemaker(value);
    }

    /// Stops the engine of a node and its users. The host still answers.
    pub(super) fn stop_node(&mut self, index: usize) {
        (self.nodes[index].running, self.nodes[index].units) = (None, BTreeSet::new());
    }

    pub(super) fn upgrade_journal(&mut self, index: usize) -> &mut Option<String> {
        &mut self.nodes[index].upgrade_journal
    }

    /// The output of `crm_mon` on a node.
    fn status(&self, index: usize) -> String {
        let is_on = self.maintenance(index).is_some_and(is_on) && !self.ignores_maintenance;
        let signs = r#"online="true" pending="false" type="member""#;
        let ids = self.listed.clone().unwrap_or_else(|| self.online(index));
        let mut lines =
            Vec::from_iter(ids.iter().map(|id| format!(r#"<node name="n" id="{id}" {signs}/>"#)));
        lines.push(format!(r#"<cluster_options maintenance-mode="{is_on}"/>"#));
        lines.join("\n")
    }

    /// The output of `crm_simulate` on a node.
    fn simulation(&self, index: usize) -> String {
        let planned = self.planned.filter(|_| self.maintenance(index).is_some_and(is_on));
        format!("Transition Summary:{}", planned.map(|it| format!("\n* {it}")).unwrap_or_default())
    }

    fn units(stack: Stack) -> BTreeSet<String> {
        let units = match stack {
            Stack::Pacemaker(_) => [PACEMAKER, QDEVICE, "dlm.service"],
            Stack::Proxmox(_) => [PMXCFS, HA_SERVICES[0], HA_SERVICES[1]],
        };
        units.map(str::to_owned).into()
    }

    /// The engine that all nodes run, if everything else is as before the first run.
    pub(super) fn settled_engine(&self) -> Option<Engine> {
        let engine = self.nodes[0].running?;
        let expected = &Self::new(self.stack, engine).nodes[0];
        let state = |it: &Node| (it.selected, it.libraries, it.running, it.units.clone());
        let is_settled = |it: &Node| state(it) == state(expected) && it.cib.1 == expected.cib.1;
        (self.is_armed && self.nodes.iter().all(is_settled)).then_some(engine)
    }

    pub(super) fn has_journal(&self) -> bool {
        self.nodes.iter().any(|node| node.journal.is_some() || node.upgrade_journal.is_some())
    }

    /// Ends the fault. Hosts without power boot, and start the cluster if it `is_enabled`.
    pub(super) fn repair(&mut self, is_enabled: bool) {
        // Outside of a switch, starting the cluster is up to the administrator.
        let has_journal = |it: &Node| it.journal.is_some() || it.upgrade_journal.is_some();
        let is_enabled = is_enabled || !self.nodes.iter().all(has_journal);
        (self.fault, self.unreachable, self.is_busy) = (None, BTreeSet::new(), false);
        for node in self.nodes.iter_mut().filter(|node| !node.is_on) {
            node.is_on = true;
            if is_enabled || matches!(self.stack, Stack::Proxmox(_)) {
                (node.running, node.units) = (Some(node.selected), Self::units(self.stack));
            }
        }
        self.share_cib();
    }

    fn members(&self, index: usize) -> Vec<usize> {
        let engine = self.nodes[index].running;
        (0..NODES).filter(|it| engine.is_some() && self.nodes[*it].running == engine).collect()
    }

    /// The nodes whose Pacemaker is connected to that of a node.
    fn online(&self, index: usize) -> Vec<usize> {
        let works = |it: &usize| {
            let node = &self.nodes[*it];
            node.units.contains(PACEMAKER) && node.running == Some(node.libraries)
        };
        self.members(index).into_iter().filter(|it| works(it) && works(&index)).collect()
    }

    fn share_cib(&mut self) {
        for index in 0..NODES {
            let newest = self.online(index).into_iter().map(|it| self.nodes[it].cib.clone()).max();
            if let Some(newest) = newest {
                self.nodes[index].cib = newest;
            }
        }
    }

    /// The witness has the votes of all nodes but one, and gives them only to a majority.
    fn votes(&self, index: usize) -> u32 {
        let (node, members) = (&self.nodes[index], self.members(index).len());
        let is_refused = self.has_broken_witness && node.running == Some(Engine::Clusterd);
        let has_witness = node.units.contains(QDEVICE) && members > 1 && !is_refused;
        u32::try_from(members + if has_witness { NODES - 1 } else { 0 }).unwrap()
    }

    fn is_quorate(&self, index: usize) -> bool {
        let needed = if matches!(self.stack, Stack::Pacemaker(_)) { 3 } else { 2 };
        let obeys_records = self.nodes[index].running == Some(Engine::Clusterd);
        self.votes(index) >= needed && (!obeys_records || self.outdated.is_empty())
    }

    /// Whether a watchdog resets a node that loses its quorum.
    fn has_watchdog(&self, index: usize) -> bool {
        let units = &self.nodes[index].units;
        !self.online(index).is_empty() || self.is_armed && units.contains(HA_SERVICES[1])
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "`access_files` has the other steps")]
    fn apply(&mut self, index: usize, step: &Step) -> Result<String, String> {
        let (online, is_quorate) = (self.online(index), self.is_quorate(index));
        let powered = self.nodes.iter().filter(|node| node.is_on).count();
        let is_broken = self.has_broken_node && index == NODES - 1;
        let keeps_standby = self.nodes.iter().all(|node| node.standby == self.standby);
        let (is_locked, has_start_state) =
            (self.locked.contains(&index), self.start_state.is_some());
        let node = &mut self.nodes[index];
        match step {
            Step::QueryMaintenance
            | Step::SetMaintenance(_)
            | Step::Settle
            | Step::QueryPacemaker
            | Step::QueryNodeId
            | Step::QueryCib
            | Step::SaveStandby
            | Step::SetStandby(_)
                if online.is_empty() =>
            {
                return Err("Pacemaker does not answer".to_owned());
            }
            Step::DisarmProxmox | Step::ArmProxmox if !is_quorate => return Err("no quorum".into()),
            Step::QueryRunLock if is_locked => return Ok("locked".to_owned()),
            Step::QueryOverwrittenStandby if !has_start_state => {}
            Step::EraseState => {
                assert_eq!(node.running, Some(Engine::Corosync), "the state is in use");
                self.outdated.remove(&index);
            }
            Step::QueryMaintenance => return Ok(node.cib.1.clone().unwrap_or(UNSET.to_owned())),
            Step::SetMaintenance(value) => {
                let ends = node.cib.1.as_deref().is_some_and(is_on) && *value != node.cib.1;
                assert!(!ends || online.len() == powered, "Pacemaker recovers running services");
                assert!(!ends || keeps_standby, "services move");
                node.cib = (node.cib.0 + 1, value.clone());
                self.is_busy = true;
            }
            Step::Settle => self.is_busy = false,
            Step::QueryPacemaker => return Ok(self.status(index)),
            Step::QueryNodeId => return Ok(index.to_string()),
            Step::QueryCib => return Ok(self.configuration.to_owned()),
            Step::Simulate(_) => return Ok(self.simulation(index)),
            Step::QueryProxmox if self.stack == Stack::Proxmox(Disarm::ByStop) => {}
            Step::QueryProxmox if self.is_armed => return Ok("fencing armed".to_owned()),
            Step::QueryProxmox => return Ok("fencing disarmed".to_owned()),
            Step::DisarmProxmox | Step::ArmProxmox => self.is_armed = *step == Step::ArmProxmox,
            Step::Stop(units) => stop(node, units, !online.is_empty()),
            Step::Start(units) => return start(node, units, is_broken),
            Step::Restart(unit) => return start(node, std::slice::from_ref(unit), is_broken),
            Step::Select(engine) => {
                assert_eq!(node.running, None, "the node would switch alone");
                (node.selected, node.libraries) = (*engine, *engine);
            }
            _ => return Ok(access_files(node, step)),
        }
        Ok(String::new())
    }

    fn is_reachable(&self, index: usize) -> bool {
        let has_keys =
            self.nodes[index].units.contains(PMXCFS) || matches!(self.stack, Stack::Pacemaker(_));
        !self.unreachable.contains(&index) && has_keys
    }

    /// Counts a step, and causes the fault when it is due.
    fn count(&mut self, index: usize, step: &Step) {
        let fault = match &mut self.fault {
            Some((0, fault)) => *fault,
            Some((steps, _)) => return *steps -= 1,
            None => return,
        };
        self.fault = None;
        match fault {
            Fault::LostReply => {}
            Fault::Kill => self.unreachable.extend(0..NODES),
            Fault::Disconnect(lost) => {
                if lost == index {
                    let _ = self.apply(index, step);
                }
                self.unreachable.insert(lost);
            }
            Fault::Power(lost) => {
                for lost in (0..NODES).filter(|it| lost & 1 << it != 0) {
                    let node = &mut self.nodes[lost];
                    // The selection consists of several files.
                    if let (Step::Select(engine), true) = (step, lost == index) {
                        node.libraries = *engine;
                    }
                    (node.is_on, node.running, node.units) = (false, None, BTreeSet::new());
                    node.saved_standby = None;
                    self.unreachable.extend(if lost == 0 { 0..NODES } else { lost..lost + 1 });
                }
            }
        }
        self.share_cib();
    }

    fn step(&mut self, index: usize, step: &Step) -> Result<String, String> {
        let loses_reply = self.fault == Some((0, Fault::LostReply));
        self.count(index, step);
        if !self.is_reachable(index) {
            return Err("ssh failed".to_owned());
        }
        if self.broken_step.as_ref() == Some(step) {
            return Err("the step is broken".to_owned());
        }
        let stops = matches!(step, Step::Stop(units) if units.iter().any(|it| it == PACEMAKER));
        assert!(!stops || !self.is_busy, "Pacemaker stops in the middle of an action");
        assert!(!stops || !self.ignores_maintenance, "services stop");
        let had_pacemaker = self.nodes[index].units.contains(PACEMAKER);
        let was_quorate: Vec<bool> = (0..NODES).map(|it| self.is_quorate(it)).collect();
        let result = self.apply(index, step);
        let node = &mut self.nodes[index];
        if let Some(value) = self.start_state
            && !had_pacemaker
            && node.units.contains(PACEMAKER)
        {
            node.standby = Some(value.to_owned());
        }
        self.share_cib();
        for (index, was_quorate) in was_quorate.into_iter().enumerate() {
            let is_reset = was_quorate && !self.is_quorate(index) && self.has_watchdog(index);
            assert!(!is_reset, "{step:?} resets node {index}");
        }
        if loses_reply { Err("the connection was lost".to_owned()) } else { result }
    }
}

/// Runs a step that only concerns the journals and attributes of a node. It has no transient ones.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other steps have no effect or output")]
fn access_files(node: &mut Node, step: &Step) -> String {
    match step {
        Step::WriteJournal(journal) => {
            let is_upgrade = journal.restarts.is_some();
            let file = if is_upgrade { &mut node.upgrade_journal } else { &mut node.journal };
            *file = String::from_utf8(step.input()).ok();
        }
        Step::RemoveJournal => {
            (node.journal, node.upgrade_journal, node.saved_standby) = (None, None, None);
        }
        Step::RemoveUpgradeJournal => node.upgrade_journal = None,
        Step::RemoveCopies => node.saved_standby = None,
        Step::QueryUpgradeJournal => return node.upgrade_journal.clone().unwrap_or_default(),
        Step::SaveStandby => {
            node.saved_standby.get_or_insert(node.standby.clone().unwrap_or(UNSET.to_owned()));
        }
        Step::QueryOverwrittenStandby => return node.saved_standby.clone().unwrap_or_default(),
        Step::SetStandby(value) => node.standby.clone_from(value),
        _ => {}
    }
    String::new()
}

/// Stops units, and those that require them.
fn stop(node: &mut Node, units: &[String], is_online: bool) {
    let stops = |unit: &str| units.iter().any(|it| it == unit);
    let is_managing = is_online && !node.cib.1.as_deref().is_some_and(is_on);
    assert!(!is_managing || !stops(PACEMAKER) && !stops(COROSYNC), "services stop");
    node.units.retain(|unit| !stops(unit));
    if stops(COROSYNC) {
        node.running = None;
        node.units.retain(|unit| unit.starts_with("pve-"));
    }
}

/// Starts units, and the engine that they require.
fn start(node: &mut Node, units: &[String], is_broken: bool) -> Result<String, String> {
    if node.running.is_none() && is_broken && node.selected == Engine::Clusterd {
        return Err("clusterd does not start".to_owned());
    }
    node.running.get_or_insert(node.selected);
    node.units.extend(units.iter().filter(|unit| *unit != COROSYNC).cloned());
    Ok(String::new())
}

impl Hosts for Model {
    fn run(&mut self, steps: &[(String, Step)]) -> Vec<Result<String, String>> {
        let index = |node: &String| (0..NODES).find(|it| name(*it) == *node).unwrap();
        steps.iter().map(|(node, step)| self.step(index(node), step)).collect()
    }

    fn inspect(&mut self) -> (Reports, Vec<Failure>) {
        self.count(0, &Step::AwaitIdle);
        let report = |index: usize| {
            let node = &self.nodes[index];
            let users = node.units.iter().filter(|unit| !HA_SERVICES.contains(&unit.as_str()));
            let report = EngineReport {
                running: node.running.map(|engine| engine.name().to_owned()),
                conf: Some(String::new()),
                members: u32::try_from(self.members(index).len()).unwrap(),
                quorate: self.is_quorate(index),
                votes: self.votes(index),
                proxmox_ha: node.units.contains(HA_SERVICES[0]),
                users: users.cloned().collect(),
                journal: node.journal.clone(),
                wrong_libraries: node.running.is_some_and(|engine| engine != node.libraries),
                ..EngineReport::default()
            };
            (name(index), report)
        };
        let (reached, lost): (Vec<_>, Vec<_>) =
            (0..self.known).partition(|it| self.is_reachable(*it));
        (reached.into_iter().map(report).collect(), lost.into_iter().map(name).collect())
    }

    fn pause(&mut self) -> Duration {
        self.clock += Duration::from_secs(50);
        self.clock
    }

    fn print(&mut self, _: &str) {}

    fn warn(&mut self, _: &str) {}
}
