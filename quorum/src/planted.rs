//! Deliberate bugs (mutation testing): each of them must be found by the simulator, which proves
//! that the simulator would find real ones.
//!
//! Releases do not contain them: without the feature `planted` the macro is the constant `false`.

/// Whether this bug is enabled: `planted!(config, HalfIsEnough)`.
#[cfg(feature = "planted")]
macro_rules! planted {
    ($config:expr, $bug:ident) => {
        $config.planted == Some($crate::Planted::$bug)
    };
}

/// Releases have no deliberate bugs.
#[cfg(not(feature = "planted"))]
macro_rules! planted {
    ($config:expr, $bug:ident) => {{
        let _: &$crate::Config = &$config;
        false
    }};
}

pub(crate) use planted;

/// A bug that can be enabled.
#[cfg(feature = "planted")]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Planted {
    /// Half of the votes are a quorum.
    HalfIsEnough,
    /// The expected votes of a joining node apply even if the members lose quorum by them, as in
    /// CMAN.
    JoiningNodeDecides,
    /// `wait_for_all` does not apply again after a loss of quorum.
    WaitForAllNotRearmed,
    /// The vote of a witness on the old membership counts for the remaining members.
    StaleWitnessVoteCounts,
    /// Members do not wait for the witness, and its earlier vote is void.
    WitnessNotAwaited,
    /// The timeout of the witness is ignored.
    WitnessTimeoutIgnored,
    /// Without quorum, each member counts with its own vote table.
    LocalVoteTableCounts,
    /// A node that starts counts only by its file, as in CMAN.
    RecordIgnored,
}

#[cfg(feature = "planted")]
impl Planted {
    /// All deliberate bugs.
    pub const ALL: [Self; 8] = [
        Self::HalfIsEnough,
        Self::JoiningNodeDecides,
        Self::WaitForAllNotRearmed,
        Self::StaleWitnessVoteCounts,
        Self::WitnessNotAwaited,
        Self::WitnessTimeoutIgnored,
        Self::LocalVoteTableCounts,
        Self::RecordIgnored,
    ];
}
