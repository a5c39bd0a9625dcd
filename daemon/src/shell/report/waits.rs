//! Conditions that this node is waiting for, kept from reports for later status requests.
//!
//! A condition never outlasts its reason: all are reset when the ring changes.

use confdb::replica::output::Event;
use quorum::Tally;
use totem::{PauseEvent, RingId};

use super::Line;
use crate::stack::effect::Report;

/// Conditions that this node is waiting for on its current ring.
#[derive(Debug, Default)]
pub(super) struct Waits {
    /// Ring that needs the vote of the quorum device before anything else happens here.
    device: Option<RingId>,
    /// Why this node is not admitted to the cluster on its ring, and what to do about it.
    apart: Option<String>,
    /// Log line about silent members that are kept in the ring.
    silent: Option<String>,
}

impl Waits {
    /// Updates the conditions from a report and its log lines.
    pub(super) fn note(&mut self, report: &Report, lines: &[Line]) {
        match report {
            Report::RingLost(_) | Report::Synchronized { .. } | Report::DeviceSilent(_) => {
                *self = Self::default();
            }
            Report::AwaitsDevice(ring) => self.device = Some(*ring),
            Report::Version { me, event } => self.version(me.get(), event, lines),
            Report::Silence(PauseEvent::Waiting { .. }) => {
                self.silent = lines.first().map(|line| line.text.clone());
            }
            Report::Silence(PauseEvent::Resumed { .. }) => {
                self.silent = None;
            }
            // Only members are quorate, so the cluster has admitted this node.
            Report::Quorum(Tally { quorate: true, .. }) => self.apart = None,
            Report::Installed(_)
            | Report::Quorum(Tally { quorate: false, .. })
            | Report::Conflict { .. }
            | Report::NoEntry { .. }
            | Report::Killed { .. }
            | Report::Disallowed { .. }
            | Report::SawDisallowed { .. }
            | Report::OtherHost { .. }
            | Report::Differs { .. }
            | Report::VotesSet { .. }
            | Report::Key(_)
            | Report::DeviceLost
            | Report::OldRelease { .. }
            | Report::Silence(
                PauseEvent::Paused { .. }
                | PauseEvent::Bypassed { .. }
                | PauseEvent::Returned { .. },
            )
            | Report::NotReloaded { .. }
            | Report::Malformed { .. } => {}
        }
    }

    fn version(&mut self, me: u32, event: &Event, lines: &[Line]) {
        let apart = match event {
            Event::VersionMismatch { node, .. } => *node == me,
            Event::CatchUpFailed { .. } => true,
            Event::Switched { .. } => {
                self.apart = None;
                false
            }
            Event::KeyMismatch { .. } | Event::Proposed { .. } | Event::Aborted { .. } => false,
        };
        if apart {
            self.apart = lines.first().map(|line| line.text.clone());
        }
    }

    /// Returns all conditions, as text for people.
    pub(super) fn words(&self) -> Vec<String> {
        let device = self.device.map(|ring| {
            format!(
                "the quorum device to vote on ring {ring}: if this takes long, check \
                 cluster-witness or corosync-qdevice, and its witness"
            )
        });
        let apart = self.apart.as_ref().map(|why| format!("the cluster to admit this node: {why}"));
        let silent = self.silent.as_ref().map(|why| format!("a silent node: {why}"));
        device.into_iter().chain(apart).chain(silent).collect()
    }
}
