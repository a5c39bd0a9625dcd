//! Compares the files of all nodes for a user, and shows the version of one node.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File as OpenFile;
use std::io::{Read, Seek};
use std::path::Path;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use confdb::cluster::files;
use rustix::fs::{MemfdFlags, memfd_create};
use tokio::task::{JoinSet, spawn_blocking};

use super::context::Context;
use super::error::RequestError;
use crate::control::{File, FileVersion, Group, Node, Reply, State, Status, UnreadableFile};
use crate::entry::{Entry, Kind, display, parse};
use crate::manifest::Manifest;
use crate::rules::is_below;
use crate::store::{Source, fetch};
use crate::table::Table;
use crate::transfer::client::{Peer, PeerError};
use crate::transfer::{Differences, Unreadable};

/// Maximum number of files in the list of a group.
pub(super) const MAX_FILES: usize = 1000;

/// Maximum size of a file that is shown, in bytes.
const MAX_SHOWN: u64 = 1 << 20;

/// Files that each node has edited, or why they are unknown.
type Edits = BTreeMap<u32, Result<Differences, PeerError>>;

/// Lets nodes search for changes below these common paths, or everywhere, and then queries them.
pub(super) async fn search<T: Send + 'static>(
    context: &Context,
    group: &str,
    nodes: Vec<u32>,
    paths: Vec<Vec<u8>>,
    query: fn(&mut Peer) -> Result<T, PeerError>,
) -> BTreeMap<u32, Result<T, PeerError>> {
    query_all(context, group, nodes, move |peer| peer.scan(&paths).and_then(|()| query(peer))).await
}

/// Queries nodes at the same time.
pub(super) async fn query_all<T: Send + 'static>(
    context: &Context,
    group: &str,
    mut nodes: Vec<u32>,
    query: impl Fn(&mut Peer) -> Result<T, PeerError> + Clone + Send + 'static,
) -> BTreeMap<u32, Result<T, PeerError>> {
    let (shared, mut requests, mut found) = (context.shared(), JoinSet::new(), BTreeMap::new());
    for (node, report) in shared.reports().filter(|(node, _)| nodes.contains(node)) {
        let (report, group, query) = (report.clone(), group.to_owned(), query.clone());
        requests.spawn_blocking(move || {
            let peer = Peer::connect(&report, &group);
            (node, peer.and_then(|mut peer| query(&mut peer)))
        });
    }
    while !requests.is_empty() {
        nodes.retain(|node| !found.contains_key(node));
        context.report(format!("{} to search for changed files", context.list(&nodes)));
        found.extend(requests.join_next().await.and_then(Result::ok));
    }
    found
}

/// Compares all nodes. With a `file`, only that one is compared.
pub(super) async fn compare(context: &Context, file: Option<&str>) -> Reply {
    let (table, mut groups) = (&context.shared(), Vec::new());
    for group in &context.groups {
        let scope = context.export(&group.name).scope;
        let local = file.map(|file| scope.local(&parse(file)));
        if local.as_ref().is_some_and(|it| !scope.includes(it)) {
            continue;
        }
        let (nodes, path) =
            (table.members(&group.name).collect(), local.map(|it| scope.common(&it)));
        let paths = path.iter().cloned().collect();
        let mut edits = search(context, &group.name, nodes, paths, Peer::differences).await;
        for (path, found) in path.iter().cycle().zip(edits.values_mut().flatten()) {
            found.limit_to(path);
        }
        // The searches may have changed the notes.
        groups.push(describe(context, &context.shared(), group, &edits, file.is_some()));
    }
    Reply::Status(Box::new(Status { groups }))
}

/// With `is_one_file`, failed actions and conflicts of other files are left out.
fn describe(
    context: &Context,
    table: &Table,
    group: &files::Group,
    edits: &Edits,
    is_one_file: bool,
) -> Group {
    let agreed = context.register().hint(&group.name).cloned().unwrap_or_default();
    let since = if is_one_file { u64::MAX } else { 0 };
    let manifest = context.export(&group.name).installed.1;
    let configured = context.names.iter().filter(|(_, name)| group.has_node(name));
    let nodes = configured.map(|(node, name)| {
        let installed = table.installed(*node, &group.name);
        let is_starting = table.report(*node).is_some() && installed.is_none();
        let starting = is_starting.then(|| "is reading its files for the first time".to_owned());
        let failure =
            edits.get(node).and_then(|edits| edits.as_ref().err().map(ToString::to_string));
        // A file that cannot be read has a line of its own.
        let problems = table.note(*node, &group.name).map(|note| {
            let aside = note.set_aside.clone().filter(|_| !is_one_file);
            note.problems_since(since).into_iter().chain(aside).collect::<Vec<_>>().join("; ")
        });
        let other = installed.filter(|it| it.number >= agreed.number && **it != agreed);
        let other = other.map(|it| format!("has a version {} that is not agreed", it.number));
        let failure = problems.filter(|it| !it.is_empty()).or(failure).or(other);
        let unreadable = edits.get(node).into_iter().flatten().flat_map(|it| &it.unreadable);
        let is_hidden =
            |entry: &Entry| unreadable.clone().any(|it| is_below(&entry.path, &it.path));
        let is_blind = !is_one_file && !manifest.is_empty() && manifest.entries().all(is_hidden);
        let failure = failure.or_else(|| is_blind.then(|| "can read none of the files".to_owned()));
        Node {
            name: name.clone(),
            version: installed.map(|version| version.number),
            problem: failure.or(starting),
        }
    });
    let mut files = differences(context, &manifest, edits);
    files.iter_mut().for_each(|file| file.path = context.local(&group.name, &file.path));
    let more = files.len().saturating_sub(MAX_FILES);
    files.truncate(MAX_FILES);
    Group {
        name: group.name.clone(),
        version: agreed.number,
        size: manifest.len(),
        nodes: nodes.collect(),
        files,
        more,
        unreadable: unreadable(context, &group.name, edits),
    }
}

/// Files that a node cannot read.
fn unreadable(context: &Context, group: &str, edits: &Edits) -> Vec<UnreadableFile> {
    let found = edits.iter().filter_map(|(node, found)| Some((*node, found.as_ref().ok()?)));
    let describe = |(node, found): (u32, &Differences)| {
        let node = context.name(node);
        let file = |it: &Unreadable| UnreadableFile {
            path: context.local(group, &display(&it.path)),
            node: node.clone(),
            why: it.why.clone(),
        };
        found.unreadable.iter().map(file).collect::<Vec<_>>()
    };
    found.flat_map(describe).collect()
}

/// Files that are not the same on all nodes.
fn differences(context: &Context, agreed: &Manifest, edits: &Edits) -> Vec<File> {
    let edits: BTreeMap<u32, BTreeMap<&[u8], &Entry>> = edits
        .iter()
        .filter_map(|(node, edits)| Some((*node, edits.as_ref().ok()?)))
        .map(|(node, found)| (node, found.edits.iter().map(|it| (&it.path[..], it)).collect()))
        .collect();
    let paths: BTreeSet<&[u8]> = edits.values().flat_map(|edits| edits.keys().copied()).collect();
    let describe = |path: &[u8]| {
        let before = agreed.version(path);
        let version = |edits: &BTreeMap<&[u8], &Entry>| {
            edits.get(path).map_or_else(|| before.clone(), |entry| (*entry).clone())
        };
        let versions: BTreeMap<u32, Entry> =
            edits.iter().map(|(node, edits)| (*node, version(edits))).collect();
        let first = versions.values().next()?;
        if versions.values().all(|version| version.is_same(first)) {
            return None;
        }
        let is_known = versions.values().filter(|version| !version.is_missing()).count() > 1;
        let changed = versions.iter().filter(|(_, version)| !version.is_same(&before));
        let versions = changed.map(|(node, version)| {
            let state = match (version.kind(), before.kind()) {
                (Kind::Missing, _) => State::Removed,
                (_, Kind::Missing) if !is_known => State::Added,
                _ => State::Edited,
            };
            FileVersion { node: context.name(*node), state, since: version.since }
        });
        Some(File { path: display(path), versions: versions.collect() })
    };
    paths.into_iter().filter_map(describe).collect()
}

/// Returns the file of a node.
pub(super) async fn show(
    context: &Context,
    file: &str,
    node: Option<&str>,
) -> Result<Reply, RequestError> {
    let id = context.node(node)?;
    let (name, shared, path) = (context.name(id), context.shared(), parse(file));
    let Some(report) = shared.report(id).cloned() else {
        return Err(RequestError::NotRunning(name));
    };
    let group = context.groups.iter().map(|group| &group.name).find_map(|group| {
        let scope = context.export(group).scope;
        let path = scope.local(&path);
        scope.includes(&path).then(|| (group.clone(), scope.common(&path)))
    });
    let Some((group, path)) = group else {
        return Err(RequestError::ForeignFile(file.to_owned()));
    };
    let agreed = context.export(&group).installed.1;
    let content = spawn_blocking(move || {
        let mut peer = Peer::connect(&report, &group)?;
        peer.scan(std::slice::from_ref(&path))?;
        let edits = peer.edits()?;
        let version = |path: &[u8]| {
            let edit = edits.iter().find(|entry| entry.path == path);
            edit.cloned().unwrap_or_else(|| agreed.version(path))
        };
        let entry = version(&path);
        let is_link = entry.kind() == Kind::Hardlink;
        content(&mut peer, &if is_link { version(&entry.content) } else { entry }, false)
    });
    match content.await? {
        Ok(content) => Ok(Reply::File { node: name, content: content.map(|bytes| encode(&bytes)) }),
        Err(why) => {
            Err(RequestError::InFile { file: file.to_owned(), node: name, source: why.into() })
        }
    }
}

/// A content as text, for an answer.
pub(super) fn encode(content: &[u8]) -> String {
    BASE64_STANDARD.encode(content)
}

/// The content of a file, or the target of a link. `None` if there is no file. With `is_exact`,
/// only the content of `entry` is accepted.
pub(super) fn content(
    source: &mut dyn Source,
    entry: &Entry,
    is_exact: bool,
) -> Result<Option<Vec<u8>>, RequestError> {
    match entry.kind() {
        Kind::Missing => return Ok(None),
        Kind::Symlink | Kind::Hardlink => return Ok(Some(entry.content.clone())),
        Kind::Directory => return Err(RequestError::Directory),
        Kind::File if entry.size > MAX_SHOWN => {
            return Err(RequestError::TooLarge { size: entry.size, limit: MAX_SHOWN });
        }
        Kind::File => {}
    }

    let memory = memfd_create("file", MemfdFlags::CLOEXEC).map_err(std::io::Error::from)?;
    let (mut file, mut content) = (OpenFile::from(memory), Vec::new());
    let old = Path::new("");
    if is_exact {
        fetch(entry, old, &mut file, source)?;
    } else {
        source.fetch(entry, old, &mut file)?;
    }
    file.rewind()?;
    file.read_to_end(&mut content)?;
    Ok(Some(content))
}
