//! Changes on disk that survive a crash, and files of records.
//!
//! Every change passes [`step`], where tests interrupt the program.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Read, Seek, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use prost::Message;
use prost::encoding::{WireType, encode_key};

use crate::interruption::step;

/// With more files than this, whole file systems are synced, which takes less time.
const MAX_SINGLE: usize = 64;

/// Maximum size of a record in bytes.
const MAX_RECORD: u64 = 256 << 20;

/// A comparison with this block finds holes many times faster than a loop over bytes.
static ZEROS: [u8; 4096] = [0; 4096];

/// Creates or truncates a file that only its owner can read.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    step()?;
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Replaces a file. After a crash it has either the old or the new content.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    replace_with(path, |file| file.write_all(content))
}

/// Replaces a file atomically by the content that `write` produces.
pub(crate) fn replace_with(
    path: &Path,
    write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> io::Result<()> {
    let temporary = path.with_extension("new");
    let replaced = create(&temporary).and_then(|file| {
        let mut file = BufWriter::with_capacity(64 << 10, file);
        write(&mut file)?;
        file.into_inner()?.sync_all()?;
        rename(&temporary, path)?;
        sync_directory_of(path)
    });
    replaced.map_err(|why| {
        // The next attempt replaces a leftover.
        let _ = remove(&temporary);
        explain(path, &why)
    })
}

/// Adds the path to an error.
pub(crate) fn explain(path: &Path, why: &io::Error) -> io::Error {
    let path = crate::entry::display(path.as_os_str().as_encoded_bytes());
    io::Error::new(why.kind(), format!("{path}: {why}"))
}

pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    step()?;
    fs::rename(from, to)
}

/// Removes a file. Succeeds if there is none.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    step()?;
    match fs::remove_file(path) {
        Err(why) if why.kind() != ErrorKind::NotFound => Err(why),
        _ => Ok(()),
    }
}

/// Makes the names in the directory of `path` durable.
pub(crate) fn sync_directory_of(path: &Path) -> io::Result<()> {
    step()?;
    File::open(path.parent().unwrap_or(Path::new("/")))?.sync_all()
}

/// Files and directories that have to become durable.
#[derive(Debug, Default)]
pub(crate) struct Unsynced {
    /// By device and inode. Has all files up to [`MAX_SINGLE`], and one of each device.
    files: BTreeMap<(u64, u64), OwnedFd>,
}

impl Unsynced {
    pub(crate) fn add(&mut self, file: impl AsFd) -> io::Result<()> {
        let stat = crate::place::Stat::of(&file)?;
        let has_device = || self.files.range((stat.device, 0)..=(stat.device, u64::MAX)).next();
        if self.files.len() <= MAX_SINGLE || has_device().is_none() {
            self.files.insert((stat.device, stat.inode), file.as_fd().try_clone_to_owned()?);
        }
        Ok(())
    }

    pub(crate) fn sync(self) -> io::Result<()> {
        step()?;
        let mut synced = None;
        for ((device, _), file) in &self.files {
            if self.files.len() <= MAX_SINGLE {
                rustix::fs::fsync(file)?;
            } else if synced.replace(device) != Some(device) {
                rustix::fs::syncfs(file)?;
            }
        }
        Ok(())
    }
}

/// Writes a file, and leaves holes where it is empty.
pub(crate) struct Sparse<'f> {
    file: &'f mut File,
    ends_with_hole: bool,
}

impl<'f> Sparse<'f> {
    pub(crate) fn new(file: &'f mut File) -> Self {
        Self { file, ends_with_hole: false }
    }

    pub(crate) fn write_all(&mut self, data: &[u8]) -> io::Result<()> {
        self.ends_with_hole = data.chunks(ZEROS.len()).all(|it| *it == ZEROS[..it.len()]);
        if self.ends_with_hole {
            self.file.seek_relative(i64::try_from(data.len()).map_err(io::Error::other)?)
        } else {
            self.file.write_all(data)
        }
    }

    /// Sets the length if the file ends with a hole.
    pub(crate) fn finish(self) -> io::Result<()> {
        if self.ends_with_hole {
            let len = self.file.stream_position()?;
            self.file.set_len(len)?;
        }
        Ok(())
    }
}

/// Writes a record. A file of records is one message of Protocol Buffers, whose fields are written
/// and read one by one, so that it is never in memory as a whole.
pub(crate) fn put(file: &mut impl Write, tag: u32, message: &impl Message) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(message.encoded_len() + 8);
    encode_key(tag, WireType::LengthDelimited, &mut bytes);
    message.encode_length_delimited(&mut bytes)?;
    file.write_all(&bytes)
}

/// Writes a record that is no message.
pub(crate) fn put_bytes(file: &mut impl Write, tag: u32, bytes: &[u8]) -> io::Result<()> {
    let mut head = Vec::new();
    encode_key(tag, WireType::LengthDelimited, &mut head);
    prost::encode_length_delimiter(bytes.len(), &mut head)?;
    file.write_all(&head).and_then(|()| file.write_all(bytes))
}

/// A field in a file of records.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Field<'b> {
    Number(u64),
    Bytes(&'b [u8]),
}

impl Field<'_> {
    pub(crate) fn decode<T: Message + Default>(self) -> io::Result<T> {
        match self {
            Self::Bytes(bytes) => Ok(T::decode(bytes)?),
            Self::Number(_) => {
                Err(io::Error::new(ErrorKind::InvalidData, "a record is no message"))
            }
        }
    }
}

/// Passes each record with its tag to `take`. Returns `false` if there is no such file.
pub(crate) fn read_records(
    path: &Path,
    mut take: impl FnMut(u64, Field<'_>) -> io::Result<()>,
) -> io::Result<bool> {
    let Some(file) = crate::place::optional(File::open(path))? else { return Ok(false) };
    let (mut file, mut bytes) = (BufReader::new(file), Vec::new());
    let invalid = || io::Error::new(ErrorKind::InvalidData, "a record is incomplete");
    while !file.fill_buf()?.is_empty() {
        let mut varint = || {
            let mut value = 0;
            for (byte, shift) in (&mut file).bytes().zip((0..64).step_by(7)) {
                let byte = byte?;
                value |= u64::from(byte & 0x7f) << shift;
                if byte < 0x80 {
                    return Ok(value);
                }
            }
            Err(invalid())
        };
        match (varint()?, varint()?) {
            (key, number) if key >= 8 && key & 7 == 0 => take(key >> 3, Field::Number(number))?,
            (key, len) if key & 7 == 2 && len <= MAX_RECORD => {
                bytes.clear();
                let read = (&mut file).take(len).read_to_end(&mut bytes)?;
                if u64::try_from(read) != Ok(len) {
                    return Err(invalid());
                }
                take(key >> 3, Field::Bytes(&bytes))?;
            }
            _ => return Err(invalid()),
        }
    }
    Ok(true)
}
