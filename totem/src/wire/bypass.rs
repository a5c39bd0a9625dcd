//! Fields of the bypass at the end of a token. A token without them has the format of release 0.5.
//!
//! | bytes | field |
//! |---|---|
//! | 1 | 1 ready, 2 collecting, 3 skipping, 4 back |
//! | 4 | unless ready: the absent member |
//! | 4 | unless ready: last sequence number that is kept |
//! | 4 | unless ready: sequence number of the skip frame |

use bytes::BufMut;

use super::{Reader, Writer};
use crate::error::PacketError;
use crate::ids::{NodeId, Seq};

/// Whether a token may pass a silent member, or does so.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Bypass {
    /// The token visits every member, and new frames are not guarded.
    #[default]
    Off,
    /// New frames are guarded, and a bypass may start.
    Ready,
    /// New frames are guarded, and a bypass is in progress.
    Active(Absence),
}

/// A bypass in progress.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Absence {
    /// The member that the token passes.
    pub node: NodeId,
    /// Progress of the bypass.
    pub stage: Stage,
    /// The sequence numbers after this one and before `skip` are passed over.
    pub keep: Seq,
    /// Sequence number of the skip frame.
    pub skip: Seq,
}

/// The stages of a bypass, in their order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// First rotation: no member sends, and each raises `keep` over the frames that it stores.
    Collecting,
    /// `keep` is final, and the other members send.
    Skipping,
    /// The absent member has had the token again. Its next visit ends the bypass.
    Back,
}

impl Bypass {
    /// The bypass in progress.
    #[must_use]
    pub const fn absence(self) -> Option<Absence> {
        match self {
            Self::Active(absence) => Some(absence),
            Self::Off | Self::Ready => None,
        }
    }

    /// The member that the token has not visited in its last rotation.
    #[must_use]
    pub fn absent(self) -> Option<NodeId> {
        self.absence().filter(|absence| absence.stage != Stage::Back).map(|absence| absence.node)
    }

    /// The stage of the bypass in progress.
    #[must_use]
    pub fn stage(self) -> Option<Stage> {
        self.absence().map(|absence| absence.stage)
    }

    /// `seq` is the last assigned sequence number of the token.
    pub(super) fn read(reader: &mut Reader<'_>, seq: Seq) -> Result<Self, PacketError> {
        if reader.left() == 0 {
            return Ok(Self::Off);
        }
        let stage = match reader.u8()? {
            1 => return Ok(Self::Ready),
            2 => Stage::Collecting,
            3 => Stage::Skipping,
            4 => Stage::Back,
            other => return Err(reader.bad("bypass", other)),
        };
        let (node, keep, skip) = (reader.node()?, reader.seq()?, reader.seq()?);
        if !skip.after(keep) || !seq.at_or_after(skip) {
            return Err(reader.bad("skip", skip.get()));
        }
        Ok(Self::Active(Absence { node, stage, keep, skip }))
    }

    pub(super) fn write(self, writer: &mut Writer) {
        match self {
            Self::Off => {}
            Self::Ready => writer.0.put_u8(1),
            Self::Active(Absence { node, stage, keep, skip }) => {
                writer.0.put_u8(match stage {
                    Stage::Collecting => 2,
                    Stage::Skipping => 3,
                    Stage::Back => 4,
                });
                writer.node(node);
                writer.seq(keep);
                writer.seq(skip);
            }
        }
    }
}
