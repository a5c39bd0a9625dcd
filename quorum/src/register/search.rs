//! Bugs that a search can plant.

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Bug {
    HalfNeedsNoEvidence,
    OldProofCounts,
    CurrentCountsBeforeProofs,
    ProofsExcuseLessThanHalf,
    ProofReplacesWitness,
    TieRuleChangesInOneStep,
    VotersChangeInOneStep,
    TermsCanFall,
    ConsentCoversLaterSwaps,
    ConsentNamesNoAncestor,
    FoundingNeedsNotAll,
    AnyWatchdogCounts,
    DisarmingKeepsCurrent,
}

std::thread_local! {
    static PLANTED: core::cell::Cell<Option<Bug>> = const { core::cell::Cell::new(None) };
}

impl Bug {
    pub(super) fn is_planted(self) -> bool {
        PLANTED.get() == Some(self)
    }
}
