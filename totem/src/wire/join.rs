//! Join packet: candidates, fail set and reachability, as seen by a gathering node.
//!
//! | bytes | field |
//! |---|---|
//! | 8 | boot epoch of the sender |
//! | 8 | serial number: grows with every join of this start |
//! | 8 | highest ring sequence that the sender has used |
//! | 4 | weight |
//! | 1 | leaving: 1 in a goodbye |
//! | 2 + 4n | candidates |
//! | 2 + 4n | failed |
//! | 2 + 4n | heard: the sender's row of the reachability matrix |
//! | 2 + 13n | departures: node id, boot epoch, evidence |

use alloc::collections::BTreeMap;

use bytes::BufMut;

use super::{MAX_MEMBERS, Reader, Writer};
use crate::configuration::Evidence;
use crate::error::PacketError;
use crate::ids::{NodeId, RingSeq};
use crate::node_set::NodeSet;

/// See Totem §4.2. `heard` and `departures` are additions to the paper.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Join {
    /// Boot epoch of the sender.
    pub boot: u64,
    /// Orders the joins of one sender.
    pub serial: u64,
    /// Highest ring sequence that the sender has seen. The new ring gets a higher one.
    pub highest: RingSeq,
    /// Votes of the sender, used to select the members.
    pub weight: u32,
    /// The sender is leaving, and this is its goodbye.
    pub leaving: bool,
    /// Possible members of the new ring (`proc_set` in Totem).
    pub candidates: NodeSet,
    /// Candidates that are left out (`fail_set` in Totem).
    pub failed: NodeSet,
    /// Nodes whose packets the sender receives.
    pub heard: NodeSet,
    /// Nodes that are proven gone.
    pub departures: BTreeMap<NodeId, Departure>,
}

/// Proof that one start of a node is gone.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Departure {
    /// Boot epoch of that start. The proof does not apply to later ones.
    pub boot: u64,
    /// Kind of the proof.
    pub evidence: Evidence,
}

impl Departure {
    /// Whether joins of the node disprove it: a firewall may refuse packets, and a fence device may
    /// be wrong.
    pub(crate) const fn is_refutable(&self) -> bool {
        matches!(self.evidence, Evidence::Refused | Evidence::Silent)
    }
}

impl Join {
    /// Members that the sender proposes for the new ring.
    #[must_use]
    pub fn proposed(&self) -> NodeSet {
        &self.candidates - &self.failed
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, PacketError> {
        Ok(Self {
            boot: reader.u64()?,
            serial: reader.u64()?,
            highest: reader.ring_seq()?,
            weight: reader.u32()?,
            leaving: reader.flag("leaving")?,
            candidates: reader.nodes("candidates")?,
            failed: reader.nodes("failed")?,
            heard: reader.nodes("heard")?,
            departures: read_departures(reader)?,
        })
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.0.put_u64(self.boot);
        writer.0.put_u64(self.serial);
        writer.0.put_u64(self.highest.get());
        writer.0.put_u32(self.weight);
        writer.flag(self.leaving);
        writer.nodes(&self.candidates);
        writer.nodes(&self.failed);
        writer.nodes(&self.heard);
        writer.count(self.departures.len());
        for (&node, departure) in &self.departures {
            writer.node(node);
            writer.0.put_u64(departure.boot);
            writer.0.put_u8(evidence_code(departure.evidence));
        }
    }
}

fn read_departures(reader: &mut Reader<'_>) -> Result<BTreeMap<NodeId, Departure>, PacketError> {
    let mut departures = BTreeMap::new();
    for _ in 0..reader.count("departures", MAX_MEMBERS)? {
        let (node, boot, code) = (reader.node()?, reader.u64()?, reader.u8()?);
        let evidence = match code {
            1 => Evidence::Left,
            2 => Evidence::Refused,
            3 => Evidence::Restarted,
            4 => Evidence::Deaf,
            5 => Evidence::Silent,
            other => return Err(reader.bad("evidence", other)),
        };
        if departures.last_key_value().is_some_and(|(&last, _)| last >= node) {
            return Err(reader.bad("departures", node.get()));
        }
        departures.insert(node, Departure { boot, evidence });
    }
    Ok(departures)
}

/// Observations of a single node are not sent (see [`Evidence::is_proof`]). Silence is, if the node
/// was also reported to be off: see [`crate::Features::REPORTED_OFF`].
fn evidence_code(evidence: Evidence) -> u8 {
    match evidence {
        Evidence::Left => 1,
        Evidence::Refused => 2,
        Evidence::Restarted => 3,
        Evidence::Deaf => 4,
        Evidence::Silent => 5,
        Evidence::Unreachable => unreachable!("an unreachable node has not departed"),
    }
}
