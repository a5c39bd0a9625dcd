//! Messages between the member and the joining host.
//!
//! The member runs commands on the joining host one after the other, with input and output, as over
//! `ssh`. So both ways of adding a node have the same checks and steps.

use std::io;
use std::net::TcpStream;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::net::sockopt;
use serde::{Deserialize, Serialize};

use os::channel::{Direction, Keys, MAX_MESSAGE};

/// Time to send a message. The buffers of the kernel are larger than most of them.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// A dead host is detected after this number of unanswered probes, as with `ssh`.
const KEEPALIVE_PROBES: u32 = 3;
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// First message of the joining host. Missing fields get their default, and unknown ones are
/// ignored.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::cluster) struct Hello {
    /// Name of the joining host.
    pub(in crate::cluster) name: String,
    pub(in crate::cluster) overwrite: bool,
    pub(in crate::cluster) dry_run: bool,
    pub(in crate::cluster) json: bool,
}

/// Reply of the member to the first message: one byte, which is not encrypted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::cluster) enum Admission {
    Welcome,
    WrongToken,
    /// Another host is joining with the same token.
    Busy,
}

impl Admission {
    pub(in crate::cluster) const ALL: [Self; 3] = [Self::Welcome, Self::WrongToken, Self::Busy];

    pub(in crate::cluster) const fn code(self) -> u8 {
        match self {
            Self::Welcome => 0,
            Self::WrongToken => 1,
            Self::Busy => 2,
        }
    }
}

/// Kinds of messages. Their numbers are part of the protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::cluster) enum Kind {
    /// Run this shell command. The number is its timeout in seconds.
    Run,
    /// Input of the command.
    Input,
    InputEnd,
    /// Standard output of the command.
    Output,
    /// Standard error of the command.
    Errors,
    /// The command has ended. The number is its exit status.
    Exit,
    /// Print this on standard output of the joining host.
    Show,
    /// Print this on standard error of the joining host.
    ShowError,
    /// The join has ended. The number is the exit status for `cluster join`.
    End,
}

impl Kind {
    const ALL: [Self; 9] = [
        Self::Run,
        Self::Input,
        Self::InputEnd,
        Self::Output,
        Self::Errors,
        Self::Exit,
        Self::Show,
        Self::ShowError,
        Self::End,
    ];
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::cluster) struct Message {
    pub(in crate::cluster) kind: Kind,
    pub(in crate::cluster) number: u32,
    pub(in crate::cluster) content: Vec<u8>,
}

/// Bytes before the content: kind and number.
const HEADER: usize = 5;

impl Message {
    pub(in crate::cluster) fn encode(kind: Kind, number: u32, content: &[u8]) -> Vec<u8> {
        let place = Kind::ALL.iter().position(|it| *it == kind).unwrap_or(Kind::ALL.len());
        let place = u8::try_from(place).unwrap_or(u8::MAX);
        [&[place], &number.to_be_bytes()[..], content].concat()
    }

    pub(in crate::cluster) fn decode(bytes: &[u8]) -> Option<Self> {
        let (kind, rest) = bytes.split_first()?;
        let (number, content) = rest.split_first_chunk()?;
        let kind = *Kind::ALL.get(usize::from(*kind))?;
        Some(Self { kind, number: u32::from_be_bytes(*number), content: content.to_vec() })
    }
}

/// The connection after the exchange of keys.
#[derive(Debug)]
pub(in crate::cluster) struct Link {
    sending: Mutex<Half>,
    receiving: Mutex<Half>,
}

#[derive(Debug)]
struct Half {
    stream: TcpStream,
    direction: Direction,
}

impl Link {
    pub(in crate::cluster) fn new(stream: &TcpStream, keys: Keys) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(SEND_TIMEOUT))?;
        sockopt::set_socket_keepalive(stream, true)?;
        sockopt::set_tcp_keepidle(stream, KEEPALIVE_INTERVAL)?;
        sockopt::set_tcp_keepintvl(stream, KEEPALIVE_INTERVAL)?;
        sockopt::set_tcp_keepcnt(stream, KEEPALIVE_PROBES)?;
        let half = |direction| -> io::Result<_> {
            Ok(Mutex::new(Half { stream: stream.try_clone()?, direction }))
        };
        Ok(Self { sending: half(keys.sending)?, receiving: half(keys.receiving)? })
    }

    pub(in crate::cluster) fn send(
        &self,
        kind: Kind,
        number: u32,
        content: &[u8],
    ) -> io::Result<()> {
        let mut half = lock(&self.sending);
        let Half { stream, direction } = &mut *half;
        direction.send(stream, &Message::encode(kind, number, content))
    }

    /// Sends a stream of bytes in as many messages as it needs.
    pub(in crate::cluster) fn send_bytes(&self, kind: Kind, bytes: &[u8]) -> io::Result<()> {
        bytes.chunks(MAX_MESSAGE - HEADER).try_for_each(|part| self.send(kind, 0, part))
    }

    /// Waits for the next message.
    pub(in crate::cluster) fn receive(&self, timeout: Duration) -> io::Result<Message> {
        let mut half = lock(&self.receiving);
        let Half { stream, direction } = &mut *half;
        stream.set_read_timeout(Some(timeout))?;
        let bytes = direction.receive(stream)?;
        let unknown = || io::Error::new(io::ErrorKind::InvalidData, "an unknown message");
        Message::decode(&bytes).ok_or_else(unknown)
    }
}

/// A panic of another thread ends the process, so a poisoned lock does not matter.
fn lock(half: &Mutex<Half>) -> MutexGuard<'_, Half> {
    half.lock().unwrap_or_else(PoisonError::into_inner)
}
