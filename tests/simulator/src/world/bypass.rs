//! False alarms: a member bypasses its successor just after it has sent the token, so that two
//! rival tokens race. They excuse no violation of any property.

use core::time::Duration;

use bytes::Bytes;
use totem::Input;
use totem::wire::{Body, Bypass, Frame, Packet, Token};

use super::{ScheduledEvent, World};

impl World {
    /// Called for each packet that a node sends.
    pub(super) fn watch_bypass(&mut self, node: usize, packet: &Bytes) {
        if self.plan.timing.bypass.is_none() {
            return;
        }
        match Packet::decode(packet) {
            Ok(Packet::Frame(Frame { body: Body::Skip(_), .. })) => {
                self.figures.count("skip frame");
            }
            Ok(Packet::Token(Token { bypass, .. })) => {
                if bypass != Bypass::Off && self.rng.chance(self.plan.false_alarms) {
                    let after = self.rng.duration(Duration::ZERO, self.plan.calm.latency.most);
                    self.schedule(after, ScheduledEvent::FalseAlarm { node });
                }
            }
            Ok(_) | Err(_) => {}
        }
    }

    pub(super) fn false_alarm(&mut self, node: usize) {
        if !self.is_healing() && self.nodes[node].is_up() {
            self.figures.count("false alarm");
            self.trace.fine(self.now, Some(node), || "false alarm".into());
            self.handle(node, Input::FalseAlarm);
        }
    }
}
