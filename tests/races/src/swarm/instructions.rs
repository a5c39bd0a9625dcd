//! Counts the instructions of the rings in a simulated cluster, with callgrind.
//!
//! If the instructions of one node grow faster than the cluster, a cost is quadratic. The
//! simulation itself is not counted.

use std::path::Path;
use std::process::Command;

use testbed::scratch::Scratch;

use super::PERIODS;
use lab::record::{Journal, Measurement};

/// Calls into a ring. Callgrind counts only while this function runs.
#[inline(never)]
pub(super) fn counted<T>(call: impl FnOnce() -> T) -> T {
    // A tail call would hide this function.
    std::hint::black_box(call())
}

/// Callgrind writes its counters to a new file whenever this function is called.
#[inline(never)]
pub(super) fn end_period() {
    std::hint::black_box(());
}

/// Runs `bench cluster` under callgrind for each of these sizes, and records the instructions per
/// node in each period.
///
/// # Errors
/// Valgrind is missing, the simulation fails, or the results file cannot be written.
pub fn run(sizes: &[usize], journal: &mut Journal) -> Result<(), String> {
    for &nodes in sizes {
        let dir = Scratch::new("callgrind").map_err(|error| error.to_string())?;
        profile(nodes, &dir.path().join("period"))?;
        for (number, what) in (1..).zip(PERIODS) {
            let dump = std::fs::read_to_string(dir.path().join(format!("period.{number}")));
            let total = dump.ok().and_then(|dump| total(&dump));
            let total = total.ok_or_else(|| format!("callgrind counted nothing for {what:?}"))?;
            let mut record = Measurement::new("instructions");
            record.count("nodes", nodes).text("what", what).count("per_node", total / nodes);
            journal.note(&record)?;
        }
    }
    Ok(())
}

/// Writes one profile per period, named `prefix` and a number.
fn profile(nodes: usize, prefix: &Path) -> Result<(), String> {
    let own = std::env::current_exe().map_err(|error| error.to_string())?;
    let ran = Command::new("valgrind")
        .args(["--tool=callgrind", "--quiet"])
        .arg(format!("--toggle-collect={}::counted*", module_path!()))
        .arg(format!("--dump-before={}::end_period", module_path!()))
        .arg(format!("--callgrind-out-file={}", prefix.display()))
        .arg(own)
        .args(["cluster", &nodes.to_string()])
        .output()
        .map_err(|error| format!("valgrind: {error}: apt-get install valgrind"))?;
    let errors = String::from_utf8_lossy(&ran.stderr);
    if ran.status.success() { Ok(()) } else { Err(errors.trim().to_owned()) }
}

/// Number of instructions in a profile; `None` if there are none.
fn total(dump: &str) -> Option<usize> {
    let total = dump.lines().find_map(|line| line.strip_prefix("totals:"))?;
    total.trim().parse().ok().filter(|total| *total > 0)
}
