//! Client of the local syslog daemon (RFC 3164 over `/dev/log`). Sending never blocks: a message
//! that the daemon does not accept at once is dropped.

use std::io;
use std::path::PathBuf;

use confdb::cluster::logging::Facility;
use rustix::io::Errno;
use socket2::{Domain, SockAddr, Socket, Type};
use tracing::Level;

use super::PROGRAM;

/// Maximum length of a message, bytes. Receivers accept this size without truncation (RFC 5426,
/// section 3.2, and common practice).
const MAX_MESSAGE: usize = 2048;

/// Connection to the syslog daemon.
#[derive(Debug)]
pub(super) struct Syslog {
    path: PathBuf,
    socket: Option<(Socket, Type)>,
}

impl Syslog {
    pub(super) const fn new(path: PathBuf) -> Self {
        Self { path, socket: None }
    }

    /// Sends one message in the format of RFC 3164.
    pub(super) fn write(&mut self, facility: Facility, level: Level, time: &str, body: &str) {
        let code = u32::from(facility.code()) * 8 + severity(level);
        let mut message = format!("<{code}>{time} {PROGRAM}[{}]: {body}", std::process::id());
        while message.len() > MAX_MESSAGE {
            message.pop();
        }
        // The second attempt reconnects, because the daemon may have been restarted.
        for _ in 0..2 {
            if self.socket.is_none() {
                self.socket = self.connect().ok();
            }
            let Some((socket, kind)) = &self.socket else { return };
            let end: &[u8] = if *kind == Type::STREAM { b"\0" } else { b"" };
            let sent = [message.as_bytes(), end].concat();
            match socket.send(&sent) {
                Ok(bytes) if bytes == sent.len() => return,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                // After a partial write the stream is out of sync. The next message uses a new
                // connection.
                Ok(_) => return self.socket = None,
                Err(_) => self.socket = None,
            }
        }
    }

    /// Connects with a datagram socket, or with a stream socket if the daemon uses one, as
    /// `syslog(3)` does.
    fn connect(&self) -> io::Result<(Socket, Type)> {
        let connect = |kind: Type| {
            let socket = Socket::new(Domain::UNIX, kind, None)?;
            socket.set_nonblocking(true)?;
            socket.connect(&SockAddr::unix(&self.path)?)?;
            Ok((socket, kind))
        };
        connect(Type::DGRAM).or_else(|error: io::Error| {
            let other = Some(Errno::PROTOTYPE.raw_os_error());
            if error.raw_os_error() == other { connect(Type::STREAM) } else { Err(error) }
        })
    }
}

/// Severity code of RFC 3164, table 2.
pub(super) const fn severity(level: Level) -> u32 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        Level::DEBUG | Level::TRACE => 7,
    }
}
