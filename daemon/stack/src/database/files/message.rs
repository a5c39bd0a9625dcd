//! Messages of a reload of a `corosync.conf`.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | kind: 1 query, 2 or 6 answer, 3 delegate, 4 it failed, 5 it is postponed, 7 remember, |
//! |   | 8 the files are unchanged, 9 withdraw, 10 expected votes |
//! | 4 | number of the survey; kinds 7 to 9: 0; kind 10: the votes |
//! | 4 | kinds 1 and 7 to 10: 0; 3: id of the proposing node; others: id of the requesting node |
//! | 4 | kind 6: `config_version`; kind 2: the same if it is higher than the one in use, else 0 |
//! | 1 | kind 6: flags: 1 the file is changed, 2 its key is new |
//! | 32 | kinds 6, 7 and 9: digest of the file |
//! | … | kinds 4 and 5: reason in UTF-8; empty if the survey must be repeated |

use bytes::Bytes;
use confdb::replica::Digest;
use quorum::Votes;
use totem::NodeId;

use super::selection::Summary;
use crate::wire::{MessageError, Reader};

/// Maximum length of a reason in bytes. Longer ones are truncated.
const MAX_REASON_LEN: usize = 2 << 10;

/// Flags of an answer.
const CHANGED: u8 = 1;
const NEW_KEY: u8 = 2;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum FileMessage {
    Query { survey: u32 },
    Answer { survey: u32, asker: NodeId, file: Summary },
    Delegate { survey: u32, node: NodeId },
    Fail { survey: u32, asker: NodeId, why: String },
    Postpone { survey: u32, asker: NodeId, why: String },
    Remember(Digest),
    Unchanged,
    Withdraw(Digest),
    Expect(Votes),
}

impl FileMessage {
    pub(super) fn encode(&self) -> Vec<u8> {
        let (kind, survey, node) = match self {
            Self::Query { survey } => (1, *survey, 0),
            Self::Answer { survey, asker, file } => {
                (if file.digest.is_some() { 6 } else { 2 }, *survey, asker.get())
            }
            Self::Delegate { survey, node } => (3, *survey, node.get()),
            Self::Fail { survey, asker, .. } => (4, *survey, asker.get()),
            Self::Postpone { survey, asker, .. } => (5, *survey, asker.get()),
            Self::Remember(_) => (7, 0, 0),
            Self::Unchanged => (8, 0, 0),
            Self::Withdraw(_) => (9, 0, 0),
            Self::Expect(votes) => (10, votes.get(), 0),
        };
        let mut bytes = vec![kind];
        bytes.extend(survey.to_be_bytes());
        bytes.extend(node.to_be_bytes());
        match self {
            Self::Query { .. } | Self::Delegate { .. } | Self::Unchanged | Self::Expect(_) => {}
            Self::Answer { file, .. } => {
                bytes.extend(file.number.to_be_bytes());
                if let Some(digest) = file.digest {
                    let changed = if file.is_changed { CHANGED } else { 0 };
                    let new_key = if file.has_new_key { NEW_KEY } else { 0 };
                    bytes.push(changed | new_key);
                    bytes.extend(digest.bytes());
                }
            }
            Self::Fail { why, .. } | Self::Postpone { why, .. } => {
                bytes.extend(why.bytes().take(MAX_REASON_LEN));
            }
            Self::Remember(digest) | Self::Withdraw(digest) => bytes.extend(digest.bytes()),
        }
        bytes
    }

    pub(super) fn decode(body: Bytes) -> Result<Self, MessageError> {
        let mut reader = Reader::new("message about a file", body);
        let (kind, survey, node) = (reader.u8()?, reader.u32()?, reader.u32()?);
        let id = NodeId::new(node);
        let message = match (kind, id) {
            (1, None) => Self::Query { survey },
            (2 | 6, Some(asker)) => {
                let number = reader.u32()?;
                let (flags, digest) = match kind {
                    2 => (if number > 0 { CHANGED } else { 0 }, None),
                    _ => (reader.u8()?, Some(digest(&mut reader)?)),
                };
                let (is_changed, has_new_key) = (flags & CHANGED != 0, flags & NEW_KEY != 0);
                let file = Summary { number, digest, is_changed, has_new_key };
                Self::Answer { survey, asker, file }
            }
            (3, Some(node)) => Self::Delegate { survey, node },
            (4 | 5, Some(asker)) => {
                let why = reader.rest();
                let why = why.get(..MAX_REASON_LEN).unwrap_or(&why);
                let why = String::from_utf8_lossy(why).into_owned();
                return Ok(match kind {
                    4 => Self::Fail { survey, asker, why },
                    _ => Self::Postpone { survey, asker, why },
                });
            }
            (7, None) => Self::Remember(digest(&mut reader)?),
            (8, None) => Self::Unchanged,
            (9, None) => Self::Withdraw(digest(&mut reader)?),
            (10, None) if survey == 0 => return Err(reader.bad("votes", survey)),
            (10, None) => Self::Expect(Votes::new(survey)),
            (1..=10, _) => return Err(reader.bad("node", node)),
            _ => return Err(reader.bad("kind", kind)),
        };
        reader.end().map(|()| message)
    }
}

fn digest(reader: &mut Reader) -> Result<Digest, MessageError> {
    let mut bytes = [0; 32];
    for byte in &mut bytes {
        *byte = reader.u8()?;
    }
    Ok(Digest::from_bytes(bytes))
}
