//! Reads a password from the first line of a file or a pipe, for all programs.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::path::Path;

/// Maximum length of the line in bytes, as for the value of an attribute.
const MAX_LEN: u16 = u16::MAX;

/// Reads the first line, without a byte order mark. LF, CRLF and CR end it.
///
/// # Errors
/// The line is empty ([`ErrorKind::UnexpectedEof`]), too long, or no text in UTF-8. The error
/// contains no part of it.
pub fn read(source: impl BufRead) -> io::Result<String> {
    let mut bytes = Vec::new();
    source.take(u64::from(MAX_LEN) + 1).read_until(b'\n', &mut bytes)?;
    let line = bytes.split(|byte| b"\r\n".contains(byte)).next().unwrap_or_default();
    if line.len() > MAX_LEN.into() {
        let what = format!("its first line has more than the {MAX_LEN} bytes that are allowed");
        return Err(io::Error::new(ErrorKind::FileTooLarge, what));
    }
    // UTF-16 without a byte order mark is valid UTF-8, with a NUL in each character.
    let Some(line) = str::from_utf8(line).ok().filter(|line| !line.contains('\0')) else {
        return Err(io::Error::new(ErrorKind::InvalidData, "it is not UTF-8"));
    };
    match line.trim_start_matches('\u{feff}') {
        "" => Err(io::Error::new(ErrorKind::UnexpectedEof, "its first line contains no password")),
        password => Ok(password.to_owned()),
    }
}

/// Like [`read`], for a file.
///
/// # Errors
/// As for [`read`], or the file cannot be opened. The error does not contain the path.
pub fn read_file(path: &Path) -> io::Result<String> {
    read(BufReader::new(File::open(path)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_editor_does_not_change_the_password() {
        for text in [" a b", " a b\n", " a b\r\nc", " a b\rc\r", "\u{feff} a b\n"] {
            assert_eq!(read(text.as_bytes()).unwrap(), " a b", "{text:?}");
        }
    }

    #[test]
    fn a_missing_or_unreadable_password_is_an_error() {
        for bytes in [&b""[..], b"\nS3", b"\xef\xbb\xbf\r\n", b"S\x003\x00", b"\xff\xfeS3"] {
            assert!(!read(bytes).unwrap_err().to_string().contains('S'), "{bytes:?}");
        }
        assert_eq!(read_file(Path::new("/dev/zero")).unwrap_err().kind(), ErrorKind::FileTooLarge);
    }
}
