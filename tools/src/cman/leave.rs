//! `cman_tool leave`: leaves the cluster and stops the daemon.
//!
//! The command returns after the other members have confirmed the departure. If the daemon refuses
//! because a client needs it, `-w` retries until it leaves.

use std::io::Write;
use std::time::{Duration, Instant};

use client::proto::Reason;
use client::{Connection, Error};
use serde_json::json;

use super::failure::Failure;
use super::options::Options;
use super::print_json;

/// How long a daemon that has left the cluster may take to exit. After that the command succeeds
/// anyway.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between attempts with `-w`.
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(super) fn run(
    options: &Options,
    mut daemon: Connection,
    deadline: Option<Instant>,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    if options.wait {
        daemon.watch(true)?;
    }
    loop {
        match request_leave(options, &mut daemon, deadline) {
            Ok(()) => break,
            Err(Error::TimedOut) if deadline.is_some() => return Err(Failure::TimedOut),
            // Another command has stopped the daemon.
            Err(Error::Lost) if options.wait => break,
            Err(Error::Refused {
                reason: Reason::Busy | Reason::Leaving | Reason::Already,
                ..
            }) if options.wait => {
                if wait_to_retry(&mut daemon, deadline)? {
                    break;
                }
            }
            Err(error) => return Err(refused(error)),
        }
    }
    let exited = if options.wait {
        wait_for_exit(&mut daemon, deadline)?
    } else {
        // The node has left, so a slow exit of the daemon is no failure.
        wait_for_exit(&mut daemon, Some(Instant::now() + EXIT_TIMEOUT))?;
        true
    };
    if !exited {
        return Err(Failure::TimedOut);
    }
    if options.json {
        print_json(out, &json!({ "left": true }))?;
    }
    Ok(())
}

fn request_leave(
    options: &Options,
    daemon: &mut Connection,
    deadline: Option<Instant>,
) -> Result<(), Error> {
    daemon.set_reply_timeout(deadline.map(|at| at.saturating_duration_since(Instant::now())));
    daemon.leave(options.remove, options.force)
}

/// Waits before the next attempt. Returns true if the daemon has exited.
fn wait_to_retry(daemon: &mut Connection, deadline: Option<Instant>) -> Result<bool, Failure> {
    let retry = Instant::now() + RETRY_DELAY;
    match daemon.notice(Some(deadline.map_or(retry, |at| at.min(retry)))) {
        Err(Error::Lost) => Ok(true),
        Err(error) => Err(error.into()),
        Ok(_) if deadline.is_some_and(|at| Instant::now() >= at) => Err(Failure::TimedOut),
        Ok(_) => Ok(false),
    }
}

/// Waits until the daemon closes the connection. Returns false if it does not before the deadline.
fn wait_for_exit(daemon: &mut Connection, deadline: Option<Instant>) -> Result<bool, Failure> {
    loop {
        match daemon.notice(deadline) {
            Ok(Some(_)) => {}
            Ok(None) => return Ok(false),
            Err(Error::Lost) => return Ok(true),
            Err(error) => return Err(error.into()),
        }
    }
}

fn refused(error: Error) -> Failure {
    let text = if let Error::Refused { reason: Reason::Busy, .. } = error {
        "Device or resource busy"
    } else if let Error::Refused { reason: Reason::Leaving | Reason::Already, .. } = error {
        "Operation already in progress"
    } else {
        return error.into();
    };
    Failure::Message(format!("Error leaving cluster: {text}"))
}
