//! Repeated checks of the files. The result of one schedules the next, so none may be dropped.

use super::{Job, Reload};

impl Reload {
    /// Starts to read all files, for a comparison with the settings in use.
    pub(in crate::shell) fn compare(&self) {
        self.ask_when_free(Job::Compare);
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
