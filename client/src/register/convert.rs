//! Converts between the types of the register and the protocol.

use super::{Claim, Entry, Era, Evidence, Failure, Stamp, Standing, View};
use crate::proto::register_request::What;
use crate::proto::{self, RegisterResult};

impl From<proto::RegisterStamp> for Stamp {
    fn from(it: proto::RegisterStamp) -> Self {
        Self { era: it.era, term: it.term, number: it.number }
    }
}

impl From<Stamp> for proto::RegisterStamp {
    fn from(it: Stamp) -> Self {
        Self { era: it.era, term: it.term, number: it.number }
    }
}

impl From<proto::RegisterEra> for Era {
    fn from(it: proto::RegisterEra) -> Self {
        Self {
            id: it.id,
            origin: it.origin,
            ancestors: it.ancestors.into_iter().collect(),
            consented_at: it.consented_at,
            founders: it.founders.into_iter().collect(),
            changed_at: it.changed_at,
        }
    }
}

impl From<proto::RegisterClaim> for Claim {
    fn from(it: proto::RegisterClaim) -> Self {
        let copies = it.copies.iter().map(|copy| (copy.node, copy.id())).collect();
        Self { purpose: it.purpose(), era: it.era, list: it.list, term: it.term, copies }
    }
}

impl From<Claim> for proto::RegisterClaim {
    fn from(it: Claim) -> Self {
        let Claim { purpose, era, list, term, copies } = it;
        let copy = |(node, id)| proto::RegisterNode { node, id: Some(id) };
        let copies = copies.into_iter().map(copy).collect();
        Self { purpose: purpose.into(), era, list, term, copies }
    }
}

impl From<Evidence> for What {
    fn from(evidence: Evidence) -> Self {
        match evidence {
            Evidence::Stopped { node, ring: id } => {
                Self::Stopped(proto::RegisterProof { node, id })
            }
            Evidence::Expired { node, watchdog: id } => {
                Self::Expired(proto::RegisterProof { node, id })
            }
            Evidence::Witness { claim, answer } => {
                let claim = Some(claim.into());
                Self::Witness(proto::RegisterVerdict { claim, answer: answer.into() })
            }
        }
    }
}

impl From<proto::RegisterView> for View {
    fn from(it: proto::RegisterView) -> Self {
        let waiting = Standing::Waiting { why: it.why(), needs: it.needs.into_iter().collect() };
        let entry = |entry: proto::RegisterEntry| {
            (entry.key, Entry { stamp: entry.stamp.unwrap_or_default().into(), value: entry.value })
        };
        Self {
            serial: it.serial,
            standing: if it.current { Standing::Current } else { waiting },
            era: it.era.map(Era::from),
            entries: it.entries.into_iter().map(entry).collect(),
            voters: it.voters.into_iter().collect(),
            side: it.side.iter().map(|copy| copy.node).collect(),
            copies: it.side.iter().map(|copy| (copy.node, copy.id())).collect(),
            seen: it.seen,
            ring: it.ring,
            proofs: it.proofs.iter().map(|proof| (proof.node, proof.id)).collect(),
            claim: it.claim.map(Claim::from),
            has_list: it.has_list,
            replaced_version: it.replaced_version,
            has_diverged: it.has_diverged,
        }
    }
}

pub(super) fn outcome(it: proto::RegisterOutcome) -> Result<Stamp, Failure> {
    let stamp = it.stamp.map(Stamp::from);
    Err(match it.result() {
        RegisterResult::Committed => return stamp.ok_or(Failure::Unknown),
        RegisterResult::Conflict => {
            Failure::Conflict(stamp.map(|stamp| Entry { stamp, value: it.value }))
        }
        RegisterResult::Waiting => Failure::Waiting,
        RegisterResult::TooLarge => Failure::TooLarge,
        RegisterResult::Changed => Failure::Changed,
        RegisterResult::Unknown => Failure::Unknown,
    })
}
