//! Entry point of `dlm_fenced`, which `dlm_controld` calls for each lost node. See
//! [`fence::tools::dlm`].

use std::path::Path;
use std::process::ExitCode;

use fence::tools::{HostPaths, dlm};
use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    // `dlm_controld` passes no arguments.
    if arguments.is_empty() && !end_with_caller() {
        eprintln!("dlm_fenced: the calling process has ended");
        return ExitCode::FAILURE;
    }
    ExitCode::from(dlm::run(arguments, &HostPaths::of_process()).await)
}

/// Lets the kernel kill this process when its parent ends. Returns false if that has happened.
///
/// `dlm_controld` leaves its agents behind when it stops. An orphan would prevent the next start of
/// `dlm.service`, and would request the fencing of its node even after a clean leave.
fn end_with_caller() -> bool {
    // The call fails only for an invalid signal.
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
    // systemd adopts orphans. In a container, the first process can be the caller.
    getppid() != Some(Pid::INIT) || !Path::new("/run/systemd/system").exists()
}
