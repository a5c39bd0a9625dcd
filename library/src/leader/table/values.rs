//! The values that leaders announce.
//!
//! A value is stored as a lease, like the record of a group. Its name consists of padding, the
//! length and the name of the leader, the token of the leader, and the value. It counts only while
//! that token holds the name, so a late announcement cannot be taken for that of the next leader.

use std::time::Duration;

use super::{Command, Lease, RECORD_WIDTH, Table};
use crate::LeaderInfo;

/// Number of digits of a token in the name of a record.
const DIGITS: usize = 20;

/// The common start of the records of one name. It is longer than all other names in the table.
fn prefix(name: &str) -> String {
    format!("{}{:03}{name}", "=".repeat(RECORD_WIDTH), name.len())
}

impl Table {
    fn value_records(&self, name: &str) -> impl Iterator<Item = (&String, &Lease)> {
        let prefix = prefix(name);
        self.leases.range(prefix.clone()..).take_while(move |(it, _)| it.starts_with(&prefix))
    }

    /// The last record of the present holder, and the value in it.
    fn value_record(&self, name: &str) -> Option<(&String, &str)> {
        let start = format!("{}{:0DIGITS$}", prefix(name), self.leases.get(name)?.token);
        let own = self.value_records(name).filter(|(record, _)| record.starts_with(&start));
        let (record, _) = own.max_by_key(|(_, lease)| lease.token)?;
        Some((record, record.get(start.len()..)?))
    }

    pub(crate) fn leader(&self, name: &str) -> Option<LeaderInfo> {
        let &Lease { node, token, .. } = self.leases.get(name)?;
        let value = self.value_record(name).map(|(_, value)| value.to_owned());
        Some(LeaderInfo { node, token, value })
    }

    /// The command that stores a value of the leader with this token, which runs on `node`.
    pub(crate) fn announce(&self, name: &str, node: u32, token: u64, value: &str) -> Command {
        let name = format!("{}{token:0DIGITS$}{value}", prefix(name));
        let seen = self.version(&name);
        Command::Acquire { name, node, duration: Duration::ZERO, seen, claim: 0 }
    }

    /// The commands that remove the values of a name that will never count again.
    pub(crate) fn obsolete_values(&self, name: &str) -> Vec<Command> {
        let current = self.value_record(name).map(|(record, _)| record);
        let obsolete = self.value_records(name).filter(|(record, _)| Some(*record) != current);
        obsolete
            .map(|(name, it)| Command::Release { name: name.clone(), token: it.token })
            .collect()
    }

    #[cfg(test)]
    #[cfg(feature = "testing")]
    pub(crate) fn count_values(&self, name: &str) -> usize {
        self.value_records(name).count()
    }
}

#[cfg(test)]
mod tests;
