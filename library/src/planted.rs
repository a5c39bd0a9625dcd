//! Deliberate bugs (mutation testing) that the simulated tests must reveal. They exist only in
//! the unit tests of this crate.

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Bug {
    // Faults that have happened.
    InheritedReplyCounts,
    DisksTolerateLoss,
    NewestHistoryWins,
    SeatsIgnoreConfiguration,
    RefusedNodesTakePart,
    AlwaysFounds,
    GuestSkipsTurn,
    GuestOutlastsLog,
    GuestCountsEmptySeats,
    GuestSkipsCheck,
    GuestCommandOutlastsEpoch,
    GuestKeepsEpoch,
    // Violations that the exhaustive search must find.
    AcksEarlierEpoch,
    PromisesBeforeWrite,
    ReadsWithoutMajority,
    AloneWithoutGrant,
    GrantOutlastsReturn,
    PairOverwritesRecord,
    BallotOutlastsConnection,
    NoFallback,
    TrustsOldDisk,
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
