//! The clones whose key a consent may have given up. Without this list they would look new, and any
//! instance could be promoted.
//!
//! The first manager of each era lists the configured clones that have no key. Until then, all
//! clones without a key are in doubt. If there is no clone, the consent itself notes that.
//! A value that cannot be read may be about any clone, so it puts all of them in doubt too.

use std::collections::BTreeSet;

use client::register::{Bytes, View};
use runtime::digest;
use serde::{Deserialize, Serialize};

use super::listing::{Listing, PREFIX, digests, key};
use crate::machine::Services;

/// The key of the list. No clone has an empty name.
pub(crate) const KEY: &str = PREFIX;

/// Limit that keeps the value below that of the register. Beyond it, all clones are in doubt.
const MAX_DIGESTS: usize = 180;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Doubts {
    /// The last era whose clones are listed.
    era: u64,
    /// Digests of their keys and of their claims, which outlast a rename.
    digests: BTreeSet<u64>,
}

fn digests_of(services: &Services, name: &str) -> BTreeSet<u64> {
    let mut all = services.instance_claims(name).map(digests).unwrap_or_default();
    all.insert(digest::of(&key(name)));
    all
}

impl Doubts {
    /// `None` if the list cannot be read.
    fn of(view: &View) -> Option<Self> {
        let Some(entry) = view.entries.get(KEY) else { return Some(Self::default()) };
        serde_json::from_slice(&entry.value).ok()
    }

    /// The era of the register, if a consent has begun it and its clones are not listed yet.
    fn unlisted_era(&self, view: &View) -> Option<u64> {
        let era = view.era.as_ref().filter(|it| it.consented_at.is_some())?;
        (era.id != self.era).then_some(era.id)
    }

    /// Whether the clone of this primary may have had a key that the register lacks.
    pub(crate) fn include(view: &View, services: &Services, name: &str) -> bool {
        let Some(doubts) = Self::of(view) else { return true };
        let mut listings = view.entries.iter().filter(|(key, _)| *key != KEY);
        doubts.unlisted_era(view).is_some()
            || listings.any(|(_, it)| Listing::read(&it.value).is_none())
            || doubts.digests.len() >= MAX_DIGESTS
            || !doubts.digests.is_disjoint(&digests_of(services, name))
    }

    /// The next value of the list, if one is due.
    pub(crate) fn next(view: &View, services: &Services) -> Option<Bytes> {
        let is_configured = !services.policies().nodes.is_empty();
        let keyless = services.primaries().filter(|(_, it)| !view.entries.contains_key(&key(it)));
        let added = keyless.flat_map(|(_, name)| digests_of(services, name));
        Self::extended(view, added).filter(|_| is_configured)
    }

    /// The list with these further digests, unless the clones of the present era are listed.
    pub(super) fn extended(view: &View, added: impl IntoIterator<Item = u64>) -> Option<Bytes> {
        let doubts = Self::of(view)?;
        let era = doubts.unlisted_era(view)?;
        let all: BTreeSet<u64> = doubts.digests.into_iter().chain(added).collect();
        let digests = all.into_iter().take(MAX_DIGESTS).collect();
        Some(serde_json::to_vec(&Self { era, digests }).expect("it can be serialised").into())
    }
}

#[cfg(test)]
mod tests {
    use client::register::{Entry, Era, Stamp};

    use super::*;

    #[test]
    fn a_consent_without_clones_keeps_only_the_earlier_doubts() {
        let mut view = View::default();
        let is_doubted =
            |view: &View, name: &str| Doubts::include(view, &Services::default(), name);
        for (id, added) in [(7, Some(digest::of(&key("service:old")))), (8, None)] {
            view.era = Some(Era { id, consented_at: Some(1), ..Era::default() });
            assert!(is_doubted(&view, "service:new"));
            let value = Doubts::extended(&view, added).unwrap();
            view.entries.insert(KEY.to_owned(), Entry { stamp: Stamp::default(), value });
            assert!(is_doubted(&view, "service:old") && !is_doubted(&view, "service:new"));
            assert_eq!(Doubts::extended(&view, None), None);
        }
    }

    #[test]
    fn a_value_that_cannot_be_read_puts_all_clones_in_doubt() {
        for (key, value) in [(KEY, "?"), (KEY, "{}"), ("clone/old", "?"), ("clone/old", "{}")] {
            let entry = Entry { stamp: Stamp::default(), value: value.into() };
            let mut view = View { entries: [(key.to_owned(), entry)].into(), ..View::default() };
            assert!(Doubts::include(&view, &Services::default(), "service:new"), "{key} {value}");
            view.era = Some(Era { id: 7, consented_at: Some(1), ..Era::default() });
            assert_eq!(Doubts::extended(&view, None).is_none(), key == KEY);
        }
    }
}
