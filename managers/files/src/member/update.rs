//! Catches up with the agreed version, by the rule of [`Side::follow`].

use std::sync::Arc;

use runtime::planted;
use tracing::warn;

use super::{Member, MemberError, Network};
use crate::agent::is_ahead;
use crate::entry::Entry;
use crate::history::{Item, VersionLog};
use crate::lineage::{Lineage, Side, Stamp, Successor};
use crate::manifest::{Format, Manifest};
use crate::store::{Mode, Update};
use crate::transfer::client::{Peer, Peers};
use crate::version::Version;

/// Maximum number of logs that a returning node copies.
const MAX_IMPORTED: usize = 1000;

impl Member {
    /// Installs the agreed version, which the nodes in `sources` have, or merges it with the own
    /// one. Edited files stay. Without sources the version is lost, and the own one succeeds it.
    pub(super) fn update(
        &mut self,
        version: &Version,
        sources: &[u32],
        network: &Network<'_>,
    ) -> Result<(), MemberError> {
        if !is_ahead(version, &self.store.installed()) && !planted!(HighestWins) {
            return Ok(());
        }
        let (group, before) = (network.group, self.store.base().number);
        if sources.is_empty() {
            self.install(self.store.side().replace(version.number), version, Vec::new())?;
            let lost = version.number;
            warn!(group, "group {group}: no node has version {lost} any more, skipping it");
            return Ok(());
        }
        let (manifest, mut peers) = self.download(version, sources, network)?;
        let lineage = self.lineage_of(version.number, &manifest, &mut peers)?;
        let agreed = Side { number: version.number, manifest: &manifest, lineage: &lineage };
        let successor = self.store.side().follow(&agreed);
        let (is_merge, conflicts) = (successor.number > version.number, successor.contested.len());
        let own = self.store.history().read(before, |_| Ok(())).unwrap_or_default();
        let is_assumed = !lineage.lists(self.store.lineage().head());
        let mut peers = self.install(successor, version, peers)?;
        if is_merge {
            warn!(
                group,
                conflicts,
                "group {group}: merged version {before} of this node with the diverged version {} \
                 of the cluster; files in conflict: {conflicts}",
                version.number
            );
            self.log_merge(&agreed, VersionLog { number: before, ..own }, network.me);
        } else if is_assumed {
            warn!(
                group,
                "group {group}: no history reaches back to version {before} of this node, assuming \
                 that version {} descends from it; replaced files are in the backups",
                version.number
            );
        }
        peers.first().into_iter().for_each(|peer| self.import_logs(version.number, peer));
        Ok(())
    }

    /// Gets the list of files of a version, and connects to the nodes that have it.
    fn download(
        &self,
        version: &Version,
        sources: &[u32],
        network: &Network<'_>,
    ) -> Result<(Manifest, Vec<Peer>), MemberError> {
        let (mut peers, mut manifest) = (Vec::new(), None);
        let mut failure = MemberError::NoSource;
        for node in sources {
            let found = (network.connect)(*node).map_err(MemberError::from).and_then(|mut peer| {
                if manifest.is_none() {
                    let found: Manifest =
                        peer.version(&version.digest, |it| self.share(it))?.into_iter().collect();
                    if found.digest_as(Format::of(&version.digest)) != version.digest {
                        return Err(MemberError::WrongVersion);
                    }
                    manifest = Some(found);
                }
                Ok(peer)
            });
            match found {
                Ok(peer) => peers.push(peer),
                Err(why) => failure = why,
            }
        }
        Ok((manifest.ok_or(failure)?, peers))
    }

    /// Gets the lineage of a version. A node may have derived its own from logs that were wrong or
    /// trimmed, so all nodes are asked in case of doubt.
    fn lineage_of(
        &self,
        number: u64,
        manifest: &Manifest,
        peers: &mut [Peer],
    ) -> Result<Lineage, MemberError> {
        let (own, mut failure) = (self.store.lineage(), None);
        let mut uncertain = Vec::new();
        // Every lineage lists the head of a node without a version.
        let has_version = self.store.base().number > 0;
        let is_certain = |it: &Lineage| it.lists(own.head()) && (has_version || it.is_complete());
        for peer in peers {
            match peer.lineage(Stamp::of(number, manifest)) {
                Ok(lineage) if is_certain(&lineage) => return Ok(lineage),
                Ok(lineage) => uncertain.push(lineage),
                Err(why) => failure = Some(why.into()),
            }
        }
        failure.map_or_else(|| Ok(own.closest(uncertain.into_iter())), Err)
    }

    fn install(
        &mut self,
        successor: Successor,
        agreed: &Version,
        peers: Vec<Peer>,
    ) -> Result<Peers, MemberError> {
        let Successor { number, manifest, mut entries, contested, facts } = successor;
        drop(manifest);
        let (scope, base) = (self.store.scope(), &self.store.base().manifest);
        let is_change = |entry: &Arc<Entry>| !base.version_shared(&entry.path).is_same(entry);
        entries.retain(|it| is_change(it) || scope.includes(&scope.local(&it.path)));
        let (id, time) = (format!("update{number}"), jiff::Timestamp::now().as_second());
        let record = VersionLog { id, number, time, ..VersionLog::default() };
        let update =
            Update { contested, facts, ..Update::new(record, entries, Mode::Keep, &agreed.digest) };
        let mut peers = Peers::new(peers);
        self.store.prepare(update, &mut peers)?;
        self.commit().map(|()| peers)
    }

    /// Describes a merge as a change of the agreed version, so that all nodes have the same logs.
    /// `own` is the last version of this node before it.
    fn log_merge(&self, agreed: &Side<'_>, own: VersionLog, me: u32) {
        let base = self.store.base();
        let item = |after: Arc<Entry>| Item {
            before: agreed.manifest.version(&after.path),
            is_removed: after.is_missing(),
        };
        let items = agreed.manifest.differences(&base.manifest).into_iter().map(item).collect();
        let record = VersionLog {
            id: format!("merge{}", self.store.installed().digest),
            number: base.number,
            previous: agreed.number,
            time: jiff::Timestamp::now().as_second(),
            node: self.roles.name(me).to_owned(),
            user: own.user,
            message: format!("merge of the diverged version {}\n{}", own.number, own.message),
        };
        // The history is no condition of an installation.
        let _ = self.store.history().import(&record, items);
    }

    /// Copies the logs from the version `number` back to the last one that both nodes have.
    fn import_logs(&self, mut number: u64, peer: &mut Peer) {
        let history = self.store.history();
        for _ in 0..MAX_IMPORTED {
            let Ok(Some((record, items))) = peer.log(number) else { return };
            let is_shared = history.read(number, |_| Ok(())).is_ok_and(|own| own == record);
            if is_shared || history.import(&record, items).is_err() {
                return;
            }
            number = record.previous;
        }
    }
}
