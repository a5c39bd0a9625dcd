//! The nodes, their disks and the witness of a search, and all that can happen to them.

use std::collections::BTreeSet;
use std::vec;
use std::vec::Vec;

use super::super::round::Round;
use super::super::{
    Answer, Claim, Copies, Disk, Evidence, Inputs, List, Loaded, Node, Nodes, Swap, Why,
};
use super::check::{FOREIGN, History, KEY, Violation, value};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    OldRelease,
    Founded,
    /// The tie rule also names a list.
    Listed,
    /// As `Listed`, and node 2 has paused with its own claim to create a list.
    Raced,
}

/// What may happen to the disk of a host.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    /// It is wiped or restored.
    Wipe,
    /// It is restored to its state before its last record.
    Backup,
    Damage,
    /// It comes from a cluster with this name, in which this host was the only node.
    Foreign,
}

/// How often each event may still happen.
#[derive(Clone, Copy, Hash)]
pub(super) struct Budget {
    pub(super) rings: u8,
    pub(super) swaps: u8,
    pub(super) wipes: u8,
    pub(super) consents: u8,
    /// Losses of the list.
    pub(super) lists: u8,
    pub(super) pauses: u8,
    /// Watchdogs that expire or are stopped.
    pub(super) watchdogs: u8,
}

#[derive(Clone, Copy)]
pub(super) struct Bounds {
    pub(super) size: u32,
    pub(super) start: Start,
    /// The values that these inputs may have on each ring.
    pub(super) witness: &'static [bool],
    pub(super) needs_most: &'static [bool],
    /// All rings but the last one have the nodes 1 and 2, or 3 and 4.
    pub(super) is_halved: bool,
    pub(super) harm: Harm,
    pub(super) budget: Budget,
}

/// Hosts are named by their index, and sets of them by a bit mask.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Ring {
        mask: u32,
        has_witness: bool,
        needs_most: bool,
        leaver: Option<usize>,
    },
    /// The ring of this host delivers its messages, and writes.
    Run(usize),
    Fence(usize),
    Expire(usize),
    Disarm(usize),
    Wipe(usize),
    Restore(usize),
    Upgrade(usize),
    /// The witness decides the claim of this host.
    Claim(usize),
    /// The host reads its claim, and sends it at any later time.
    Pause(usize),
    LoseList,
}

#[derive(Clone, Hash)]
struct Host {
    node: Node,
    /// The hosts that still are on its ring.
    ring: u32,
    /// It stores nothing more on this ring.
    is_stalled: bool,
    is_old: bool,
    seed: u64,
    /// The claim with which its client of the witness has paused.
    paused: Option<Claim>,
    /// Only with [`Harm::Backup`].
    backup: Option<Disk>,
}

#[derive(Clone, Hash)]
pub(super) struct State {
    hosts: Vec<Host>,
    list: Option<List>,
    /// The watchdogs that others take for expired.
    expired: BTreeSet<(u32, u64)>,
    budget: Budget,
    history: History,
    first_era: Option<u64>,
}

fn id(index: usize) -> u32 {
    u32::try_from(index + 1).unwrap()
}

fn indices(mask: u32) -> impl Iterator<Item = usize> + Clone {
    (0..4).filter(move |index| mask >> index & 1 == 1)
}

impl Host {
    fn new(index: usize) -> Self {
        let (node, seed) = (Node::new(id(index)), id(index).into());
        Self { node, ring: 0, is_stalled: false, is_old: true, seed, paused: None, backup: None }
    }

    fn boot(&mut self, loaded: Loaded, watchdog: Option<u64>) {
        let old = core::mem::replace(&mut self.node, Node::new(0));
        self.node = Node::new(old.me);
        self.node.start(self.seed, false);
        self.node.on_loaded(loaded);
        self.node.set_watchdog(watchdog);
        self.node.found(false, 0);
        self.node.current_in = old.current_in.filter(|_| bug!(CurrentSurvivesRestart));
        self.is_old = false;
    }

    fn reboot(&mut self, watchdog: Option<u64>) {
        let loaded = self.node.disk().cloned().map_or(Loaded::Damaged, Loaded::Intact);
        self.boot(loaded, watchdog);
    }

    /// The disk of this host after it has founded a cluster alone, and has made a swap.
    fn foreign_disk(&self) -> Disk {
        let (me, mut node) = (self.node.me, Node::new(self.node.me));
        node.start(self.seed + 100, false);
        node.on_loaded(Loaded::Blank);
        node.found(false, 0);
        node.on_ring([me].into());
        node.set_inputs(inputs_of(&[me].into(), false, false));
        for is_last in [false, true] {
            while let Some(message) = node.poll_message() {
                node.on_message(me, message);
                node.poll_write().into_iter().for_each(|_| node.on_written());
            }
            if !is_last {
                let value = Some(vec![FOREIGN].into());
                node.swap(0, Swap { key: KEY.into(), expected: None, value }, 0);
            }
        }
        let disk = node.disk().cloned().unwrap();
        assert_eq!(disk.record().map(value), Some(vec![FOREIGN]));
        disk
    }

    fn disk(&self) -> Disk {
        self.node.disk().cloned().unwrap_or_default()
    }

    fn round(&self) -> Option<&Round> {
        self.node.ring.round.as_ref()
    }

    fn has_record_to_write(&self) -> bool {
        let newest = self.round().and_then(Round::log).map(|log| log.newest.stamp());
        let stored = self.node.disk().and_then(Disk::record).map(super::super::Record::stamp);
        !self.is_stalled && self.node.disk().is_some() && newest.is_some() && newest != stored
    }
}

impl State {
    pub(super) fn new(bounds: &Bounds) -> Self {
        let all = (1 << bounds.size) - 1;
        let mut state = Self {
            hosts: indices(all).map(Host::new).collect(),
            list: None,
            expired: BTreeSet::new(),
            budget: bounds.budget,
            history: History::default(),
            first_era: None,
        };
        if bounds.start == Start::OldRelease {
            return state;
        }
        for host in &mut state.hosts {
            host.boot(Loaded::Blank, (bounds.budget.watchdogs > 0).then_some(100));
        }
        let (has_witness, needs_most) = (bounds.witness[0], bounds.needs_most[0]);
        state.form(all, &inputs(bounds, has_witness, needs_most), None);
        let mut claims = 2 * usize::from(has_witness);
        loop {
            state.deliver(all).unwrap();
            if state.writers(all) != 0 {
                state.store(all).unwrap();
            } else if claims > 0 {
                claims -= 1;
                if bounds.start == Start::Raced && claims == 1 {
                    state.hosts[1].paused = state.hosts[1].node.view().claim;
                }
                state.claim(0);
            } else {
                break;
            }
        }
        assert_eq!(state.hosts[0].node.view().waiting, None);
        state.first_era = state.hosts[0].node.current_in;
        for host in state.hosts.iter_mut().filter(|_| bounds.harm == Harm::Backup) {
            host.backup = Some(host.disk());
        }
        state.tidy()
    }

    pub(super) fn steps(&self, bounds: &Bounds) -> Vec<Step> {
        let mut steps = Vec::new();
        let Budget { wipes, lists, pauses, watchdogs, .. } = self.budget;
        let views: Vec<_> = self.hosts.iter().map(|it| it.node.view()).collect();
        let may_restore = bounds.start != Start::OldRelease && bounds.harm == Harm::Wipe;
        let is_idle = self.budget.rings == 0 && self.hosts.iter().all(|it| it.ring == 0);
        for (index, host) in self.hosts.iter().enumerate().filter(|_| !is_idle) {
            let is_asked = views.iter().any(|it| it.proofs.contains_key(&id(index)));
            let is_armed = watchdogs > 0 && host.node.stance.watchdog.is_some();
            // A client of the witness continues when its last answer was delivered.
            let has_claim = views[index].claim.is_some() && host.node.ring.queue.is_empty();
            // Two eras that are both current replace each other's list without end.
            let lost = host.round().and_then(Round::log).map_or(0, |log| log.lost_lists);
            let has_claim = has_claim && lost <= bounds.budget.lists.into();
            let possible = [
                (Step::Run(index), indices(host.ring).next() == Some(index)),
                (Step::Fence(index), is_asked && bounds.budget.watchdogs == 0),
                (Step::Expire(index), is_armed),
                (Step::Disarm(index), is_armed && bounds.size == 2),
                (Step::Wipe(index), wipes > 0 && !host.is_old),
                (Step::Restore(index), wipes > 0 && may_restore),
                (Step::Upgrade(index), host.is_old),
                (Step::Claim(index), has_claim || host.paused.is_some()),
                (Step::Pause(index), has_claim && pauses > 0),
            ];
            steps.extend(possible.into_iter().filter(|it| it.1).map(|it| it.0));
        }
        steps.extend((lists > 0 && self.list.is_some()).then_some(Step::LoseList));
        steps.extend(self.rings(bounds));
        steps
    }

    fn rings(&self, bounds: &Bounds) -> Vec<Step> {
        let mut steps = Vec::new();
        let is_allowed = |mask: &u32| match self.budget.rings {
            0 => false,
            1 => true,
            _ => !bounds.is_halved || matches!(mask, 0b11 | 0b1100),
        };
        for mask in (1..1 << bounds.size).filter(is_allowed) {
            let may_leave = mask.count_ones() == 2 && bounds.needs_most == [false];
            let leavers = indices(mask).map(Some).filter(|_| may_leave).chain([None]);
            for leaver in leavers {
                for &has_witness in bounds.witness {
                    let ring = |&needs_most| Step::Ring { mask, has_witness, needs_most, leaver };
                    steps.extend(bounds.needs_most.iter().map(ring));
                }
            }
        }
        steps
    }

    /// All states that a step can lead to.
    pub(super) fn take(mut self, step: Step, bounds: &Bounds) -> Result<Vec<Self>, Violation> {
        match step {
            Step::Ring { mask, has_witness, needs_most, leaver } => {
                self.budget.rings -= 1;
                self.form(mask, &inputs(bounds, has_witness, needs_most), leaver);
                self.deliver(mask)?;
                self.check_progress(mask, bounds)?;
                self.check_fork(mask)?;
                return self.run(mask);
            }
            Step::Run(index) => {
                let mask = self.hosts[index].ring;
                return self.run(mask);
            }
            Step::Fence(index) => self.fence(index),
            Step::Expire(index) | Step::Disarm(index) => self.end_watchdog(index, step),
            Step::Wipe(index) | Step::Restore(index) => self.replace_disk(index, step, bounds),
            Step::Upgrade(index) => {
                self.leave_ring(index);
                self.hosts[index].boot(Loaded::Blank, None);
            }
            Step::Claim(index) => self.claim(index),
            Step::Pause(index) => {
                self.budget.pauses -= 1;
                self.hosts[index].paused = self.hosts[index].node.view().claim;
            }
            Step::LoseList => (self.list, self.budget.lists) = (None, self.budget.lists - 1),
        }
        Ok(vec![self])
    }

    fn check_progress(&self, mask: u32, bounds: &Bounds) -> Result<(), Violation> {
        let has_diverged = |it: usize| self.hosts[it].node.view().waiting == Some(Why::Diverged);
        let is_founded = bounds.start != Start::OldRelease;
        let holders = indices(mask).filter(|it| self.hosts[*it].disk().record().is_some());
        if bounds.harm == Harm::Foreign && is_founded && holders.count() > 1 {
            return if indices(mask).any(has_diverged) { Err(Violation::Foreign) } else { Ok(()) };
        }
        let is_whole = mask.count_ones() == bounds.size
            && self.budget.wipes == bounds.budget.wipes
            && self.hosts.iter().all(|it| !it.is_old)
            && !self.history.may_diverge(self.first_era);
        let waits = self.hosts[0].round().and_then(Round::log).is_none();
        let has_one_history = is_founded && !self.history.may_diverge(self.first_era);
        if is_whole && waits {
            Err(Violation::Stuck)
        } else if has_one_history && indices(mask).any(has_diverged) && bounds.harm != Harm::Foreign
        {
            Err(Violation::SecondConsent)
        } else {
            Ok(())
        }
    }

    /// Notes the copies that wait beside another era of their cluster, and requires that earlier
    /// ones still wait.
    fn check_fork(&mut self, mask: u32) -> Result<(), Violation> {
        let era = |index: usize| Some(self.hosts[index].disk().record()?.era.clone());
        for (index, own) in indices(mask).filter_map(|it| Some((it, era(it)?))) {
            let (host, mut others) = (&self.hosts[index], indices(mask).filter_map(era));
            let has_rival = others.any(|it| it.origin == own.origin && it.id != own.id);
            let (copy, has_diverged) = (host.disk().copy, host.node.view().has_diverged);
            if has_rival && has_diverged {
                self.history.forked.insert((copy, own.id));
            } else if !has_rival && !has_diverged && self.history.forked.contains(&(copy, own.id)) {
                return Err(Violation::ForgottenRival);
            }
        }
        Ok(())
    }

    fn leave_ring(&mut self, index: usize) {
        self.hosts.iter_mut().for_each(|host| host.ring &= !(1 << index));
        let host = &mut self.hosts[index];
        (host.ring, host.is_stalled, host.node.committed) = (0, false, None);
        host.node.on_ring(Nodes::new());
        host.node.set_inputs(Inputs::default());
        while host.node.poll_reply().is_some() {}
    }

    fn form(&mut self, mask: u32, inputs: &Inputs, leaver: Option<usize>) {
        indices(mask).for_each(|index| self.leave_ring(index));
        for index in indices(mask) {
            let host = &mut self.hosts[index];
            host.ring = mask;
            host.node.on_ring(indices(mask).map(id).collect());
            host.node.set_inputs(Inputs { is_leaving: leaver == Some(index), ..inputs.clone() });
        }
    }

    fn fence(&mut self, index: usize) {
        if !bug!(ProofLeavesDaemonRunning) {
            self.leave_ring(index);
            self.hosts[index].reboot(None);
        }
        for host in
            self.hosts.iter_mut().filter(|it| it.round().is_some_and(|it| it.contest().is_some()))
        {
            host.node.on_evidence(Evidence::Stopped(id(index)));
        }
    }

    fn end_watchdog(&mut self, index: usize, step: Step) {
        self.budget.watchdogs -= 1;
        let watchdog = self.hosts[index].node.stance.watchdog.unwrap();
        self.expired.insert((id(index), watchdog));
        if matches!(step, Step::Disarm(_)) {
            return self.hosts[index].node.set_watchdog(None);
        }
        self.leave_ring(index);
        self.hosts[index].reboot(Some(watchdog + 1));
    }

    fn replace_disk(&mut self, index: usize, step: Step, bounds: &Bounds) {
        self.budget.wipes -= 1;
        self.fence(index);
        let host = &mut self.hosts[index];
        host.seed += if bug!(WipedNodeKeepsId) { 0 } else { 10 };
        let loaded = match bounds.harm {
            Harm::Wipe if matches!(step, Step::Wipe(_)) => Loaded::Blank,
            Harm::Wipe => Loaded::Restored(Self::new(bounds).hosts[index].disk()),
            Harm::Backup => Loaded::Restored(host.backup.clone().unwrap()),
            Harm::Damage => Loaded::Damaged,
            Harm::Foreign => Loaded::Intact(host.foreign_disk()),
        };
        host.boot(loaded, None);
    }

    fn claim(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        let claim = host.paused.take().or_else(|| host.node.view().claim).unwrap();
        let written = claim.apply(self.list.as_ref());
        let answer = written.map_or_else(
            |answer| answer,
            |list| {
                self.list = Some(list);
                Answer::Granted
            },
        );
        host.node.on_evidence(Evidence::Witness(claim, answer));
    }

    /// Delivers messages and stores promises, until only writes of records are left.
    fn deliver(&mut self, mask: u32) -> Result<(), Violation> {
        let mut is_busy = true;
        while core::mem::take(&mut is_busy) {
            for from in indices(mask) {
                while let Some(message) = self.hosts[from].node.poll_message() {
                    is_busy = true;
                    for to in indices(mask) {
                        self.hosts[to].node.on_message(id(from), message.clone());
                    }
                }
                let host = &mut self.hosts[from];
                let is_promise = !host.is_stalled && host.round().and_then(Round::log).is_none();
                if is_promise && host.node.poll_write().is_some() {
                    is_busy = true;
                    host.node.on_written();
                }
            }
        }
        for index in indices(mask) {
            while self.hosts[index].node.poll_reply().is_some() {}
            self.hosts[index]
                .node
                .committed
                .iter()
                .try_for_each(|it| self.history.on_commit(it))?;
        }
        Ok(())
    }

    fn writers(&self, mask: u32) -> u32 {
        indices(mask).filter(|it| self.hosts[*it].has_record_to_write()).map(|it| 1 << it).sum()
    }

    fn store(&mut self, mask: u32) -> Result<(), Violation> {
        for index in indices(mask) {
            let (old, node) = (self.hosts[index].disk(), &mut self.hosts[index].node);
            let new = node.poll_write().unwrap().disk;
            node.on_written();
            old.record()
                .zip(new.record())
                .map_or(Ok(()), |it| self.history.on_replaced(it.0, it.1))?;
            self.hosts[index].backup = self.hosts[index].backup.take().map(|_| old);
        }
        Ok(())
    }

    fn stall(&mut self, mask: u32) {
        indices(mask).for_each(|index| self.hosts[index].is_stalled = true);
    }

    /// Lets a ring run, with every choice of who stores which write, and of a swap or a consent.
    fn run(mut self, mask: u32) -> Result<Vec<Self>, Violation> {
        for index in indices(mask) {
            for &(node, watchdog) in &self.expired {
                self.hosts[index].node.on_evidence(Evidence::Expired { node, watchdog });
            }
        }
        let (mut open, mut ends) = (vec![self], Vec::new());
        while let Some(mut state) = open.pop() {
            state.deliver(mask)?;
            let writers = state.writers(mask);
            let is_last = state.budget.rings == 0;
            for storing in (1..=writers).filter(|it| it & !writers == 0) {
                if storing == writers || !is_last {
                    let mut next = state.clone();
                    next.stall(writers & !storing);
                    next.store(storing)?;
                    open.push(next);
                }
            }
            if writers == 0 {
                open.extend(state.requests(mask)?);
            }
            state.stall(writers);
            ends.extend((writers == 0 || !is_last).then(|| state.tidy()));
        }
        Ok(ends)
    }

    /// The states in which a client has sent a swap, or a consent.
    fn requests(&self, mask: u32) -> Result<Vec<Self>, Violation> {
        let (mut states, mut shown) = (Vec::new(), BTreeSet::new());
        for index in indices(mask).filter(|it| !self.hosts[*it].is_stalled) {
            let view = self.hosts[index].node.view();
            let swaps = view.waiting.is_none() && self.budget.swaps > 0;
            let consents = view.seen != 0 && self.budget.consents > 0;
            if !(swaps || consents) || !shown.insert(view.seen) {
                continue;
            }
            let mut next = self.clone();
            next.history.time += 1;
            let (time, node) = (next.history.time, &mut next.hosts[index].node);
            let mut history = view.record.as_deref().map(value).unwrap_or_default();
            if let Some(record) = view.record.filter(|_| swaps) {
                history.push(time);
                let expected = record.entries.get(KEY).map(|it| it.stamp);
                let swap = Swap { key: KEY.into(), expected, value: Some(history.into()) };
                node.swap(time.into(), swap, time.into());
                next.history.last_swap = Some((time, record.era.id));
                next.budget.swaps -= 1;
            } else {
                node.accept_loss(time.into(), view.seen, time.into());
                next.history.consents.insert(time.into(), history);
                next.history.given_up.insert(time.into(), self.absent_copies(mask));
                next.budget.consents -= 1;
                if view.waiting == Some(Why::Damaged) {
                    next.clone().check_repair(index, self)?;
                }
            }
            states.push(next);
        }
        Ok(states)
    }

    /// The copies outside of a ring that have stored a record.
    fn absent_copies(&self, mask: u32) -> Copies {
        let absent = indices(!mask).filter_map(|index| Some((id(index), self.hosts.get(index)?)));
        let disks = absent.map(|(node, host)| (node, host.disk()));
        disks.filter(|(_, it)| it.record.is_some()).map(|(node, it)| (node, it.copy)).collect()
    }

    /// Requires that the consent of a damaged host ends the wait that its ring had `before`.
    fn check_repair(mut self, index: usize, before: &Self) -> Result<(), Violation> {
        let mask = self.hosts[index].ring;
        self.deliver(mask)?;
        let waits = |state: &Self| state.hosts[index].round().and_then(Round::log).is_none();
        let is_stalled = indices(mask).any(|it| self.hosts[it].is_stalled);
        if waits(before) && waits(&self) && !is_stalled {
            return Err(Violation::SecondConsent);
        }
        Ok(())
    }

    /// Ends the rings on which nothing more can happen.
    fn tidy(mut self) -> Self {
        let is_active = |host: &Host| {
            let view = host.node.view();
            view.claim.is_some() || view.waiting == Some(Why::Proof)
        };
        let active: u32 =
            self.hosts.iter().filter(|it| is_active(it)).fold(0, |all, it| all | it.ring);
        let all = (1 << self.hosts.len()) - 1;
        indices(all & !active).for_each(|index| self.leave_ring(index));
        self
    }
}

fn inputs(bounds: &Bounds, has_witness: bool, needs_most: bool) -> Inputs {
    let mut inputs = inputs_of(&(1..=bounds.size).collect(), has_witness, needs_most);
    // Only a cluster without an id meets strangers, or comes from an old release.
    inputs.names.retain(|_, _| bounds.harm == Harm::Foreign || bounds.start == Start::OldRelease);
    inputs
}

fn inputs_of(nodes: &Nodes, has_witness: bool, needs_most: bool) -> Inputs {
    let (configured, voting) = (nodes.clone(), nodes.clone());
    let names = nodes.iter().map(|it| (*it, 0)).collect();
    let (is_member, is_quorate, is_leaving) = (true, true, false);
    Inputs { is_member, is_quorate, is_leaving, has_witness, needs_most, configured, voting, names }
}
