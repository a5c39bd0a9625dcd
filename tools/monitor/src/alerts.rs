//! `cluster-monitor alerts`: sends each event to the programs and web addresses that `cluster alert
//! add` has put into `cluster.conf`.
//!
//! This is a process of its own, without a web page. It runs as root, because only root may read
//! the configuration, and runs each program as the user that the configuration names.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use client::tasks::Daemon;
use client::{Connection, Error};
use confdb::cluster::alerts::{self, Alert};
use confdb::load::xml;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::hooks::Hook;
use crate::watcher::{self, RefreshRequests, Watcher};

/// Delay before the next connection attempt.
const RETRY_DELAY: Duration = Duration::from_secs(1);

const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends events until the process ends. `run_dir` is the directory of the managers' sockets.
pub async fn run(
    watcher: Arc<Watcher>,
    requests: RefreshRequests,
    socket: PathBuf,
    run_dir: PathBuf,
) {
    let (loaded, is_loaded) = oneshot::channel();
    tokio::spawn(follow(Arc::clone(&watcher), socket.clone(), loaded));
    // Without the receivers, the first events would be lost.
    let _ = is_loaded.await;
    tokio::spawn(watcher::fenced(Arc::clone(&watcher), run_dir.clone()));
    tokio::spawn(watcher::rgmanager(Arc::clone(&watcher), run_dir));
    watcher::daemon(watcher, socket, requests).await;
}

/// Updates the receivers after each change of the configuration. While the cluster daemon does not
/// reply, they stay, so that they receive that event too.
async fn follow(watcher: Arc<Watcher>, socket: PathBuf, loaded: oneshot::Sender<()>) {
    let mut loaded = Some(loaded);
    loop {
        if let Err(why @ Error::Refused { .. }) = connect(&watcher, &socket, &mut loaded).await {
            warn!("cannot read the alerts: {why}");
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn connect(
    watcher: &Watcher,
    socket: &Path,
    loaded: &mut Option<oneshot::Sender<()>>,
) -> Result<(), Error> {
    let daemon = Daemon::open(socket, "cluster-alerts").await?;
    daemon
        .ask(|asks| {
            asks.set_reply_timeout(Some(REPLY_TIMEOUT));
            asks.watch(true)
        })
        .await?;
    let mut version = None;
    loop {
        let running = daemon.ask(Connection::running).await?;
        if version.replace(running.version) != Some(running.version) {
            let hooks = hooks(&running.text);
            info!("sending events to {} programs and web addresses", hooks.len());
            watcher.hooks().replace(hooks);
        }
        if let Some(loaded) = loaded.take() {
            // The receiver waits for this.
            let _ = loaded.send(());
        }
        daemon.change().await?;
    }
}

/// The receivers in a configuration. Invalid web addresses are logged.
fn hooks(text: &[u8]) -> Vec<Hook> {
    let hook = |alert| match alert {
        Alert::Program { path, user } => {
            Some(Hook::Program { path: path.into(), user: Some(user) })
        }
        Alert::Web(url) => match url.parse() {
            Ok(hook) => Some(hook),
            Err(why) => {
                warn!("an alert in cluster.conf is invalid: {why}");
                None
            }
        },
    };
    alerts::read(&xml::load("cluster.conf", text).tree).into_iter().filter_map(hook).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_run_as_their_users() {
        let text = b"<cluster><alerts><alert path=\"/a\"/><alert path=\"/b\" user=\"root\"/>\
                     <alert url=\"https://h/x\"/><alert url=\"http://[\"/></alerts></cluster>";
        let program = |path: &str, user: &str| Hook::Program {
            path: path.into(),
            user: Some(user.to_owned()),
        };
        let web = "https://h/x".parse().expect("valid");
        assert_eq!(hooks(text), [program("/a", "nobody"), program("/b", "root"), web]);
        assert_eq!(hooks(b"totem {\n}\n"), []);
    }
}
