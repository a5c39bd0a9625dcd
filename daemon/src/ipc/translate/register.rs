//! Converts requests and replies of the register between the client protocol and the stack.

use client::proto::register_request::What;
use client::proto::{self, RegisterAnswer, RegisterPurpose, RegisterResult, RegisterWhy, reply};
use quorum::register::{
    Answer, Claim, Copies, Entry, Evidence, Failure, MAX_KEY, Outcome, Purpose, Record, Stamp,
    Swap, View, Why,
};

use super::InvalidRequest;
use crate::stack::api::register::{RegisterCommand, RegisterView};
use crate::stack::command::Command;

pub(super) fn request(request: proto::RegisterRequest) -> Result<Command, InvalidRequest> {
    let invalid = |text: &str| InvalidRequest(text.to_owned());
    let what = request.what.ok_or_else(|| invalid("unknown request to the register"))?;
    Ok(Command::Register(match what {
        What::Read(read) if read.prefix().len() > MAX_KEY => {
            return Err(InvalidRequest(format!("a prefix has at most {MAX_KEY} bytes")));
        }
        What::Read(proto::RegisterRead { prefix, after }) => {
            RegisterCommand::Read { prefix, after }
        }
        What::Swap(proto::RegisterSwap { key, expected, value }) => {
            let stamp = |proto::RegisterStamp { era, term, number }| Stamp { era, term, number };
            RegisterCommand::Swap(Swap { key, expected: expected.map(stamp), value })
        }
        What::Stopped(proto::RegisterProof { node, id: ring }) => {
            RegisterCommand::Stopped { node, ring }
        }
        What::Expired(proto::RegisterProof { node, id: watchdog }) => {
            RegisterCommand::Evidence(Evidence::Expired { node, watchdog })
        }
        What::Witness(verdict) => {
            let answer = match verdict.answer() {
                RegisterAnswer::Granted => Answer::Granted,
                RegisterAnswer::Refused => Answer::Refused,
                RegisterAnswer::Missing => Answer::Missing,
            };
            let claim = verdict.claim.ok_or_else(|| invalid("the answer names no claim"))?;
            RegisterCommand::Evidence(Evidence::Witness(decided(&claim), answer))
        }
        What::Watchdog(proto::RegisterWatchdog { id }) => RegisterCommand::Watchdog(id),
        What::Found(proto::RegisterFound {}) => RegisterCommand::Found,
        What::Consent(proto::RegisterConsent { seen }) => RegisterCommand::Consent(seen),
    }))
}

fn decided(claim: &proto::RegisterClaim) -> Claim {
    let purpose = match claim.purpose() {
        RegisterPurpose::Look => Purpose::Look,
        RegisterPurpose::Create => Purpose::Create,
        RegisterPurpose::Keep => Purpose::Keep,
        RegisterPurpose::Reduce => Purpose::Reduce,
    };
    let copies = claim.copies.iter().map(|it| (it.node, it.id())).collect();
    Claim { purpose, era: claim.era, list: claim.list, term: claim.term, copies }
}

pub(super) fn view(RegisterView { serial, ring, prefix, view }: &RegisterView) -> reply::What {
    let View { waiting, needs, record, side, seen, proofs, claim, has_diverged, replaced_version } =
        view;
    let record = record.as_deref();
    let is_shown = |key: &str| prefix.as_deref().is_some_and(|prefix| key.starts_with(prefix));
    let entries = record.iter().flat_map(|it| &it.entries).filter(|(key, _)| is_shown(key));
    let entry = |(key, entry): (&String, &Entry)| proto::RegisterEntry {
        key: key.clone(),
        stamp: Some(stamp(entry.stamp)),
        value: entry.value.clone(),
    };
    reply::What::RegisterView(Box::new(proto::RegisterView {
        serial: *serial,
        current: waiting.is_none(),
        why: why(waiting.unwrap_or(Why::Forming)).into(),
        needs: needs.iter().copied().collect(),
        era: record.map(|it| era(it, side)),
        entries: entries.map(entry).collect(),
        voters: record.iter().flat_map(|it| it.voters()).collect(),
        side: copies(side),
        seen: *seen,
        ring: *ring,
        proofs: proofs.iter().map(|(&node, &id)| proto::RegisterNode { node, id }).collect(),
        claim: claim.as_ref().map(self::claim),
        has_list: record.is_some_and(Record::has_list),
        replaced_version: *replaced_version,
        has_diverged: *has_diverged,
    }))
}

fn era(record: &Record, side: &Copies) -> proto::RegisterEra {
    let era = &record.era;
    let is_same = |(node, copy): &(&u32, &u64)| side.get(node).is_none_or(|it| it == *copy);
    proto::RegisterEra {
        id: era.id,
        origin: era.origin,
        ancestors: era.ancestors.keys().copied().collect(),
        consented_at: era.consented_at,
        founders: era.founders.iter().filter(is_same).map(|(node, _)| *node).collect(),
        changed_at: record.changed_at,
    }
}

fn claim(Claim { purpose, era, list, term, copies }: &Claim) -> proto::RegisterClaim {
    let purpose = match purpose {
        Purpose::Look => RegisterPurpose::Look,
        Purpose::Create => RegisterPurpose::Create,
        Purpose::Keep => RegisterPurpose::Keep,
        Purpose::Reduce => RegisterPurpose::Reduce,
    };
    let copies = self::copies(copies);
    proto::RegisterClaim { purpose: purpose.into(), era: *era, list: *list, term: *term, copies }
}

fn copies(copies: &Copies) -> Vec<proto::RegisterNode> {
    copies.iter().map(|(&node, &copy)| proto::RegisterNode { node, id: Some(copy) }).collect()
}

const fn stamp(Stamp { era, term, number }: Stamp) -> proto::RegisterStamp {
    proto::RegisterStamp { era, term, number }
}

const fn why(why: Why) -> RegisterWhy {
    match why {
        Why::Forming => RegisterWhy::Forming,
        Why::Unused => RegisterWhy::Unused,
        Why::OldRelease => RegisterWhy::OldRelease,
        Why::NoQuorum => RegisterWhy::NoQuorum,
        Why::Unfounded => RegisterWhy::Unfounded,
        Why::Lost => RegisterWhy::Lost,
        Why::Voters => RegisterWhy::Voters,
        Why::Proof => RegisterWhy::Proof,
        Why::Witness => RegisterWhy::Witness,
        Why::Diverged => RegisterWhy::Diverged,
        Why::Damaged => RegisterWhy::Damaged,
        Why::Disk => RegisterWhy::Disk,
    }
}

pub(super) fn outcome(outcome: &Outcome) -> reply::What {
    let (result, entry) = match outcome {
        Ok(_) => (RegisterResult::Committed, None),
        Err(Failure::Conflict(entry)) => (RegisterResult::Conflict, entry.as_ref()),
        Err(Failure::Waiting) => (RegisterResult::Waiting, None),
        Err(Failure::TooLarge) => (RegisterResult::TooLarge, None),
        Err(Failure::Changed) => (RegisterResult::Changed, None),
        Err(Failure::Unknown) => (RegisterResult::Unknown, None),
    };
    reply::What::RegisterOutcome(proto::RegisterOutcome {
        result: result.into(),
        stamp: outcome.as_ref().ok().copied().or(entry.map(|it| it.stamp)).map(stamp),
        value: entry.map(|it| it.value.clone()).unwrap_or_default(),
    })
}
