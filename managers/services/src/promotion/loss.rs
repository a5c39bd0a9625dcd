//! The part of the clones in `cluster accept-loss`. It needs no manager: it reads and swaps keys.

use client::register::{Failure, View};
use client::{Connection, Error};

use super::doubts::{self, Doubts};
use super::listing::Listing;
pub use super::listing::PREFIX;

/// What a consent keeps of a promotable clone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CloneLoss {
    /// The name of the clone, without a prefix.
    pub name: String,
    /// The present node with the newest data. `None` if the clone has never run on one.
    pub keeps: Option<u32>,
    /// Whether all listed copies are absent, so that the primary waits even with a register.
    pub needs_consent: bool,
    shown: Listing,
    /// The copy id of the kept node.
    copy: u64,
    /// The listed nodes that are absent.
    absent: Vec<u32>,
}

/// The clones in a view of the register, which may wait.
#[must_use]
pub fn losses(view: &View) -> Vec<CloneLoss> {
    let of_key = |(key, entry): (&String, &client::register::Entry)| {
        let (name, shown) = (key.strip_prefix(PREFIX)?.to_owned(), Listing::decode(&entry.value));
        // A node that was wiped or restored is the last choice.
        let rank = |(&node, &copy): (&u32, &u64)| {
            Some((shown.age(node, copy).is_none(), shown.age_of_node(node)?, node, copy))
        };
        let best = view.copies.iter().filter_map(rank).min().map(|(.., node, copy)| (node, copy));
        let needs_consent = !best.is_some_and(|(node, copy)| shown.has(node, copy));
        let (keeps, copy) = best.unzip();
        let absent = shown.copies.keys().filter(|it| !view.copies.contains_key(it));
        let (absent, copy) = (absent.copied().collect(), copy.unwrap_or_default());
        Some(CloneLoss { name, keeps, needs_consent, shown, copy, absent })
    };
    view.entries.iter().filter(|it| it.0 != doubts::KEY).filter_map(of_key).collect()
}

impl CloneLoss {
    /// Whether a consent changes the key.
    #[must_use]
    pub const fn has_swap(&self) -> bool {
        self.keeps.is_some() && (self.needs_consent || !self.absent.is_empty())
    }

    /// The swap after which the kept copy is listed, and no absent one; `None` if there is nothing
    /// to do.
    ///
    /// # Errors
    /// [`Failure::Changed`] if the key or the present copies differ from those that were shown.
    pub fn swap(&self, view: &View) -> Result<Option<crate::Swap>, Failure> {
        let Some(node) = self.keeps.filter(|_| self.has_swap()) else { return Ok(None) };
        let key = format!("{PREFIX}{}", self.name);
        let now = losses(view).into_iter().find(|it| it.name == self.name);
        let Some(now) = now else { return Ok(None) };
        let mut listing = now.shown.clone();
        let has_returned =
            |it: &u32| view.copies.get(it).is_some_and(|id| self.shown.has(*it, *id));
        if now.needs_consent && now != *self || self.absent.iter().any(has_returned) {
            return Err(Failure::Changed);
        } else if now.needs_consent {
            listing.promote(node, self.copy);
        } else {
            listing.copies.retain(|node, _| !now.absent.contains(node));
        }
        if listing == now.shown {
            return Ok(None);
        }
        let expected = view.entries.get(&key).map(|it| it.stamp);
        Ok(Some(crate::Swap { tag: 0, key, expected, value: Some(listing.encode()) }))
    }
}

/// Gives up the absent copies of a clone, now or never. The register must be current.
///
/// # Errors
/// The daemon does not reply, or, in the inner result, the key was not swapped.
pub fn accept(daemon: &mut Connection, loss: &CloneLoss) -> Result<Result<(), Failure>, Error> {
    loop {
        let result = match loss.swap(&daemon.register(PREFIX)?) {
            Ok(Some(swap)) => daemon.swap(&swap.key, swap.expected, swap.value)?.map(drop),
            other => other.map(drop),
        };
        // A manager may promote a listed copy at the same time.
        if !matches!(result, Err(Failure::Conflict(_))) {
            return Ok(result);
        }
    }
}

/// Notes that no promotable clone was configured at the last consent, so that a later one counts as
/// new. A manager does the same, but such a cluster may run none.
///
/// # Errors
/// The daemon does not reply. A refused swap is no error: it leaves the note to a manager.
pub fn note_none(daemon: &mut Connection) -> Result<(), Error> {
    let view = daemon.register(PREFIX)?;
    let Some(value) = Doubts::extended(&view, None) else { return Ok(()) };
    let expected = view.entries.get(doubts::KEY).map(|it| it.stamp);
    daemon.swap(doubts::KEY, expected, Some(value)).map(drop)
}

#[cfg(test)]
mod tests {
    use client::register::{Entry, Stamp};

    use super::*;

    /// Node 3 has left the list, and then node 2. Copy ids are ten times the node ids.
    fn view(copies: &[(u32, u64)]) -> View {
        let mut listing = Listing::default();
        listing.promote(1, 10);
        [2, 3].into_iter().for_each(|node| listing.add(node, u64::from(node) * 10));
        [3, 2].into_iter().for_each(|gone| listing.remove(|node, _| node == gone));
        let entry = Entry { stamp: Stamp::default(), value: listing.encode() };
        let entries = [("clone/db".to_owned(), entry)].into();
        View { entries, copies: copies.iter().copied().collect(), ..View::default() }
    }

    #[test]
    fn the_newest_present_copy_is_kept() {
        for (copies, keeps, needs_consent) in [
            (&[(1, 10), (2, 20)][..], Some(1), false),
            (&[(2, 20), (3, 30)], Some(2), true),
            (&[(1, 11), (2, 21), (3, 30)], Some(3), true),
            (&[(1, 11), (2, 21)], Some(1), true),
            (&[(4, 40)], None, true),
        ] {
            let loss = losses(&view(copies)).remove(0);
            assert_eq!((loss.keeps, loss.needs_consent), (keeps, needs_consent), "{copies:?}");
        }
    }

    #[test]
    fn a_consent_applies_only_to_the_loss_that_was_shown() {
        let shown = losses(&view(&[(3, 30)])).remove(0);
        let swap = shown.swap(&view(&[(3, 30)])).unwrap().unwrap();
        assert_eq!(Listing::decode(&swap.value.unwrap()).copies, [(3, 30)].into());
        assert_eq!(shown.swap(&view(&[(2, 20), (3, 30)])), Err(Failure::Changed));
        assert_eq!(shown.swap(&view(&[(1, 10), (3, 30)])), Err(Failure::Changed));
    }

    #[test]
    fn an_absent_primary_leaves_the_list_beside_a_listed_secondary() {
        let mut view = view(&[(2, 20)]);
        let entry = view.entries.get_mut("clone/db").unwrap();
        let mut listing = Listing::decode(&entry.value);
        listing.add(2, 20);
        entry.value = listing.encode();
        let swap = losses(&view)[0].swap(&view).unwrap().unwrap();
        assert_eq!(Listing::decode(&swap.value.unwrap()).copies, [(2, 20)].into());
    }
}
