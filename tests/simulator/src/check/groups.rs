//! Process groups (CPG), checked from the point of view of the programs in them: membership views,
//! messages and their order.
//!
//! Programs in one group on one ring receive one sequence of views and messages. A program that
//! joins later receives the end of this sequence. A transitional configuration is a mark in the
//! sequence, and programs that share the mark have the same items before it. For each program:
//!
//! - The first event is the view of its join. The last one, if it leaves, is the view of its
//!   departure. All views in between contain it.
//! - A view is the previous one without the members that left, plus those that joined.
//! - Reasons are correct: only a program that asked to leave has left, only a killed one is down,
//!   and only nodes that did not come from the same ring are down or up.
//! - A message comes from a member, and its content is what that member sent. The messages of a
//!   member arrive without gaps, except for fragments. A fragment arrives after all earlier ones of
//!   its message. Each message shows whether the ring is in its transitional configuration.
//! - After a configuration change, no member is on a node outside of the ring.
//!
//! At the end of a run, when the cluster is idle, the group registries of all nodes are compared
//! with the programs that exist. Until then, the checker does not read the state of a stack.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use daemon::stack::command::SessionId;
use daemon::stack::effect::{Address, GroupNotice, GroupReason, GroupView, Part, RingView};
use totem::{Configuration, Kind, NodeSet, RingId};

use super::Breach;
use crate::programs;

/// Name of the property in reports.
pub const NAME: &str = "process groups";

/// A program, identified by its node and session.
pub type Key = (usize, SessionId);

/// Groups and their ordered members.
pub type Listing = Vec<(Bytes, Vec<Address>)>;

/// An event of process groups at one node.
#[derive(Clone, Debug)]
pub enum Event<'a> {
    /// The daemon ended, and the sessions of its programs with it.
    Ended,
    /// A program requests to join a group.
    Joins(SessionId, Address, Bytes),
    /// The join was refused.
    NotJoined(SessionId),
    /// A program requests to leave.
    Leaves(SessionId),
    Killed(SessionId),
    /// A program is about to send the message or fragment with this number.
    Says(SessionId, u32, Part),
    /// The daemon refused the message, or there is no recipient.
    NotSaid(SessionId, u32),
    /// A program received a notice.
    Notified(SessionId, &'a GroupNotice),
    /// The ring has a new configuration.
    Configuration(&'a Configuration),
    /// All nodes of the ring have announced their group members.
    Ring(&'a RingView),
}

/// An item of the common sequence.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Item {
    View { joined: Vec<(Address, GroupReason)>, left: Vec<(Address, GroupReason)> },
    Message { from: Address, number: u32, part: Part },
    Mark(RingId, NodeSet),
}

/// A message or fragment that a program tried to send.
#[derive(Clone, Copy, Debug)]
struct SentPart {
    part: Part,
    refused: bool,
}

/// State of the messages that a program has received from one sender.
#[derive(Clone, Copy, Debug)]
struct Heard {
    /// Next expected message number; `None` if any number is allowed.
    next: Option<u32>,
    /// A fragmented message is incomplete.
    open: bool,
}

#[derive(Clone, Debug)]
struct Program {
    address: Address,
    group: Bytes,
    asked_to_leave: bool,
    killed: bool,
    /// The program received its last view.
    over: bool,
    /// The daemon ended.
    ended: bool,
    sent: Vec<SentPart>,
    members: Option<Vec<Address>>,
    heard: BTreeMap<Address, Heard>,
    /// The synchronized ring at the start of the sequence.
    ring: Option<RingId>,
    /// The program joined after the ring was synchronized.
    fresh: bool,
    /// The mark after which the program joined. It is not part of its sequence.
    after: Option<Item>,
    /// Members when the sequence began.
    start: Vec<Address>,
    sequence: Vec<Item>,
    /// Start positions of the sequences of other programs in this one.
    offsets: BTreeMap<Key, isize>,
    /// Programs that moved to a different ring after this sequence.
    parted: BTreeSet<Key>,
}

/// State of a node's ring.
#[derive(Clone, Debug, Default)]
struct Node {
    ring: Option<RingId>,
    /// Nodes that came to this ring from the last synchronized one.
    companions: NodeSet,
    /// The last synchronized ring.
    spoken: Option<RingId>,
    /// The current transitional configuration.
    passing: Option<Item>,
}

/// Checker for process groups.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    programs: BTreeMap<Key, Program>,
    nodes: BTreeMap<usize, Node>,
    by_address: BTreeMap<Address, Key>,
}

impl Program {
    /// This program has passed no mark that `other` has not passed.
    fn is_comparable_with(&self, other: &Self) -> bool {
        let passed = |mark| other.after.as_ref() == Some(mark) || other.sequence.contains(mark);
        self.after.as_ref().is_none_or(passed)
    }

    /// The program receives no more events, or none that are checked.
    const fn is_over(&self) -> bool {
        self.over || self.ended || self.killed
    }
}

type Judged = Result<(), String>;

fn demand(holds: bool, what: impl FnOnce() -> String) -> Judged {
    if holds { Ok(()) } else { Err(what()) }
}

impl Groups {
    /// Checks one event, then records it.
    pub fn judge(&mut self, node: usize, event: Event<'_>) -> super::CheckResult {
        self.enter(node, event).map_err(|detail| Breach::about([node], detail))
    }

    fn enter(&mut self, node: usize, event: Event<'_>) -> Judged {
        match event {
            Event::Ended => {
                self.nodes.remove(&node);
                let members_of_node =
                    self.programs.range_mut((node, SessionId(0))..(node + 1, SessionId(0)));
                members_of_node.for_each(|(_, program)| program.ended = true);
            }
            Event::Joins(session, address, group) => self.joins((node, session), address, group),
            Event::NotJoined(session) => {
                if let Some(program) = self.programs.remove(&(node, session)) {
                    self.by_address.remove(&program.address);
                }
            }
            Event::Leaves(session) => self.program((node, session))?.asked_to_leave = true,
            Event::Killed(session) => self.program((node, session))?.killed = true,
            Event::Says(session, number, part) => {
                let sent = &mut self.program((node, session))?.sent;
                sent.push(SentPart { part, refused: false });
                debug_assert_eq!(sent.len(), usize::try_from(number).unwrap_or(0) + 1);
            }
            Event::NotSaid(session, number) => {
                let sent = &mut self.program((node, session))?.sent;
                if let Some(sent) = sent.get_mut(usize::try_from(number).unwrap_or(usize::MAX)) {
                    sent.refused = true;
                }
            }
            Event::Notified(session, notice) => self.told((node, session), notice)?,
            Event::Configuration(configuration) => self.configuration(node, configuration)?,
            Event::Ring(ring) => self.ring(node, ring)?,
        }
        Ok(())
    }

    fn program(&mut self, key: Key) -> Result<&mut Program, String> {
        self.programs.get_mut(&key).ok_or_else(|| format!("no program has {key:?}"))
    }

    fn joins(&mut self, key: Key, address: Address, group: Bytes) {
        self.by_address.insert(address, key);
        let program = Program {
            address,
            group,
            asked_to_leave: false,
            killed: false,
            over: false,
            ended: false,
            sent: Vec::new(),
            members: None,
            heard: BTreeMap::new(),
            ring: None,
            fresh: true,
            after: None,
            start: Vec::new(),
            sequence: Vec::new(),
            offsets: BTreeMap::new(),
            parted: BTreeSet::new(),
        };
        self.programs.insert(key, program);
    }

    // -- configuration changes
    // ----------------------------------------------------------------------

    fn configuration(&mut self, node: usize, configuration: &Configuration) -> Judged {
        let Configuration { kind, ring, members, .. } = configuration;
        if *kind == Kind::Regular {
            let known = self.nodes.entry(node).or_default();
            known.ring = Some(*ring);
            known.passing = None;
            return Ok(());
        }
        let known = self.nodes.entry(node).or_default();
        if known.spoken == known.ring && known.ring.is_some() {
            known.companions.clone_from(members);
        } else {
            known.companions.retain(|node| members.contains(node));
        }
        let mark = Item::Mark(*ring, members.clone());
        known.passing = Some(mark.clone());
        for key in self.in_groups(node) {
            self.append(key, mark.clone())?;
        }
        Ok(())
    }

    fn ring(&mut self, node: usize, told: &RingView) -> Judged {
        let known = self.nodes.entry(node).or_default();
        demand(known.ring == Some(told.ring), || format!("{told:?}, {:?} in force", known.ring))?;
        known.spoken = Some(told.ring);
        for key in self.in_groups(node) {
            let program = self.program(key)?;
            let members = program.members.clone().unwrap_or_default();
            for member in &members {
                demand(told.members.contains(&member.node), || {
                    format!("{member:?} is in a view, its node not on {told:?}")
                })?;
            }
            program.ring = Some(told.ring);
            program.fresh = false;
            program.after = None;
            program.start.clone_from(&members);
            program.sequence.clear();
            program.offsets.clear();
            program.parted.clear();
            for (other, there) in self.others(key) {
                demand(there.fresh || there.start == members, || {
                    let start = &there.start;
                    format!("begins {} with {members:?}, {other:?} with {start:?}", told.ring)
                })?;
            }
        }
        Ok(())
    }

    /// Programs of this node that have received a view.
    fn in_groups(&self, node: usize) -> Vec<Key> {
        let members_of_node = self.programs.range((node, SessionId(0))..(node + 1, SessionId(0)));
        let there = members_of_node.filter(|(_, it)| it.members.is_some() && !it.is_over());
        there.map(|(key, _)| *key).collect()
    }

    /// Programs in the same group whose sequence began on the same ring.
    fn others(&self, key: Key) -> Vec<(Key, &Program)> {
        let me = &self.programs[&key];
        let same =
            |it: &Program| it.group == me.group && it.ring == me.ring && it.members.is_some();
        let others = self.programs.iter().filter(|(other, it)| **other != key && same(it));
        others.map(|(other, it)| (*other, it)).collect()
    }

    // -- notices to programs
    // ------------------------------------------------------------------------

    fn told(&mut self, key: Key, notice: &GroupNotice) -> Judged {
        let program = self.program(key)?;
        if program.killed {
            return Ok(());
        }
        demand(!program.over, || format!("told {notice:?} after its last view"))?;
        match notice {
            GroupNotice::View(view) => self.view(key, view),
            GroupNotice::Message { from, part, payload, transitional, .. } => {
                let passing = self.nodes.get(&key.0).is_some_and(|node| node.passing.is_some());
                demand(*transitional == passing, || {
                    format!("told as transitional: {transitional}, on its way: {passing}")
                })?;
                self.message(key, *from, *part, payload)
            }
            GroupNotice::Ring(_) => Ok(()),
        }
    }

    fn view(&mut self, key: Key, view: &GroupView) -> Judged {
        let known = self.nodes.entry(key.0).or_default().clone();
        demand(view.ring == known.ring, || format!("{view:?}, on {:?}", known.ring))?;
        self.reasons(&known, view)?;
        let program = self.program(key)?;
        let first = program.members.is_none();
        demand(view.group == program.group, || format!("{view:?} in {:?}", program.group))?;
        let came =
            view.joined.iter().any(|(it, why)| *it == program.address && *why == GroupReason::Join);
        demand(came == first, || format!("first event {first}, itself joined {came}: {view:?}"))?;
        if first {
            program.ring = known.spoken;
            program.after = known.passing;
        } else {
            let mut members: BTreeSet<Address> =
                program.members.iter().flatten().copied().collect();
            let gone = view.left.iter().all(|(it, _)| members.remove(it));
            let new = view.joined.iter().all(|(it, _)| members.insert(*it));
            let same = members.iter().eq(&view.members);
            demand(gone && new && same, || format!("{view:?} after {:?}", program.members))?;
        }
        program.over = view.left.iter().any(|(it, _)| *it == program.address);
        let there = view.members.contains(&program.address);
        demand(there != program.over, || format!("{view:?} told to {:?}", program.address))?;
        program.members = Some(view.members.clone());
        if program.over {
            self.received_own_messages(key)?;
        }
        let program = self.program(key)?;
        for (member, _) in &view.left {
            program.heard.remove(member);
        }
        if !view.joined.is_empty() {
            program.heard.values_mut().for_each(|heard| heard.open = false);
        }
        for (member, why) in &view.joined {
            let next = (*why == GroupReason::Join).then_some(0);
            program.heard.insert(*member, Heard { next, open: false });
        }
        self.append(key, Item::View { joined: view.joined.clone(), left: view.left.clone() })
    }

    fn reasons(&self, known: &Node, view: &GroupView) -> Judged {
        for (member, why) in view.joined.iter().chain(&view.left) {
            let program = self.by_address.get(member).and_then(|key| self.programs.get(key));
            let Some(program) = program else { return Err(format!("nobody is {member:?}")) };
            let along = known.companions.contains(&member.node);
            let right = match why {
                GroupReason::Join => true,
                GroupReason::Leave => program.asked_to_leave,
                GroupReason::ProcessDown => program.killed,
                GroupReason::NodeDown | GroupReason::NodeUp => !along,
            };
            demand(right, || format!("{member:?} {why:?}, companions {:?}", known.companions))?;
        }
        Ok(())
    }

    fn message(&mut self, key: Key, from: Address, part: Part, payload: &[u8]) -> Judged {
        let number = programs::number(payload).ok_or("a payload was changed")?;
        let sender = self.by_address.get(&from).and_then(|key| self.programs.get(key));
        let sent = sender.map(|sender| sender.sent.clone()).unwrap_or_default();
        let at = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
        let this = sent.get(at(number)).copied();
        demand(this.is_some_and(|it| it.part == part && !it.refused), || {
            format!("{from:?} did not say {number} {part:?}: {this:?}")
        })?;
        let program = self.program(key)?;
        demand(program.members.iter().flatten().any(|it| *it == from), || {
            format!("hears {from:?}, who is none of {:?}", program.members)
        })?;
        let heard = program.heard.entry(from).or_insert(Heard { next: None, open: false });
        let expected = heard.next.unwrap_or(number);
        let gap = sent.get(at(expected)..at(number));
        let skipped = |it: &SentPart| it.refused || it.part != Part::Whole;
        demand(gap.is_some_and(|gap| gap.iter().all(skipped)), || {
            format!("hears {number} of {from:?}, {expected} is next")
        })?;
        let fits = match part {
            Part::Whole | Part::First => true,
            Part::Middle | Part::Last => heard.open,
        };
        demand(fits, || format!("hears {number} of {from:?}, {part:?}, not its beginning"))?;
        heard.next = Some(number + 1);
        heard.open = match part {
            Part::First => true,
            Part::Last => false,
            Part::Whole | Part::Middle => heard.open,
        };
        self.append(key, Item::Message { from, number, part })
    }

    /// Self-delivery: a program receives its own messages.
    fn received_own_messages(&self, key: Key) -> Judged {
        let program = &self.programs[&key];
        let heard = program.heard.get(&program.address);
        let next = heard.and_then(|heard| heard.next).unwrap_or(0);
        let rest = program.sent.iter().skip(usize::try_from(next).unwrap_or(usize::MAX));
        let lost = rest.filter(|it| it.part == Part::Whole && !it.refused).count();
        demand(lost == 0, || format!("{:?} has not heard {lost} messages of its own", key))
    }

    // -- comparison of sequences
    // --------------------------------------------------------------------

    fn append(&mut self, key: Key, item: Item) -> Judged {
        self.program(key)?.sequence.push(item);
        let others: Vec<Key> = self.others(key).into_iter().map(|(other, _)| other).collect();
        for other in others {
            self.compare(key, other)?;
        }
        Ok(())
    }

    /// Checks that `key` and `other` received the same item at the same position.
    fn compare(&mut self, key: Key, other: Key) -> Judged {
        let (me, it) = (&self.programs[&key], &self.programs[&other]);
        if me.parted.contains(&other) || !me.is_comparable_with(it) || !it.is_comparable_with(me) {
            return Ok(());
        }
        let known = me.offsets.get(&other).copied();
        let Some(offset) = known.or_else(|| offset(me, it)) else { return Ok(()) };
        let seen = if known.is_some() { me.sequence.len() - 1 } else { 0 };
        let mut parted = !met(me, it, -offset) || !met(it, me, offset);
        for (place, item) in me.sequence.iter().enumerate().skip(seen) {
            if parted {
                break;
            }
            // The other program joined after this item.
            let place = isize::try_from(place).unwrap_or(isize::MAX) + offset;
            let Ok(place) = usize::try_from(place) else { continue };
            parted = alike(item, &it.sequence, place)
                .map_err(|what| format!("{what}, told to {key:?} and {other:?}"))?;
        }
        let me = self.program(key)?;
        me.offsets.insert(other, offset);
        if parted {
            me.parted.insert(other);
            self.program(other)?.parted.insert(key);
        }
        Ok(())
    }

    // -- end of the run
    // -----------------------------------------------------------------------------

    /// Compares the group registry of each running node (`lists`) with the programs that exist,
    /// when the cluster is idle.
    pub fn judge_end(&self, lists: &[(usize, Listing)]) -> super::CheckResult {
        let mut truth: BTreeMap<Bytes, BTreeSet<Address>> = BTreeMap::new();
        let there = |it: &Program| !it.killed && !it.asked_to_leave && !it.ended;
        for program in self.programs.values().filter(|it| there(it)) {
            truth.entry(program.group.clone()).or_default().insert(program.address);
        }
        let truth: Listing =
            truth.into_iter().map(|(name, them)| (name, them.into_iter().collect())).collect();
        for (node, list) in lists {
            if *list != truth {
                let detail = format!("existing groups {truth:?}, the node has {list:?}");
                return Err(Breach::about([*node], detail));
            }
        }
        for (key, program) in self.programs.iter().filter(|(_, it)| there(it)) {
            let members = program.members.clone().unwrap_or_default();
            let right = truth.contains(&(program.group.clone(), members.clone()));
            demand(right, || format!("{:?} has view {members:?} of {truth:?}", program.address))
                .and_then(|()| self.received_own_messages(*key))
                .map_err(|detail| Breach::about([key.0], detail))?;
        }
        Ok(())
    }
}

/// Checks `item` against the item at position `place` of another sequence. Returns whether the two
/// programs have moved to different rings.
fn alike(item: &Item, others: &[Item], place: usize) -> Result<bool, String> {
    let is_mark = |item: &Item| matches!(item, Item::Mark(..));
    if is_mark(item) {
        let mark = others.iter().position(|other| other == item);
        demand(mark.is_none_or(|mark| mark == place), || {
            format!("{item:?} at {place} and at {mark:?}")
        })?;
    }
    match others.get(place) {
        Some(other) if other != item => {
            demand(is_mark(item) || is_mark(other), || format!("{item:?} in place of {other:?}"))?;
            Ok(true)
        }
        _ => Ok(false),
    }
}

/// Whether `other` joined between the same two marks as seen by `me`, which had received this many
/// items then. If not, one of them was already moving to another ring.
fn met(me: &Program, other: &Program, items: isize) -> bool {
    let items = usize::try_from(items).unwrap_or(0).min(me.sequence.len());
    let mark = me.sequence[..items].iter().rev().find(|item| matches!(item, Item::Mark(..)));
    mark.is_none_or(|mark| other.after.as_ref() == Some(mark))
}

/// Start position of the sequence of `me` in that of `it`; `None` while it is unknown.
fn offset(me: &Program, it: &Program) -> Option<isize> {
    let first_in = |a: &Program, b: &Program| {
        let first = a.sequence.first()?;
        let place = b.sequence.iter().position(|item| item == first)?;
        isize::try_from(place).ok()
    };
    match (me.fresh, it.fresh) {
        (false, false) => Some(0),
        (true, false) => first_in(me, it),
        (false, true) => first_in(it, me).map(|place| -place),
        (true, true) => first_in(me, it).or_else(|| first_in(it, me).map(|place| -place)),
    }
}

#[cfg(test)]
mod tests;
