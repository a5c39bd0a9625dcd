//! Shows the history of a group to a user: `log`, and `diff` between versions.

use std::sync::Arc;

use confdb::cluster::files::Group;
use tokio::task::spawn_blocking;

use super::context::Context;
use super::error::RequestError;
use super::status::{MAX_FILES, content, encode};
use crate::control::{Described, Logged, Reply, Selector, State};
use crate::entry::{Entry, Kind, display, parse};
use crate::history::Item;
use crate::rules::is_below;
use crate::selection::is_named;
use crate::transfer::client::{Peer, Peers};
use crate::transfer::export::Export;

/// The group with this name, or all groups of this node.
pub(super) fn groups(context: &Context, name: Option<&str>) -> Result<Vec<Group>, RequestError> {
    let groups = context.groups.iter().filter(|it| name.is_none_or(|name| it.name == name));
    match (groups.cloned().collect::<Vec<_>>(), name) {
        (groups, _) if !groups.is_empty() => Ok(groups),
        (_, Some(name)) => Err(RequestError::NotInGroup(name.to_owned())),
        (_, None) => Err(RequestError::NoGroups),
    }
}

/// Whether a file that a user has named is part of a group, or a directory above it.
pub(super) fn contains(context: &Context, group: &str, file: &str) -> bool {
    let scope = context.export(group).scope;
    let file = scope.local(&parse(file));
    scope.includes(&file) || scope.tree.roots().iter().any(|root| is_below(root, &file))
}

/// The group that the number of a version refers to.
pub(super) fn one_group(
    context: &Context,
    name: Option<&str>,
    files: &[String],
) -> Result<Group, RequestError> {
    let mut groups = groups(context, name)?;
    groups.retain(|group| files.iter().all(|file| contains(context, &group.name, file)));
    let names: Vec<_> =
        groups.iter().map(|it| format!("--group {}", text::quote(&it.name))).collect();
    match groups.pop() {
        Some(group) if groups.is_empty() => Ok(group),
        Some(_) => Err(RequestError::AmbiguousGroup { options: names.join(" or ") }),
        None => Err(RequestError::ForeignFile(files.join(", "))),
    }
}

pub(super) async fn log(
    context: &Context,
    scope: &Selector,
    count: usize,
) -> Result<Reply, RequestError> {
    let mut all = Vec::new();
    for Group { name, .. } in groups(context, scope.group.as_deref())? {
        let (export, files) = (context.export(&name), context.paths(&name, &scope.files));
        let versions = spawn_blocking(move || versions(&name, &export, &files, count));
        all.extend(versions.await?);
    }
    Ok(Reply::Log(all))
}

/// The newest `count` versions that have changed `files`.
fn versions(group: &str, export: &Export, files: &[Vec<u8>], count: usize) -> Vec<Logged> {
    let (mut found, mut number) = (Vec::new(), export.number);
    while let Some(history) = export.history.as_ref().filter(|_| found.len() < count) {
        let mut logged = Logged { group: group.to_owned(), version: number, ..Logged::default() };
        let record = history.read(number, |Item { before, is_removed }| {
            let state = match (before.is_missing(), is_removed) {
                (true, _) => State::Added,
                (false, true) => State::Removed,
                (false, false) => State::Edited,
            };
            match is_named(&export.scope, files, &before.path) {
                true if logged.files.len() == MAX_FILES => logged.more += 1,
                true => logged.files.push((state, display(&export.scope.local(&before.path)))),
                false => {}
            }
            Ok(())
        });
        let Ok(record) = record else { break };
        number = record.previous;
        if files.is_empty() || !logged.files.is_empty() {
            found.push(Logged {
                time: record.time,
                node: record.node,
                user: record.user,
                message: record.message,
                ..logged
            });
        }
    }
    found
}

pub(super) async fn compare(
    context: &Context,
    scope: &Selector,
    from: u64,
    to: Option<u64>,
) -> Result<Reply, RequestError> {
    let group = one_group(context, scope.group.as_deref(), &scope.files)?.name;
    let (export, files) = (context.export(&group), context.paths(&group, &scope.files));
    let compared = spawn_blocking(move || {
        let (history, to) =
            (export.history.as_ref().ok_or(RequestError::NoHistory)?, to.unwrap_or(export.number));
        let version = |number| history.version(export.number, &export.installed.1, number);
        let (old, new) = (version(from)?, version(to)?);
        let mut changes = old.differences(&new);
        changes.retain(|it| is_named(&export.scope, &files, &it.path));
        let pair = |it: &Arc<Entry>| {
            [&old, &new].map(|version| describe(&export, &version.version(&it.path)))
        };
        let files = changes.iter().take(MAX_FILES).map(pair).collect();
        Ok(Reply::Compared { group, to, files, more: changes.len().saturating_sub(MAX_FILES) })
    });
    compared.await?
}

fn describe(export: &Export, entry: &Entry) -> Described {
    let name = |name: &str, number: u32| {
        if name.is_empty() { number.to_string() } else { name.to_owned() }
    };
    let mut rights = format!(
        "{}:{}, mode {:o}",
        name(&entry.user, entry.uid),
        name(&entry.group, entry.gid),
        entry.mode
    );
    if !entry.attributes.is_empty() {
        let bytes: Vec<u8> =
            entry.attributes.iter().flat_map(prost::Message::encode_to_vec).collect();
        rights += &format!(
            ", attributes {}",
            const_hex::encode(&<sha2::Sha256 as sha2::Digest>::digest(bytes)[..4])
        );
    }
    let summary = match entry.kind() {
        Kind::Missing => "missing".to_owned(),
        Kind::File => format!("file, {rights}"),
        Kind::Directory => format!("directory, {rights}"),
        Kind::Symlink => format!("link to {}, {rights}", display(&entry.content)),
        Kind::Hardlink => format!("hard link to {}", display(&export.scope.local(&entry.content))),
    };
    let digest =
        if entry.kind() == Kind::File { const_hex::encode(&entry.content) } else { String::new() };
    Described { path: display(&export.scope.local(&entry.path)), summary, digest, size: entry.size }
}

/// Returns the content with a digest, from the files or the history of any node.
pub(super) async fn stored(
    context: &Context,
    group: String,
    file: &Described,
) -> Result<Reply, RequestError> {
    let digest = const_hex::decode(&file.digest).map_err(|_| RequestError::BadDigest)?;
    let path = context.export(&group).scope.common(&parse(&file.path));
    let entry = Entry {
        path,
        kind: Kind::File.into(),
        size: file.size,
        content: digest,
        ..Entry::default()
    };
    let shared = context.shared();
    let found = spawn_blocking(move || {
        let members = shared.members(&group).filter_map(|node| shared.report(node));
        let mut peers =
            Peers::new(members.filter_map(|it| Peer::connect(it, &group).ok()).collect());
        content(&mut peers, &entry, true)
    });
    let content = found.await??.map(|bytes| encode(&bytes));
    Ok(Reply::File { node: String::new(), content })
}
