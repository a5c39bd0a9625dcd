//! The programs of a host, which are all part of this executable. They exit when the demonstration
//! exits, even if it crashes.

use std::collections::BTreeMap;
use std::error::Error;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::{CommandExt, parent_id};
use std::process::{Command, ExitCode};
use std::{io, thread};

use daemon::options::{Options, variables};
use daemon::shell::start;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use crate::{fence_agent, page};

/// Environment variable with the process id of the demonstration.
pub(crate) const OWNER: &str = "FAILOVER_OWNER";

pub(crate) const NAMES: [&str; 6] =
    ["clusterd", "cluster-witness", "fenced", "rgmanager", fence_agent::AGENT, page::NAME];

/// The `main` function of the program with this name.
pub(crate) fn find(name: &str) -> Option<fn() -> ExitCode> {
    let part = match name {
        "clusterd" => clusterd,
        "cluster-witness" => witness_program::main,
        "fenced" => fenced,
        "rgmanager" => rgmanager,
        fence_agent::AGENT => fence_agent::main,
        page::NAME => page::main,
        _ => return None,
    };
    exit_with_owner();
    Some(part)
}

/// Exits when the demonstration exits.
fn exit_with_owner() {
    if std::env::var_os(OWNER).is_none() {
        eprintln!(
            "this program runs only as a part of the demonstration: {}",
            restart_with_parent_environment()
        );
        std::process::exit(1);
    }
    let owner = std::env::var(OWNER).ok().and_then(|text| text.parse().ok());
    let owner = owner.and_then(Pid::from_raw);
    let Some(ended) = owner.and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok()) else {
        std::process::exit(1);
    };
    thread::spawn(move || {
        while poll(&mut [PollFd::new(&ended, PollFlags::IN)], None) == Err(Errno::INTR) {}
        std::process::exit(1);
    });
}

/// Restarts this program with the environment of its parent process. Needed because `rgmanager`
/// starts services with a clean environment. Returns only on failure.
fn restart_with_parent_environment() -> io::Error {
    let variables = match std::fs::read(format!("/proc/{}/environ", parent_id())) {
        Ok(variables) => variables,
        Err(why) => return why,
    };
    let pairs = variables.split(|byte| *byte == 0).filter_map(|pair| {
        let at = pair.iter().position(|byte| *byte == b'=')?;
        Some((OsStr::from_bytes(&pair[..at]), OsStr::from_bytes(&pair[at + 1..])))
    });
    let pairs: BTreeMap<&OsStr, &OsStr> = pairs.collect();
    if !pairs.contains_key(OsStr::new(OWNER)) {
        return io::ErrorKind::NotFound.into();
    }
    let mut words = std::env::args_os();
    Command::new(words.next().unwrap_or_default()).args(words).envs(pairs).exec()
}

fn clusterd() -> ExitCode {
    let options: Options = variables::parse(1);
    start::run(&options)
}

fn fenced() -> ExitCode {
    serve("fenced", fence::shell::serve(fence::shell::Options::default()))
}

fn rgmanager() -> ExitCode {
    serve("rgmanager", services::shell::serve())
}

fn serve(name: &str, part: impl Future<Output = Result<(), Box<dyn Error>>>) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.map_err(Into::into).and_then(|runtime| runtime.block_on(part)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("{name}: {why}");
            ExitCode::FAILURE
        }
    }
}
