//! Prints the comparison of all nodes as a table.

use std::io::{self, Write};

use jiff::Timestamp;
use jiff::tz::TimeZone;
use tabwriter::TabWriter;

use super::{EXIT_DIFFERENT, Session};
use crate::control::{Group, Node, Reply, State, UnreadableFile};

impl Session<'_> {
    pub(super) fn status(&mut self) -> io::Result<u8> {
        let answer = self.search(None)?;
        if self.json {
            return self.print_json(&answer);
        }
        let Reply::Status(status) = answer else { return self.refused(answer) };
        let cluster = client::Connection::open(&self.paths.socket, "cluster-files")
            .and_then(|mut it| it.status());
        if cluster.is_ok_and(|it| health::access::has_no_key(&it)) {
            writeln!(self.err, "{}", health::access::no_key_warning())?;
        }
        if status.groups.is_empty() {
            writeln!(self.out, "This node belongs to no group of files: see docs/files.md")?;
        }
        for (number, group) in status.groups.iter().enumerate() {
            if number > 0 {
                writeln!(self.out)?;
            }
            self.group(group)?;
        }
        let is_different = status.groups.iter().any(is_different);
        Ok(if is_different { EXIT_DIFFERENT } else { 0 })
    }

    fn group(&mut self, group: &Group) -> io::Result<()> {
        match group.version {
            0 => writeln!(
                self.out,
                "{}: no version yet, cluster files push makes the first",
                group.name
            )?,
            version => {
                writeln!(self.out, "{}: version {version}, {} files", group.name, group.size)?;
            }
        }
        for node in &group.nodes {
            if let Some(problem) = problem(node, group.version) {
                writeln!(self.out, "  {}: {}", node.name, text::printable(&problem))?;
            }
        }
        let mut rows = vec![["FILE", "NODE", "STATE", "SINCE"].map(str::to_owned)];
        for file in &group.files {
            for (number, version) in file.versions.iter().enumerate() {
                let path = if number == 0 { file.path.clone() } else { String::new() };
                let state = match version.state {
                    State::Edited => "edited",
                    State::Added => "only here",
                    State::Removed => "removed",
                };
                rows.push([path, version.node.clone(), state.to_owned(), time(version.since)]);
            }
        }
        for UnreadableFile { path, node, why } in &group.unreadable {
            writeln!(self.out, "  {node} cannot read {path}: {why}")?;
        }
        if rows.len() == 1 && group.nodes.iter().any(|node| problem(node, group.version).is_some())
        {
            return Ok(());
        } else if rows.len() == 1 {
            let others = if group.unreadable.is_empty() { "" } else { " other" };
            return writeln!(self.out, "  All{others} files are identical.");
        }
        let mut table = TabWriter::new(&mut self.out).minwidth(0).padding(2);
        rows.iter().try_for_each(|row| writeln!(table, "  {}", row.join("\t")))?;
        table.flush()?;
        if group.more > 0 {
            writeln!(self.out, "  and {} more files", group.more)?;
        }
        Ok(())
    }
}

/// Whether the exit status reports the group.
pub(super) fn is_different(group: &Group) -> bool {
    let is_late = |node: &Node| problem(node, group.version).is_some();
    !(group.files.is_empty() && group.unreadable.is_empty()) || group.nodes.iter().any(is_late)
}

pub(super) fn problem(node: &Node, agreed: u64) -> Option<String> {
    match (&node.problem, node.version) {
        (Some(problem), _) => Some(problem.clone()),
        (None, None) => Some("is away, or does not run cluster-files".to_owned()),
        (None, Some(version)) if version < agreed => {
            Some(format!("has version {version}, and is getting the newest one"))
        }
        (None, Some(_)) => None,
    }
}

/// Formats a time in the time zone of this host.
pub(super) fn time(unix: i64) -> String {
    if unix == 0 {
        return "unknown".to_owned();
    }
    let time = Timestamp::from_second(unix).unwrap_or_default().to_zoned(TimeZone::system());
    time.strftime("%Y-%m-%d %H:%M").to_string()
}
