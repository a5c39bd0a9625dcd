//! The entries and the contents of a revert.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use super::propose::{Omitted, hides};
use super::{Member, MemberError, Network, Request};
use crate::disk::{self, Sparse};
use crate::entry::{Entry, Kind, as_path};
use crate::lineage::Stamp;
use crate::metadata;
use crate::selection::{self, is_named};
use crate::store::fetch;

impl Member {
    /// The entries that lead back to an older version. Files that were edited on any node are among
    /// them. New files that no version has stay, and are named.
    pub(super) fn reverted(
        &self,
        request: &Request,
        version: u64,
        network: &Network<'_>,
        omitted: &mut Omitted,
    ) -> Result<Vec<Arc<Entry>>, MemberError> {
        let (store, base) = (&self.store, self.store.base());
        if version == 0 || version > base.number {
            return Err(MemberError::NoSuchVersion(version));
        }
        let old = store.history().version(base.number, &base.manifest, version)?;
        // A merge of release 0.5 may have left logs of both sides.
        if !store.lineage().has(Stamp::of(version, &old)) {
            return Err(crate::history::lacks(version).into());
        }
        let mut entries = base.manifest.differences(&old);
        for node in network.table.members(network.group) {
            let name = self.roles.name(node);
            let edits = if node == network.me {
                store.user_edits()
            } else {
                let found = (network.connect)(node).and_then(|mut peer| peer.differences());
                let found = found.map_err(|source| MemberError::UnknownEdits {
                    node: name.to_owned(),
                    source,
                })?;
                for it in
                    found.unreadable.iter().filter(|it| hides(store.scope(), request, &it.path))
                {
                    let why = format!("on {name}, {}", text::printable(&it.why));
                    omitted.unreadable.insert(store.display(&it.path), why);
                }
                if self.may_lack_edits(request, &found.edits, found.is_truncated()) {
                    let why = format!("on {name}, too many paths are unreadable to list them");
                    omitted.unreadable.insert("any further file".to_owned(), why);
                }
                found.edits.into_iter().map(Arc::new).collect()
            };
            for edit in edits.iter().filter(|it| is_named(store.scope(), &request.files, &it.path))
            {
                entries.extend(old.get_shared(&edit.path).cloned());
                if old.get(&edit.path).or(base.manifest.get(&edit.path)).is_none() {
                    let why = format!("is a new file on {name}, and in no version");
                    omitted.left_out.insert(store.display(&edit.path), why);
                }
            }
        }
        entries.sort_by(|one, other| one.path.cmp(&other.path));
        entries.dedup_by(|one, other| one.path == other.path);
        entries.retain(|it| store.scope().includes(&store.scope().local(&it.path)));
        Ok(selection::named(store, &request.files, entries))
    }

    /// Gets the contents of a revert from the history, the files and the backups of all nodes.
    pub(super) fn collect(
        &self,
        entries: &[Arc<Entry>],
        network: &Network<'_>,
    ) -> Result<(), MemberError> {
        let (store, mut peers) = (&self.store, network.others());
        let files = entries.iter().filter(|it| it.kind() == Kind::File);
        let mut present: BTreeMap<&[u8], Option<&Entry>> =
            files.clone().map(|it| (&it.content[..], None)).collect();
        for entry in store.scan().manifest.entries() {
            present.get_mut(&entry.content[..]).into_iter().for_each(|it| *it = Some(entry));
        }
        fs::create_dir_all(&self.contents).map_err(|why| disk::explain(&self.contents, &why))?;
        for entry in files {
            let Some(copy) = present.remove(&entry.content[..]) else { continue };
            let path = self.contents.join(const_hex::encode(&entry.content));
            let attempt = |write: &mut dyn FnMut(&mut fs::File) -> std::io::Result<()>| {
                let mut file = disk::create(&path)?;
                write(&mut file)?;
                let is_right = metadata::digest(&file, entry.size)? == entry.content;
                if is_right { Ok(()) } else { Err(std::io::Error::other("its content is damaged")) }
            };
            let stored = attempt(&mut |file| {
                let mut target = Sparse::new(file);
                store.history().content(&entry.content, |part| target.write_all(part))?;
                target.finish()
            });
            let mut local = |file: &mut fs::File| {
                let from = store
                    .scope()
                    .tree
                    .open_file(&store.scope().local(&copy.unwrap_or(entry).path))?;
                metadata::copy_content(&from, entry.size, file)
            };
            let mut remote = |file: &mut fs::File| {
                fetch(entry, Path::new(""), file, &mut peers).map_err(std::io::Error::other)
            };
            let mut backup = |file: &mut fs::File| {
                let from =
                    store.backups().find(as_path(&store.scope().local(&entry.path)), entry)?;
                metadata::copy_content(&from, entry.size, file)
            };
            let found = stored.or_else(|_| attempt(&mut local)).or_else(|_| attempt(&mut backup));
            let found = found.or_else(|_| attempt(&mut remote));
            found.map_err(|source| MemberError::NoContent {
                file: store.display(&entry.path),
                source,
            })?;
        }
        Ok(())
    }
}
