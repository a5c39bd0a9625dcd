//! `cman_tool expected` and `cman_tool votes`: set the expected votes of the cluster, or the votes
//! of a node.
//!
//! The daemon replies when all members have applied the change. A refused request changes nothing.
//! `--json` prints `expected_votes`, or `node`, `node_id` and `votes`.

use std::io::Write;

use client::proto::Reason;
use client::{Connection, Error};
use confdb::witness::MAP_KEY;
use serde_json::json;

use super::failure::Failure;
use super::options::Options;
use super::print_json;

pub(super) fn expected(
    options: &Options,
    daemon: &mut Connection,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    // Without `-e` the daemon refuses 0 expected votes, as in CMAN.
    let votes = options.number('e').unwrap_or(0);
    if !options.accept_quorum_loss
        && daemon.map_has_any(MAP_KEY)?
        && (1..daemon.status()?.quorum.expected).contains(&votes)
    {
        return Err(Failure::Refused {
            message: "can't set expected votes: Invalid argument".to_owned(),
            reason: "fewer expected votes bypass the witness, so two sides could run: use \
                     cluster accept-loss, or -f if no other node is running"
                .to_owned(),
        });
    }
    let set = if options.accept_quorum_loss {
        Connection::force_expected
    } else {
        Connection::set_expected
    };
    set(daemon, votes).map_err(|why| refused("can't set expected votes", why))?;
    if options.json {
        print_json(out, &json!({ "expected_votes": votes }))?;
    }
    Ok(())
}

pub(super) fn votes(
    options: &Options,
    daemon: &mut Connection,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let votes = options.number('v').unwrap_or(0);
    let (node, name) = target_node(options, daemon)?;
    let set =
        if options.accept_quorum_loss { Connection::force_votes } else { Connection::set_votes };
    set(daemon, node, votes).map_err(|why| refused("can't set votes", why))?;
    if options.json {
        print_json(out, &json!({ "node": name, "node_id": node, "votes": votes }))?;
    }
    Ok(())
}

/// The first node named with `-n`, else this node.
fn target_node(options: &Options, daemon: &mut Connection) -> Result<(u32, String), Failure> {
    let Some(name) = options.names.first() else {
        let me = daemon.status()?.me;
        return Ok((me.id, me.name));
    };
    let known = daemon.nodes()?.into_iter().find(|node| node.name == *name);
    let unknown = || format!("Can't set votes for node {name} : No such file or directory");
    known.map(|node| (node.id, node.name)).ok_or_else(|| Failure::Message(unknown()))
}

/// Converts a refusal to the message of CMAN. For invalid votes, the daemon's reason follows on a
/// second line.
fn refused(what: &str, error: Error) -> Failure {
    let text = if let Error::Refused { reason: Reason::Invalid, text } = error {
        return Failure::Refused { message: format!("{what}: Invalid argument"), reason: text };
    } else if let Error::Refused { reason: Reason::NotMember, .. } = error {
        "Node is not yet a cluster member"
    } else if let Error::Refused { reason: Reason::NoSuchNode, .. } = error {
        "No such file or directory"
    } else {
        return error.into();
    };
    Failure::Message(format!("{what}: {text}"))
}
