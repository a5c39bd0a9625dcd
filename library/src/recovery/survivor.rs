//! The stored replicas of one voter, as the source of a recovery. There is no I/O.
//!
//! The types of the maps and machines are not known here, so each keeps its snapshot and its
//! commands. Those include the ones that the voter has not seen committed: they may have been
//! acknowledged, and otherwise their outcome was unknown.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::Contents;
use crate::backup::seed::{Seeder, micros};
use crate::group::{LEASES, MAP, are_related, group, short_name};
use crate::leader::table::Table;
use crate::map::Command;
use crate::replica::encode;
use crate::replication::{Identity, Seeds, Stored};
use crate::{ClusterId, Error, catalog};

pub(crate) struct Survivor {
    /// The maps and machines, by their short names. A retired one may have writes that have revived
    /// it just before the end.
    replicas: BTreeMap<String, Stored>,
    missing: Vec<String>,
    /// The records of their retirement.
    retired: Vec<String>,
    /// The revisions at which maps were deleted. This voter may have been away then.
    deleted: BTreeMap<String, u64>,
    /// The id of the cluster and its last token; 0 without a lease table.
    cluster: u64,
    last_token: u64,
    /// The clusters from which the stored one descends.
    ancestors: Vec<u64>,
    /// A Unix time in microseconds at which the voter has run.
    since: u64,
    pub(super) is_damaged: bool,
}

fn commands(stored: &Stored) -> impl Iterator<Item = &Bytes> {
    stored.entries.iter().filter_map(|entry| entry.request.as_ref()?.command.as_ref())
}

impl Survivor {
    /// Takes the groups that have a state.
    pub(crate) fn new(mut groups: BTreeMap<String, Stored>) -> Result<Self, Error> {
        let invalid = |why: &str| Err(Error::Invalid(format!("the directory {why}")));
        let Some(first) = groups.keys().next() else { return invalid("has no state") };
        if !groups.keys().all(|group| are_related(group, first)) {
            return invalid("has the states of several applications");
        }
        let is_damaged = groups.values().any(|stored| stored.is_damaged);
        let ballots = groups.values().filter_map(|stored| Some(stored.meta?.promised.number));
        let since = ballots.filter(|number| *number != 0).min().unwrap_or(0);
        let leases = groups.keys().find(|it| short_name(it).starts_with(LEASES)).cloned();
        let leases = leases.and_then(|group| groups.remove(&group)).unwrap_or_default();
        let table = Table::replay(&leases, u64::MAX - 1)?;
        let voters = leases.entries.iter().rev().find_map(|entry| entry.voters.as_deref());
        let voters = voters.or(leases.snapshot.as_ref().map(|snapshot| &snapshot.voters));
        let records = table.records();
        let is_needed = |group: &String| !records.contains(&catalog::retirement(group));
        let missing =
            catalog::groups(&records).filter(|it| is_needed(it) && !groups.contains_key(*it));
        let missing = missing.map(|group| short_name(group).to_owned()).collect();
        let retired = groups.keys().filter(|it| !is_needed(it));
        let retired = retired.map(|group| catalog::retirement(group)).collect();
        let deleted = groups.keys().filter_map(|group| {
            Some((short_name(group).to_owned(), catalog::deleted_at(&records, group)?))
        });
        Ok(Self {
            deleted: deleted.collect(),
            replicas: groups
                .into_iter()
                .map(|(it, rest)| (short_name(&it).to_owned(), rest))
                .collect(),
            missing,
            retired,
            // A recovery that has had no first start is repeated.
            cluster: voters.map_or(0, |it| {
                if it.current.is_empty() { it.predecessor } else { Identity::of(it).id }
            }),
            last_token: table.last_token(),
            ancestors: voters.map(|it| it.ancestors.clone()).unwrap_or_default(),
            since,
            is_damaged,
        })
    }

    pub(super) fn contents(&self) -> Contents {
        let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        let mut contents = Contents {
            cluster: (self.cluster != 0).then_some(ClusterId(self.cluster)),
            missing: self.missing.clone(),
            last_token: self.last_token,
            ..Contents::default()
        };
        for (name, stored) in &self.replicas {
            let states = stored.snapshot.iter().map(|snapshot| &snapshot.state);
            let bytes = states.chain(commands(stored)).map(Bytes::len).sum();
            let base = stored.snapshot.as_ref().map(|it| it.position).unwrap_or_default();
            let epoch = stored.entries.last().map_or(base.epoch, |entry| entry.epoch);
            let position = (epoch.number, base.index + number(stored.entries.len()));
            contents.names.insert(name.clone(), number(bytes));
            contents.positions.insert(name.clone(), position);
        }
        contents
    }

    /// `wall` is the Unix time.
    pub(crate) fn into_seeds(
        self,
        application: &str,
        wall: Duration,
        random: fastrand::Rng,
    ) -> Result<Seeds, Error> {
        // Without a ballot, the directory is from a recovery whose numbers are raised already.
        let since = if self.since == 0 { micros(wall) } else { self.since };
        let mut seeder = Seeder::new(since, wall, random);
        let group_of = |name: &String| {
            let (kind, name) = name.split_once('/').unwrap_or_default();
            group(application, kind, name)
        };
        for (name, stored) in self.replicas {
            let mut commands: Vec<Bytes> = commands(&stored).cloned().collect();
            if let Some(&revision) = self.deleted.get(&name) {
                commands.push(encode(&Command::<(), ()>::DeleteBefore(revision))?);
            }
            if name.starts_with(MAP) {
                commands.push(encode(&Command::<(), ()>::Recover(seeder.raise))?);
            }
            seeder.add(group_of(&name)?, stored.snapshot.map(|it| it.state), commands);
        }
        let mut records = self.missing.iter().map(group_of).collect::<Result<Vec<_>, _>>()?;
        records.extend(self.retired);
        let mut ancestors = [self.ancestors, vec![self.cluster]].concat();
        ancestors.dedup();
        seeder.finish(application, self.last_token, ancestors, records)
    }
}
