//! Ring configuration: identity, timeouts and limits, and the subset that can change at runtime.
//!
//! [`Config::new`] rejects invalid values by name, so the rest of the crate does not check them
//! again. The limits here bound every queue of the ring.

use core::time::Duration;

use crate::error::ConfigError;
use crate::ids::{NodeId, Seq};
use crate::planted::Plant;
use crate::wire;

/// Validated settings of a ring.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    pub(crate) identity: Identity,
    pub(crate) timing: Timing,
    pub(crate) limits: Limits,
    pub(crate) plant: Plant,
}

/// Identity of this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Identity {
    /// Id of this node in the cluster configuration.
    pub me: NodeId,
    /// Boot epoch: higher at every start, so that peers can detect a restart.
    pub boot: u64,
    /// Number of votes. Nodes with more votes are preferred if not all nodes can reach each other.
    pub weight: u32,
    /// Seed of the jitter on joins and beacons.
    pub seed: u64,
}

/// Timeouts and intervals.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Timing {
    /// Token timeout: how long a member may be silent before it is removed (`totem token`).
    pub token: Duration,
    /// Pause grace (`cman pause_grace`): how long a silent member stays in the ring if nothing
    /// proves that it is gone. Message delivery is suspended during this time. Only has an effect
    /// if longer than `token`.
    pub grace: Duration,
    /// Minimum timeout of token retransmissions. The actual timeout grows with the measured delays.
    pub retransmit: Duration,
    /// How long the last sender holds the token of an idle ring.
    pub hold: Duration,
    /// Interval between two joins of a gathering node.
    pub join: Duration,
    /// Consensus timeout: the longest time to reach agreement while a node is silent or unreachable
    /// (`totem consensus`).
    pub consensus: Duration,
    /// Interval between two beacons of an operational ring (`totem merge`).
    pub beacon: Duration,
    /// Interval between two probes of a suspected node.
    pub probe: Duration,
    /// Interval between the probes of a successor that does not pass the token on. After three
    /// unanswered ones the token bypasses it. `None` turns the bypass off.
    pub bypass: Option<Duration>,
}

impl Timing {
    /// Maximum time that a silent member stays in the ring: the token timeout or the pause grace.
    #[must_use]
    pub fn silence_timeout(&self) -> Duration {
        self.token.max(self.grace)
    }
}

impl Default for Timing {
    /// The token timeout of CMAN, and short timers for everything that the network answers quickly.
    fn default() -> Self {
        Self {
            token: Duration::from_secs(10),
            grace: Duration::ZERO,
            retransmit: Duration::from_millis(2),
            hold: Duration::from_millis(50),
            join: Duration::from_millis(60),
            consensus: Duration::from_secs(2),
            beacon: Duration::from_millis(200),
            probe: Duration::from_millis(20),
            bypass: None,
        }
    }
}

/// Sizes and counts that bound the memory and the bursts of a ring.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Largest plain packet, in bytes: the MTU of the network without IP, UDP and encryption
    /// overhead.
    pub packet: usize,
    /// Flow control: frames that all members together may send in one rotation (`totem
    /// window_size`).
    pub window: u32,
    /// Flow control: frames that one member may send in one token visit (`totem max_messages`).
    pub per_turn: u32,
    /// Frames of a visit that may be sent after the token (accelerated ring). Zero gives the
    /// original protocol.
    pub accelerated: u32,
    /// Maximum distance between the oldest stored frame and the newest sequence number. It must be
    /// the same on all members.
    pub span: u32,
    /// Bytes of messages that may wait for the token, per lane. An empty lane accepts one message
    /// of any size. The default is a few windows: further messages should wait in the application.
    pub backlog: usize,
    /// Largest message, in bytes.
    pub message: usize,
    /// Maximum number of ring members.
    pub members: usize,
    /// Sequence number before the first frame of a ring that this node leads. Tests set it to start
    /// near the wraparound; otherwise it is zero.
    pub first: Seq,
}

impl Limits {
    /// Default limits for a network that carries plain packets of `packet` bytes.
    #[must_use]
    pub const fn for_packet(packet: usize) -> Self {
        Self {
            packet,
            // Larger values gain nothing. With 128 for `per_turn` or for `accelerated`, messages of
            // 8 KiB are a tenth slower.
            window: 512,
            per_turn: 256,
            accelerated: 64,
            span: 8192,
            // The latency at full speed grows in proportion to this.
            backlog: 2 << 20,
            message: 4 << 20,
            members: 128,
            first: Seq::new(0),
        }
    }

    /// Most guarded frames that a member assigns before it passes the token on. A bypass reserves
    /// this many sequence numbers for the absent member, so all members need the same value.
    pub(crate) fn stay(&self) -> u32 {
        (self.span / 4).min(512)
    }
}

/// Settings that can change while the ring runs. Members may apply a change at different times, but
/// should end up with the same values: the shortest timeout on any member applies to all.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tuning {
    /// New timeouts and intervals.
    pub timing: Timing,
    /// New [`Limits::window`].
    pub window: u32,
    /// New [`Limits::per_turn`].
    pub per_turn: u32,
    /// New [`Limits::accelerated`].
    pub accelerated: u32,
    /// New [`Identity::weight`].
    pub weight: u32,
}

impl Config {
    /// Validates the settings.
    ///
    /// # Errors
    /// Names the first invalid value.
    pub fn new(identity: Identity, timing: Timing, limits: Limits) -> Result<Self, ConfigError> {
        let at_least = |name, value: Duration, min: Duration| {
            if value < min { Err(ConfigError::TooShort { name, value, min }) } else { Ok(()) }
        };
        let within = |name, value: usize, min: usize, max: usize| {
            if (min..=max).contains(&value) {
                Ok(())
            } else {
                Err(ConfigError::OutOfRange { name, value, min, max })
            }
        };
        let tick = Duration::from_millis(1);
        at_least("retransmit", timing.retransmit, tick)?;
        at_least("hold", timing.hold, tick)?;
        at_least("join", timing.join, tick)?;
        at_least("probe", timing.probe, tick)?;
        at_least("bypass", timing.bypass.unwrap_or(tick), tick)?;
        at_least("beacon", timing.beacon, tick)?;
        at_least("consensus", timing.consensus, timing.join)?;
        at_least("token", timing.token, 2 * timing.hold.max(timing.retransmit))?;
        within("packet", limits.packet, wire::MIN_PACKET_LIMIT, wire::MAX_PACKET)?;
        within("members", limits.members, 1, wire::MAX_MEMBERS)?;
        let frames = |count: u32| usize::try_from(count).unwrap_or(usize::MAX);
        within("span", frames(limits.span), 64, 1 << 20)?;
        within("window", frames(limits.window), 1, frames(limits.span) / 2)?;
        within("per_turn", frames(limits.per_turn), 1, frames(limits.window))?;
        within("accelerated", frames(limits.accelerated), 0, frames(limits.per_turn))?;
        within("message", limits.message, 1, wire::MAX_MESSAGE)?;
        within("backlog", limits.backlog, limits.packet, usize::MAX)?;
        Ok(Self { identity, timing, limits, plant: Plant::default() })
    }

    /// The current values of the settings that can change at runtime.
    #[must_use]
    pub const fn tuning(&self) -> Tuning {
        let Limits { window, per_turn, accelerated, .. } = self.limits;
        Tuning { timing: self.timing, window, per_turn, accelerated, weight: self.identity.weight }
    }

    /// This configuration with another tuning.
    ///
    /// # Errors
    /// Names the first invalid value.
    pub fn tuned(&self, tuning: Tuning) -> Result<Self, ConfigError> {
        let Tuning { timing, window, per_turn, accelerated, weight } = tuning;
        let identity = Identity { weight, ..self.identity };
        let limits = Limits { window, per_turn, accelerated, ..self.limits };
        Ok(Self::new(identity, timing, limits)?.with_planted(self.plant))
    }

    /// This configuration with a planted bug, for tests of the simulator. Release builds have no
    /// bugs to plant.
    #[must_use]
    pub const fn with_planted(mut self, plant: Plant) -> Self {
        self.plant = plant;
        self
    }

    /// The planted bug. Always none in release builds.
    #[must_use]
    pub const fn plant(&self) -> Plant {
        self.plant
    }

    /// Identity of this node.
    #[must_use]
    pub const fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Timeouts and intervals.
    #[must_use]
    pub const fn timing(&self) -> &Timing {
        &self.timing
    }

    /// Sizes and counts.
    #[must_use]
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }
}

#[cfg(test)]
mod tests;
