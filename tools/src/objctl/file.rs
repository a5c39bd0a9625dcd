//! Parses a file of lines `A.B.key=value` for `-p`. Any other line is an error; Corosync would
//! store the lines of a `cluster.conf` as keys.

use std::path::Path;

use super::{Failure, NAME};

/// Bytes.
const MAX_FILE_SIZE: usize = 16 << 20;

pub(super) fn read(path: &Path) -> Result<Vec<(String, String)>, Failure> {
    let name = path.display();
    let bytes = text::read_file(path, MAX_FILE_SIZE)
        .map_err(|why| Failure(format!("{NAME}: {name}: {why}")))?;
    let text = String::from_utf8(bytes)
        .map_err(|why| Failure(format!("{NAME}: {name}: not UTF-8: {why}")))?;
    parse(&text).map_err(|(line, why)| Failure(format!("{NAME}: {name}:{line}: {why}")))
}

/// Skips comments and empty lines. An error has the line number.
pub(crate) fn parse(text: &str) -> Result<Vec<(String, String)>, (usize, String)> {
    let mut found = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let expected = || (number, format!("{line:?} is not A.B.key=value"));
        let (path, value) = line.split_once('=').ok_or_else(expected)?;
        let path = path.trim();
        let steps = path.parse::<confdb::Path>().map(|path| path.segments().len());
        if steps.map_err(|why| (number, why.to_string()))? < 2 {
            return Err(expected());
        }
        found.push((path.to_owned(), value.trim().to_owned()));
    }
    Ok(found)
}
