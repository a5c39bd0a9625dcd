//! Repeated checks of the files. The result of one schedules the next, so none may be dropped.

use std::path::PathBuf;
use std::sync::Arc;

use confdb::load::normalize::normalize;
use confdb::replica::Digest;
use totem::seal::ClusterKey;

use super::files::protect_secret;
use super::{Done, Job, Reload, Worker, limited};
use crate::options::Loader;
use crate::settings::KeySource;
use crate::shell::directory::protect_variables;
use crate::shell::start::keys::Keys;

/// The credentials of the witness, also beside a `corosync.conf`.
const CREDENTIALS: &str = "/etc/cluster/witness.credentials";

/// The files that a node with a `cluster.conf` would read at its next start.
#[derive(Debug)]
pub(in crate::shell) struct OnDisk {
    /// Whether `cluster.conf` has the text in use.
    pub(in crate::shell) has_text: bool,
    /// Each key file with its key, if that can be read.
    pub(in crate::shell) keys: Vec<(PathBuf, Option<ClusterKey>)>,
}

impl Reload {
    /// Starts to read all files, for a comparison with the settings in use.
    pub(in crate::shell) fn compare(&self) {
        self.ask_when_free(Job::Compare(self.key_files.clone()));
    }

    /// Starts to correct the modes of all files with secrets.
    pub(in crate::shell) fn protect(&self) {
        self.ask_when_free(Job::Protect(self.key_files.clone()));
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
    /// Compares `cluster.conf` with the text in use, as the members would after a restart.
    pub(super) async fn match_file(&self, key_files: Vec<PathBuf>) -> Done {
        // A start reads the directory, and not its copy.
        let is_copy = self.options.loader() == Loader::Directory;
        let (file, used) = (self.file.clone(), Arc::clone(&self.newest.1));
        let compare = move || {
            let has_text = is_copy || {
                let own = file.read()?;
                *own == *used || Digest::of(&normalize(&own)) == Digest::of(&normalize(&used))
            };
            let read = |path: PathBuf| {
                let keys = Keys::read(&KeySource::File(path.clone()), None);
                (path, keys.ok().map(|it| it.current))
            };
            Ok(OnDisk { has_text, keys: key_files.into_iter().map(read).collect() })
        };
        Done::Matched(limited("compare", compare).await)
    }

    pub(super) async fn protect(&self, keys: Vec<PathBuf>) -> Done {
        let (file, options) = (self.file.clone(), self.options.clone());
        let protect = move || {
            let beside = options.config.with_file_name("witness.credentials");
            let secrets = keys.into_iter().chain([beside, CREDENTIALS.into()]);
            let mut protected = file.protect().and(protect_variables(&options));
            for secret in secrets {
                protected = protected.and(protect_secret(&secret));
            }
            Ok(protected.err().map(|why| why.to_string()))
        };
        Done::Protected(limited("protect", protect).await)
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use tokio::sync::{mpsc, watch};

    use super::{Job, Reload};
    use crate::names::Known;

    fn with_short_queue(key_files: Vec<PathBuf>) -> (Reload, mpsc::Receiver<Job>) {
        let ((jobs, queue), (_, done)) = (mpsc::channel(1), mpsc::channel(1));
        let (known, _) = watch::channel(Known::default());
        (Reload::with_task(jobs, done, known, key_files), queue)
    }

    #[tokio::test]
    async fn the_correction_of_modes_includes_the_key_files() {
        let keys = vec![PathBuf::from("/etc/cluster/key")];
        let (reload, mut queue) = with_short_queue(keys.clone());
        reload.protect();
        assert!(matches!(queue.recv().await, Some(Job::Protect(files)) if files == keys));
    }

    #[tokio::test]
    async fn a_full_queue_drops_no_comparison() {
        let (reload, mut queue) = with_short_queue(Vec::new());
        reload.understand();
        reload.compare();
        drop(reload);
        assert!(matches!(queue.recv().await, Some(Job::Understand)));
        assert!(matches!(queue.recv().await, Some(Job::Compare(_))));
    }
}
