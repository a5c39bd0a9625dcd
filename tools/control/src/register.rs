//! Reads the register for tools.

use std::thread::park_timeout;
use std::time::{Duration, Instant};

use client::register::{Standing, View, Why};
use client::{Connection, Error};

/// A round that takes longer is reported.
const ROUND_TIMEOUT: Duration = Duration::from_millis(1500);

/// `Connection::next_register` may block for longer than the monitor waits for a reply.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// No key begins with this.
pub(crate) const NO_ENTRIES: &str = "/";

/// Why the register waits; `None` if it is current.
#[must_use]
pub const fn reason(view: &View) -> Option<Why> {
    match view.standing {
        Standing::Current => None,
        Standing::Waiting { why, .. } => Some(why),
    }
}

/// The view with the keys that begin with `prefix`, after a short wait for the end of a round.
/// `None` if the daemon has no register.
///
/// # Errors
/// The daemon does not reply.
pub fn read(daemon: &mut Connection, prefix: &str) -> Result<Option<View>, Error> {
    let end = Instant::now() + ROUND_TIMEOUT;
    loop {
        let view = match daemon.register(prefix) {
            Ok(view) => view,
            // The daemon is older than this program, or waits for its network.
            Err(Error::Refused { .. }) => return Ok(None),
            Err(why) => return Err(why),
        };
        let is_brief = reason(&view) == Some(Why::Forming) && Instant::now() < end;
        if !is_brief || !daemon.status()?.synchronized {
            return Ok(Some(view));
        }
        park_timeout(POLL_INTERVAL);
    }
}
