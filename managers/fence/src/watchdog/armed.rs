//! Asks the local `fenced` whether the watchdog of a node runs as configured, and how long a
//! failover takes with it.

use std::io;
use std::path::Path;
use std::time::Duration;

use super::Settings;
use super::control::{Answer, Asker, ControlRequest};
use crate::plan::Plan;

/// Why a watchdog does not fence its node.
#[derive(Debug, thiserror::Error)]
pub enum NotArmed {
    #[error("the node has no watchdog in the configuration")]
    Unconfigured,
    #[error("fenced does not answer: {0}")]
    NoReply(#[from] io::Error),
    #[error("{0}")]
    Refused(String),
    #[error(
        "its driver has shortened the timeout from {} s to {} s, so the loss of another node could \
         reset it",
        wanted.as_secs(),
        actual.as_secs()
    )]
    Shortened { wanted: Duration, actual: Duration },
}

/// Time from the failure of a node until its watchdog proves that it has stopped. `conf` is the
/// configuration in use.
///
/// # Errors
/// The watchdog does not run, or not yet with these settings.
pub fn failover_time(run_dir: &Path, conf: &[u8], node: &str) -> Result<Duration, NotArmed> {
    let plan = Plan::read(&confdb::load::xml::load("cluster.conf", conf).tree);
    let id = plan.nodes.iter().find(|it| it.name == node).map(|it| it.id);
    let settings = id.and_then(|id| Settings::read(&plan, conf, id)?.device);
    let wanted = settings.ok_or(NotArmed::Unconfigured)?.timeout;
    match Asker::open(run_dir)?.ask(&ControlRequest::Times { node: node.to_owned() })? {
        Answer::Times { timeout, failover } if timeout >= wanted => Ok(failover),
        Answer::Times { timeout, .. } => Err(NotArmed::Shortened { wanted, actual: timeout }),
        Answer::Done(why) | Answer::Refused(why) => Err(NotArmed::Refused(why)),
    }
}
