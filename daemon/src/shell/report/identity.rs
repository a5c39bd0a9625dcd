//! Warnings about ambiguous node identities: two hosts with the same node id, or a node whose
//! packets are older than those already received. The advice must never lead an operator to merge
//! two clusters by accident.

use std::net::IpAddr;

use totem::NodeId;

use super::Reporter;
use crate::net::identity::IdentityProblem;

/// Text for an identity problem of `node`, whose packets come from `at`.
pub(super) fn text(
    reporter: &Reporter,
    node: NodeId,
    at: IpAddr,
    trouble: IdentityProblem,
) -> String {
    let (cluster, has_key) = &reporter.cluster;
    match trouble {
        IdentityProblem::Claimed => {
            let why = if *has_key {
                "is it a copy of that host, or has its cluster.conf another nodeid than here? Stop \
                 clusterd there"
            } else {
                "another cluster of that name? Set a keyfile"
            };
            format!("{at} also claims to be node {node} of {cluster}: {why}")
        }
        IdentityProblem::Behind => format!(
            "{} at {at} sends packets older than those already received from it: its host was \
             reset to a snapshot, or its clock was ahead; asked it to start over. If this \
             continues, restart clusterd there, and if that does not help, on all others",
            reporter.name(node)
        ),
    }
}
