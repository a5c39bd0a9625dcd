//! The list of voters after a change at run time, as a record in the lease table. There is no I/O.
//!
//! A change is in force when its record is committed. The configuration on the ring only follows
//! the record, and a node starts with the record on its disk. Before the first change, the list is
//! that of the program, with version 1. Of two records with one version, the first one counts.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::Error;
use crate::configuration::Configuration;
use crate::leader::table::{Command, Table};
use crate::replication::Stored;

const PREFIX: &str = "voters ";

/// Stands for a slash, which marks the record of a group. No host has a control character.
const SLASH: &str = "\t";

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct VoterList {
    pub(crate) version: u32,
    pub(crate) voters: BTreeMap<u32, String>,
}

impl VoterList {
    pub(crate) fn of(configuration: &Configuration) -> Self {
        Self { version: configuration.version, voters: configuration.voters.clone() }
    }

    /// The list in force; `None` before the first change.
    pub(crate) fn recorded(table: &Table) -> Option<Self> {
        let lists = all(table).into_iter();
        lists.max_by_key(|it| (it.version, Reverse(table.record_token(&it.record()))))
    }

    /// The list that a stored lease table is known to have committed.
    pub(crate) fn stored(stored: &Stored) -> Result<Option<Self>, Error> {
        let committed = stored.meta.map_or(0, |meta| meta.committed);
        Ok(Self::recorded(&Table::replay(stored, committed)?))
    }

    /// Replaces an earlier list of `node`. A node that is catching up may have a list from before
    /// its addition.
    pub(crate) fn update(self, node: u32, configuration: &mut Configuration) {
        if self.version > configuration.version && self.voters.contains_key(&node) {
            (configuration.version, configuration.voters) = (self.version, self.voters);
        }
    }

    pub(crate) fn record(&self) -> String {
        let voter = |(id, host): (&u32, &String)| format!("{id}={}", host.replace('/', SLASH));
        let voters: Vec<String> = self.voters.iter().map(voter).collect();
        format!("{PREFIX}{} {}", self.version, voters.join(" "))
    }

    fn parse(record: &str) -> Option<Self> {
        let mut words = record.strip_prefix(PREFIX)?.split(' ');
        let voter = |word: &str| {
            let (id, host) = word.split_once('=')?;
            Some((id.parse().ok()?, host.replace(SLASH, "/")))
        };
        let version = words.next()?.parse().ok()?;
        Some(Self { version, voters: words.map(voter).collect::<Option<_>>()? })
    }

    /// The command that removes a record which is not in force.
    pub(crate) fn cleanup(table: &Table) -> Option<Command> {
        let current = Self::recorded(table)?;
        table.remove_record(&all(table).into_iter().find(|it| *it != current)?.record())
    }
}

fn all(table: &Table) -> Vec<VoterList> {
    table.records().iter().filter_map(|record| VoterList::parse(record)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Machine, catalog};

    #[test]
    fn the_first_record_of_the_highest_version_counts_whatever_its_hosts_are() {
        let list = |version, host: &str| VoterList {
            version,
            voters: (1..=3).map(|id| (id, host.repeat(40))).collect(),
        };
        let mut table = Table::default();
        for (added, expected) in [
            (list(2, "b"), list(2, "b")),
            (list(2, "a"), list(2, "b")),
            (list(10, "a/=:"), list(10, "a/=:")),
            (list(9, "c"), list(10, "a/=:")),
        ] {
            table.apply(table.add_record(&added.record(), 1)).unwrap();
            assert_eq!(VoterList::recorded(&table), Some(expected));
        }
        while let Some(command) = VoterList::cleanup(&table) {
            table.apply(command).unwrap();
        }
        assert_eq!(all(&table), [list(10, "a/=:")]);
        assert_eq!(catalog::groups(&table.records()).count(), 0);
    }
}
