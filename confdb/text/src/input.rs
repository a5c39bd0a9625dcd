//! Reads input up to a size limit. A larger file is refused before it is read, with its true size.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// A reader that fails when its source has more bytes than the limit.
#[derive(Debug)]
pub struct Limited<R> {
    source: R,
    max_bytes: usize,
    read: usize,
}

impl<R: Read> Limited<R> {
    /// Limits a source of unknown size, such as a pipe.
    pub const fn new(source: R, max_bytes: usize) -> Self {
        Self { source, max_bytes, read: 0 }
    }
}

impl Limited<File> {
    /// Opens a file of at most `max_bytes`.
    ///
    /// # Errors
    /// The file cannot be opened, or is larger ([`ErrorKind::FileTooLarge`]).
    pub fn open(path: &Path, max_bytes: usize) -> io::Result<Self> {
        let file = File::open(path)?;
        let size = file.metadata()?.len();
        if !usize::try_from(size).is_ok_and(|size| size <= max_bytes) {
            return Err(too_large(size, max_bytes));
        }
        Ok(Self::new(file, max_bytes))
    }
}

impl<R: Read> Read for Limited<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.read = self.read.saturating_add(count);
        if self.read > self.max_bytes {
            let text = format!("it has more than the {} bytes that are allowed", self.max_bytes);
            return Err(io::Error::new(ErrorKind::FileTooLarge, text));
        }
        Ok(count)
    }
}

/// Reads a whole file, device or pipe of at most `max_bytes`.
///
/// # Errors
/// The file cannot be read, or is larger ([`ErrorKind::FileTooLarge`]). The error does not contain
/// the path.
pub fn read_file(path: &Path, max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    Limited::open(path, max_bytes)?.read_to_end(&mut content)?;
    Ok(content)
}

/// The error for an input of `size` bytes, which is above the limit.
#[must_use]
pub fn too_large(size: u64, max_bytes: usize) -> io::Error {
    let text = format!("it has {size} bytes, at most {max_bytes} are allowed");
    io::Error::new(ErrorKind::FileTooLarge, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_refused_above_the_limit_with_its_size() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(10).unwrap();
        assert_eq!(read_file(file.path(), 10).unwrap(), [0; 10]);
        file.as_file().set_len(8 << 30).unwrap();
        let error = read_file(file.path(), 10).unwrap_err();
        assert_eq!(error.to_string(), "it has 8589934592 bytes, at most 10 are allowed");
    }

    #[test]
    fn an_endless_source_is_refused() {
        let error = read_file(Path::new("/dev/zero"), 1 << 20).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::FileTooLarge);
    }
}
