//! Two hosts with different keys: the one with the lower rank asks for the key of the other.
//!
//! ```text
//! lower rank                            higher rank
//!   any packet, or a hello       ──▶    cannot be decrypted
//!                                ◀──    hello, with the rank
//!   request, signed by the host  ──▶    has the host a seat, or may it take a vacant one?
//!   uses the key                 ◀──    yes: grant, sealed to the request
//!   gives up its quorum          ◀──    no: refusal, with a proof that the key is outdated
//! ```
//!
//! A node accepts a grant or a refusal from a host that has a seat, or that knows the key which it
//! replaces. Addresses matter only for a vacant seat, a refusal, and a node without a key. Every
//! step is repeated with the next packet, so none needs a timer.
//!
//! If the node can accept neither, the keys are *unrelated*. A node that shares its key with nobody
//! then gives it up, if each has a vacant seat for the other. For the rest, see `unrelated.rs`.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use confdb::agreed_key::{HostId, Ids, KeyRecord, MAX_IDS, MAX_LEN, SeatId, Tenancy};
use totem::{Instant, NodeId};

use super::keys::{Keys, mark, proof};
use super::message::{Datagram, Grant, Rank, Request, Signature};
use super::unrelated::{FORGET_DELAY, Sighting, Unrelated};
use crate::api::keys::{KeyEvent, KeyPeer, Recipient};
use crate::effect::Report;
use crate::outbox::Outbox;

/// Minimum interval between two replies of one kind to one peer.
const MIN_REPLY_INTERVAL: Duration = Duration::from_millis(100);

/// Bytes of a grant in one datagram, which then fits the minimum MTU of IPv6.
const FRAGMENT_LEN: usize = 1100;

/// Prefixes of signed messages.
const REQUEST: &[u8] = b"key request";
const GRANT: &[u8] = b"key grant";
const REFUSAL: &[u8] = b"key refusal";

#[derive(Debug, Default)]
pub(super) struct Outsiders {
    hellos: RateLimit,
    requests: RateLimit,
    decisions: RateLimit,
    /// Time of the last refused request of each listed node.
    denied: BTreeMap<NodeId, Instant>,
    /// Set while this node is an outsider itself.
    pub(super) refusal: Option<Refusal>,
    pending: BTreeMap<KeyPeer, Pending>,
    pub(super) unrelated: Unrelated,
}

/// A request of this node, and the fragments of its grant so far.
#[derive(Debug)]
struct Pending {
    recipient: Box<dyn Recipient>,
    grant: Vec<u8>,
    /// Whether the peer has claimed to be a host with a seat.
    knows_host: bool,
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
    pub(super) from: KeyPeer,
    /// The seat that any host at this address may take.
    pub(super) vacancy: Option<SeatId>,
    /// Whether this node gives up its key for a vacant seat under an unrelated key of the sender.
    pub(super) gives_way: bool,
}

#[derive(Debug, Default)]
struct RateLimit(BTreeMap<KeyPeer, Instant>);

impl RateLimit {
    fn allows(&mut self, now: Instant, peer: KeyPeer) -> bool {
        let Self(times) = self;
        times.retain(|_, last| now.since(*last) < MIN_REPLY_INTERVAL);
        times.len() < MAX_IDS && !times.contains_key(&peer) && times.insert(peer, now).is_none()
    }
}

/// Nothing but the address vouches for a peer of a node without a key.
const fn is_heard(peer: KeyPeer, keys: &Keys) -> bool {
    keys.record.current.is_some() || peer.listed.is_some()
}

impl Outsiders {
    pub(super) fn new(now: Instant) -> Self {
        Self { unrelated: Unrelated::new(now), ..Self::default() }
    }

    /// The reply to a peer whose key is unknown, or has a lower rank. Both sides send it, because
    /// only one node of a ring sends packets to others.
    pub(super) fn hello(&mut self, now: Instant, to: KeyPeer, keys: &Keys) -> Option<Datagram> {
        let is_due = is_heard(to, keys) && self.hellos.allows(now, to);
        is_due.then(|| Datagram::Hello(keys.rank(), keys.host))
    }

    pub(super) fn denied(&self, now: Instant) -> Ids {
        let running = self.denied.iter().filter(|(_, last)| now.since(**last) < FORGET_DELAY);
        running.map(|(node, _)| node.get()).collect()
    }

    /// Ends the refusals of nodes that use the key of this one.
    pub(super) fn on_present(&mut self, present: &Ids, keys: &Keys) {
        self.denied.retain(|node, _| !present.contains(&node.get()));
        self.refusal.take_if(|it| present.contains(&it.by.get()) || it.mark != keys.mark);
        self.unrelated.on_present(present, keys.mark);
    }

    /// Handles a datagram, and returns the replies.
    pub(super) fn on_datagram(
        &mut self,
        arrival: Arrival,
        datagram: Datagram,
        keys: &mut Keys,
        outbox: &mut Outbox,
    ) -> Vec<Datagram> {
        let Arrival { now, from, gives_way, .. } = arrival;
        if !is_heard(from, keys) {
            return Vec::new();
        }
        match datagram {
            Datagram::Hello(rank, _) if rank.mark == keys.mark => {}
            Datagram::Hello(rank, _) if keys.stored_next().map(mark) == Some(rank.mark) => {
                keys.commit(outbox);
            }
            Datagram::Hello(rank, _) if rank < keys.rank() => {
                return Vec::from_iter(self.hello(now, from, keys));
            }
            Datagram::Hello(_, host) => return Vec::from_iter(self.request(arrival, host, keys)),
            Datagram::Request(request) => {
                return self.on_request(arrival, &request, keys, outbox).unwrap_or_default();
            }
            Datagram::Refusal { proof: shown, is_invited, signature } => {
                let is_signed = |it: &Pending| it.is_refused_by_seated_host(&signature, keys);
                if let Some(by) = from.listed
                    && (shown == proof(keys.secret())
                        || self.pending.get(&from).is_some_and(is_signed))
                {
                    self.on_refused(Refusal { by, mark: keys.mark, is_invited }, outbox);
                }
            }
            Datagram::Unrelated { seniority, has_vacancy } => {
                let is_due = self.pending.get(&from).is_some_and(|it| !it.knows_host);
                match from.listed.filter(|_| is_due && keys.record.current.is_some()) {
                    Some(_) if gives_way && has_vacancy => keys.give_up(outbox),
                    Some(node) => {
                        let sighting = Sighting { node, seniority, mark: keys.mark };
                        self.unrelated.insert(now, sighting, outbox);
                    }
                    None => {}
                }
            }
            Datagram::Fragment { index, is_last, bytes } => {
                if self.collect(from, index, &bytes)
                    && is_last
                    && let Some(granted) = self.pending.remove(&from).and_then(|it| it.open(keys))
                {
                    keys.accept(granted);
                    keys.commit(outbox);
                }
            }
        }
        Vec::new()
    }

    /// The request to the sender of a hello, which claims to be this `host`.
    fn request(&mut self, hello: Arrival, host: HostId, keys: &mut Keys) -> Option<Datagram> {
        let Arrival { now, from: to, vacancy, gives_way } = hello;
        if !self.requests.allows(now, to) {
            return None;
        }
        if !self.pending.contains_key(&to) {
            if self.pending.len() >= MAX_IDS {
                self.pending.pop_first();
            }
            let recipient = keys.crypto.new_recipient()?;
            self.pending.insert(to, Pending { recipient, grant: Vec::new(), knows_host: false });
        }
        keys.needs_file = true;
        let pending = self.pending.get_mut(&to)?;
        pending.knows_host = keys.record.roster.has_host(host);
        let public_key = Bytes::copy_from_slice(pending.recipient.public_key());
        Some(Datagram::Request(Request {
            rank: keys.rank(),
            is_stored: keys.has_file,
            knows_host: pending.knows_host,
            gives_way,
            has_vacancy: vacancy.is_some(),
            seniority: self.unrelated.seniority(now),
            signature: keys.sign(&[REQUEST, &public_key])?,
            public_key,
        }))
    }

    /// A host gets the key when both sides have stored what entitles it.
    fn on_request(
        &mut self,
        Arrival { now, from, vacancy, gives_way }: Arrival,
        request: &Request,
        keys: &mut Keys,
        outbox: &mut Outbox,
    ) -> Option<Vec<Datagram>> {
        if request.rank >= keys.rank() || !self.decisions.allows(now, from) {
            return None;
        }
        let host = keys.signer(&[REQUEST, &request.public_key], &request.signature)?;
        let known = keys.outdated(request.rank.mark).map(proof);
        if known.is_none() && !request.knows_host {
            let (seniority, has_vacancy) = (self.unrelated.seniority(now), vacancy.is_some());
            match from.listed.filter(|_| !(request.gives_way && has_vacancy)) {
                Some(_) if gives_way && request.has_vacancy => {
                    keys.give_up(outbox);
                    return None;
                }
                Some(node) => {
                    let sighting = Sighting { node, seniority: request.seniority, mark: keys.mark };
                    self.unrelated.insert(now, sighting, outbox);
                }
                None => {}
            }
            return Some(vec![Datagram::Unrelated { seniority, has_vacancy }]);
        }
        from.listed.into_iter().for_each(|node| self.unrelated.remove(node));
        let (node, roster) = (from.listed.unwrap_or(from.claimed), &mut keys.record.roster);
        if let Some(seat) = vacancy.filter(|_| request.is_stored && !roster.has_host(host)) {
            roster.advance(seat, node.get(), Tenancy::Held(host));
        }
        let has_seat = roster.has_host(host);
        if has_seat && keys.stored.roster.has_host(host) {
            outbox.report(Report::Key(KeyEvent::Granted(node)));
            return grant(request, keys);
        }
        // An unlisted host may be part of a running cluster that this node was dropped from.
        let node = from.listed?;
        let is_invited = has_seat || vacancy.is_some() && !request.is_stored;
        if is_invited {
            self.denied.remove(&node);
        } else {
            if !self.denied(now).contains(&node.get()) {
                outbox.report(Report::Key(KeyEvent::Refused(node)));
            }
            self.denied.insert(node, now);
        }
        let mark = request.rank.mark.to_be_bytes();
        let signature = keys.sign(&[REFUSAL, &request.public_key, &mark])?;
        Some(vec![Datagram::Refusal { proof: known.unwrap_or_default(), is_invited, signature }])
    }

    fn on_refused(&mut self, new: Refusal, outbox: &mut Outbox) {
        if self.refusal.is_none() && !new.is_invited {
            outbox.report(Report::Key(KeyEvent::RefusedBy(new.by)));
        }
        self.unrelated.remove(new.by);
        let known = self.refusal.get_or_insert(new);
        known.is_invited = new.is_invited || known.is_invited && known.by != new.by;
    }

    /// Adds a fragment of a grant. Returns whether it is the one that was due.
    fn collect(&mut self, from: KeyPeer, index: u8, bytes: &[u8]) -> bool {
        let Some(Pending { grant, .. }) = self.pending.get_mut(&from) else { return false };
        if index == 0 {
            grant.clear();
        }
        let is_due = grant.len() == usize::from(index) * FRAGMENT_LEN && grant.len() < MAX_LEN;
        if is_due {
            grant.extend(bytes);
        }
        is_due
    }
}

/// The fragments of the grant for a request.
fn grant(request: &Request, keys: &mut Keys) -> Option<Vec<Datagram>> {
    let known = keys.outdated(request.rank.mark);
    let (knows_key, shared) = (known.is_some(), known.unwrap_or(&keys.name_key).clone());
    let content = keys.for_other_node(keys.record.current.clone()?);
    let sealed = Bytes::from(keys.crypto.seal(&request.public_key, &shared, &content)?);
    let signature = keys.sign(&[GRANT, &request.public_key, &sealed])?;
    let whole = Grant { knows_key, signature, sealed }.encode();
    let count = whole.len().div_ceil(FRAGMENT_LEN);
    let fragments = whole.chunks(FRAGMENT_LEN).zip(0..=u8::MAX).map(|(part, index)| {
        let (is_last, bytes) = (usize::from(index) + 1 == count, Bytes::copy_from_slice(part));
        Datagram::Fragment { index, is_last, bytes }
    });
    Some(fragments.collect())
}

impl Pending {
    /// Whether a host with a seat has signed a refusal of this request, for the key in use.
    fn is_refused_by_seated_host(&self, signature: &Signature, keys: &Keys) -> bool {
        let parts = [REFUSAL, self.recipient.public_key(), &keys.mark.to_be_bytes()];
        keys.signer(&parts, signature).is_some_and(|host| keys.record.roster.has_host(host))
    }

    /// The content of the complete grant, if its sender is trusted and its key has a higher rank.
    fn open(self, keys: &Keys) -> Option<KeyRecord> {
        let Grant { knows_key, signature, sealed } = Grant::decode(self.grant.into()).ok()?;
        let shared = if knows_key {
            keys.secret()
        } else {
            let host = keys.signer(&[GRANT, self.recipient.public_key(), &sealed], &signature)?;
            keys.record.roster.has_host(host).then_some(&keys.name_key)?
        };
        let granted = KeyRecord::decode(&self.recipient.open(shared, &sealed)?)?;
        let key = granted.current.as_ref()?;
        let rank = Rank { generation: key.generation, mark: mark(&key.secret) };
        (rank > keys.rank()).then_some(granted)
    }
}
