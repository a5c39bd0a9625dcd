//! Problems of access to the cluster: it has no key, a node lacks the key, a former host has it, or
//! a host takes part in the ring without being a member.

use crate::picture::{Picture, several};
use client::{NodeState, Status};
use text::{operand, quote};

use crate::code::Code;
use crate::problem::{Found, List, Problem};

const NO_KEY: &str = "the cluster has no key";
const DANGER: &str = "any host on the network can become root on all nodes";
const ROTATE: &str = "cluster key rotate";
const ROTATE_IN_LDAP: &str = "copy a new key file to all nodes and name it in LDAP, as in \
                              \"Change the key\" of /usr/share/doc/clusterd/docs/operations.md";
const AGREEMENT: &str = "it gets one when all nodes are members, and all are upgraded";

/// Whether the daemon accepts packets that any host can encrypt.
#[must_use]
pub fn has_no_key(status: &Status) -> bool {
    status.counters.iter().any(|(name, _)| name == "no_key")
}

/// The warning about a cluster without a key, in one line.
#[must_use]
pub fn no_key_warning() -> String {
    format!("{NO_KEY}: {DANGER}; {AGREEMENT}")
}

/// The problem of a cluster without a key. It follows the others, so that it does not hide the
/// state of the services in the headline.
pub(crate) fn no_key(picture: &Picture) -> Option<Problem> {
    let remedy = format!("start, upgrade or remove the other nodes; or {}", key_file(picture));
    let texts = [format!("{NO_KEY}: {DANGER}"), AGREEMENT.to_owned(), remedy];
    has_no_key(&picture.status).then(|| Problem::new(Code::NoKey, Vec::new(), texts))
}

/// The `command` that changes the key, or the steps for LDAP, where it is refused.
fn key_change(picture: &Picture, command: &'static str) -> &'static str {
    let uses_ldap = picture.status.counters.iter().any(|(name, _)| name == "ldap");
    if uses_ldap { ROTATE_IN_LDAP } else { command }
}

/// How the configuration gets a key file.
fn key_file(picture: &Picture) -> String {
    if picture.status.key.corosync_conf {
        "give all nodes one authkey, and set crypto_cipher: aes256 and crypto_hash: sha256"
            .to_owned()
    } else {
        format!("create a key file: {}", key_change(picture, ROTATE))
    }
}

fn name(picture: &Picture, id: u32) -> String {
    let node = picture.nodes.iter().find(|node| node.id == id);
    node.map_or_else(|| format!("node {id}"), |node| node.name.clone())
}

/// This node, or other running ones, lack the key that the cluster has agreed on.
pub(crate) fn refusals(picture: &Picture) -> List {
    let Status { key, me, .. } = &picture.status;
    let admit = |node: &str| format!("cluster key admit {}", operand(node));
    let own = (key.refused_by != 0).then(|| Found {
        predicate: "no quorum here, because this node lacks the key of the cluster".to_owned(),
        why: "the nodes have agreed on a key, and this host was reinstalled or replaced since"
            .to_owned(),
        remedy: format!("on {}: {}", quote(&name(picture, key.refused_by)), admit(&me.name)),
        ..Found::default()
    });
    let consent = if picture.status.quorum.quorate {
        ""
    } else {
        ". Without quorum, first stop the other side, and run: cluster accept-loss"
    };
    let others = key.refused.iter().map(|id| name(picture, *id)).map(|name| Found {
        predicate: "is refused".to_owned(),
        why: "the host at its address lacks the key that the nodes have agreed on".to_owned(),
        remedy: format!("if you have reinstalled or replaced it: {}{consent}", admit(&name)),
        name,
        since: None,
    });
    let replace = |node: &str| format!("cluster replace {}", operand(node));
    let unrelated = key.unrelated.iter().map(|id| name(picture, *id)).map(|name| Found {
        predicate: "has an unrelated key".to_owned(),
        why: "its host and this one have agreed on their keys in different clusters".to_owned(),
        remedy: format!(
            "to keep this side: {}; to keep the other, run there: {}{consent}",
            replace(&name),
            replace(&me.name)
        ),
        name,
        since: None,
    });
    let mut list = List::from_iter(own.map(|found| (Code::KeyRefused, found)));
    list.extend(unrelated.map(|found| (Code::KeyUnrelated, found)));
    list.extend(others.map(|found| (Code::NodeRefused, found)));
    list
}

fn exposed_key(picture: &Picture) -> Option<Found> {
    let key = &picture.status.key;
    let former: Vec<&str> = key.former_nodes.iter().map(String::as_str).collect();
    let (why, remedy) = if key.changing {
        let remedy = key.later_version.map_or_else(
            || "start the missing nodes".to_owned(),
            |later| format!("start the missing nodes, or activate a config_version above {later}"),
        );
        ("the key changes when a quorum uses the latest configuration".to_owned(), remedy)
    } else if former.is_empty() {
        return None;
    } else {
        let remedy = match key.corosync_conf {
            true => "replace the key file on all nodes, then: corosync-cfgtool -R",
            false => key_change(picture, "cluster key revoke"),
        };
        (
            format!("the key has not changed since the removal of {}", several(&former)),
            remedy.to_owned(),
        )
    };
    let predicate = "a former host has the key, and can become root on all nodes".to_owned();
    Some(Found { predicate, why, remedy, ..Found::default() })
}

fn key_in_memory(picture: &Picture, id: u32) -> Found {
    Found {
        name: name(picture, id),
        predicate: "is unable to keep a key".to_owned(),
        why: "its state directory is in memory".to_owned(),
        remedy: format!(
            "put /var/lib/cluster on a disk, and restart the node; or {}",
            key_file(picture)
        ),
        since: None,
    }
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
    let rotate = key_change(picture, ROTATE);
    let problem = |id| {
        let address = picture.status.links.iter().find(|link| link.way.node == id);
        let at = address.and_then(|link| link.there.as_ref()).map(|at| format!(" at {at}"));
        let found = Found {
            name: format!("node {id}{}", at.unwrap_or_default()),
            predicate: "is in the ring without being a member".to_owned(),
            why: "it receives all messages, and the log says why it is not admitted".to_owned(),
            remedy: format!("if it does not belong here, stop it and change the key: {rotate}"),
            since: None,
        };
        (Code::NonMember, found)
    };
    let mut list: List =
        non_members(&picture.status, &picture.nodes).into_iter().map(problem).collect();
    list.extend(exposed_key(picture).map(|found| (Code::KeyExposed, found)));
    let in_memory = picture.status.key.in_memory.iter();
    list.extend(in_memory.map(|id| (Code::KeyInMemory, key_in_memory(picture, *id))));
    list
}
