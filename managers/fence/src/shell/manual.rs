//! Connects a `fence_node` that fences a member of the domain with the node agent: see
//! [`crate::node_agent::ManualRuns`]. After a restart, this daemon detects a running `fence_node`
//! by its note: see [`note`].

use std::time::Duration;

use tokio::sync::{oneshot, watch};

use super::Fenced;
use super::background_tasks::Finished;
use super::control::{Answer, View};
use crate::domain::{Command, Domain, FenceAttempt};
use crate::node_agent::{Input, Outcome};
use crate::tools::node::{member, note};

/// Maximum age of the note of a `fence_node` that has ended while this daemon restarted.
const MAX_NOTE_AGE: Duration = Duration::from_secs(5);

impl Fenced {
    /// Registers a `fence_node` that is about to fence a node, and that follows the returned views
    /// until it ends. Nothing is registered if fencing is already in progress: `fence_node` waits
    /// for that result.
    pub(super) fn begin_manual(&mut self, node: u32) -> watch::Receiver<View> {
        let (now, mut view) = (self.began.elapsed(), self.view());
        let Some(part) = self.part.as_mut().filter(|part| part.acts()) else {
            return watch::Sender::new(view).subscribe();
        };
        part.node_agent.expect_manual(node, &part.state.shared);
        let begun = part.node_agent.manual().begin(node, now, &part.state.shared);
        if begun.is_none()
            && let Some(call) = part.node_agent.manual().call(node)
        {
            // Another `fence_node` has just begun, and the domain has not recorded it yet.
            view.domain.on_command(self.me, Command::Begin(call));
        }
        let (views, follower) = watch::channel(view);
        if let Some(number) = begun {
            self.spawn(async move {
                views.closed().await;
                Finished::Manual(node, number)
            });
            self.step(Input::Nothing);
        }
        follower
    }

    /// After a restart of this daemon, takes over runs of `fence_node` from the previous daemon.
    pub(super) fn adopt_manual(&mut self, before: &Domain) {
        let (now, run_dir, me) = (self.began.elapsed(), self.paths.run_dir.clone(), self.me);
        let Some(part) = self.part.as_mut().filter(|_| before.nodes().is_empty()) else { return };
        let own = part.state.shared.nodes().values().filter_map(|node| node.work);
        let noted = |work: &crate::domain::Work| {
            let FenceAttempt { victim, incarnation, .. } = work.shooting;
            work.by == me && note::is_about(&run_dir, victim, incarnation, MAX_NOTE_AGE)
        };
        let found: Vec<FenceAttempt> = own.filter(noted).map(|work| work.shooting).collect();
        for shooting in found {
            let Some(part) = &mut self.part else { return };
            let number = part.node_agent.manual().add(shooting, now);
            let (node, run_dir) = (shooting.victim, run_dir.clone());
            self.spawn(async move {
                let stopped = note::result(&run_dir, node).await;
                Finished::Noted(node, number, stopped)
            });
        }
    }

    /// Handles the end of a `fence_node` that this daemon detected by its note.
    pub(super) async fn noted(&mut self, node: u32, number: u64, stopped: bool) {
        if stopped {
            self.end_manual(node, Ok(()));
        }
        self.close_manual(node, number).await;
    }

    /// Handles the result of `fence_node`. Returns whether the run was registered.
    pub(super) fn end_manual(&mut self, node: u32, outcome: Outcome) -> bool {
        let now = self.began.elapsed();
        let ended = |part: &mut super::Part| part.node_agent.manual().end(node, outcome, now);
        let registered = self.part.as_mut().is_some_and(ended);
        self.step(Input::Nothing);
        registered
    }

    /// Replies to a `fence_node` that has failed as soon as the domain has recorded that. Otherwise
    /// the next `fence_node` would find the node still being fenced.
    pub(super) fn fail_manual(&mut self, node: u32, why: String, answer: oneshot::Sender<Answer>) {
        if self.end_manual(node, Err(why))
            && let Some(part) = &mut self.part
        {
            part.failed.push((node, answer));
            return self.answer_failed();
        }
        // The tool may have closed the connection.
        let _ = answer.send(Answer::Refused(super::requests::NOT_ANNOUNCED.to_owned()));
    }

    pub(super) fn answer_failed(&mut self) {
        let Some(part) = &mut self.part else { return };
        let manual = part.node_agent.manual();
        let over = part.failed.extract_if(.., |(node, _)| manual.call(*node).is_none());
        // The tool may have closed the connection.
        over.for_each(|(_, answer)| drop(answer.send(Answer::Done)));
    }

    /// Handles the end of a `fence_node` process. A success counts if the cluster loses the node
    /// within the time that it needs to detect a failure.
    pub(super) async fn close_manual(&mut self, node: u32, number: u64) {
        let detection = self.daemon.ask(|daemon| Ok(member::detection_time(daemon))).await;
        // After an error, the main loop notices that the connection is lost.
        let expiry = self.began.elapsed() + detection.unwrap_or_default();
        if let Some(part) = &mut self.part {
            part.node_agent.manual().close(node, number, expiry);
        }
        self.step(Input::Nothing);
    }
}
