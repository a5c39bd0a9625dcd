//! The file `voters.json` in the state directory of an embedded node: the list of voters after the
//! last change at run time. It replaces the list of the program at the next start.
//!
//! A replica stores a new list before its next write, and so before its next promise or
//! acknowledgement. When an entry that follows a change is committed, a majority has the list.
//!
//! A damaged file is set aside. The node then starts with the list of the program, founds no
//! cluster, and takes over the current list from the others.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use os::file::{replace_with, write_new};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tracing::{error, warn};

use super::files::{Directory, PRIVATE, StateDir};
use crate::configuration::{Configuration, InUse};
use crate::{Error, lock};

const FILE: &str = "voters.json";

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Content {
    version: u32,
    voters: BTreeMap<u32, String>,
    /// CRC-32 of the other fields as compact JSON. Release 0.4 wrote none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    checksum: Option<u32>,
}

impl Content {
    pub(super) fn encode(mut self) -> io::Result<Vec<u8>> {
        self.checksum = Some(crc32fast::hash(&serde_json::to_vec(&self)?));
        Ok(serde_json::to_vec_pretty(&self)?)
    }

    pub(super) fn decode(text: &[u8]) -> io::Result<Self> {
        let mut content: Self = serde_json::from_slice(text)?;
        let stored = content.checksum.take();
        let sum = crc32fast::hash(&serde_json::to_vec(&content)?);
        let is_intact = stored.is_none_or(|stored| stored == sum);
        is_intact.then_some(content).ok_or_else(|| io::Error::other("its checksum is wrong"))
    }
}

#[derive(Debug)]
pub(super) struct VotersFile {
    dir: PathBuf,
    /// The version in the file, or 1 without a file. Locked during a write.
    version: Mutex<u32>,
    /// The voters of the program, if there was no file at the start.
    fallback: Option<Vec<u32>>,
    /// The setting of the program.
    failure_timeout: Duration,
}

impl VotersFile {
    /// Puts the stored voters into the configuration, if there are any. Blocks.
    pub(super) fn load(dir: &Path, configuration: &mut Configuration) -> Result<Self, Error> {
        let path = dir.join(FILE);
        match std::fs::read(&path).map(|text| Content::decode(&text)) {
            Ok(Ok(Content { version, voters, .. })) => {
                (configuration.version, configuration.voters) = (version, voters);
            }
            Ok(Err(why)) => {
                let path = path.display();
                error!("{path} is damaged: {why}. Starting with the voters of the program");
                let failed = |why| Error::Io(format!("cannot rename {path}: {why}"));
                StateDir(dir.to_owned()).set_aside(FILE).map_err(failed)?;
            }
            Err(why) if why.kind() == io::ErrorKind::NotFound => {}
            Err(why) => {
                return Err(Error::Io(format!(
                    "cannot read {}: {why}. Without this file, the voters of the program are used",
                    path.display()
                )));
            }
        }
        let Configuration { version, ref voters, failure_timeout, .. } = *configuration;
        let fallback = (version == 1).then(|| voters.keys().copied().collect());
        Ok(Self { dir: dir.to_owned(), version: Mutex::new(version), fallback, failure_timeout })
    }

    /// Logs that the file is missing if the stored state has other `seats` than the program has
    /// voters. Returns whether it did.
    pub(super) fn report_if_missing(&self, seats: &[u32]) -> bool {
        let differing = self.fallback.as_ref().filter(|it| !seats.is_empty() && *it != seats);
        if let Some(voters) = differing {
            let path = self.dir.join(FILE);
            warn!(
                "{} is missing, and the stored state has the voters {seats:?}. Starting with those \
                 of the program, {voters:?}, until other nodes have a later list",
                path.display()
            );
        }
        differing.is_some()
    }

    /// Stores the voters of a configuration that is newer than the file. Blocks.
    pub(super) fn store(&self, configuration: Configuration) -> Result<(), Error> {
        let Configuration { version, voters, failure_timeout, .. } = configuration;
        let mut stored = lock(&self.version);
        if version <= *stored {
            return Ok(());
        }
        if failure_timeout.as_millis() != self.failure_timeout.as_millis() {
            warn!(
                "using the failure_timeout of the cluster, {failure_timeout:?}. Set it in the \
                 program, or this node is refused at its next start"
            );
        }
        let (path, new) = (self.dir.join(FILE), self.dir.join(FILE).with_extension("new"));
        let replace = || {
            let content = Content { version, voters, checksum: None }.encode()?;
            replace_with(&path, &new, |new| write_new(new, PRIVATE, &content))
        };
        replace().map_err(|why| Error::Io(format!("cannot write {}: {why}", path.display())))?;
        *stored = version;
        Ok(())
    }
}

/// Keeps the file up to date with the configuration in use.
#[derive(Debug)]
pub(super) struct VotersWriter {
    pub(super) file: VotersFile,
    /// Marked as changed until its voters are stored. Locked during a write.
    in_use: Mutex<watch::Receiver<InUse>>,
}

impl VotersWriter {
    pub(super) const fn new(file: VotersFile, in_use: watch::Receiver<InUse>) -> Self {
        Self { file, in_use: Mutex::new(in_use) }
    }

    /// Stores the voters in use, unless the file has them. Blocks.
    pub(super) fn sync(&self) -> Result<(), Error> {
        let mut in_use = lock(&self.in_use);
        let new = Some(in_use.borrow_and_update()).filter(watch::Ref::has_changed);
        // In a mixed cluster, the daemons store the configuration.
        let running = new.and_then(|it| it.embedded().cloned());
        let Some(running) = running else { return Ok(()) };
        self.file.store(running).inspect_err(|_| in_use.mark_changed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loaded(text: &[u8]) -> (u32, BTreeMap<u32, String>, bool) {
        let (dir, mut configuration) = (tempfile::tempdir().unwrap(), Configuration::new("it"));
        std::fs::write(dir.path().join(FILE), text).unwrap();
        VotersFile::load(dir.path(), &mut configuration).unwrap();
        let is_kept = dir.path().join("voters.json.damaged-1").exists();
        (configuration.version, configuration.voters, is_kept)
    }

    #[test]
    fn a_missing_list_is_reported_if_the_state_has_other_voters() {
        let (dir, mut configuration) = (tempfile::tempdir().unwrap(), Configuration::new("it"));
        configuration.voters.insert(1, "a".to_owned());
        let file = VotersFile::load(dir.path(), &mut configuration).unwrap();
        let reported = [&[][..], &[1], &[1, 2]].map(|seats| file.report_if_missing(seats));
        assert_eq!(reported, [false, false, true]);
        file.store(Configuration { version: 2, ..configuration.clone() }).unwrap();
        let file = VotersFile::load(dir.path(), &mut configuration).unwrap();
        assert!(!file.report_if_missing(&[1, 2]));
    }

    #[test]
    fn another_failure_timeout_of_the_cluster_is_logged() {
        let (dir, mut own) = (tempfile::tempdir().unwrap(), Configuration::new("it"));
        let file = VotersFile::load(dir.path(), &mut own).unwrap();
        let store = |version, failure_timeout| {
            let running = Configuration { version, failure_timeout, ..own.clone() };
            crate::captured::warnings(|| file.store(running).unwrap())
        };
        assert_eq!(store(2, own.failure_timeout), "");
        let log = store(3, Duration::from_secs(7));
        assert!(log.contains("using the failure_timeout of the cluster, 7s"), "{log}");
    }

    #[test]
    fn a_damaged_list_is_set_aside_and_one_of_release_0_4_is_used() {
        let voters = BTreeMap::from([(1, "a".to_owned())]);
        let old = br#"{"version": 2, "voters": {"1": "a"}}"#;
        let text = Content::decode(old).unwrap().encode().unwrap();
        assert_eq!([loaded(old), loaded(&text)], [(2, voters.clone(), false), (2, voters, false)]);
        assert_eq!(loaded(&text[..10]), (1, BTreeMap::new(), true));
        for bit in 0..8 * text.len() {
            let mut changed = text.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(Content::decode(&changed).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn an_unreadable_list_is_not_taken_for_a_missing_one() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join(FILE)).unwrap();
        let result = VotersFile::load(dir.path(), &mut Configuration::new("it"));
        assert!(matches!(result, Err(Error::Io(_))));
    }

    #[test]
    fn a_list_that_could_not_be_stored_is_stored_by_the_next_sync() {
        let (parent, mut own) = (tempfile::tempdir().unwrap(), Configuration::new("it"));
        let dir = parent.path().join("missing");
        let file = VotersFile::load(&dir, &mut own).unwrap();
        let (sender, in_use) = watch::channel(InUse::Embedded(own.clone()));
        let (writer, voters) = (VotersWriter::new(file, in_use), [(1, "a".to_owned())].into());
        let running = Configuration { version: 2, voters, ..own.clone() };
        sender.send_replace(InUse::Embedded(running.clone()));
        assert!(writer.sync().is_err());
        std::fs::create_dir(&dir).unwrap();
        writer.sync().unwrap();
        VotersFile::load(&dir, &mut own).unwrap();
        assert_eq!((own.version, own.voters), (2, running.voters));
    }
}
