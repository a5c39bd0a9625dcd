//! Reads and replaces the whole state of a stopped node, for a [recovery](crate::recovery).
//!
//! A state that is replaced stays in `set-aside-1`, `set-aside-2` and so on. Each of these is a
//! state directory.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::Path;

use super::salvage::whole;
use super::{Database, FILE, Failure, LOCK_FILE, failed};
use crate::Error;
use crate::host::files::Directory;
use crate::host::files::overlay::Overlay;
use crate::host::journal::CAPACITY;
use crate::host::opening::Unopened;
use crate::host::voters;
use crate::replication::{Seeds, Stored};

fn open(dir: &Path) -> Result<Database, Error> {
    Database::open(dir).map_err(|(Unopened::InUse(why) | Unopened::Failed(why))| why)
}

/// Returns the groups that have a state, and changes no file. Blocks.
pub(crate) fn read_state_dir(dir: &Path) -> Result<BTreeMap<String, Stored>, Error> {
    if !dir.join(FILE).exists() {
        return Err(Error::Invalid(format!("{} is no state_dir: it lacks {FILE}", dir.display())));
    }
    let open = || -> Result<_, Failure> {
        let locks = [LOCK_FILE, FILE].map(|name| lock_shared(&dir.join(name)));
        let locks = locks.into_iter().collect::<Result<Vec<_>, _>>()?;
        Ok((Database::open_in(Overlay::new(dir)?, CAPACITY)?, locks))
    };
    let (database, _locks) = open().map_err(|why| failed("open", &dir.join(FILE), &why))?;
    database.load_all()
}

/// Keeps a node from starting, if the file exists.
fn lock_shared(path: &Path) -> Result<Option<File>, Failure> {
    let file = match File::open(path) {
        Err(why) if why.kind() == ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    match file.try_lock_shared() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err("a node uses this state_dir: stop it first".into()),
        Err(why) => Err(why.into()),
    }
}

/// Stores all seeds or none. An earlier state is an error, unless it `may_replace` it. Blocks.
pub(crate) fn write_state_dir(dir: &Path, seeds: Seeds, may_replace: bool) -> Result<(), Error> {
    let database = open(dir)?;
    if may_replace {
        database.set_aside()?;
    } else {
        database.check_is_empty()?;
    }
    match database.dir.remove(voters::FILE).and_then(|()| database.dir.sync()) {
        Err(why) if why.kind() != ErrorKind::NotFound => {
            return Err(failed("remove", &dir.join(voters::FILE), &why.into()));
        }
        Ok(()) | Err(_) => {}
    }
    database.replace(seeds, true)
}

impl<D: Directory> Database<D> {
    fn load_all(&self) -> Result<BTreeMap<String, Stored>, Error> {
        let groups = self.stored_groups()?.into_iter();
        groups.map(|group| self.load(&group).map(|stored| (group, stored))).collect()
    }
}

impl Database {
    /// Copies all groups into a new directory.
    fn set_aside(&self) -> Result<(), Error> {
        let mut paths = (1..).map(|number: u64| self.dir.0.join(format!("set-aside-{number}")));
        let copy = open(&paths.find(|path| !path.exists()).unwrap_or_default())?;
        let write = |(group, stored)| (group, whole(stored));
        copy.restore(self.load_all()?.into_iter().map(write).collect())
    }
}
