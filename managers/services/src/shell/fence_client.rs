//! Client of `fenced` on this node: follows the fence domain, and requests fencing.

use std::path::{Path, PathBuf};
use std::thread;

use fence::shell::control::{Answer, Asker, ControlRequest, View};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

/// Subscribes to the fence domain in a thread of its own, which reconnects whenever `fenced`
/// restarts.
pub(super) fn follow(run_dir: PathBuf) -> std::io::Result<watch::Receiver<View>> {
    let (publisher, views) = watch::channel(View::default());
    let listen = move || {
        while let Ok(mut fenced) = Asker::open_until(&run_dir, None) {
            let mut answer = fenced.ask(&ControlRequest::Follow);
            while let Ok(Answer::Domain(view)) = answer {
                if publisher.send(*view).is_err() {
                    return;
                }
                answer = fenced.next_answer();
            }
            if answer.is_ok() || publisher.send(View::default()).is_err() {
                // This version of `fenced` does not support subscriptions.
                return;
            }
        }
    };
    thread::Builder::new().name("fences".to_owned()).spawn(listen)?;
    Ok(views)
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

/// Fences a node with all of its methods. Returns the reason of a failure.
pub(super) async fn fence(name: String) -> Option<String> {
    let program = std::env::current_exe().ok().map(|own| own.with_file_name("fence_node"));
    let program = program.filter(|it| it.is_file()).unwrap_or_else(|| "fence_node".into());
    let arguments = vec!["-v".into(), name.into()];
    // `fence_node` has a timeout for each of its agents.
    let limit = fence::plan::MAX_ROUND;
    let call = agents::Call { arguments, limit, ..agents::Call::new(program) };
    let outcome = agents::run(&call).await;
    (!outcome.is_success()).then(|| {
        let text = outcome.full_output();
        if let Some(line) = text.lines().find(|line| line.contains(fence::domain::STILL_MEMBER)) {
            return line.to_owned();
        }
        let reasons: Vec<&str> = text
            .lines()
            .filter_map(|line| line.strip_prefix(fence::tools::node::AGENT_OUTPUT))
            .collect();
        if reasons.is_empty() { outcome.reason() } else { reasons.join("; ") }
    })
}
