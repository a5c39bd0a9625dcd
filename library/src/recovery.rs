//! Offline recovery: a new cluster from a backup, or from the directory of a stopped voter.

pub(crate) mod survivor;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::task::{Context, Poll, Waker};

use self::survivor::Survivor;
use crate::backup::{Backup, Section};
use crate::host::system::{random, read_state_dir, wall, write_state_dir};
use crate::{ClusterId, Error};

/// What a backup or a state directory has. `Display` gives lines for an operator.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Contents {
    /// The cluster that has written it. A backup of release 0.5 has no id.
    pub cluster: Option<ClusterId>,
    /// The stored bytes of each `map/NAME` and `machine/NAME`.
    pub names: BTreeMap<String, u64>,
    /// In a directory, the epoch and the index of the last entry under each name. Of two survivors,
    /// the one with the higher pair has the later writes.
    pub positions: BTreeMap<String, (u64, u64)>,
    /// The names that the cluster had, and that this source lacks.
    pub missing: Vec<String>,
    /// The highest fencing token.
    pub last_token: u64,
}

impl fmt::Display for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cluster = self.cluster.map_or_else(|| "unknown".to_owned(), |id| id.to_string());
        write!(f, "cluster: {cluster}\nlast token: {}", self.last_token)?;
        for (name, bytes) in &self.names {
            write!(f, "\n{}: {bytes} bytes", text::printable(name))?;
            if let Some((epoch, index)) = self.positions.get(name) {
                write!(f, ", epoch {epoch}, entry {index}")?;
            }
        }
        self.missing.iter().try_for_each(|name| write!(f, "\n{}: missing", text::printable(name)))
    }
}

enum Source {
    Backup(Backup),
    Survivor(Survivor),
}

impl Source {
    fn read(path: &Path) -> Result<Self, Error> {
        if path.is_dir() {
            return Survivor::new(read_state_dir(path)?).map(Self::Survivor);
        }
        let failed = |why| Error::Io(format!("cannot read {}: {why}", path.display()));
        let bytes = std::fs::read(path).map_err(failed)?;
        let mut read = std::pin::pin!(Backup::read(&bytes[..]));
        // The input is in memory, so the task only yields.
        loop {
            if let Poll::Ready(backup) = read.as_mut().poll(&mut Context::from_waker(Waker::noop()))
            {
                return backup.map(Self::Backup);
            }
        }
    }

    fn contents(&self) -> Contents {
        let header = match self {
            Self::Backup(backup) => &backup.header,
            Self::Survivor(survivor) => return survivor.contents(),
        };
        let name = |it: &Section| format!("{}/{}", it.kind, it.name);
        Contents {
            cluster: (header.cluster != 0).then_some(ClusterId(header.cluster)),
            names: header.sections.iter().map(|it| (name(it), it.size)).collect(),
            positions: BTreeMap::new(),
            missing: header.omitted.iter().map(name).collect(),
            last_token: header.last_token,
        }
    }
}

/// Checks all checksums of a backup file, or of the state directory of a stopped voter, and returns
/// what it has. It changes nothing, and needs no right to write. Blocks.
///
/// # Errors
/// [`Error::Invalid`] if the source is damaged or has no state. [`Error::Io`] if it cannot be read,
/// or its node runs.
pub fn verify(source: &Path) -> Result<Contents, Error> {
    let read = Source::read(source)?;
    if matches!(&read, Source::Survivor(survivor) if survivor.is_damaged) {
        let (path, contents) = (source.display(), read.contents());
        return Err(Error::Invalid(format!("{path} has damaged files. The rest is:\n{contents}")));
    }
    Ok(read.contents())
}

/// Makes `state_dir` the directory of the first voter of a new cluster, and returns what `source`
/// had. That is a file of [`Node::backup`](crate::Node::backup), or the directory of a stopped
/// voter. `cluster` is the name for [`Node::builder`](crate::Node::builder) or
/// [`Node::connect`](crate::Node::connect). Blocks.
///
/// **Stop all nodes of the old cluster first.** Afterwards, start this voter and the other ones,
/// which must be empty. Their list and their key may differ from the old ones. The new cluster has
/// another [`ClusterId`], no lease, and higher tokens and revisions. It lacks the writes that the
/// source lacks, and the maps of a directory can end at different moments.
///
/// `state_dir` is empty, or is `source`. The old state then stays in its `set-aside-1`. Otherwise
/// `source` is only read.
///
/// # Errors
/// Those of [`verify`], except that the readable part of a damaged directory is used.
/// [`Error::Invalid`] if another `state_dir` has a state. It gets the whole new state, or none.
pub fn recover(cluster: &str, source: &Path, state_dir: &Path) -> Result<Contents, Error> {
    let (read, random) = (Source::read(source)?, fastrand::Rng::with_seed(random()?));
    let contents = read.contents();
    let seeds = match read {
        Source::Backup(backup) => backup.into_seeds(cluster, wall(), random)?,
        Source::Survivor(survivor) => survivor.into_seeds(cluster, wall(), random)?,
    };
    let is_source = state_dir.canonicalize().is_ok_and(|it| source.canonicalize().ok() == Some(it));
    write_state_dir(state_dir, seeds, is_source).map(|()| contents)
}
