//! Copies of replaced and removed files: `/etc/hosts` becomes `etc/hosts.~1~` in the backup
//! directory. Generation 1 is the newest one.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use runtime::planted;
use rustix::fs::RenameFlags;
use sha2::{Digest, Sha256};

use crate::accounts::Access;
use crate::disk::{self, Unsynced};
use crate::entry::Entry;
use crate::metadata;
use crate::place::{Place, Stat, optional};
use crate::rules::TEMPORARY;

/// Maximum length of a file name in bytes, without the generation. Longer names are replaced by
/// their digest.
const MAX_NAME: usize = 240;

/// The backup directory of a host.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Backups {
    pub(crate) directory: PathBuf,
    /// Number of copies of each file.
    pub(crate) generations: u32,
}

impl Backups {
    /// The copy of a file, whether it exists or not.
    #[must_use]
    pub(crate) fn path(&self, file: &Path, generation: u32) -> PathBuf {
        let name = file.file_name().unwrap_or(OsStr::new("root")).as_bytes();
        let name = match name.len() {
            ..=MAX_NAME => name.to_vec(),
            _ => const_hex::encode(Sha256::digest(name)).into_bytes(),
        };
        let name = [&name[..], format!(".~{generation}~").as_bytes()].concat();
        let parent = file.parent().unwrap_or(Path::new("/"));
        let parent = parent.strip_prefix("/").unwrap_or(parent);
        self.directory.join(parent).join(OsString::from_vec(name))
    }

    /// Existing generations of a file, the newest first.
    pub(crate) fn generations_of(&self, file: &Path) -> impl Iterator<Item = (u32, PathBuf)> {
        let paths = (1..=self.generations).map(|number| (number, self.path(file, number)));
        paths.filter(|(_, path)| fs::symlink_metadata(path).is_ok())
    }

    /// Opens the copy of a file that has the content of `entry`.
    pub(crate) fn find(&self, file: &Path, entry: &Entry) -> io::Result<File> {
        let open = |(_, path): (u32, PathBuf)| {
            let place = Place::of(&path).ok()?;
            place.stat().ok()?.filter(|it| it.is_file() && it.size == entry.size)?;
            let digest = metadata::digest(&place.open().ok()?, entry.size).ok()?;
            place.open().ok().filter(|_| digest == entry.content)
        };
        self.generations_of(file).find_map(open).ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn is_off(&self) -> bool {
        self.generations == 0 || planted!(NoBackup)
    }

    /// The place of the newest copy of a file. Creates its directory.
    fn newest(&self, file: &Path) -> io::Result<Place> {
        create_place(&self.path(file, 1)).map_err(|why| disk::explain(&self.directory, &why))
    }

    /// Makes sure that [`Backups::save`] needs no more space. If a link is not possible, the file
    /// at `place` is copied to `copy`.
    pub(crate) fn reserve(
        &self,
        place: &Place,
        file: &Path,
        copy: &Path,
        unsynced: &mut Unsynced,
    ) -> io::Result<()> {
        let Some(stat) = place.stat()?.filter(|_| !self.is_off()) else { return Ok(()) };
        let newest = self.newest(file)?;
        if stat.is_directory()
            || stat.has_links()
            || Stat::of(&newest.directory)?.mount != stat.mount
        {
            let copy = create_place(copy)?;
            copy.remove()?;
            optional(metadata::copy(place, &copy))
                .map_err(|why| disk::explain(&self.directory, &why))?;
            copy.open().map_or(Ok(()), |file| unsynced.add(file))?;
        }
        Ok(())
    }

    /// Saves the file at `place` as the newest copy of `file`, before it is replaced or removed. Of
    /// a directory, only the owner and permissions are saved. Saving it again has no effect.
    pub(crate) fn save(
        &self,
        place: &Place,
        file: &Path,
        reserved: Option<&Path>,
        unsynced: &mut Unsynced,
    ) -> io::Result<()> {
        let Some(stat) = place.stat()?.filter(|_| !self.is_off()) else { return Ok(()) };
        let newest = self.newest(file)?;
        let is_copy = |copy: &Place| {
            let read = |place: &Place| {
                let (entry, _) = metadata::read(place, place.stat().ok()??).ok()??;
                Some(entry)
            };
            let is_similar = copy
                .stat()
                .is_ok_and(|it| it.is_some_and(|it| it.size == stat.size || it.is_directory()));
            is_similar
                && read(copy).zip(read(place)).is_some_and(|(one, other)| one.is_same(&other))
        };
        if is_copy(&newest) {
            return Ok(());
        }
        // The copy is complete before the oldest one is removed.
        let next = match reserved.and_then(|it| Place::of(it).ok()).filter(is_copy) {
            Some(reserved) => reserved,
            None => {
                let next = Place::new(&newest.directory, format!("{TEMPORARY}backup"));
                next.remove()?;
                // A link costs nothing. Another name of the file would change the copy too.
                if stat.is_directory() || stat.has_links() || place.link(&next).is_err() {
                    metadata::copy(place, &next).inspect_err(|_| drop(next.remove()))?;
                    next.open().map_or(Ok(()), |file| file.sync_all())?;
                }
                next
            }
        };
        self.make_room(file)?;
        next.rename(&newest, RenameFlags::empty())?;
        unsynced.add(&newest.directory)
    }

    /// Removes the newest copy of a file that has stayed in its place, if it is a link to it.
    pub(crate) fn unlink(&self, file: &Path, stat: &Stat) {
        let newest = self.path(file, 1);
        let is_link =
            |it: fs::Metadata| (it.dev(), it.ino()) == (stat.device, stat.inode) && it.nlink() > 1;
        if fs::symlink_metadata(&newest).is_ok_and(is_link) {
            // The link does no harm except that it changes with the file.
            let _ = disk::remove(&newest);
        }
    }

    /// Adds a version of `file` that another node has. `write` gets its content.
    pub(crate) fn add(
        &self,
        file: &Path,
        entry: &Entry,
        access: &Access,
        write: &mut dyn FnMut(&mut File) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.is_off() {
            return Ok(());
        }
        let place = Place::new(&self.newest(file)?.directory, format!("{TEMPORARY}edit"));
        place.remove()?;
        let (mut content, mut unsynced) = (place.create()?, Unsynced::default());
        let written = write(&mut content).and_then(|()| metadata::restore(&content, entry, access));
        let saved = written.and_then(|()| {
            content.sync_all()?;
            self.save(&place, file, None, &mut unsynced)
        });
        place.remove()?;
        saved.and_then(|()| unsynced.sync())
    }

    /// Replaces a file by a copy. The replaced file becomes the newest copy. Missing directories
    /// above it are restored too; without a copy, only root can enter them.
    ///
    /// # Errors
    /// The file cannot be replaced.
    pub(crate) fn restore(&self, file: &Path, generation: u32) -> io::Result<()> {
        let copy = Place::of(&self.path(file, generation))?;
        if let Some(parent) = file.parent().filter(|it| fs::symlink_metadata(it).is_err()) {
            match self.generations_of(parent).find(|(_, path)| is_directory(path)) {
                Some((generation, _)) => self.restore(parent, generation)?,
                None => drop(create_place(file)?),
            }
        }
        if is_directory(file) && is_directory(&self.path(file, generation)) {
            return Ok(());
        }
        let (target, mut unsynced) = (Place::of(file)?, Unsynced::default());
        let next =
            Place::new(&target.directory, format!("{TEMPORARY}restore{}", std::process::id()));
        let restored = metadata::copy(&copy, &next).and_then(|()| {
            metadata::copy_labels(&target, &next)?;
            next.open().map_or(Ok(()), |file| file.sync_all())?;
            self.save(&target, file, None, &mut unsynced)?;
            if is_directory(file) || next.stat()?.is_some_and(|it| it.is_directory()) {
                target.remove()?;
            }
            next.rename(&target, RenameFlags::empty())
        });
        restored.inspect_err(|_| drop(next.remove()))?;
        unsynced.add(&target.directory)?;
        unsynced.sync()
    }

    /// The files below a directory that have copies, in the order of their paths.
    pub(crate) fn below(&self, directory: &Path) -> Vec<PathBuf> {
        let (mut found, mut pending) = (Vec::new(), vec![directory.to_owned()]);
        while let Some(directory) = pending.pop() {
            let copies = self.directory.join(directory.strip_prefix("/").unwrap_or(&directory));
            for copy in fs::read_dir(copies).into_iter().flatten().flatten() {
                let name = copy.file_name();
                let digits = name.as_bytes().strip_suffix(b"~");
                let start =
                    digits.and_then(|it| it.iter().rposition(|byte| !byte.is_ascii_digit()));
                match start.and_then(|start| name.as_bytes()[..=start].strip_suffix(b".~")) {
                    Some(original) => found.push(directory.join(OsStr::from_bytes(original))),
                    None if is_directory(&copy.path()) => pending.push(directory.join(name)),
                    None => {}
                }
            }
        }
        found.sort();
        found.dedup();
        found
    }

    /// Removes the copies of a file if the newest one was made before this Unix time.
    pub(crate) fn expire(&self, file: &Path, before: i64) -> io::Result<()> {
        let copies: Vec<PathBuf> = self.generations_of(file).map(|(_, path)| path).collect();
        if copies.iter().all(|it| fs::symlink_metadata(it).is_ok_and(|it| it.ctime() < before)) {
            copies.iter().try_for_each(|path| Place::of(path)?.remove())?;
            let newest = self.path(file, 1);
            let directories = newest.ancestors().skip(1).take_while(|it| *it != self.directory);
            directories.take_while(|it| fs::remove_dir(it).is_ok()).for_each(drop);
        }
        Ok(())
    }

    /// Frees generation 1. The copies move up to the first free generation, or push the oldest out.
    fn make_room(&self, file: &Path) -> io::Result<()> {
        let is_free =
            |generation: &u32| fs::symlink_metadata(self.path(file, *generation)).is_err();
        let free = (1..self.generations).find(is_free).unwrap_or(self.generations);
        Place::of(&self.path(file, free))?.remove()?;
        (1..free)
            .rev()
            .try_for_each(|it| disk::rename(&self.path(file, it), &self.path(file, it + 1)))
    }
}

fn is_directory(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|it| it.is_dir())
}

/// The place of a path. Creates missing directories for root alone: copies can contain secrets.
fn create_place(path: &Path) -> io::Result<Place> {
    match Place::of(path) {
        Err(why) if why.kind() == ErrorKind::NotFound => {
            crate::interruption::step()?;
            fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(path.parent().unwrap_or(path))?;
            Place::of(path)
        }
        place => place,
    }
}
