//! Encodes the result of a change to another version of the configuration.
//!
//! This module makes no decisions, like its parent.

use client::frame;
use client::proto::{self, Reason, reply};
use confdb::diff::Difference;

use super::refused;
use crate::stack::effect::{NotReloaded, Reloaded};

/// Encodes the reply to a request for another version.
pub(super) fn reloaded(result: &Result<Reloaded, NotReloaded>) -> reply::What {
    match result {
        Ok(Reloaded { version, warnings, unwritten, difference, text }) => {
            let worded = |difference: &Difference| proto::Difference {
                text: difference.to_string(),
                json: serde_json::to_string(difference).unwrap_or_default(),
            };
            reply::What::Reloaded(fitted(proto::Reloaded {
                version: *version,
                warnings: warnings.clone(),
                unwritten: unwritten.clone().unwrap_or_default(),
                difference: difference.as_deref().map(worded),
                text: text.clone().into(),
            }))
        }
        Err(why) => refused(reloaded_reason(why), why.to_string()),
    }
}

/// Drops the parts that do not fit into a frame beside a large configuration: first its text, then
/// the difference for programs, then the end of the difference for people.
fn fitted(mut reloaded: proto::Reloaded) -> proto::Reloaded {
    let max = frame::MAX_FRAME - (4 << 10);
    let is_too_long = |it: &proto::Reloaded| frame::size(it, max).is_err();
    if is_too_long(&reloaded) {
        reloaded.text.clear();
    }
    let cut = is_too_long(&reloaded);
    if let Some(difference) = reloaded.difference.as_mut().filter(|_| cut) {
        difference.json.clear();
        let fits = |end: &usize| difference.text.is_char_boundary(*end);
        let end = (0..=difference.text.len().min(max / 2)).rev().find(fits).unwrap_or(0);
        difference.text.truncate(end);
    }
    reloaded
}

/// Maps a refusal to its reason in the IPC protocol.
pub(super) const fn reloaded_reason(why: &NotReloaded) -> Reason {
    match why {
        NotReloaded::Unreadable(_) | NotReloaded::Invalid(_) | NotReloaded::Size { .. } => {
            Reason::InvalidConfiguration
        }
        NotReloaded::NotNewer { .. } | NotReloaded::Unchanged => Reason::NotNewer,
        NotReloaded::Busy { .. } | NotReloaded::Interrupted => Reason::TryAgain,
        NotReloaded::NotYet { .. }
        | NotReloaded::Unsafe(_)
        | NotReloaded::Restart(_)
        | NotReloaded::NotQuorate
        | NotReloaded::CostsQuorum(_)
        | NotReloaded::NotCurrent
        | NotReloaded::Contradicts(_)
        | NotReloaded::Refused { .. }
        | NotReloaded::NotJoined
        | NotReloaded::Undecided => Reason::NotReloaded,
    }
}
