//! Output of command-line tools, with control characters replaced by escapes.

use std::io::{self, Write};

/// Writer that escapes all control characters except tabs and line feeds. Each write must consist
/// of whole UTF-8 characters, as those of `write!` do. It is not suitable for JSON.
#[derive(Debug)]
pub struct Printable<W>(pub W);

impl<W: Write> Write for Printable<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write_all(text::printable_lines(&String::from_utf8_lossy(bytes)).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
