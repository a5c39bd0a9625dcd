//! Turns a backup into the stored state of the first node of a new cluster. There is no I/O.
//!
//! Each replica gets a snapshot of a new history in which nobody has a seat. So it takes part in a
//! first start, which needs all voters and replaces no other state. The others fetch that snapshot.
//!
//! The old cluster may have continued after the backup. Tokens and revisions therefore skip one
//! number for each microsecond since then, which is more than any cluster uses. They also rise to
//! at least the Unix time in microseconds, above those of a cluster from any earlier restore.

use std::time::Duration;

use bytes::Bytes;
use serde::de::IgnoredAny;

use super::{Backup, Section, damaged};
use crate::Error;
use crate::group::{LEASES, MAP, group};
use crate::leader::table::Table;
use crate::map::Head;
use crate::replica::encode;
use crate::replication::wire::{Ballot, Meta, Position, Snapshot, Voters};
use crate::replication::{Seeds, Write};

impl Backup {
    /// `wall` is the Unix time. Blocks for a large map.
    pub(crate) fn into_seeds(
        self,
        application: &str,
        wall: Duration,
        mut random: fastrand::Rng,
    ) -> Result<Seeds, Error> {
        let (Self { header, states }, now) = (self, micros(wall));
        let skipped = now.checked_sub(header.wall).ok_or_else(|| {
            let behind = Duration::from_micros(header.wall - now);
            Error::Invalid(format!(
                "the clock of this host is {behind:?} behind the time of the backup, so tokens and \
                 revisions could be used twice: set the clock"
            ))
        })?;
        let raise = |number: u64| Some(number.checked_add(skipped)?.max(now));
        let group_of = |it: &Section| group(application, &it.kind, &it.name);
        let mut seeds = Vec::new();
        for (section, mut state) in header.sections.iter().zip(states) {
            if section.kind == MAP {
                let invalid = || damaged("a map has no revision");
                state = skip_revisions(state, raise).ok_or_else(invalid)?;
            }
            seeds.push((group_of(section)?, seed(state, now, &mut random)));
        }
        // The record of an omitted name keeps it from starting empty without consent.
        let recorded = header.sections.iter().chain(&header.omitted).map(group_of);
        let recorded = recorded.collect::<Result<Vec<_>, _>>()?;
        let table = Table::restored(raise(header.last_token).unwrap_or(u64::MAX), &recorded);
        seeds.push((group(application, LEASES, "all")?, seed(encode(&table)?, now, &mut random)));
        Ok(seeds)
    }
}

pub(crate) fn micros(time: Duration) -> u64 {
    time.as_micros().try_into().unwrap_or(u64::MAX)
}

fn seed(state: Bytes, now: u64, random: &mut fastrand::Rng) -> Write {
    let nonce = random.u64(2..);
    let founded = Ballot { number: now, nonce };
    let voters = Voters { lineage: nonce, origin: nonce, founded, ..Voters::default() };
    // Each real epoch is later.
    let position = Position { epoch: Ballot { number: 0, nonce }, index: 1 };
    let snapshot = Some(Snapshot { position, voters, state, ..Snapshot::default() });
    let meta = Meta { id: random.u64(1..), committed: 1, ..Meta::default() };
    Write { meta, snapshot, from: 2, entries: Vec::new() }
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
