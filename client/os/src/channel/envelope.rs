//! One message that only its recipient can read, for the key of a cluster.
//!
//! The recipient publishes an ephemeral public key. The envelope is the sender's half of the key
//! exchange of the channel, and one frame. Others who have the shared secret cannot open it, and
//! nobody without that secret can make one.

use std::io::{self, ErrorKind};

use ring::agreement::EphemeralPrivateKey;

use super::{Direction, Introduction, failed, new_key, read_key, secret};

const LABEL: &[u8] = b"envelope";

/// The key pair for one envelope.
#[derive(Debug)]
pub struct Recipient {
    private: EphemeralPrivateKey,
    public: Introduction,
}

impl Recipient {
    pub fn new() -> io::Result<Self> {
        new_key().map(|(private, public)| Self { private, public })
    }

    #[must_use]
    pub const fn public_key(&self) -> &[u8] {
        &self.public
    }

    /// Decrypts the result of [`seal`].
    pub fn open(self, shared: &[u8], mut envelope: &[u8]) -> io::Result<Vec<u8>> {
        let sender = read_key(&mut envelope)?;
        let secret = secret(shared, self.private, &sender, [&self.public, &sender])?;
        Direction::new(&secret, LABEL).map_err(failed)?.receive(&mut envelope)
    }
}

/// Encrypts a message for the recipient with this public key.
pub fn seal(public_key: &[u8], shared: &[u8], message: &[u8]) -> io::Result<Vec<u8>> {
    let recipient = Introduction::try_from(public_key).map_err(|_| ErrorKind::InvalidInput)?;
    let (private, own) = new_key()?;
    let secret = secret(shared, private, &recipient, [&recipient, &own])?;
    let mut envelope = own.to_vec();
    Direction::new(&secret, LABEL).map_err(failed)?.send(&mut envelope, message)?;
    Ok(envelope)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_recipient_opens_an_envelope_and_only_with_the_shared_secret() {
        let [right, other, mistaken] = [(); 3].map(|()| Recipient::new().unwrap());
        let [first, second] =
            [&right, &mistaken].map(|it| seal(it.public_key(), b"old", b"new").unwrap());
        assert!(other.open(b"old", &first).is_err());
        assert!(mistaken.open(b"older", &second).is_err());
        assert_eq!(right.open(b"old", &first).unwrap(), b"new");
    }
}
