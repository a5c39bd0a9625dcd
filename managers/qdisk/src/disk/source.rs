//! Opens the configured quorum disk, and never a copy of it.
//!
//! A node on a snapshot would become a second master. So the identity of the disk is stored when it
//! is first used, and a device with the same header and another identity is refused.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use tracing::warn;

use super::{Disk, identity, search};
use crate::format::Header;

/// Name of the file with the identity, in the state directory.
const FILE: &str = "qdisk-identity";

/// How to find the disk.
#[derive(Debug)]
pub(crate) struct Source {
    label: Option<String>,
    device: Option<PathBuf>,
    file: PathBuf,
    known: Option<Known>,
}

/// The disk that this node has used before.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Known {
    header: Header,
    identity: String,
}

fn identity_of(device: &Path) -> Option<String> {
    identity::of(&identity::directory(device)?)
}

impl Source {
    pub(crate) fn new(label: Option<String>, device: Option<PathBuf>, lib_dir: &Path) -> Self {
        let file = lib_dir.join(FILE);
        let known = fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        Self { label, device, file, known }
    }

    /// Opens the disk for writing.
    pub(crate) fn open(&mut self) -> io::Result<Disk> {
        let path = match (&self.label, &self.device) {
            (Some(label), _) => self.find(label)?,
            (None, Some(device)) => device.clone(),
            (None, None) => {
                return Err(io::Error::other("cluster.conf has neither a label nor a device"));
            }
        };
        let disk = Disk::open(&path, true)
            .map_err(|why| io::Error::new(why.kind(), format!("{}: {why}", path.display())))?;
        self.accept(&path, disk.header()?, identity_of(&path))?;
        Ok(disk)
    }

    /// Searches the paths to the known disk first, so that other devices are not even read.
    fn find(&self, label: &str) -> io::Result<PathBuf> {
        let all = search::devices();
        let known = self.known.as_ref().map(|known| &known.identity);
        let is_path = |device: &&PathBuf| known.is_some() && identity_of(device).as_ref() == known;
        let paths: Vec<PathBuf> = all.iter().filter(is_path).cloned().collect();
        search::find(label, &paths).or_else(|_| search::find(label, &all))
    }

    /// Refuses a copy of the known disk, and stores the identity of a new disk.
    fn accept(&mut self, path: &Path, header: Header, identity: Option<String>) -> io::Result<()> {
        if let Some(known) = self.known.as_ref().filter(|known| known.header == header) {
            if identity.as_ref() == Some(&known.identity) {
                return Ok(());
            }
            return Err(io::Error::other(format!(
                "{} is a copy of the quorum disk, which is \"{}\"; if the disk has moved there for \
                 all nodes, delete {} and restart qdiskd",
                path.display(),
                known.identity,
                self.file.display()
            )));
        }
        let Some(identity) = identity else { return Ok(()) };
        let text = serde_json::to_vec(self.known.insert(Known { header, identity }))?;
        let directory = self.file.parent().map_or(Ok(()), fs::create_dir_all);
        if let Err(why) = directory.and_then(|()| fs::write(&self.file, text)) {
            warn!(error = %why, "cannot store the identity of the quorum disk: {why}");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_refused_after_a_restart_and_a_new_disk_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let accept = |created: u64, identity: Option<&str>| {
            let header = Header { created, host: "a".into(), label: "san".into(), sector: 512 };
            let mut source = Source::new(None, None, dir.path());
            source.accept(Path::new("/dev/sdc"), header, identity.map(str::to_owned)).is_ok()
        };
        assert!(accept(1, Some("naa.1")) && accept(1, Some("naa.1")));
        assert!(!accept(1, Some("naa.2")) && !accept(1, None));
        assert!(accept(2, Some("naa.2")) && !accept(2, Some("naa.1")));
        fs::remove_file(dir.path().join(FILE)).unwrap();
        assert!(accept(2, Some("naa.1")));
    }
}
