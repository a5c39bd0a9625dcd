//! Prints the demonstration as a table, with one row for each view that all its members agree on.
//!
//! A failed write, for example to a closed pipe, is returned as an error and ends the
//! demonstration.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use super::views::NodeView;

pub(super) struct Screen<'a> {
    out: &'a mut dyn Write,
    begin: Instant,
    nodes: usize,
}

impl<'a> Screen<'a> {
    /// Table with a column for each of `nodes` nodes. Times are relative to `begin`.
    pub(super) fn new(out: &'a mut dyn Write, begin: Instant, nodes: usize) -> Self {
        Self { out, begin, nodes }
    }

    pub(super) fn line(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.out, "{text}")?;
        self.out.flush()
    }

    /// Prints the table header.
    pub(super) fn head(&mut self) -> io::Result<()> {
        let ids: String = (1..=self.nodes).map(|id| format!("{id:>3}")).collect();
        self.line(&format!("      time   ring  {ids}   votes       quorate"))
    }

    /// Prints a row. `M` marks a member, as in the output of `cman_tool nodes`.
    pub(super) fn row(&mut self, view: &NodeView) -> io::Result<()> {
        let member = |id| u32::try_from(id).is_ok_and(|id| view.members.contains(&id));
        let nodes: String =
            (1..=self.nodes).map(|id| if member(id) { "  M" } else { "  ." }).collect();
        let since = seconds(view.at.saturating_duration_since(self.begin));
        let votes = format!("{} of {}", view.present, view.expected);
        let quorate =
            if view.quorate { "yes".to_owned() } else { format!("no, needs {}", view.needed) };
        self.line(&format!("{since:>10} {:>6}  {nodes}   {votes:<10}  {quorate}", view.ring))
    }
}

/// Formats a time since the start, in seconds.
pub(super) fn seconds(time: Duration) -> String {
    format!("{:.3} s", time.as_secs_f64())
}

/// Formats a short duration in milliseconds, or in seconds from 1 s on.
pub(super) fn short(time: Duration) -> String {
    match time.as_millis() {
        0..10 => format!("{:.1} ms", time.as_secs_f64() * 1000.0),
        millis @ 10..1000 => format!("{millis} ms"),
        _ => format!("{:.2} s", time.as_secs_f64()),
    }
}

#[cfg(test)]
mod tests;
