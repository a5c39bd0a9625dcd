//! Exhaustive search of the procedures and of [`judge`], with a model of the register and of the
//! servers. It has no fencing, no lease and no clock.
//!
//! Each keeper may begin any goal on a current or an old key, and may give up at any step. Its swap
//! can arrive after that. An old primary may run forever, a disk may be wiped, and anybody may
//! promote a standby by hand. A connected standby confirms by the number of its position.
//!
//! Stamps are only compared, so all old ones are [`OLD`]. Likewise all former ids are [`GONE`]. So
//! the numbers of swaps and repairs have no bound.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use client::register::Stamp;
use runtime::planted;

use super::{Action, Goal, Local, Mark, Outcome, Procedure};
use crate::key::{CopyId, Hint, Named, Names, Setting};
use crate::timeline::{History, Log, Position, Timeline, Verdict, judge};

const CURRENT: Stamp = Stamp { era: 1, term: 1, number: 1 };
const OLD: Stamp = Stamp { era: 0, term: 0, number: 0 };
const GONE: CopyId = CopyId(99);

/// Entries of a WAL from this one on are promotions. Lower ones are commits.
const PROMOTION: u8 = 8;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Violation {
    /// A named copy lacks an acknowledged commit.
    Loss,
    /// A repair erases a named copy.
    Erased,
    /// Two takeovers choose the same timeline number.
    Timeline,
}

/// A WAL as hexadecimal digits, none of which is 0.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
struct Wal(u32);

impl Wal {
    fn len(self) -> u32 {
        (u32::BITS - self.0.leading_zeros()).div_ceil(4)
    }

    fn entries(self) -> impl Iterator<Item = u8> {
        (0..self.len()).map(move |at| (self.0 >> (4 * at)).to_le_bytes()[0] & 15)
    }

    fn and(self, entry: u8) -> Self {
        Self(self.0 | u32::from(entry) << (4 * self.len()))
    }

    fn first(self, len: u32) -> Self {
        Self(self.0 & ((1 << (4 * len)) - 1))
    }

    fn starts_with(self, other: Self) -> bool {
        self.first(other.len()) == other
    }

    fn commits(self) -> u8 {
        self.entries().filter(|it| *it < PROMOTION).fold(0, |set, it| set | 1 << it)
    }

    fn timelines(self) -> Vec<Timeline> {
        let forks = (0..).zip(self.entries()).filter(|it| it.1 >= PROMOTION).map(|it| it.0);
        let begins = [0].into_iter().chain(forks);
        (1..).zip(begins).map(|(number, begin)| Timeline { number, begin }).collect()
    }

    fn mark(self) -> Mark {
        Mark { token: self.0.into(), lsn: self.len().into() }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Host {
    wal: Wal,
    is_standby: bool,
    /// Whether it was promoted by hand.
    is_alien: bool,
    /// The setting in the file, and the one in force.
    file: Setting,
    live: Setting,
    /// The host to which the standby connects, and the last copy that it has followed.
    peer: Option<u8>,
    source: Option<CopyId>,
    procedure: Option<Procedure>,
}

impl Host {
    fn empty() -> Self {
        let file = if planted!(StandbyIsAlone) { Setting::Alone } else { Setting::Nobody };
        let (wal, is_standby, is_alien) = (Wal::default(), true, false);
        Self {
            wal,
            is_standby,
            is_alien,
            file,
            live: file,
            peer: None,
            source: None,
            procedure: None,
        }
    }

    fn is_running(&self) -> bool {
        self.procedure.is_none_or(|it| !matches!(it.goal, Goal::Demote | Goal::Repair))
    }
}

/// The remaining numbers of events.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Bounds {
    commits: u8,
    takeovers: u8,
    wipes: u8,
    by_hand: u8,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct World {
    hosts: Vec<Host>,
    names: Names,
    /// An abandoned swap on the current stamp. At most one of them can succeed.
    late: Option<Names>,
    /// A write of a setting that has outlived its keeper.
    job: Option<(u8, Setting)>,
    acknowledged: u8,
    /// The commits of the last wiped disk. While it is the named primary, no others may follow.
    wiped: u8,
    newest_timeline: usize,
    left: Bounds,
}

fn copy(node: u8) -> Named {
    Named { node: node.into(), id: CopyId(100 + u64::from(node)) }
}

type Step = Result<World, Violation>;

impl World {
    fn new(size: u8, left: Bounds) -> Self {
        let standby =
            Host { wal: Wal(7), peer: Some(0), source: Some(copy(0).id), ..Host::empty() };
        let file = copy(1).awaited();
        let mut hosts = vec![standby; size.into()];
        hosts[0] = Host { wal: Wal(7), is_standby: false, file, live: file, ..Host::empty() };
        let names = Names { primary: copy(0), partner: Some(copy(1)) };
        Self {
            hosts,
            names,
            late: None,
            job: None,
            acknowledged: 0,
            wiped: 0,
            newest_timeline: 1,
            left,
        }
    }

    fn nodes(&self) -> impl Iterator<Item = (u8, Host)> {
        (0..).zip(self.hosts.iter().copied())
    }

    fn with(&self, node: u8, change: impl FnOnce(&mut Host)) -> Self {
        let mut next = self.clone();
        change(&mut next.hosts[usize::from(node)]);
        next
    }

    fn advanced(&self, node: u8, outcome: Outcome) -> Self {
        self.with(node, |it| it.procedure = it.procedure.and_then(|it| it.advance(outcome)))
    }

    fn swapped(mut self, names: Names) -> Self {
        for procedure in self.hosts.iter_mut().filter_map(|it| it.procedure.as_mut()) {
            procedure.key.stamp = OLD;
            if let Action::Swap(new) = &mut procedure.action {
                new.stamp = OLD;
            }
        }
        Self { names, late: None, ..self }
    }

    /// The copy of a node is erased, and gets another id.
    fn erased(&self, node: u8) -> Self {
        let id = |it: &mut CopyId| *it = if *it == copy(node).id { GONE } else { *it };
        let names = |it: &mut Names| {
            id(&mut it.primary.id);
            it.partner.iter_mut().for_each(|it| id(&mut it.id));
        };
        let setting = |it: &mut Setting| {
            if let Setting::Copy(it) = it {
                id(it);
            }
        };
        let mut next = self.with(node, |it| *it = Host::empty());
        [&mut next.names].into_iter().chain(&mut next.late).for_each(names);
        for host in &mut next.hosts {
            [&mut host.file, &mut host.live].into_iter().for_each(setting);
            host.source.iter_mut().for_each(id);
            let Some(procedure) = &mut host.procedure else { continue };
            names(&mut procedure.key.names);
            if let Goal::Pair(standby) = &mut procedure.goal {
                id(&mut standby.id);
            }
            match &mut procedure.action {
                Action::Swap(new) => names(&mut new.names),
                Action::Write(it) => setting(it),
                Action::Listen(standby) => id(&mut standby.id),
                Action::Promote
                | Action::Verify
                | Action::Probe
                | Action::Stop
                | Action::MakeStandby
                | Action::Erase => {}
            }
        }
        next
    }

    fn idle_keeper(&self, node: u8, host: Host, steps: &mut Vec<Step>) {
        let others = || self.nodes().filter(move |it| it.0 != node);
        let plain = [Goal::TakeOver, Goal::Resume, Goal::GoAlone, Goal::Wait, Goal::Demote];
        let goals = plain.into_iter().chain([Goal::Repair]);
        let local = Local { me: copy(node), is_standby: host.is_standby };
        for goal in goals.chain(others().map(|it| Goal::Pair(copy(it.0)))) {
            // The old key that allows the most. An action that needs its stamp fails.
            let primary = if goal == Goal::Repair { Named { node: 9, id: GONE } } else { local.me };
            let old = Hint { stamp: OLD, names: Names::alone(primary) };
            for hint in [Hint { stamp: CURRENT, names: self.names }, old] {
                let procedure = Procedure::begin(goal, local, hint);
                let is_useful = procedure.and_then(essence).is_some();
                steps.extend(is_useful.then(|| Ok(self.with(node, |it| it.procedure = procedure))));
            }
        }
        let timeline = *host.wal.timelines().last().unwrap();
        let end = Position { timeline, lsn: host.wal.len().into() };
        for (peer, primary) in others().filter(|it| host.is_standby && !it.1.is_standby) {
            let (timelines, lsn) = (primary.wal.timelines(), primary.wal.len().into());
            let Host { source, is_alien, .. } = host;
            let follows = |position| {
                let log = Log { position, newest: timeline.number, source, is_alien };
                let history = History { timelines: timelines.clone(), oldest: 0, lsn };
                judge(log, copy(peer).id, &history) == Verdict::Follow
            };
            if follows(None) || follows(Some(end)) {
                let source = Some(copy(peer).id);
                steps.push(Ok(self.with(node, |it| (it.peer, it.source) = (Some(peer), source))));
            }
        }
    }

    fn swap(&self, node: u8, new: Hint, steps: &mut Vec<Step>) {
        if new.stamp == OLD {
            return steps.push(Ok(self.advanced(node, Outcome::Conflict(CURRENT))));
        }
        steps.push(Ok(self.clone().swapped(new.names).advanced(node, Outcome::Swapped(CURRENT))));
        steps.push(Ok(Self { late: Some(new.names), ..self.advanced(node, Outcome::Failed) }));
    }

    fn promoted(&self, node: u8, entry: u8) -> Self {
        self.with(node, |it| {
            *it =
                Host { wal: it.wal.and(entry), is_standby: false, peer: None, source: None, ..*it };
        })
    }

    fn act(&self, node: u8, host: Host, procedure: Procedure, steps: &mut Vec<Step>) {
        let (done, given_up) =
            (self.advanced(node, Outcome::Done), self.advanced(node, Outcome::Failed));
        steps.push(Ok(given_up.clone()));
        match procedure.action {
            Action::Swap(new) => self.swap(node, new, steps),
            Action::Promote if host.is_standby && self.left.takeovers > 0 => {
                let mut next = done.promoted(node, PROMOTION + self.left.takeovers);
                next.left.takeovers -= 1;
                next.newest_timeline = host.wal.timelines().len() + 1;
                let is_new = next.newest_timeline > self.newest_timeline;
                let next = next.with(node, |it| it.is_alien = false);
                steps.push(if is_new { Ok(next) } else { Err(Violation::Timeline) });
            }
            Action::Write(setting) => {
                steps.push(Ok(done.with(node, |it| it.file = setting)));
                if planted!(JobOutlivesKeeper) {
                    steps.push(Ok(Self { job: Some((node, setting)), ..given_up }));
                }
            }
            Action::Verify if host.live == Setting::Nobody => steps.push(Ok(done)),
            Action::Probe => steps.push(Ok(self.advanced(node, Outcome::Marked(host.wal.mark())))),
            Action::Listen(standby) => {
                let is_it = |it: &(u8, Host)| copy(it.0).id == standby.id;
                let reports = |it: &(u8, Host)| it.1.is_standby && it.1.is_running();
                if let Some((_, other)) = self.nodes().find(is_it).filter(reports) {
                    let len = u32::try_from(procedure.probe.lsn).unwrap();
                    let mark = Outcome::Marked(other.wal.first(len).mark());
                    steps.push(Ok(self.advanced(node, mark)));
                }
            }
            Action::Stop => steps.push(Ok(done.with(node, |it| it.peer = None))),
            Action::MakeStandby => {
                steps.push(Ok(done.with(node, |it| (it.is_standby, it.live) = (true, it.file))));
            }
            Action::Erase if self.names.contains(copy(node)) => steps.push(Err(Violation::Erased)),
            Action::Erase => steps.push(Ok(self.erased(node))),
            Action::Promote | Action::Verify => {}
        }
    }

    fn server(&self, node: u8, host: Host, steps: &mut Vec<Step>) {
        let left = self.left;
        steps.push(Ok(self.with(node, |it| it.live = it.file)));
        let Host { file, live, peer, procedure, .. } = Host::empty();
        steps.push(Ok(self.with(node, |it| *it = Host { file, live, peer, procedure, ..*it })));
        if let Some(wipes) = left.wipes.checked_sub(1) {
            let (left, wiped) = (Bounds { wipes, ..left }, host.wal.commits());
            steps.push(Ok(Self { left, wiped, ..self.erased(node) }));
        }
        if !host.is_running() {
            return;
        }
        if host.is_standby {
            if let Some(by_hand) = left.by_hand.checked_sub(1).filter(|_| host.wal.len() > 0) {
                let next = self.promoted(node, 15).with(node, |it| it.is_alien = true);
                steps.push(Ok(Self { left: Bounds { by_hand, ..left }, ..next }));
            }
            return;
        }
        if let Some(commits) = left.commits.checked_sub(1) {
            let next = self.with(node, |it| it.wal = it.wal.and(left.commits));
            steps.push(Ok(Self { left: Bounds { commits, ..left }, ..next }));
        }
        let acknowledge =
            |wal: Wal| Ok(Self { acknowledged: self.acknowledged | wal.commits(), ..self.clone() });
        steps.extend((host.live == Setting::Alone).then(|| acknowledge(host.wal)));
        for (other, standby) in self.nodes().filter(|it| it.1.peer == Some(node)) {
            let len = standby.wal.len();
            if host.wal.starts_with(standby.wal) {
                steps.push(Ok(self.with(other, |it| it.wal = host.wal.first(len + 1))));
            }
            let is_awaited = host.live == copy(other).awaited();
            steps.extend(is_awaited.then(|| acknowledge(host.wal.first(len))));
        }
    }

    fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::from_iter(self.late.map(|names| Ok(self.clone().swapped(names))));
        let is_lost = self.names.primary.id == GONE && self.acknowledged & !self.wiped != 0;
        steps.extend(is_lost.then_some(Err(Violation::Loss)));
        if let Some((node, setting)) = self.job {
            steps.push(Ok(Self { job: None, ..self.with(node, |it| it.file = setting) }));
        }
        for (node, host) in self.nodes() {
            match host.procedure {
                None => self.idle_keeper(node, host, &mut steps),
                Some(procedure) => self.act(node, host, procedure, &mut steps),
            }
            self.server(node, host, &mut steps);
            let lacks = self.acknowledged & !host.wal.commits() != 0;
            steps
                .extend((lacks && self.names.contains(copy(node))).then_some(Err(Violation::Loss)));
        }
        steps
    }

    /// Equal for states with the same future.
    fn fingerprint(&self) -> u64 {
        let (mut hasher, mut world) = (DefaultHasher::new(), self.clone());
        for host in &mut world.hosts {
            host.procedure = host.procedure.and_then(essence);
            host.source.take_if(|it| *it == GONE);
        }
        if [world.names].into_iter().chain(world.late).all(|it| it.primary.id != GONE) {
            world.wiped = 0;
        }
        world.hash(&mut hasher);
        hasher.finish()
    }
}

/// A procedure without the values that it will not use. `None` if it can do nothing more.
fn essence(mut procedure: Procedure) -> Option<Procedure> {
    if let Action::Swap(new) = procedure.action {
        let ends = |outcome| procedure.advance(outcome).is_none();
        let is_void = new.stamp == OLD && ends(Outcome::Conflict(CURRENT)) && ends(Outcome::Failed);
        (procedure.key, procedure.probe) = (UNUSED, Mark::default());
        return (!is_void || procedure.goal == Goal::Repair).then_some(procedure);
    }
    if !matches!(procedure.goal, Goal::Pair(_) | Goal::Repair) || procedure.action == Action::Erase
    {
        procedure.key = UNUSED;
    }
    Some(procedure)
}

const UNUSED: Hint = Hint { stamp: OLD, names: Names::alone(Named { node: 9, id: GONE }) };

/// Returns the number of states. The bounds are commits, takeovers, wipes and promotions by hand.
fn search(size: u8, [commits, takeovers, wipes, by_hand]: [u8; 4]) -> Result<usize, Violation> {
    let first = World::new(size, Bounds { commits, takeovers, wipes, by_hand });
    let (mut known, mut open) = (BTreeSet::from([first.fingerprint()]), VecDeque::from([first]));
    while let Some(world) = open.pop_front() {
        for next in world.steps() {
            let next = next?;
            if next != world && known.insert(next.fingerprint()) {
                open.push_back(next);
            }
        }
    }
    Ok(known.len())
}

fn holds(size: u8, bounds: [u8; 4]) {
    let states = search(size, bounds).unwrap();
    println!("{size} copies, {bounds:?}: {states} states");
    assert!(states > 10_000);
}

#[test]
fn two_copies_lose_no_commit() {
    holds(2, [1, 0, 0, 0]);
}

mod long {
    use runtime::planted;

    use super::{Violation, holds, search};

    #[test]
    fn every_planted_bug_is_found() {
        for (bug, bounds, violation) in [
            ("SilenceIsSuccess", [1, 0, 0, 0], Violation::Erased),
            ("ReadReplacesClaim", [1, 0, 0, 0], Violation::Loss),
            ("JobOutlivesKeeper", [1, 0, 0, 0], Violation::Loss),
            ("AnyCopyClaims", [1, 0, 0, 0], Violation::Loss),
            ("TakeoverKeepsPrimary", [0, 2, 0, 0], Violation::Timeline),
            ("NoCatchUp", [1, 0, 0, 0], Violation::Loss),
            ("NotVerified", [1, 0, 0, 0], Violation::Loss),
            ("PositionsAsNumbers", [1, 2, 0, 0], Violation::Timeline),
            ("OneProbeForTwoSwaps", [0, 0, 0, 0], Violation::Erased),
            ("RepairOnHint", [0, 0, 0, 0], Violation::Erased),
            ("KeyNamesNodes", [1, 0, 1, 0], Violation::Loss),
            ("SettingNamesNodes", [1, 1, 1, 0], Violation::Loss),
            ("StandbyIsAlone", [1, 0, 0, 1], Violation::Loss),
            ("DivergedStandbyConnects", [1, 0, 0, 1], Violation::Loss),
        ] {
            planted::plant(Some(bug));
            assert_eq!(search(2, bounds), Err(violation), "{bug}");
        }
    }

    #[test]
    fn two_takeovers_lose_no_commit() {
        holds(2, [1, 2, 0, 0]);
    }

    #[test]
    fn a_wiped_disk_or_a_promotion_by_hand_loses_no_commit() {
        holds(2, [1, 1, 1, 0]);
        holds(2, [1, 0, 0, 1]);
    }
}
