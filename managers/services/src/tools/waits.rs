//! The waits of `clusvcadm` before and after a request.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use fence::tools::HostPaths;

use crate::forecast::jobs;
use crate::machine::Job;
use crate::shell::control::{Answer, Asker, ControlRequest, ServiceView};

/// Time limit of each wait.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Waits until each primary could fail over. Returns `false` after a timeout.
pub(super) fn await_secondaries(paths: &HostPaths, err: &mut dyn Write) -> io::Result<bool> {
    let mut awaited = None;
    let view = follow(paths, |view| {
        awaited = view.services.unsettled().into_iter().next();
        Ok(awaited.is_none())
    })?;
    if let Some(awaited) = awaited {
        writeln!(err, "clusvcadm: no instance restarts while {awaited} is not ready")?;
    }
    Ok(view.is_some())
}

/// Waits for a current state in which no node probes these services. `None` after a timeout.
pub(super) fn await_probes(
    names: &[String],
    paths: &HostPaths,
    err: &mut dyn Write,
) -> io::Result<Option<ServiceView>> {
    let mut shown = String::new();
    follow(paths, |view| {
        let mut jobs = jobs(&view.services).into_iter();
        let reason = match jobs.find(|(_, name, job, _)| *job == Job::Look && names.contains(name))
        {
            _ if !view.acting => "rgmanager does not act here".to_owned(),
            Some((id, name, ..)) => format!("{} probes {name}", view.services.policies().name(id)),
            None => return Ok(true),
        };
        if reason != shown {
            writeln!(err, "\nclusvcadm: waiting for a proof of the stop: {reason}")?;
            shown = reason;
        }
        Ok(false)
    })
}

/// The first state that `is_ready`. `None` after a timeout, or if `rgmanager` ends.
fn follow(
    paths: &HostPaths,
    mut is_ready: impl FnMut(&ServiceView) -> io::Result<bool>,
) -> io::Result<Option<ServiceView>> {
    let (mut manager, start) = (Asker::open(&paths.run_dir)?, Instant::now());
    // Most commands need no subscription.
    if let Answer::Services(view) = manager.look(&ControlRequest::Services)?
        && is_ready(&view)?
    {
        return Ok(Some(*view));
    }
    let mut answer = manager.look(&ControlRequest::Follow);
    while let Ok(Answer::Services(view)) = answer {
        if is_ready(&view)? {
            return Ok(Some(*view));
        }
        let Some(left) = TIMEOUT.checked_sub(start.elapsed()) else { break };
        manager.set_reply_timeout(Some(left))?;
        answer = manager.next_answer();
    }
    Ok(None)
}
