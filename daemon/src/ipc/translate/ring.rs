//! Converts the ring statistics and the state of links and paths to the client protocol.
//!
//! The counters have the same names here as in the statistics map ([`numbers`]).

use std::net::{IpAddr, Ipv4Addr};

use client::proto::{self, reply};
use totem::paths::PathStatus;
use totem::{Gauges, NodeId, Release, Stats};

use super::context::ReplyContext;
use super::{narrow, unix_seconds};
use crate::net::Row;
use crate::stack::effect::{LinkReport, NodeLinks};
use crate::stack::map::ring_counters::{Number, foreign_packets, numbers};

pub(super) fn counters(stats: &Stats, pace: &Gauges, foreign: u64) -> Vec<proto::Counter> {
    let counter = |Number { name, value, meaning }: Number| {
        let [name, meaning] = [name, meaning].map(str::to_owned);
        proto::Counter { name, value, meaning }
    };
    numbers(stats, pace).into_iter().chain([foreign_packets(foreign)]).map(counter).collect()
}

pub(super) fn release(node: NodeId, release: Release) -> proto::Release {
    proto::Release { node: node.get(), release: release.to_string() }
}

pub(super) fn path(status: &PathStatus) -> proto::Way {
    let PathStatus { node, answers, inbound, copies, inbound_copies, mtu, .. } = *status;
    proto::Way {
        node: node.get(),
        answers,
        copies,
        unheard: inbound_copies,
        fits: narrow(mtu),
        hears: inbound,
    }
}

/// State of one link of this node.
pub(super) fn link(row: &Row, around: &ReplyContext) -> proto::Link {
    let Row { link, carries, dead, here, there, way: found, via } = row;
    proto::Link {
        number: narrow(*link),
        way: Some(path(found)),
        here: here.to_string(),
        there: text(*there),
        carries: *carries,
        lost: found.loss,
        trip: found.round_trip.map_or(0, |trip| u64::try_from(trip.as_nanos()).unwrap_or(u64::MAX)),
        since: unix_seconds(found.since, around.shell.at_origin),
        outages: found.outages,
        dead: *dead,
        via: via.map_or(0, NodeId::get),
    }
}

/// State of the links of all nodes. The addresses are those in the table of this node, `me`.
pub(super) fn links(me: NodeId, nodes: &[NodeLinks], around: &ReplyContext) -> reply::What {
    let address = |number: u8, node: NodeId| {
        let mut rows =
            around.shell.network.links.iter().filter(|row| row.link == usize::from(number));
        if node == me {
            return rows.next().map(|row| row.here);
        }
        rows.find(|row| row.way.node == node)?.there
    };
    let link = |of: NodeId, report: &LinkReport| {
        let LinkReport { link: number, carries, way: status, via, earlier } = *report;
        let (there, here) = (address(number, status.node), address(number, of));
        let unspecified = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
        let mut own = around.shell.network.links.iter().filter(|_| of == me);
        let dead = own
            .any(|row| row.dead && row.link == usize::from(number) && row.way.node == status.node);
        let row =
            Row { link: number.into(), carries, dead, here: unspecified, there, way: status, via };
        let link = link(&row, around);
        let since = link.since.saturating_sub_unsigned(earlier.as_secs());
        proto::Link { here: text(here), since, ..link }
    };
    let node = |known: &NodeLinks| {
        let NodeLinks { node, release, able, links } = known;
        let links = links.as_deref();
        proto::NodeLinks {
            node: node.get(),
            release: release.map_or_else(String::new, |release| release.to_string()),
            able: *able,
            told: links.is_some(),
            links: links.unwrap_or_default().iter().map(|report| link(*node, report)).collect(),
        }
    };
    let warnings = around.shell.network.warnings.clone();
    reply::What::Links(proto::Links { nodes: nodes.iter().map(node).collect(), warnings })
}

fn text(address: Option<IpAddr>) -> String {
    address.map_or_else(String::new, |address| address.to_string())
}
