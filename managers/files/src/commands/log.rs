//! Prints the history of the groups.

use std::io;

use text::printable;

use super::show::time;
use super::{MAX_PRINTED, Session};
use crate::control::{Logged, Reply, Request, Selector, State};

impl Session<'_> {
    pub(super) fn log(&mut self, scope: Selector, count: usize) -> io::Result<u8> {
        let subject = if scope.files.is_empty() { "" } else { " that has changed these files" };
        let reply = self.request(&Request::Log { scope, count })?;
        if self.json {
            return self.print_json(&reply);
        }
        let Reply::Log(versions) = reply else { return self.refused(reply) };
        if versions.is_empty() {
            writeln!(self.out, "The history of this node has no version{subject} yet.")?;
        }
        for Logged { group, version, time: at, node, user, message, files, more } in versions {
            let head = format!("{group} version {version}  {}  {node}  {user}", time(at));
            writeln!(self.out, "{}", printable(head.trim_end()))?;
            message.lines().try_for_each(|line| writeln!(self.out, "    {}", printable(line)))?;
            for (state, file) in files.iter().take(MAX_PRINTED) {
                let state = match state {
                    State::Added => "added  ",
                    State::Edited => "changed",
                    State::Removed => "removed",
                };
                writeln!(self.out, "  {state}  {file}")?;
            }
            let more = more + files.len().saturating_sub(MAX_PRINTED);
            if more > 0 {
                writeln!(self.out, "  and {more} more")?;
            }
        }
        Ok(0)
    }
}
