//! Commands of the program that runs a quorum device, and which session may give them.

use quorum::DeviceRefused;
use totem::Instant;

use super::Voting;
use crate::command::{DeviceCommand, SessionId};
use crate::effect::Node;

impl Voting {
    pub(super) fn on_device(
        &mut self,
        now: Instant,
        session: SessionId,
        command: DeviceCommand,
        nodes: &[Node],
    ) -> Result<(), DeviceRefused> {
        let is_owner = self.device == Some(session);
        if is_owner && matches!(command, DeviceCommand::Poll(_) | DeviceCommand::Vouch(_)) {
            self.is_leased = false;
        }
        match command {
            DeviceCommand::Register { name, .. } | DeviceCommand::Update { name, .. }
                if nodes.iter().any(|node| node.name == name) =>
            {
                Err(DeviceRefused::NameOfNode)
            }
            // The session that registers a device controls it. A live device already has such a
            // session.
            DeviceCommand::Register { .. }
                if self.device.is_some() && !is_owner && self.is_alive() =>
            {
                Err(DeviceRefused::InUse)
            }
            DeviceCommand::Register { name, votes } => {
                if self.device.is_none() {
                    // A new program knows nothing about a vote that has outlived its session.
                    self.quorum.lose_device();
                }
                self.quorum.register_device(&name, votes)?;
                self.device = Some(session);
                Ok(())
            }
            // The successor of a program takes such a vote over.
            DeviceCommand::Update { name, votes } if self.device.is_none() && self.is_alive() => {
                self.quorum.update_device(&name, votes)?;
                self.device = Some(session);
                Ok(())
            }
            DeviceCommand::Poll(_)
            | DeviceCommand::Vouch(_)
            | DeviceCommand::VouchUntil(_)
            | DeviceCommand::Update { .. }
            | DeviceCommand::Win(_)
            | DeviceCommand::Unregister
                if !is_owner =>
            {
                Err(DeviceRefused::None)
            }
            DeviceCommand::Poll(alive) => self.quorum.poll_device(now, alive),
            DeviceCommand::Vouch(alive) => self.quorum.poll_witness(now, alive),
            DeviceCommand::VouchUntil(until) => {
                self.is_leased = true;
                self.quorum.poll_witness_until(now, until)
            }
            DeviceCommand::Update { name, votes } => self.quorum.update_device(&name, votes),
            DeviceCommand::Win(wins) => self.quorum.set_master_wins(wins),
            DeviceCommand::Unregister => {
                self.quorum.unregister_device()?;
                self.device = None;
                Ok(())
            }
        }
    }

    fn is_alive(&self) -> bool {
        self.quorum.device().is_some_and(|device| device.alive_since.is_some())
    }
}
