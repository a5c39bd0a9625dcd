//! Prints the differences between the files of two nodes, with `diff`.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::process::{Command, Stdio};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rustix::fs::{MemfdFlags, memfd_create};

use super::show::problem;
use super::{EXIT_DIFFERENT, EXIT_REFUSED, Session};
use crate::control::{Described, Reply, Request, Selector};
use crate::entry::parse;

/// Maximum number of lines of the difference that a refused push prints.
const MAX_CONFLICT_LINES: usize = 40;

/// The file of a node.
struct Version {
    node: String,
    /// `None` if there is no file.
    content: Option<Vec<u8>>,
}

impl Session<'_> {
    /// Compares a file of this host with that of `node`, or of every node that differs.
    pub(super) fn diff(&mut self, file: &str, node: Option<&str>) -> io::Result<u8> {
        let Some(own) = self.content(file, None)? else { return Ok(EXIT_REFUSED) };
        let reply = self.search(Some(file))?;
        let Reply::Status(found) = reply else { return self.refused(reply) };
        let is_wanted = |name: &String| node.is_none_or(|it| it == name);
        let mut others = BTreeSet::from_iter(node.map(str::to_owned));
        let (mut notes, mut versions) = (Vec::new(), BTreeSet::new());
        for group in &found.groups {
            let edits = group.files.iter().filter(|it| it.path == file);
            versions.extend(edits.flat_map(|it| &it.versions).map(|it| &it.node));
            for other in group.nodes.iter().filter(|it| is_wanted(&it.name)) {
                let unreadable = group.unreadable.iter().find(|it| it.node == other.name);
                let unreadable = unreadable.map(|it| format!("cannot read it: {}", it.why));
                let problem = unreadable.or_else(|| problem(other, group.version));
                let is_compared = problem.is_none() && !versions.is_empty();
                others.extend(is_compared.then(|| other.name.clone()));
                notes.extend(problem.map(|why| format!("{}: {why}", other.name)));
            }
        }
        let mut status = if notes.is_empty() { 0 } else { EXIT_DIFFERENT };
        for node in others.into_iter().filter(|node| *node != own.node) {
            let Some(other) = self.content(file, Some(node))? else { return Ok(EXIT_REFUSED) };
            if own.content != other.content {
                self.out.write_all(&difference(file, [&other, &own])?)?;
                status = EXIT_DIFFERENT;
            } else if versions.contains(&own.node) != versions.contains(&other.node) {
                notes.push(format!("{}: another type, owner or permissions", other.node));
                status = EXIT_DIFFERENT;
            }
        }
        notes.iter().try_for_each(|note| writeln!(self.out, "{}", text::printable(note)))?;
        let is_missing = std::fs::symlink_metadata(OsStr::from_bytes(&parse(file))).is_err();
        if status == 0 && versions.is_empty() && is_missing {
            writeln!(self.out, "{file} does not exist on any node.")?;
            return Ok(EXIT_REFUSED);
        } else if status == 0 {
            let same = if versions.is_empty() { "is identical" } else { "has the same content" };
            writeln!(self.out, "{file} {same}.")?;
        }
        Ok(status)
    }

    /// Prints the differences between two versions of a group.
    pub(super) fn diff_versions(
        &mut self,
        scope: Selector,
        from: u64,
        to: Option<u64>,
    ) -> io::Result<u8> {
        let reply = self.request(&Request::Compare { scope, from, to })?;
        if self.json {
            return self.print_json(&reply);
        }
        let Reply::Compared { group, to, files, more } = reply else { return self.refused(reply) };
        for [old, new] in &files {
            if old.summary != new.summary {
                let change = format!("{}: {} -> {}", old.path, old.summary, new.summary);
                writeln!(self.out, "{}", text::printable(&change))?;
            }
            if old.digest != new.digest {
                match (self.stored(&group, old, from)?, self.stored(&group, new, to)?) {
                    (Ok(one), Ok(other)) => {
                        self.out.write_all(&difference(&old.path, [&one, &other])?)?;
                    }
                    (Err(why), _) | (_, Err(why)) => {
                        writeln!(self.out, "{} differs: {why}", old.path)?;
                    }
                }
            }
        }
        if more > 0 {
            writeln!(self.out, "and {more} more files")?;
        }
        Ok(if files.is_empty() { 0 } else { EXIT_DIFFERENT })
    }

    /// The content of a file in a version, or why it cannot be shown.
    fn stored(
        &mut self,
        group: &str,
        file: &Described,
        version: u64,
    ) -> io::Result<Result<Version, String>> {
        let node = format!("version {version}");
        if file.digest.is_empty() {
            return Ok(Ok(Version { node, content: None }));
        }
        let reply =
            self.request(&Request::Content { group: group.to_owned(), file: file.clone() })?;
        let Reply::File { content, .. } = reply else { return Ok(Err(reply.into_text())) };
        Ok(Ok(Version { node, content: content.map(decode).transpose()? }))
    }

    /// Prints how a push from `source` would change the file that was edited on `node`. Without a
    /// `source`, the push comes from this host.
    pub(super) fn print_conflict(
        &mut self,
        file: &str,
        node: &str,
        source: Option<String>,
    ) -> io::Result<()> {
        let Some(edited) = self.content(file, Some(node.to_owned()))? else { return Ok(()) };
        let Some(pushed) = self.content(file, source)? else { return Ok(()) };
        let text = difference(file, [&edited, &pushed])?;
        let mut lines = text.split_inclusive(|byte| *byte == b'\n');
        lines.by_ref().take(MAX_CONFLICT_LINES).try_for_each(|line| self.out.write_all(line))?;
        match lines.count() {
            0 => Ok(()),
            more => writeln!(self.out, "and {more} more lines"),
        }
    }

    /// The file of a node. Prints why it cannot be read, and returns `None` then.
    fn content(&mut self, file: &str, node: Option<String>) -> io::Result<Option<Version>> {
        let reply = self.request(&Request::Show { file: file.to_owned(), node })?;
        let Reply::File { node, content } = reply else { return self.refused(reply).map(|_| None) };
        Ok(Some(Version { node, content: content.map(decode).transpose()? }))
    }
}

fn decode(text: String) -> io::Result<Vec<u8>> {
    BASE64_STANDARD.decode(text).map_err(io::Error::other)
}

/// The output of `diff` for two versions of a file, without control characters.
fn difference(name: &str, versions: [&Version; 2]) -> io::Result<Vec<u8>> {
    let files = versions.map(|Version { content, .. }| {
        let memory = memfd_create("file", MemfdFlags::empty())?;
        let mut file = File::from(memory);
        file.write_all(content.as_deref().unwrap_or_default())?;
        Ok::<File, io::Error>(file)
    });
    let [one, other] = files;
    let (one, other) = (one?, other?);
    let mut diff = Command::new("diff");
    for Version { node, .. } in versions {
        diff.arg("--label").arg(format!("{name} on {node}"));
    }
    // The program inherits both.
    let paths = [&one, &other].map(|file| format!("/dev/fd/{}", file.as_raw_fd()));
    let output = diff.arg("-u").args(paths).stdin(Stdio::null()).output()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    Ok(text::printable_lines(&text).as_bytes().to_vec())
}
