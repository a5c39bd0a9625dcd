//! A file beside the configuration, which shows that a cluster without a `uuid` has had a register.
//!
//! Without it, nodes that have all lost their state directory would look like a new cluster, in
//! which any instance of a clone may become the primary.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use os::file::{PUBLIC, replace, with_suffix};
use tracing::warn;

#[derive(Debug)]
pub(super) struct Trace {
    path: PathBuf,
    /// The name of the cluster, as a line.
    content: String,
}

impl Trace {
    pub(super) fn beside(config: &Path, name: &str) -> Self {
        Self { path: with_suffix(config, ".founded"), content: format!("{name}\n") }
    }

    /// Whether there is a file, unless it names another cluster. A damaged one counts.
    pub(super) fn exists(&self) -> bool {
        match text::read_file(&self.path, 4096) {
            Ok(found) => found == self.content.as_bytes() || !found.ends_with(b"\n"),
            Err(why) => !matches!(why.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        }
    }

    /// Writes the file. The register also works where the directory is read-only.
    pub(super) fn leave(&self) {
        if text::read_file(&self.path, 4096).is_ok_and(|it| it == self.content.as_bytes()) {
            return;
        }
        let created = self.path.parent().map_or(Ok(()), fs::create_dir_all);
        if let Err(why) =
            created.and_then(|()| replace(&self.path, PUBLIC, self.content.as_bytes()))
        {
            warn!(
                target: "QUORUM",
                "cannot write {}, so a loss of the state of all nodes would go unnoticed: {why}",
                self.path.display()
            );
        }
    }
}

#[test]
fn a_trace_counts_only_for_the_name_of_its_cluster() {
    let dir = testbed::scratch::Scratch::new("trace").unwrap();
    let of = |name| Trace::beside(&dir.path().join("etc/cluster.conf"), name);
    assert!(!of("prod").exists());
    of("prod").leave();
    assert!(of("prod").exists() && !of("test").exists());
    fs::write(of("prod").path, "").unwrap();
    assert!(of("prod").exists() && of("test").exists());
    of("prod").leave();
    assert!(!of("test").exists());
}
