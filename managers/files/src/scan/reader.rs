//! Finds the version of one file, without reading it if the [`Index`] has its fingerprint.

use std::io;
use std::path::Path;
use std::sync::Arc;

use prost::Message;

use super::mappings::Mappings;
use crate::accounts::{Accounts, Class};
use crate::entry::{Entry, Kind};
use crate::index::{Index, TIME_STEP, fingerprint};
use crate::manifest::Manifest;
use crate::metadata;
use crate::mounts::Mounts;
use crate::place::{Place, Stat};

/// Maximum size of an entry with its extended attributes, in bytes. It has to fit into a message.
const MAX_ENTRY: usize = 48 << 10;

/// Reads files during one scan or installation.
pub(crate) struct Reader<'a> {
    index: &'a mut Index,
    pub(crate) accounts: Accounts,
    /// Fingerprints that are still valid.
    used: Vec<u128>,
    has_inherited: bool,
    /// A file that has changed before this Unix time in nanoseconds gets a new time stamp with its
    /// next change.
    settled: i64,
    /// Listed before the first read that may store a fingerprint.
    mappings: Option<Mappings>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(index: &'a mut Index, accounts: Accounts) -> Self {
        let now = i64::try_from(jiff::Timestamp::now().as_nanosecond()).unwrap_or(i64::MAX);
        let settled = now - TIME_STEP;
        Self { index, accounts, used: Vec::new(), has_inherited: false, settled, mappings: None }
    }

    /// The version of the file with this common path: the first of `likely` that it has, or a new
    /// entry. `None` for sockets, pipes and devices.
    pub(crate) fn read(
        &mut self,
        place: &Place,
        stat: Stat,
        path: &[u8],
        likely: [Option<&Arc<Entry>>; 2],
    ) -> io::Result<Option<Arc<Entry>>> {
        for entry in likely.into_iter().flatten() {
            let fingerprint = fingerprint(&stat, entry, &self.accounts.resolve(entry));
            if self.index.files.contains(&fingerprint) && self.accounts.check(entry).is_ok() {
                self.used.push(fingerprint);
                return Ok(Some(Arc::clone(entry)));
            }
        }
        let stable = self.shows_next_change(place, &stat).then_some(stat);
        let Some((mut entry, stat)) = metadata::read(place, stat)? else { return Ok(None) };
        entry.path = path.to_vec();
        self.accounts.add_names(&mut entry, likely[0].map(|it| &**it));
        if entry.encoded_len() > MAX_ENTRY {
            return Err(io::Error::other("its extended attributes are too large"));
        }
        // An edit that was written again has a new time.
        let mut same = likely.into_iter().enumerate().filter_map(|(rank, it)| {
            it.filter(|it| rank == 0 || it.modified == entry.modified)
                .filter(|it| self.accounts.is_same(it, &entry))
        });
        let entry = same.next().cloned().unwrap_or_else(|| Arc::new(entry));
        if stable == Some(stat) {
            self.remember(&stat, &entry);
        }
        Ok(Some(entry))
    }

    /// Whether every change after this call gives the file another fingerprint.
    fn shows_next_change(&mut self, place: &Place, stat: &Stat) -> bool {
        let is_settled = stat.changed < self.settled;
        if !is_settled || !stat.is_file() {
            return is_settled;
        }
        let mappings = self.mappings.get_or_insert_with(|| Mappings::read(Path::new("/proc")));
        mappings.shows_writes(stat.inode, || place.open())
    }

    /// Gives an owner without a name on this host the name that it has in the agreed version.
    pub(super) fn inherit_names(&mut self, known: &Manifest, stat: &Stat) {
        let accounts = &mut self.accounts;
        let is_named = !accounts.name(Class::User, stat.uid).is_empty()
            && !accounts.name(Class::Group, stat.gid).is_empty();
        if !is_named && !std::mem::replace(&mut self.has_inherited, true) {
            known.entries().for_each(|entry| accounts.inherit(entry));
        }
    }

    /// Records the version of a file that this program has just installed. Its modification time is
    /// old, so any later write changes it.
    pub(crate) fn installed(&mut self, stat: &Stat, entry: &Entry) {
        let access = self.accounts.resolve(entry);
        let found = (stat.modified, stat.size, stat.mode, stat.uid, stat.gid);
        let expected = (entry.modified, entry.size, entry.mode, access.uid, access.gid);
        if entry.kind() == Kind::File && found == expected && stat.modified < self.settled {
            self.remember(stat, entry);
        }
    }

    fn remember(&mut self, stat: &Stat, entry: &Entry) {
        let fingerprint = fingerprint(stat, entry, &self.accounts.resolve(entry));
        self.index.insert(fingerprint);
        self.used.push(fingerprint);
    }

    pub(super) const fn mounts(&self) -> &Mounts {
        self.index.mounts()
    }

    pub(super) fn set_mounts(&mut self, mounts: Mounts) {
        self.index.set_mounts(mounts);
    }

    /// Ends a scan of all files: other fingerprints are outdated.
    pub(super) fn finish_all(self) {
        self.index.retain(self.used);
    }
}
