//! Deliberate bugs that prove that the simulator finds real ones (mutation testing).
//!
//! The feature `planted` enables them, and only the `tests` crate sets it. Without the feature,
//! [`Plant`] is empty and the macro `planted!` evaluates to `false`, so release builds contain none
//! of this code. With the feature, a ring works correctly until a test selects a bug with
//! `Config::with_planted`.
//!
//! A bug is listed if it has happened, or if it is needed to prove a checker of the simulator.
//! Each is one or two lines at the place where the mistake is likely. The test
//! `tests/tests/it/planted.rs` requires that each bug violates a property within 2,000 seeds.

/// The selected bug, if any. A zero-sized type in release builds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Plant {
    #[cfg(feature = "planted")]
    bug: Option<Planted>,
}

#[cfg(feature = "planted")]
impl Plant {
    /// Selects a bug, or none.
    #[must_use]
    pub const fn new(bug: Option<Planted>) -> Self {
        Self { bug }
    }

    /// The selected bug.
    #[must_use]
    pub const fn bug(self) -> Option<Planted> {
        self.bug
    }
}

/// Whether a bug is selected: `planted!(local.config.plant, DropTail)`. With an expression,
/// executes it if the bug is selected: `planted!(local.config.plant, DropTail => return)`.
#[cfg(feature = "planted")]
#[doc(hidden)]
#[macro_export]
macro_rules! planted {
    ($plant:expr, $bug:ident) => {
        $plant.bug() == Some($crate::Planted::$bug)
    };
    ($plant:expr, $bug:ident => $wrong:expr) => {
        if $plant.bug() == Some($crate::Planted::$bug) {
            $wrong;
        }
    };
}

/// Release builds have no bugs to select.
#[cfg(not(feature = "planted"))]
#[doc(hidden)]
#[macro_export]
macro_rules! planted {
    ($plant:expr, $bug:ident) => {{
        let _empty: $crate::Plant = $plant;
        false
    }};
    ($plant:expr, $bug:ident => $wrong:expr) => {
        let _empty: $crate::Plant = $plant;
    };
}

/// Defines the enumeration together with the list of all variants.
#[cfg(feature = "planted")]
macro_rules! bugs {
    ($($(#[$story:meta])* $bug:ident,)+) => {
        /// A deliberate bug.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Planted {
            $($(#[$story])* $bug,)+
        }

        impl Planted {
            /// All bugs.
            pub const ALL: &[Self] = &[$(Self::$bug,)+];
        }
    };
}

#[cfg(feature = "planted")]
bugs! {
    // -- delivery ---------------------------------------------------------------------------
    /// Safe messages are sent with agreed delivery.
    SafeAsAgreed,
    /// An aru that lasted for one rotation counts as received by all members.
    SafeAfterOneRotation,
    /// Frames of another ring are accepted.
    ForeignFrameAccepted,
    // -- configurations ----------------------------------------------------------------------
    /// The transitional configuration is not delivered.
    SkipTransitional,
    /// The remaining messages of the old ring are delivered after the regular configuration.
    RegularBeforeTail,
    /// The remaining messages of the old ring are not delivered.
    DropTail,
    // -- recovery ---------------------------------------------------------------------------
    /// This member does not send one of the messages that it should recover.
    ForgetRecoveryMessage,
    /// Obligations that other transitional members report are ignored.
    SecondHandIgnored,
    // -- process groups ---------------------------------------------------------------------
    /// Members of a process group remain in it after their node has failed.
    GroupsKeepTheDead,
    // -- token ------------------------------------------------------------------------------
    /// A lost token is not retransmitted.
    NoTokenRetransmit,
    // -- membership -------------------------------------------------------------------------
    /// The last member creates the commit token instead of the first.
    WrongRepresentative,
    /// A late join that was sent before the ring was formed ends the ring.
    LateJoinsHeeded,
    /// An operational ring ignores non-members.
    StrangersIgnored,
    // -- several networks -------------------------------------------------------------------
    /// A lost frame is retransmitted over the same links.
    FramesAgainAsBefore,
    // -- relaying ---------------------------------------------------------------------------
    /// A relay forwards every copy of a packet.
    RelayLoops,
    /// Tokens are not relayed.
    TokensNotRelayed,
    /// Lost tokens do not start a path check.
    LossesNotChecked,
    /// Broken paths are not checked again.
    BrokenPathsNotChecked,
    /// Packets are relayed forever after the repair of a path.
    RepairsIgnored,
    /// A relayed packet counts as a packet of the relay.
    RelayTakenForSender,
    /// A silent member counts as alive while the joins of other nodes mention it.
    DeadKeptByOthers,
    /// A node whose timers fire late keeps its intervals and timeouts.
    LatenessIgnored,
    // -- bypass: `tests/simulator/tests/bypass` finds these ------------------------------
    /// A sender delivers its guarded frames without a confirmation.
    BypassOwnAtOnce,
    /// Members deliver frames above `keep` during the collecting rotation.
    BypassNoFreeze,
    /// Members confirm frames above `keep` during the collecting rotation.
    BypassReceiptWhileFrozen,
    /// Members confirm frames that are passed over.
    BypassReceiptForPassed,
    /// Only the member that starts the bypass raises `keep`.
    BypassNoCollect,
    /// A second bypass starts while a member is absent.
    BypassTwoAbsent,
    /// The next bypass starts before the member that is back has ended the last one.
    BypassNextEarly,
    /// The absent member sends in the visit in which it returns.
    BypassSendsOnReturn,
    /// Members send during the collecting rotation.
    BypassSendsInCollect,
    /// The aru advances without the absent member.
    BypassAruMoves,
    /// A member that returns counts its lost token as a rotation that makes frames safe.
    BypassLostPassCounts,
    /// Recovery delivers guarded frames in the regular configuration up to the first gap.
    BypassRegularTail,
    /// The gather phase delivers frames above `keep`.
    BypassThawInGather,
    /// Own frames that are passed over leave the window before they are sent again.
    BypassRequeueAtOnce,
    /// Recovery does not deliver frames that are passed over.
    BypassLateDropped,
    /// Recovery does not send frames that are, or may be, passed over.
    BypassLateNotOwed,
    /// Members keep the passed-over frames of others after the next token.
    BypassLateKept,
    /// Recovery delivers passed-over frames only if their sender is a transitional member.
    BypassLateOfStrangers,
    /// A token is accepted although the window has later frames.
    BypassTokenBelowWindow,
    /// In a large recovery, members send frames whose copies are still on their way.
    BypassCopiesNotAwaited,
    // -- storage, services, packets ---------------------------------------------------------
    /// A restarted node ignores its stored ring sequence.
    DiskIgnored,
    /// The commit token is forwarded before the ring sequence is stored.
    StoreAfterSpeaking,
    /// Applications can send messages as soon as a ring is installed.
    DataLaneOpenEarly,
    /// The first barrier ends the state exchange.
    BarrierNotAwaited,
    /// Half of the votes are a quorum.
    HalfIsQuorum,
    /// Ring members with another configuration version are cluster members.
    VersionsIgnored,
    /// A rejected configuration counts as accepted.
    RefusalsAccepted,
    /// The replay window is disabled.
    ReplayWindowOff,
}
