//! The signature with which `cluster-witness serve` confirms a read or a write.
//!
//! A record names the key of its server, and the cluster signs that record. So a node accepts
//! neither a forged confirmation nor the replay of an earlier record, also over plain HTTP. Only
//! the reply that there is no record proves nothing, and one side alone cannot act on it.

use super::Object;
use crate::seal::hash;

/// The header of a request with a random text, which makes the signature of its reply unique.
pub const NONCE: &str = "x-witness-nonce";

/// The header of a reply with the signature.
pub const SIGNATURE: &str = "x-witness-signature";

/// A request that has succeeded.
#[derive(Clone, Copy, Debug)]
pub struct Receipt<'a> {
    pub nonce: &'a str,
    pub name: &'a str,
    pub object: Object,
    pub is_write: bool,
}

impl Receipt<'_> {
    /// The message that the server signs. `content` is what it has returned or stored.
    #[must_use]
    pub fn message(&self, content: &[u8]) -> String {
        let Self { nonce, name, object, is_write } = self;
        format!("{is_write} {name} {} {} {nonce}", object.name(), hash(content))
    }
}
