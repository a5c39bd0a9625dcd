//! `cluster-postgresql` keeps the copy of one PostgreSQL database on this host: it starts the
//! standby, promotes it for `rgmanager`, pairs a primary with a partner, and repairs the copy.
//!
//! | module | purpose |
//! |---|---|
//! | [`keeper`] | the main loop; [`keeper::policy`] chooses the next task, without I/O |
//! | [`observer`] | the state of the data directory and of the server |
//! | [`group`], [`report`], [`config`] | the other keepers, and `cluster.conf` |
//! | [`record`] | the identity of this copy |
//! | [`server`] | Debian's server: its unit, its files and its programs |
//! | [`commands`] | the conversion of a plain server, and the way back |
//!
//! The crate `postgresql` has the rules on which commits depend.

mod commands;
mod config;
mod error;
mod group;
mod keeper;
mod observer;
mod progress;
mod record;
mod report;
mod server;

use std::process::ExitCode;

use postgresql::Instance;
use runtime::host_paths::HostPaths;

use self::error::Result;
use self::server::Place;

const NAME: &str = "cluster-postgresql";

const USAGE: &str = "\
Usage: cluster-postgresql COMMAND VERSION/NAME

  inspect  Print as JSON why this host cannot have a copy.
  check    Print why the running server would not start again, if its files have an error.
  convert  Record the running server of this host as the primary.
  release  Leave a plain server on the primary, or a stopped one on a standby.
  forget   Forget the primary of a removed service, so that another copy can be added.
  keep     Keep the copy. rgmanager starts this as cluster-postgresql@.service.
  exec     Run the server. Its unit does this.

The command cluster runs the first four.
";

async fn run(command: &str, instance: Instance, rest: &[&str]) -> Option<Result> {
    let place = Place { instance, paths: HostPaths::of_process() };
    Some(match (command, rest) {
        ("inspect", [] | [_]) => commands::inspect(&place, rest.first().copied()).await,
        ("check", []) => commands::check(&place).await,
        ("convert", []) => commands::convert(&place).await,
        ("release", []) => commands::release(&place).await,
        ("forget", []) => commands::forget(&place),
        ("keep", []) => keeper::run(place).await,
        ("exec", []) => server::launch::exec(&place).await,
        _ => return None,
    })
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    let words: Vec<_> = words.iter().map(|it| it.to_str().unwrap_or_default()).collect();
    let result = match &words[..] {
        ["-h" | "--help"] => {
            print!("{USAGE}");
            Some(Ok(()))
        }
        ["-V" | "--version"] => {
            println!("{NAME} {}", env!("CARGO_PKG_VERSION"));
            Some(Ok(()))
        }
        [command, instance, rest @ ..] => match instance.parse() {
            Ok(instance) => run(command, instance, rest).await,
            Err(why) => Some(Err(error::Error::from(why))),
        },
        _ => None,
    };
    let status = match result {
        Some(Ok(())) => 0,
        Some(Err(why)) => {
            eprintln!("{NAME}: error: {why}");
            1
        }
        None => {
            eprint!("{USAGE}");
            2
        }
    };
    // The end of the runtime would wait for threads, which may wait for a disk.
    std::process::exit(status)
}
