//! Sends each event to programs and webhooks: the hooks of the options, or the alerts of
//! `cluster.conf`.
//!
//! Every hook has its own queue of limited length and a timeout per call, so a slow hook delays
//! nothing else. The result of each call is logged. Paths of web addresses are left out of the log,
//! because they may contain secrets.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use agents::{Call, User};
use health::Code;
use hyper::Uri;
use serde_json::json;
use tokio::sync::mpsc;
use tracing::{info, warn};

use crate::event::Event;
use crate::problem_events::code_of;
use crate::webhook;

/// Maximum number of events that wait for one hook. Further ones are dropped.
const MAX_QUEUE: usize = 256;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Hook {
    /// A program that gets the event as JSON on stdin. `CLUSTER_EVENT` and `CLUSTER_EVENT_TEXT`
    /// have its kind and text.
    Program {
        path: PathBuf,
        /// Name of the user that runs it; `None` for the user of this process.
        user: Option<String>,
    },
    /// A web address that receives the JSON in a POST request.
    Address(Uri),
}

#[derive(PartialEq, Eq, Debug, thiserror::Error)]
#[error("a hook is the full path of a program, or an address that begins with http:// or https://")]
pub struct InvalidHook;

impl FromStr for Hook {
    type Err = InvalidHook;

    fn from_str(text: &str) -> Result<Self, InvalidHook> {
        if text.starts_with('/') {
            return Ok(Self::Program { path: text.into(), user: None });
        }
        let address: Option<Uri> = text.parse().ok();
        let known =
            |it: &Uri| it.host().is_some() && matches!(it.scheme_str(), Some("http" | "https"));
        address.filter(known).map(Self::Address).ok_or(InvalidHook)
    }
}

impl fmt::Display for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Program { path, .. } => path.display().fmt(f),
            Self::Address(uri) => {
                let (scheme, host) = (uri.scheme_str().unwrap_or_default(), uri.host());
                write!(f, "{scheme}://{}", host.unwrap_or_default())
            }
        }
    }
}

/// Number of calls by result.
#[derive(Debug, Default)]
struct CallCounts {
    done: AtomicU64,
    failed: AtomicU64,
    dropped: AtomicU64,
}

#[derive(Debug)]
pub(crate) struct HookEvent {
    kind: &'static str,
    text: String,
    pub(crate) json: String,
}

/// A hook, and the queue of its events.
type Queue = (Hook, mpsc::Sender<Arc<HookEvent>>);

#[derive(Debug, Default)]
pub struct Hooks {
    queues: Mutex<Vec<Queue>>,
    /// Timeout of one call.
    limit: Duration,
    counts: Arc<CallCounts>,
}

impl Hooks {
    /// Starts one task per hook; needs a Tokio runtime. `limit` is the timeout of one call.
    #[must_use]
    pub fn start(hooks: Vec<Hook>, limit: Duration) -> Self {
        let started = Self { limit, ..Self::default() };
        started.replace(hooks);
        started
    }

    /// Replaces the hooks. Those that stay keep their queues, and the others get the events that
    /// are waiting. Needs a Tokio runtime.
    pub fn replace(&self, hooks: Vec<Hook>) {
        let mut queues = self.queues();
        let mut old = std::mem::take(&mut *queues);
        let queue = |hook: Hook| match old.iter().position(|(known, _)| *known == hook) {
            Some(place) => old.swap_remove(place),
            None => {
                let (to, from) = mpsc::channel(MAX_QUEUE);
                let counts = Arc::clone(&self.counts);
                tokio::spawn(run_queue(hook.clone(), from, self.limit, counts));
                (hook, to)
            }
        };
        *queues = hooks.into_iter().map(queue).collect();
    }

    fn queues(&self) -> MutexGuard<'_, Vec<Queue>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues an event for all hooks. `cluster` and `by` are the names of the cluster and of this
    /// node.
    pub fn notify(&self, event: &Event, cluster: &str, by: &str) {
        self.notify_of(event, code_of(event), cluster, by);
    }

    /// `code` is that of the problem that begins or ends with the event.
    pub(crate) fn notify_of(&self, event: &Event, code: Option<Code>, cluster: &str, by: &str) {
        let Event { at, kind, trouble, nodes, text } = event;
        let mut json = json!({
            "text": text, "kind": kind, "trouble": trouble, "nodes": nodes,
            "cluster": cluster, "seen_by": by, "time": at,
        });
        if let Some(code) = code {
            json["code"] = json!(code);
        }
        let sent = Arc::new(HookEvent { kind, text: text.clone(), json: json.to_string() });
        for (hook, queue) in &*self.queues() {
            if queue.try_send(Arc::clone(&sent)).is_err() {
                self.counts.dropped.fetch_add(1, Ordering::Relaxed);
                warn!(kind, "hook {hook}: dropped {kind}, the queue is full ({MAX_QUEUE} events)");
            }
        }
    }

    /// Number of calls by result, for the metrics.
    #[must_use]
    pub fn calls(&self) -> [(&'static str, u64); 3] {
        let CallCounts { done, failed, dropped } = &*self.counts;
        [("done", done), ("failed", failed), ("dropped", dropped)]
            .map(|(result, count)| (result, count.load(Ordering::Relaxed)))
    }
}

async fn run_queue(
    hook: Hook,
    mut events: mpsc::Receiver<Arc<HookEvent>>,
    limit: Duration,
    counts: Arc<CallCounts>,
) {
    while let Some(event) = events.recv().await {
        let begun = Instant::now();
        let result = match &hook {
            Hook::Program { path, user } => run(path, user.as_deref(), &event, limit).await,
            Hook::Address(address) => {
                webhook::post(address, &event.json, limit).await.map_err(|why| why.to_string())
            }
        };
        let (kind, took) = (event.kind, begun.elapsed().as_secs_f64());
        match result {
            Ok(()) => {
                counts.done.fetch_add(1, Ordering::Relaxed);
                info!(kind, "hook {hook}: sent {kind} in {took:.1} s");
            }
            Err(why) => {
                counts.failed.fetch_add(1, Ordering::Relaxed);
                warn!(
                    kind,
                    error = %why,
                    "hook {hook}: FAILED to send {kind} after {took:.1} s: {why}"
                );
            }
        }
    }
}

async fn run(
    program: &Path,
    user: Option<&str>,
    event: &HookEvent,
    limit: Duration,
) -> Result<(), String> {
    let user = user.map(user_named).transpose()?;
    let variable = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let call = Call {
        variables: vec![
            variable("CLUSTER_EVENT", event.kind),
            variable("CLUSTER_EVENT_TEXT", &event.text),
        ],
        input: format!("{}\n", event.json).into_bytes(),
        limit,
        user,
        ..Call::new(program)
    };
    let outcome = agents::run(&call).await;
    if outcome.is_success() { Ok(()) } else { Err(outcome.full_output()) }
}

fn user_named(name: &str) -> Result<User, String> {
    match nix::unistd::User::from_name(name) {
        Ok(Some(found)) => Ok(User { uid: found.uid.as_raw(), gid: found.gid.as_raw() }),
        Ok(None) => Err(format!("there is no user {name}")),
        Err(why) => Err(format!("user {name}: {why}")),
    }
}

#[cfg(test)]
mod tests;
