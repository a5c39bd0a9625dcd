//! The primary as a resource of `rgmanager`: its start, its failure and its stop.
//!
//! The keeper never restarts a primary by itself, so the recovery policy of the service applies.

use std::fs;
use std::time::Duration;

use postgresql::control::Reply;
use postgresql::key::Setting;
use postgresql::view::Status;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tracing::info;

use super::Keeper;
use super::policy::FROZEN_TIMEOUT;
use super::state::State;
use crate::error::{Result, optional};
use crate::server::Place;

/// A local commit may take this long while a partner could take over, or while none could.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
const LONG_WRITE_TIMEOUT: Duration = Duration::from_secs(300);

/// A primary with fewer free bytes is about to fail: two segments of WAL.
pub(super) const MIN_FREE: u64 = 32 << 20;

/// A second failure within this time makes the partner the better choice.
const FAILURE_WINDOW: Duration = Duration::from_secs(600);

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) enum Duty {
    /// The copy is a standby, or a stopped primary.
    #[default]
    None,
    Starting,
    Running,
    Failed(String),
    Stopping,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
enum Failure {
    #[error("the register names another primary")]
    Deposed,
    #[error("{0}")]
    Ended(String),
    #[error("the server is frozen")]
    Frozen,
    #[error("a local commit hangs")]
    Hung,
    #[error("its disk is full")]
    Full,
}

/// The requests that wait for their replies.
#[derive(Default)]
pub(super) struct Requests {
    starts: Vec<oneshot::Sender<Reply>>,
    stops: Vec<oneshot::Sender<Reply>>,
    /// Apart from other work, which may wait for a disk.
    stopping: JoinSet<Result>,
}

impl Requests {
    pub(super) async fn stopped(&mut self) -> Result {
        match self.stopping.join_next().await {
            Some(result) => result.map_err(std::io::Error::from)?,
            None => std::future::pending().await,
        }
    }
}

fn reply(clients: &mut Vec<oneshot::Sender<Reply>>, refusal: Option<&str>) {
    for client in clients.drain(..) {
        // The client may have left.
        let _ = client.send(refusal.map_or(Reply::Done, |why| Reply::Refused(why.to_owned())));
    }
}

impl Duty {
    /// The duty of the previous keeper.
    pub(super) fn load(place: &Place) -> Self {
        match fs::read(place.instance.duty_file(&place.paths.run_dir)).as_deref() {
            Ok(b"starting") => Self::Starting,
            Ok(b"running") => Self::Running,
            Ok(_) => Self::Failed("it had failed or was stopping when its keeper ended".to_owned()),
            Err(_) => Self::None,
        }
    }

    fn store(&self, place: &Place) -> Result {
        let path = place.instance.duty_file(&place.paths.run_dir);
        let word = match self {
            Self::None => return optional(&path, fs::remove_file(&path)).map(drop),
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Failed(_) | Self::Stopping => "failed",
        };
        Ok(os::file::replace(&path, os::file::PUBLIC, word.as_bytes())?)
    }
}

impl State {
    pub(super) fn status(&self) -> Status {
        match &self.duty {
            Duty::None => Status::Stopped,
            Duty::Running if self.lasts(self.since.starting, FROZEN_TIMEOUT) => {
                Status::Busy("the server accepts no connection".to_owned())
            }
            // The duty continues until rgmanager stops the primary, so that the stop is clean.
            Duty::Running if self.is_outdated() && self.can_stop_cleanly() => {
                Status::Failed("an upgrade has replaced its program".to_owned())
            }
            Duty::Running => Status::Running,
            Duty::Failed(why) => Status::Failed(why.clone()),
            Duty::Starting | Duty::Stopping => Status::Failed("it is starting or stopping".into()),
        }
    }

    /// Whether the partner should take over instead of a restart.
    pub(super) fn is_failing(&self) -> bool {
        self.now < self.failing_until && self.has_ready_partner()
    }

    /// Whether a commit of a client would return.
    fn commits_flow(&self) -> bool {
        let sample = self.sample().filter(|it| it.setting == self.setting.to_string());
        sample.filter(|_| self.leads()).is_some_and(|sample| match self.setting {
            Setting::Nobody => false,
            Setting::Alone => true,
            Setting::Copy(id) => {
                let sender = sample.senders.get(&id.to_string());
                sender.is_some_and(|it| it.is_awaited && it.is_streaming)
                    && !self.stalls.is_slow(self.now, id)
            }
        })
    }

    /// If a partner may take over, the checkpoint of a stop would remove WAL that a rewind needs.
    fn can_stop_cleanly(&self) -> bool {
        self.commits_flow() && self.register.current.is_some()
    }

    fn failure(&self) -> Option<Failure> {
        let has_partner = self.has_ready_partner();
        let is_known = self.is_fresh && self.seen.error.is_none();
        if self.lasts(self.since.frozen, FROZEN_TIMEOUT) {
            Some(Failure::Frozen)
        } else if self
            .lasts(self.since.writing, if has_partner { WRITE_TIMEOUT } else { LONG_WRITE_TIMEOUT })
        {
            Some(Failure::Hung)
        } else if self.is_fresh && !self.seen.is_running {
            Some(Failure::Ended(self.seen.death.clone().unwrap_or_else(|| "it was stopped".into())))
        } else if self.is_fresh && self.is_unmanaged() {
            Some(Failure::Ended("it was started by hand".to_owned()))
        } else if is_known && self.register.hint().is_some() && !self.is_named_primary() {
            Some(Failure::Deposed)
        } else {
            self.seen
                .data
                .filter(|it| has_partner && it.space.free < MIN_FREE)
                .map(|_| Failure::Full)
        }
    }

    fn count(&mut self, failure: &Failure) {
        let is_repeated = self.last_failure.is_some_and(|it| self.now < it + FAILURE_WINDOW);
        if is_repeated || matches!(failure, Failure::Hung | Failure::Full) {
            self.failing_until = self.now + FAILURE_WINDOW;
        }
        self.last_failure = Some(self.now);
    }
}

impl Keeper {
    pub(super) fn set_duty(&mut self, duty: Duty) {
        let name = &self.place.instance;
        match &duty {
            Duty::Running => info!("{name}: the primary runs"),
            Duty::Failed(why) => info!("{name}: the primary has failed: {why}"),
            Duty::None => info!("{name}: the primary has stopped"),
            Duty::Starting | Duty::Stopping => {}
        }
        self.state.duty = match duty.store(&self.place) {
            // Without the file, rgmanager would not stop the primary.
            Err(why) if duty == Duty::Starting => Duty::Failed(why.to_string()),
            Ok(()) | Err(_) => duty,
        };
        match &self.state.duty {
            Duty::Failed(why) => reply(&mut self.requests.starts, Some(why)),
            Duty::Stopping => reply(&mut self.requests.starts, Some("it is being stopped")),
            Duty::None | Duty::Starting | Duty::Running => {}
        }
    }

    pub(super) fn start_primary(&mut self, client: oneshot::Sender<Reply>) {
        self.requests.starts.push(client);
        if self.state.duty == Duty::None {
            self.begin_start();
        }
        self.observe_again();
    }

    fn begin_start(&mut self) {
        (self.state.starts, self.state.error) = (0, None);
        self.work.end_backoff();
        self.set_duty(Duty::Starting);
    }

    pub(super) fn stop_primary(&mut self, client: oneshot::Sender<Reply>) {
        self.requests.stops.push(client);
        if self.state.duty == Duty::None {
            return reply(&mut self.requests.stops, None);
        } else if self.state.duty == Duty::Stopping {
            return;
        }
        let is_clean = self.state.can_stop_cleanly();
        let (place, seen) = (self.place.clone(), self.state.seen.clone());
        self.cancel_work();
        self.set_duty(Duty::Stopping);
        self.requests.stopping.spawn(async move {
            match seen.server.filter(|_| is_clean) {
                Some(server) => server.stop(seen.process.as_ref()).await,
                // A plain server has not become the primary of the service yet.
                None if seen.process.as_ref().is_some_and(|it| !it.is_managed) => Ok(()),
                None => place.kill(seen.process.as_ref()).await,
            }
        });
    }

    pub(super) fn on_stopped(&mut self, result: &Result) {
        let error = result.as_ref().err().map(ToString::to_string);
        self.set_duty(error.clone().map_or(Duty::None, Duty::Failed));
        reply(&mut self.requests.stops, error.as_deref());
        self.observe_again();
    }

    pub(super) fn follow_duty(&mut self) {
        let is_awaited = !self.requests.starts.is_empty() && self.state.is_fresh;
        if self.state.is_fresh
            && self.state.register.hint().is_some()
            && !self.state.is_named_primary()
        {
            (self.state.failing_until, self.state.last_failure) = (Duration::ZERO, None);
        }
        match (&self.state.duty, self.state.failure()) {
            (Duty::Running, Some(failure)) => {
                self.state.count(&failure);
                // A restart in place may have asked before the failure was seen here.
                let restarts = std::mem::take(&mut self.requests.starts);
                self.set_duty(Duty::Failed(failure.to_string()));
                self.requests.starts = restarts;
                self.observe_again();
            }
            (Duty::Starting, Some(failure @ Failure::Hung)) if self.state.leads() => {
                self.state.count(&failure);
                self.set_duty(Duty::Failed(failure.to_string()));
            }
            (Duty::Starting, _) if self.state.is_fresh && self.state.commits_flow() => {
                self.set_duty(Duty::Running);
                reply(&mut self.requests.starts, None);
            }
            (Duty::Running, None) if is_awaited && self.state.commits_flow() => {
                reply(&mut self.requests.starts, None);
            }
            (Duty::Failed(why), _) if is_awaited && self.state.is_failing() => {
                reply(&mut self.requests.starts, Some(&format!("{why}; its partner takes over")));
            }
            (Duty::Failed(_) | Duty::None, _) if is_awaited => self.begin_start(),
            (Duty::None | Duty::Starting | Duty::Running | Duty::Failed(_) | Duty::Stopping, _) => {
            }
        }
    }
}
