//! Performance regression test that counts instructions per delivered message with callgrind.
//!
//! Times on a shared machine vary by more than ten percent, instruction counts do not. The work
//! depends only on its arguments, so two runs of the same program have equal results.
//!
//! Each count is compared with a stored value. `LinkedStack` also has a baseline in the same run.

mod linked;

use std::process::Command;

use super::mesh;
use lab::record::{Journal, Measurement};

/// Tolerated increase over a baseline, in percent.
const TOLERANCE: u64 = 2;

/// Stored values: a line per workload, with its name and the instructions per message.
pub const STORED_VALUES: &str = include_str!("steady/known.txt");

/// Path of that file in the source tree.
pub const STORED_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/steady/known.txt");

/// A workload, repeated so often that the start of the program does not matter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Work {
    /// Name in the stored values.
    pub name: &'static str,
    /// Number of nodes.
    pub nodes: usize,
    /// Message size in bytes.
    pub size: usize,
    /// Whether packets are encrypted.
    pub sealed: bool,
    /// Number of messages.
    pub messages: u64,
}

/// The workloads for the ring alone.
pub const WORKLOADS: [Work; 6] = [
    Work::plain("plain-3x64", 3, 64, 300_000),
    Work::plain("plain-3x1024", 3, 1024, 12_000),
    Work::plain("plain-8x1024", 8, 1024, 4_000),
    Work::plain("plain-3x65536", 3, 64 << 10, 400),
    Work::plain("sealed-3x64", 3, 64, 200_000).sealed(),
    Work::plain("sealed-3x1024", 3, 1024, 8_000).sealed(),
];

impl Work {
    const fn plain(name: &'static str, nodes: usize, size: usize, messages: u64) -> Self {
        Self { name, nodes, size, sealed: false, messages }
    }

    const fn sealed(self) -> Self {
        Self { sealed: true, ..self }
    }

    /// The workload with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        WORKLOADS.into_iter().find(|work| work.name == name)
    }

    /// Runs the workload `times` times.
    pub fn run(&self, times: u64) {
        mesh::deliver(self.nodes, self.size, self.sealed, self.messages * times);
    }
}

/// Runs the workload with this name `times` times. Returns `None` if there is none.
#[must_use]
pub fn run(name: &str, times: u64) -> Option<()> {
    Work::named(name).map(|work| work.run(times)).or_else(|| linked::run(name, times))
}

/// Instructions per message: the difference between two runs and one run.
fn per_message(name: &str, messages: u64) -> Result<u64, String> {
    let (once, twice) = (instructions(name, 1)?, instructions(name, 2)?);
    let count = twice.saturating_sub(once) / messages;
    if count == 0 {
        Err(format!("{name}: more messages have cost no instructions"))
    } else {
        Ok(count)
    }
}

/// Runs a workload under callgrind. Returns the instructions of the whole program.
fn instructions(name: &str, times: u64) -> Result<u64, String> {
    let own = std::env::current_exe().map_err(|error| error.to_string())?;
    let ran = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .arg(own)
        .args(["steady", name, &times.to_string()])
        .output()
        .map_err(|error| format!("valgrind: {error}: apt-get install valgrind"))?;
    let output = String::from_utf8_lossy(&ran.stderr);
    // Callgrind also prints a count after a panic.
    collected(&output)
        .filter(|_| ran.status.success())
        .ok_or_else(|| format!("valgrind ended with {}: {}", ran.status, output.trim()))
}

/// Finds the instruction count in the output of callgrind.
fn collected(output: &str) -> Option<u64> {
    let (_, after) = output.split_once("Collected : ")?;
    after.split_whitespace().next()?.parse().ok()
}

/// Finds the stored value of a workload.
fn known(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    line.trim().parse().ok()
}

/// Records a count beside its named baselines. Returns a text for each one that it exceeds by more
/// than the tolerance.
fn compare(
    name: &'static str,
    count: u64,
    baselines: impl IntoIterator<Item = (&'static str, u64)>,
    journal: &mut Journal,
) -> Result<Vec<String>, String> {
    let (mut record, mut regressions) = (Measurement::new("guard"), Vec::new());
    record.text("path", name).count("instructions_per_message", count);
    for (label, baseline) in baselines {
        record.count(label, baseline);
        if count * 100 > baseline * (100 + TOLERANCE) {
            let limit = format!("{TOLERANCE} % above the {label} count of {baseline}");
            regressions.push(format!("{name}: {count} is more than {limit}"));
        }
    }
    journal.note(&record)?;
    Ok(regressions)
}

/// Measures all workloads and compares them with `known_text`, if there is one. Returns the new
/// values.
///
/// # Errors
/// Valgrind is missing, or some workloads fail, have no stored value or exceed the tolerance.
pub fn guard(known_text: Option<&str>, journal: &mut Journal) -> Result<String, String> {
    let (mut text, mut regressions) = (String::new(), Vec::new());
    let mut check = |name, count, direct: Option<u64>| {
        text += &format!("{name} {count}\n");
        let stored = known_text.and_then(|it| known(it, name)).map(|it| ("known", it));
        if stored.is_none() && known_text.is_some() {
            return Err(format!("{name} has no count in {STORED_PATH}"));
        }
        let baselines = stored.into_iter().chain(direct.map(|it| ("direct", it)));
        compare(name, count, baselines, journal).map(|found| regressions.extend(found))
    };
    for Work { name, messages, .. } in WORKLOADS {
        check(name, per_message(name, messages)?, None)?;
    }
    for (name, _, messages) in linked::WORKLOADS {
        let count = |wiring| per_message(&format!("{wiring}-{name}"), messages);
        check(name, count("linked")?, Some(count("direct")?))?;
    }
    if regressions.is_empty() { Ok(text) } else { Err(regressions.join("; ")) }
}

#[cfg(test)]
mod tests;
