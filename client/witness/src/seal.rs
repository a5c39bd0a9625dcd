//! The record as a signed text.
//!
//! The first line is the record in JSON. The second line has an Ed25519 public key and its
//! signature of the first line, in Base64. The key pair is derived from the cluster key, so a
//! server can check a write without a secret. After a rotation, a third line has the signature of
//! the key that signed the previous record: that hands the record over. It covers the new public
//! key too, so that an eavesdropper cannot hand a record over to itself.
//!
//! The first line names the hash of the text that it replaces, so a server refuses a replay.
//!
//! A node of release 0.5 drops the fields that it does not know, but keeps all topics. So the list
//! of the register, the id of the cluster and the key of the server are topics that begin with `#`.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use ring::{digest, hkdf};
use serde::{Deserialize, Serialize};

use super::register::{MAX_RECORD, StoreError};
use super::register_rule::List;
use super::rule::{Claim, Copies, Memory, Record};

/// Number of this format. A node refuses a record of a later one.
const FORMAT: u32 = 1;

const LIST: &str = "#register/";
const CLUSTER: &str = "#cluster/";
const SERVER: &str = "#server/";

/// A secret that signs records. It does not reveal the cluster key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key([u8; 32]);

impl Key {
    /// Derives the key of the cluster with this name.
    #[must_use]
    pub fn derive(cluster: &str, secret: &[u8]) -> Self {
        let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, b"clusterd witness").extract(secret);
        let (mut seed, info) = ([0; 32], [cluster.as_bytes()]);
        let expanded = extracted.expand(&info, hkdf::HKDF_SHA256).and_then(|it| it.fill(&mut seed));
        expanded.expect("the seed has the size of the hash");
        Self(seed)
    }

    fn pair(&self) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&self.0).expect("a seed has 32 bytes")
    }

    /// The public key, as it stands in a record.
    #[must_use]
    pub fn public(&self) -> String {
        BASE64.encode(self.pair().public_key())
    }

    /// The public key and its signature of a message.
    #[must_use]
    pub fn sign(&self, message: &str) -> String {
        format!("{} {}", self.public(), BASE64.encode(self.pair().sign(message.as_bytes())))
    }
}

/// The public key in a result of [`Key::sign`], if it has signed this message.
#[must_use]
pub fn signer<'a>(line: &'a str, message: &str) -> Option<&'a str> {
    let (key, signature) = line.split_once(' ')?;
    let public = UnparsedPublicKey::new(&ED25519, BASE64.decode(key).ok()?);
    public.verify(message.as_bytes(), &BASE64.decode(signature).ok()?).ok().map(|()| key)
}

impl fmt::Debug for Key {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.debug_tuple("Key").field(&self.public()).finish()
    }
}

#[derive(Serialize, Deserialize)]
struct Topic {
    term: u64,
    copies: Copies,
}

#[derive(Serialize, Deserialize)]
struct Body {
    format: u32,
    replaces: Option<String>,
    generation: u64,
    nonce: u64,
    topics: BTreeMap<String, Topic>,
    /// The id and the generation of each node's memory.
    stored: BTreeMap<u32, (u64, u64)>,
}

/// The SHA-256 of a text, in Base64.
#[must_use]
pub fn hash(text: &[u8]) -> String {
    BASE64.encode(digest::digest(&digest::SHA256, text))
}

/// Signs a record that replaces the text with this hash. `earlier` is the key of that text.
///
/// # Errors
/// The result is above [`MAX_RECORD`].
pub fn seal(
    record: Record,
    replaces: Option<String>,
    key: &Key,
    earlier: Option<&Key>,
) -> Result<Vec<u8>, StoreError> {
    let Record { generation, nonce, mut topics, stored, list, cluster, server } = record;
    let list = list.map(|List { era, id, term, copies }| {
        (format!("{LIST}{era}/{id}"), Claim { term, copies })
    });
    let names =
        [cluster.map(|it| format!("{CLUSTER}{it:032x}")), server.map(|it| format!("{SERVER}{it}"))];
    topics.extend(names.into_iter().flatten().map(|it| (it, Claim::default())).chain(list));
    let topic = |(name, Claim { term, copies })| (name, Topic { term, copies });
    let topics = topics.into_iter().map(topic).collect();
    let stored = stored.into_iter().map(|(node, it)| (node, (it.id, it.generation))).collect();
    let body = Body { format: FORMAT, replaces, generation, nonce, topics, stored };
    let body = serde_json::to_string(&body).expect("all keys are strings or numbers");
    let line = |key: &Key, message: &str| key.sign(message) + "\n";
    let earlier = earlier.filter(|it| *it != key);
    let third = earlier.map(|it| line(it, &handover(&body, &key.public())));
    let text = format!("{body}\n{}{}", line(key, &body), third.unwrap_or_default()).into_bytes();
    if text.len() > MAX_RECORD { Err(StoreError::TooLarge) } else { Ok(text) }
}

/// The message that the earlier key signs. It has two lines, so it is never the body of a record.
fn handover(body: &str, key: &str) -> String {
    format!("{body}\n{key}")
}

/// A text with valid signatures. Anybody can make one: check its keys.
#[derive(Debug)]
pub struct Signed<'a> {
    body: &'a str,
    /// The public key of the record.
    pub key: &'a str,
    /// The public key that hands the record over.
    pub earlier_key: Option<&'a str>,
    /// The hash of the text that this one replaces.
    pub replaces: Option<String>,
}

impl<'a> Signed<'a> {
    /// Checks the signatures. This accepts later formats, so that a server needs no upgrade.
    #[must_use]
    pub fn verify(text: &'a [u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Head {
            replaces: Option<String>,
        }
        let mut lines = str::from_utf8(text).ok()?.lines();
        let body = lines.next()?;
        let key = signer(lines.next()?, body)?;
        let earlier_key = match lines.next() {
            Some(line) => Some(signer(line, &handover(body, key))?),
            None => None,
        };
        let Head { replaces } = serde_json::from_str(body).ok()?;
        lines.next().is_none().then_some(Self { body, key, earlier_key, replaces })
    }
}

/// Returns the record in a text, and the one of these keys that has signed it.
///
/// # Errors
/// No key has, or the text is damaged.
pub fn open<'k>(text: &[u8], keys: &'k [Key]) -> Result<(Record, &'k Key), StoreError> {
    let signed = Signed::verify(text).ok_or(StoreError::Foreign)?;
    let key = keys.iter().find(|key| key.public() == signed.key).ok_or(StoreError::Foreign)?;
    let body = serde_json::from_str::<Body>(signed.body).ok().filter(|it| it.format == FORMAT);
    let later = || StoreError::Unavailable("a later release has written its record".to_owned());
    let Body { generation, nonce, topics, stored, .. } = body.ok_or_else(later)?;
    let claim = |(name, Topic { term, copies })| (name, Claim { term, copies });
    let memory = |(node, (id, generation))| (node, Memory { id, generation });
    let mut topics: BTreeMap<String, Claim> = topics.into_iter().map(claim).collect();
    let mut take = |prefix: &str| {
        let name = topics.keys().find(|it| it.starts_with(prefix))?.clone();
        Some((name.strip_prefix(prefix)?.to_owned(), topics.remove(&name)?))
    };
    let list = take(LIST).and_then(|(name, Claim { term, copies })| {
        let (era, id) = name.split_once('/')?;
        Some(List { era: era.parse().ok()?, id: id.parse().ok()?, term, copies })
    });
    let cluster = take(CLUSTER).and_then(|it| u128::from_str_radix(&it.0, 16).ok());
    let server = take(SERVER).map(|it| it.0);
    let stored = stored.into_iter().map(memory).collect();
    Ok((Record { generation, nonce, topics, stored, list, cluster, server }, key))
}

/// The [`Record::server`] of a text. This checks no signature.
#[must_use]
pub fn server_of(text: &[u8]) -> Option<String> {
    let body: Body = serde_json::from_slice(text.split(|it| *it == b'\n').next()?).ok()?;
    body.topics.keys().find_map(|it| it.strip_prefix(SERVER)).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record() -> Record {
        let claim = Claim { term: 4, copies: [(1, u64::MAX)].into() };
        let stored = [(1, Memory { id: 5, generation: 6 })].into();
        let list = Some(List { era: 1, id: 2, term: 3, copies: [(4, 5)].into() });
        let (topics, server) = ([("a\nb".to_owned(), claim)].into(), Some("key".to_owned()));
        Record { generation: 7, nonce: 8, topics, stored, list, cluster: Some(9), server }
    }

    #[test]
    fn a_record_has_only_the_fields_that_the_last_release_keeps() {
        let text = seal(record(), None, &Key::derive("web", b""), None).unwrap();
        let body = Signed::verify(&text).unwrap().body;
        let fields: BTreeMap<String, serde_json::Value> = serde_json::from_str(body).unwrap();
        let known = ["format", "generation", "nonce", "replaces", "stored", "topics"];
        assert!(fields.keys().eq(known) && fields["format"] == 1, "{body}");
        assert_eq!(server_of(&text).as_deref(), Some("key"));
    }

    #[test]
    fn only_the_new_key_opens_a_record_that_was_handed_over() {
        let keys = [("web", "old"), ("db", "new"), ("web", "new")];
        let keys = keys.map(|(name, secret)| Key::derive(name, secret.as_bytes()));
        let text = seal(record(), Some(hash(b"")), &keys[2], Some(&keys[0])).unwrap();
        assert_eq!(open(&text, &keys), Ok((record(), &keys[2])));
        assert_eq!(open(&text, &keys[..2]), Err(StoreError::Foreign));
        let signed = Signed::verify(&text).unwrap();
        assert_eq!(signed.earlier_key, Some(keys[0].public().as_str()));
        assert_eq!(signed.replaces, Some(hash(b"")));
    }

    #[test]
    fn no_signature_of_a_write_hands_the_record_to_another_key() {
        let [old, new, other] = ["old", "new", "other"].map(|it| Key::derive("web", it.as_bytes()));
        let text = |key, earlier| String::from_utf8(seal(record(), None, key, earlier).unwrap());
        for seen in [text(&old, None), text(&new, Some(&old))] {
            for line in seen.unwrap().lines().skip(1) {
                let forged = format!("{}{line}\n", text(&other, None).unwrap());
                assert!(Signed::verify(forged.as_bytes()).is_none());
            }
        }
    }

    #[test]
    fn no_changed_or_shortened_record_opens() {
        let keys = [Key::derive("web", b"secret")];
        let text = seal(record(), None, &keys[0], None).unwrap();
        for at in 0..text.len() - 1 {
            let mut changed = text.clone();
            changed[at] ^= 1;
            assert_eq!(open(&changed, &keys), Err(StoreError::Foreign), "{at}");
            assert_eq!(open(&text[..at], &keys), Err(StoreError::Foreign), "{at}");
        }
    }
}
