//! The oracle for lost pushes. Each push adds a file with a name of its own, and may remove an
//! earlier one. The ledger follows from the exit statuses which files the group must have.

use std::collections::{BTreeMap, BTreeSet};

pub(super) type Names = BTreeSet<String>;

/// A name that is not in the ledger must not be in the group. That includes the files of other
/// clusters, those of refused pushes, and those that were removed or given up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fate {
    Present,
    /// A consent may have given it up. The next push shows that, and then it is final.
    AtStake,
    /// The result of its push is unknown.
    Unknown,
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    fates: BTreeMap<String, Fate>,
    /// The files that each host may keep without distributing them, because it had them when it
    /// lost its state or was given up.
    leftovers: BTreeMap<usize, Names>,
}

impl Ledger {
    /// The names that the group must have, in ascending order.
    pub(super) fn present(&self) -> impl Iterator<Item = &String> {
        self.fates.iter().filter(|(_, fate)| **fate == Fate::Present).map(|(name, _)| name)
    }

    /// Handles the exit status of a push.
    pub(super) fn on_push(&mut self, added: &str, removed: Option<&str>, status: Option<i32>) {
        match status {
            Some(0) => {
                self.fates.insert(added.to_owned(), Fate::Present);
                self.fates.retain(|name, _| Some(name.as_str()) != removed);
            }
            Some(3) => {}
            Some(_) | None => {
                let names = removed.into_iter().chain([added]);
                self.fates.extend(names.map(|it| (it.to_owned(), Fate::Unknown)));
            }
        }
    }

    pub(super) fn allow_leftovers(&mut self, host: usize, names: Names) {
        self.leftovers.entry(host).or_default().extend(names);
    }

    /// Whether a host may have this file or not.
    pub(super) fn tolerates(&self, host: usize, name: &str) -> bool {
        match self.fates.get(name) {
            Some(Fate::Present) => false,
            Some(Fate::Unknown) => true,
            Some(Fate::AtStake) | None => {
                self.leftovers.get(&host).is_some_and(|it| it.contains(name))
            }
        }
    }

    /// Handles a consent. It must keep the files in `safe`, and may bring back those in `found`.
    pub(super) fn on_consent(&mut self, safe: &Names, found: Names) {
        for (name, fate) in &mut self.fates {
            if *fate == Fate::Present && !safe.contains(name) {
                *fate = Fate::AtStake;
            }
        }
        for name in found {
            self.fates.entry(name).or_insert(Fate::AtStake);
        }
    }

    /// Compares the files of a host that has the latest version with the ledger.
    pub(super) fn check(&mut self, host: usize, files: &Names) -> Result<(), String> {
        let leftovers = self.leftovers.entry(host).or_default();
        self.fates.retain(|name, fate| *fate != Fate::AtStake || files.contains(name));
        for (name, fate) in self.fates.iter_mut().filter(|(_, fate)| **fate == Fate::AtStake) {
            *fate = if leftovers.contains(name) { Fate::Unknown } else { Fate::Present };
        }
        let is_alien = |it: &&String| !self.fates.contains_key(*it) && !leftovers.contains(*it);
        if let Some(name) = files.iter().find(is_alien) {
            return Err(format!("{name} was removed, refused or given up, or is foreign"));
        }
        let lost = self.present().find(|it| !files.contains(*it));
        lost.map_or(Ok(()), |name| Err(format!("the push of {name} is lost")))
    }
}

#[test]
fn the_ledger_finds_lost_and_returning_files() {
    let names = |all: &str| Names::from_iter(all.split_whitespace().map(str::to_owned));
    let mut ledger = Ledger::default();
    for (added, removed, status) in
        [("a", None, 0), ("b", Some("a"), 0), ("c", None, 3), ("d", None, 1), ("e", None, 0)]
    {
        ledger.on_push(added, removed, Some(status));
    }
    let all = [("b e", true), ("b d e", true), ("b", false), ("a b e", false), ("b c e", false)];
    for (files, is_right) in all {
        assert_eq!(ledger.check(0, &names(files)).is_ok(), is_right, "{files}");
    }
    ledger.on_consent(&names("b"), names("b"));
    ledger.allow_leftovers(1, names("e"));
    assert!(ledger.check(0, &names("b")).is_ok() && ledger.check(1, &names("b e")).is_ok());
    assert!(ledger.check(0, &names("b e")).is_err() && ledger.check(0, &names("")).is_err());
}
