//! `cman_tool history`: recent changes of membership and quorum, and failures of links.
//!
//! Prints everything that the daemon of this node has stored. `--json` prints an object with two
//! lists. `events`: `at` (Unix time), `members`, `joined`, `left` (a list of `name` and `reason`)
//! and `quorate`. `links`, failures and repairs of links of this node: `at`, `link` (a number),
//! `node` (a name) and `up`.

use std::io::{self, Write};

use client::proto::Departure;
use client::{Connection, HistoryEvent, LinkEvent, Node};
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::failure::Failure;
use super::nodes::local_time;
use super::options::Options;
use super::print_json;

pub(super) fn run(
    options: &Options,
    daemon: &mut Connection,
    zone: &TimeZone,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let (events, links, nodes) = (daemon.history()?, daemon.link_history()?, daemon.nodes()?);
    if options.json {
        let list: Vec<Value> = events.iter().map(|event| object(event, &nodes)).collect();
        let links: Vec<Value> = links.iter().map(|event| link_object(event, &nodes)).collect();
        return Ok(print_json(out, &json!({ "events": list, "links": links }))?);
    }
    writeln!(out, "Since                Quorate  Members  What happened")?;
    let mut links = links.iter().peekable();
    let mut last = None;
    for event in events.iter().map(Some).chain([None]) {
        let until = event.map_or(i64::MAX, |event| event.at);
        while let Some(link) = links.next_if(|link| link.at < until) {
            row(out, link.at, last, &describe_link(link, &nodes), zone)?;
        }
        if let Some(event) = event {
            row(out, event.at, Some(event), &describe(event, &nodes), zone)?;
            last = Some(event);
        }
    }
    Ok(())
}

/// One line of the table: the event, and quorum and number of members after it.
fn row(
    out: &mut dyn Write,
    at: i64,
    state: Option<&HistoryEvent>,
    what: &str,
    zone: &TimeZone,
) -> io::Result<()> {
    let (at, quorate) = (local_time(at, zone), state.is_some_and(|event| event.quorate));
    let (quorate, members) = (if quorate { "yes" } else { "no" }, state.map(|it| it.members.len()));
    writeln!(out, "{at:19}  {quorate:7}  {:7}  {what}", members.unwrap_or_default())
}

fn describe_link(event: &LinkEvent, nodes: &[Node]) -> String {
    if let Some(via) = event.via {
        let (node, via) = (name(event.node, nodes), name(via, nodes));
        return format!("no packets arrive at {node}, {via} relays them");
    }
    let what = if event.up { "works again" } else { "failed" };
    format!("link {} to {} {what}", event.link, name(event.node, nodes))
}

fn link_object(event: &LinkEvent, nodes: &[Node]) -> Value {
    let LinkEvent { at, link, node, up, via } = *event;
    let via = via.map(|via| name(via, nodes));
    json!({ "at": at, "link": link, "node": name(node, nodes), "up": up, "via": via })
}

/// Nodes that joined and left, or a change of quorum.
pub(crate) fn describe(event: &HistoryEvent, nodes: &[Node]) -> String {
    let was_there = |id: u32| event.left.iter().any(|(gone, _)| *gone == id);
    let came = event.joined.iter().map(|&id| {
        let how = if was_there(id) { "restarted" } else { "joined" };
        format!("{} {how}", name(id, nodes))
    });
    let went = event.left.iter().filter(|(id, _)| !event.joined.contains(id));
    let went = went.map(|&(id, why)| match reason(why) {
        Some(reason) => format!("{} left ({reason})", name(id, nodes)),
        None => format!("{} left", name(id, nodes)),
    });
    let changes: Vec<String> = came.chain(went).collect();
    match (changes.is_empty(), event.quorate) {
        (false, _) => changes.join(", "),
        (true, true) => "quorum gained".to_owned(),
        (true, false) => "quorum lost".to_owned(),
    }
}

fn object(event: &HistoryEvent, nodes: &[Node]) -> Value {
    let names = |ids: &[u32]| ids.iter().map(|&id| name(id, nodes)).collect::<Vec<_>>();
    let gone = |(id, why): &(u32, Option<Departure>)| {
        let (name, reason) = (name(*id, nodes), reason(*why));
        json!({ "name": name, "reason": reason })
    };
    json!({
        "at": event.at,
        "members": names(&event.members),
        "joined": names(&event.joined),
        "left": event.left.iter().map(gone).collect::<Vec<_>>(),
        "quorate": event.quorate,
    })
}

/// The name of a node, or its id if it is no longer configured.
pub(crate) fn name(id: u32, nodes: &[Node]) -> String {
    let known = nodes.iter().find(|node| node.id == id);
    known.map_or_else(|| format!("node {id}"), |node| node.name.clone())
}

const fn reason(why: Option<Departure>) -> Option<&'static str> {
    match why {
        None | Some(Departure::Unspecified) => None,
        Some(Departure::Left) => Some("shut down"),
        Some(Departure::Refused) => Some("its daemon ended"),
        Some(Departure::Restarted) => Some("restarted"),
        Some(Departure::Deaf) => Some("does not receive"),
        Some(Departure::Silent) => Some("not heard"),
        Some(Departure::Unreachable) => Some("not heard by all"),
        Some(Departure::Killed) => Some("killed"),
        Some(Departure::Rejoined) => Some("killed: came back with state"),
    }
}
