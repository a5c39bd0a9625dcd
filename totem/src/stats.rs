//! Counters and gauges of a ring for monitoring. The protocol does not read them.

use core::time::Duration;

use crate::configuration::Cause;
use crate::wire::{Packet, Signal};

/// Control packets by kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Traffic {
    /// Regular tokens, without retransmissions.
    pub tokens: u64,
    /// Commit tokens, without retransmissions.
    pub commits: u64,
    /// Join packets.
    pub joins: u64,
    /// Beacon packets.
    pub beacons: u64,
    /// Requests to release the token of an idle ring.
    pub hold_cancels: u64,
}

impl Traffic {
    pub(crate) const fn count(&mut self, packet: &Packet) {
        match packet {
            Packet::Token(_) => self.tokens += 1,
            Packet::Commit(_) => self.commits += 1,
            Packet::Join(_) => self.joins += 1,
            Packet::Beacon(_) => self.beacons += 1,
            Packet::Signal(Signal::HoldCancel(_)) => self.hold_cancels += 1,
            // Frames are counted where duplicates are detected.
            Packet::Frame(_)
            | Packet::Signal(
                Signal::CommitReceived(..)
                | Signal::Receipt(..)
                | Signal::Probe(_)
                | Signal::Answer(_),
            ) => {}
        }
    }
}

/// Current timeouts and limits, configured and measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Gauges {
    /// Smoothed rotation time of the token.
    pub rotation: Duration,
    /// Timeout of token retransmissions: the configured minimum, or longer if the measured delays
    /// require it.
    pub retransmit: Duration,
    /// Token timeout.
    pub token: Duration,
    /// Consensus timeout.
    pub consensus: Duration,
    /// How long an idle ring holds the token.
    pub hold: Duration,
    /// Minimum rotation time of a busy ring. Only the representative sets it; zero on other
    /// members.
    pub round: Duration,
    /// Time from the last token to the new ring, at the last loss of a member.
    pub outage: Duration,
    /// Frames that all members together may send in one rotation.
    pub window: u32,
    /// Frames that one member may send in one token visit.
    pub per_turn: u32,
    /// Bytes of messages that wait for the token, in all lanes.
    pub backlog: usize,
    /// Maximum of waiting bytes, per lane.
    pub max_backlog: usize,
}

/// Counters since the start. They only grow.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stats {
    /// Control packets sent.
    pub sent: Traffic,
    /// Control packets received and decoded.
    pub received: Traffic,
    /// Visits of a regular token.
    pub tokens: u64,
    /// Tokens sent again because the successor did not acknowledge them.
    pub token_retransmits: u64,
    /// Tokens dropped as stale, repeated, or from another ring.
    pub tokens_dropped: u64,
    /// Frames sent for the first time.
    pub frames_sent: u64,
    /// Frames retransmitted on request.
    pub frames_resent: u64,
    /// Frames received for the first time.
    pub frames_received: u64,
    /// Frames dropped as duplicates, or outside of the window.
    pub frames_dropped: u64,
    /// Frames requested again with the token.
    pub holes_requested: u64,
    /// Delivered messages.
    pub messages_delivered: u64,
    /// Bytes of delivered messages.
    pub bytes_delivered: u64,
    /// Packets that could not be decoded.
    pub packets_refused: u64,
    /// Entries into the gather phase.
    pub gathers: u64,
    /// Entries into the gather phase because of a lost token.
    pub tokens_lost: u64,
    /// First tokens of new rings, created by this node as the representative.
    pub tokens_made: u64,
    /// Entries into the commit phase, after agreement on a ring.
    pub commits: u64,
    /// Commit tokens that did not return.
    pub commits_lost: u64,
    /// Entries into the recovery phase.
    pub recoveries: u64,
    /// Tokens lost during recovery.
    pub recoveries_lost: u64,
    /// Failed agreements: this node formed a ring of its own.
    pub disagreements: u64,
    /// Installed rings.
    pub rings: u64,
    /// Frames of an old ring sent again during recovery.
    pub recovery_sent: u64,
    /// Probes sent to suspected or silent nodes.
    pub probes_sent: u64,
    /// Suspected nodes that responded.
    pub suspects_cleared: u64,
    /// Pauses of this process, for example because it was not scheduled.
    pub pauses: u64,
    /// Bypasses of a silent member, possibly of this node.
    pub bypasses: u64,
}

impl Stats {
    pub(crate) const fn note(&mut self, cause: Cause) {
        match cause {
            Cause::TokenLost => self.tokens_lost += 1,
            Cause::CommitLost => self.commits_lost += 1,
            Cause::RecoveryLost => self.recoveries_lost += 1,
            Cause::Started
            | Cause::Disk
            | Cause::Departed(_)
            | Cause::Joining(_)
            | Cause::Gathering(_)
            | Cause::Deaf(_)
            | Cause::Unheard => {}
        }
    }
}
