//! Blocking requests to `cluster-witness vote` on this node. Every request has a timeout.

mod problems;

use std::path::Path;
use std::time::Duration;

use client::{Connection, Error};
use confdb::witness::MAP_KEY;
use runtime::witness::{Health, Reply, Request, WitnessView};

use crate::managers::wrong_reply;
use crate::{Managers, Unknown};

/// The witness of a cluster that has one, as this node sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Witness {
    pub view: Result<WitnessView, Unknown>,
}

impl Witness {
    /// Queries the vote program. Returns `None` if the configuration has no witness.
    ///
    /// # Errors
    /// The daemon does not reply.
    pub fn query(daemon: &mut Connection, managers: &Managers) -> Result<Option<Self>, Error> {
        Ok(daemon.map_has_any(MAP_KEY)?.then(|| Self { view: status(managers) }))
    }

    /// Updates the view with a new access to the witness. The view stays if this user may not
    /// request one.
    pub fn probe(&mut self, managers: &Managers) {
        let Ok(view) = &mut self.view else { return };
        match ask(managers, &Request::Probe) {
            Err(Unknown::Refused(_)) => {}
            // The program has just replied, so it waits for the store.
            Err(Unknown::NoReply) => {
                let why = format!("no reply within {} s", managers.query_timeout.as_secs());
                view.health = Health::Unavailable(why);
            }
            reply @ (Ok(_) | Err(Unknown::NotRunning | Unknown::Broken(_))) => self.view = reply,
        }
    }
}

/// The view of the program whose socket is in `run_dir`. The timeout is 5 s.
///
/// # Errors
/// The program does not reply.
pub fn witness(run_dir: &Path) -> Result<WitnessView, Unknown> {
    status(&Managers::in_dir(run_dir))
}

/// Sends a request, and returns the view in its reply.
///
/// # Errors
/// The program refuses, or does not reply within `timeout`.
pub fn ask_witness(
    run_dir: &Path,
    request: &Request,
    timeout: Duration,
) -> Result<WitnessView, Unknown> {
    ask(&Managers::in_dir(run_dir).with_timeout(timeout), request)
}

pub(crate) fn status(managers: &Managers) -> Result<WitnessView, Unknown> {
    ask(managers, &Request::Status)
}

fn ask(managers: &Managers, request: &Request) -> Result<WitnessView, Unknown> {
    match managers.send(request, managers.query_timeout)? {
        Reply::View(view) => Ok(view),
        Reply::Refused(why) => Err(Unknown::Refused(why)),
        Reply::Follow(_) => Err(wrong_reply()),
    }
}

#[cfg(test)]
mod tests;
