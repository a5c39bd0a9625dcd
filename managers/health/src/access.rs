//! Problems of access to the cluster: it has no key, or a host takes part in the ring without being
//! a member.

use crate::picture::Picture;
use client::{NodeState, Status};

use crate::code::Code;
use crate::problem::{Found, List, Problem};

const NO_KEY: &str = "the cluster has no key";
const DANGER: &str = "any host on the network can become root on all nodes";
const REMEDY: &str = "cluster key rotate";

/// Whether the daemon accepts packets that any host can encrypt.
#[must_use]
pub fn has_no_key(status: &Status) -> bool {
    status.counters.iter().any(|(name, _)| name == "no_key")
}

/// The warning about a cluster without a key and its remedy, in one line.
#[must_use]
pub fn no_key_warning() -> String {
    format!("{NO_KEY}: {DANGER}. Create one: {REMEDY}")
}

/// The problem of a cluster without a key. It is a note, so that it neither hides the state of the
/// services in the headline nor changes the exit status that monitoring scripts check.
pub(crate) fn no_key(picture: &Picture) -> Option<Problem> {
    has_no_key(&picture.status).then(missing_key)
}

fn missing_key() -> Problem {
    let texts = [format!("{NO_KEY}: {DANGER}"), String::new(), REMEDY.to_owned()];
    Problem::new(Code::NoKey, Vec::new(), texts)
}

/// Ids of the hosts in the ring that are not in the node table. They receive all
/// messages of the cluster.
#[must_use]
pub fn non_members(status: &Status, nodes: &[client::Node]) -> Vec<u32> {
    let is_listed = |id: &u32| nodes.iter().any(|it| it.id == *id);
    let is_settled = status.synchronized && status.me.state == NodeState::Member;
    status.ring_members.iter().copied().filter(|id| is_settled && !is_listed(id)).collect()
}

pub(crate) fn problems(picture: &Picture) -> List {
    let problem = |id| {
        let address = picture.status.links.iter().find(|link| link.way.node == id);
        let at = address.and_then(|link| link.there.as_ref()).map(|at| format!(" at {at}"));
        let found = Found {
            name: format!("node {id}{}", at.unwrap_or_default()),
            predicate: "is in the ring without being a member".to_owned(),
            why: "it receives all messages, and the log says why it is not admitted".to_owned(),
            remedy: format!("if it does not belong here, stop it and change the key: {REMEDY}"),
            since: None,
        };
        (Code::NonMember, found)
    };
    non_members(&picture.status, &picture.nodes).into_iter().map(problem).collect()
}
