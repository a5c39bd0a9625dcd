//! Repeats changes of the configuration that collide with another one, or with a change of the
//! membership.

use std::time::Duration;

use client::proto::Reason;
use client::{Error, Reloaded};

const RETRIES: u32 = 10;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// End of the refusal of a change that a change of the membership has interrupted. Daemons of all
/// releases give it the same reason as permanent refusals.
const INTERRUPTED: &str = "nothing was changed: try again";

/// Repeats a change while it is refused for a transient reason. A change that is refused in this
/// way has no effect on any node.
pub(crate) fn retry(
    mut change: impl FnMut() -> Result<Reloaded, Error>,
) -> Result<Reloaded, Error> {
    for _ in 0..RETRIES {
        match change() {
            Err(why) if is_transient(&why) => std::thread::park_timeout(RETRY_DELAY),
            done => return done,
        }
    }
    change()
}

fn is_transient(error: &Error) -> bool {
    let Error::Refused { reason, text } = error else { return false };
    *reason == Reason::TryAgain || *reason == Reason::NotReloaded && text.ends_with(INTERRUPTED)
}
