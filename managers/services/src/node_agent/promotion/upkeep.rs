//! Decides the next value of each key: records promotions, lists the secondaries that run beside
//! the primary, and removes those that miss its writes.
//!
//! Only the node of the primary adds a copy, because only it knows that its demotion has not begun.
//! While it lacks a manager or the register, others that have watched it run remove copies.

use runtime::planted;

use super::Promotions;
use crate::machine::{Service, Services};
use crate::promotion::doubts::{self, Doubts};
use crate::promotion::listing::{Listing, digests, key};
use crate::promotion::{KeyReport, KeyState, Report};

fn report<'s>(services: &'s Services, name: &str, node: u32) -> Option<&'s Report> {
    services.evidence(name)?.reports.get(&node)
}

fn copy_of(services: &Services, name: &str, node: u32) -> Option<u64> {
    report(services, name, node)?.key.as_ref()?.copy
}

/// Whether a copy would miss the writes of a primary, or nobody would notice that. An instance that
/// a new manager has not probed yet may have run all the time.
fn misses(services: &Services, name: &str, node: u32, copy: u64) -> bool {
    let is_down =
        |it: &Service| it.frozen || it.looked.contains(&node) && !services.is_seen_on(it, node);
    // A held primary keeps running without a quorum, and without its manager.
    services.is_held(name)
        || !services.present().any(|id| id == node)
        || services.instance_for(name, node).is_none_or(|(_, it)| is_down(it))
        || report(services, name, node).is_some_and(|it| it.veto.is_some())
        || copy_of(services, name, node).is_some_and(|it| it != copy)
}

impl Promotions {
    /// The report of this node about a key, if the state has it.
    fn confirmed_key<'s>(&self, services: &'s Services, name: &str) -> Option<&'s KeyReport> {
        let known = report(services, name, self.me)?.key.as_ref()?;
        (self.observed.get(name)?.report.key.as_ref() == Some(known)).then_some(known)
    }

    /// Starts the swaps that are due, except those of promotions.
    pub(super) fn keep_keys(&mut self, services: &Services) {
        let is_first = services.present().next() == Some(self.me);
        let mut has_heir = false;
        for (_, name) in services.primaries() {
            let is_missing = self.keys.view.is_current() && self.keys.listing(name).is_none();
            let inherited = is_missing.then(|| self.keys.inheritance(services, name)).flatten();
            has_heir |= inherited.is_some();
            let next = match inherited {
                Some(listing) => is_first.then_some(listing),
                None => self.next_listing(services, name),
            };
            if let Some(listing) = next {
                self.write(services, name, listing);
            }
            let is_unknown = |id| report(services, name, id).is_some_and(|it| !it.knows_key());
            if self.keys.wait() == Some(KeyState::Unfounded) && services.present().all(is_unknown) {
                self.keys.found();
            }
        }
        if is_first
            && self.keys.view.is_current()
            && let Some(value) = Doubts::next(&self.keys.view, services)
        {
            self.keys.swap(self.now, doubts::KEY.to_owned(), Some(value));
        }
        if is_first && !has_heir && self.keys.view.is_current() {
            for (orphan, _) in self.keys.orphans(services) {
                // The clone may come back while its primary still stops.
                if !services.services().keys().any(|name| key(name) == orphan) {
                    self.keys.swap(self.now, orphan, None);
                }
            }
        }
    }

    /// The value of a key, if this node has to change it while the primary may run.
    fn next_listing(&self, services: &Services, name: &str) -> Option<Listing> {
        let (own, primary) = (self.confirmed_key(services, name)?, services.services().get(name)?);
        let (me, owner) = (self.me, primary.owner?);
        let before = match own.state {
            KeyState::Present(_) => self.keys.listing(name)?.1,
            KeyState::Missing => Listing::default(),
            KeyState::Unfounded | KeyState::Pending | KeyState::Waiting => return None,
        };
        let mut listing = before.clone();
        let runs = owner == me && services.is_seen_on(primary, me);
        let is_void = services.evidence(name)?.ahead().is_some();
        if runs && (is_void || listing.primary != me || !listing.has(me, own.copy?)) {
            // The primary was found running. The list is about another one, or is not up to date.
            listing.copies.clear();
            self.promote(services, name, &mut listing, own.copy?);
        }
        let has_keeper = report(services, name, owner).is_some_and(|it| it.present_key().is_some())
            && !services.unresponsive().contains(&owner);
        let is_deputy = !has_keeper && self.observed[name].has_watched;
        if listing.primary != owner || owner != me && !is_deputy {
            return None;
        }
        listing
            .remove(|node, copy| misses(services, name, node, copy) && !planted!(LostStaysListed));
        for node in services.present().filter(|_| runs && !self.may_be_demoted(name)) {
            let copy = copy_of(services, name, node).filter(|_| services.follows(name, node));
            if let Some(copy) = copy.filter(|copy| !misses(services, name, node, *copy)) {
                listing.add(node, copy);
            }
        }
        let claims = digests(services.instance_claims(name)?);
        (listing != before || runs && listing.claims != claims).then_some(listing)
    }

    /// Starts the swap that permits a promotion here, and returns its tag.
    pub(super) fn record_promotion(&mut self, services: &Services, name: &str) -> Option<u64> {
        let copy = self.confirmed_key(services, name)?.copy?;
        let mut listing = self.keys.listing(name).map(|it| it.1).unwrap_or_default();
        if services.evidence(name)?.ahead().is_some() {
            listing.copies.clear();
        }
        self.promote(services, name, &mut listing, copy);
        listing.remove(|node, copy| misses(services, name, node, copy));
        self.write(services, name, listing)
    }

    /// Names this node as the primary. That supersedes all promotions under the old rule.
    fn promote(&self, services: &Services, name: &str, listing: &mut Listing, copy: u64) {
        listing.promote(self.me, copy);
        let reports = services.evidence(name).into_iter().flat_map(|it| it.reports.values());
        for record in reports.map(|it| &it.record).chain(self.legacy.records.get(name)) {
            record.extend(&mut listing.base);
        }
    }

    fn write(&mut self, services: &Services, name: &str, mut listing: Listing) -> Option<u64> {
        listing.claims = digests(services.instance_claims(name)?);
        listing.version = services.policies().version;
        self.keys.swap(self.now, key(name), Some(listing.encode()))
    }
}
