//! Makes the stored state of the first node of a new cluster. There is no I/O.
//!
//! Each replica gets the log of a new history in which nobody has a seat. So it takes part in a
//! first start, which needs all voters and replaces no other state. The others fetch that log.
//!
//! The old cluster may have continued after the source. Tokens and revisions therefore skip one
//! number for each microsecond since then, which is more than any cluster uses. They also rise to
//! at least the Unix time in microseconds, above those of a cluster from any earlier restore.

use std::time::Duration;

use bytes::Bytes;
use serde::de::IgnoredAny;
use tracing::warn;

use super::{Backup, Section, damaged};
use crate::Error;
use crate::catalog::RAISED;
use crate::group::{LEASES, MAP, group};
use crate::leader::table::Table;
use crate::map::{Head, Raise};
use crate::replica::encode;
use crate::replication::wire::{Ballot, Entry, Meta, Position, Request, Snapshot, Voters};
use crate::replication::{Seeds, Write};

/// The numbers that are skipped if the clock is behind the time of the source. That is a year of
/// two million writes in each second.
const BLIND_SKIP: u64 = 1 << 46;

/// Maximum number of earlier clusters that a new one names. They are part of each promise.
const MAX_ANCESTORS: usize = 32;

/// Makes the first writes of one new cluster.
pub(crate) struct Seeder {
    pub(crate) raise: Raise,
    random: fastrand::Rng,
    seeds: Seeds,
}

impl Seeder {
    /// The source is not older than `since`, which is a Unix time in microseconds.
    pub(crate) fn new(since: u64, wall: Duration, random: fastrand::Rng) -> Self {
        let floor = micros(wall);
        let skipped = floor.checked_sub(since).unwrap_or_else(|| {
            let behind = Duration::from_micros(since - floor);
            warn!(
                "this clock is {behind:?} behind that of the source, so tokens skip 2^46 numbers"
            );
            BLIND_SKIP
        });
        Self { raise: Raise { skipped, floor }, random, seeds: Seeds::new() }
    }

    /// Adds a replica that applies these commands to a state, or else to the default one.
    pub(crate) fn add(&mut self, group: String, state: Option<Bytes>, commands: Vec<Bytes>) {
        let write = self.seed(Vec::new(), state, commands);
        self.seeds.push((group, write));
    }

    fn seed(&mut self, ancestors: Vec<u64>, state: Option<Bytes>, commands: Vec<Bytes>) -> Write {
        let nonce = self.random.u64(2..);
        let founded = Ballot { number: self.raise.floor.max(1), nonce };
        let predecessor = ancestors.last().copied().unwrap_or(0);
        let voters = Voters {
            lineage: nonce,
            origin: nonce,
            founded,
            predecessor,
            ancestors,
            ..Voters::default()
        };
        // Each real epoch is later. Only the end of the log has the nonce, so that a part of it
        // allows no first start.
        let last = Ballot { number: 0, nonce };
        let epoch = if commands.is_empty() { last } else { Ballot { nonce: nonce - 1, ..last } };
        let (position, mut entries) = (Position { epoch, index: 1 }, Vec::new());
        let (snapshot, from) = if let Some(state) = state {
            (Some(Snapshot { position, voters, state, ..Snapshot::default() }), 2)
        } else {
            entries.push(Entry { epoch, voters: Some(Box::new(voters)), ..Entry::default() });
            (None, 1)
        };
        let committed = 1 + u64::try_from(commands.len()).unwrap_or(0);
        entries.extend(commands.into_iter().map(|command| Entry {
            epoch,
            request: Some(Request { command: Some(command), ..Request::default() }),
            ..Entry::default()
        }));
        entries.last_mut().into_iter().for_each(|entry| entry.epoch = last);
        let meta = Meta { id: self.random.u64(1..), committed, ..Meta::default() };
        Write { meta, snapshot, from, entries }
    }

    /// Adds the lease table, with further records. That of a missing group keeps it from starting
    /// empty.
    pub(crate) fn finish(
        mut self,
        application: &str,
        last_token: u64,
        mut ancestors: Vec<u64>,
        mut records: Vec<String>,
    ) -> Result<Seeds, Error> {
        // The old cluster may have had maps that the source does not name.
        records.push(RAISED.to_owned());
        records.extend(self.seeds.iter().map(|(group, _)| group.clone()));
        let table = encode(&Table::restored(self.raise.apply(last_token), &records))?;
        ancestors.retain(|id| *id != 0);
        ancestors.drain(..ancestors.len().saturating_sub(MAX_ANCESTORS));
        let write = self.seed(ancestors, Some(table), Vec::new());
        self.seeds.push((group(application, LEASES, "all")?, write));
        Ok(self.seeds)
    }
}

impl Backup {
    /// `wall` is the Unix time. Blocks for a large map.
    pub(crate) fn into_seeds(
        self,
        application: &str,
        wall: Duration,
        random: fastrand::Rng,
    ) -> Result<Seeds, Error> {
        let Self { header, states } = self;
        let mut seeder = Seeder::new(header.wall, wall, random);
        let group_of = |it: &Section| group(application, &it.kind, &it.name);
        for (section, mut state) in header.sections.iter().zip(states) {
            if section.kind == MAP {
                let raised = skip_revisions(state, |it| Some(seeder.raise.apply(it)));
                state = raised.ok_or_else(|| damaged("a map has no revision"))?;
            }
            seeder.add(group_of(section)?, Some(state), Vec::new());
        }
        let omitted = header.omitted.iter().map(group_of).collect::<Result<_, _>>()?;
        let ancestors = [header.ancestors, vec![header.cluster]].concat();
        seeder.finish(application, header.last_token, ancestors, omitted)
    }
}

pub(crate) fn micros(time: Duration) -> u64 {
    time.as_micros().try_into().unwrap_or(u64::MAX)
}

/// Raises the revision of an encoded map, whose types are not known here.
///
/// The tokens of its guards are dropped. Their leaders have ended with the old cluster, and a new
/// `fenced` may count from a lower token, which the map would refuse forever.
fn skip_revisions(state: Bytes, raise: impl Fn(u64) -> Option<u64>) -> Option<Bytes> {
    // The first byte is the number of the fields.
    let mut rest = state.get(1..)?;
    while rmp_serde::from_read::<_, String>(&mut rest).ok()? != "revision" {
        rmp_serde::from_read::<_, IgnoredAny>(&mut rest).ok()?;
    }
    let start = state.len() - rest.len();
    let revision = raise(rmp_serde::from_read::<_, Head>(&mut rest).ok()?.revision)?;
    let end = state.len() - rest.len();
    let mut state = Vec::from(state);
    state.splice(start..end, encode(&revision).ok()?);
    Some(state.into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_the_revision_of_the_map_rises_and_its_guards_are_dropped() {
        let map = |revision: Value| {
            let entries = json!({"revision": {"value": "revision", "revision": 5}});
            encode(&BTreeMap::from([("entries", entries), ("revision", revision)])).unwrap()
        };
        for head in [json!(5), json!([5, {"fenced/job": 9}])] {
            assert_eq!(skip_revisions(map(head), |it| Some(it + 1000)), Some(map(json!(1005))));
        }
        assert_eq!(skip_revisions(map(json!("five")), Some), None);
    }
}
