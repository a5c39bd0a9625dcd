//! `cman_tool wait`: waits until this node is a member, or with `-q` until the cluster is quorate.
//!
//! The daemon sends a notice on every change, so nothing is polled, and `-t` is exact. `-n` is
//! accepted and ignored, as in CMAN.

use std::io::Write;
use std::time::Instant;

use client::{Connection, Error, NodeState, Status};
use serde_json::json;

use super::failure::Failure;
use super::options::Options;
use super::{Context, NAME, print_json};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum WaitFor {
    /// This node is a member.
    Membership,
    /// This node is a member of a quorate cluster.
    Quorum,
}

pub(super) fn run(
    options: &Options,
    context: &Context,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    // Without `-q`, CMAN only waits for the connection to the daemon.
    let quorate = if options.quorate {
        until(context, WaitFor::Quorum, context.deadline)?.quorum.quorate
    } else {
        reconnecting(context, context.deadline, Connection::status)?.quorum.quorate
    };
    if options.json {
        print_json(out, &json!({ "quorate": quorate }))?;
    }
    Ok(())
}

/// Waits until the condition holds. Returns the status at that time.
pub(super) fn until(
    context: &Context,
    what: WaitFor,
    deadline: Option<Instant>,
) -> Result<Status, Failure> {
    reconnecting(context, deadline, |daemon| watch(daemon, what, deadline))?
        .ok_or(Failure::TimedOut)
}

/// Repeats `call` on a new connection while the daemon closes them. A daemon does so when it begins
/// to start or starts again, at any point of a connection, but it keeps its socket open.
fn reconnecting<T>(
    context: &Context,
    deadline: Option<Instant>,
    call: impl Fn(&mut Connection) -> Result<T, Error>,
) -> Result<T, Failure> {
    let mut lost = false;
    loop {
        match Connection::open(&context.socket, NAME).and_then(|mut daemon| call(&mut daemon)) {
            Err(Error::Lost) if deadline.is_some_and(|at| Instant::now() >= at) => {
                return Err(Failure::TimedOut);
            }
            Err(Error::Lost) => lost = true,
            Err(Error::NotRunning(_)) if lost => return Err(Error::Lost.into()),
            result => return Ok(result?),
        }
    }
}

/// Waits on one connection until the condition holds; `None` after the deadline.
fn watch(
    daemon: &mut Connection,
    what: WaitFor,
    deadline: Option<Instant>,
) -> Result<Option<Status>, Error> {
    daemon.watch(true)?;
    loop {
        let status = daemon.status()?;
        let member = status.me.state == NodeState::Member;
        let enough = match what {
            WaitFor::Membership => member,
            WaitFor::Quorum => member && status.quorum.quorate,
        };
        if enough {
            return Ok(Some(status));
        }
        if daemon.change(deadline)?.is_none() {
            return Ok(None);
        }
    }
}
