//! AES-256-GCM of the crate `ring`, which TLS needs anyway. It takes half the time of the portable
//! implementation in `totem`, whose wide-vector backends are slower still for single packets.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use totem::seal::cipher::{Cipher, TAG};

/// Hardware-accelerated implementation of [`Cipher`].
#[derive(Debug)]
pub struct Quick(LessSafeKey);

impl Cipher for Quick {
    fn new(key: &[u8; 32]) -> Self {
        let key = UnboundKey::new(&AES_256_GCM, key).expect("the key has the cipher's length");
        Self(LessSafeKey::new(key))
    }

    fn encrypt(&self, nonce: [u8; 12], clear: &[u8], body: &mut [u8]) -> [u8; TAG] {
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = self.0.seal_in_place_separate_tag(nonce, Aad::from(clear), body);
        let tag = tag.expect("a packet is far below the size limit of the cipher");
        tag.as_ref().try_into().expect("tags of this cipher have this length")
    }

    fn decrypt(&self, nonce: [u8; 12], clear: &[u8], sealed: &mut [u8]) -> bool {
        let nonce = Nonce::assume_unique_for_key(nonce);
        self.0.open_in_place(nonce, Aad::from(clear), sealed).is_ok()
    }
}

#[cfg(test)]
mod tests;
