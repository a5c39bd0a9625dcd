//! Deliberate bugs (mutation testing) that the simulated tests must reveal. They exist only in
//! the unit tests of this crate.

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Bug {
    AcksBeforeWrite,
    EmptyReplicaVotes,
    JournalIsNotSynced,
    KeepsConflictingEntries,
    LongestLogWins,
    MarkerDoesNotPause,
    OneAckCommits,
    ReadsBeforeApply,
    ReadsLocally,
    ReadsWithoutMajority,
    ResendsAfterSnapshot,
    StartsWithoutConsent,
    TimeoutMeansRefused,
    TransferOnRing,
    TransferRestarts,
    TransitionalIsRegular,
    LeaseIgnoresRenewal,
    LeaseStartsAtReply,
    NoWaitAfterLoss,
    TokensRestart,
    RenewalStartsAtReply,
    AcksEarlierEpoch,
    JointCountsOnlyNext,
    PromisesBeforeWrite,
    AloneWithoutGrant,
    GrantOutlastsReturn,
    PairOverwritesRecord,
    BatchIgnoresOldRelease,
    BatchIgnoresToken,
    BatchSkipsCondition,
    BatchSkipsWrite,
    GuardStoresNothing,
    PrefixReadsLocally,
    TryLeadReadsLocally,
    ValueOutlastsLeader,
    WatchMissesRemovals,
    GuestSkipsTurn,
    GuestOutlastsLog,
    GuestCountsEmptySeats,
    GuestSkipsCheck,
    GuestCommandOutlastsEpoch,
    GuestJoinsAnyCluster,
    GuestKeepsEpoch,
    GuestResendsCommands,
    GuestResultOvertakes,
    BallotOutlastsConnection,
    CountsOwnWriteEarly,
    JoinsOnTheRing,
    LeavesMembersOnTheRing,
    NoBackoff,
    NoFallback,
    NoPreVote,
    // The rules of release 0.4.
    InheritedReplyCounts,
    LeasesAlwaysConsent,
    NewestHistoryWins,
    SeatsIgnoreConfiguration,
    RefusedNodesTakePart,
    AlwaysFounds,
}

#[cfg(test)]
thread_local! {
    pub(crate) static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

#[cfg(test)]
pub(crate) fn planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

#[cfg(not(test))]
pub(crate) const fn planted(_: Bug) -> bool {
    false
}
