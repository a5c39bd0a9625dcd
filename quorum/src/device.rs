//! The quorum device of one node: a program that adds votes while it sends heartbeats, such as
//! `qdiskd` or `corosync-qdevice`.
//!
//! There are two kinds. A plain device votes for its node regardless of the membership. A *witness*
//! (`corosync-qdevice`) votes for one membership at a time, and its vote is void once a member is
//! lost.
//!
//! A device stops counting when its heartbeat times out.
//!
//! The device itself must guarantee that it is alive on one side of a partition only, and that it
//! changes sides only after the heartbeat timeout, because the old side may count it until then.
//! Then its votes count like those of one more node. A device that breaks this rule can make two
//! partitions quorate.

use alloc::string::String;
use core::time::Duration;

use totem::Instant;

use crate::error::DeviceRefused;
use crate::votes::Votes;

/// Longest name of a quorum device, in bytes.
pub const MAX_DEVICE_NAME: usize = 255;

/// The quorum device of this node, if one is registered.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Device {
    registered: Option<RegisteredDevice>,
}

/// A registered quorum device.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RegisteredDevice {
    /// Name given by its program.
    pub name: String,
    /// Votes that the device adds while it is alive.
    pub votes: Votes,
    /// Start of the current series of heartbeats; `None` while the device is not alive.
    pub alive_since: Option<Instant>,
    /// End of the heartbeat timeout.
    expires: Option<Instant>,
    /// The device votes for one membership at a time.
    witness: bool,
    /// The witness has not voted on the new membership yet.
    vote_awaited: bool,
    /// The side of the device is quorate regardless of its number of nodes (Corosync's
    /// `master_wins`).
    pub master_wins: bool,
}

impl Device {
    pub(crate) const fn registered(&self) -> Option<&RegisteredDevice> {
        self.registered.as_ref()
    }

    /// Registers a device, or changes the votes of the registered device with this name.
    pub(crate) fn register(&mut self, name: &str, votes: Votes) -> Result<(), DeviceRefused> {
        check_name(name)?;
        match &mut self.registered {
            Some(registered) if registered.name == name => registered.votes = votes,
            Some(_) => return Err(DeviceRefused::Other),
            None => {
                let name = String::from(name);
                self.registered = Some(RegisteredDevice {
                    name,
                    votes,
                    alive_since: None,
                    expires: None,
                    witness: false,
                    vote_awaited: false,
                    master_wins: false,
                });
            }
        }
        Ok(())
    }

    /// Renames the device and changes its votes.
    pub(crate) fn update(&mut self, name: &str, votes: Votes) -> Result<(), DeviceRefused> {
        check_name(name)?;
        let registered = self.registered.as_mut().ok_or(DeviceRefused::None)?;
        registered.name = String::from(name);
        registered.votes = votes;
        Ok(())
    }

    /// Changes the votes of the device, if one is registered.
    pub(crate) const fn set_votes(&mut self, votes: Votes) {
        if let Some(registered) = &mut self.registered {
            registered.votes = votes;
        }
    }

    /// Sets Corosync's `master_wins`.
    pub(crate) fn set_master_wins(&mut self, wins: bool) -> Result<(), DeviceRefused> {
        self.registered.as_mut().ok_or(DeviceRefused::None)?.master_wins = wins;
        Ok(())
    }

    /// Whether `master_wins` is set.
    pub(crate) fn master_wins(&self) -> bool {
        self.registered.as_ref().is_some_and(|it| it.master_wins)
    }

    /// Sets whether the device is a witness.
    pub(crate) const fn set_witness(&mut self, witness: bool) {
        if let Some(registered) = &mut self.registered {
            registered.witness = witness;
        }
    }

    /// Discards the vote of a witness after the loss of a member.
    pub(crate) fn void_vote(&mut self) {
        if let Some(registered) = self.registered.as_mut().filter(|device| device.witness) {
            (registered.alive_since, registered.expires) = (None, None);
            registered.vote_awaited = false;
        }
    }

    /// Waits for the witness to vote on a new membership. Until then the heartbeat timeout is
    /// suspended.
    pub(crate) const fn await_vote(&mut self) {
        if let Some(registered) = &mut self.registered {
            registered.expires = None;
            registered.vote_awaited = true;
        }
    }

    /// Whether the device is alive and its vote is still awaited.
    pub(crate) fn is_vote_awaited(&self) -> bool {
        self.registered.as_ref().is_some_and(|it| it.vote_awaited && it.alive_since.is_some())
    }

    /// Whether the device is a witness.
    pub(crate) fn is_witness(&self) -> bool {
        self.registered.as_ref().is_some_and(|it| it.witness)
    }

    /// Handles a heartbeat: the device is alive until `now + timeout`, or reports that it is not.
    pub(crate) fn poll(
        &mut self,
        now: Instant,
        alive: bool,
        timeout: Duration,
    ) -> Result<(), DeviceRefused> {
        let registered = self.registered.as_mut().ok_or(DeviceRefused::None)?;
        registered.vote_awaited = false;
        if alive {
            registered.alive_since.get_or_insert(now);
            registered.expires = Some(now + timeout);
        } else {
            registered.alive_since = None;
            registered.expires = None;
        }
        Ok(())
    }

    pub(crate) fn unregister(&mut self) -> Result<(), DeviceRefused> {
        if self.registered.is_none() {
            return Err(DeviceRefused::None);
        }
        if self.is_alive() {
            return Err(DeviceRefused::InUse);
        }
        self.registered = None;
        Ok(())
    }

    /// Marks the device as lost. Returns whether it was alive.
    pub(crate) fn lose(&mut self) -> bool {
        let Some(registered) = &mut self.registered else { return false };
        registered.expires = None;
        registered.alive_since.take().is_some()
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.registered.as_ref().is_some_and(|it| it.alive_since.is_some())
    }

    /// Whether the heartbeat timeout has expired.
    pub(crate) fn has_timed_out(&self, now: Instant) -> bool {
        self.deadline().is_some_and(|at| at <= now)
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.registered.as_ref()?.expires
    }

    /// Votes that the device adds now; zero while it is not alive.
    pub(crate) fn votes(&self) -> Votes {
        let alive = self.registered.as_ref().filter(|_| self.is_alive());
        alive.map_or(Votes::ZERO, |registered| registered.votes)
    }
}

const fn check_name(name: &str) -> Result<(), DeviceRefused> {
    let (size, max) = (name.len(), MAX_DEVICE_NAME);
    if size == 0 || size > max { Err(DeviceRefused::Name { size, most: max }) } else { Ok(()) }
}

#[cfg(test)]
mod tests;
