//! Client of `fenced` on this node: follows the fence domain, and requests fencing.

use std::io::ErrorKind::{TimedOut, WouldBlock};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{io, thread};

use fence::FenceOutcome;
use fence::domain::STILL_MEMBER;
use fence::shell::control::{Answer, Asker, ControlRequest, View};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use crate::node_agent::fencing::set_fenced_in_vain;
use crate::node_agent::{Input, NodeAgent};

/// Interval between two requests to `fenced`, and their timeout. Together they must be shorter than
/// the time after which a member without a manager counts as idle.
const PING_INTERVAL: Duration = Duration::from_secs(2);

/// Number of replies after which `fenced` responds again. By the second one, its subscription has
/// delivered the current view.
const PINGS_TO_RECOVER: u32 = 2;

/// Bytes that are kept of the output of `fence_node`, which contains that of all its agents.
const MAX_OUTPUT: usize = 32 << 20;

/// A failed fencing.
pub(super) struct Failure {
    reason: String,
    /// The devices reported success, but do not control the node.
    in_vain: bool,
}

/// The last view of `fenced`. It proves nothing while `fenced` hangs, because it may be outdated.
struct Publisher {
    views: watch::Sender<View>,
    is_acting: bool,
    hangs: bool,
}

impl Publisher {
    /// Applies a change. Returns `false` if the manager has ended.
    fn update(this: &Mutex<Self>, view: Option<View>, hangs: Option<bool>) -> bool {
        let mut this = this.lock().unwrap_or_else(PoisonError::into_inner);
        this.is_acting = view.as_ref().map_or(this.is_acting, |view| view.acting);
        this.hangs = hangs.unwrap_or(this.hangs);
        let acting = this.is_acting && !this.hangs;
        this.views.send_if_modified(|shown| {
            let is_new = view.map(|view| *shown = view).is_some();
            std::mem::replace(&mut shown.acting, acting) != acting || is_new
        });
        !this.views.is_closed()
    }
}

/// Subscribes to the fence domain in a thread of its own, which reconnects whenever `fenced`
/// restarts.
pub(super) fn follow(run_dir: PathBuf) -> io::Result<watch::Receiver<View>> {
    let (views, receiver) = watch::channel(View::default());
    let publisher = Arc::new(Mutex::new(Publisher { views, is_acting: false, hangs: false }));
    let (dir, shared) = (run_dir.clone(), Arc::clone(&publisher));
    let (subscription, end) = mpsc::channel();
    let check = move || ping(&dir, &shared, &end);
    thread::Builder::new().name("fenced ping".to_owned()).spawn(check)?;
    let listen = move || {
        let _subscription = subscription;
        while let Ok(mut fenced) = Asker::open_until(&run_dir, None) {
            let mut answer = fenced.ask(&ControlRequest::Follow);
            while let Ok(Answer::Domain(view)) = answer {
                if !Publisher::update(&publisher, Some(*view), None) {
                    return;
                }
                answer = fenced.next_answer();
            }
            if answer.is_ok() || !Publisher::update(&publisher, Some(View::default()), None) {
                // This version of `fenced` does not support subscriptions.
                return;
            }
        }
    };
    thread::Builder::new().name("fences".to_owned()).spawn(listen)?;
    Ok(receiver)
}

/// Finds out whether `fenced` hangs, until the manager has ended or `end` is closed.
fn ping(run_dir: &Path, publisher: &Mutex<Publisher>, end: &mpsc::Receiver<()>) {
    let mut replies = PINGS_TO_RECOVER;
    while Publisher::update(publisher, None, Some(replies < PINGS_TO_RECOVER))
        && end.recv_timeout(PING_INTERVAL) == Err(RecvTimeoutError::Timeout)
    {
        let reply = Asker::open(run_dir).and_then(|mut fenced| {
            fenced.set_reply_timeout(Some(PING_INTERVAL))?;
            fenced.ask(&ControlRequest::Domain)
        });
        // After other errors `fenced` has ended, which the subscription notices itself.
        let is_late = |why: io::Error| matches!(why.kind(), WouldBlock | TimedOut);
        replies = if reply.is_err_and(is_late) { 0 } else { replies.saturating_add(1) };
    }
}

/// Reports the weight of this node: the number of its services, which fencing should preserve.
pub(super) fn weigh(run_dir: &Path, weight: u32) {
    let run_dir = run_dir.to_owned();
    // The caller repeats the report until `fenced` has the value.
    drop(spawn_blocking(move || Asker::open(&run_dir)?.ask(&ControlRequest::Weigh { weight })));
}

/// Reports that services may run here, before the first one starts. Returns whether `fenced` runs.
pub(super) async fn announce(run_dir: &Path) -> bool {
    let run_dir = run_dir.to_owned();
    // Without `fenced` the report fails. A later `fenced` reads the marker file when it starts.
    let ask = move || Asker::open(&run_dir)?.look(&ControlRequest::Weigh { weight: 1 });
    spawn_blocking(ask).await.is_ok_and(|answer| answer.is_ok())
}

/// Requests that the fence domain guards a node which has not joined it.
pub(super) fn guard(run_dir: &Path, node: u32, boot: String) {
    let run_dir = run_dir.to_owned();
    // The caller repeats the request until the domain guards the node.
    drop(spawn_blocking(move || {
        Asker::open(&run_dir)?.look(&ControlRequest::Guard { node, boot })
    }));
}

/// Fences a node with all of its methods.
pub(super) async fn fence(name: String) -> Option<Failure> {
    let program = std::env::current_exe().ok().map(|own| own.with_file_name("fence_node"));
    let program = program.filter(|it| it.is_file()).unwrap_or_else(|| "fence_node".into());
    let arguments = ["-v", "--json", "--", &name].map(Into::into).to_vec();
    // `fence_node` has a timeout for each of its agents.
    let limit = fence::plan::MAX_ROUND;
    let call = agents::Call { arguments, limit, keep: MAX_OUTPUT, ..agents::Call::new(program) };
    let mut outcome = agents::run(&call).await;
    if outcome.is_success() {
        return None;
    }
    let json = std::mem::replace(&mut outcome.stdout, agents::Output::new(0)).text();
    if FenceOutcome::of_failure(&json) == FenceOutcome::StillMember {
        let reason = format!("fence {name} success, but {name} {STILL_MEMBER}");
        return Some(Failure { reason, in_vain: true });
    }
    let text = outcome.full_output();
    let reasons = text.lines().filter_map(|it| it.strip_prefix(fence::tools::node::AGENT_OUTPUT));
    let reasons: Vec<&str> = reasons.collect();
    let reason = if reasons.is_empty() { outcome.reason() } else { reasons.join("; ") };
    Some(Failure { reason, in_vain: false })
}

/// The input for the node agent after [`fence()`].
pub(super) fn ended(agent: &mut NodeAgent, node: u32, failure: Option<Failure>) -> Input {
    set_fenced_in_vain(agent, node, failure.as_ref().is_some_and(|it| it.in_vain));
    Input::Fenced { node, failure: failure.map(|it| it.reason) }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use fence::shell::control::SOCKET;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    #[ignore = "slow"]
    async fn the_view_of_a_fenced_that_hangs_proves_nothing() {
        let dir = tempfile::tempdir().unwrap();
        // The kernel accepts connections to a stopped process.
        let stopped = UnixListener::bind(dir.path().join(SOCKET)).unwrap();
        let (views, mut shown) = watch::channel(View { acting: true, ..View::default() });
        let publisher = Mutex::new(Publisher { views, is_acting: true, hangs: false });
        let (_subscription, end) = mpsc::channel();
        thread::spawn(move || ping(dir.path(), &publisher, &end));
        let limit = Duration::from_secs(60);
        timeout(limit, shown.wait_for(|view| !view.acting)).await.unwrap().unwrap();
        drop(stopped);
        timeout(limit, shown.wait_for(|view| view.acting)).await.unwrap().unwrap();
    }
}
