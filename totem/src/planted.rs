//! Deliberate bugs that prove that the simulator finds real ones (mutation testing).
//!
//! The feature `planted` enables them, and only the `tests` crate sets it. Without the feature,
//! [`Plant`] is empty and the macro `planted!` evaluates to `false`, so release builds contain none
//! of this code. With the feature, a ring works correctly until a test selects a bug with
//! `Config::with_planted`.
//!
//! Each bug is one or two lines at the place where the mistake is likely. The test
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
    /// Delivery skips a missing frame.
    DeliverPastGap,
    /// Safe messages are sent with agreed delivery.
    SafeAsAgreed,
    /// An aru that lasted for one rotation counts as received by all members.
    SafeAfterOneRotation,
    /// Frames are discarded after delivery, although other members may request them.
    DiscardTooEarly,
    /// Frames of another ring are accepted.
    ForeignFrameAccepted,
    // -- configurations ----------------------------------------------------------------------
    /// The transitional configuration is not delivered.
    SkipTransitional,
    /// The remaining messages of the old ring are delivered after the regular configuration.
    RegularBeforeTail,
    /// The remaining messages of the old ring are not delivered.
    DropTail,
    /// Messages after a gap are delivered from all senders.
    StrangersBehindGap,
    /// Safe messages of the old ring are delivered before the transitional configuration, although
    /// the other members may not have them.
    SafeInOldRing,
    /// A partly sent message continues on the next ring with its next fragment.
    KeepPartials,
    /// Fragments of the old ring are combined with fragments of the next one.
    KeepAssemblies,
    // -- recovery ---------------------------------------------------------------------------
    /// This member does not send one of the messages that it should recover.
    ForgetRecoveryMessage,
    /// Obligations from a failed recovery are forgotten by the next one.
    IgnoreDeliverSet,
    /// Obligations that other transitional members report are ignored.
    SecondHandIgnored,
    /// A member without messages to recover clears the flag of another one.
    DebtsForgiven,
    /// The first idle visit ends recovery, although members may lack messages.
    RecoveryEndsEarly,
    /// Recovered messages of a ring that this member was not part of are accepted.
    AnyRingRecovered,
    /// All members of the old ring count as transitional members, although some come from a newer
    /// ring.
    StrangersAreCompanions,
    // -- process groups ---------------------------------------------------------------------
    /// Members of a process group remain in it after their node has failed.
    GroupsKeepTheDead,
    /// The death of a process that had not left its group is not announced.
    GroupsForgetTheKilled,
    /// The last part of a group message is delivered to members that joined after its first part.
    GroupsTellHalves,
    /// Group members that other nodes report after a membership change are ignored.
    GroupsIgnoreLists,
    /// Group members on a failed node are reported as processes that ended.
    GroupsMistakeReasons,
    // -- token ------------------------------------------------------------------------------
    /// A member that lacks frames does not lower the aru.
    AruNotLowered,
    /// Any member raises an aru that another one has lowered.
    AruRaisedByAnyone,
    /// A repeated token is accepted.
    StaleTokenAccepted,
    /// A token for another member is accepted.
    TokenForAnyone,
    /// A lost token is not retransmitted.
    NoTokenRetransmit,
    /// Missing frames are not requested.
    HolesNeverRequested,
    /// Sequence numbers are compared as plain integers, without regard to the wraparound.
    PlainIntegerCompare,
    /// The token timeout is ignored.
    TokenLossIgnored,
    // -- membership -------------------------------------------------------------------------
    /// The timeout of the commit token is ignored.
    CommitLossIgnored,
    /// The last member creates the commit token instead of the first.
    WrongRepresentative,
    /// Silent nodes are never given up.
    SilentNeverFailed,
    /// A late join that was sent before the ring was formed ends the ring.
    LateJoinsHeeded,
    /// An operational ring ignores non-members.
    StrangersIgnored,
    // -- several networks -------------------------------------------------------------------
    /// A lost frame is retransmitted over the same links.
    FramesAgainAsBefore,
    /// A lost token is retransmitted over the same links.
    TokensAgainAsBefore,
    /// Joins are sent only over the links that are used for frames.
    JoinsAsFrames,
    // -- relaying ---------------------------------------------------------------------------
    /// A relay forwards every copy of a packet.
    RelayLoops,
    /// A relay sends a packet back to its neighbour.
    RelaysSendBack,
    /// A relay forwards only the first copy of a packet, although others have further receivers.
    OneCopyPerPacket,
    /// A relay that is a receiver itself does not forward the packet to the other receivers.
    ReceiversForwardNothing,
    /// A packet passes only one relay.
    OneRelayPerPacket,
    /// Relays do not forward flooded packets.
    FloodsEndEarly,
    /// Tokens are not relayed.
    TokensNotRelayed,
    /// Relayed packets use only the first link to the next neighbour.
    RelaysUseOneLink,
    /// Lost tokens do not start a path check.
    LossesNotChecked,
    /// Nodes do not report whose hellos have arrived.
    ListsNotSent,
    /// A node stores the lists of other nodes as its own.
    ListsOfOthers,
    /// Packets are accepted only from their senders, and not from relays.
    OnlyNeighboursServed,
    /// Packets are flooded through one neighbour only.
    FloodsUseOneNeighbour,
    /// Broken paths are not checked again.
    BrokenPathsNotChecked,
    /// Packets are relayed forever after the repair of a path.
    RepairsIgnored,
    /// A relayed packet counts as a packet of the relay.
    RelayTakenForSender,
    /// A silent member counts as alive while the joins of other nodes mention it.
    DeadKeptByOthers,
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
