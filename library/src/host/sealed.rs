//! Encrypts and authenticates a direct connection between two replicas.
//!
//! Both ends have the keys of both tickets, from the ring. Each sends 32 random bytes, and HKDF
//! derives an AES-256-GCM key for each direction from all four. So a recorded connection cannot be
//! replayed. An empty first frame proves that an end has the keys.
//!
//! A frame is its length (32 bits, big endian) and the ciphertext. The nonce counts the frames of a
//! direction, so a repeated, missing or reordered frame ends the connection.

use std::convert::Infallible;
use std::io;

use bytes::Bytes;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce};
use ring::error::Unspecified;
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::rand::{SecureRandom, SystemRandom};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;

use super::pipe::{Ends, Incoming, Outgoing, Pipe, Signal};
use super::trunk::{self, Channel};

/// Maximum size of a frame, bytes. A message has at most 64 KiB and one command of 512 KiB.
const MAX_FRAME: usize = 4 << 20;

/// Size of a read, and the size at which a write takes no further frame, bytes.
const BATCH: usize = 64 << 10;

const SALT_SIZE: usize = 32;

/// The bytes between two ends.
pub(super) enum Stream {
    Own(TcpStream),
    Shared(Channel),
}

enum Writer {
    Own(OwnedWriteHalf),
    Shared(trunk::Sender),
}

impl From<TcpStream> for Stream {
    fn from(stream: TcpStream) -> Self {
        Self::Own(stream)
    }
}

impl Stream {
    fn split(self) -> io::Result<(Box<dyn AsyncRead + Send + Unpin>, Writer)> {
        match self {
            Self::Own(stream) => {
                stream.set_nodelay(true)?;
                let (reader, writer) = stream.into_split();
                Ok((Box::new(BufReader::with_capacity(BATCH, reader)), Writer::Own(writer)))
            }
            Self::Shared(channel) => {
                let writer = Writer::Shared(channel.sender());
                Ok((Box::new(channel), writer))
            }
        }
    }
}

impl Writer {
    async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Own(writer) => writer.write_all(bytes).await,
            Self::Shared(sender) => sender.write_all(bytes).await,
        }
    }
}

pub(super) struct Direction {
    key: LessSafeKey,
    count: u64,
}

fn invalid(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

fn failed(_: Unspecified) -> io::Error {
    io::Error::other("the encryption has failed")
}

impl Direction {
    /// The arguments name the sender first.
    pub(super) fn new(keys: [&[u8]; 2], salts: [[u8; SALT_SIZE]; 2]) -> io::Result<Self> {
        let secret = Salt::new(HKDF_SHA256, &salts.concat()).extract(&keys.concat());
        let label: [&[u8]; 1] = [b"clusterd direct 1"];
        let key = secret.expand(&label, &AES_256_GCM).map_err(failed)?;
        Ok(Self { key: LessSafeKey::new(key.into()), count: 0 })
    }

    fn next_nonce(&mut self) -> Nonce {
        let mut nonce = [0; NONCE_LEN];
        nonce[..size_of::<u64>()].copy_from_slice(&self.count.to_le_bytes());
        self.count += 1;
        Nonce::assume_unique_for_key(nonce)
    }

    /// Appends a frame to the buffer.
    pub(super) fn seal(&mut self, frame: &[u8], buffer: &mut Vec<u8>) -> io::Result<()> {
        buffer.extend(u32::try_from(frame.len()).map_err(io::Error::other)?.to_be_bytes());
        let (start, nonce) = (buffer.len(), self.next_nonce());
        buffer.extend_from_slice(frame);
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut buffer[start..]);
        buffer.extend_from_slice(tag.map_err(failed)?.as_ref());
        Ok(())
    }

    /// Reads a frame of at most `max` bytes. It has its own memory, because the log may keep it.
    pub(super) async fn read(
        &mut self,
        from: &mut (impl AsyncRead + Unpin),
        max: usize,
        progress: Option<&Incoming>,
    ) -> io::Result<Bytes> {
        let size = usize::try_from(from.read_u32().await?).ok().filter(|size| *size <= max);
        let size = size.ok_or_else(|| invalid("a frame is too large"))?;
        let (mut frame, mut filled) = (vec![0; size + MAX_TAG_LEN], 0);
        while filled < frame.len() {
            if let Some(incoming) = progress.filter(|_| filled > 0) {
                incoming.pass(Signal::Progress).await;
            }
            match from.read(&mut frame[filled..]).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => filled += count,
            }
        }
        let nonce = self.next_nonce();
        let opened = self.key.open_in_place(nonce, Aad::empty(), &mut frame);
        opened.map_err(|_| invalid("a frame is damaged or forged"))?;
        frame.truncate(size);
        Ok(frame.into())
    }
}

/// Agrees on the keys, and checks that the other end has them.
pub(super) async fn open(stream: Stream, ends: &Ends) -> io::Result<Pipe> {
    open_any(stream, std::slice::from_ref(ends)).await
}

/// Like [`open`]. With several candidates, the proof of the other end selects one.
pub(super) async fn open_any(stream: Stream, candidates: &[Ends]) -> io::Result<Pipe> {
    let (mut reader, mut writer) = stream.split()?;
    let (mut own, mut peer) = ([0; SALT_SIZE], [0; SALT_SIZE]);
    SystemRandom::new().fill(&mut own).map_err(failed)?;
    writer.write_all(&own).await?;
    reader.read_exact(&mut peer).await?;
    let mut early = None;
    if let [ends] = candidates {
        early = Some(prove(&mut writer, ends, [own, peer]).await?);
    }
    let (ends, receiving) = check_proof(&mut reader, candidates, [peer, own]).await?;
    let sending = match early {
        Some(sending) => sending,
        None => prove(&mut writer, ends, [own, peer]).await?,
    };
    Ok(Box::new(move |outgoing, incoming| {
        Box::pin(async move {
            let Err(why) = tokio::select! {
                biased;
                result = send(writer, sending, outgoing) => result,
                result = receive(reader, receiving, incoming) => result,
            };
            why
        })
    }))
}

async fn prove(
    writer: &mut Writer,
    ends: &Ends,
    salts: [[u8; SALT_SIZE]; 2],
) -> io::Result<Direction> {
    let mut sending = Direction::new([&ends.own.key, &ends.peer.key], salts)?;
    let mut proof = Vec::new();
    sending.seal(&[], &mut proof)?;
    writer.write_all(&proof).await?;
    Ok(sending)
}

async fn check_proof<'a>(
    reader: &mut (impl AsyncRead + Unpin),
    candidates: &'a [Ends],
    salts: [[u8; SALT_SIZE]; 2],
) -> io::Result<(&'a Ends, Direction)> {
    let mut proof = [0; size_of::<u32>() + MAX_TAG_LEN];
    reader.read_exact(&mut proof).await?;
    for ends in candidates {
        let mut receiving = Direction::new([&ends.peer.key, &ends.own.key], salts)?;
        if receiving.read(&mut &proof[..], 0, None).await.is_ok() {
            return Ok((ends, receiving));
        }
    }
    Err(invalid("a frame is damaged or forged"))
}

async fn send(
    mut writer: Writer,
    mut direction: Direction,
    mut outgoing: Outgoing,
) -> io::Result<Infallible> {
    let mut buffer = Vec::new();
    loop {
        direction.seal(&outgoing.next().await?, &mut buffer)?;
        if outgoing.is_empty() || buffer.len() >= BATCH {
            writer.write_all(&buffer).await?;
            buffer.clear();
            buffer.shrink_to(2 * BATCH);
        }
    }
}

async fn receive(
    mut reader: impl AsyncRead + Unpin,
    mut direction: Direction,
    incoming: Incoming,
) -> io::Result<Infallible> {
    loop {
        let frame = direction.read(&mut reader, MAX_FRAME, Some(&incoming)).await?;
        incoming.pass(Signal::Frame(frame)).await;
    }
}

#[cfg(test)]
mod tests;
