//! Asks for missing arguments on the terminal. A password is not shown.

use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

/// Keys that end or correct the input.
const INTERRUPT: u8 = 3;
const END: u8 = 4;
const BACKSPACES: [u8; 2] = [8, 127];

pub(in crate::cluster) struct Terminal(File);

impl Terminal {
    /// The terminal of this process; `None` if the input comes from a program.
    pub(in crate::cluster) fn open() -> Option<Self> {
        let terminal = File::options().read(true).write(true).open("/dev/tty").ok();
        terminal.filter(|_| io::stdin().is_terminal()).map(Self)
    }

    pub(in crate::cluster) fn ask(
        &mut self,
        question: &str,
        is_secret: bool,
    ) -> io::Result<String> {
        if is_secret {
            return self.hidden(question);
        }
        write!(self.0, "{question}: ")?;
        let mut line = String::new();
        BufReader::new(&self.0).read_line(&mut line)?;
        Ok(line.trim().to_owned())
    }

    /// Reads a line without showing it. Ctrl-C is read like other keys, so that the terminal is
    /// restored before the command ends.
    fn hidden(&mut self, question: &str) -> io::Result<String> {
        let before = tcgetattr(&self.0)?;
        let mut quiet = before.clone();
        quiet.local_modes -= LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG;
        tcsetattr(&self.0, OptionalActions::Flush, &quiet)?;
        // Keys that were typed until now are discarded, so the question comes last.
        let line = write!(self.0, "{question}: ").and_then(|()| read_keys(&mut &self.0));
        tcsetattr(&self.0, OptionalActions::Flush, &before)?;
        writeln!(self.0)?;
        line
    }
}

fn read_keys(keys: &mut impl Read) -> io::Result<String> {
    let mut line = Vec::new();
    let mut key = [0];
    loop {
        keys.read_exact(&mut key)?;
        match key {
            [b'\r' | b'\n' | END] => break,
            [INTERRUPT] => return Err(io::ErrorKind::Interrupted.into()),
            [key] if BACKSPACES.contains(&key) => drop(line.pop()),
            [key] => line.push(key),
        }
    }
    String::from_utf8(line).map_err(|_| io::Error::other("the password is not UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_correct_and_end_the_input() {
        let read = |keys: &[u8]| read_keys(&mut &keys[..]);
        assert_eq!(read(b"sx\x7fecret\nrest").expect("complete"), "secret");
        assert_eq!(read(b"\r").expect("complete"), "");
        assert_eq!(read(b"a\x03").expect_err("Ctrl-C").kind(), io::ErrorKind::Interrupted);
        assert_eq!(read(b"a").expect_err("closed").kind(), io::ErrorKind::UnexpectedEof);
    }
}
