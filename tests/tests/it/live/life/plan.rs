//! The steps of a life, a model of the state that they lead to, and the generator.
//!
//! The generator leaves out only histories that no cluster can survive: it never destroys the last
//! disk with the newest data, and never starts a quorum of hosts that all have an outdated
//! configuration.

use std::mem::discriminant;
use std::time::Duration;

use simulator::rng::Rng;

/// The number in the name of a host: `node1` is 1.
pub(super) type Host = usize;

/// Machines that can become nodes.
pub(super) const MACHINES: Host = 6;

/// The first virtual machine. The other nodes are on a power strip.
const FIRST_GUEST: Host = 2;

const MIN_NODES: usize = 2;
const MAX_NODES: usize = 4;

/// Steps that are drawn. Those that switch the remaining hosts on follow.
const DRAWN_STEPS: usize = 8;

const DEFAULT_TOKEN: Duration = Duration::from_secs(10);
pub(super) const LONG_TOKEN: Duration = Duration::from_secs(20);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// Changes files on this node, and pushes them.
    Edit(Host),
    /// Moves the service and the primary to this node.
    Move(Host),
    RotateKey,
    /// The guest moves to another hypervisor, and is silent for less than the token timeout.
    Migrate,
    Shutdown(Host),
    /// A power cut.
    Cut(Host),
    StopAll(Stop),
    /// Switches hosts on in this order: nodes, or a removed host.
    Start(Vec<Host>),
    Add(Host),
    Remove(Host, Removal),
    /// The second machine takes the place of the first one, which keeps its disk.
    Replace(Host, Host),
    /// A node is installed again, and replaces itself.
    Wipe(Host),
    /// Copies the disk of a running node.
    Snapshot(Host),
    /// Gives a host that is off the disk of its snapshot.
    Restore(Host),
    StopWitness,
    StartWitness,
    /// The witness loses its record.
    EmptyWitness,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Witness {
    Qnetd,
    /// `cluster-witness serve`.
    Server,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stop {
    /// `cluster stop --all`, and then a shutdown.
    Command,
    PowerCut,
}

/// The command that drops a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Removal {
    Remove,
    Apply,
    ConfigEdit,
    ConfigRestore,
}

#[derive(Clone, Debug)]
pub(super) struct Life {
    /// Number of nodes at the start.
    pub(super) nodes: usize,
    pub(super) token: Duration,
    pub(super) witness: Witness,
    pub(super) steps: Vec<Step>,
}

impl Life {
    pub(super) fn of(nodes: usize, steps: impl Into<Vec<Step>>) -> Self {
        Self { nodes, token: DEFAULT_TOKEN, witness: Witness::Qnetd, steps: steps.into() }
    }

    pub(super) fn draw(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let nodes = MIN_NODES + usize::try_from(seed % 3).expect("it is small");
        let token = if rng.once_in(4) { LONG_TOKEN } else { DEFAULT_TOKEN };
        let witness = if seed % 4 == 3 { Witness::Qnetd } else { Witness::Server };
        let (mut model, mut steps) = (Model::new(nodes, witness), Vec::new());
        loop {
            let next = match steps.len() {
                ..DRAWN_STEPS => Some(model.draw(&mut rng, steps.last())),
                DRAWN_STEPS.. => model.closing_step(),
            };
            let Some(step) = next else { return Self { nodes, token, witness, steps } };
            model.apply(&step);
            steps.push(step);
        }
    }

    /// Whether a drawn life can begin like this one: each choice has a probability above zero.
    pub(super) fn can_be_drawn(&self) -> bool {
        let mut model = Model::new(self.nodes, self.witness);
        let is_choice = |step: &Step| {
            let is_choice = model.choices().contains(step);
            model.apply(step);
            is_choice
        };
        (MIN_NODES..=MAX_NODES).contains(&self.nodes)
            && [DEFAULT_TOKEN, LONG_TOKEN].contains(&self.token)
            && self.steps.len() <= DRAWN_STEPS
            && self.steps.iter().all(is_choice)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Role {
    #[default]
    Blank,
    Node,
    /// Removed while it ran, so the command has erased its configuration.
    Erased,
    /// Removed, with a configuration in which it is a node.
    Removed,
}

/// A state of the nodes, keys and fence devices in the configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Era {
    number: u32,
    /// Counts the changes of the key. Only hosts with the same key form a ring.
    key: u32,
    nodes: usize,
}

#[derive(Clone, Copy, Debug, Default)]
struct Machine {
    role: Role,
    is_on: bool,
    era: Era,
    /// Whether its disk certainly has the newest data.
    is_complete: bool,
    /// The others have continued without it, and the witness knows that.
    is_left_behind: bool,
    snapshot: Option<Era>,
}

/// The state that the operator intends.
#[derive(Clone, Debug)]
pub(super) struct Model {
    /// Indexed by [`Host`]; the first one is unused.
    machines: [Machine; MACHINES + 1],
    era: Era,
    pub(super) guest: Option<Host>,
    pub(super) witness: Witness,
    pub(super) is_witness_on: bool,
}

impl Model {
    pub(super) fn new(nodes: usize, witness: Witness) -> Self {
        let era = Era { nodes, ..Era::default() };
        let mut machines = [Machine::default(); MACHINES + 1];
        let node =
            Machine { role: Role::Node, is_on: true, era, is_complete: true, ..Machine::default() };
        machines[1..=nodes].fill(node);
        Self { machines, era, guest: Some(FIRST_GUEST), witness, is_witness_on: true }
    }

    fn hosts(&self, wanted: impl Fn(&Machine) -> bool) -> Vec<Host> {
        (1..=MACHINES).filter(|host| wanted(&self.machines[*host])).collect()
    }

    pub(super) fn nodes(&self) -> Vec<Host> {
        self.hosts(|it| it.role == Role::Node)
    }

    /// The nodes that are on.
    pub(super) fn running(&self) -> Vec<Host> {
        self.hosts(|it| it.role == Role::Node && it.is_on)
    }

    /// The nodes that are off.
    pub(super) fn missing(&self) -> Vec<Host> {
        self.hosts(|it| it.role == Role::Node && !it.is_on)
    }

    /// The removed hosts that are on.
    pub(super) fn outsiders(&self) -> Vec<Host> {
        self.hosts(|it| matches!(it.role, Role::Erased | Role::Removed) && it.is_on)
    }

    /// Whether a host has missed a change of the nodes, the key or the fence devices.
    pub(super) fn is_outdated(&self, host: Host) -> bool {
        self.machines[host].era != self.era
    }

    pub(super) fn has_snapshot(&self, host: Host) -> bool {
        self.machines[host].snapshot.is_some()
    }

    pub(super) fn is_quorate(&self) -> bool {
        self.is_quorum(self.running().len())
    }

    /// Whether this many nodes and the witness have more than half of the votes.
    fn is_quorum(&self, nodes: usize) -> bool {
        2 * (nodes + usize::from(self.is_witness_on)) > self.nodes().len() + 1
    }

    /// Whether these hosts need the vote of a witness that must refuse them, if they start now.
    pub(super) fn needs_consent(&self, starting: &[Host]) -> bool {
        let mut nodes = self.nodes();
        nodes.retain(|it| self.machines[*it].is_on || starting.contains(it));
        self.witness == Witness::Server
            && self.is_quorum(nodes.len())
            && !self.is_quorum(nodes.len().saturating_sub(1))
            && nodes.iter().all(|it| self.machines[*it].is_left_behind)
    }

    pub(super) fn apply(&mut self, step: &Step) {
        match *step {
            Step::Edit(_)
            | Step::Move(_)
            | Step::RotateKey
            | Step::Migrate
            | Step::EmptyWitness => {}
            Step::StopWitness => self.is_witness_on = false,
            Step::StartWitness => self.is_witness_on = true,
            Step::Shutdown(host) | Step::Cut(host) => self.machines[host].is_on = false,
            Step::StopAll(_) => {
                self.nodes().into_iter().for_each(|it| self.machines[it].is_on = false);
            }
            Step::Start(ref hosts) => hosts.iter().for_each(|it| self.machines[*it].is_on = true),
            Step::Add(host) => {
                self.join(host);
                self.guest = self.guest.or(Some(host));
            }
            Step::Remove(host, _) => {
                let machine = &mut self.machines[host];
                machine.role = if machine.is_on { Role::Erased } else { Role::Removed };
                self.guest.take_if(|it| *it == host);
            }
            Step::Replace(old, new) => {
                self.machines[old].role = Role::Removed;
                self.join(new);
                self.guest = self.guest.map(|it| if it == old { new } else { it });
            }
            Step::Wipe(host) => self.join(host),
            Step::Snapshot(host) => self.machines[host].snapshot = Some(self.era),
            Step::Restore(host) => {
                let machine = &mut self.machines[host];
                machine.era = machine.snapshot.take().unwrap_or_default();
                machine.role = if machine.role == Role::Node { Role::Node } else { Role::Removed };
            }
        }
        if step.begins_era() {
            let has_new_key = matches!(step, Step::RotateKey | Step::Replace(..) | Step::Wipe(_))
                || matches!(*step, Step::Remove(host, _) if self.is_locked_out(host));
            let key = self.era.key + u32::from(has_new_key);
            self.era = Era { number: self.era.number + 1, key, nodes: self.nodes().len() };
        }
        if self.is_quorate() {
            let is_complete = self.missing().is_empty() || self.has_newest_data();
            for machine in self.machines.iter_mut().filter(|it| it.role == Role::Node) {
                machine.is_complete = machine.is_on && is_complete;
                if self.is_witness_on {
                    machine.is_left_behind = !machine.is_on;
                }
                machine.era = if machine.is_on { self.era } else { machine.era };
            }
        }
    }

    /// Whether the removal of a host changes the key: it is not erased, or a copy of it exists.
    fn is_locked_out(&self, host: Host) -> bool {
        !self.machines[host].is_on || self.has_snapshot(host)
    }

    fn join(&mut self, host: Host) {
        self.machines[host] = Machine { role: Role::Node, is_on: true, ..Machine::default() };
    }

    fn has_newest_data(&self) -> bool {
        self.running().iter().any(|it| self.machines[*it].is_complete)
    }

    /// All steps that are possible now.
    fn choices(&self) -> Vec<Step> {
        let (running, mut steps) = (self.running(), self.starts());
        steps.extend(running.iter().flat_map(|it| [Step::Shutdown(*it), Step::Cut(*it)]));
        steps.extend((!self.is_witness_on).then_some(Step::StartWitness));
        if !self.is_quorate() {
            return steps;
        }
        steps.push(Step::StopAll(Stop::PowerCut));
        steps.extend(running.iter().flat_map(|it| [Step::Edit(*it), Step::Move(*it)]));
        if self.hosts(|it| it.snapshot.is_some()).is_empty() {
            steps.extend(running.iter().copied().map(Step::Snapshot));
        }
        // Changes of the key and the nodes are complete only with the witness.
        if !self.is_witness_on {
            return steps;
        }
        if self.missing().is_empty() && self.witness == Witness::Server {
            steps.extend([Step::StopWitness, Step::EmptyWitness]);
        }
        if self.missing().is_empty() {
            steps.extend([Step::RotateKey, Step::StopAll(Stop::Command)]);
            steps.extend(self.guest.map(|_| Step::Migrate));
        }
        let erased = self.hosts(|it| it.role == Role::Erased && it.is_on && it.snapshot.is_some());
        steps.extend(erased.into_iter().map(Step::Shutdown));
        if self.has_newest_data() {
            steps.extend(self.changes_of_nodes());
        }
        steps
    }

    fn changes_of_nodes(&self) -> Vec<Step> {
        let (nodes, running, missing) = (self.nodes().len(), self.running(), self.missing());
        let blank = self.hosts(|it| it.role == Role::Blank).first().copied();
        let mut steps: Vec<Step> = missing.iter().copied().map(Step::Wipe).collect();
        steps.extend(missing.iter().filter_map(|old| Some(Step::Replace(*old, blank?))));
        let has_snapshot = self.hosts(|it| !it.is_on && it.snapshot.is_some());
        steps.extend(has_snapshot.into_iter().map(Step::Restore));
        // The new node counts before it has joined.
        if nodes < MAX_NODES && 2 * (running.len() + 1) > nodes + 2 {
            let erased = self.hosts(|it| it.role == Role::Erased && it.is_on);
            steps.extend(erased.into_iter().chain(blank).map(Step::Add));
        }
        if nodes > MIN_NODES {
            let ways =
                [Removal::Remove, Removal::Apply, Removal::ConfigEdit, Removal::ConfigRestore];
            steps.extend(missing.iter().flat_map(|it| ways.map(|way| Step::Remove(*it, way))));
            if self.is_quorum(running.len() - 1) {
                steps.extend(running.iter().map(|it| Step::Remove(*it, Removal::Remove)));
            }
        }
        steps
    }

    fn starts(&self) -> Vec<Step> {
        let mut orders = orders(&self.missing());
        orders.retain(|order| self.may_start(order));
        orders.extend(
            self.hosts(|it| it.role == Role::Removed && !it.is_on).iter().map(|it| vec![*it]),
        );
        orders.retain(|order| self.old_quorum(order).is_none());
        orders.into_iter().map(Step::Start).collect()
    }

    /// The hosts that would be a quorum with an old key if these start, such as a removed host and
    /// a node that was restored from a copy. None of them knows that the cluster has changed.
    fn old_quorum(&self, starting: &[Host]) -> Option<Vec<Host>> {
        let mut old = self.hosts(|it| matches!(it.role, Role::Node | Role::Removed));
        let era = |host: &Host| self.machines[*host].era;
        old.retain(|it| self.machines[*it].is_on || starting.contains(it));
        old.iter().map(era).filter(|it| it.key != self.era.key).find_map(
            |Era { key, nodes, .. }| {
                let ring: Vec<Host> = old.iter().copied().filter(|it| era(it).key == key).collect();
                (2 * ring.len() > nodes + 1).then_some(ring)
            },
        )
    }

    /// Outdated nodes start only if the others are a quorum, and if they cannot be one themselves.
    fn may_start(&self, order: &[Host]) -> bool {
        let outdated: Vec<&Host> = order.iter().filter(|it| self.is_outdated(**it)).collect();
        let current = self.running().len() + order.len() - outdated.len();
        match outdated[..] {
            [] => true,
            [host] if self.machines[*host].era.nodes > MIN_NODES => self.is_quorum(current),
            _ => self.is_quorate(),
        }
    }

    /// Draws the kind of step first, so that kinds with many variants are not preferred.
    fn draw(&self, rng: &mut Rng, last: Option<&Step>) -> Step {
        let choices = self.choices();
        let mut kinds: Vec<&Step> = Vec::new();
        for step in &choices {
            if kinds.iter().all(|it| discriminant(*it) != discriminant(step)) {
                let is_repeated = last.map(discriminant) == Some(discriminant(step));
                kinds.extend(vec![step; if is_repeated { 1 } else { self.weight(step) }]);
            }
        }
        let kind = discriminant(rng.pick(&kinds));
        let variants: Vec<&Step> = choices.iter().filter(|it| discriminant(*it) == kind).collect();
        // A snapshot is of use only if its host is switched off later.
        let copied = self.hosts(|it| it.snapshot.is_some());
        let stops: Vec<Step> =
            copied.iter().flat_map(|it| [Step::Shutdown(*it), Step::Cut(*it)]).collect();
        let preferred = variants.iter().find(|it| stops.contains(it)).filter(|_| !rng.once_in(4));
        preferred.copied().unwrap_or_else(|| rng.pick(&variants)).clone()
    }

    /// Most faults need a host that is away, and a change during its absence.
    fn weight(&self, step: &Step) -> usize {
        let is_complete = self.missing().is_empty();
        match step {
            Step::Move(_) | Step::RotateKey => 1,
            Step::Migrate | Step::Add(_) | Step::Wipe(_) => 2,
            Step::StopWitness | Step::EmptyWitness => 2,
            Step::StartWitness => 4,
            Step::Shutdown(_) | Step::Cut(_) if is_complete => 5,
            Step::Edit(_) | Step::Remove(..) if is_complete => 2,
            Step::Shutdown(_) | Step::Cut(_) => 2,
            Step::StopAll(_) | Step::Replace(..) | Step::Snapshot(_) => 3,
            Step::Edit(_) | Step::Remove(..) => 5,
            Step::Start(_) if self.is_quorate() => 3,
            Step::Start(_) => 12,
            Step::Restore(_) => 30,
        }
    }

    /// The next step of the end of a life, at which all nodes are on, and if possible all removed
    /// hosts.
    fn closing_step(&self) -> Option<Step> {
        if !self.is_witness_on {
            return Some(Step::StartWitness);
        }
        let (outdated, current): (Vec<Host>, Vec<Host>) =
            self.missing().into_iter().partition(|it| self.is_outdated(*it));
        let removed = self.hosts(|it| it.role == Role::Removed && !it.is_on);
        let may_start = |it: &Host| self.old_quorum(&[&outdated[..], &[*it]].concat()).is_none();
        let removed = removed.into_iter().filter(may_start).take(1).collect();
        if let Some(ring) = self.old_quorum(&outdated).filter(|_| current.is_empty()) {
            let outsider = self.outsiders().into_iter().find(|it| ring.contains(it));
            return Some(outsider.map_or_else(|| Step::Start(vec![outdated[0]]), Step::Shutdown));
        }
        [removed, current, outdated].into_iter().find(|it| !it.is_empty()).map(Step::Start)
    }
}

impl Step {
    fn begins_era(&self) -> bool {
        use Step::{Add, Migrate, Remove, Replace, RotateKey, Wipe};
        matches!(self, RotateKey | Migrate | Add(_) | Remove(..) | Replace(..) | Wipe(_))
    }
}

/// All orders of one or more of these hosts.
fn orders(hosts: &[Host]) -> Vec<Vec<Host>> {
    let beginning_with = |first: &Host| {
        let rest: Vec<Host> = hosts.iter().copied().filter(|it| it != first).collect();
        let tails = [Vec::new()].into_iter().chain(orders(&rest));
        tails.map(|tail| [vec![*first], tail].concat()).collect::<Vec<_>>()
    };
    hosts.iter().flat_map(beginning_with).collect()
}

#[test]
#[ignore = "root"]
fn thirty_lives_have_every_kind_of_step_and_end_with_all_nodes_on() {
    let mut all = String::new();
    for life in (0..30).map(Life::draw) {
        let mut model = Model::new(life.nodes, life.witness);
        for step in &life.steps {
            assert!(model.choices().contains(step), "{step:?} of {life:?}");
            model.apply(step);
        }
        assert!(model.missing().is_empty(), "{life:?}");
        all += &format!("{life:?}\n");
    }

    let kinds = "Edit( Move( RotateKey Migrate Shutdown( Cut( (Command) (PowerCut) Add( Remove) \
                 Apply) ConfigEdit) ConfigRestore) Replace( Wipe( Snapshot( Restore( \
                 StopWitness StartWitness EmptyWitness Qnetd";
    for kind in kinds.split(' ') {
        assert!(all.contains(kind), "no {kind}");
    }
}

#[test]
#[ignore = "root"]
fn no_life_starts_a_quorum_with_an_old_key() {
    for life in (0..2000).map(Life::draw) {
        let mut model = Model::new(life.nodes, life.witness);
        for step in &life.steps {
            if let Step::Start(hosts) = step {
                assert_eq!(model.old_quorum(hosts), None, "{life:?}");
            }
            model.apply(step);
        }
        assert!(model.missing().is_empty(), "{life:?}");
    }
}
