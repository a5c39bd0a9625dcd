//! Blocking requests to `cluster-witness vote` on this node. Every request has a timeout.

use std::path::Path;
use std::time::Duration;

use common::internal::witness::{Reply, Request, View};

use crate::managers::wrong_reply;
use crate::{Managers, Unknown};

/// The view of the program whose socket is in `run_dir`. The timeout is 5 s.
///
/// # Errors
/// The program does not reply.
pub fn witness(run_dir: &Path) -> Result<View, Unknown> {
    status(&Managers::in_dir(run_dir))
}

/// Sends a request, and returns the view in its reply.
///
/// # Errors
/// The program refuses, or does not reply within `timeout`.
pub fn ask_witness(run_dir: &Path, request: &Request, timeout: Duration) -> Result<View, Unknown> {
    ask(&Managers::in_dir(run_dir).with_timeout(timeout), request)
}

pub(crate) fn status(managers: &Managers) -> Result<View, Unknown> {
    ask(managers, &Request::Status)
}

fn ask(managers: &Managers, request: &Request) -> Result<View, Unknown> {
    match managers.send(request, managers.query_timeout)? {
        Reply::View(view) => Ok(view),
        Reply::Refused(why) => Err(Unknown::Refused(why)),
        Reply::Follow(_) => Err(wrong_reply()),
    }
}
