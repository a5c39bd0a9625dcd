//! Nodes outside of the ring whose key is outdated: new ones, reinstalled ones, and those that
//! return with an earlier key.
//!
//! ```text
//! outsider                              node with the current key
//!   any packet of the ring       ──▶    cannot be decrypted
//!   gives up its quorum          ◀──    refusal, with a proof for each outdated key
//!   request, with a public key   ──▶    only for an invited node: stores it as a holder
//!   stores the key as the next   ◀──    grant, sealed to that public key
//! ```
//!
//! Every step is repeated with the next packet, so none needs a timer. A refusal has no effect on a
//! node with the current key, because nobody else can compute the proof of that one.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use confdb::agreed_key::{AgreedKey, Ids, KeyRecord};
use totem::{Instant, NodeId};

use super::keys::{Keys, mark, proof};
use super::message::Datagram;
use crate::api::keys::{KeyEvent, Recipient};
use crate::effect::Report;
use crate::outbox::Outbox;

/// Minimum interval between two refusals, or two grants, for one node.
const MIN_REPLY_INTERVAL: Duration = Duration::from_millis(100);

/// A refused node counts as stopped after this time without a request.
const FORGET_DELAY: Duration = Duration::from_secs(10);

/// The maps have only nodes that a configuration lists.
#[derive(Debug, Default)]
pub(super) struct Outsiders {
    /// Nodes that may get the key although they have joined before.
    pub(super) invited: Ids,
    last_refusal: BTreeMap<NodeId, Instant>,
    last_grant: BTreeMap<NodeId, Instant>,
    /// Time of the last request of each node that was not invited.
    denied: BTreeMap<NodeId, Instant>,
    /// Set while this node is an outsider itself.
    pub(super) refusal: Option<Refusal>,
    /// The key pairs of this node's requests.
    recipients: BTreeMap<NodeId, Box<dyn Recipient>>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Refusal {
    pub(super) by: NodeId,
    /// Mark of the refused key.
    pub(super) mark: u64,
    /// Whether any node has offered the current key.
    pub(super) is_invited: bool,
}

/// The time and the sender of a datagram.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    pub(super) now: Instant,
    pub(super) from: NodeId,
    /// Whether the sender may get the key.
    pub(super) is_invited: bool,
}

/// Rate limit for the replies to a node.
fn is_due(times: &mut BTreeMap<NodeId, Instant>, node: NodeId, now: Instant) -> bool {
    times.retain(|_, last| now.since(*last) < MIN_REPLY_INTERVAL);
    !times.contains_key(&node) && times.insert(node, now).is_none()
}

impl Outsiders {
    /// Whether to refuse a packet of this node now.
    pub(super) fn refuses(&mut self, now: Instant, node: NodeId) -> bool {
        is_due(&mut self.last_refusal, node, now)
    }

    pub(super) fn denied(&self, now: Instant) -> Ids {
        let running = self.denied.iter().filter(|(_, last)| now.since(**last) < FORGET_DELAY);
        running.map(|(node, _)| node.get()).collect()
    }

    /// Ends the invitations and refusals of nodes that use the key of this one.
    pub(super) fn on_present(&mut self, present: &Ids, keys: &Keys) {
        self.invited.retain(|node| !present.contains(node));
        self.denied.retain(|node, _| !present.contains(&node.get()));
        self.refusal.take_if(|it| present.contains(&it.by.get()) || it.mark != mark(keys.secret()));
        if self.refusal.is_none() {
            self.recipients.clear();
        }
    }

    /// Handles a datagram, and returns the reply.
    pub(super) fn on_datagram(
        &mut self,
        Arrival { now, from, is_invited }: Arrival,
        datagram: Datagram,
        keys: &mut Keys,
        outbox: &mut Outbox,
    ) -> Option<Datagram> {
        match datagram {
            Datagram::Refusal { proofs, .. } if !proofs.contains(&proof(keys.secret())) => None,
            Datagram::Refusal { mark: current, .. }
                if keys.stored_next().map(mark) == Some(current) =>
            {
                keys.commit(outbox);
                None
            }
            Datagram::Refusal { is_invited, .. } => self.on_refused(from, is_invited, keys, outbox),
            Datagram::Request { mark: its, public_key } => {
                let shared = keys.outdated().find(|secret| mark(secret) == its)?.clone();
                if !is_invited {
                    if !self.denied(now).contains(&from.get()) {
                        outbox.report(Report::Key(KeyEvent::Refused(from)));
                    }
                    self.denied.insert(from, now);
                    return None;
                }
                if !keys.add_holder(from.get()) || !is_due(&mut self.last_grant, from, now) {
                    return None;
                }
                let sealed = keys.crypto.seal(&public_key, &shared, &for_outsider(&keys.record))?;
                outbox.report(Report::Key(KeyEvent::Granted(from)));
                Some(Datagram::Grant { public_key, sealed: sealed.into() })
            }
            Datagram::Grant { public_key, sealed } => {
                self.recipients.get(&from).filter(|it| public_key == it.public_key())?;
                let content = self.recipients.remove(&from)?.open(keys.secret(), &sealed)?;
                let KeyRecord { current, earlier, .. } = KeyRecord::decode(&content)?;
                (keys.record.next, keys.record.earlier) = (current, earlier);
                None
            }
        }
    }

    fn on_refused(
        &mut self,
        by: NodeId,
        is_invited: bool,
        keys: &mut Keys,
        outbox: &mut Outbox,
    ) -> Option<Datagram> {
        let mark = mark(keys.secret());
        if self.refusal.is_none() && !is_invited {
            outbox.report(Report::Key(KeyEvent::RefusedBy(by)));
        }
        self.refusal.get_or_insert(Refusal { by, mark, is_invited }).is_invited |= is_invited;
        let recipient = self.recipients.remove(&by).or_else(|| keys.crypto.new_recipient())?;
        let public_key = Bytes::copy_from_slice(recipient.public_key());
        self.recipients.insert(by, recipient);
        Some(Datagram::Request { mark, public_key })
    }
}

/// The content of a grant. The lists of nodes follow on the ring.
fn for_outsider(record: &KeyRecord) -> Vec<u8> {
    let current =
        record.current.as_ref().map(|it| AgreedKey::new(it.secret.clone(), it.is_authkey));
    KeyRecord { current, earlier: record.earlier.clone(), ..KeyRecord::default() }.encode()
}
