//! Wire format of service messages: a header of two bytes that selects the service, and its
//! content. Decoding is strict: a message that no service of this protocol version sends is
//! rejected, with an error that names the invalid field. Integers are big endian.
//!
//! | byte | content |
//! |---|---|
//! | 0 | service id |
//! | 1 | version of the service protocol, [`PROTOCOL`] |
//! | 2… | content, defined by the service |
//!
//! The header and the messages of [`ServiceId::Sync`] are the same in all protocol versions, so
//! that nodes of different versions on one ring can detect the conflict and complete the barrier.

use bytes::{Buf, Bytes};
use thiserror::Error;

/// Version of the messages of all services.
pub(crate) const PROTOCOL: u8 = 1;

/// Length of the header, bytes.
pub(crate) const HEADER: usize = 2;

/// Maximum length of a message that a service sends on its own initiative, bytes.
pub(crate) const LARGEST: usize = 4 << 10;

/// Selects the service that handles a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum ServiceId {
    /// State exchange and barrier after a ring change.
    Sync,
    /// The node table.
    Nodes,
    /// The vote counter.
    Voting,
    /// Raw messages of applications (EVS).
    Evs,
    /// The configuration and its versions.
    Database,
    /// Process groups (CPG).
    Groups,
    /// Ports, messages to them, and barriers.
    Ports,
    /// Link status reports. Sent once all members have announced
    /// [`Features::LINKS`](totem::Features::LINKS).
    Links,
    /// Agreement on a key. Sent once all members have announced
    /// [`Features::AGREED_KEY`](totem::Features::AGREED_KEY).
    Key,
    /// Reports of local faults. Sent once all members have announced
    /// [`Features::FAULTS`](totem::Features::FAULTS).
    Faults,
    /// The register. Sent once all members have announced
    /// [`Features::REGISTER`](totem::Features::REGISTER).
    Register,
}

impl ServiceId {
    pub(crate) const ALL: [Self; 11] = [
        Self::Sync,
        Self::Nodes,
        Self::Voting,
        Self::Evs,
        Self::Database,
        Self::Groups,
        Self::Ports,
        Self::Links,
        Self::Key,
        Self::Faults,
        Self::Register,
    ];

    /// Name of the service in statistics and objects.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Sync => "sync",
            Self::Nodes => "cman",
            Self::Voting => "votequorum",
            Self::Evs => "evs",
            Self::Database => "confdb",
            Self::Groups => "cpg",
            Self::Ports => "ports",
            Self::Links => "links",
            Self::Key => "key",
            Self::Faults => "faults",
            Self::Register => "register",
        }
    }

    /// Numeric id in the header.
    pub(crate) const fn number(self) -> u8 {
        match self {
            Self::Sync => 1,
            Self::Nodes => 2,
            Self::Voting => 3,
            Self::Evs => 4,
            Self::Database => 5,
            Self::Groups => 6,
            Self::Ports => 9,
            Self::Links => 10,
            Self::Key => 11,
            Self::Faults => 12,
            Self::Register => 13,
        }
    }

    pub(crate) const fn from_number(number: u8) -> Option<Self> {
        match number {
            1 => Some(Self::Sync),
            2 => Some(Self::Nodes),
            3 => Some(Self::Voting),
            4 => Some(Self::Evs),
            5 => Some(Self::Database),
            6 => Some(Self::Groups),
            9 => Some(Self::Ports),
            10 => Some(Self::Links),
            11 => Some(Self::Key),
            12 => Some(Self::Faults),
            13 => Some(Self::Register),
            _ => None,
        }
    }

    /// Header of a message, with capacity for `size` bytes of content.
    pub(crate) fn message(self, size: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER + size);
        bytes.extend([self.number(), PROTOCOL]);
        bytes
    }
}

/// Splits a message into service, protocol version and content.
pub(crate) fn split(mut message: Bytes) -> Result<(ServiceId, u8, Bytes), MessageError> {
    if message.len() < HEADER {
        let missing = HEADER - message.len();
        return Err(MessageError::Truncated { what: "header", missing });
    }
    let (service, version) = (message.get_u8(), message.get_u8());
    let service = ServiceId::from_number(service).ok_or(MessageError::UnknownService(service))?;
    Ok((service, version, message))
}

/// Why a message was rejected. No correct node of this version sends such a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum MessageError {
    /// The message ends too early.
    #[error("truncated {what}: {missing} bytes missing")]
    Truncated {
        /// The structure that was being decoded.
        what: &'static str,
        /// Minimum number of missing bytes.
        missing: usize,
    },
    /// The message is longer than its content.
    #[error("{extra} bytes after the end of a {what}")]
    Trailing {
        /// The structure that was being decoded.
        what: &'static str,
        /// Number of additional bytes.
        extra: usize,
    },
    #[error("unknown service {0}")]
    UnknownService(u8),
    /// A field has an invalid value.
    #[error("{field} of a {what} is {value}")]
    BadField {
        /// The structure that was being decoded.
        what: &'static str,
        field: &'static str,
        value: u64,
    },
    /// The content as a whole cannot be decoded.
    #[error("invalid {what}")]
    Invalid {
        /// The structure that was being decoded.
        what: &'static str,
    },
    /// A name is not valid UTF-8.
    #[error("{field} of a {what} is not UTF-8")]
    NotText {
        /// The structure that was being decoded.
        what: &'static str,
        field: &'static str,
    },
    /// A state exceeds the size that nodes store during the exchange.
    #[error("{what} of {size} bytes, at most {most} are taken")]
    TooLarge {
        /// The structure that was being decoded.
        what: &'static str,
        /// Size in bytes.
        size: usize,
        most: usize,
    },
    /// A state has too many pieces.
    #[error("state in {size} pieces, at most {most} are taken")]
    TooManyPieces {
        /// Number of pieces.
        size: usize,
        most: usize,
    },
    /// A node has sent more items than it may have.
    #[error("more than {most} {what}")]
    TooMany {
        /// Kind of the items.
        what: &'static str,
        most: usize,
    },
    /// A node has sent its barrier without a required state.
    #[error("no {what} before the barrier")]
    Missing {
        /// Name of the state.
        what: &'static str,
    },
    /// A message of the vote counter is invalid.
    #[error(transparent)]
    Votes(#[from] quorum::MessageError),
    /// A message of the configuration replica is invalid.
    #[error(transparent)]
    Configuration(#[from] confdb::replica::MessageError),
}

/// Decodes a message from front to back. Errors name the structure that was being decoded.
pub(crate) struct Reader {
    what: &'static str,
    rest: Bytes,
}

impl Reader {
    pub(crate) const fn new(what: &'static str, rest: Bytes) -> Self {
        Self { what, rest }
    }

    pub(crate) fn u8(&mut self) -> Result<u8, MessageError> {
        Ok(self.holding(1)?.get_u8())
    }

    pub(crate) fn u16(&mut self) -> Result<u16, MessageError> {
        Ok(self.holding(2)?.get_u16())
    }

    pub(crate) fn u32(&mut self) -> Result<u32, MessageError> {
        Ok(self.holding(4)?.get_u32())
    }

    pub(crate) fn u64(&mut self) -> Result<u64, MessageError> {
        Ok(self.holding(8)?.get_u64())
    }

    /// The next `size` bytes.
    pub(crate) fn bytes(&mut self, size: usize) -> Result<Bytes, MessageError> {
        Ok(self.holding(size)?.split_to(size))
    }

    /// Checks that at least `size` bytes are left.
    fn holding(&mut self, size: usize) -> Result<&mut Bytes, MessageError> {
        match size.checked_sub(self.rest.len()) {
            None | Some(0) => Ok(&mut self.rest),
            Some(missing) => Err(MessageError::Truncated { what: self.what, missing }),
        }
    }

    /// A byte string with a length prefix of two bytes.
    pub(crate) fn long(&mut self) -> Result<Bytes, MessageError> {
        let size = self.u16()?;
        self.bytes(size.into())
    }

    /// A byte string with a length prefix of one byte.
    pub(crate) fn short(&mut self) -> Result<Bytes, MessageError> {
        let size = self.u8()?;
        self.bytes(size.into())
    }

    /// A text with a length prefix of one byte.
    pub(crate) fn text(&mut self, field: &'static str) -> Result<String, MessageError> {
        let bytes = self.short()?;
        let text = str::from_utf8(&bytes);
        text.map(str::to_owned).map_err(|_| MessageError::NotText { what: self.what, field })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// The remaining bytes.
    pub(crate) fn rest(self) -> Bytes {
        self.rest
    }

    /// Checks that no bytes are left.
    pub(crate) fn end(self) -> Result<(), MessageError> {
        if self.rest.is_empty() {
            return Ok(());
        }
        Err(MessageError::Trailing { what: self.what, extra: self.rest.len() })
    }

    /// The error for a field with an invalid value.
    pub(crate) fn bad(&self, field: &'static str, value: impl Into<u64>) -> MessageError {
        MessageError::BadField { what: self.what, field, value: value.into() }
    }
}

/// Appends a byte string with a length prefix of one byte. It is truncated to 255 bytes.
pub(crate) fn put_short(message: &mut Vec<u8>, bytes: &[u8]) {
    let size = u8::try_from(bytes.len()).unwrap_or(u8::MAX);
    message.push(size);
    message.extend_from_slice(&bytes[..usize::from(size)]);
}

/// Appends a byte string with a length prefix of two bytes. It is truncated to 65535 bytes.
pub(crate) fn put_long(message: &mut Vec<u8>, bytes: &[u8]) {
    let size = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
    message.extend(size.to_be_bytes());
    message.extend_from_slice(&bytes[..usize::from(size)]);
}

/// Appends a text with a length prefix of one byte. It is truncated to 255 bytes at a character
/// boundary. The configuration does not allow names of that length.
pub(crate) fn put_text(message: &mut Vec<u8>, text: &str) {
    let max = text.len().min(usize::from(u8::MAX));
    let end = (0..=max).rev().find(|&end| text.is_char_boundary(end)).unwrap_or(0);
    put_short(message, &text.as_bytes()[..end]);
}

#[cfg(test)]
mod tests;
