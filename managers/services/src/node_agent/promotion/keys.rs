//! The keys of the clones as the register shows them here, and the swaps that are under way.

use std::collections::BTreeMap;
use std::time::Duration;

use client::register::{Bytes, Stamp, Standing, View, Why};

use crate::machine::Services;
use crate::promotion::listing::{Listing, digests, key};
use crate::promotion::{KeyState, doubts};

/// Delay after a swap has failed.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// A request to the register.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Swap {
    /// Identifies the result.
    pub tag: u64,
    pub key: String,
    pub expected: Option<Stamp>,
    /// `None` deletes the key.
    pub value: Option<Bytes>,
}

#[derive(Debug)]
pub(super) struct Keys {
    pub(super) view: View,
    pub(super) swaps: Vec<Swap>,
    pub(super) founds: bool,
    /// The serial of the view for which this node has last asked for the founding.
    founded: Option<u64>,
    /// The tag of the last swap, and those of the swaps without a result, by key.
    tag: u64,
    running: BTreeMap<String, u64>,
    retry_at: BTreeMap<String, Duration>,
}

impl Default for Keys {
    fn default() -> Self {
        let standing = Standing::Waiting { why: Why::Unused, needs: [].into() };
        let (swaps, founds, founded, tag, running, retry_at) = Default::default();
        let view = View { standing, ..View::default() };
        Self { view, swaps, founds, founded, tag, running, retry_at }
    }
}

impl Keys {
    /// The state of every key, unless the register is current.
    pub(super) fn wait(&self) -> Option<KeyState> {
        let Standing::Waiting { why, .. } = self.view.standing else { return None };
        let is_unfounded = matches!(why, Why::Unused | Why::OldRelease | Why::Unfounded);
        Some(if is_unfounded && self.view.era.is_none() {
            KeyState::Unfounded
        } else if matches!(why, Why::Forming | Why::NoQuorum) {
            // A manager acts only with a quorum, so such a view is outdated.
            KeyState::Pending
        } else {
            KeyState::Waiting
        })
    }

    pub(super) fn listing(&self, name: &str) -> Option<(Stamp, Listing)> {
        self.view.entries.get(&key(name)).map(|it| (it.stamp, Listing::decode(&it.value)))
    }

    /// The keys of removed clones. One that cannot be read stays, and keeps new clones in doubt.
    pub(super) fn orphans(&self, services: &Services) -> Vec<(String, Listing)> {
        let mut used = Vec::from_iter(services.primaries().map(|(_, name)| key(name)));
        used.push(doubts::KEY.to_owned());
        let unused = self.view.entries.iter().filter(|(key, _)| !used.contains(key));
        let decoded = unused.filter_map(|(key, it)| Some((key.clone(), Listing::read(&it.value)?)));
        decoded.filter(|(_, it)| it.version < services.policies().version).collect()
    }

    /// The value that a clone without a key takes from the removed one with the most similar
    /// instance. If several are equally similar, it lists no copy, so that an operator chooses.
    pub(super) fn inheritance(&self, services: &Services, name: &str) -> Option<Listing> {
        let claims = digests(services.instance_claims(name)?);
        let likeness = |it: &Listing| it.claims.intersection(&claims).count();
        let mut orphans = self.orphans(services);
        let best = orphans.iter().map(|(_, it)| likeness(it)).max().filter(|it| *it > 0)?;
        orphans.retain(|(_, it)| likeness(it) == best);
        let (_, mut listing) = orphans.pop()?;
        if !orphans.is_empty() {
            listing.copies.clear();
        }
        Some(listing)
    }

    /// Replaces the value that the view shows. Returns the tag, unless an earlier swap is open.
    pub(super) fn swap(&mut self, now: Duration, key: String, value: Option<Bytes>) -> Option<u64> {
        self.retry_at.retain(|_, at| now < *at);
        if self.running.contains_key(&key) || self.retry_at.contains_key(&key) {
            return None;
        }
        self.tag += 1;
        self.running.insert(key.clone(), self.tag);
        let expected = self.view.entries.get(&key).map(|it| it.stamp);
        self.swaps.push(Swap { tag: self.tag, key, expected, value });
        Some(self.tag)
    }

    pub(super) fn on_swapped(&mut self, now: Duration, tag: u64, is_done: bool) {
        let ended = self.running.iter().find(|(_, it)| **it == tag).map(|(key, _)| key.clone());
        self.running.retain(|_, it| *it != tag);
        self.retry_at.extend(ended.filter(|_| !is_done).map(|key| (key, now + RETRY_DELAY)));
    }

    /// Asks for the founding, once for each view.
    pub(super) fn found(&mut self) {
        self.founds |= self.founded.replace(self.view.serial) != Some(self.view.serial);
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = Duration> {
        self.retry_at.values().copied()
    }
}
