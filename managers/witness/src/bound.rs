//! Files that notice a restore from a backup.
//!
//! The last line of such a file names its own inode and creation time. Each write makes a new file,
//! so no copy has both, even one that is written over the present file. The change time would not
//! do, because systemd changes the owner. A snapshot of the file system keeps both.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use os::file;
use rustix::fs::{AtFlags, StatxFlags, statx};

const MARK: &str = "\n#file ";

/// Maximum size of a file in bytes. One that is longer is cut off.
const MAX_FILE: u64 = 128 << 10;

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Content {
    Missing,
    /// The file is a copy, or has another owner.
    Restored,
    /// Also a file of release 0.5, which names no inode.
    Original(Vec<u8>),
}

fn last_line(file: &File, owner: &str) -> io::Result<String> {
    let status = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::BTIME).ok();
    // Some kernels and file systems have no creation time.
    let status = status.filter(|it| it.stx_mask & StatxFlags::BTIME.bits() != 0);
    let born = status.map_or((0, 0), |it| (it.stx_btime.tv_sec, it.stx_btime.tv_nsec));
    Ok(format!("{MARK}{} {}.{} {owner}\n", file.metadata()?.ino(), born.0, born.1))
}

/// Durably replaces a private file. Only a read with the same `owner` returns the content.
pub(crate) fn replace(path: &Path, owner: &str, content: &[u8]) -> io::Result<()> {
    file::replace_with(path, &file::with_suffix(path, ".new"), |new| {
        let mut new = File::options().write(true).create_new(true).mode(file::PRIVATE).open(new)?;
        let line = last_line(&new, owner)?;
        new.write_all(&[content, line.as_bytes()].concat())?;
        new.sync_all()
    })
}

pub(crate) fn read(path: &Path, owner: &str) -> io::Result<Content> {
    let file = match File::open(path) {
        Err(why) if why.kind() == ErrorKind::NotFound => return Ok(Content::Missing),
        other => other?,
    };
    let mut text = Vec::new();
    (&file).take(MAX_FILE).read_to_end(&mut text)?;
    if let Some(at) = text.windows(MARK.len()).rposition(|it| it == MARK.as_bytes())
        && text.split_off(at) != last_line(&file, owner)?.as_bytes()
    {
        return Ok(Content::Restored);
    }
    Ok(Content::Original(text))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_the_file_itself_has_its_content() {
        let directory = tempfile::tempdir().unwrap();
        let [path, backup] = ["file", "backup"].map(|it| directory.path().join(it));
        assert_eq!(read(&path, "a").unwrap(), Content::Missing);
        fs::write(&path, "old release").unwrap();
        assert_eq!(read(&path, "a").unwrap(), Content::Original(b"old release".to_vec()));
        replace(&path, "a", MARK.as_bytes()).unwrap();
        assert_eq!(read(&path, "a").unwrap(), Content::Original(MARK.into()));
        assert_eq!(read(&path, "b").unwrap(), Content::Restored);
        fs::copy(&path, &backup).unwrap();
        replace(&path, "a", b"later").unwrap();
        fs::copy(&backup, &path).unwrap();
        assert_eq!(read(&path, "a").unwrap(), Content::Restored);
        fs::rename(&backup, &path).unwrap();
        assert_eq!(read(&path, "a").unwrap(), Content::Restored);
    }
}
