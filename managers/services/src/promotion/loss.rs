//! The part of the clones in `cluster accept-loss`. It needs no manager: it reads and swaps keys.

use client::register::{Failure, View};
use client::{Connection, Error};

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
        Some(CloneLoss { name, keeps, needs_consent, copy: copy.unwrap_or_default(), shown })
    };
    view.entries.iter().filter_map(of_key).collect()
}

impl CloneLoss {
    /// The swap that lists only the kept copy; `None` if there is nothing to do.
    ///
    /// # Errors
    /// [`Failure::Changed`] if the key or the present copies differ from those that were shown.
    pub fn swap(&self, view: &View) -> Result<Option<crate::Swap>, Failure> {
        let Some(node) = self.keeps.filter(|_| self.needs_consent) else { return Ok(None) };
        let key = format!("{PREFIX}{}", self.name);
        let now = losses(view).into_iter().find(|it| it.name == self.name);
        let Some(now) = now.filter(|it| it.needs_consent) else { return Ok(None) };
        if now != *self {
            return Err(Failure::Changed);
        }
        let mut listing = now.shown;
        listing.promote(node, self.copy);
        let expected = view.entries.get(&key).map(|it| it.stamp);
        Ok(Some(crate::Swap { tag: 0, key, expected, value: Some(listing.encode()) }))
    }
}

/// Gives up the absent copies of a clone, now or never. The register must be current.
///
/// # Errors
/// The daemon does not reply, or, in the inner result, the key was not swapped.
pub fn accept(daemon: &mut Connection, loss: &CloneLoss) -> Result<Result<(), Failure>, Error> {
    match loss.swap(&daemon.register(PREFIX)?) {
        Ok(Some(swap)) => Ok(daemon.swap(&swap.key, swap.expected, swap.value)?.map(drop)),
        other => Ok(other.map(drop)),
    }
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
        assert_eq!(shown.swap(&view(&[(1, 10), (3, 30)])), Ok(None));
    }
}
