//! The files that select the engine of a host.
//!
//! | selection | `corosync.service` | libraries |
//! |---|---|---|
//! | [`Selection::Corosync`] | the unit of Corosync | Corosync's |
//! | [`Selection::DropIn`] | the same, with a drop-in that starts `clusterd` | ours |
//! | [`Selection::Alias`] | an alias of `clusterd.service`, if there is a `cluster.conf` | ours |
//!
//! The linker prefers the directory of the first file in `/etc/ld.so.conf.d`. Every file is written
//! under a temporary name, synced and then renamed.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

const UNIT: &str = "etc/systemd/system/corosync.service";
const DROP_IN: &str = "etc/systemd/system/corosync.service.d/clusterd.conf";
/// A link to the daemon, which gives its process the name `corosync`.
const PROGRAM: &str = "etc/systemd/system/corosync.service.d/corosync";
const LINKER: &str = "etc/ld.so.conf.d/00-clusterd.conf";
const CLUSTERD_UNIT: &str = "clusterd.service";

/// Directories of units, the one with the highest priority first.
const UNIT_DIRECTORIES: [&str; 3] =
    ["etc/systemd/system", "usr/lib/systemd/system", "lib/systemd/system"];

const DROP_IN_TEXT: &str = include_str!("corosync.service.conf");

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::cluster) enum Selection {
    Corosync,
    DropIn,
    Alias,
}

impl Selection {
    /// The unit that runs the engine.
    pub(super) fn unit(self) -> &'static str {
        match self {
            Self::Corosync | Self::DropIn => "corosync.service",
            Self::Alias => CLUSTERD_UNIT,
        }
    }
}

/// The files of a host below `root`.
#[derive(Clone, Debug)]
pub(in crate::cluster) struct Files {
    pub(in crate::cluster) root: PathBuf,
}

impl Files {
    pub(in crate::cluster) fn selection(&self) -> Selection {
        let target = fs::read_link(self.root.join(UNIT));
        if target.is_ok_and(|target| target.ends_with(CLUSTERD_UNIT)) {
            Selection::Alias
        } else if self.root.join(DROP_IN).exists() {
            Selection::DropIn
        } else {
            Selection::Corosync
        }
    }

    /// Whether the unit of Corosync is installed.
    pub(super) fn has_corosync(&self) -> bool {
        self.root.join("usr/sbin/corosync").exists()
    }

    /// The replacements of Corosync's libraries, one directory for each architecture.
    pub(super) fn library_directories(&self) -> Vec<PathBuf> {
        let lib = self.root.join("usr/lib");
        let inner = fs::read_dir(&lib).into_iter().flatten().flatten().map(|entry| entry.path());
        let all = inner
            .chain([lib, self.root.join("usr/lib64")])
            .map(|directory| directory.join("clusterd"));
        let mut found: Vec<PathBuf> =
            all.filter(|directory| directory.join("libcpg.so.4").exists()).collect();
        found.sort();
        found
    }

    /// Writes the files of a selection. `systemctl daemon-reload` and `ldconfig` must follow.
    pub(super) fn select(&self, selection: Selection) -> io::Result<()> {
        if selection == Selection::Corosync {
            remove(&self.root.join(LINKER))?;
        } else {
            let line = |directory: &PathBuf| {
                let path = directory.strip_prefix(&self.root).unwrap_or(directory);
                format!("/{}\n", path.display())
            };
            let lines: String = self.library_directories().iter().map(line).collect();
            if !lines.is_empty() {
                replace(&self.root.join(LINKER), |path| write(path, &lines))?;
            }
        }
        if selection != Selection::DropIn {
            remove(&self.root.join(DROP_IN))?;
            remove(&self.root.join(PROGRAM))?;
        }
        match selection {
            Selection::Alias => {
                let directories =
                    UNIT_DIRECTORIES.iter().map(|directory| Path::new("/").join(directory));
                let units = directories.map(|directory| directory.join(CLUSTERD_UNIT));
                let below = |path: &PathBuf| self.root.join(path.strip_prefix("/").unwrap_or(path));
                let unit =
                    units.into_iter().find(|path| below(path).exists()).ok_or_else(|| {
                        io::Error::new(io::ErrorKind::NotFound, "clusterd.service is not installed")
                    })?;
                replace(&self.root.join(UNIT), |path| symlink(&unit, path))
            }
            Selection::Corosync | Selection::DropIn => {
                if self.selection() == Selection::Alias {
                    remove(&self.root.join(UNIT))?;
                }
                if selection == Selection::DropIn {
                    replace(&self.root.join(PROGRAM), |path| symlink("/usr/sbin/clusterd", path))?;
                    replace(&self.root.join(DROP_IN), |path| write(path, DROP_IN_TEXT))?;
                }
                Ok(())
            }
        }
    }
}

/// Removes a file if it exists.
fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(why) if why.kind() != io::ErrorKind::NotFound => Err(why),
        Err(_) => Ok(()),
        Ok(()) => sync_directories(path),
    }
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// Syncs the directory of a file, and the one above it, in which that directory may be new.
fn sync_directories(path: &Path) -> io::Result<()> {
    path.ancestors().skip(1).take(2).try_for_each(|directory| File::open(directory)?.sync_all())
}

/// Creates a file or link under a temporary name that neither systemd nor the linker reads, and
/// renames it.
fn replace(path: &Path, make: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    os::file::replace_with(path, &path.with_extension("new"), make)?;
    sync_directories(path)
}

#[cfg(test)]
mod tests;
