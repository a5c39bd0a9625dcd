//! Replies to the requests of other nodes from the files of this one.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::sync::Arc;

use prost::Message;
use thiserror::Error;

use super::{Details, MAX_PART, Part, Query, Reply, Request, Unreadable, blocks};
use crate::accounts::Accounts;
use crate::backup::Backups;
use crate::entry::{Entry, as_path};
use crate::history::History;
use crate::lineage::{Lineage, Stamp};
use crate::manifest::Manifest;
use crate::metadata;
use crate::place::{Place, Stat, is_plain};
use crate::rules::is_below;
use crate::scan::Scope;

/// Maximum number of entries or blocks in a message.
const MAX_ITEMS: usize = 256;

/// Maximum number of unreadable paths that a node reports. The limit is part of the protocol.
pub(crate) const MAX_UNREADABLE: usize = 256;

/// A change that this node has proposed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Proposal {
    pub(crate) details: Details,
    /// In the order of their paths.
    pub(crate) entries: Vec<Arc<Entry>>,
    /// The contents of a revert, in files that have their digest as their name.
    pub(crate) contents: Option<PathBuf>,
}

/// Everything of a group that other nodes and commands can read.
#[derive(Clone, Debug, Default)]
pub(crate) struct Export {
    pub(crate) scope: Arc<Scope>,
    pub(crate) accounts: Arc<Accounts>,
    /// The installed version with its digest, and its number.
    pub(crate) installed: (String, Manifest),
    pub(crate) number: u64,
    pub(crate) edits: Arc<Vec<Arc<Entry>>>,
    /// The edits that are leftovers, including conflicts.
    pub(crate) leftovers: Arc<Vec<Arc<Entry>>>,
    pub(crate) unreadable: Arc<Vec<Unreadable>>,
    pub(crate) change: Option<Arc<Proposal>>,
    pub(crate) history: Option<Arc<History>>,
    pub(crate) lineage: Arc<Lineage>,
    pub(crate) backups: Option<Backups>,
}

/// The node has not finished a requested scan in time.
#[derive(Debug, Error)]
#[error("is busy with a large scan or transfer")]
pub(crate) struct Busy;

/// The groups of this node.
pub(crate) trait Provider {
    fn export(&self, group: &str) -> Option<Export>;

    /// Updates the export for these local paths, or for all.
    fn scan(&self, _group: &str, _paths: Vec<Vec<u8>>) -> Result<(), Busy> {
        Ok(())
    }
}

/// Passes all messages of the reply to `send`, whose error is the only one that is returned.
pub(super) fn answer(
    provider: &dyn Provider,
    request: Request,
    send: &mut dyn FnMut(Reply) -> io::Result<()>,
) -> io::Result<()> {
    let mut is_lost = false;
    let mut reply = |reply| send(reply).inspect_err(|_| is_lost = true);
    let result = match (provider.export(&request.group), request.query) {
        (Some(export), Some(Query::Scan(paths))) => {
            let paths = paths.paths.iter().map(|path| export.scope.local(path));
            let paths = paths.filter(|path| is_plain(path)).collect();
            provider.scan(&request.group, paths).map_err(io::Error::other)
        }
        (Some(export), Some(query)) => export.answer(query, &mut reply),
        (None, _) => Err(io::Error::other("the node does not belong to the group")),
        (_, None) => Err(io::Error::other("the node does not support this request")),
    };
    match result {
        Err(why) if is_lost => Err(why),
        result => {
            let error = result.err().map(|why| why.to_string()).unwrap_or_default();
            send(Reply { is_last: true, error, ..Reply::default() })
        }
    }
}

type Sink<'s> = &'s mut dyn FnMut(Reply) -> io::Result<()>;

impl Export {
    fn answer(&self, query: Query, send: Sink<'_>) -> io::Result<()> {
        let history = || self.history.as_deref().ok_or(io::ErrorKind::NotFound);
        match query {
            Query::Change(id) => {
                let change = self.change.as_ref().filter(|it| it.details.record.id == id);
                let change = change.ok_or_else(|| io::Error::other("the change has ended"))?;
                send(Reply { details: Some(change.details.clone()), ..Reply::default() })?;
                send_entries(change.entries.iter(), send)
            }
            Query::Installed(digest) if digest == self.installed.0 => {
                send_entries(self.installed.1.shared(), send)
            }
            Query::Installed(_) => Err(io::Error::other("the node has another version")),
            Query::Edits(_) => {
                send_entries(self.edits.iter(), send)?;
                let mut batch = Batch::new(send);
                self.unreadable
                    .iter()
                    .take(MAX_UNREADABLE)
                    .try_for_each(|it| batch.add(it.clone(), |it| &mut it.unreadable))?;
                batch.flush()
            }
            Query::Leftovers(_) => send_entries(self.leftovers.iter(), send),
            Query::Blocks(path) => {
                let mut batch = Batch::new(send);
                blocks::blocks(self.open(&path)?)
                    .try_for_each(|it| batch.add(it?, |it| &mut it.blocks))?;
                batch.flush()
            }
            Query::Read(part) => read(&part, self.open(&part.path)?, send),
            Query::Directory(path) => {
                send(Reply { entries: vec![self.directory(&path)?], ..Reply::default() })
            }
            Query::Content(digest) => history()?.content(&digest, |part| {
                part.chunks(MAX_PART).try_for_each(|it| send_data(it, send))
            }),
            Query::Log(number) => {
                let mut batch = Batch::new(send);
                let record = history()?.read(number, |item| batch.add(item, |it| &mut it.items))?;
                batch.flush()?;
                send(Reply {
                    details: Some(Details { record, ..Details::default() }),
                    ..Reply::default()
                })
            }
            Query::Lineage(version) => self.send_lineage(version, send),
            Query::Backup(entry) => {
                let (path, part) = (self.scope.local(&entry.path), Part::whole(&entry));
                let backups = self.backups.as_ref().filter(|_| self.scope.includes(&path));
                read(
                    &part,
                    backups.ok_or(io::ErrorKind::NotFound)?.find(as_path(&path), &entry)?,
                    send,
                )
            }
            Query::Scan(_) => Ok(()),
        }
    }

    fn send_lineage(&self, version: Stamp, send: Sink<'_>) -> io::Result<()> {
        if self.lineage.head() != version {
            return Err(io::Error::other("the node has another version"));
        }
        let mut batch = Batch::new(send);
        self.lineage.facts().try_for_each(|fact| batch.add(fact, |it| &mut it.facts))?;
        batch.flush()
    }

    /// Opens a file of the group. Other files of this host are private.
    fn open(&self, path: &[u8]) -> io::Result<File> {
        if let Some(Proposal { entries, contents: Some(contents), .. }) = self.change.as_deref()
            && let Ok(index) = entries.binary_search_by(|it| it.path[..].cmp(path))
        {
            return File::open(contents.join(const_hex::encode(&entries[index].content)));
        }
        let path = self.scope.local(path);
        if !self.scope.includes(&path) {
            return Err(io::Error::other("it does not belong to the group on that node"));
        }
        self.scope.tree.open_file(&path)
    }

    fn directory(&self, path: &[u8]) -> io::Result<Entry> {
        let (tree, local) = (&self.scope.tree, self.scope.local(path));
        let is_related = |root: &Vec<u8>| is_below(root, &local) || is_below(&local, root);
        if !is_plain(&local) || !tree.roots().iter().any(is_related) {
            return Err(io::Error::other("its directory does not lead to the group on that node"));
        }
        let directory = tree.directory(&local)?;
        let read = metadata::read(&Place::new(&directory, "."), Stat::of(&directory)?)?;
        let (mut entry, _) = read.ok_or(io::ErrorKind::NotADirectory)?;
        Accounts::clone(&self.accounts).add_names(&mut entry, None);
        Ok(entry)
    }
}

fn send_data(data: &[u8], send: Sink<'_>) -> io::Result<()> {
    let data = if data == super::ZEROS {
        super::HOLE.clone()
    } else {
        lz4_flex::compress_prepend_size(data)
    };
    send(Reply { data, ..Reply::default() })
}

fn read(part: &Part, mut file: File, send: Sink<'_>) -> io::Result<()> {
    if part.offset > 0 {
        file.seek(SeekFrom::Start(part.offset))?;
    }
    let mut buffer = vec![0; usize::try_from(part.len).unwrap_or(MAX_PART).min(MAX_PART)];
    let mut file = file.take(part.len);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(()),
            len => send_data(&buffer[..len], send)?,
        }
    }
}

fn send_entries<'e>(
    mut entries: impl Iterator<Item = &'e Arc<Entry>>,
    send: Sink<'_>,
) -> io::Result<()> {
    let mut batch = Batch::new(send);
    entries.try_for_each(|entry| batch.add(Entry::clone(entry), |it| &mut it.entries))?;
    batch.flush()
}

/// Collects the items of a list in messages.
struct Batch<'s> {
    send: Sink<'s>,
    reply: Reply,
    len: usize,
    count: usize,
}

impl<'s> Batch<'s> {
    fn new(send: Sink<'s>) -> Self {
        Self { send, reply: Reply::default(), len: 0, count: 0 }
    }

    fn add<T: Message>(&mut self, item: T, list: fn(&mut Reply) -> &mut Vec<T>) -> io::Result<()> {
        if self.count == MAX_ITEMS || (self.count > 0 && self.len + item.encoded_len() > MAX_PART) {
            self.flush()?;
        }
        (self.len, self.count) = (self.len + item.encoded_len(), self.count + 1);
        list(&mut self.reply).push(item);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        (self.len, self.count) = (0, 0);
        (self.send)(std::mem::take(&mut self.reply))
    }
}

/// A connection without a network, for the simulation.
#[cfg(test)]
pub(crate) mod direct {
    use std::collections::VecDeque;
    use std::panic::AssertUnwindSafe;

    use super::super::client::{Link, Peer};
    use super::*;

    #[derive(Debug)]
    struct Direct(AssertUnwindSafe<Export>, VecDeque<Reply>);

    impl Provider for Export {
        fn export(&self, _: &str) -> Option<Export> {
            Some(self.clone())
        }
    }

    impl std::panic::RefUnwindSafe for Direct {}

    impl Link for Direct {
        fn send(&mut self, requests: &[Request]) -> io::Result<()> {
            let mut send = |reply| {
                self.1.push_back(reply);
                Ok(())
            };
            requests.iter().try_for_each(|request| answer(&self.0.0, request.clone(), &mut send))
        }

        fn receive(&mut self) -> io::Result<Reply> {
            self.1.pop_front().ok_or(io::ErrorKind::UnexpectedEof.into())
        }
    }

    pub(crate) fn connect(export: Export) -> Peer {
        Peer::new(Box::new(Direct(AssertUnwindSafe(export), VecDeque::new())), "")
    }
}
