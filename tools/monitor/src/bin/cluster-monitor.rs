//! `cluster-monitor`: see [`monitor`]. Runs in the foreground, as systemd expects.

use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use fence::tools::HostPaths;
use monitor::action_service::{ActionService, ActionSocket};
use monitor::hooks::Hooks;
use monitor::http_server::Server;
use monitor::options::{Options, Task};
use monitor::watcher::{self, Watcher};
use monitor::{alerts, clusters, password};
use runtime::event_loop;
use tokio::net::TcpListener;
use tracing::info;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let mut options = Options::parse();
    let ended = match options.task.take() {
        None => run(options).await,
        Some(Task::Actions { file }) => run_actions(file).await,
        Some(Task::Alerts) => run_alerts(options.hook_limit).await,
        Some(Task::Password { file }) => password::set(&file).map_err(Box::from).map(|()| {
            println!("{} is written. To enable actions:\n{ENABLE}", file.display());
        }),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("cluster-monitor: {why}");
            ExitCode::FAILURE
        }
    }
}

/// Enables the log-in on the page.
const ENABLE: &str = "systemctl enable --now cluster-actions";

async fn run(options: Options) -> Result<(), Box<dyn Error>> {
    let options = options.complete(|name| std::env::var(name).ok())?;
    runtime::log::start("monitor", None)?;
    let (watcher, requests) = Watcher::new(Hooks::start(options.hook, options.hook_limit));
    let HostPaths { run_dir, socket, .. } = HostPaths::of_process();
    let server = Server::new(Arc::clone(&watcher), run_dir.clone());
    for address in options.listen {
        let failed = |why| format!("cannot listen on {address}: {why}");
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let at = listener.local_addr().map_err(failed)?;
        let who = if at.ip().is_loopback() { "" } else { ", for everybody who can connect" };
        info!(target: "monitor", "serving the status page at http://{at}/{who}");
        tokio::spawn(Arc::clone(&server).serve(listener));
    }
    for (place, monitors) in options.cluster.into_iter().enumerate() {
        tokio::spawn(clusters::follow(Arc::clone(&watcher), place, monitors));
    }
    tokio::spawn(watcher::fenced(Arc::clone(&watcher), run_dir.clone()));
    tokio::spawn(watcher::rgmanager(Arc::clone(&watcher), run_dir.clone()));
    tokio::spawn(watcher::files(Arc::clone(&watcher), run_dir));
    until_signal(watcher::daemon(watcher, socket, requests)).await
}

/// `cluster-monitor actions`.
async fn run_actions(password_file: PathBuf) -> Result<(), Box<dyn Error>> {
    runtime::log::start("monitor", None)?;
    let service = ActionService::new(password_file, PathBuf::new())?;
    let run_dir = HostPaths::of_process().run_dir;
    let socket = ActionSocket::bind(&run_dir).await;
    let socket = socket.map_err(|why| format!("{}: {why}", run_dir.display()))?;
    info!(target: "monitor", "operators can log in on the status page");
    until_signal(socket.serve(service)).await
}

/// `cluster-monitor alerts`.
async fn run_alerts(hook_limit: Duration) -> Result<(), Box<dyn Error>> {
    runtime::log::start("monitor", None)?;
    let (watcher, requests) = Watcher::new(Hooks::start(Vec::new(), hook_limit));
    let HostPaths { run_dir, socket, .. } = HostPaths::of_process();
    until_signal(alerts::run(watcher, requests, socket, run_dir)).await
}

/// Reports to systemd that the program is ready, and runs it until a signal ends it.
async fn until_signal(work: impl Future<Output = ()>) -> Result<(), Box<dyn Error>> {
    let mut stop =
        event_loop::signals(&event_loop::STOP).map_err(|why| format!("signals: {why}"))?;
    event_loop::notify_ready();
    tokio::select! {
        () = work => Err("stopped unexpectedly".into()),
        _ = stop.recv() => Ok(()),
    }
}
