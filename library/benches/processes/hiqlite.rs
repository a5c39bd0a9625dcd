//! Starts the nodes of hiqlite. Their program is the crate `tests/hiqlite`, which is built
//! separately. It replies to the same requests as a node of the library.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::process::{Child, Command};

use crate::network;

const VARIABLE: &str = "HIQLITE_NODE";

/// Returns `None` if hiqlite was not requested. Panics if it was, and its program is missing.
pub(crate) fn program() -> Option<PathBuf> {
    // Cargo starts a benchmark in the directory of its crate, not in that of the user.
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(std::env::var_os(VARIABLE)?);
    assert!(
        path.is_file(),
        "{VARIABLE}: there is no program {}; docs/speed.md has the command that builds it",
        path.display()
    );
    Some(path)
}

/// The line below the table.
pub(crate) fn describe() -> String {
    match program() {
        Some(_) => "hiqlite: LogSync::Immediate instead of its default; TLS on both ports".into(),
        None => format!("hiqlite: not measured, because {VARIABLE} is not set"),
    }
}

pub(crate) fn start(id: u32, dir: &Path) -> Child {
    let mut command = Command::new(program().expect("hiqlite was requested"));
    command.args([id.to_string(), network(None)]).arg(dir.join(id.to_string()));
    // The nodes join over HTTPS, and would send these requests to a proxy of the environment.
    command.env("NO_PROXY", "127.0.0.0/8").stdin(Stdio::piped()).stdout(Stdio::piped());
    command.kill_on_drop(true).spawn().expect("the program of hiqlite starts")
}
