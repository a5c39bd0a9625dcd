//! `failover`: demonstrates on one machine how a service survives the loss of its host.
//!
//! Only the hosts are simulated. The cluster daemon, `fenced` and `rgmanager` are the real ones,
//! linked into this program, so that nothing has to be installed. The program starts itself under
//! their names, and the name selects the part to run.

mod demo;
mod fence_agent;
mod host;
mod page;
mod programs;

use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    let called = std::env::args_os().next().unwrap_or_default();
    let name = Path::new(&called).file_name().and_then(|name| name.to_str());
    match name.and_then(programs::find) {
        Some(part) => part(),
        None if std::env::args_os().len() > 1 => {
            eprintln!("usage: failover\nShows a failover on three simulated hosts, without root.");
            ExitCode::from(2)
        }
        None => demo::main(),
    }
}
