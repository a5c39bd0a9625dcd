//! The file `voters.json` in the state directory of an embedded node: the list of voters after the
//! last change at run time. It replaces the list of the program at the next start.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use serde::{Deserialize, Serialize};

use crate::configuration::Configuration;
use crate::{Error, lock};

const FILE: &str = "voters.json";

#[derive(Serialize, Deserialize)]
struct Content {
    version: u32,
    voters: BTreeMap<u32, String>,
}

#[derive(Debug)]
pub(super) struct VotersFile {
    dir: PathBuf,
    /// The version in the file, or 1 without a file. Locked during a write.
    version: Mutex<u32>,
}

impl VotersFile {
    /// Puts the stored voters into the configuration, if there are any. Blocks.
    pub(super) fn load(dir: &Path, configuration: &mut Configuration) -> Result<Self, Error> {
        let path = dir.join(FILE);
        match std::fs::read(&path).and_then(|text| Ok(serde_json::from_slice(&text)?)) {
            Ok(Content { version, voters }) => {
                (configuration.version, configuration.voters) = (version, voters);
            }
            Err(why) if why.kind() == io::ErrorKind::NotFound => {}
            Err(why) => {
                return Err(Error::Io(format!(
                    "cannot read {}: {why}. Without this file, the voters of the program are used",
                    path.display()
                )));
            }
        }
        Ok(Self { dir: dir.to_owned(), version: Mutex::new(configuration.version) })
    }

    /// Stores the voters of a configuration that is newer than the file. Blocks.
    pub(super) fn store(&self, configuration: Configuration) -> Result<(), Error> {
        let Configuration { version, voters, .. } = configuration;
        let mut stored = lock(&self.version);
        if version <= *stored {
            return Ok(());
        }
        let (path, new) = (self.dir.join(FILE), self.dir.join(FILE).with_extension("new"));
        let replace = || {
            let mut file = File::create(&new)?;
            file.write_all(&serde_json::to_vec_pretty(&Content { version, voters })?)?;
            file.sync_all()?;
            std::fs::rename(&new, &path)?;
            File::open(&self.dir)?.sync_all()
        };
        replace().map_err(|why| Error::Io(format!("cannot write {}: {why}", path.display())))?;
        *stored = version;
        Ok(())
    }
}
