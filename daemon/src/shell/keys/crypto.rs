//! Random secrets, X25519 envelopes and Ed25519 signatures for the key agreement.

use confdb::agreed_key::Secret;
use os::channel::envelope;
use ring::rand::{SecureRandom, SystemRandom};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};

use crate::stack::{Crypto, Recipient};

/// Length of a new secret in bytes.
const SECRET_LEN: usize = 32;

#[derive(Debug)]
pub(super) struct SystemCrypto;

#[derive(Debug)]
struct KeyPair(envelope::Recipient);

impl Crypto for SystemCrypto {
    fn new_secret(&mut self) -> Option<Secret> {
        let mut bytes = vec![0; SECRET_LEN];
        SystemRandom::new().fill(&mut bytes).ok()?;
        Secret::new(bytes)
    }

    fn new_recipient(&mut self) -> Option<Box<dyn Recipient>> {
        Some(Box::new(KeyPair(envelope::Recipient::new().ok()?)))
    }

    fn seal(&mut self, public_key: &[u8], shared: &Secret, message: &[u8]) -> Option<Vec<u8>> {
        envelope::seal(public_key, shared.bytes(), message).ok()
    }

    fn public_key(&self, identity: &Secret) -> Option<Vec<u8>> {
        let pair = Ed25519KeyPair::from_seed_unchecked(identity.bytes()).ok()?;
        Some(pair.public_key().as_ref().to_vec())
    }

    fn sign(&self, identity: &Secret, message: &[u8]) -> Option<Vec<u8>> {
        let pair = Ed25519KeyPair::from_seed_unchecked(identity.bytes()).ok()?;
        Some(pair.sign(message).as_ref().to_vec())
    }

    fn verify(&self, public_key: &[u8], message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, public_key).verify(message, signature).is_ok()
    }
}

impl Recipient for KeyPair {
    fn public_key(&self) -> &[u8] {
        self.0.public_key()
    }

    fn open(self: Box<Self>, shared: &Secret, sealed: &[u8]) -> Option<Vec<u8>> {
        self.0.open(shared.bytes(), sealed).ok()
    }
}
