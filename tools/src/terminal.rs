//! Standard output and standard error of the tools, with control characters escaped.
//!
//! Names and values come from other nodes, programs and agents. An escape sequence in them could
//! rewrite the screen of an operator.

use std::ffi::OsString;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::process::ExitCode;

use clap::Parser;

/// The output streams of a tool.
pub struct Streams<'s> {
    pub out: &'s mut dyn Write,
    pub err: &'s mut dyn Write,
}

/// Parses a command line with clap. Prints help and usage errors, and returns their exit status.
pub(crate) fn parse<T: Parser>(
    arguments: Vec<OsString>,
    streams: &mut Streams<'_>,
) -> Result<T, u8> {
    let no_arguments = arguments.len() <= 1;
    T::try_parse_from(arguments).map_err(|error| {
        let text = error.render().to_string();
        let stream = if error.use_stderr() { &mut *streams.err } else { &mut *streams.out };
        // An error of stderr cannot be reported anywhere.
        let _ = stream.write_all(text.as_bytes());
        if no_arguments || !error.use_stderr() { 0 } else { 2 }
    })
}

/// What a tool prints on standard output.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Output {
    /// Reports, which are always escaped.
    Report,
    /// Data such as a configuration, which is escaped only on a terminal.
    Data,
}

/// Runs a tool with its arguments, standard output and standard error. Returns its exit status.
pub fn run(
    output: Output,
    tool: impl FnOnce(&[String], &mut dyn Write, &mut dyn Write) -> u8,
) -> ExitCode {
    let arguments: Vec<String> =
        std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let is_escaped = output == Output::Report || io::stdout().is_terminal();
    let mut out = BufWriter::new(io::stdout().lock());
    let mut err = Escaped(io::stderr().lock());
    let code = if is_escaped {
        tool(&arguments, &mut Escaped(&mut out), &mut err)
    } else {
        tool(&arguments, &mut out, &mut err)
    };
    // A reader that closes the pipe early, such as head, is not an error.
    let _ = out.flush();
    ExitCode::from(code)
}

/// Escapes control characters except tabs and line feeds. JSON keeps its meaning: it contains no
/// control character below the blank, and the others are written as `\uXXXX`.
struct Escaped<W>(W);

impl<W: Write> Write for Escaped<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut escaped = String::with_capacity(bytes.len());
        for letter in String::from_utf8_lossy(bytes).chars() {
            let mut buffer = [0; 4];
            let plain = letter.encode_utf8(&mut buffer);
            let printable = text::printable_lines(plain);
            if printable == *plain || letter < ' ' {
                escaped.push_str(&printable);
            } else {
                escaped.push_str(&format!("\\u{:04x}", u32::from(letter)));
            }
        }
        self.0.write_all(escaped.as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_json_keeps_its_value() {
        let hostile = "é\t\x1b[2J\r\u{9b}\u{202e}";
        let (mut plain, mut json) = (Escaped(Vec::new()), Escaped(Vec::new()));
        writeln!(plain, "{hostile}").unwrap();
        assert_eq!(plain.0, "é\t\\x1b[2J\\r\\u009b\\u202e\n".as_bytes());
        write!(json, "{}", serde_json::json!(hostile)).unwrap();
        assert_eq!(serde_json::from_slice::<String>(&json.0).unwrap(), hostile);
        assert!(!String::from_utf8(json.0).unwrap().contains('\u{9b}'));
    }
}
