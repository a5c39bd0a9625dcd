//! Requests a push, and prints its progress and its result.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use nix::unistd::{Uid, User};
use text::{printable, printable_lines, quote};

use super::{
    ChangeOptions, EXIT_DIFFERENT, EXIT_REFUSED, MAX_PRINTED, Session, selector, unexpected,
};

use crate::control::{Push, Pushed, Reply, Request};
use crate::entry::{argument, parse};
use crate::place::parents;
use crate::rules::is_below;

impl Session<'_> {
    /// The files are those of this node, of the node `from`, or of the version `revert`.
    pub(super) fn push(
        &mut self,
        from: Option<String>,
        revert: Option<u64>,
        files: &[PathBuf],
        change: ChangeOptions,
    ) -> io::Result<u8> {
        let ChangeOptions { message, group, allow_removals, allow_renumbering, force, dry_run } =
            change;

        let message = message
            .or_else(|| revert.map(|it| format!("revert to version {it}")))
            .unwrap_or_default();
        let max_listed = Some(MAX_PRINTED).filter(|_| !self.json);
        let push = Push {
            files: selector(None, files)?.files,
            from,
            force,
            dry_run,
            group,
            revert,
            allow_removals,
            allow_renumbering,
            user: user(),
            message,
            max_listed,
            follow: true,
        };
        let reply = self.request(&Request::Push(push.clone())).map_err(interrupted)?;
        if self.json {
            return self.print_json(&reply);
        }
        let Reply::Pushed(pushed) = reply else {
            return self.print_refusal("Nothing was changed", reply, &push).map(|()| EXIT_REFUSED);
        };
        self.print_pushed(&pushed, &push)
    }

    fn print_refusal(&mut self, result: &str, reply: Reply, push: &Push) -> io::Result<()> {
        let Reply::Conflict { node, refusal } = reply else {
            let Reply::Refused(why) = reply else { return Err(unexpected()) };
            return writeln!(self.out, "{result}: {}", printable_lines(&why));
        };
        writeln!(self.out, "{result}. {node} has refused: {}", printable(&refusal.why))?;
        refusal.conflicts.iter().try_for_each(|file| writeln!(self.out, "  {file}"))?;
        let Some(first) = refusal.conflicts.first() else { return Ok(()) };
        let (file, other) = (argument(&parse(first)), quote(&node));
        if push.revert.is_some() {
            return writeln!(self.out, "To replace these edits, add --force. Backups keep them.");
        }
        self.print_conflict(first, &node, push.from.clone())?;
        let own = push
            .from
            .as_ref()
            .map_or("push --force".to_owned(), |it| format!("accept --force {}", quote(it)));
        writeln!(self.out, "Compare:               cluster files diff {file} {other}")?;
        let removals = if push.allow_removals { " --allow-removals" } else { "" };
        let change = argument(&own_change(&parse(first), push));
        writeln!(self.out, "Use this version:      cluster files {own}{removals} {change}")?;
        let label = format!("Use that of {node}:");
        writeln!(self.out, "{label:<22} cluster files accept {other} {file}")
    }

    /// Counts the files that the push takes out of the version, and lists the edits that it
    /// replaces.
    fn print_replaced(&mut self, pushed: &Pushed, would: &str) -> io::Result<()> {
        if let count @ 1.. = pushed.excluded_count {
            let files = if count == 1 { "file" } else { "files" };
            writeln!(self.out, "{count} excluded {files} {would}left in place on all nodes.")?;
        }
        let count = pushed.replaced_count;
        if count > 0 {
            let edits = if count == 1 { "edit" } else { "edits" };
            writeln!(self.out, "{count} undistributed {edits} {would}replaced or removed:")?;
        }
        for (node, file) in &pushed.replaced {
            writeln!(self.out, "  {}: {file}", printable(node))?;
        }
        if count > pushed.replaced.len() {
            writeln!(self.out, "  and {} more", count - pushed.replaced.len())?;
        }
        Ok(())
    }

    fn print_pushed(&mut self, pushed: &Pushed, push: &Push) -> io::Result<u8> {
        let changed: Vec<_> =
            pushed.files.iter().filter(|it| !pushed.removed.contains(it)).collect();
        let would = if push.dry_run { "would be " } else { "" };
        let is_empty =
            pushed.files.is_empty() && pushed.replaced_count + pushed.excluded_count == 0;
        if is_empty && pushed.stopped.is_none() {
            writeln!(self.out, "{}", why_empty(pushed, push))?;
        }
        for (files, count, done) in [
            (changed, pushed.changed_count, "distributed"),
            (pushed.removed.iter().collect(), pushed.removed_count, "removed on all nodes"),
        ] {
            if count > 0 {
                let noun = if count == 1 { "file" } else { "files" };
                writeln!(self.out, "{count} {noun} {would}{done}:")?;
            }
            files
                .iter()
                .take(MAX_PRINTED)
                .try_for_each(|(_, file)| writeln!(self.out, "  {file}"))?;
            if count > MAX_PRINTED {
                writeln!(self.out, "  and {} more", count - MAX_PRINTED)?;
            }
        }
        self.print_replaced(pushed, would)?;
        for (file, why) in &pushed.unreadable {
            writeln!(self.out, "Left out: {file}, which cannot be read: {}", printable(why))?;
        }
        pushed
            .left_out
            .iter()
            .try_for_each(|(file, why)| writeln!(self.out, "Left out: {file}, which {why}"))?;
        pushed
            .large_removal
            .iter()
            .try_for_each(|why| writeln!(self.out, "The push would be refused: {why}"))?;
        if !pushed.later.is_empty() {
            writeln!(self.out, "When they return: {}", pushed.later.join(", "))?;
        }
        pushed.problems.iter().try_for_each(|(node, why)| {
            writeln!(self.out, "Incomplete: {node} {}", printable(why))
        })?;
        if let Some((group, refusal)) = pushed.stopped.clone() {
            let result = if pushed.versions.is_empty() {
                format!("The push has ended in the group {group}")
            } else {
                format!("The group {group} and later ones were not distributed")
            };
            self.print_refusal(&result, *refusal, push)?;
        }
        Ok(if pushed.is_complete() { 0 } else { EXIT_DIFFERENT })
    }
}

/// The result of a push that has changed nothing.
fn why_empty(pushed: &Pushed, push: &Push) -> &'static str {
    if !pushed.unreadable.is_empty() {
        "No readable file has changed."
    } else if push.revert.is_some() && !pushed.problems.is_empty() {
        "The newest version has these files already."
    } else if push.revert.is_some() {
        "The files have that version already."
    } else {
        "This node has not changed any file."
    }
}

/// Explains the end of the daemon during a push.
fn interrupted(why: io::Error) -> io::Error {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    if !matches!(why.kind(), UnexpectedEof | ConnectionReset | BrokenPipe) {
        return why;
    }
    io::Error::other(
        "the daemon has ended, so the result is unknown. When it runs again, repeat this command",
    )
}

/// The path whose change conflicts with an edit of `file` on another node: the file, or a directory
/// above it that was removed or replaced here. The file itself may exist on that node only.
fn own_change(file: &[u8], push: &Push) -> Vec<u8> {
    let named = &push.files;
    let is_pushed =
        |path: &[u8]| named.is_empty() || named.iter().any(|it| is_below(path, &parse(it)));
    let is_gone = |path: &&[u8]| !Path::new(OsStr::from_bytes(path)).is_dir() && is_pushed(path);
    let gone = parents(file).filter(is_gone).filter(|_| push.from.is_none());
    gone.min_by_key(|it| it.len()).unwrap_or(file).to_vec()
}

/// The user who has logged in, also after `sudo` or `su`.
fn user() -> String {
    let login =
        std::fs::read_to_string("/proc/self/loginuid").ok().and_then(|it| it.trim().parse().ok());
    let name = |uid| User::from_uid(uid).ok().flatten().map(|user| user.name);
    let login = || name(Uid::from_raw(login?));
    std::env::var("SUDO_USER")
        .ok()
        .or_else(login)
        .or_else(|| name(Uid::current()))
        .unwrap_or_default()
}
