//! Binds each link to the network interface that has the address of this node, and warns about
//! links that share a network card, a subnet or a route.
//!
//! With the routing table alone, two links in one subnet use the same interface, and links to hosts
//! behind routers use the default route. If that interface fails, both links fail. The socket
//! option `IP_UNICAST_IF` selects the interface for sending. It needs no privilege, and works with
//! VLANs, bonds and bridges. `SO_BINDTODEVICE` would also refuse packets that arrive on another
//! interface, and peers take a refusal as a sign that the daemon has ended.
//!
//! A link is not bound if its peers have no route on its interface. It then follows the routing
//! table. A single link is never bound.

use std::fs;
use std::net::IpAddr;
use std::time::Duration;

use confdb::link_overlap::{LinkAddress, Overlap, overlaps};
use totem::Instant;
use tracing::{info, warn};

use super::Net;
use super::interfaces::{self, Interface};
use super::link::Link;
use super::route::{Route, Routes};

/// Delay before a missing route is reported, because routes appear some time after their interface.
const REPORT_DELAY: Duration = Duration::from_secs(3);

/// Interval between two checks if nothing has changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// State of the checks.
#[derive(Debug, Default)]
pub(super) struct Binding {
    due: Instant,
    /// Problems found by the last check, and the time since when they are the same.
    seen: Vec<String>,
    since: Instant,
    /// Confirmed problems, which have been logged.
    warnings: Vec<String>,
}

impl Binding {
    /// Schedules a check for the next opportunity.
    pub(super) const fn forget(&mut self) {
        self.due = Instant::ORIGIN;
    }
}

impl Net {
    /// Warnings for operators about links that are not independent.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.binding.warnings
    }

    /// Binds all links after a change of sockets, addresses or interfaces.
    pub(super) fn bind_links(&mut self) {
        self.binding.forget();
        self.examine();
    }

    /// Checks the links if it is time, and logs problems that persist.
    pub(super) fn confirm_warnings(&mut self, now: Instant) {
        if now < self.binding.due {
            return;
        }
        let found = self.examine();
        let away = self.links.iter().any(|link| link.away);
        let Binding { due, seen, since, warnings } = &mut self.binding;
        if found != *seen {
            (*seen, *since) = (found.clone(), now);
        }
        let lasts = now.since(*since) >= REPORT_DELAY;
        let is_confirmed = |text: &&String| lasts || warnings.contains(text);
        let mut confirmed: Vec<String> = found.iter().filter(is_confirmed).cloned().collect();
        // Warnings persist while a link has no address, because it may reappear on the same
        // interface.
        let before = warnings.iter().filter(|text| away && !found.contains(text));
        confirmed.extend(before.cloned());
        for text in confirmed.iter().filter(|text| !warnings.contains(text)) {
            warn!(target: "TOTEM", "{text}");
        }
        if confirmed.is_empty() && found.is_empty() && !warnings.is_empty() {
            info!(target: "TOTEM", "the links of this node are independent again");
        }
        *due = now + if confirmed == found { CHECK_INTERVAL } else { REPORT_DELAY };
        *warnings = confirmed;
    }

    /// Binds the links and returns the problems.
    fn examine(&mut self) -> Vec<String> {
        if self.dscp != 0 {
            self.mark_packets();
        }
        let several = self.links.len() > 1;
        if !several && self.links.first().is_none_or(|link| !link.bound) {
            return Vec::new();
        }
        let (all, routes) = (interfaces::all(), Routes::open());
        let mut found = Vec::new();
        let mut places: Vec<Option<LinkAddress>> = Vec::new();
        for (number, link) in self.links.iter_mut().enumerate() {
            let interface = interfaces::of(&all, &link.config.addresses).filter(|it| !it.loopback);
            let place = interface.filter(|_| !link.away).map(|it| &it.attachment);
            places.push(place.map(|it| {
                let cards = interfaces::cards(&it.interface);
                LinkAddress { cards, ..it.clone() }
            }));
            let Some(interface) = interface.filter(|_| several) else {
                link.bind(None);
                continue;
            };
            if let Some((peer, by)) = link.settle(interface, routes.as_ref()) {
                let by = all.iter().find(|it| it.index == by).map(|it| &it.attachment.interface);
                found.push(unbound(link.config.addresses.link_number(number), interface, peer, by));
            }
        }
        if several {
            let places: Vec<Option<&LinkAddress>> = places.iter().map(Option::as_ref).collect();
            found.extend(overlaps(&places).iter().filter_map(text));
        }
        found
    }
}

impl Link {
    /// Binds the link to this interface if all peers have a route on it. Otherwise returns a peer
    /// without such a route, and the index of the interface that is used for it.
    fn settle(&mut self, interface: &Interface, routes: Option<&Routes>) -> Option<(IpAddr, u32)> {
        let addresses = &self.config.addresses;
        let (own, index) = (addresses.own(), interface.index);
        // Without a carrier the interface may have no routes. Packets must not use another
        // interface then.
        let peers = addresses.known().values().filter(|peer| interface.running && **peer != own);
        let leaves_elsewhere = |peer: &IpAddr| {
            let routes = routes?;
            let fits = match routes.find([own, *peer], Some(index))? {
                Route::By(by) => by == index || by == 0,
                Route::None => false,
            };
            // If there is no route at all, another interface would not help.
            match routes.find([own, *peer], None)? {
                Route::By(by) if !fits => Some((*peer, by)),
                Route::By(_) | Route::None => None,
            }
        };
        let elsewhere = peers.filter(|peer| !is_link_local(peer)).find_map(leaves_elsewhere);
        self.bind(Some(index).filter(|_| elsewhere.is_none()));
        elsewhere
    }

    /// Sends over the interface with this index; `None` follows the routing table.
    fn bind(&mut self, interface: Option<u32>) {
        let Some(sockets) = &self.sockets else { return };
        let (own, before) = (self.config.addresses.own(), self.bound);
        self.bound = interface.is_some();
        // The kernel already binds sockets with a link-local address to its interface.
        if is_link_local(&own) {
            return;
        }
        if let Err(why) = sockets.token.socket().send_by(interface.unwrap_or(0))
            && before != self.bound
        {
            info!(target: "TOTEM", "cannot bind {own} to its network interface: {why}");
        }
    }
}

pub(super) const fn is_link_local(address: &IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.is_unicast_link_local())
}

fn unbound(link: usize, by: &Interface, peer: IpAddr, instead: Option<&String>) -> String {
    let LinkAddress { address, interface, .. } = &by.attachment;
    let instead = instead.map_or("another interface", String::as_str);
    format!(
        "link {link} ({address}) is not bound to {interface}: packets for {peer} leave by \
         {instead} and fail with it; add a route to {peer} by {interface}"
    )
}

/// Warning text and remedy for two links that overlap; `None` if the remedy is in place.
fn text(overlap: &Overlap) -> Option<String> {
    let Overlap::Subnet(_, interfaces, IpAddr::V4(_), _) = overlap else {
        return Some(overlap.to_string());
    };
    let value = |interface: &str, name: &str| {
        let path = format!("/proc/sys/net/ipv4/conf/{interface}/{name}");
        fs::read_to_string(path).ok()?.trim().parse::<u32>().ok()
    };
    // The higher value of `all` and the interface is effective (ip-sysctl.rst).
    let lowest = |name: &str| {
        let of = |interface: &String| value(interface, name).max(value("all", name)).unwrap_or(0);
        interfaces.iter().map(of).min().unwrap_or(0)
    };
    let strict = interfaces
        .iter()
        .any(|interface| value(interface, "rp_filter").max(value("all", "rp_filter")) == Some(1));
    let mut missing = Vec::new();
    if lowest("arp_ignore") == 0 {
        missing.push("net.ipv4.conf.all.arp_ignore=1");
    }
    if strict {
        missing.push("net.ipv4.conf.all.rp_filter=2");
    }
    if missing.is_empty() {
        return None;
    }
    let missing = missing.join(" ");
    Some(format!("{overlap}, or run on all nodes: sysctl -w {missing}"))
}
