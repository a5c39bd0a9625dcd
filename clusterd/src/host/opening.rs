//! Opens a file or a port that another node may be about to release.
//!
//! A node that was dropped, or whose start was cancelled, closes them in the background. The
//! previous process of a program that restarts may also still be exiting.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::Error;

/// Time after which a file or port that is in use is an error.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

const RETRY_DELAY: Duration = Duration::from_millis(20);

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
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match attempt().await {
            Ok(opened) => return Ok(opened),
            Err(Unopened::InUse(_)) if Instant::now() < deadline => {}
            Err(Unopened::InUse(why) | Unopened::Failed(why)) => return Err(why),
        }
        sleep(RETRY_DELAY).await;
    }
}
