//! An encrypted connection between two hosts that have the same secret: `cluster invite` and
//! `cluster join`, or the daemons of `cluster-files`.
//!
//! Both sides have the token, which is never sent. They exchange ephemeral X25519 public keys, and
//! derive one AES-256-GCM key for each direction from the token and the shared secret, with HKDF.
//! This is the key exchange `psk_dhe_ke` of TLS 1.3. Because of the ephemeral keys, a recorded
//! connection stays secret if the token is found later, for example in the history of a shell.
//!
//! ```text
//! joining host                        member
//!   MAGIC, public key          ──▶
//!                              ◀──     MAGIC, public key
//!   frame: the first message   ──▶     proves that the host has the token
//!                              ◀──     one byte: the verdict
//!   frames                     ◀─▶     frames
//! ```
//!
//! A frame is its length (32 bits, big endian) and the ciphertext. The nonce counts the frames of a
//! direction, so a repeated, missing or reordered frame cannot be decrypted.

pub mod envelope;

use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::str::FromStr;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::agreement::{EphemeralPrivateKey, UnparsedPublicKey, X25519, agree_ephemeral};
use ring::error::Unspecified;
use ring::hkdf::{HKDF_SHA256, Prk, Salt};
use ring::rand::{SecureRandom, SystemRandom};

/// Protocol and its version.
const MAGIC: [u8; 8] = *b"cluster1";

const PUBLIC_KEY_LEN: usize = 32;

/// Bytes of the token: 128 bits.
const TOKEN_LEN: usize = 16;

/// Maximum length of a message, bytes.
pub const MAX_MESSAGE: usize = 64 << 10;

/// Labels of the two keys.
const FROM_JOINING: &[u8] = b"from the joining host";
const FROM_MEMBER: &[u8] = b"from the member";

/// The secret of one invitation, printed as 32 hexadecimal digits.
#[derive(Clone, PartialEq, Eq)]
pub struct Token([u8; TOKEN_LEN]);

impl Token {
    pub fn random() -> io::Result<Self> {
        let mut token = [0; TOKEN_LEN];
        SystemRandom::new().fill(&mut token).map_err(|_| io::Error::other("no random numbers"))?;
        Ok(Self(token))
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&const_hex::encode(self.0))
    }
}

/// Hides the secret.
impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token")
    }
}

impl FromStr for Token {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let wrong = "a token has 32 digits from 0 to f: copy it as cluster invite has printed it";
        const_hex::decode_to_array(text.trim()).map(Self).map_err(|_| wrong)
    }
}

/// The keys of one side.
#[derive(Debug)]
pub struct Keys {
    pub sending: Direction,
    pub receiving: Direction,
}

/// One direction of the connection.
#[derive(Debug)]
pub struct Direction {
    key: LessSafeKey,
    /// Number of frames so far.
    count: u64,
}

impl Direction {
    fn new(secret: &Prk, label: &[u8]) -> Result<Self, Unspecified> {
        let label = [label];
        let key = UnboundKey::from(secret.expand(&label, &AES_256_GCM)?);
        Ok(Self { key: LessSafeKey::new(key), count: 0 })
    }

    fn next_nonce(&mut self) -> Nonce {
        let mut nonce = [0; NONCE_LEN];
        let (_, end) = nonce.split_at_mut(NONCE_LEN - size_of::<u64>());
        end.copy_from_slice(&self.count.to_be_bytes());
        self.count += 1;
        Nonce::assume_unique_for_key(nonce)
    }

    /// Encrypts and sends a message.
    pub fn send(&mut self, stream: &mut impl Write, message: &[u8]) -> io::Result<()> {
        let too_long = || io::Error::new(ErrorKind::InvalidInput, "the message is too long");
        if message.len() > MAX_MESSAGE {
            return Err(too_long());
        }
        let (mut body, nonce) = (message.to_vec(), self.next_nonce());
        let sealed = self.key.seal_in_place_append_tag(nonce, Aad::empty(), &mut body);
        sealed.map_err(|_| too_long())?;
        let len = u32::try_from(body.len()).map_err(io::Error::other)?;
        stream.write_all(&[&len.to_be_bytes(), &body[..]].concat())
    }

    /// Receives and decrypts a message.
    pub fn receive(&mut self, stream: &mut impl Read) -> io::Result<Vec<u8>> {
        let mut len = [0; size_of::<u32>()];
        stream.read_exact(&mut len)?;
        let len = usize::try_from(u32::from_be_bytes(len)).unwrap_or(usize::MAX);
        if len > MAX_MESSAGE + AES_256_GCM.tag_len() {
            return Err(io::Error::new(ErrorKind::InvalidData, "a message is too long"));
        }
        let mut body = vec![0; len];
        stream.read_exact(&mut body)?;
        let nonce = self.next_nonce();
        let opened = self.key.open_in_place(nonce, Aad::empty(), &mut body);
        let wrong = |_| io::Error::new(ErrorKind::InvalidData, "a message cannot be decrypted");
        let len = opened.map_err(wrong)?.len();
        body.truncate(len);
        Ok(body)
    }
}

/// Exchanges keys on the joining host.
pub fn connect(mut stream: impl Read + Write, token: &Token) -> io::Result<Keys> {
    let (private, own) = new_key()?;
    stream.write_all(&own)?;
    let peer = read_key(&mut stream)?;
    let secret = secret(&token.0, private, &peer, [&own, &peer])?;
    keys(&secret, FROM_JOINING, FROM_MEMBER)
}

/// Exchanges keys on the member. A host with the wrong token gets other keys.
pub fn accept(mut stream: impl Read + Write, token: &Token) -> io::Result<Keys> {
    let (private, own) = new_key()?;
    let peer = read_key(&mut stream);
    // Another release learns the version from this.
    stream.write_all(&own)?;
    let peer = peer?;
    let secret = secret(&token.0, private, &peer, [&peer, &own])?;
    keys(&secret, FROM_MEMBER, FROM_JOINING)
}

/// `MAGIC` and a public key.
type Introduction = [u8; MAGIC.len() + PUBLIC_KEY_LEN];

fn failed(_: Unspecified) -> io::Error {
    io::Error::other("the key exchange failed")
}

fn new_key() -> io::Result<(EphemeralPrivateKey, Introduction)> {
    let private = EphemeralPrivateKey::generate(&X25519, &SystemRandom::new()).map_err(failed)?;
    let public = private.compute_public_key().map_err(failed)?;
    let introduction = [&MAGIC, public.as_ref()].concat();
    Ok((private, introduction.try_into().map_err(|_| failed(Unspecified))?))
}

fn read_key(stream: &mut impl Read) -> io::Result<Introduction> {
    let mut introduction: Introduction = [0; MAGIC.len() + PUBLIC_KEY_LEN];
    stream.read_exact(&mut introduction)?;
    if introduction.starts_with(&MAGIC) {
        return Ok(introduction);
    }
    Err(io::Error::new(ErrorKind::Unsupported, "the other side speaks another protocol"))
}

/// Derives the secret of both sides from the token, the public key of the other side, and all that
/// was sent so far: first by the joining host, then by the member.
fn secret(
    token: &[u8],
    private: EphemeralPrivateKey,
    peer: &Introduction,
    sent: [&Introduction; 2],
) -> io::Result<Prk> {
    let salt = Salt::new(HKDF_SHA256, &sent.map(|it| &it[..]).concat());
    let peer = UnparsedPublicKey::new(&X25519, peer.get(MAGIC.len()..).unwrap_or_default());
    agree_ephemeral(private, &peer, |shared| salt.extract(&[token, shared].concat()))
        .map_err(failed)
}

fn keys(secret: &Prk, sending: &[u8], receiving: &[u8]) -> io::Result<Keys> {
    let direction = |label| Direction::new(secret, label).map_err(failed);
    Ok(Keys { sending: direction(sending)?, receiving: direction(receiving)? })
}

#[cfg(test)]
mod tests;
