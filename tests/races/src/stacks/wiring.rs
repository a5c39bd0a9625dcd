//! Two ways to join stack and transport: [`LinkedStack`], and direct calls as a baseline for it.

use daemon::stack::effect::{Effect, Report};
use daemon::stack::{Adapter, Config, Inbound, LinkedStack, Stack};
use totem::{Input, Instant};

use super::adapter::MemoryAdapter;

/// The calls between a stack and its transport.
pub(crate) trait Wiring {
    fn start(config: Config, now: Instant) -> Self;

    fn stack(&mut self) -> &mut Stack;

    /// Passes all received datagrams through the transport to the stack.
    fn receive(&mut self, now: Instant, adapter: &mut MemoryAdapter);

    /// Executes the queued effects. `with_timers` also runs the timers of the transport, and
    /// returns the next deadline.
    fn execute(
        &mut self,
        now: Instant,
        adapter: &mut MemoryAdapter,
        with_timers: bool,
        on_effect: impl FnMut(&mut Stack, &Effect),
    ) -> Option<Instant>;
}

/// The calls of `daemon/src/shell.rs`.
impl Wiring for LinkedStack {
    fn start(config: Config, now: Instant) -> Self {
        Self::new(config, now)
    }

    fn stack(&mut self) -> &mut Stack {
        self
    }

    fn receive(&mut self, now: Instant, adapter: &mut MemoryAdapter) {
        while let Some(Inbound::Packet { from, bytes }) = adapter.next_packet(now) {
            self.handle(now, Input::Packet { from, bytes }).expect("a correct peer");
        }
    }

    fn execute(
        &mut self,
        now: Instant,
        adapter: &mut MemoryAdapter,
        with_timers: bool,
        mut on_effect: impl FnMut(&mut Stack, &Effect),
    ) -> Option<Instant> {
        while with_timers || self.has_effects() {
            let effect = self.poll(now, adapter);
            if let Effect::Wait(deadline) = effect {
                return deadline.map(|deadline| deadline.at);
            }
            on_effect(self, &effect);
        }
        None
    }
}

/// The calls of `daemon/src/shell.rs` in release 0.4, without the checks for relayed packets and
/// for a key rotation. So this baseline is a little cheaper than the wiring of that release.
impl Wiring for Stack {
    fn start(config: Config, now: Instant) -> Self {
        let mut stack = Self::new(config, now);
        stack.expect_relays();
        stack
    }

    fn stack(&mut self) -> &mut Stack {
        self
    }

    fn receive(&mut self, now: Instant, adapter: &mut MemoryAdapter) {
        while let Some(packet) = adapter.next_datagram(now) {
            let origin = packet.origin;
            let Ok(opened) = adapter.decrypt(now, packet) else { continue };
            let from = opened.from;
            if let Some(bytes) = adapter.transport().receive(now, origin, opened) {
                self.handle(now, Input::Packet { from, bytes }).expect("a correct peer");
            }
        }
    }

    fn execute(
        &mut self,
        now: Instant,
        adapter: &mut MemoryAdapter,
        with_timers: bool,
        mut on_effect: impl FnMut(&mut Stack, &Effect),
    ) -> Option<Instant> {
        adapter.transport().set_time(now);
        loop {
            let effect = self.poll();
            if let Effect::Send { to, packet } = &effect {
                adapter.send_packet(*to, packet, self.attempt());
            } else if let Effect::Report(Report::Installed(configuration)) = &effect {
                adapter.set_members(&configuration.members);
                adapter.transport().links.set_relay_peers(self.relay_peers(now));
            } else if let Effect::Wait(deadline) = effect {
                if !with_timers {
                    return None;
                }
                let has_changed = adapter.run_timers(now);
                self.set_path_mtu(adapter.transport().links.mtu());
                if !has_changed {
                    let paths = adapter.transport().links.due();
                    return Some(deadline.map_or(paths, |ring| ring.at.min(paths)));
                }
                adapter.transport().links.set_relay_peers(self.relay_peers(now));
                self.update_links(now, adapter.link_reports());
            } else {
                on_effect(self, &effect);
            }
        }
    }
}
