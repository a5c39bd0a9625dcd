//! The register on whole stacks: rounds on a real ring, disks that take time, and random faults.

use std::collections::BTreeSet;

use quorum::register::{Disk, Failure, Loaded, MAX_VALUE, Outcome, Stamp, Swap, View, Why};

use super::super::command::RegisterCommand;
use super::*;

/// Duration of a synced write.
const SYNC: Duration = Duration::from_millis(10);

/// A world whose nodes have a register.
struct Cluster {
    world: World,
    file: File,
    disks: BTreeMap<u32, Loaded>,
    /// The write in progress on each node, and its end.
    writing: BTreeMap<u32, (Disk, Instant)>,
    hung: BTreeSet<u32>,
    writes: usize,
}

impl Cluster {
    fn new(file: File) -> Self {
        let (disks, writing, hung) = Default::default();
        let mut cluster = Self { world: World::new(), file, disks, writing, hung, writes: 0 };
        cluster.all().into_iter().for_each(|id| cluster.start(id));
        cluster
    }

    fn founded(file: File) -> Self {
        let mut cluster = Self::new(file);
        cluster.ask(1, RegisterCommand::Found);
        cluster.await_current(&cluster.all());
        cluster
    }

    fn all(&self) -> Vec<u32> {
        (1..=self.file.nodes).collect()
    }

    fn running(&self) -> Vec<u32> {
        self.world.stacks.keys().map(|it| it.get()).collect()
    }

    fn start(&mut self, id: u32) {
        self.world.start(&[id], self.file);
        let World { now, boots, stacks, .. } = &mut self.world;
        let stack = stacks.get_mut(&node(id)).expect("started");
        stack.start_register(*now, *boots, false);
        stack.register_loaded(*now, self.disks.get(&id).cloned().unwrap_or(Loaded::Blank), false);
        self.world.drain(node(id));
    }

    fn kill(&mut self, id: u32) {
        self.world.kill(id);
        self.writing.remove(&id);
    }

    fn step(&mut self) {
        for id in self.running() {
            let now = self.world.now;
            let stack = self.world.stacks.get_mut(&node(id)).expect("running");
            let has_ended = |(_, end): &(Disk, Instant)| *end <= now && !self.hung.contains(&id);
            if self.writing.get(&id).is_some_and(has_ended) {
                let (disk, _) = self.writing.remove(&id).expect("in progress");
                let read = Disk::decode(&disk.encode()).expect("a node reads what it writes");
                self.disks.insert(id, Loaded::Intact(read));
                stack.register_written(now);
            }
            if let Some(write) = stack.take_register_write(now) {
                self.writes += 1;
                self.writing.insert(id, (write.disk, now + SYNC));
                self.world.network.schedule(now + SYNC, node(id), Input::Timeout);
            }
            self.world.drain(node(id));
        }
        self.world.step();
    }

    fn until(&mut self, what: &str, done: impl Fn(&Self) -> bool) {
        let end = self.world.now + Duration::from_secs(60);
        while !done(self) {
            let views = || Vec::from_iter(self.running().into_iter().map(|it| self.view(it)));
            assert!(self.world.now < end, "{what}: not within a minute: {:?}", views());
            self.step();
        }
    }

    fn pass(&mut self, span: Duration) {
        let end = self.world.now + span;
        self.until("time", |it| it.world.now >= end);
    }

    fn view(&self, id: u32) -> &View {
        &self.world.stacks[&node(id)].register().view
    }

    fn await_current(&mut self, ids: &[u32]) {
        let is_current = |it: &View| it.waiting.is_none() && it.side.keys().eq(ids);
        self.until("current", |cluster| ids.iter().all(|id| is_current(cluster.view(*id))));
    }

    fn await_why(&mut self, id: u32, why: Why) {
        self.until(&format!("{why:?}"), |it| it.view(id).waiting == Some(why));
    }

    fn ask(&mut self, id: u32, command: RegisterCommand) -> RequestId {
        let seconds = self.world.now.since(Instant::ORIGIN).as_secs().cast_signed();
        self.world.stacks.get_mut(&node(id)).expect("running").set_unix_time(seconds);
        self.world.ask(id, Command::Register(command))
    }

    fn outcome(&self, id: u32, request: RequestId) -> Option<Outcome> {
        let Reply::RegisterOutcome(outcome) = self.world.reply(id, request)? else { panic!() };
        Some(outcome.clone())
    }

    fn change(&mut self, id: u32, command: RegisterCommand) -> Outcome {
        let request = self.ask(id, command);
        self.until("reply", |it| it.outcome(id, request).is_some());
        self.outcome(id, request).expect("awaited")
    }

    /// The value of the key `log`, and its stamp.
    fn log(&self, id: u32) -> (Vec<u8>, Option<Stamp>) {
        let entry = self.view(id).record.as_ref().and_then(|it| it.entries.get("log"));
        (entry.map(|it| it.value.to_vec()).unwrap_or_default(), entry.map(|it| it.stamp))
    }

    fn appending(&self, id: u32, byte: u8) -> RegisterCommand {
        let (mut value, expected) = self.log(id);
        value.push(byte);
        RegisterCommand::Swap(Swap { key: "log".into(), expected, value: Some(value.into()) })
    }

    fn append(&mut self, id: u32, byte: u8) -> Outcome {
        self.change(id, self.appending(id, byte))
    }

    fn consent(&mut self, id: u32) -> Outcome {
        self.change(id, RegisterCommand::Consent(self.view(id).seen))
    }

    /// Switches a node off for another one, which learns of it.
    fn fence(&mut self, id: u32, victim: u32) {
        let ring = self.world.stacks[&node(id)].register().ring;
        self.kill(victim);
        self.ask(id, RegisterCommand::Stopped { node: victim, ring });
    }

    fn leave(&mut self, id: u32) {
        self.world.ask(id, Command::Stop);
        self.until("leave", |it| it.world.has_left(id));
        self.kill(id);
    }

    fn isolate(&mut self, id: u32) {
        self.world.network.partition(&[node(id)], self.all().into_iter().map(node));
    }
}

#[test]
fn an_unused_or_idle_register_writes_nothing() {
    let mut cluster = Cluster::new(THREE);
    cluster.await_why(1, Why::Unused);
    assert_eq!(cluster.append(1, 1), Err(Failure::Waiting));
    assert_eq!(cluster.writes, 0);
    cluster.ask(2, RegisterCommand::Found);
    cluster.await_current(&[1, 2, 3]);
    cluster.pass(Duration::from_secs(1));
    let writes = cluster.writes;
    cluster.pass(Duration::from_secs(30));
    assert_eq!(cluster.writes, writes);
}

#[test]
fn a_swap_takes_one_write_and_only_one_of_two_succeeds() {
    let mut cluster = Cluster::founded(THREE);
    cluster.pass(Duration::from_secs(1));
    let (began, writes) = (cluster.world.now, cluster.writes);
    let requests = [1, 2].map(|id| (id, cluster.ask(id, cluster.appending(id, 7))));
    cluster.until("replies", |it| requests.iter().all(|(id, of)| it.outcome(*id, *of).is_some()));
    assert!(cluster.world.now.since(began) < 2 * SYNC, "{:?}", cluster.world.now.since(began));
    assert_eq!(cluster.writes, writes + 3);
    let mut outcomes = requests.map(|(id, request)| cluster.outcome(id, request).expect("awaited"));
    outcomes.sort_by_key(Result::is_err);
    let [Ok(stamp), Err(Failure::Conflict(Some(entry)))] = outcomes else { panic!("{outcomes:?}") };
    assert_eq!(entry.stamp, stamp);
}

#[test]
fn a_full_record_refuses_more_and_reaches_a_new_node() {
    let mut cluster = Cluster::founded(THREE);
    let set = |key: usize, size| {
        let value = Some(vec![0; size].into());
        RegisterCommand::Swap(Swap { key: key.to_string(), expected: None, value })
    };
    assert_eq!(cluster.change(1, set(0, MAX_VALUE + 1)), Err(Failure::TooLarge));
    let refused = (0..).find_map(|key| Some((key, cluster.change(1, set(key, MAX_VALUE)).err()?)));
    assert_eq!(refused, Some((63, Failure::TooLarge)));
    cluster.kill(3);
    cluster.disks.remove(&3);
    cluster.await_current(&[1, 2]);
    cluster.start(3);
    cluster.await_current(&[1, 2, 3]);
    assert_eq!(cluster.view(3).record.as_ref().map(|it| it.entries.len()), Some(63));
}

#[test]
fn one_of_two_continues_after_a_proof_of_its_ring_and_then_starts_alone() {
    let mut cluster = Cluster::founded(TWO);
    let ring = cluster.world.stacks[&node(1)].register().ring;
    cluster.isolate(1);
    cluster.await_why(1, Why::Proof);
    cluster.ask(1, RegisterCommand::Stopped { node: 2, ring });
    cluster.pass(Duration::from_secs(5));
    assert_eq!(cluster.view(1).proofs, [(2, None)].into());
    cluster.fence(1, 2);
    cluster.await_current(&[1]);
    cluster.append(1, 1).expect("current");
    cluster.kill(1);
    cluster.start(2);
    cluster.await_why(2, Why::Voters);
    cluster.start(1);
    cluster.await_current(&[1]);
}

#[test]
fn one_of_two_continues_after_a_clean_stop_of_the_other() {
    let mut cluster = Cluster::founded(TWO);
    cluster.leave(1);
    cluster.await_current(&[2]);
}

#[test]
fn a_hung_disk_delays_a_stop_only_briefly() {
    let mut cluster = Cluster::founded(TWO);
    cluster.hung.insert(2);
    let began = cluster.world.now;
    cluster.leave(1);
    assert!(cluster.world.now.since(began) < Duration::from_secs(3));
}

#[test]
fn any_majority_starts_after_three_nodes_have_stopped_one_by_one() {
    let mut cluster = Cluster::founded(THREE);
    cluster.leave(1);
    cluster.await_current(&[2, 3]);
    cluster.append(2, 1).expect("current");
    cluster.leave(2);
    cluster.leave(3);
    cluster.start(1);
    cluster.start(3);
    cluster.await_current(&[1, 3]);
    assert_eq!(cluster.log(1).0, [1]);
}

#[test]
fn a_hung_disk_is_left_out_until_it_replies() {
    let mut cluster = Cluster::founded(THREE);
    cluster.hung.insert(1);
    cluster.append(2, 1).expect("a majority stores");
    cluster.await_why(1, Why::Disk);
    cluster.await_current(&[2, 3]);
    assert!(cluster.world.status(1).verdict.quorate);
    cluster.hung.clear();
    cluster.await_current(&[1, 2, 3]);
}

#[test]
fn damage_on_all_nodes_never_gives_an_empty_register_without_a_consent() {
    let mut cluster = Cluster::founded(TWO);
    for id in [1, 2] {
        cluster.kill(id);
        cluster.disks.insert(id, Loaded::Damaged);
        cluster.start(id);
    }
    cluster.ask(1, RegisterCommand::Found);
    cluster.pass(Duration::from_secs(20));
    let View { waiting, needs, record, .. } = cluster.view(1);
    assert_eq!((*waiting, needs.is_empty(), record), (Some(Why::Damaged), false, &None));
    cluster.consent(1).expect("it covers the wait of the side");
    cluster.await_current(&[1]);
    assert_eq!((cluster.view(2).waiting, cluster.view(2).needs.len()), (Some(Why::Damaged), 0));
    cluster.consent(2).expect("it sets the file aside");
    cluster.await_current(&[1, 2]);
}

#[test]
fn a_consent_applies_only_to_the_loss_that_was_shown_which_never_returns() {
    let mut cluster = Cluster::founded(TWO);
    cluster.append(1, 1).expect("current");
    cluster.leave(2);
    cluster.await_current(&[1]);
    cluster.append(1, 2).expect("current");
    let copy = cluster.view(1).side[&1];
    cluster.kill(1);
    cluster.start(2);
    cluster.await_why(2, Why::Voters);
    let other = RegisterCommand::Consent(cluster.view(2).seen + 1);
    assert_eq!(cluster.change(2, other), Err(Failure::Changed));
    cluster.consent(2).expect("as shown");
    cluster.start(1);
    cluster.await_current(&[1, 2]);
    assert_ne!(cluster.view(1).side[&1], copy);
    assert_eq!(cluster.log(1).0, [1]);
}

#[test]
fn a_second_consent_gives_up_the_era_of_the_first_one_without_having_seen_it() {
    let mut cluster = Cluster::founded(TWO);
    for id in [1, 2] {
        cluster.kill(id);
    }
    for id in [2, 1] {
        cluster.start(id);
        cluster.until("a wait", |it| matches!(it.view(id).waiting, Some(Why::Voters | Why::Proof)));
        cluster.pass(Duration::from_secs(2));
        cluster.consent(id).expect("as shown");
        cluster.await_current(&[id]);
        cluster.append(id, u8::try_from(id).expect("small")).expect("current");
        if id == 2 {
            cluster.kill(id);
        }
    }
    cluster.start(2);
    cluster.await_current(&[1, 2]);
    assert_eq!(cluster.log(2).0, [1]);
}

/// A pair whose first node has continued after a false consent on the second one.
fn diverged() -> Cluster {
    let mut cluster = Cluster::founded(TWO);
    cluster.isolate(1);
    cluster.await_why(2, Why::Proof);
    cluster.consent(2).expect("quorate");
    cluster.await_why(1, Why::Proof);
    cluster.pass(Duration::from_secs(2));
    cluster.fence(1, 2);
    cluster.await_current(&[1]);
    cluster.append(1, 1).expect("current");
    cluster.world.network.cuts.clear();
    cluster.start(2);
    cluster.await_why(1, Why::Diverged);
    cluster
}

#[test]
fn a_side_that_has_continued_after_a_false_consent_needs_another_one() {
    let mut cluster = diverged();
    cluster.consent(1).expect("quorate");
    cluster.await_current(&[1, 2]);
    assert_eq!(cluster.log(2).0, [1]);
}

#[test]
fn a_history_that_has_met_another_one_does_not_continue_when_that_is_gone() {
    for (survivor, lost) in [(1, 2), (2, 1)] {
        let mut cluster = diverged();
        cluster.await_why(2, Why::Diverged);
        cluster.kill(lost);
        cluster.pass(Duration::from_secs(30));
        cluster.await_why(survivor, Why::Diverged);
        cluster.consent(survivor).expect("quorate");
        cluster.await_current(&[survivor]);
        cluster.start(lost);
        cluster.await_current(&[1, 2]);
    }
}

#[test]
fn the_repair_of_a_damaged_record_chooses_no_history() {
    let mut cluster = diverged();
    cluster.pass(Duration::from_secs(2));
    cluster.kill(2);
    cluster.disks.insert(2, Loaded::Damaged);
    cluster.start(2);
    cluster.pass(Duration::from_secs(20));
    assert_eq!((cluster.view(2).waiting, cluster.view(2).needs.len()), (Some(Why::Damaged), 0));
    let _ = cluster.consent(2);
    cluster.pass(Duration::from_secs(20));
    assert!(cluster.view(1).has_diverged && cluster.view(2).has_diverged);
    cluster.consent(1).expect("it has shown both");
    cluster.await_current(&[1, 2]);
}

#[test]
fn the_record_of_another_cluster_is_replaced() {
    let mut other = Cluster::new(TWO);
    other.kill(2);
    other.start(2);
    other.ask(1, RegisterCommand::Found);
    other.await_current(&[1, 2]);
    assert!((1..9).all(|byte| other.append(1, byte).is_ok()));
    let mut cluster = Cluster::founded(THREE);
    cluster.append(2, 9).expect("current");
    cluster.kill(1);
    cluster.await_current(&[2, 3]);
    cluster.disks.insert(1, other.disks[&1].clone());
    cluster.start(1);
    cluster.await_current(&[1, 2, 3]);
    assert_eq!(cluster.log(1).0, [9]);
}

#[test]
fn a_snapshot_becomes_a_new_copy_if_another_node_knows_better() {
    let mut cluster = Cluster::founded(THREE);
    cluster.pass(Duration::from_secs(1));
    let snapshot = cluster.disks[&2].clone();
    cluster.kill(1);
    cluster.await_current(&[2, 3]);
    cluster.append(2, 1).expect("current");
    let copy = cluster.view(2).side[&2];
    cluster.kill(2);
    cluster.disks.insert(2, snapshot);
    cluster.start(2);
    cluster.await_why(2, Why::Voters);
    assert_ne!(cluster.view(2).side[&2], copy);
}

/// Causes one fault, often in the middle of a round or of a swap.
fn disturb(cluster: &mut Cluster, id: u32, kind: u64) {
    let running = cluster.running();
    match kind {
        _ if !running.contains(&id) => cluster.start(id),
        0 | 1 if running.len() > 1 => cluster.kill(id),
        2 => cluster.isolate(id),
        3 | 4 => cluster.world.network.cuts.clear(),
        5 => drop(cluster.hung.remove(&id) || cluster.hung.insert(id)),
        6 if running.len() > 1 => cluster.leave(id),
        7 => {
            running.into_iter().for_each(|it| cluster.kill(it));
            cluster.start(id);
        }
        _ => {
            let victims = cluster.view(id).proofs.clone();
            victims.into_keys().for_each(|victim| cluster.fence(id, victim));
        }
    }
}

/// Returns the number of acknowledged swaps, after checking that the last value has all of them,
/// and none that was refused.
fn simulate(seed: u64) -> usize {
    let mut state = seed;
    let mut draw = |below: u64| {
        state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
        (state >> 33) % below
    };
    let mut cluster = Cluster::founded(if seed.is_multiple_of(2) { TWO } else { THREE });
    let mut outcomes = Vec::new();
    for byte in 0..40 {
        let id = u32::try_from(1 + draw(cluster.file.nodes.into())).expect("small");
        let running = cluster.running();
        let writer = running[usize::from(byte) % running.len()];
        let request = cluster.ask(writer, cluster.appending(writer, byte));
        cluster.pass(Duration::from_millis(draw(30)));
        outcomes.push((byte, cluster.outcome(writer, request)));
        disturb(&mut cluster, id, draw(12));
        cluster.pass(Duration::from_millis([1, 30, 3000, 9000][usize::from(byte) % 4]));
    }
    cluster.world.network.cuts.clear();
    cluster.hung.clear();
    let (all, running) = (cluster.all(), cluster.running());
    all.iter().filter(|it| !running.contains(it)).for_each(|id| cluster.start(*id));
    cluster.await_current(&all);
    let (log, _) = cluster.log(1);
    outcomes.retain(|(_, it)| !matches!(it, None | Some(Err(Failure::Unknown))));
    for (byte, outcome) in &outcomes {
        let is_acknowledged = matches!(outcome, Some(Ok(_)));
        assert_eq!(log.contains(byte), is_acknowledged, "seed {seed}: {byte} {outcome:?} {log:?}");
    }
    outcomes.iter().filter(|(_, it)| matches!(it, Some(Ok(_)))).count()
}

#[test]
#[ignore = "slow"]
fn no_fault_loses_an_acknowledged_swap() {
    let acknowledged: usize = kit::seeds(0..40).map(simulate).sum();
    assert!(acknowledged > 0, "no swap has succeeded");
}
