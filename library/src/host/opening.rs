//! Opens a file or a port that another node may be about to release.
//!
//! A node that was dropped, or whose start was cancelled, closes them in the background. The
//! previous process of a program that restarts may also still be exiting.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::Error;
use crate::replication::REQUEST_TIMEOUT;

/// Time after which a file or port that is in use is an error. A dropped node that is cut off needs
/// up to two timeouts to end its last lease.
const RELEASE_TIMEOUT: Duration = REQUEST_TIMEOUT.saturating_mul(3);

/// The delay between two attempts doubles from the first value to the second.
const MIN_DELAY: Duration = Duration::from_millis(20);
const MAX_DELAY: Duration = Duration::from_secs(1);

/// Why an attempt has failed.
#[derive(Debug)]
pub(super) enum Unopened {
    InUse(Error),
    Failed(Error),
}

/// Repeats an attempt while it finds something in use.
pub(super) async fn when_free<T, F>(attempt: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Unopened>>,
{
    let (deadline, mut delay) = (Instant::now() + RELEASE_TIMEOUT, MIN_DELAY);
    loop {
        match attempt().await {
            Ok(opened) => return Ok(opened),
            Err(Unopened::InUse(why)) if Instant::now() < deadline => {
                if delay == MIN_DELAY {
                    warn!("waiting for up to {RELEASE_TIMEOUT:?}: {why}");
                }
            }
            Err(Unopened::InUse(why) | Unopened::Failed(why)) => return Err(why),
        }
        sleep(delay).await;
        delay = MAX_DELAY.min(2 * delay);
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod tests {
    use super::*;

    #[test]
    fn the_wait_is_logged_once_and_ends_with_the_last_error() {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build().unwrap();
        let taken = || Error::Io("the port is taken".to_owned());
        let wait = when_free(|| async { Err::<(), _>(Unopened::InUse(taken())) });
        let log = crate::captured::warnings(|| assert_eq!(runtime.block_on(wait), Err(taken())));
        assert_eq!(log.matches("waiting for up to 15s: the port is taken").count(), 1, "{log}");
    }
}
