//! Repeats changes of the configuration that collide with another one, or with a change of the
//! membership.

use std::time::Duration;

use client::proto::Reason;
use client::{Error, Reloaded};

const RETRIES: u32 = 10;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Repeats a change while it is refused for a transient reason. Such a refusal has no effect on
/// any node.
pub(crate) fn retry(
    mut change: impl FnMut() -> Result<Reloaded, Error>,
) -> Result<Reloaded, Error> {
    for _ in 0..RETRIES {
        match change() {
            Err(Error::Refused { reason: Reason::TryAgain, .. }) => {
                std::thread::park_timeout(RETRY_DELAY);
            }
            done => return done,
        }
    }
    change()
}
