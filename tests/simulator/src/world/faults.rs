//! Injects the faults of a plan or scenario into the world.
//!
//! Packets that a crashed node has sent before still arrive.

use core::time::Duration;

use bytes::Bytes;
use daemon::stack::command::{Command, Leave, RequestId, SessionId, VoteCommand};
use totem::wire::Packet;
use totem::{Guarantee, Input, NodeId};

use super::{ScheduledEvent, World};
use crate::check::groups::Event as GroupEvent;
use crate::check::history::What;
use crate::check::versions::Event;
use crate::disk::DiskState;
use crate::encryption::KeyStep;
use crate::faults::{Fault, RingState, Trigger};
use crate::network::{ALL, Port};

impl World {
    /// Injects a fault now.
    pub fn inject(&mut self, fault: &Fault) {
        if !self.is_applicable(fault) {
            return;
        }
        self.figures.count(fault.kind());
        self.brace(fault);
        self.note_pause(fault);
        match *fault {
            Fault::Crash { node, written } => {
                self.trace.story(self.now, Some(node), || "crash".into());
                self.stop(node, written);
            }
            Fault::Start { node } => self.begin(node),
            Fault::Forget { node, starts } => self.nodes[node].forget(starts),
            Fault::Pause { node, length } => self.pause(node, length, false),
            Fault::Freeze { node, length } => self.pause(node, length, true),
            Fault::Disk { node, health } => self.set_disk(node, health),
            Fault::Leave { node } => self.leave(node, false),
            Fault::Remove { node } => self.leave(node, true),
            Fault::Kill { by, node } => self.kill(by, self.nodes[node].id()),
            Fault::Votes { by, node, votes } => self.set_votes(by, node, votes),
            Fault::Expected { by, votes } => self.expect(by, votes),
            Fault::Dirty { node } => self.set_dirty(node),
            Fault::Cut { from, to } => self.cut(from, to, true),
            Fault::Mend { from, to } => self.cut(from, to, false),
            Fault::Filter { from, to, port, most } => self.filter(from, to, port, most),
            Fault::Split(group) => {
                self.trace.story(self.now, None, || format!("partition around {group:?}"));
                self.network.split(group);
            }
            Fault::Join => {
                self.trace.story(self.now, None, || "all links mended".into());
                self.network.join();
                self.repair();
            }
            Fault::Link { from, to, quality } => self.network.set(from, to, quality),
            Fault::Weather(quality) => self.network.set_all(quality),
            Fault::Cable(cable) => self.lay(cable),
            Fault::Address { node, at } => self.readdress(node, at),
            Fault::Name { node, seen_by, seen } => self.rename(node, seen_by, seen),
            Fault::FalseHint { to, about } => {
                let about = self.nodes[about].id();
                self.trace.fine(self.now, Some(to), || format!("false hint about {about}"));
                self.handle(to, Input::Unreachable(about));
            }
            Fault::Visit { node } => self.visit(node),
            Fault::Reload { node, newer, refuser } => self.reload(node, newer, refuser),
            Fault::Revote { node, change } => self.revote(node, &change),
            Fault::Edit { node, change } => self.edit(node, &change),
            Fault::Directory { everyone } => self.directory(everyone),
            Fault::Retune { node, tuning } => {
                self.trace.fine(self.now, Some(node), || format!("{tuning:?}"));
                self.nodes[node].retune(&self.plan, self.now, tuning);
                self.settle(node);
            }
            Fault::Key { node, step } => self.change_key(node, step),
            Fault::Flood { messages } => self.flood(messages),
            Fault::Program { node, ref act } => self.act(node, act.clone()),
            Fault::When(ref trigger) => self.triggers.push((**trigger).clone()),
        }
    }

    /// A program on the node reports that it has state, so the node must not merge with another
    /// partition.
    fn set_dirty(&mut self, node: usize) {
        self.trace.story(self.now, Some(node), || "has state".into());
        self.nodes[node].command(self.now, Command::SetDirty);
        self.settle(node);
    }

    /// Adjusts the liveness checks to this fault.
    fn brace(&mut self, fault: &Fault) {
        if self.may_end_ring(fault) {
            self.excuse();
        }
        let harmless = matches!(
            fault,
            Fault::FalseHint { .. }
                | Fault::Visit { .. }
                | Fault::When(_)
                | Fault::Cable(_)
                | Fault::Name { .. }
        );
        if !harmless {
            self.disturb();
        }
    }

    /// A node with a faulty disk may interrupt the ring that admits this one, again and again.
    fn begin(&mut self, node: usize) {
        if !self.can_start(node) {
            return self.restart_later(node);
        }
        self.start(node);
        if self.nodes.iter().any(|node| node.disk.may_block()) {
            self.repair();
        }
    }

    fn leave(&mut self, node: usize, remove: bool) {
        self.trace.story(self.now, Some(node), || {
            if remove { "leave remove".into() } else { "leave".into() }
        });
        let leave = Leave { remove, force: true };
        self.nodes[node].command(self.now, Command::Leave(leave));
        self.settle(node);
    }

    fn kill(&mut self, by: usize, victim: NodeId) {
        self.trace.story(self.now, Some(by), || format!("kill {victim}"));
        self.nodes[by].command(self.now, Command::Kill(victim));
        self.settle(by);
    }

    fn set_votes(&mut self, by: usize, node: usize, votes: u32) {
        let (node, votes) = (self.nodes[node].id(), quorum::Votes::new(votes));
        let words = format!("votes {node} {votes}");
        self.ask(by, &words, Command::Vote(VoteCommand::Votes { node, votes }));
    }

    fn expect(&mut self, by: usize, votes: u32) {
        let expected = VoteCommand::Expected(quorum::Votes::new(votes));
        self.ask(by, &format!("expected {votes}"), Command::Vote(expected));
    }

    /// An operator of this node sends a request. `words` is its text in the trace.
    pub fn ask(&mut self, node: usize, words: &str, command: Command) {
        self.trace.story(self.now, Some(node), || format!("asks: {words}"));
        self.nodes[node].ask(self.now, words, command);
        self.settle(node);
    }

    /// Sends a request of a further client, and ignores the reply.
    pub fn ask_as(&mut self, node: usize, session: SessionId, command: Command) {
        self.nodes[node].request(self.now, RequestId { session, number: u64::MAX }, command);
        self.settle(node);
    }

    /// The program of the node's quorum device disconnects.
    pub fn hang_up(&mut self, node: usize) {
        self.trace.story(self.now, Some(node), || "device program gone".into());
        self.nodes[node].hang_up(self.now);
        self.settle(node);
    }

    fn is_applicable(&self, fault: &Fault) -> bool {
        match *fault {
            Fault::Crash { node, .. } => self.nodes[node].is_up(),
            Fault::Forget { node, .. } | Fault::Edit { node, .. } => !self.nodes[node].is_up(),
            // Nodes that must stay down after healing do not start, even if it was planned.
            Fault::Start { node } => {
                let dead = self.is_healing() && self.plan.dead.contains(&node);
                !self.nodes[node].is_up() && !dead
            }
            Fault::Pause { node, .. }
            | Fault::Freeze { node, .. }
            | Fault::Leave { node }
            | Fault::Remove { node }
            | Fault::Expected { by: node, .. }
            | Fault::Kill { by: node, .. }
            | Fault::Votes { by: node, .. }
            | Fault::Dirty { node }
            | Fault::Reload { node, .. }
            | Fault::Revote { node, .. }
            | Fault::Program { node, .. }
            | Fault::Visit { node } => self.nodes[node].is_up() && !self.nodes[node].is_paused(),
            Fault::FalseHint { to, about } => to != about && self.nodes[to].is_up(),
            Fault::Cut { .. }
            | Fault::Address { .. }
            | Fault::Name { .. }
            | Fault::Mend { .. }
            | Fault::Filter { .. }
            | Fault::Disk { .. }
            | Fault::Split(_)
            | Fault::Join
            | Fault::Link { .. }
            | Fault::Weather(_)
            | Fault::Cable(_)
            | Fault::Directory { .. }
            | Fault::Retune { .. }
            | Fault::Key { .. }
            | Fault::Flood { .. }
            | Fault::When(_) => true,
        }
    }

    fn cut(&mut self, from: usize, to: usize, cut: bool) {
        let (a, b) = (self.nodes[from].id(), self.nodes[to].id());
        let what = if cut { "cut" } else { "mended" };
        self.trace.story(self.now, None, || format!("{what} {a} > {b}"));
        self.network.cut(from, to, cut);
    }

    fn filter(&mut self, from: usize, to: usize, port: Port, most: usize) {
        let (a, b) = (self.nodes[from].id(), self.nodes[to].id());
        let kind = match port {
            Port::Token => "unicast",
            Port::Data => "multicast",
        };
        self.trace.story(self.now, None, || match most {
            0 => format!("cut {kind} {a} > {b}"),
            ALL => format!("mended {kind} {a} > {b}"),
            most => format!("cut {kind} above {most} bytes {a} > {b}"),
        });
        self.network.filter(from, to, port, most);
        if self.plan.demand.is_some() && matches!(port, Port::Data) {
            // The others cannot notice the filter before the node sends something.
            self.multicast(from, Guarantee::Agreed, 60);
        }
    }

    fn start(&mut self, node: usize) {
        self.trace.story(self.now, Some(node), || "start".into());
        self.note_absence(node);
        self.observe(node, What::Started);
        let text = self.nodes[node].disk.conf().clone();
        self.observe_version(node, Event::GoesBy(text));
        self.nodes[node].start(&self.plan, node, self.now);
        self.place(node);
        self.settle(node);
    }

    /// Ends a daemon, whatever the reason.
    pub(super) fn stop(&mut self, node: usize, written: bool) {
        self.nodes[node].stop(written);
        self.disturb();
        self.note_absence(node);
        self.observe_group(node, GroupEvent::Ended);
        self.observe(node, What::Failed);
        self.observe_version(node, Event::Ended);
        let text = self.nodes[node].disk.conf().clone();
        self.observe_version(node, Event::OnDisk(text));
    }

    pub(super) fn restart_later(&mut self, node: usize) {
        self.schedule(Duration::from_millis(10), ScheduledEvent::Fault(Fault::Start { node }));
    }

    fn pause(&mut self, node: usize, length: Duration, frozen: bool) {
        self.trace.story(self.now, Some(node), || {
            format!("{} for {length:?}", if frozen { "host stands still" } else { "stopped" })
        });
        if frozen {
            self.nodes[node].freeze(self.now);
        } else {
            self.nodes[node].pause();
        }
        self.note_connectivity();
        let boot = self.nodes[node].boot();
        self.schedule(length, ScheduledEvent::Resume { node, boot });
    }

    pub(super) fn resume(&mut self, node: usize, boot: u64) {
        if self.nodes[node].boot() != boot {
            return;
        }
        let Some(missed) = self.nodes[node].resume(self.now) else { return };
        self.disturb();
        self.note_connectivity();
        self.trace.story(self.now, Some(node), || "goes on".into());
        self.nodes[node].catch_up(&self.plan, self.now);
        // A resumed daemon finds its timer and its sockets ready at the same time, and may handle
        // either of them first.
        let timer_first = self.rng.once_in(2);
        if missed.timeout && timer_first {
            self.handle(node, Input::Timeout);
        }
        for input in missed.inputs {
            self.handle(node, input);
        }
        for (socket, parcel) in missed.parcels {
            self.receive(node, socket, &parcel);
        }
        if missed.timeout && !timer_first {
            self.handle(node, Input::Timeout);
        }
        self.set_alarm(node);
    }

    pub(super) fn set_disk(&mut self, node: usize, health: DiskState) {
        self.trace.story(self.now, Some(node), || match health {
            DiskState::Good => "disk works".into(),
            DiskState::Slow(span) => format!("disk takes {span:?} longer"),
            DiskState::Stuck => "disk stands still".into(),
            DiskState::Full => "disk is full".into(),
            DiskState::Lossy => "disk loses a file at the next crash".into(),
        });
        self.nodes[node].disk.health = health;
        self.finish_record(node);
        if let Some(ticket) = self.nodes[node].disk.last_store() {
            self.finish_store(node, ticket);
        }
    }

    fn change_key(&mut self, node: usize, step: KeyStep) {
        if self.nodes[node].change_key(step) {
            self.figures.count("keys changed");
            self.trace.story(self.now, Some(node), || match step {
                KeyStep::Learn => "knows the next key".into(),
                KeyStep::Use => "seals with the next key".into(),
            });
        }
    }

    fn visit(&mut self, node: usize) {
        let ring = self.checks.history().local_ring(node).map(|local| local.ring);
        let came = self.nodes[node].visit(self.now, ring);
        let what = if came { "comes" } else { "is gone" };
        self.trace.fine(self.now, Some(node), || format!("a second client {what}"));
        self.settle(node);
    }

    fn flood(&mut self, messages: usize) {
        for node in 0..self.nodes.len() {
            for _ in 0..messages {
                self.send_random_message(node);
            }
        }
    }

    /// Lets a client send messages now and repeats this until healing.
    pub(super) fn send_burst(&mut self, node: usize) {
        if self.is_healing() {
            return;
        }
        let burst = self.clients.size(1, self.plan.traffic.burst);
        for _ in 0..burst {
            self.send_random_message(node);
        }
        let pause = self.draw(self.plan.traffic.pause);
        self.schedule(pause, ScheduledEvent::Say { node });
    }

    pub(super) fn send_random_message(&mut self, node: usize) {
        let traffic = self.plan.traffic;
        let packet = self.plan.limits.packet;
        let safe = self.clients.chance(traffic.safe);
        let guarantee = if safe { Guarantee::Safe } else { Guarantee::Agreed };
        let size = if self.clients.chance(traffic.huge) {
            self.clients.size(100 << 10, 110 << 10)
        } else if self.clients.chance(traffic.long) {
            self.clients.size(packet / 2, packet * 5)
        } else {
            self.clients.size(1, 120)
        };
        self.multicast(node, guarantee, size);
    }

    /// Fires the triggers for this state of a node. Returns whether one of them does more than send
    /// a request to a daemon.
    pub(super) fn fires_on(&mut self, node: usize, moment: RingState) -> bool {
        let fires = |trigger: &mut Trigger| {
            let here = trigger.node == node && trigger.moment == moment;
            let passes = here && trigger.passing > 0;
            trigger.passing -= u32::from(passes);
            here && !passes
        };
        let firing: Vec<Trigger> = self.triggers.extract_if(.., fires).collect();
        let asked = |fault: &Fault| {
            matches!(fault, Fault::Program { .. } | Fault::Votes { .. } | Fault::Expected { .. })
        };
        for trigger in &firing {
            if asked(&trigger.fault) {
                // The daemon processes the request after its current event.
                self.schedule(Duration::ZERO, ScheduledEvent::Fault(trigger.fault.clone()));
            } else {
                self.inject(&trigger.fault);
            }
        }
        firing.iter().any(|trigger| !asked(&trigger.fault))
    }

    /// Fires the triggers for the receipt of such a packet. The packet is lost then.
    pub(super) fn fires_on_receipt(&mut self, node: usize, bytes: &Bytes) -> bool {
        let moment = match Packet::decode(bytes) {
            Ok(Packet::Token(token)) => {
                let installed = self.checks.history().local_ring(node).map(|local| local.ring);
                if installed == Some(token.ring) {
                    RingState::HoldingToken
                } else {
                    RingState::Recovering
                }
            }
            Ok(Packet::Commit(_)) => RingState::Committing,
            Ok(Packet::Frame(_) | Packet::Join(_) | Packet::Beacon(_) | Packet::Signal(_))
            | Err(_) => return false,
        };
        self.fires_on(node, moment)
    }
}
