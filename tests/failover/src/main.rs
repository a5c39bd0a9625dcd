//! `failover`: demonstrates on one machine how a service survives the loss of its host.
//!
//! Only the hosts are simulated. The cluster daemon, its managers and the witness are the real
//! ones, linked into this program, so that nothing has to be installed. The program starts itself
//! under their names, and the name selects the part to run.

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
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    match name.and_then(programs::find) {
        Some(part) => part(),
        None if arguments.is_empty() => demo::main(false),
        None if arguments == ["--two-hosts"] => demo::main(true),
        None => {
            eprintln!(
                "usage: failover [--two-hosts]\n\
                 Shows a failover on three simulated hosts, or on two with a witness, without root."
            );
            ExitCode::from(2)
        }
    }
}
