//! The parts of the jobs on the configuration file that only a `corosync.conf` needs.
//!
//! The file belongs to the administrator. It is replaced only if it is [`Standing::Outdated`], and
//! the node works without that on a read-only file system.
//!
//! A higher revision does not make a file [`Standing::Newer`], since nodes that are apart count
//! revisions independently. The file must descend from the present version of the cluster, like a
//! fast-forward in Git, or have a higher `config_version` than all texts of the cluster so far.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use confdb::load::corosync::{Details, common_digest, decoded};
use confdb::replica::version::{has_revision, number, rank, shown};
use tracing::{info, warn};

use super::files::ConfigFile;
use super::{Done, ReloadError, Text, Worker, limited, revision};
use crate::settings::{KeySource, Settings};
use crate::shell::disk::DiskError;
use crate::stack::command::RequestId;

/// The first link of a text, as far as it concerns one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct FirstLink {
    pub(super) number: u8,
    /// Host name or address of the node on this link.
    pub(super) host: String,
}

impl FirstLink {
    /// The first link of the running node; `None` unless this is a `corosync.conf` with that node.
    pub(super) fn of(text: &[u8], running: &Settings) -> Option<Self> {
        let read = read(text)?;
        let number = *Details::of(&read.tree, &read.cluster)?.link_numbers.first()?;
        let node = read.cluster.nodes.iter().find(|node| node.id.get() == running.me.get())?;
        Some(Self { number, host: node.host().to_owned() })
    }
}

fn read(text: &[u8]) -> Option<confdb::Configuration> {
    let is_corosync = confdb::load::corosync::is_corosync("", text);
    is_corosync.then(|| confdb::load::configuration("", text).ok())?
}

fn config_version(text: &[u8]) -> u32 {
    read(text).map_or(0, |read| read.cluster.config_version)
}

fn is_read_only(why: &DiskError) -> bool {
    matches!(why, DiskError::Io { source, .. } if source.kind() == ErrorKind::ReadOnlyFilesystem)
}

/// How the file of this node relates to a text of the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Standing {
    /// The same, except for keys of this host.
    Equal,
    /// Not edited since this node shared it with the cluster, which has a later version now.
    Outdated,
    /// A descendant of that version, or a file with a higher `config_version`.
    Newer,
    /// Both were changed, or their order is unknown.
    Diverged,
}

/// The `corosync.conf` of this node.
#[derive(Clone, Debug)]
pub(super) struct OwnFile {
    pub(super) file: ConfigFile,
    /// Place of the staged and earlier texts.
    versions: ConfigFile,
    lib_dir: PathBuf,
}

impl OwnFile {
    /// Compares the content `own` of the file with a version of the cluster.
    pub(super) fn standing(&self, own: &[u8], version: u64, text: &[u8]) -> Standing {
        let stored = |text: &[u8]| revision::of_shared(&self.lib_dir, text).map(rank);
        let is_same = |other: &[u8]| common_digest(other) == common_digest(text);
        let was_used = || self.versions.kept(version).is_some_and(|kept| is_same(&kept));
        match stored(own) {
            _ if is_same(own) => Standing::Equal,
            Some(shared) if shared < rank(version) => Standing::Outdated,
            _ if u64::from(config_version(own)) > number(version) => Standing::Newer,
            // The members have missed a reload.
            Some(shared) if shared > rank(version) && was_used() => Standing::Newer,
            // The file was edited, and the cluster has not changed since this node shared it.
            None if stored(text).is_some_and(|shared| shared >= rank(version)) => Standing::Newer,
            Some(_) | None => Standing::Diverged,
        }
    }

    /// Whether the file with the content `own` has this text, or [`OwnFile::update`] replaces it.
    /// Any other file could count as the newer one after the next start.
    pub(super) fn gives_way(&self, own: &[u8], new: &Text) -> bool {
        match self.standing(own, new.version, &new.text) {
            Standing::Equal => true,
            Standing::Outdated => {
                config_version(own) <= config_version(&new.text) && self.file.closed().is_none()
            }
            Standing::Newer | Standing::Diverged => false,
        }
    }

    /// Stores a version of the cluster as that of the file, if the file has its text.
    fn record(&self, version: u64, text: &[u8]) -> Result<(), DiskError> {
        let own = self.file.read().ok().filter(|own| common_digest(own) == common_digest(text));
        let Some(own) = own else { return Ok(()) };
        revision::store(&self.lib_dir, version, config_version(&own), &own)
    }

    /// Writes a trial copy beside the file, unless that has the text already or is read-only.
    pub(super) fn check_writable(&self, new: &Text) -> Result<(), DiskError> {
        if self.file.read().is_ok_and(|own| common_digest(&own) == common_digest(&new.text)) {
            return Ok(());
        }
        let written = self.file.stage(new.version, &new.text);
        self.file.unstage(new.version);
        written.or_else(|why| if is_read_only(&why) { Ok(()) } else { Err(why) })
    }

    /// Replaces an outdated file, unless it is read-only. Returns whether the file has the text.
    pub(super) fn update(&self, new: &Text) -> Result<bool, DiskError> {
        let Text { version, text, in_use, .. } = new;
        let own = self.file.read().unwrap_or_default();
        let (path, name) = (self.file.path().display(), shown(*version));
        let why = match self.standing(&own, *version, text) {
            Standing::Equal => return Ok(true),
            Standing::Newer if *in_use => return Ok(false),
            Standing::Newer | Standing::Diverged => "it has other changes".to_owned(),
            Standing::Outdated if config_version(&own) > config_version(text) => {
                "it has a higher config_version".to_owned()
            }
            Standing::Outdated => match self.file.replace(*version, &own, text) {
                Ok(()) => {
                    info!(target: "CMAN", "{path} has version {name} now");
                    return Ok(true);
                }
                Err(why) if is_read_only(&why) => why.to_string(),
                Err(why) => return Err(why),
            },
        };
        warn!(
            target: "confdb",
            "version {name} is in use, but {path} stays as it is: {why}; copy the right file to \
             all nodes, and reload"
        );
        Ok(false)
    }

    /// Handles the switch from the text `old` with the version `from` to a new one.
    pub(super) fn activate(&self, new: &Text, from: u64, old: &[u8]) -> Result<(), DiskError> {
        // A member that votes on a change shares the text before it, even without quorum.
        if !new.in_use {
            self.record(from, old)?;
        }
        self.versions.keep(from, old)?;
        self.update(new)?;
        self.record(new.version, &new.text)?;
        self.versions.clean(new.version);
        Ok(())
    }
}

impl Worker {
    /// `None` with a `cluster.conf`.
    pub(super) fn own_file(&self) -> Option<OwnFile> {
        has_revision(self.newest.0).then(|| OwnFile {
            file: self.file.clone(),
            versions: self.versions.clone(),
            lib_dir: self.options.lib_dir.clone(),
        })
    }

    /// Stores the version in use as that of the file, if the file has its text.
    pub(super) async fn share(&self) {
        let (Some(file), (version, text)) = (self.own_file(), self.newest.clone()) else { return };
        let record = move || Ok(file.record(version, &text)?);
        if let Err(why) = limited("write", record).await {
            warn!(target: "confdb", "cannot store the version of corosync.conf: {why}");
        }
    }

    /// Reads the other inputs of a reload, which may change while the file `own` does not: the key,
    /// the files in `uidgid.d`, and the ids of the users. Returns `own`, and applies nothing.
    pub(super) async fn read_local_inputs(&self, own: Vec<u8>) -> Result<Vec<u8>, ReloadError> {
        let Some(file) = self.own_file() else { return Ok(own) };
        self.share().await;
        let (version, text) = self.newest.clone();
        let read = move || {
            let before_restore = revision::to_outrank(&file.lib_dir, &own);
            Ok((file.standing(&own, version, &text), before_restore, own))
        };
        let (standing, before_restore, own) = limited("read", read).await?;
        let is_outdated = standing == Standing::Outdated;
        let text = Arc::clone(&self.newest.1);
        let new = match limited("check", self.check(Arc::clone(&text))).await {
            Err(why) if is_outdated || standing == Standing::Equal => return Err(why),
            // A changed file may correct the error, and is checked when it is proposed.
            new => new.ok(),
        };
        // Fails only when the shell is gone.
        let _ = self.done.send(Done::FileRead { text, new, is_outdated, before_restore }).await;
        Ok(own)
    }

    /// Evaluates the present files like a reload, but stores nothing.
    pub(super) async fn compare(&self) -> Done {
        let (file, used) = (self.file.clone(), Arc::clone(&self.newest.1));
        let check = self.check(Arc::clone(&used));
        let compare =
            move || (common_digest(&file.read()?) == common_digest(&used)).then(check).transpose();
        Done::Compared(limited("compare", compare).await)
    }

    /// Overrides a key until the next reload, unless the value is invalid.
    pub(super) async fn set(&mut self, request: RequestId, key: String, value: String) -> Done {
        let mut overrides = self.overrides.clone();
        overrides.insert(key, value);
        // The key of this evaluation is never used, so the key file need not exist.
        let unused = Some(KeySource::Name(b"unused".to_vec()));
        let new = limited("check", self.check_with_key(self.text_with(&overrides), unused)).await;
        if new.is_ok() {
            self.overrides = overrides;
        }
        Done::Overridden(request, Arc::clone(&self.newest.1), new)
    }

    /// The text in use with these keys.
    fn text_with(&self, keys: &BTreeMap<String, String>) -> Arc<[u8]> {
        // Only UTF-16 is converted. Comments in another encoding keep their bytes.
        let text = &self.newest.1;
        let wide = decoded(text).filter(|_| text.contains(&0));
        let text = wide.map_or_else(|| text.to_vec(), String::into_bytes);
        let end = if text.contains(&b'\n') { "\n" } else { "\r" };
        // Sections with one name are merged, and the last value of a key counts.
        let sections = keys.iter().filter_map(|(key, value)| {
            let (section, name) = key.split_once('.')?;
            Some(format!("{end}{section} {{{end}{name}: {value}{end}}}"))
        });
        text.into_iter().chain(sections.flat_map(String::into_bytes)).collect()
    }
}
