//! Crash of the cluster daemon: `fenced` waits for its restart, and joins the fence domain again
//! before the other nodes fence this one.

use std::time::{Duration, Instant};

use client::tasks::Daemon;
use client::{Error, NodeState};
use runtime::outage;
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;

use super::background_tasks::Finished;
use super::control::{Answer, ControlRequest, PendingRequest, View};
use super::{End, Fenced, Setup};
use crate::domain::CRASH_GRACE;
use crate::tools::HostPaths;
use crate::tools::domain::has_lockspaces;

/// Maximum time that one of two nodes waits for the other one before it joins the domain, as after
/// a boot.
const MEMBER_DELAY: Duration = Duration::from_secs(45);

impl Fenced {
    /// Handles the loss of the cluster daemon. The lock manager of the kernel cannot continue after
    /// a crash, so a node that uses it does not return and is fenced.
    pub(super) fn disconnected(&self, why: String) -> End {
        self.agents.values().for_each(AbortHandle::abort);
        if !outage::is_crash(&self.paths.socket) || has_lockspaces() {
            self.journal.log("cluster is down, exiting");
            return End::ClusterDown(why);
        }
        let limit = CRASH_GRACE.as_secs();
        let text = format!("the cluster daemon is gone, waiting up to {limit} s for it: {why}");
        self.journal.log(&text);
        let joined = self.part.as_ref().is_some_and(|part| !part.leaving);
        End::DaemonCrashed { why, rejoins: joined || self.rejoins }
    }

    /// Joins the domain again after a restart of the cluster daemon. The access to shared storage
    /// is not restored before: if the other nodes have revoked it, services here must stop first.
    fn rejoin(&mut self) {
        self.rejoins = true;
        let paths = self.paths.clone();
        self.spawn(async move {
            // After a timeout or an error, this node joins without the other one.
            let _ = tokio::time::timeout(MEMBER_DELAY, both_are_members(&paths)).await;
            Finished::MembersReturned
        });
    }
}

/// Waits until all nodes are members, if there are two. Otherwise each one could take the other one
/// for lost.
async fn both_are_members(paths: &HostPaths) -> Result<(), Error> {
    let daemon = Daemon::open(&paths.socket, "fenced").await?;
    daemon.ask(|daemon| daemon.watch(true)).await?;
    let is_alone = |daemon: &mut client::Connection| {
        let is_absent = |node: &client::Node| node.state != NodeState::Member;
        Ok(daemon.status()?.two_node && daemon.nodes()?.iter().any(is_absent))
    };
    while daemon.ask(is_alone).await? {
        daemon.change().await?;
    }
    Ok(())
}

/// Starts `fenced` again when the cluster daemon has restarted. Returns `None` if it has to stop.
///
/// # Errors
/// The daemon has not restarted within [`CRASH_GRACE`], or `fenced` cannot start.
pub(super) async fn resume(
    setup: &Setup,
    why: String,
    rejoins: bool,
    requests: &mut mpsc::Receiver<PendingRequest>,
    stop: &mut mpsc::Receiver<()>,
) -> Result<Option<Fenced>, Box<dyn std::error::Error>> {
    let began = Instant::now();
    loop {
        if !has_restarted(&setup.paths, why.clone(), requests, stop).await? {
            return Ok(None);
        }
        match Fenced::start(setup).await {
            // The daemon may have crashed again.
            Err(_) if began.elapsed() < CRASH_GRACE => {}
            started => {
                let mut fenced = started?;
                if rejoins {
                    fenced.rejoin();
                }
                return Ok(Some(fenced));
            }
        }
    }
}

/// Waits for the restart of the cluster daemon, and refuses requests in the meantime. Returns
/// `false` if `fenced` has to stop.
///
/// # Errors
/// The daemon has not restarted within [`CRASH_GRACE`]. Returns the reason of its end, `why`.
async fn has_restarted(
    paths: &HostPaths,
    why: String,
    requests: &mut mpsc::Receiver<PendingRequest>,
    stop: &mut mpsc::Receiver<()>,
) -> Result<bool, String> {
    let views = watch::Sender::new(View::default());
    let returned = outage::has_returned(&paths.socket, CRASH_GRACE, |_| true);
    tokio::pin!(returned);
    loop {
        tokio::select! {
            returned = &mut returned => {
                return if returned { Ok(true) } else { Err(why) };
            }
            Some(()) = stop.recv() => return Ok(false),
            Some(PendingRequest { ask, answer, .. }) = requests.recv() => {
                let reply = if ask == ControlRequest::Domain {
                    Answer::Domain(Box::default())
                } else if ask == ControlRequest::Follow {
                    Answer::Follow(views.subscribe())
                } else {
                    Answer::Refused("clusterd is gone, and is expected to restart".to_owned())
                };
                // The client may have closed the connection.
                let _ = answer.send(reply);
            }
        }
    }
}
