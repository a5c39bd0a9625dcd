//! Joins the [`Stack`] and the [`totem::Transport`] of a node, for the daemon, the simulator and
//! the test kit of the library.
//!
//! The transport needs the packets, members and relay peers of the stack. The stack needs the path
//! MTU and the link status of the transport. A key rotation and a restart involve both. Only this
//! module passes these between them. A shell supplies its sockets as an [`Adapter`], and repeats:
//!
//! 1. Pass each result of [`Adapter::next_packet`], and each other event, to [`Stack::handle`].
//! 2. Execute the effects of [`LinkedStack::poll`], up to `Wait`.

mod adapter;
mod rotation;

use std::ops::{Deref, DerefMut};

use totem::{Deadline, Instant, NodeSet, Timer};

pub use self::adapter::{Adapter, Inbound, SealedPacket};
use self::rotation::Rotation;
use crate::effect::{Effect, Report};
use crate::{Config, KeySetup, Stack};

/// A [`Stack`] that sends through a transport. Inputs, commands and queries are those of the stack.
///
/// The [`Adapter`] owns the transport, because the network interface of the daemon also works
/// without a stack. Each call must get the same adapter.
#[derive(Debug)]
pub struct LinkedStack {
    stack: Stack,
    rotation: Rotation,
    has_updated_links: bool,
}

impl LinkedStack {
    /// Starts the node.
    ///
    /// # Panics
    /// As for [`Stack::new`].
    #[must_use]
    pub fn new(config: Config, now: Instant) -> Self {
        let stack = Stack::new(config, now);
        Self { stack, rotation: Rotation::default(), has_updated_links: false }
    }

    /// Removes the next effect. The packet of an `Effect::Send` has been passed to the adapter
    /// already, and is returned only for traces.
    ///
    /// After the last effect, this runs the timers of the transport. `Wait` has the earliest
    /// deadline of stack and transport.
    #[inline]
    pub fn poll(&mut self, now: Instant, adapter: &mut impl Adapter) -> Effect {
        adapter.transport().set_time(now);
        if !self.has_effects() {
            self.maintain(now, adapter);
        }
        // Effects are large, so each one is read in the queue and moved only once.
        match self.stack.outbox.peek() {
            None => return Effect::Wait(self.deadline(adapter)),
            Some(Effect::Send { to, packet }) => {
                adapter.send_packet(*to, packet, self.stack.outbox.next_attempt());
            }
            Some(Effect::Report(Report::Installed(configuration))) => {
                adapter.set_members(&configuration.members);
                self.update_relay_peers(now, adapter);
            }
            Some(_) => {}
        }
        self.stack.poll()
    }

    /// Whether effects are queued. A shell with further requests may stop polling when this is
    /// `false`, so that the adapter collects their frames. It must poll up to `Wait` after the last
    /// request.
    #[inline]
    #[must_use]
    pub fn has_effects(&self) -> bool {
        self.stack.outbox.peek().is_some()
    }

    /// Whether the status of the links was updated since the last call.
    pub const fn take_link_update(&mut self) -> bool {
        std::mem::replace(&mut self.has_updated_links, false)
    }

    /// Continues as a restarted node after [`Inbound::Outdated`], with a higher boot id for the
    /// ring and a higher epoch for the packets.
    pub fn restart(&mut self, now: Instant, boot: u64, epoch: u64, adapter: &mut impl Adapter) {
        adapter.set_members(&NodeSet::new());
        adapter.transport().seal.restart(epoch);
        self.stack.restart_ring(now, boot);
    }

    /// Lets the nodes agree on a key, because the configuration names none. The stored key applies
    /// at once, so a shell calls this before its first poll.
    pub fn start_key_agreement(
        &mut self,
        now: Instant,
        setup: KeySetup,
        adapter: &mut impl Adapter,
    ) {
        self.stack.set_key_setup(now, Some(setup));
        self.stack.follow_seal(now, &mut adapter.transport().seal);
    }

    /// Leaves the keys of the transport to the shell again.
    pub fn end_key_agreement(&mut self, now: Instant, adapter: &mut impl Adapter) {
        self.stack.follow_seal(now, &mut adapter.transport().seal);
        self.stack.set_key_setup(now, None);
    }

    /// Maintains keys, links and paths, until that is done or has caused an effect.
    fn maintain(&mut self, now: Instant, adapter: &mut impl Adapter) {
        self.stack.follow_seal(now, &mut adapter.transport().seal);
        self.rotate_keys(now, adapter);
        if !adapter.has_paths() {
            return;
        }
        self.stack.expect_relays();
        adapter.transport().links.set_lateness(self.stack.ring.lateness());
        while !self.has_effects() {
            let has_changed = adapter.run_timers(now);
            self.stack.set_path_mtu(adapter.transport().links.mtu());
            if !has_changed {
                return;
            }
            self.update_relay_peers(now, adapter);
            self.stack.update_links(now, adapter.link_reports());
            self.has_updated_links = true;
        }
    }

    /// Retires the old key at the end of a key rotation.
    fn rotate_keys(&mut self, now: Instant, adapter: &mut impl Adapter) {
        if adapter.transport().seal.keys().old().is_some() {
            let members = self.stack.ring_members();
            if !members.is_empty() {
                adapter.retire_key(&members);
            }
        }
        if self.rotation.greets(now, adapter.transport().seal.keys()) {
            self.stack.probe_members(now);
        }
    }

    fn update_relay_peers(&self, now: Instant, adapter: &mut impl Adapter) {
        if adapter.has_paths() {
            adapter.transport().links.set_relay_peers(self.stack.relay_peers(now));
        }
    }

    fn deadline(&mut self, adapter: &mut impl Adapter) -> Option<Deadline> {
        let paths = adapter.has_paths().then(|| adapter.transport().links.due());
        // As for the services, only the time matters.
        let others = paths.into_iter().chain(self.rotation.deadline());
        let others = others.map(|at| Deadline { at, why: Timer::Leave });
        self.stack.earliest().into_iter().chain(others).min_by_key(|deadline| deadline.at)
    }
}

impl Deref for LinkedStack {
    type Target = Stack;

    #[inline]
    fn deref(&self) -> &Stack {
        &self.stack
    }
}

impl DerefMut for LinkedStack {
    #[inline]
    fn deref_mut(&mut self) -> &mut Stack {
        &mut self.stack
    }
}
