//! The status file (`status_file`), in the format of CMAN. A thread writes it, because its disk may
//! hang. If it does, states are left out.

use std::fmt::Write;
use std::path::PathBuf;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use jiff::Zoned;

use crate::election::{Election, Role};
use crate::format::NodeMask;
use crate::shell::heuristics::Score;

/// Starts a thread that writes each received text to the file, or to standard output (`-`).
pub(super) fn start(path: PathBuf) -> SyncSender<String> {
    let (texts, received) = sync_channel::<String>(1);
    std::thread::spawn(move || {
        for text in received {
            if path.as_os_str() == "-" {
                print!("{text}");
            } else if let Err(why) = std::fs::write(&path, text) {
                let file = path.display();
                tracing::warn!(%file, error = %why, "{file}: {why}");
                return;
            }
        }
    });
    texts
}

/// The content of the file.
pub(super) fn text(election: &Election, now: Duration, score: &Score, me: u32) -> String {
    let (state, is_starting) = match election.role() {
        Role::Idle => ("None", false),
        Role::Starting(_) => ("Initializing", true),
        Role::Running(_) | Role::Candidate(_) => ("Running", false),
        Role::Master => ("Master", false),
    };
    let mut text = String::new();
    let (score, max, required) = score.numbers();
    let _ = writeln!(text, "Time Stamp: {}", Zoned::now().strftime("%a %b %e %H:%M:%S %Y"));
    let _ = writeln!(text, "Node ID: {me}");
    let _ = writeln!(text, "Score: {score}/{max} (Minimum required = {required})");
    let _ = writeln!(text, "Current state: {state}");
    let _ = writeln!(text, "Initializing Set: {}", NodeMask::default());
    let _ = writeln!(text, "Visible Set: {}", election.visible(now));
    if !is_starting {
        match election.master() {
            Some(master) => {
                let _ = writeln!(text, "Master Node ID: {master}");
                let _ = writeln!(text, "Quorate Set: {}", election.members());
            }
            None => text.push_str("Master Node ID: (none)\n"),
        }
    }
    text.push('\n');
    text
}
