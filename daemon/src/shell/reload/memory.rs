//! Configuration changes of an embedded node, which has no configuration file. Texts are checked as
//! in the daemon, and then kept only by the stack.

use std::sync::Arc;

use tokio::sync::{mpsc, watch};

use super::{Done, JOBS, Job, Reload, ReloadError, limited};
use crate::configuration::SOURCE;
use crate::names::Known;
use crate::settings::Settings;
use crate::shell::start::evaluate::{Evaluation, fits};
use crate::shell::start::voter::Voter;

impl Reload {
    /// Starts the task for an embedded node. A reload proposes the latest text of `candidate`.
    pub(in crate::shell) fn in_memory(
        voter: Voter,
        running: &Settings,
        candidate: watch::Receiver<Arc<[u8]>>,
        known: &Known,
    ) -> Self {
        let (jobs, mut queue) = mpsc::channel(JOBS);
        let (results, done) = mpsc::channel(JOBS);
        let (known, names) = watch::channel(known.clone());
        let checker = Arc::new(Checker { voter, running: running.clone(), names });
        let mut in_use = Arc::clone(&candidate.borrow());
        tokio::spawn(async move {
            while let Some(job) = queue.recv().await {
                let done = match job {
                    Job::Fetch(request) => {
                        Done::Fetched(request, Ok((SOURCE.to_owned(), candidate.borrow().to_vec())))
                    }
                    Job::Try(request, text) => Done::Tried(request, checker.check(text).await),
                    Job::Stage(text) => Done::Staged(text.ticket, checker.check(text.text).await),
                    Job::Unstage(_)
                    | Job::Share(..)
                    | Job::Override(..)
                    | Job::ClearOverrides
                    | Job::Compare(_)
                    | Job::Protect(_) => continue,
                    Job::Activate { text, .. } => {
                        in_use = text.text;
                        Done::Activated(text.ticket, Ok(()))
                    }
                    Job::Understand => Done::Evaluation(checker.check(Arc::clone(&in_use)).await),
                };
                // Fails only when the shell is gone.
                let _ = results.send(done).await;
            }
        });
        Self::with_task(jobs, done, known, Vec::new())
    }
}

struct Checker {
    voter: Voter,
    running: Settings,
    names: watch::Receiver<Known>,
}

impl Checker {
    /// Evaluates a text for this node, with the key that the program has passed.
    async fn check(self: &Arc<Self>, text: Arc<[u8]>) -> Result<Box<Evaluation>, ReloadError> {
        let (this, known) = (Arc::clone(self), self.names.borrow().clone());
        let check = move || {
            let new = this.voter.evaluate(&text, Some((this.running.me, &known)))?;
            fits(&this.running, &new.settings)?;
            Ok(Box::new(new))
        };
        limited("check", check).await
    }
}
