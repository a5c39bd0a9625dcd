//! Votes of the quorum device.
//!
//! A device may be registered on several nodes and counts once. In CMAN each node counts its own
//! device, so that members of one ring can disagree about quorum. Here a device counts for all
//! members as soon as one of them announces it.

use alloc::collections::BTreeMap;
use core::time::Duration;

use totem::{Instant, NodeId, NodeSet};

use super::{Departure, Lowering, Output, Quorum};
use crate::device::{Device, RegisteredDevice};
use crate::error::{DeviceRefused, Refused};
use crate::message::Message;
use crate::planted::planted;
use crate::votes::Votes;

impl Quorum {
    /// The quorum device registered on this node.
    #[must_use]
    pub const fn device(&self) -> Option<&RegisteredDevice> {
        self.device.registered()
    }

    /// Registers a quorum device on this node. It counts after its first heartbeat. Registering it
    /// again changes its votes.
    ///
    /// # Errors
    /// Another device is registered, the name is invalid, this node is not a member, or the
    /// configured rules exclude a device.
    pub fn register_device(&mut self, name: &str, votes: Votes) -> Result<(), DeviceRefused> {
        if !self.electorate.voter(self.config.me).present {
            return Err(DeviceRefused::NotMember);
        }
        if self.config.rules.excludes_device() {
            return Err(DeviceRefused::Rules);
        }
        self.check_witness(name)?;
        let before = self.device_votes();
        self.device.register(name, votes)?;
        self.on_new_votes(before);
        Ok(())
    }

    /// Refuses every other device beside a configured witness, and a witness that is no longer
    /// configured. Their programs may still be running.
    fn check_witness(&self, name: &str) -> Result<(), DeviceRefused> {
        let is_allowed = self.config.witness().map_or(!name.contains("://"), |url| url == name);
        if is_allowed { Ok(()) } else { Err(DeviceRefused::Other) }
    }

    /// Handles a heartbeat of a plain device, valid for one timeout. `alive` is false when the
    /// device withdraws its votes.
    ///
    /// # Errors
    /// No device is registered.
    pub fn poll_device(&mut self, now: Instant, alive: bool) -> Result<(), DeviceRefused> {
        self.device.poll(now, alive, self.config.device_timeout)?;
        self.device.set_witness(false);
        self.announce();
        Ok(())
    }

    /// Handles a heartbeat of a witness, such as `corosync-qdevice`. Its vote is void when a member
    /// is lost, until it votes again: both sides of a partition had its vote before.
    ///
    /// # Errors
    /// No device is registered.
    pub fn poll_witness(&mut self, now: Instant, alive: bool) -> Result<(), DeviceRefused> {
        self.device.poll(now, alive, self.config.device_timeout)?;
        self.device.set_witness(true);
        self.announce();
        Ok(())
    }

    /// Like [`Quorum::poll_witness`], for a vote that ends at `until` at the latest. A heartbeat
    /// that was delayed beyond `until` withdraws the vote.
    ///
    /// # Errors
    /// No device is registered.
    pub fn poll_witness_until(
        &mut self,
        now: Instant,
        until: Instant,
    ) -> Result<(), DeviceRefused> {
        let left = until.since(now).min(self.config.device_timeout);
        self.device.poll(now, left > Duration::ZERO, left)?;
        self.device.set_witness(true);
        self.announce();
        Ok(())
    }

    /// Discards the votes of witnesses after a loss, on all members. `witness_votes` are the votes
    /// already cast on the new membership.
    pub(super) fn void_witness_votes(&mut self, witness_votes: &BTreeMap<NodeId, Votes>) {
        if planted!(self.config, StaleWitnessVoteCounts) {
            return;
        }
        let me = self.config.me;
        for node in self.electorate.witnesses().into_iter().filter(|&node| node != me) {
            let votes = witness_votes.get(&node).copied().unwrap_or(Votes::ZERO);
            self.electorate.set_device(node, votes, true);
        }
        if witness_votes.contains_key(&me) {
            return;
        }
        self.device.void_vote();
        let votes = self.device_votes();
        if votes < self.announced.0 {
            // The departure is counted with it, in the same verdict.
            self.announced = (votes, false);
            self.electorate.set_device(me, votes, false);
            self.outputs.push_back(Output::Multicast(Message::DeviceStatus(votes)));
        }
    }

    /// Members whose witness must vote before this node applies the departure `gone`. Empty unless
    /// the vote decides whether the remaining members are quorate.
    #[must_use]
    pub fn awaited_witnesses(&self, now: Instant, gone: &Departure) -> NodeSet {
        let witnesses = self.electorate.witnesses();
        let witnesses: NodeSet = witnesses.difference(&gone.all).copied().collect();
        let waits_for_witness = !planted!(self.config, WitnessNotAwaited);
        if !self.verdict.quorate || witnesses.is_empty() || !waits_for_witness {
            return NodeSet::new();
        }
        let votes = witnesses.iter().map(|&node| (node, self.electorate.voter(node).device));
        let quorate = |witness_votes: BTreeMap<NodeId, Votes>| {
            let mut copy = self.clone();
            copy.on_departure(now, &Departure { witness_votes, ..gone.clone() });
            copy.verdict.quorate
        };
        let vote_decides = quorate(votes.collect()) && !quorate(BTreeMap::new());
        if vote_decides { witnesses } else { NodeSet::new() }
    }

    /// Whether the vote of a witness counts, on any member.
    #[must_use]
    pub fn has_witness(&self) -> bool {
        !self.electorate.witnesses().is_empty()
    }

    /// Whether a witness counts, or is alive on this node.
    #[must_use]
    pub fn uses_witness(&self) -> bool {
        self.has_witness() || self.device.is_witness() && self.device.is_alive()
    }

    /// Time within which a witness has to vote on a new membership.
    #[must_use]
    pub fn sync_timeout(&self) -> Duration {
        if planted!(self.config, WitnessTimeoutIgnored) {
            return 1_000 * self.config.sync_timeout;
        }
        self.config.sync_timeout
    }

    /// A shorter time for the configured witness, which counts from the start of the new ring.
    #[must_use]
    pub fn vote_timeout(&self) -> Option<Duration> {
        self.config.witness().map(|_| self.config.vote_timeout)
    }

    /// Waits for the witness to vote on a new membership. Its heartbeat timeout is suspended until
    /// then.
    pub const fn await_witness(&mut self) {
        self.device.await_vote();
    }

    /// Votes of the witness for the remaining members, if it has voted for them since
    /// [`Quorum::await_witness`].
    #[must_use]
    pub fn witness_vote(&self) -> Option<Votes> {
        let has_voted = !self.device.is_vote_awaited();
        Some(self.device_votes()).filter(|votes| has_voted && *votes > Votes::ZERO)
    }

    /// Whether the witness of this node is alive and has not voted yet.
    #[must_use]
    pub fn is_witness_awaited(&self) -> bool {
        self.device.is_vote_awaited()
    }

    /// Discards the votes of all witnesses, because they did not vote on the new membership in
    /// time.
    pub fn expire_witness_votes(&mut self) {
        self.void_witness_votes(&BTreeMap::new());
        self.recount(Lowering::Forbidden);
    }

    /// Changes name and votes of the device.
    ///
    /// # Errors
    /// No device is registered, or the name is invalid.
    pub fn update_device(&mut self, name: &str, votes: Votes) -> Result<(), DeviceRefused> {
        self.check_witness(name)?;
        let before = self.device_votes();
        self.device.update(name, votes)?;
        self.on_new_votes(before);
        Ok(())
    }

    /// Announces votes that the program of the device has changed; `before` are the previous ones.
    /// If the device has no votes left, the members no longer need the votes that it had added.
    fn on_new_votes(&mut self, before: Votes) {
        self.announce();
        if before > Votes::ZERO && self.device_votes() == Votes::ZERO {
            self.release();
        }
    }

    /// The votes of the device are not expected to return: the members no longer need more votes
    /// because it had some. A device that is only silent may still vote elsewhere.
    fn release(&mut self) {
        let needed = self.decide(&self.electorate, Lowering::Allowed).needed;
        if self.verdict.quorate && needed < self.verdict.needed.to_u64() {
            let expected = self.electorate.expected();
            self.outputs.push_back(Output::Multicast(Message::SetExpected(expected)));
        }
    }

    /// Requests that the device counts for this many votes on all members where it is registered.
    /// The number applies until the program of the device registers again or sets another one.
    ///
    /// # Errors
    /// Two partitions could be quorate with this number, or this one could not.
    pub fn set_device_votes(&mut self, votes: Votes) -> Result<(), Refused> {
        self.check_member()?;
        let mut trial = self.electorate.clone();
        trial.set_device_votes(votes);
        self.check_votes(&trial)?;
        self.outputs.push_back(Output::Multicast(Message::SetDeviceVotes(votes)));
        Ok(())
    }

    /// Applies a request for other device votes, on all members at the same position in the order.
    /// A member whose device has different votes by then announces them again.
    pub(super) fn on_device_votes(&mut self, votes: Votes) -> Result<(), Refused> {
        let mut trial = self.electorate.clone();
        trial.set_device_votes(votes);
        self.check_votes(&trial)?;
        self.electorate = trial;
        self.device.set_votes(votes);
        self.recount(Lowering::Allowed);
        self.announce();
        Ok(())
    }

    /// Sets Corosync's `master_wins`: the side of the device is quorate regardless of its number of
    /// nodes.
    ///
    /// # Errors
    /// No device is registered.
    pub fn set_master_wins(&mut self, wins: bool) -> Result<(), DeviceRefused> {
        self.device.set_master_wins(wins)?;
        self.announce();
        Ok(())
    }

    /// Applies the device votes of a new configuration; `None` removes the device. All members do
    /// so at once, because waiting for the next message of the device could cost the quorum.
    pub(super) fn replace_device(&mut self, votes: Option<Votes>) {
        let before = self.config.device.unwrap_or(Votes::ZERO);
        let after = votes.unwrap_or(Votes::ZERO);
        self.electorate.replace_device(before, votes);
        self.device.set_votes(after);
    }

    /// Unregisters the device and discards its votes on all members, when a witness is added,
    /// replaced or removed. Two devices could vote for different partitions.
    pub(super) fn discard_device(&mut self) {
        self.electorate.replace_device(Votes::ZERO, None);
        self.device = Device::default();
    }

    /// Votes that the device of this node adds now. With `master_wins` they are at least those of
    /// all nodes except the smallest. This also works with members that lack `master_wins`,
    /// and without the device the nodes alone still suffice.
    fn device_votes(&self) -> Votes {
        let votes = self.device.votes();
        let wins = self.device.master_wins() && votes > Votes::ZERO;
        if wins { votes.max(self.electorate.all_but_smallest()) } else { votes }
    }

    /// Unregisters the device.
    ///
    /// # Errors
    /// The device is alive, or none is registered.
    pub fn unregister_device(&mut self) -> Result<(), DeviceRefused> {
        self.device.unregister()?;
        self.release();
        Ok(())
    }

    /// Marks the device as lost, after its program ended or its heartbeat timed out.
    pub fn lose_device(&mut self) {
        if self.device.lose() {
            self.outputs.push_back(Output::DeviceLost);
            self.announce();
        }
    }

    /// Sends the device votes to all members if they changed. A decrease takes effect here at once:
    /// the verdict must not rely on lost votes until the message returns.
    pub(super) fn announce(&mut self) {
        let me = self.config.me;
        let (before, now) = (self.electorate.voter(me).device, self.device_votes());
        let is_witness = now > Votes::ZERO && self.device.is_witness();
        if (now, is_witness) == self.announced {
            return;
        }
        self.announced = (now, is_witness);
        let losses = self.losses;
        self.outputs.push_back(Output::Multicast(if is_witness {
            Message::WitnessStatus { votes: now, losses }
        } else {
            Message::DeviceStatus(now)
        }));
        if now < before {
            self.on_device(me, now, is_witness);
        }
    }

    /// Applies the device votes announced by `from`. If a live device changes its votes, an
    /// operator has changed them, and the quorum may become lower.
    pub(super) fn on_device(&mut self, from: NodeId, votes: Votes, is_witness: bool) {
        let votes = if from == self.config.me { votes.min(self.device_votes()) } else { votes };
        let before = self.electorate.voter(from).device;
        let changed = before > Votes::ZERO && votes > Votes::ZERO;
        self.electorate.set_device(from, votes, is_witness);
        self.recount(if changed { Lowering::Allowed } else { Lowering::Forbidden });
    }
}
