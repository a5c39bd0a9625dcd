//! Captures the log for tests.

use std::sync::Arc;

use tracing::subscriber::{NoSubscriber, with_default};
use tracing::{Dispatch, Level};

/// Returns the warnings and errors that `work` logs on this thread.
pub(crate) fn warnings(work: impl FnOnce()) -> String {
    // With a single subscriber, `tracing` disables a line that another thread reaches first.
    let _second = Dispatch::new(NoSubscriber::new());
    let file = tempfile::NamedTempFile::new().unwrap();
    let log = tracing_subscriber::fmt().with_max_level(Level::WARN);
    with_default(log.with_writer(Arc::new(file.reopen().unwrap())).finish(), work);
    std::fs::read_to_string(file).unwrap()
}
