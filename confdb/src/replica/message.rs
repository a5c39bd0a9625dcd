//! Wire format of the messages between replicas.
//!
//! All lengths are checked before memory is allocated, and messages with extra bytes are refused.
//! Numbers are big-endian. An edition consists of its version (8 bytes) and digest (32 bytes).
//!
//! | kind | content |
//! |---|---|
//! | 1 propose | number (4), current edition, proposed edition, text length (4) |
//! | 2 offer | number (4), edition, text length (4) |
//! | 3 part | number (4), offset (4), bytes to the end |
//! | 4 accept | proposer (4), number (4), key fingerprint (8) |
//! | 5 refuse | proposer (4), number (4), reason to the end, UTF-8 |

use bytes::{Buf, TryGetError};
use thiserror::Error;

use super::edition::{Digest, Edition, MAX_ACCEPTED, Origin, ReplicaState};
use super::{Consent, Rejection};
use crate::cluster::identity::Uuid;
use crate::load::text::MAX_TEXT_LEN;

/// Maximum text length in bytes for releases without [`ProposalOptions::guarded`].
pub const MAX_UNGUARDED_LEN: usize = 512 << 10;

/// Maximum number of text bytes in one message.
pub const MAX_PART_LEN: usize = 3 << 10;

/// Maximum length of a refusal reason in bytes. Longer ones are truncated.
pub const MAX_REASON_LEN: usize = 2 << 10;

/// Options of a proposal, encoded as two bits of its number.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ProposalOptions {
    /// The operator accepts that the cluster may lose its quorum.
    pub forced: bool,
    /// A change of votes aborts the proposal, so that the quorum check of the members remains valid
    /// until they switch. Requires support by all nodes of the ring.
    pub guarded: bool,
    /// The text has the same vote settings as the previous one, so votes that operators have set at
    /// runtime remain valid. Only for guarded proposals.
    pub keeps_votes: bool,
}

impl ProposalOptions {
    const FORCED: u32 = 1 << 31;
    const GUARDED: u32 = 1 << 30;
    const KEEPS_VOTES: u32 = 1 << 29;
    /// The part of a number that only counts.
    pub(super) const COUNTER: u32 = Self::KEEPS_VOTES - 1;

    /// Maximum length of the proposed text in bytes.
    #[must_use]
    pub const fn max_text_len(self) -> usize {
        if self.guarded { MAX_TEXT_LEN } else { MAX_UNGUARDED_LEN }
    }

    pub(super) const fn decode(number: u32) -> Self {
        let guarded = number & Self::GUARDED != 0;
        Self {
            forced: number & Self::FORCED != 0,
            guarded,
            keeps_votes: guarded && number & Self::KEEPS_VOTES != 0,
        }
    }

    pub(super) const fn encode(self, number: u32) -> u32 {
        let forced = if self.forced { Self::FORCED } else { 0 };
        let guarded = if self.guarded { Self::GUARDED } else { 0 };
        let keeps = if self.guarded && self.keeps_votes { Self::KEEPS_VOTES } else { 0 };
        number | forced | guarded | keeps
    }
}

/// A message to all replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Message {
    /// Proposes a new version. The text follows in parts.
    Propose {
        /// Counter of the proposer and encoded [`ProposalOptions`].
        number: u32,
        /// Version that the proposer uses.
        base: Edition,
        /// The proposed version.
        edition: Edition,
        /// Length of the text in bytes.
        size: u32,
    },
    /// Sends the current version to nodes with an older one. The text follows in parts.
    Offer {
        /// Counter of the sender.
        number: u32,
        /// The current version.
        edition: Edition,
        /// Length of the text in bytes.
        size: u32,
    },
    /// A part of a proposed or offered text.
    Part {
        /// Number of the proposal or offer.
        number: u32,
        /// Offset of the part in bytes.
        offset: u32,
        /// At most [`MAX_PART_LEN`] bytes of the text.
        bytes: Vec<u8>,
    },
    /// The sender can apply the proposed version.
    Accept {
        /// Id of the proposing node.
        proposer: u32,
        /// Number of the proposal.
        number: u32,
        /// Fingerprint of the key files, see [`Replica::on_checked`](super::Replica::on_checked).
        key_fingerprint: u64,
    },
    /// The sender cannot apply the proposed version.
    Refuse {
        /// Id of the proposing node.
        proposer: u32,
        /// Number of the proposal.
        number: u32,
        /// Reason for the operator.
        reason: Rejection,
    },
}

/// Why a message is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum MessageError {
    /// The message is truncated.
    #[error("configuration message is truncated by at least {missing} bytes")]
    Truncated {
        /// Minimum number of missing bytes.
        missing: usize,
    },
    /// The message is followed by extra bytes.
    #[error("{extra} extra bytes after a configuration message")]
    Trailing {
        /// Number of extra bytes.
        extra: usize,
    },
    /// A field has an invalid value.
    #[error("invalid {field} in a configuration message: {value}")]
    BadField {
        /// Name of the field.
        field: &'static str,
        /// The invalid value.
        value: u64,
    },
    /// The reason of a refusal is not valid UTF-8.
    #[error("the reason for refusing a configuration is not UTF-8")]
    NotText,
}

impl Message {
    /// Encodes the message.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        match self {
            Self::Propose { number, base, edition, size } => {
                bytes.push(1);
                bytes.extend(number.to_be_bytes());
                put_edition(&mut bytes, base);
                put_edition(&mut bytes, edition);
                bytes.extend(size.to_be_bytes());
            }
            Self::Offer { number, edition, size } => {
                bytes.push(2);
                bytes.extend(number.to_be_bytes());
                put_edition(&mut bytes, edition);
                bytes.extend(size.to_be_bytes());
            }
            Self::Part { number, offset, bytes: part } => {
                bytes.push(3);
                bytes.extend(number.to_be_bytes());
                bytes.extend(offset.to_be_bytes());
                bytes.extend(part);
            }
            Self::Accept { proposer, number, key_fingerprint } => {
                bytes.push(4);
                bytes.extend(proposer.to_be_bytes());
                bytes.extend(number.to_be_bytes());
                bytes.extend(key_fingerprint.to_be_bytes());
            }
            Self::Refuse { proposer, number, reason } => {
                bytes.push(5);
                bytes.extend(proposer.to_be_bytes());
                bytes.extend(number.to_be_bytes());
                bytes.extend(cut(&reason.to_string()).as_bytes());
            }
        }
        bytes
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// The message is invalid.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, MessageError> {
        let rest = &mut bytes;
        let message = match rest.try_get_u8()? {
            1 => Self::Propose {
                number: rest.try_get_u32()?,
                base: edition(rest)?,
                edition: edition(rest)?,
                size: size(rest)?,
            },
            2 => Self::Offer {
                number: rest.try_get_u32()?,
                edition: edition(rest)?,
                size: size(rest)?,
            },
            3 => {
                let (number, offset) = (rest.try_get_u32()?, rest.try_get_u32()?);
                let bytes = up_to(rest, MAX_PART_LEN, "part size")?.to_vec();
                Self::Part { number, offset, bytes }
            }
            4 => {
                let (proposer, number) = (rest.try_get_u32()?, rest.try_get_u32()?);
                Self::Accept { proposer, number, key_fingerprint: rest.try_get_u64()? }
            }
            5 => {
                let (proposer, number) = (rest.try_get_u32()?, rest.try_get_u32()?);
                let reason = up_to(rest, MAX_REASON_LEN, "reason size")?;
                let reason = str::from_utf8(reason).map_err(|_| MessageError::NotText)?;
                Self::Refuse { proposer, number, reason: Rejection::decode(reason) }
            }
            kind => return Err(MessageError::BadField { field: "kind", value: kind.into() }),
        };
        match rest.len() {
            0 => Ok(message),
            extra => Err(MessageError::Trailing { extra }),
        }
    }
}

impl Origin {
    /// First half of the digest that carries an origin. The second half is the `uuid`, or zero.
    const TAG: [u8; 16] = [0xff; 16];

    /// The origin travels as an accepted edition with version 0, which release 0.5 ignores.
    fn encode(self) -> Option<Edition> {
        let uuid = match self {
            Self::Unknown => return None,
            Self::Unnamed => 0,
            Self::Named(uuid) => uuid.0,
        };
        let mut digest = [0; 32];
        digest.copy_from_slice([Self::TAG, uuid.to_be_bytes()].as_flattened());
        Some(Edition { version: 0, digest: Digest::from_bytes(digest) })
    }

    fn decode(edition: &Edition) -> Option<Self> {
        let uuid =
            edition.digest.bytes().strip_prefix(&Self::TAG).filter(|_| edition.version == 0)?;
        Some(match u128::from_be_bytes(uuid.try_into().ok()?) {
            0 => Self::Unnamed,
            uuid => Self::Named(Uuid(uuid)),
        })
    }
}

impl Consent {
    /// The beginning of the digest that carries a consent in its last 8 bytes.
    const TAG: [u8; 24] = [0xfe; 24];

    /// A consent travels like the origin.
    fn encode(self) -> Option<Edition> {
        let digest = [&Self::TAG[..], &self.0.to_be_bytes()].concat().try_into().ok()?;
        (self != Self::UNKNOWN).then(|| Edition { version: 0, digest: Digest::from_bytes(digest) })
    }

    fn decode(edition: &Edition) -> Option<Self> {
        let rest =
            edition.digest.bytes().strip_prefix(&Self::TAG).filter(|_| edition.version == 0)?;
        Some(Self(u64::from_be_bytes(rest.try_into().ok()?)))
    }
}

impl ReplicaState {
    /// Encodes the state: quorate flag (1), edition (40), key fingerprint (8), number of accepted
    /// editions (1), accepted editions (40 each).
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![u8::from(self.quorate)];
        put_edition(&mut bytes, &self.edition);
        bytes.extend(self.key_fingerprint.to_be_bytes());
        let defers = self.defers.then_some(Edition::NONE);
        let markers: Vec<Edition> =
            [defers, self.origin.encode(), self.consent.encode()].into_iter().flatten().collect();
        let room = MAX_ACCEPTED - markers.len();
        let newest = &self.accepted[self.accepted.len().saturating_sub(room)..];
        bytes.push(u8::try_from(newest.len() + markers.len()).unwrap_or(0));
        markers.iter().chain(newest).for_each(|accepted| put_edition(&mut bytes, accepted));
        bytes
    }

    /// Decodes a state. Returns the remaining bytes.
    ///
    /// # Errors
    /// The state is invalid.
    pub fn decode(mut bytes: &[u8]) -> Result<(Self, &[u8]), MessageError> {
        let rest = &mut bytes;
        let quorate = match rest.try_get_u8()? {
            0 => false,
            1 => true,
            value => {
                let field = "quorate flag";
                return Err(MessageError::BadField { field, value: value.into() });
            }
        };
        let edition = edition(rest)?;
        let key_fingerprint = rest.try_get_u64()?;
        let count = rest.try_get_u8()?;
        if usize::from(count) > MAX_ACCEPTED {
            let field = "number of accepted versions";
            return Err(MessageError::BadField { field, value: count.into() });
        }
        let mut accepted =
            (0..count).map(|_| self::edition(rest)).collect::<Result<Vec<_>, _>>()?;
        let defers = accepted.first() == Some(&Edition::NONE);
        let origin = accepted.iter().find_map(Origin::decode).unwrap_or(Origin::Unknown);
        let consent = accepted.iter().find_map(Consent::decode).unwrap_or_default();
        accepted.retain(|it| {
            *it != Edition::NONE && Origin::decode(it).is_none() && Consent::decode(it).is_none()
        });
        Ok((Self { edition, quorate, accepted, key_fingerprint, defers, origin, consent }, bytes))
    }
}

/// Truncates a reason to [`MAX_REASON_LEN`].
fn cut(reason: &str) -> &str {
    let max = reason.len().min(MAX_REASON_LEN);
    let end = (0..=max).rev().find(|&end| reason.is_char_boundary(end)).unwrap_or(0);
    reason.get(..end).unwrap_or_default()
}

fn put_edition(bytes: &mut Vec<u8>, edition: &Edition) {
    bytes.extend(edition.version.to_be_bytes());
    bytes.extend(edition.digest.bytes());
}

fn edition(rest: &mut &[u8]) -> Result<Edition, MessageError> {
    let version = rest.try_get_u64()?;
    let mut digest = [0; 32];
    rest.try_copy_to_slice(&mut digest)?;
    Ok(Edition { version, digest: Digest::from_bytes(digest) })
}

fn size(rest: &mut &[u8]) -> Result<u32, MessageError> {
    let size = rest.try_get_u32()?;
    let fits = usize::try_from(size).is_ok_and(|size| (1..=MAX_TEXT_LEN).contains(&size));
    if fits { Ok(size) } else { Err(MessageError::BadField { field: "size", value: size.into() }) }
}

/// All remaining bytes, up to a maximum.
fn up_to<'a>(
    rest: &mut &'a [u8],
    max: usize,
    field: &'static str,
) -> Result<&'a [u8], MessageError> {
    let all = std::mem::take(rest);
    if all.len() > max {
        let value = u64::try_from(all.len()).unwrap_or(u64::MAX);
        return Err(MessageError::BadField { field, value });
    }
    Ok(all)
}

impl From<TryGetError> for MessageError {
    fn from(short: TryGetError) -> Self {
        Self::Truncated { missing: short.requested.saturating_sub(short.available) }
    }
}

#[cfg(test)]
mod tests;
