//! The table of faults in `docs/speed.md`: longest times without a write, by cluster size.

use std::fmt::Write as _;

use super::BASE;
use super::rows::Rows;
use crate::engine::Engine;
use crate::race::faults::Fault;

/// Formats the table. Cells without a run are empty.
pub(super) fn table(rows: &Rows) -> String {
    let sizes = rows.values("faults", "nodes");
    let mut text = "| fault |".to_owned();
    for nodes in &sizes {
        write!(text, " {nodes} hosts: Corosync | `clusterd` |")
            .expect("writing to a string cannot fail");
    }
    text += "\n|---|";
    text += &"---|".repeat(2 * sizes.len());
    text.push('\n');
    for fault in Fault::ALL {
        write!(text, "| {} |", fault.title()).expect("writing to a string cannot fail");
        for nodes in &sizes {
            let key = [("nodes", nodes.clone()), ("fault", fault.name().to_owned())];
            for engine in [BASE, Engine::ClusterdAdopted.name()] {
                let cell = rows.median("faults", engine, &key, "seconds").map(seconds);
                let own = [&key[..], &[("engine", engine.to_owned())]].concat();
                let cell = cell
                    .or_else(|| (rows.failed_of("faults", &own) > 0).then(|| "failed".to_owned()));
                write!(text, " {} |", cell.unwrap_or_default())
                    .expect("writing to a string cannot fail");
            }
        }
        text.push('\n');
    }
    text
}

fn seconds(value: f64) -> String {
    let decimals = if value >= 10.0 {
        0
    } else if value >= 1.0 {
        1
    } else {
        2
    };
    format!("{value:.decimals$} s")
}

#[cfg(test)]
mod tests;
