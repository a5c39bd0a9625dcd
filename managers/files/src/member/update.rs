//! Catches up with the agreed version. A node whose own version is no ancestor of it starts again
//! as a new one.

use std::sync::Arc;

use tracing::warn;

use super::{Member, MemberError, Network};
use crate::entry::Entry;
use crate::history::VersionLog;
use crate::lineage::{FastForward, Lineage, Stamp};
use crate::manifest::{Format, Manifest};
use crate::store::{Mode, Update};
use crate::transfer::client::{Peer, Peers};
use crate::version::Version;

/// Maximum number of logs that a returning node copies.
const MAX_IMPORTED: usize = 1000;

impl Member {
    /// Installs the agreed version, which the nodes in `sources` have. Edited files stay.
    pub(super) fn update(
        &mut self,
        version: &Version,
        sources: &[u32],
        network: &Network<'_>,
    ) -> Result<(), MemberError> {
        let (group, before) = (network.group, self.store.base().number);
        let (manifest, mut peers) = self.download(version, sources, network)?;
        let lineage = self.lineage_of(Stamp::of(version.number, &manifest), &mut peers)?;
        let head = self.store.lineage().head();
        if !lineage.has(head) {
            self.set_aside()?;
        } else if !lineage.lists(head) {
            warn!(
                group,
                "group {group}: no history reaches back to version {before} of this node, assuming \
                 that version {} descends from it; replaced files are in the backups",
                version.number
            );
        }
        let steps = self.store.lineage().follow(&self.store.base().manifest, &lineage, &manifest);
        drop((manifest, lineage));
        let mut peers = self.install(steps, version, peers)?;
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
    fn lineage_of(&self, version: Stamp, peers: &mut [Peer]) -> Result<Lineage, MemberError> {
        let (head, mut failure) = (self.store.lineage().head(), None);
        let mut uncertain = Vec::new();
        // Every lineage lists the head of a node without a version.
        let has_version = self.store.base().number > 0;
        let is_certain = |it: &Lineage| it.lists(head) && (has_version || it.horizon() == 0);
        for peer in peers {
            match peer.lineage(version) {
                Ok(lineage) if is_certain(&lineage) => return Ok(lineage),
                Ok(lineage) => uncertain.push(lineage),
                Err(why) => failure = Some(why.into()),
            }
        }
        let longest = uncertain.into_iter().min_by_key(Lineage::horizon);
        failure.map_or_else(|| longest.ok_or(MemberError::NoSource), Err)
    }

    fn install(
        &mut self,
        steps: FastForward,
        agreed: &Version,
        peers: Vec<Peer>,
    ) -> Result<Peers, MemberError> {
        let (FastForward { mut entries, facts }, number) = (steps, agreed.number);
        let (scope, base) = (self.store.scope(), &self.store.base().manifest);
        let is_change = |entry: &Arc<Entry>| !base.version_shared(&entry.path).is_same(entry);
        entries.retain(|it| is_change(it) || scope.includes(&scope.local(&it.path)));
        let (id, time) = (format!("update{number}"), jiff::Timestamp::now().as_second());
        let record = VersionLog { id, number, time, ..VersionLog::default() };
        let update = Update { facts, ..Update::new(record, entries, Mode::Keep, &agreed.digest) };
        let mut peers = Peers::new(peers);
        self.store.prepare(update, &mut peers)?;
        self.store.commit()?;
        Ok(peers)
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
