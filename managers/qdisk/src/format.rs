//! On-disk format of the quorum disk, that of CMAN 3.
//!
//! Block 0 is the header with the label, and block `n` is the status block of node `n`, for the
//! node ids 1 to 16. A block has 4096 bytes, or the sector size of the device if that is larger.
//! Only the first sector of a block is used, and every write is one sector.
//!
//! A sector begins with a checksum header of 32 bytes in little-endian order: magic number, CRC-32
//! of this header, CRC-32 and length of the data, counter, and Unix time. The data is in big-endian
//! order, except for the incarnation. CMAN always writes 0 as the counter and ignores it. Here it
//! increases with every write, so that no two writes are equal.

use core::fmt;

use serde::{Deserialize, Serialize};

/// Number of status blocks, and highest node id.
pub const MAX_NODES: usize = 16;

/// Smallest block size.
const MIN_BLOCK: usize = 4096;

/// Smallest sector size of a device, which is enough for every structure.
pub const MIN_SECTOR: usize = 512;

const CHECKSUM_MAGIC: u32 = 0x00DE_BB1E;
const HEADER_MAGIC: u32 = 0xEB7A_62C2;
const HEADER_VERSION: u32 = 0x389F_ABC4;
const STATUS_MAGIC: u32 = 0x47BA_CEF8;

const CHECKSUM_SIZE: usize = 32;
const HEADER_SIZE: usize = 272;
const STATUS_SIZE: usize = 80;
const HOST_SIZE: usize = 128;
const LABEL_SIZE: usize = 120;

/// Offset of the CRC of the checksum header.
const CRC_AT: usize = 4;

/// Distance between two blocks of a device with this sector size.
#[must_use]
pub fn block_size(sector: usize) -> usize {
    sector.max(MIN_BLOCK)
}

/// Header of the disk.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Header {
    /// Unix time of its creation.
    pub created: u64,
    /// Host that created it.
    pub host: String,
    pub label: String,
    /// Sector size of the device at that time.
    pub sector: u32,
}

/// State of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum State {
    /// Not running, or the score is too low.
    #[default]
    None,
    /// Removed by the master. Only CMAN writes this.
    Evicted,
    Starting,
    Running,
    Master,
    /// Any other number.
    Other(u8),
}

/// Status block of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Status {
    /// Node that the block belongs to.
    pub node: u32,
    /// Unix time, only for display.
    pub time: u64,
    pub state: State,
    pub score: u16,
    /// Duration of the last access, in microseconds.
    pub cycle_micros: u64,
    /// Random number of this start of `qdiskd`; 0 in a new block.
    pub incarnation: u64,
    /// Number of writes since the start.
    pub counter: u64,
    /// The node is a candidate for the role of the master.
    pub is_candidate: bool,
    /// Nodes whose heartbeats this node sees.
    pub visible: NodeMask,
    /// Members of the cluster partition that the node votes for, as the master or with it.
    pub members: NodeMask,
}

/// A set of node ids from 1 to 16.
#[derive(Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NodeMask(u16);

impl NodeMask {
    #[must_use]
    pub const fn contains(self, node: u32) -> bool {
        node >= 1 && node <= 16 && self.0 >> (node - 1) & 1 == 1
    }

    /// Whether there is an id that neither `others` contains nor equals `node`.
    #[must_use]
    pub const fn has_more_than(self, others: Self, node: u32) -> bool {
        let own = if node >= 1 && node <= 16 { 1 << (node - 1) } else { 0 };
        self.0 & !others.0 & !own != 0
    }

    /// Ids in ascending order.
    pub fn iter(self) -> impl Iterator<Item = u32> {
        (1..=16).filter(move |node| self.contains(*node))
    }

    const fn to_bytes(self) -> [u8; 8] {
        let [low, high] = self.0.to_le_bytes();
        [low, high, 0, 0, 0, 0, 0, 0]
    }
}

/// Ids above 16 are omitted.
impl FromIterator<u32> for NodeMask {
    fn from_iter<I: IntoIterator<Item = u32>>(nodes: I) -> Self {
        let nodes = nodes.into_iter().filter(|node| (1..=16).contains(node));
        Self(nodes.fold(0, |mask, node| mask | 1 << (node - 1)))
    }
}

/// Shows the ids as in the status file of CMAN.
impl fmt::Display for NodeMask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{ ")?;
        self.iter().try_for_each(|node| write!(f, "{node} "))?;
        f.write_str("}")
    }
}

impl fmt::Debug for NodeMask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Header {
    /// The first sector of the disk.
    #[must_use]
    pub fn encode(&self, sector: usize) -> Vec<u8> {
        let mut data = Vec::with_capacity(HEADER_SIZE);
        data.extend(HEADER_MAGIC.to_be_bytes());
        data.extend(HEADER_VERSION.to_be_bytes());
        data.extend(self.created.to_be_bytes());
        data.extend(padded::<HOST_SIZE>(&self.host));
        data.extend(padded::<LABEL_SIZE>(&self.label));
        data.extend(self.sector.to_be_bytes());
        data.extend([0; 4]);
        seal(&data, 0, self.created, sector)
    }

    /// Reads the first sector; `None` if the device is no quorum disk.
    #[must_use]
    pub fn decode(sector: &[u8]) -> Option<Self> {
        let (_, mut data) = unseal(sector)?;
        if data.len() < HEADER_SIZE || u32_of(&mut data)? != HEADER_MAGIC {
            return None;
        }
        let _version = u32_of(&mut data)?;
        Some(Self {
            created: u64::from_be_bytes(take(&mut data)?),
            host: text(&take::<HOST_SIZE>(&mut data)?),
            label: text(&take::<LABEL_SIZE>(&mut data)?),
            sector: u32_of(&mut data)?,
        })
    }
}

impl Status {
    /// The sector of this node.
    #[must_use]
    pub fn encode(&self, sector: usize) -> Vec<u8> {
        const FLAG_MESSAGE: u16 = 1;
        const FLAG_CANDIDATE: u16 = 2;
        const FLAG_MASTER: u16 = 4;
        let flags = if self.is_candidate { FLAG_MESSAGE | FLAG_CANDIDATE } else { 0 }
            | if self.state == State::Master { FLAG_MASTER } else { 0 };
        let mut data = Vec::with_capacity(STATUS_SIZE);
        data.extend(STATUS_MAGIC.to_be_bytes());
        // The node that wrote the block; 0 for `mkqdisk`.
        let writer = if self.incarnation == 0 { 0 } else { self.node };
        data.extend(writer.to_be_bytes());
        data.extend(self.time.to_be_bytes());
        data.extend(self.node.to_be_bytes());
        data.extend([0; 4]);
        data.extend([self.state.number(), 0]);
        data.extend(flags.to_be_bytes());
        data.extend(self.score.to_be_bytes());
        data.extend([0; 2]);
        // CMAN stores the average and the last duration.
        for _ in 0..2 {
            data.extend(low32(self.cycle_micros / 1_000_000).to_be_bytes());
            data.extend(low32(self.cycle_micros % 1_000_000).to_be_bytes());
        }
        // CMAN does not convert the byte order of this field.
        data.extend(self.incarnation.to_le_bytes());
        data.extend(u16::from(self.is_candidate).to_be_bytes());
        data.extend([0; 6]);
        data.extend(self.visible.to_bytes());
        data.extend(self.members.to_bytes());
        seal(&data, self.counter, self.time, sector)
    }

    /// Reads the sector of a node; `None` if it is damaged.
    #[must_use]
    pub fn decode(sector: &[u8]) -> Option<Self> {
        let (counter, mut data) = unseal(sector)?;
        let data = &mut data;
        if data.len() < STATUS_SIZE || u32_of(data)? != STATUS_MAGIC {
            return None;
        }
        let _writer = u32_of(data)?;
        let time = u64::from_be_bytes(take(data)?);
        let node = u32_of(data)?;
        let _pad = u32_of(data)?;
        let [state, _pad] = take(data)?;
        let _flags = u16_of(data)?;
        let score = u16_of(data)?;
        let _highest_score = u16_of(data)?;
        let _average: [u8; 8] = take(data)?;
        let (seconds, micros) = (u32_of(data)?, u32_of(data)?);
        let incarnation = u64::from_le_bytes(take(data)?);
        let message = u16_of(data)?;
        let _sequence_and_argument: [u8; 6] = take(data)?;
        let [visible, members] = [mask(data)?, mask(data)?];
        Some(Self {
            node,
            time,
            state: State::of(state),
            score,
            cycle_micros: u64::from(seconds) * 1_000_000 + u64::from(micros),
            incarnation,
            counter,
            is_candidate: message == 1,
            visible,
            members,
        })
    }
}

impl State {
    const fn number(self) -> u8 {
        match self {
            Self::None => 0,
            Self::Evicted => 1,
            Self::Starting => 2,
            Self::Running => 5,
            Self::Master => 6,
            Self::Other(number) => number,
        }
    }

    const fn of(number: u8) -> Self {
        match number {
            0 => Self::None,
            1 => Self::Evicted,
            2 => Self::Starting,
            5 => Self::Running,
            6 => Self::Master,
            other => Self::Other(other),
        }
    }
}

/// Puts the checksum header before the data, and fills the sector with zeros.
fn seal(data: &[u8], counter: u64, time: u64, sector: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(sector);
    bytes.extend(CHECKSUM_MAGIC.to_le_bytes());
    bytes.extend([0; 4]);
    bytes.extend(crc32fast::hash(data).to_le_bytes());
    bytes.extend(u32::try_from(data.len()).unwrap_or(u32::MAX).to_le_bytes());
    bytes.extend(counter.to_le_bytes());
    bytes.extend(time.to_le_bytes());
    let crc = crc32fast::hash(&bytes).to_le_bytes();
    bytes[CRC_AT..CRC_AT + 4].copy_from_slice(&crc);
    bytes.extend(data);
    bytes.resize(sector.max(bytes.len()), 0);
    bytes
}

/// Checks both checksums. Returns the counter and the data.
fn unseal(sector: &[u8]) -> Option<(u64, &[u8])> {
    let (header, data) = sector.split_at_checked(CHECKSUM_SIZE)?;
    let mut zeroed = header.to_vec();
    zeroed[CRC_AT..CRC_AT + 4].fill(0);
    let mut rest = header;
    let mut next = || Some(u32::from_le_bytes(take(&mut rest)?));
    let (magic, crc, data_crc, length) = (next()?, next()?, next()?, next()?);
    let data = data.get(..usize::try_from(length).ok()?)?;
    let is_valid = magic == CHECKSUM_MAGIC
        && crc == crc32fast::hash(&zeroed)
        && data_crc == crc32fast::hash(data);
    is_valid.then_some(())?;
    Some((u64::from_le_bytes(take(&mut rest)?), data))
}

/// Takes the first bytes of `from`.
fn take<const N: usize>(from: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = from.split_first_chunk::<N>()?;
    *from = rest;
    Some(*first)
}

fn u32_of(from: &mut &[u8]) -> Option<u32> {
    take(from).map(u32::from_be_bytes)
}

fn u16_of(from: &mut &[u8]) -> Option<u16> {
    take(from).map(u16::from_be_bytes)
}

fn mask(from: &mut &[u8]) -> Option<NodeMask> {
    let [low, high, ..] = take::<8>(from)?;
    Some(NodeMask(u16::from_le_bytes([low, high])))
}

fn low32(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// A text of at most `N - 1` bytes with zeros behind it.
fn padded<const N: usize>(text: &str) -> [u8; N] {
    let mut bytes = [0; N];
    let size = text.len().min(N - 1);
    bytes[..size].copy_from_slice(&text.as_bytes()[..size]);
    bytes
}

/// The text before the first zero.
fn text(bytes: &[u8]) -> String {
    let text = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
    String::from_utf8_lossy(text).into_owned()
}

#[cfg(test)]
mod tests;
