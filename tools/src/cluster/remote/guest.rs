//! The joining host, as the member sees it: it runs commands there without `ssh`.

use std::io::{self, BufReader, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Output};
use std::sync::Arc;
use std::time::Duration;

use super::conversation::Conversation;
use super::link::{Kind, Link, Message};

/// Time that a reply may take beyond the timeout of its command.
const GRACE_TIME: Duration = Duration::from_secs(10);

/// Maximum output of a command, bytes. The largest is a report with a configuration.
const MAX_OUTPUT: usize = 16 << 20;

#[derive(Clone, Debug)]
pub(in crate::cluster) struct Guest {
    /// Name of the new node.
    pub(in crate::cluster) name: String,
    pub(in crate::cluster) link: Arc<Link>,
}

impl Guest {
    /// Runs a shell command there. The timeout is in seconds.
    pub(in crate::cluster) fn run(
        &self,
        line: &str,
        input: &[u8],
        seconds: u32,
    ) -> io::Result<Output> {
        self.link.send(Kind::Run, seconds, line.as_bytes())?;
        self.link.send_bytes(Kind::Input, input)?;
        self.link.send(Kind::InputEnd, 0, &[])?;
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        loop {
            let Message { kind, number, content } = self.link.receive(reply_timeout(seconds))?;
            match kind {
                Kind::Output => stdout.extend(content),
                Kind::Errors => stderr.extend(content),
                Kind::Exit => {
                    let status =
                        ExitStatus::from_raw(i32::try_from(number & 0xff).unwrap_or(1) << 8);
                    return Ok(Output { status, stdout, stderr });
                }
                Kind::Run
                | Kind::Input
                | Kind::InputEnd
                | Kind::Show
                | Kind::ShowError
                | Kind::End => return Err(unexpected()),
            }
            if stdout.len() + stderr.len() > MAX_OUTPUT {
                return Err(io::Error::other("the output is too long"));
            }
        }
    }

    /// Starts a shell command there, and returns its input and output.
    pub(in crate::cluster) fn start(&self, line: &str, seconds: u32) -> io::Result<Conversation> {
        self.link.send(Kind::Run, seconds, line.as_bytes())?;
        let input = Input(Arc::clone(&self.link));
        let timeout = reply_timeout(seconds);
        let output =
            Replies { link: Arc::clone(&self.link), timeout, rest: Vec::new(), ended: false };
        Ok(Conversation::new(input, BufReader::new(output)))
    }
}

fn reply_timeout(seconds: u32) -> Duration {
    Duration::from_secs(seconds.into()) + GRACE_TIME
}

fn unexpected() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "an unexpected message")
}

/// Standard input of a command.
struct Input(Arc<Link>);

impl Write for Input {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send_bytes(Kind::Input, bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Input {
    fn drop(&mut self) {
        // A lost connection is reported by the output.
        let _ = self.0.send(Kind::InputEnd, 0, &[]);
    }
}

/// Standard output of a command. Errors are skipped.
struct Replies {
    link: Arc<Link>,
    timeout: Duration,
    /// Received and not read yet.
    rest: Vec<u8>,
    ended: bool,
}

impl Read for Replies {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() && !self.ended {
            let message = self.link.receive(self.timeout).inspect_err(|_| self.ended = true)?;
            match message.kind {
                Kind::Output => self.rest = message.content,
                Kind::Errors => {}
                Kind::Exit => self.ended = true,
                Kind::Run
                | Kind::Input
                | Kind::InputEnd
                | Kind::Show
                | Kind::ShowError
                | Kind::End => return Err(unexpected()),
            }
        }
        let size = (&self.rest[..]).read(buffer)?;
        self.rest.drain(..size);
        Ok(size)
    }
}

impl Drop for Replies {
    /// Skips the remaining output, so that the next command gets its own.
    fn drop(&mut self) {
        let _ = io::copy(self, &mut io::sink());
    }
}

/// Writes to this host and to the joining one, so that both operators see the progress.
pub(in crate::cluster) struct Mirror<'a> {
    pub(in crate::cluster) own: &'a mut dyn Write,
    pub(in crate::cluster) link: &'a Link,
    /// [`Kind::Show`] or [`Kind::ShowError`].
    pub(in crate::cluster) kind: Kind,
}

impl Write for Mirror<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // Commands on the joining host report a lost connection.
        let _ = self.link.send_bytes(self.kind, bytes);
        self.own.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.own.flush()
    }
}
