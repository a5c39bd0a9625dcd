//! Carries the claim of the cluster's register to its list in the record. The rule for that list is
//! [`Claim::apply`].

use super::{Arbiter, Record};
use crate::register::{Answer, Claim, List, Purpose};

/// The claim of the register on this node.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct ListEntry {
    claim: Claim,
    answer: Option<Answer>,
    /// The claim is part of the write in progress.
    is_sent: bool,
}

impl Arbiter {
    /// Replaces or ends the claim of the register. Repeating a claim has no effect.
    pub fn claim_list(&mut self, claim: Option<Claim>) {
        if self.list_entry.as_ref().map(|it| &it.claim) != claim.as_ref() {
            self.must_read |= claim.is_some();
            self.list_entry = claim.map(|claim| ListEntry { claim, answer: None, is_sent: false });
        }
    }

    /// The claim of the register with its latest answer, once it has one.
    #[must_use]
    pub fn list_answer(&self) -> Option<(&Claim, Answer)> {
        self.list_entry.as_ref().and_then(|it| Some((&it.claim, it.answer?)))
    }

    /// The list of the last record that was read or written.
    #[must_use]
    pub const fn list(&self) -> Option<&List> {
        self.list.as_ref()
    }

    /// Applies the claim to a record that was just read. Returns whether it must be written.
    pub(super) fn apply_list(&mut self, record: &mut Record) -> bool {
        self.list.clone_from(&record.list);
        let lacks_anchor = self.missing_anchor().is_some();
        let Some(entry) = &mut self.list_entry else { return false };
        entry.is_sent = false;
        // A creation that was repeated after its grant would bring back a lost list.
        if entry.answer == Some(Answer::Granted) && entry.claim.purpose != Purpose::Keep {
            return false;
        }
        match entry.claim.apply(record.list.as_ref()) {
            // Rule 7: the record may be from a second store.
            Ok(_) if lacks_anchor => {}
            Ok(list) => (record.list, entry.is_sent) = (Some(list), true),
            // This read may be older than the claim. Another one follows.
            Err(_) if self.must_read && entry.answer.is_none() => {}
            Err(answer) => entry.answer = Some(answer),
        }
        entry.is_sent
    }

    pub(super) fn on_list_written(&mut self, list: Option<List>) {
        self.list = list;
        if let Some(entry) = self.list_entry.as_mut().filter(|it| it.is_sent) {
            entry.answer = Some(Answer::Granted);
        }
    }
}
