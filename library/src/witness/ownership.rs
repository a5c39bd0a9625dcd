//! Binds the record of a witness to one cluster.
//!
//! The first cluster that works writes its id. Only a cluster that was recovered from that one may
//! replace it. Any other one gets no grant, overwrites no topic and evicts no node.

use witness::rule::{Arbiter, Claim, Permit, Standing};

use super::Access;
use crate::ClusterId;
use crate::replication::Identity;

/// The term of this topic is the id of the cluster.
const TOPIC: &str = "cluster";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Owner {
    /// The record has no id, or this node has none.
    Unknown,
    Predecessor,
    Own,
    Other(ClusterId),
}

impl Owner {
    pub(super) fn of(arbiter: &Arbiter, own: Option<Identity>) -> Self {
        match (arbiter.topics().get(TOPIC), own) {
            (Some(claim), Some(own)) if claim.term == own.id => Self::Own,
            (Some(claim), Some(own)) if claim.term == own.predecessor => Self::Predecessor,
            (Some(claim), Some(_)) => Self::Other(ClusterId(claim.term)),
            (_, _) => Self::Unknown,
        }
    }
}

impl Access {
    pub(super) fn is_own(&self, own: Option<Identity>) -> bool {
        self.session.read(|state| Owner::of(&state.arbiter, own) == Owner::Own)
    }

    /// Writes the id into the record, if the lease table `works` and the record is free.
    pub(super) fn take_ownership(&self, node: u32, own: Identity, works: bool) {
        let claim = Claim { term: own.id, copies: [(node, own.id)].into() };
        let (owner, is_pending) = self.session.read(|state| {
            let standing = state.arbiter.standing(TOPIC, &claim);
            (Owner::of(&state.arbiter, Some(own)), standing.map(|it| *it == Standing::Pending))
        });
        let permit = match owner {
            Owner::Unknown => Some(Permit::Create),
            Owner::Predecessor => Some(Permit::AcceptLoss),
            Owner::Own | Owner::Other(_) => None,
        };
        let permit = permit.filter(|_| works);
        if is_pending != permit.map(|_| true) {
            self.session.change(|arbiter| {
                arbiter.release(TOPIC);
                if permit.is_some() {
                    arbiter.claim(TOPIC, claim);
                    arbiter.permit(TOPIC, permit);
                }
            });
        }
    }
}
