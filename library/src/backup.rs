//! A backup of all maps and machines, and its format as a stream.
//!
//! | bytes | content, little-endian |
//! |---|---|
//! | 18 | `clusterd backup 1` and a newline |
//! | 4 | size of the header |
//! | | the [`Header`], as Protocol Buffers |
//! | 4 | CRC-32 of all bytes before |
//! | | the state of each section, as MessagePack |
//! | 4 | CRC-32 of all bytes before, except the first checksum |
//!
//! [`capture`] gets the states of a running cluster, and [`seed`] begins a new one with them.

pub(crate) mod capture;
pub(crate) mod seed;

use std::io::ErrorKind;

use bytes::Bytes;
use crc32fast::Hasher;
use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::task::yield_now;

use crate::Error;

const MAGIC: &[u8] = b"clusterd backup 1\n";

/// Number of bytes after which other tasks run.
const STEP: usize = 256 << 10;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Header {
    /// Unix time at the start of the backup, microseconds.
    #[prost(uint64, tag = "1")]
    pub(crate) wall: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) last_token: u64,
    #[prost(message, repeated, tag = "3")]
    pub(crate) sections: Vec<Section>,
    /// The maps and machines that the program has left out.
    #[prost(message, repeated, tag = "4")]
    pub(crate) omitted: Vec<Section>,
    /// The id of the cluster; 0 in release 0.5.
    #[prost(fixed64, tag = "20")]
    pub(crate) cluster: u64,
    /// The ids of the clusters from which that one descends by recoveries.
    #[prost(fixed64, repeated, tag = "21")]
    pub(crate) ancestors: Vec<u64>,
}

/// A map or machine.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Section {
    /// The last two parts of the name of its group.
    #[prost(string, tag = "1")]
    pub(crate) kind: String,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    /// Size of the state, bytes.
    #[prost(uint64, tag = "3")]
    pub(crate) size: u64,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Backup {
    pub(crate) header: Header,
    /// One for each section.
    pub(crate) states: Vec<Bytes>,
}

impl Backup {
    pub(crate) async fn write(self, mut output: impl AsyncWrite + Unpin) -> Result<(), Error> {
        let failed = |why| Error::Io(format!("cannot write the backup: {why}"));
        let header = self.header.encode_to_vec();
        let size = u32::try_from(header.len()).unwrap_or(u32::MAX).to_le_bytes();
        let mut hasher = Hasher::new();
        for part in [vec![[MAGIC, &size, &header].concat().into()], self.states] {
            for bytes in part {
                for step in bytes.chunks(STEP) {
                    hasher.update(step);
                    output.write_all(step).await.map_err(failed)?;
                    yield_now().await;
                }
            }
            output.write_u32_le(hasher.clone().finalize()).await.map_err(failed)?;
        }
        output.flush().await.map_err(failed)
    }

    /// Reads and verifies the whole stream.
    pub(crate) async fn read(input: impl AsyncRead + Unpin) -> Result<Self, Error> {
        let mut reader = Reader { input, hasher: Hasher::new() };
        if reader.bytes(MAGIC.len().try_into().unwrap_or(0)).await? != MAGIC {
            return Err(damaged("it does not begin like a backup of this release"));
        }
        let size = reader.number().await?;
        reader.hasher.update(&size.to_le_bytes());
        let header = reader.bytes(size.into()).await?;
        reader.verify().await?;
        let header = Header::decode(header).map_err(|_| damaged("its header is invalid"))?;
        let mut states = Vec::new();
        for section in &header.sections {
            states.push(reader.bytes(section.size).await?);
        }
        reader.verify().await?;
        if reader.input.read(&mut [0]).await.map_err(|why| unreadable(&why))? > 0 {
            return Err(damaged("it continues after its end"));
        }
        Ok(Self { header, states })
    }
}

struct Reader<R> {
    input: R,
    hasher: Hasher,
}

impl<R: AsyncRead + Unpin> Reader<R> {
    /// The size may be damaged, so the buffer grows only with the input.
    async fn bytes(&mut self, size: u64) -> Result<Bytes, Error> {
        let (mut bytes, size) = (Vec::new(), usize::try_from(size).unwrap_or(usize::MAX));
        while bytes.len() < size {
            let start = bytes.len();
            bytes.resize(size.min(start + STEP), 0);
            self.input.read_exact(&mut bytes[start..]).await.map_err(|why| unreadable(&why))?;
            self.hasher.update(&bytes[start..]);
            yield_now().await;
        }
        Ok(bytes.into())
    }

    async fn number(&mut self) -> Result<u32, Error> {
        self.input.read_u32_le().await.map_err(|why| unreadable(&why))
    }

    async fn verify(&mut self) -> Result<(), Error> {
        let is_intact = self.number().await? == self.hasher.clone().finalize();
        is_intact.then_some(()).ok_or_else(|| damaged("its checksum is wrong"))
    }
}

fn damaged(why: &str) -> Error {
    Error::Invalid(format!("the backup is damaged: {why}"))
}

fn unreadable(why: &std::io::Error) -> Error {
    if why.kind() == ErrorKind::UnexpectedEof {
        return damaged("it is truncated");
    }
    Error::Io(format!("cannot read the backup: {why}"))
}

#[cfg(test)]
mod tests;
