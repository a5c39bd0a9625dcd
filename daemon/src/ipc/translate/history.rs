//! Converts membership events and their history to the client protocol.

use client::proto::{self, reply};
use totem::NodeId;

use super::context::{LinkEvent, ReplyContext};
use super::{departure, ids, narrow, unix_seconds};
use crate::stack::effect::MembershipEvent;

/// Notice for clients that subscribe to membership changes.
pub(super) fn membership(event: &MembershipEvent) -> proto::Membership {
    let MembershipEvent { ring, members, joined, left, .. } = event;
    proto::Membership {
        generation: ring.seq.get(),
        representative: ring.representative.get(),
        members: ids(members),
        joined: ids(joined),
        left: left.keys().map(|node| node.get()).collect(),
    }
}

/// Reply with the past events.
pub(super) fn history(events: &[MembershipEvent], around: &ReplyContext) -> reply::What {
    let event = |event: &MembershipEvent| {
        let MembershipEvent { at, members, joined, left, verdict, .. } = event;
        let gone = left.iter().map(|(&node, why)| proto::HistoryDeparture {
            node: node.get(),
            departure: why.map(|why| departure(why).into()),
        });
        proto::HistoryEvent {
            at: unix_seconds(*at, around.shell.at_origin),
            members: ids(members),
            joined: ids(joined),
            left: gone.collect(),
            quorate: verdict.quorate,
        }
    };
    let link = |event: &LinkEvent| proto::LinkEvent {
        at: unix_seconds(event.at, around.shell.at_origin),
        link: narrow(event.link),
        node: event.node.get(),
        up: event.up,
        via: event.via.map_or(0, NodeId::get),
    };
    let links = around.link_events.iter().map(link).collect();
    reply::What::History(proto::History { events: events.iter().map(event).collect(), links })
}
