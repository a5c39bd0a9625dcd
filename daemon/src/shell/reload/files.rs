//! Configuration files on disk: the one in use, the next version while all nodes agree on it, and
//! earlier versions.
//!
//! The file in use is replaced atomically: the new text is written under another name, synced, and
//! renamed. A start therefore never reads a partial text. Only files made by this module are
//! removed: their names end in a version, or in a version and `.new`.
//!
//! | name | content |
//! |---|---|
//! | `cluster.conf` | in use |
//! | `files.conf` | the element `files` of `cluster.conf`, if that names this file |
//! | `cluster.conf.7.new` | version 7, accepted by this node, perhaps not yet by all |
//! | `cluster.conf.6` | version 6, in use before |
//!
//! Staged and earlier versions are complete. Only the text in use can be in two files, and
//! [`ConfigFile::separate`] makes them from a complete one, which is valid all the time.
//!
//! A text with a secret or a command line has no permissions for others, from any source.
//!
//! If the configuration comes from an LDAP directory, the file is this node's copy of it. The copy
//! is kept with the other persistent state of the node, and only its owner can read it. The
//! staged and earlier versions of a `corosync.conf` are there, too: `corosync.conf.0.3` is the
//! third change of a text without a number.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use confdb::edit::own_file::{self, Separated};
use confdb::replica::edition::MAX_ACCEPTED;
use confdb::replica::version::{has_revision, name, number, parse, rank};
use confdb::replica::{Digest, Edition, MAX_TEXT_LEN};
use confdb::secrets::is_confidential;
use os::file::{
    OTHERS, PRIVATE, commit, protect_with_copies, replace_with, stage, sync_directory_of,
};
use rustix::fs::{Access, access};

use crate::options::{Loader, Options};
use crate::shell::disk::{DiskError, make_dir};

/// Maximum number of earlier texts that are kept.
const MAX_KEPT: usize = 50;

/// Older texts are removed if all together are larger, bytes.
const MAX_KEPT_BYTES: u64 = 8 << 20;

/// Number of earlier texts that are kept whatever their size.
const MIN_KEPT: usize = 8;

/// Configuration file in use, with its staged and earlier versions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::shell) struct ConfigFile {
    /// The name as it was given, which may be a symbolic link.
    path: PathBuf,
    /// Whether only the owner can read the file, because its source requires a login.
    private: bool,
}

impl ConfigFile {
    /// The file with this name. If the name is a symbolic link, its target is replaced.
    pub(in crate::shell) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), private: false }
    }

    /// The file that the name refers to now. An operator may change a link at any time.
    fn target(&self) -> PathBuf {
        fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone())
    }

    /// The file for a node with these options.
    pub(in crate::shell) fn of(options: &Options) -> Self {
        let private = options.loader() == Loader::Directory;
        Self { private, ..Self::new(&options.config_path()) }
    }

    /// The file beside which versions like this one are staged and kept.
    pub(in crate::shell) fn of_versions(options: &Options, version: u64) -> Self {
        if has_revision(version) {
            Self { path: options.lib_dir.join("corosync.conf"), private: true }
        } else {
            Self::of(options)
        }
    }

    /// Puts a text in use during a start, without the agreement of other nodes, and keeps the
    /// previous text.
    pub(in crate::shell) fn adopt(&self, version: u64, text: &[u8]) -> Result<(), DiskError> {
        let old = self.in_use().unwrap_or_default();
        if old == text {
            return Ok(());
        }
        let read = confdb::load::configuration("", &old).ok();
        let from = read.map_or(0, |read| u64::from(read.cluster.config_version));
        make_dir(&self.dir())?;
        self.activate(version, text, from, &old)
    }

    /// Path of the file in use.
    pub(in crate::shell) fn path(&self) -> &Path {
        &self.path
    }

    /// Why no new version can be written beside the one in use; `None` if it can.
    pub(in crate::shell) fn closed(&self) -> Option<String> {
        let target = self.target();
        let dir = target.parent()?;
        let why = io::Error::from(access(dir, Access::WRITE_OK).err()?);
        Some(format!(
            "{} cannot be written ({why}): this node refuses new versions of the configuration; \
             move the file, or allow its directory with ReadWritePaths= in the unit of the service",
            dir.display()
        ))
    }

    /// Reads the text in use.
    pub(in crate::shell) fn read(&self) -> Result<Vec<u8>, ReadError> {
        let path = || self.path.clone();
        let text = bounded(&self.path).map_err(|source| ReadError::Io { path: path(), source })?;
        let text = complete(&self.path, text)?;
        if text.len() > MAX_TEXT_LEN {
            return Err(ReadError::TooLarge(path()));
        }
        Ok(text)
    }

    /// Corrects the modes of the files in use and of their copies. A caller may ignore the error:
    /// [`super::Reload::protect`] follows each start and each change, and reports it.
    pub(in crate::shell) fn protect(&self) -> io::Result<()> {
        let part = own_file::reference(&bounded(&self.path).unwrap_or_default());
        let part = part.map_or(Ok(()), |name| protect(&self.target().with_file_name(name)));
        protect(&self.path).and(part)
    }

    /// The complete text in use.
    fn in_use(&self) -> io::Result<Vec<u8>> {
        complete(&self.path, bounded(&self.path)?).map_err(io::Error::other)
    }

    /// Moves the element `files` of the text in use to the file that it names. The previous content
    /// of that file is kept with the suffix `.old`.
    pub(in crate::shell) fn separate(&self) -> Result<(), DiskError> {
        let text = bounded(&self.path).unwrap_or_default();
        let Some(Separated { conf, name, part }) = own_file::separate(&text) else { return Ok(()) };
        let target = self.target();
        let path = target.with_file_name(name);
        if self.private || path == target {
            return Ok(());
        }
        if bounded(&path).is_ok_and(|old| old != part) {
            let old = path.with_extension("conf.old");
            let _ = fs::remove_file(&old);
            fs::hard_link(&path, &old).map_err(fail("keep the old file as", &old))?;
        }
        for (path, text) in [(&path, part), (&target, conf)] {
            let new = path.with_extension("conf.new");
            replace_with(path, &new, |new| self.write(new, &text)).map_err(fail("write", path))?;
        }
        Ok(())
    }

    /// Writes a text beside the one in use, with the same mode and owner. The text is on stable
    /// storage on return.
    pub(super) fn stage(&self, version: u64, text: &[u8]) -> Result<(), DiskError> {
        let new = self.new_name(version);
        stage(&new, |new| self.write(new, text)).map_err(fail("create", &new))
    }

    /// Replaces the content `old` of the file. Does nothing if it has been edited in the meantime.
    pub(super) fn replace(&self, version: u64, old: &[u8], text: &[u8]) -> Result<(), DiskError> {
        let replaced = self.stage(version, text).and_then(|()| {
            let target = self.target();
            if bounded(&target).is_ok_and(|now| now == old) {
                commit(&target, &self.new_name(version)).map_err(fail("replace", &target))?;
            }
            Ok(())
        });
        self.unstage(version);
        replaced
    }

    /// Writes a file with the mode and owner of the one in use, or with fewer permissions.
    fn write(&self, new: &Path, text: &[u8]) -> io::Result<()> {
        let is_confidential = self.private || is_confidential(text);
        let mut file = self.create(new, is_confidential)?;
        if self.private {
            file.set_permissions(fs::Permissions::from_mode(PRIVATE))?;
        } else if let Ok(old) = self.path.metadata() {
            let denied = if is_confidential { OTHERS } else { 0 };
            file.set_permissions(fs::Permissions::from_mode(old.mode() & !denied))?;
            let now = file.metadata()?;
            if (now.uid(), now.gid()) != (old.uid(), old.gid()) {
                fchown(&file, Some(old.uid()), Some(old.gid())).map_err(|why| {
                    io::Error::new(why.kind(), format!("cannot set its owner: {why}"))
                })?;
            }
        }
        file.write_all(text)?;
        file.sync_all()
    }

    fn create(&self, path: &Path, is_confidential: bool) -> io::Result<File> {
        let mut how = OpenOptions::new();
        how.write(true).create_new(true);
        // A user who opens the file before it gets its final mode could read it later.
        if is_confidential || self.path.exists() {
            how.mode(PRIVATE);
        }
        how.open(path)
    }

    /// Removes a staged text.
    pub(super) fn unstage(&self, version: u64) {
        // A missing file does not need to be removed.
        let _ = fs::remove_file(self.new_name(version));
    }

    /// Puts a staged text in use, and keeps the previous text, `old`, as version `from`. If an
    /// operator edited the file in use, the file already has the new text.
    pub(super) fn activate(
        &self,
        version: u64,
        text: &[u8],
        from: u64,
        old: &[u8],
    ) -> Result<(), DiskError> {
        self.keep(from, old)?;
        if self.in_use().is_ok_and(|now| now == text) {
            self.unstage(version);
            sync_directory_of(&self.target()).map_err(fail("sync directory", &self.dir()))?;
        } else {
            let new = self.new_name(version);
            if !bounded(&new).is_ok_and(|staged| staged == text) {
                self.stage(version, text)?;
            }
            commit(&self.target(), &new).map_err(fail("replace", &self.path))?;
        }
        self.clean(version);
        let separated = self.separate();
        if is_confidential(text) || is_confidential(old) {
            let _ = self.protect();
        }
        separated
    }

    /// Keeps a text that was in use.
    pub(super) fn keep(&self, version: u64, text: &[u8]) -> Result<(), DiskError> {
        let old = self.old_name(version);
        if text.is_empty() || bounded(&old).is_ok_and(|kept| kept == text) {
            return Ok(());
        }
        let _ = fs::remove_file(&old);
        if bounded(&self.path).is_ok_and(|now| now == text)
            && fs::hard_link(self.target(), &old).is_ok()
        {
            return Ok(());
        }
        self.stage(version, text)?;
        let new = self.new_name(version);
        commit(&old, &new).map_err(fail("keep the old configuration as", &old))
    }

    /// The text that was in use as this version, if it is still kept.
    pub(super) fn kept(&self, version: u64) -> Option<Vec<u8>> {
        bounded(&self.old_name(version)).ok()
    }

    /// Returns the texts that this node may have accepted before it was stopped: the newest
    /// complete ones beside the file in use, in ascending order. Removes files that are no longer
    /// needed.
    pub(in crate::shell) fn left_behind(&self, running: u64) -> Vec<Edition> {
        let mut found = Vec::new();
        for (name, kind) in self.beside() {
            let Kind::New(version) = kind else { continue };
            let text = bounded(&name).unwrap_or_default();
            let configuration = confdb::load::configuration("", &text).ok();
            let whole = configuration.is_some_and(|read| {
                has_revision(version) || u64::from(read.cluster.config_version) == number(version)
            });
            if whole && rank(version) > rank(running) {
                found.push(Edition { version, digest: Digest::of(&text) });
            } else {
                let _ = fs::remove_file(name);
            }
        }
        found.sort();
        let beyond = found.len().saturating_sub(MAX_ACCEPTED);
        for Edition { version, .. } in found.drain(..beyond) {
            self.unstage(version);
        }
        found
    }

    /// File of the newest version that was in use before.
    pub(in crate::shell) fn newest_kept(&self) -> Option<PathBuf> {
        let kept = self.beside().into_iter().filter_map(|(name, kind)| match kind {
            // An earlier corosync.conf would count as an edit, and replace the one in use.
            Kind::Old(version) => (!has_revision(version)).then(|| (rank(version), name)),
            Kind::New(_) => None,
        });
        kept.max().map(|(_, name)| name)
    }

    /// Removes the oldest versions beyond the limits, and staged texts up to this version.
    pub(super) fn clean(&self, version: u64) {
        let mut old: Vec<((u64, u64), PathBuf)> = Vec::new();
        for (name, kind) in self.beside() {
            match kind {
                Kind::Old(version) => old.push((rank(version), name)),
                Kind::New(staged) if rank(staged) <= rank(version) => {
                    drop(fs::remove_file(name));
                }
                Kind::New(_) => {}
            }
        }
        old.sort();
        let mut bytes = 0;
        for (place, (_, name)) in old.into_iter().rev().enumerate() {
            bytes += name.metadata().map_or(0, |file| file.len());
            if place >= MAX_KEPT || (place >= MIN_KEPT && bytes > MAX_KEPT_BYTES) {
                let _ = fs::remove_file(name);
            }
        }
    }

    fn beside(&self) -> Vec<(PathBuf, Kind)> {
        let target = self.target();
        let Some(base) = target.file_name().map(|name| format!("{}.", name.to_string_lossy()))
        else {
            return Vec::new();
        };
        let names = fs::read_dir(self.dir()).into_iter().flatten().flatten();
        let kinds = names.filter_map(|entry| {
            let name = entry.file_name();
            let rest = name.to_str()?.strip_prefix(&base)?;
            let kind = match rest.strip_suffix(".new") {
                Some(version) => Kind::New(parse(version)?),
                None => Kind::Old(parse(rest)?),
            };
            Some((entry.path(), kind))
        });
        kinds.collect()
    }

    fn new_name(&self, version: u64) -> PathBuf {
        self.named(&format!(".{}.new", name(version)))
    }

    fn old_name(&self, version: u64) -> PathBuf {
        self.named(&format!(".{}", name(version)))
    }

    fn named(&self, end: &str) -> PathBuf {
        let mut name = self.target().into_os_string();
        name.push(end);
        name.into()
    }

    fn dir(&self) -> PathBuf {
        let target = self.target();
        let parent = target.parent().filter(|dir| !dir.as_os_str().is_empty());
        parent.unwrap_or(Path::new(".")).to_owned()
    }
}

/// Type of a file beside the one in use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    New(u64),
    Old(u64),
}

/// Why the file in use cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("cannot read the configuration {}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("{} is larger than {MAX_TEXT_LEN} bytes", .0.display())]
    TooLarge(PathBuf),
    /// The file that contains the element `files` cannot be read.
    #[error("{}", own_file::unreadable(name, why))]
    IncludedIo { name: String, why: io::Error },
    /// That file is invalid.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Included(Vec<confdb::Problem>),
}

/// Takes the permissions of others from a file and its copies, if they have secrets.
pub(in crate::shell) fn protect(path: &Path) -> io::Result<()> {
    protect_with_copies(path, |file| bounded(file).is_ok_and(|text| is_confidential(&text)))
}

/// Like [`protect`], for a single file whose text does not show that it is secret.
pub(in crate::shell) fn protect_secret(path: &Path) -> io::Result<()> {
    path.canonicalize().map_or(Ok(()), |path| protect_with_copies(&path, |file| file == path))
}

fn bounded(path: &Path) -> io::Result<Vec<u8>> {
    text::read_file(path, MAX_TEXT_LEN)
}

/// Inserts the element `files` into a `cluster.conf` that names another file for it.
pub(in crate::shell) fn complete(path: &Path, text: Vec<u8>) -> Result<Vec<u8>, ReadError> {
    let Some(name) = own_file::reference(&text) else { return Ok(text) };
    let path = path.canonicalize().as_deref().unwrap_or(path).with_file_name(name);
    let source = path.display().to_string();
    let part = bounded(&path).map_err(|why| ReadError::IncludedIo { name: source.clone(), why })?;
    own_file::include(&text, &source, &part).map_err(ReadError::Included)
}

fn fail(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> DiskError + use<> {
    let path = path.to_owned();
    move |source| DiskError::Io { what, path, source }
}

#[cfg(test)]
mod tests;
