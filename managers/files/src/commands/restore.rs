//! Replaces a file by a backup. The replaced file becomes the newest backup.

use std::io;
use std::path::{Path, PathBuf};

use client::Connection;
use confdb::cluster::Cluster;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::{EXIT_REFUSED, Session};
use crate::backup::Backups;
use crate::entry::{argument, display};

impl Session<'_> {
    pub(super) fn restore(&mut self, file: &Path, generation: Option<u32>) -> io::Result<u8> {
        let backups = self.backups()?;
        let found: Vec<(u32, PathBuf)> = backups.generations_of(file).collect();
        let bytes = file.as_os_str().as_encoded_bytes();
        let (name, directory) = (display(bytes), backups.directory.display());
        let is_missing = |path: &PathBuf| path.symlink_metadata().is_err();
        let is_file = generation
            .and_then(|it| backups.path(file, it).symlink_metadata().ok())
            .is_some_and(|it| !it.is_dir());
        let missing: Vec<PathBuf> =
            backups.below(file).into_iter().filter(|it| !is_file && is_missing(it)).collect();
        if found.is_empty() && missing.is_empty() {
            writeln!(self.out, "{directory} has no backup of {name}.")?;
            return Ok(EXIT_REFUSED);
        }
        let Some(generation) = generation else {
            for (number, path) in found {
                let modified = Timestamp::try_from(std::fs::symlink_metadata(&path)?.modified()?);
                let modified = modified.unwrap_or_default().to_zoned(TimeZone::system());
                let modified = modified.strftime("%Y-%m-%d %H:%M");
                writeln!(
                    self.out,
                    "{number}  {modified}  {}",
                    display(path.as_os_str().as_encoded_bytes())
                )?;
            }
            if !missing.is_empty() {
                writeln!(
                    self.out,
                    "{} missing files below it have backups; 1 restores them.",
                    missing.len()
                )?;
            }
            writeln!(
                self.out,
                "Restore one of them: cluster files restore {} NUMBER",
                argument(bytes)
            )?;
            return Ok(0);
        };
        let has_own = found.iter().any(|(number, _)| *number == generation);
        if !has_own && (missing.is_empty() || generation != 1) {
            writeln!(self.out, "{directory} has no backup {generation} of {name}.")?;
            return Ok(EXIT_REFUSED);
        }
        if has_own {
            backups.restore(file, generation)?;
        }
        restore_missing(&backups, file, &missing)?;
        if !missing.is_empty() {
            writeln!(self.out, "Only these files had a backup, which may be old:")?;
        }
        for path in missing.iter().filter(|it| !is_missing(it)) {
            writeln!(self.out, "  {}", display(path.as_os_str().as_encoded_bytes()))?;
        }
        writeln!(
            self.out,
            "Restored {name}. cluster files push distributes it to the other nodes."
        )?;
        Ok(0)
    }

    /// The settings of the running configuration.
    pub(super) fn backups(&self) -> io::Result<Backups> {
        let text = Connection::open(&self.paths.socket, "cluster-files")
            .and_then(|mut daemon| daemon.running())
            .map_err(|why| io::Error::other(format!("the settings cannot be read: {why}")))?
            .text;
        let read = Cluster::read(&confdb::load::parse("cluster.conf", &text).tree);
        let files = read.ok().and_then(|reading| reading.cluster.files);
        let files = files.ok_or_else(|| io::Error::other("cluster.conf has no element files"))?;
        Ok(Backups {
            directory: PathBuf::from(files.backup_directory),
            generations: files.backup_generations,
        })
    }
}

/// Restores the newest backups of files below the directory `file`.
fn restore_missing(backups: &Backups, file: &Path, missing: &[PathBuf]) -> io::Result<()> {
    // Only directories lead to a restored file: a link could lead anywhere.
    let is_inside = |path: &Path| {
        let mut above = path.ancestors().skip(1).take_while(|it| it.starts_with(file));
        above.all(|it| it.symlink_metadata().map_or(true, |it| it.is_dir()))
    };
    for path in missing.iter().filter(|it| it.symlink_metadata().is_err() && is_inside(it)) {
        backups
            .generations_of(path)
            .next()
            .map_or(Ok(()), |(newest, _)| backups.restore(path, newest))?;
    }
    Ok(())
}
