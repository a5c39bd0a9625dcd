//! Repeated checks of the files. The result of one schedules the next, so none may be dropped.

use std::path::Path;

use super::files::protect_secret;
use super::{Done, Job, Reload, Worker, limited};
use crate::shell::directory::protect_variables;

/// The credentials of the witness, also beside a `corosync.conf`.
const CREDENTIALS: &str = "/etc/cluster/witness.credentials";

impl Reload {
    /// Starts to read all files, for a comparison with the settings in use.
    pub(in crate::shell) fn compare(&self) {
        self.ask_when_free(Job::Compare);
    }

    /// Starts to correct the modes of all files with secrets.
    pub(in crate::shell) fn protect(&self) {
        self.ask_when_free(Job::Protect);
    }

    /// Queues a job as soon as there is room. Later jobs may overtake it.
    fn ask_when_free(&self, job: Job) {
        let jobs = self.jobs.clone();
        tokio::spawn(async move {
            // Fails only when the shell is gone.
            let _ = jobs.send(job).await;
        });
    }
}

impl Worker {
    pub(super) async fn protect(&self) -> Done {
        let (file, options) = (self.file.clone(), self.options.clone());
        let protect = move || {
            let beside = options.config.with_file_name("witness.credentials");
            let [own, usual] = [&beside, Path::new(CREDENTIALS)].map(protect_secret);
            let protected = file.protect().and(protect_variables(&options)).and(own).and(usual);
            Ok(protected.err().map(|why| why.to_string()))
        };
        Done::Protected(limited("protect", protect).await)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use tokio::sync::{mpsc, watch};

    use super::{Job, Reload};
    use crate::names::Known;

    #[tokio::test]
    async fn a_full_queue_drops_no_comparison() {
        let ((jobs, mut queue), (_, done)) = (mpsc::channel(1), mpsc::channel(1));
        let (known, _) = watch::channel(Known::default());
        let (texts, evaluations) = (BTreeMap::new(), BTreeMap::new());
        let reload = Reload { jobs, done, texts, evaluations, retry: None, known };
        reload.understand();
        reload.compare();
        drop(reload);
        assert!(matches!(queue.recv().await, Some(Job::Understand)));
        assert!(matches!(queue.recv().await, Some(Job::Compare)));
    }
}
