//! The connection of a manager to `cluster-witness vote`.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use runtime::control::Question;
use runtime::witness::{Reply, Request, WitnessView};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Delay before a connection or a request is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Time for a reply. That to [`Request::AcceptLoss`] waits for the witness.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// Follows the view, and sends requests. It does nothing while the cluster has no witness.
#[derive(Debug)]
pub(crate) struct Link {
    views: watch::Receiver<WitnessView>,
    requests: watch::Sender<Vec<Request>>,
    tasks: JoinSet<()>,
}

impl Default for Link {
    fn default() -> Self {
        let (views, requests) =
            (watch::channel(WitnessView::default()).1, watch::Sender::default());
        Self { views, requests, tasks: JoinSet::new() }
    }
}

impl Link {
    /// Sets whether the configuration has a witness.
    pub(crate) fn configure(&mut self, run_dir: &Path, has_witness: bool) {
        if !has_witness {
            *self = Self::default();
        } else if self.tasks.is_empty() {
            let (path, views) = (run_dir.join(Request::SOCKET), watch::Sender::default());
            self.views = views.subscribe();
            self.tasks.spawn(follow(path.clone(), views));
            self.tasks.spawn(send(path, self.requests.subscribe()));
        }
    }

    /// The last view; `None` without a witness. It is empty while the program does not run.
    pub(crate) fn view(&self) -> Option<WitnessView> {
        (!self.tasks.is_empty()).then(|| self.views.borrow().clone())
    }

    /// Waits for the next view.
    pub(crate) async fn changed(&mut self) {
        if self.views.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Replaces the requests. They are repeated until they are replaced.
    pub(crate) fn request(&self, requests: Vec<Request>) {
        if *self.requests.borrow() != requests {
            self.requests.send_replace(requests);
        }
    }
}

async fn ask(path: &Path, request: &Request) -> io::Result<Lines<BufReader<UnixStream>>> {
    let mut stream = UnixStream::connect(path).await?;
    stream.write_all((serde_json::to_string(request)? + "\n").as_bytes()).await?;
    Ok(BufReader::new(stream).lines())
}

async fn follow(path: PathBuf, views: watch::Sender<WitnessView>) {
    loop {
        if let Ok(mut replies) = ask(&path, &Request::Follow).await {
            while let Ok(Some(line)) = replies.next_line().await
                && let Ok(Reply::View(view)) = serde_json::from_str(&line)
            {
                views.send_replace(view);
            }
            // The claims have ended with the program.
            views.send_replace(WitnessView::default());
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn send(path: PathBuf, mut requests: watch::Receiver<Vec<Request>>) {
    loop {
        let all = requests.borrow_and_update().clone();
        for request in &all {
            // An earlier request may have taken long. Only the view shows a result.
            if requests.borrow().contains(request) {
                let reply = async { ask(&path, request).await?.next_line().await };
                let _ = timeout(REPLY_TIMEOUT, reply).await;
            }
        }
        tokio::select! {
            Ok(()) = requests.changed() => {}
            () = sleep(RETRY_DELAY), if !all.is_empty() => {}
            else => return,
        }
    }
}
