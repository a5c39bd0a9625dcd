//! Applies the effects that the stacks of the simulated nodes request.
//!
//! Every effect is applied, in the order of the stack, because the protocol depends on that order.

use bytes::Bytes;
use daemon::stack::command::Command;
use daemon::stack::effect::{Effect, MembershipEvent, Notice, Refusal, Reply, Report};
use totem::wire::Packet;
use totem::{Configuration, Destination, Guarantee, Kind, NodeId, NodeSet, PauseEvent, RingSeq};

use super::relays::describe_check;
use super::{ScheduledEvent, World};
use crate::check::Breach;
use crate::check::group::NodeIndexSet;
use crate::check::history::{Change, Membership, What};
use crate::check::quorum::{Count, CountEvent};
use crate::encryption::Datagram;
use crate::faults::RingState;
use crate::message::{self, MessageId};
use crate::network::{Departure, Socket};
use crate::node::DEVICE;
use crate::node::links::OutgoingPacket;
use crate::programs::Program;
use crate::second_client;

/// Formats a packet as one line of the trace.
pub(super) fn describe(way: &str, peer: impl core::fmt::Display, bytes: &Bytes) -> String {
    match Packet::decode(bytes) {
        Ok(Packet::Frame(frame)) => {
            format!("{way} {peer}: frame {} of {}, {} bytes", frame.seq, frame.ring, bytes.len())
        }
        Ok(packet) => format!("{way} {peer}: {packet:?}"),
        Err(_) if let Some(text) = describe_check(bytes) => format!("{way} {peer}: {text}"),
        Err(error) => format!("{way} {peer}: {error}"),
    }
}

impl World {
    /// Applies all pending effects of a node's stack.
    pub(super) fn settle(&mut self, node: usize) {
        let mut effects = core::mem::take(&mut self.effects);
        if let Err(what) = self.nodes[node].drain(self.now, &mut effects) {
            self.fail("bounded work", &Breach::of(node), what);
        }
        for (effect, datagrams) in effects.drain(..) {
            if self.found.is_some() || !self.nodes[node].is_up() {
                continue;
            }
            if let Effect::Send { to, packet } = &effect {
                self.send(node, *to, packet, datagrams);
            } else {
                self.nodes[node].sockets.outgoing.extend(datagrams);
                self.post(node);
                self.apply(node, effect);
            }
        }
        self.effects = effects;
        if self.nodes[node].is_up() {
            let told = self.nodes[node].second_client.check();
            self.sessions(node, told);
            if core::mem::take(&mut self.nodes[node].sockets.has_retired_key) {
                self.figures.count("keys changed");
                self.trace.story(self.now, Some(node), || "forgets the old key".into());
            }
            self.note_relayed(node);
            if self.nodes[node].sockets.has_loop {
                self.fail("relayed packets do not loop", &Breach::of(node), "forwarded twice");
            }
            self.observe(node, What::Settled);
            self.judge_witness(node);
            self.set_alarm(node);
        }
    }

    fn apply(&mut self, node: usize, effect: Effect) {
        match effect {
            Effect::Store(seq) => self.store(node, seq),
            Effect::StoreQuorum(stored) => {
                self.nodes[node].disk.record(stored);
                self.finish_record(node);
            }
            Effect::Reply { to, reply } => {
                self.answered_device(to, &reply);
                if Program::has(to.session) {
                    self.answered_program(node, to, &reply);
                } else if let Reply::Reload(result) = &reply {
                    self.reloaded(node, to, result);
                } else if let Some(message) = self.nodes[node].asked(to) {
                    self.answered(node, message, &reply);
                } else if let Some(question) = self.nodes[node].question(to) {
                    self.trace
                        .story(self.now, Some(node), || format!("{question}: {}", told(&reply)));
                }
            }
            Effect::Notify {
                to: _,
                notice: notice @ (Notice::Data { .. } | Notice::Port { .. }),
            } => {
                self.at_port(node, &notice);
            }
            Effect::Notify { to: DEVICE, notice } => self.told_device(node, &notice),
            Effect::Notify { to: second_client::FIRST, notice } => {
                self.nodes[node].second_client.expect(&notice);
                self.notice(node, notice);
            }
            Effect::Notify { to, notice } => {
                let told = self.nodes[node].second_client.on_notice(to, &notice);
                self.sessions(node, told);
            }
            Effect::NotifyAll { to, notice } => self.notify_sessions(node, &to, &notice),
            Effect::Report(report) => self.report(node, &report),
            Effect::Debug(_) | Effect::Key(_) | Effect::Admit(_) => {}
            Effect::File(job) => self.file(node, job),
            Effect::Exit(why) => {
                self.trace.story(self.now, Some(node), || format!("exit: {why:?}"));
                self.stop(node, true);
                if self.is_healing() {
                    self.restart_later(node);
                }
            }
            Effect::Send { .. } | Effect::Wait(_) => {}
        }
    }

    /// Writes a report to the trace. Routine reports appear only at the finest level.
    fn report(&mut self, node: usize, report: &Report) {
        self.read_log(node, report);
        let text = match report {
            Report::Disallowed { node, what } => format!("disallows {node}: {what:?}"),
            Report::Differs { node, what } => {
                format!("node {node} has different vote settings: {what}")
            }
            Report::OldRelease { node, release } => format!("refuses {node}: release {release}"),
            Report::Key(event) => format!("key: {event:?}"),
            Report::DeviceLost => {
                self.lost_device(node);
                "quorum device lost".into()
            }
            Report::AwaitsDevice(ring) => {
                format!("waits for what the quorum device says of ring {ring}")
            }
            Report::DeviceSilent(ring) => {
                format!("the quorum device did not vote on ring {ring} in time")
            }
            Report::Silence(silence) => silent(silence),
            Report::VotesSet { .. } => return self.observe_count(node, CountEvent::Otherwise),
            Report::RingLost(_)
            | Report::Installed(_)
            | Report::Synchronized { .. }
            | Report::Quorum(_)
            | Report::Conflict { .. }
            | Report::Version { .. }
            | Report::NoEntry { .. }
            | Report::Killed { .. }
            | Report::SawDisallowed { .. }
            | Report::OtherHost { .. }
            | Report::NotReloaded { .. }
            | Report::Malformed { .. } => {
                self.trace.fine(self.now, Some(node), || format!("report: {report:?}"));
                return;
            }
        };
        self.trace.story(self.now, Some(node), || text);
    }

    /// Checks that a second client receives the same information as the first one.
    fn sessions(&mut self, node: usize, told: Result<(), String>) {
        if let Err(what) = told {
            self.fail("all clients of a daemon are told the same", &Breach::of(node), what);
        }
    }

    fn store(&mut self, node: usize, seq: RingSeq) {
        self.trace.fine(self.now, Some(node), || format!("store {seq}"));
        let ticket = self.nodes[node].disk.store(seq);
        self.finish_store(node, ticket);
        self.fires_on(node, RingState::Storing);
    }

    /// Schedules the end of a disk write, unless the disk is stuck until it is repaired.
    pub(super) fn finish_store(&mut self, node: usize, ticket: u64) {
        let boot = self.nodes[node].boot();
        let after = self.draw(self.plan.disk);
        if let Some(more) = self.nodes[node].disk.health.delay() {
            self.schedule(after + more, ScheduledEvent::Stored { node, boot, ticket });
        }
    }

    /// Schedules the end of the write of a record, unless the disk is stuck until it is repaired.
    pub(super) fn finish_record(&mut self, node: usize) {
        if let Some(more) = self.nodes[node].disk.health.delay() {
            self.schedule(self.plan.disk.most + more, ScheduledEvent::Recorded { node });
        }
    }

    fn answered(&mut self, node: usize, message: MessageId, reply: &Reply) {
        let accepted = *reply == Reply::Done;
        if let Reply::Refused(refusal) = reply {
            self.figures.count("message refused, no room");
            self.trace.fine(self.now, Some(node), || format!("{message} refused: {refusal:?}"));
        } else if !accepted {
            let detail = format!("a multicast was answered by {reply:?}");
            return self.fail("replies", &Breach::of(node), detail);
        }
        self.observe(node, What::Answered { message, accepted });
    }

    /// Checks a plain packet, and posts the datagrams that carry it.
    fn send(&mut self, from: usize, to: Destination, packet: &Bytes, sent: Vec<OutgoingPacket>) {
        self.trace.fine(self.now, Some(from), || match to {
            Destination::Everyone => describe("to", "all", packet),
            Destination::Node(node) => describe("to", node, packet),
            Destination::Fallback(node) => describe("to the data port of", node, packet),
        });
        self.watch_bypass(from, packet);
        if to != Destination::Everyone {
            self.spoken(from, packet);
        } else if !self.triggers.is_empty() && matches!(Packet::decode(packet), Ok(Packet::Join(_)))
        {
            self.fires_on(from, RingState::Gathering);
        }
        self.nodes[from].sockets.outgoing.extend(sent);
        self.post(from);
        if !self.triggers.is_empty() && self.is_telling(from, packet) {
            self.fires_on(from, RingState::ExchangingStates);
        }
    }

    pub(super) fn carry_one(&mut self, from: usize, id: NodeId, socket: Socket, bytes: &Bytes) {
        match self.nodes.iter().position(|node| node.id() == id) {
            Some(to) if to != from => self.carry(from, to, socket, bytes),
            Some(_) | None => {
                let detail = format!("sends a unicast to {id}");
                self.fail("unicasts go to other nodes", &Breach::of(from), detail);
            }
        }
    }

    /// Whether this packet is a frame of a new ring whose members have not synchronized yet.
    fn is_telling(&self, node: usize, packet: &Bytes) -> bool {
        let history = self.checks.history();
        let installed = history.local_ring(node).map(|local| local.ring);
        let synced = history.processes[node].view.map(|view| view.ring);
        let Ok(Packet::Frame(frame)) = Packet::decode(packet) else { return false };
        installed != synced && installed == Some(frame.ring)
    }

    /// Checks Totem §5: a ring sequence number is on stable storage before it is sent to other
    /// nodes.
    fn spoken(&mut self, from: usize, packet: &Bytes) {
        let seq = match Packet::decode(packet) {
            Ok(Packet::Token(token)) => token.ring.seq,
            Ok(Packet::Commit(commit)) => commit.ring.seq,
            Ok(Packet::Frame(_) | Packet::Join(_) | Packet::Beacon(_) | Packet::Signal(_)) => {
                return;
            }
            Err(error) => {
                let detail = format!("sends what cannot be read: {error}");
                self.fail("members understand each other", &Breach::of(from), detail);
                return;
            }
        };
        let durable = self.nodes[from].disk.seq();
        if durable.is_none_or(|durable| seq > durable) {
            let detail = format!("speaks for ring {seq}, its disk says {durable:?}");
            self.fail("stable storage (Totem §5)", &Breach::of(from), detail);
        }
    }

    pub(super) fn carry(&mut self, from: usize, to: usize, socket: Socket, bytes: &Bytes) {
        self.figures.packets += 1;
        let packet = Departure { from, to, socket, size: bytes.len() };
        let leaves = self.departure(from);
        let arrivals = self.network.route(leaves, packet, &mut self.figures);
        for at in arrivals.into_iter().flatten() {
            let source = self.places.as_ref().and_then(|places| places.at(from));
            let parcel = Datagram { from, bytes: bytes.clone(), genuine: true, source };
            let healing = self.is_healing();
            let (parcel, extra) = match &mut self.meddler {
                Some(meddler) => meddler.meddle(parcel, healing, &mut self.figures),
                None => (parcel, None),
            };
            for parcel in core::iter::once(parcel).chain(extra) {
                self.schedule_at(at, ScheduledEvent::Arrive { to, socket, parcel });
            }
        }
    }

    fn notice(&mut self, node: usize, notice: Notice) {
        match notice {
            Notice::Configuration(configuration) => {
                self.configuration(node, &configuration);
                self.group_configuration(node, &configuration);
            }
            Notice::Message { from, guarantee, payload } => {
                self.message(node, from, guarantee, &payload);
            }
            Notice::Membership(MembershipEvent { ring, members, joined, left, .. }) => {
                let left = left.into_keys().collect();
                self.trace.story(self.now, Some(node), || {
                    format!("ring {ring} synchronized, members {}", list(&members))
                });
                let groups = [&members, &joined, &left].map(|nodes| self.group(node, nodes));
                let [Some(members), Some(joined), Some(left)] = groups else { return };
                let view = Membership { ring, members, joined, left };
                self.observe(node, What::Synced(view));
                self.start_stability_check();
                self.fires_on(node, RingState::Synchronizing);
            }
            Notice::State { node: whose, state } => {
                self.trace.story(self.now, Some(node), || format!("node {whose} is {state:?}"));
            }
            Notice::Data { .. } | Notice::Port { .. } => self.at_port(node, &notice),
            Notice::TryShutdown(_)
            | Notice::ConfigUpdate { .. }
            | Notice::Group(_)
            | Notice::View(_)
            | Notice::Key(_)
            | Notice::Object(_) => {
                self.trace.fine(self.now, Some(node), || format!("{notice:?}"));
            }
            Notice::Quorum(verdict) => {
                self.trace.story(self.now, Some(node), || verdict.to_string());
                self.judge_verdict(node, &verdict);
                let (present, needed) = (verdict.present.get(), verdict.needed.get());
                let count = Count { quorate: verdict.quorate, present, needed };
                self.observe_count(node, CountEvent::Announced(count));
                self.observe(node, What::Verdict { quorate: verdict.quorate });
            }
        }
    }

    /// Logs a notice to a program that listens on a port.
    fn at_port(&mut self, node: usize, notice: &Notice) {
        let text = if let Notice::Data { from, from_port, payload } = notice {
            format!("from port {from_port} of {from}: {}", String::from_utf8_lossy(payload))
        } else if let Notice::Port { node, port, open } = notice {
            format!("port {port} of {node} is {}", if *open { "open" } else { "closed" })
        } else {
            format!("{notice:?}")
        };
        self.trace.story(self.now, Some(node), || text);
    }

    fn configuration(&mut self, node: usize, configuration: &Configuration) {
        let Configuration { kind, ring, previous, members, joined, left, change } = configuration;
        self.trace.story(self.now, Some(node), || {
            let kind = match kind {
                Kind::Transitional => "transitional to",
                Kind::Regular => "regular",
            };
            let gone =
                if left.is_empty() { String::new() } else { format!(" left {}", list(left)) };
            format!("{kind} {ring} members {}{gone} ({})", list(members), change.cause)
        });
        let cause = change.cause;
        let groups = [members, joined, left].map(|nodes| self.group(node, nodes));
        let [Some(members), Some(joined), Some(left)] = groups else { return };
        let change = Change { ring: *ring, previous: *previous, members, joined, left };
        self.figures.configurations += 1;
        self.check_stability(node);
        match kind {
            Kind::Transitional => self.observe(node, What::Transitional(change)),
            Kind::Regular => {
                self.figures.memberships += 1;
                self.check_evictions(node, change.ring, members);
                self.observe(node, What::Regular(change));
                if let Some(left) = previous {
                    self.observe_reason(node, *left, cause);
                }
                self.fires_on(node, RingState::Installing);
            }
        }
    }

    fn message(&mut self, node: usize, from: NodeId, guarantee: Guarantee, payload: &Bytes) {
        self.figures.messages += 1;
        self.note_delivery(node);
        self.figures.bytes += u64::try_from(payload.len()).expect("sizes have 64 bits at most");
        let sender = self.nodes.iter().position(|other| other.id() == from);
        let (Some(message), Some(from)) = (message::decode(payload), sender) else {
            let detail = format!("{} bytes in the name of {from}, never sent", payload.len());
            self.fail(crate::check::no_invention::NAME, &Breach::of(node), detail);
            return;
        };
        self.trace.story(self.now, Some(node), || {
            let safe = if guarantee == Guarantee::Safe { " safe" } else { "" };
            format!("delivers {}{safe}", self.nodes[from].label(message.number))
        });
        self.observe(node, What::Delivered { message, from, guarantee, payload });
    }

    /// Returns the indices of these nodes. A node that is not in the plan is a violation.
    fn group(&mut self, node: usize, ids: &NodeSet) -> Option<NodeIndexSet> {
        let index = |id: &NodeId| self.nodes.iter().position(|node| node.id() == *id);
        let group: Option<NodeIndexSet> = ids.iter().map(index).collect();
        if group.is_none() {
            let detail = format!("names a node that does not exist: {ids:?}");
            self.fail(crate::check::configurations::NAME, &Breach::of(node), detail);
        }
        group
    }

    /// Multicasts a client message that has this name in the trace.
    pub fn multicast_as(&mut self, node: usize, name: &str, guarantee: Guarantee, size: usize) {
        let number = self.nodes[node].sent;
        self.trace.story(self.now, Some(node), || format!("says {name}"));
        self.nodes[node].labels.insert(number, name.into());
        self.multicast(node, guarantee, size);
    }

    /// Multicasts a new message of this size for a client.
    pub fn multicast(&mut self, node: usize, guarantee: Guarantee, size: usize) {
        if !self.nodes[node].is_up() || self.nodes[node].is_paused() {
            return;
        }
        let id = MessageId { sender: node, number: self.nodes[node].sent };
        self.nodes[node].sent += 1;
        let payload = message::encode(id, size);
        self.trace.fine(self.now, Some(node), || format!("says {id}, {size} bytes, {guarantee:?}"));
        self.observe(node, What::Submitted { message: id, guarantee, payload: &payload });
        let command = Command::Multicast { guarantee, payload };
        self.nodes[node].send_message(self.now, id, command);
        self.settle(node);
    }
}

/// Formats a pause event for the trace.
fn silent(silence: &PauseEvent) -> String {
    match silence {
        PauseEvent::Waiting { nodes, left } => format!("waits for {} for {left:?}", list(nodes)),
        PauseEvent::Resumed { nodes, span } => {
            format!("{} kept the place for {span:?}", list(nodes))
        }
        PauseEvent::Bypassed { node } => format!("{node} is bypassed"),
        PauseEvent::Returned { node, span } => format!("{node} is back after {span:?}"),
        PauseEvent::Paused { node, span, timeout } => {
            format!("{node} was paused for {span:?} and left out after {timeout:?}")
        }
    }
}

/// Formats a reply in one line.
fn told(reply: &Reply) -> String {
    if let Reply::Refused(Refusal::Port(why)) = reply {
        return why.to_string();
    }
    if let Reply::Objects(Err(why)) = reply {
        return why.to_string();
    }
    if *reply == Reply::Done { "done".into() } else { format!("{reply:?}") }
}

pub(super) fn list(nodes: &NodeSet) -> String {
    let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    format!("{{{}}}", names.join(" "))
}
