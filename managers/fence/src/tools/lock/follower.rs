//! Thread that follows the state of a request. It connects again after a restart of `fenced`.

use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::locks::control::{Answer, Asker, ControlRequest, State};
use crate::locks::table::Request;

/// Delay before the next attempt to connect. A daemon that ends may still accept connections.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Report of the thread.
pub(super) enum News {
    State(State),
    Refused(String),
    /// `fenced` has ended or hangs.
    Disconnected,
}

/// Handle of the thread, which ends when it is dropped, or with the process.
pub(super) struct Follower {
    news: UnboundedReceiver<News>,
    _alive: Sender<()>,
}

impl Follower {
    pub(super) fn start(connected: Asker, run_dir: PathBuf, request: Request) -> Self {
        let (to, news) = unbounded_channel();
        let (alive, ended) = channel();
        std::thread::spawn(move || follow(connected, &run_dir, &request, &to, &ended));
        Self { news, _alive: alive }
    }

    pub(super) async fn next(&mut self) -> News {
        match self.news.recv().await {
            Some(news) => news,
            // After a refusal.
            None => std::future::pending().await,
        }
    }
}

fn follow(
    connected: Asker,
    run_dir: &std::path::Path,
    request: &Request,
    to: &UnboundedSender<News>,
    ended: &Receiver<()>,
) {
    let mut connected = Some(connected);
    loop {
        if let Some(mut fenced) = connected.take() {
            let mut answer = fenced.ask(&ControlRequest::Lock(request.clone()));
            while let Ok(Answer::State(state)) = answer {
                if to.send(News::State(state)).is_err() {
                    return;
                }
                answer = fenced.next_answer();
            }
            if let Ok(Answer::Refused(why)) = answer {
                let _ = to.send(News::Refused(why));
                return;
            }
        }
        if to.send(News::Disconnected).is_err() {
            return;
        }
        // The timeout is the delay: nothing is ever sent.
        if ended.recv_timeout(RETRY_DELAY) == Err(std::sync::mpsc::RecvTimeoutError::Disconnected) {
            return;
        }
        connected = Asker::open_until(run_dir, None).ok();
    }
}
