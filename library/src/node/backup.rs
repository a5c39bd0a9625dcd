//! The calls of a node that write a backup, and the choice of its content.

use std::collections::BTreeSet;

use tokio::io::AsyncWrite;

use super::{Node, Registry};
use crate::backup::seed::micros;
use crate::backup::{Backup, Header, Section, capture};
use crate::leader::table::Table;
use crate::{Error, catalog};

/// Number of times that a backup begins, if the program opens new names during it.
const ATTEMPTS: usize = 3;

impl Node {
    /// Writes a backup of all maps and machines, for `clusterd-admin restore`.
    /// It has their state at one moment, with every write that had returned before this call. The
    /// backup is not encrypted. `output` is flushed, but a file must still be synced.
    ///
    /// Writes continue. With several maps or machines, they pause once for 50 ms on all nodes, or
    /// longer if a write takes longer than that. The calls on this node also wait while it encodes
    /// the state, but not for `output`. Leases are not affected.
    ///
    /// Cancel safe: an incomplete backup cannot be restored.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a map or machine of the cluster is not open on this node, or has
    /// stopped, or if new ones are opened during three attempts. [`Error::Unavailable`] if one is
    /// not ready within 30 seconds, without a majority, or if each write takes more than 1.4
    /// seconds. [`Error::Io`] if `output` fails. [`Error::Invalid`] on a guest.
    pub async fn backup(&self, output: impl AsyncWrite + Unpin) -> Result<(), Error> {
        self.backup_without(&[], output).await
    }

    /// Like [`Node::backup`], without the maps and machines that have these names. They need not be
    /// open. In a restored cluster, they wait for [`Node::forget`] before they start empty.
    ///
    /// # Errors
    /// As [`Node::backup`].
    pub async fn backup_without(
        &self,
        names: &[&str],
        output: impl AsyncWrite + Unpin,
    ) -> Result<(), Error> {
        self.check_is_voter()?;
        let mut groups = self.groups().await?;
        for _ in 0..ATTEMPTS {
            let backup = self.capture(&groups, names).await?;
            // The states may depend on writes to a map that has begun in the meantime.
            let before = std::mem::replace(&mut groups, self.groups().await?);
            let mut new = groups.difference(&before).filter_map(|group| section(group));
            if new.all(|it| names.contains(&it.name.as_str())) {
                return backup.write(output).await;
            }
        }
        let text = "new maps or machines were opened during each attempt: repeat the backup later";
        Err(Error::Invalid(text.to_owned()))
    }

    /// The maps and machines that are open on this node, or have had a first start and are not
    /// retired.
    async fn groups(&self) -> Result<BTreeSet<String>, Error> {
        let overview = &self.0.registry.overview;
        let records = self.0.leases.table().read(Table::records).await?;
        let mut groups = overview.catalog.started_groups();
        groups.extend(catalog::groups(&records).cloned());
        groups.retain(|group| !records.contains(&catalog::retirement(group)));
        // A name that waits for an update of the other voters has no state.
        let has_begun = |group: &String| overview.get(group).is_none_or(|it| !it.is_new);
        groups.extend(overview.sources.running().into_keys().filter(has_begun));
        groups.remove(&self.0.lease_group);
        Ok(groups)
    }

    async fn capture(&self, groups: &BTreeSet<String>, names: &[&str]) -> Result<Backup, Error> {
        let (Registry { host, overview, .. }, table) = (&self.0.registry, self.0.leases.table());
        let mut header = Header { wall: micros(host.wall()), ..Header::default() };
        header.cluster = self.cluster_id().map_or(0, |id| id.0);
        header.ancestors = overview.get(table.group()).unwrap_or_default().ancestors;
        let (mut running, mut sources) = (overview.sources.running(), Vec::new());
        for (group, section) in groups.iter().filter_map(|it| Some((it, section(it)?))) {
            if names.contains(&section.name.as_str()) {
                header.omitted.push(section);
                continue;
            }
            sources.push(running.remove(group).ok_or_else(|| not_open(&section))?);
            header.sections.push(section);
        }
        let states = capture::states(&**host, &sources).await?;
        for (section, state) in header.sections.iter_mut().zip(&states) {
            section.size = state.len().try_into().unwrap_or(u64::MAX);
        }
        header.last_token = table.read(Table::last_token).await?;
        Ok(Backup { header, states })
    }
}

fn section(group: &str) -> Option<Section> {
    let mut parts = group.rsplit('/').map(str::to_owned);
    Some(Section { name: parts.next()?, kind: parts.next()?, size: 0 })
}

fn not_open(Section { kind, name, .. }: &Section) -> Error {
    Error::Invalid(format!(
        "the {kind} {name:?} is not open on this node, or has stopped: open it, retire it, or \
         leave it out with backup_without or --without"
    ))
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod tests;
