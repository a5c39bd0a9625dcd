//! Log lines about network paths: link failures, firewalls that block a port, lost multicast, and
//! reduced path MTU. Each fault is reported with its direction and with advice on how to fix it.

use std::net::IpAddr;

use totem::paths::PathChange;
use tracing::Level;

use super::{Line, Reporter, identity};
use crate::net::PathEvent;

/// Advice for lost multicast.
const MULTICAST: &str = "check the switches (IGMP snooping needs a querier) and firewalls \
                         on the path, or set transport=\"udpu\"";

/// Log line for a change of a path.
pub(super) fn line(reporter: &Reporter, event: &PathEvent) -> Line {
    let (PathEvent::Way { node, .. }
    | PathEvent::Link { node, .. }
    | PathEvent::Detour { node, .. }
    | PathEvent::Moved { node, .. }
    | PathEvent::Identity { node, .. }) = event;
    let name = &reporter.name(*node);
    let (level, text) = match event {
        PathEvent::Identity { at, trouble, .. } => {
            (Level::WARN, identity::text(reporter, *node, *at, *trouble))
        }
        PathEvent::Link { link, up, between, .. } => {
            by_link(name, *link, *up, between.0, between.1)
        }
        PathEvent::Detour { via, .. } => by_relay(name, via.map(|via| reporter.name(via))),
        PathEvent::Moved { from, to, .. } => (
            Level::WARN,
            format!(
                "{name} answers at {to} and no longer at {from}, the address of its name here: \
                 sending its packets to {to}"
            ),
        ),
        PathEvent::Way { news: PathChange::MtuReduced(size), .. } => (
            Level::WARN,
            format!(
                "packets to {name} are lost on the way if they are larger than {size} bytes: \
                 sending smaller ones; check the MTU of tunnels, VPNs and network cards, or set \
                 netmtu=\"{size}\""
            ),
        ),
        PathEvent::Way { news: PathChange::MtuRestored, .. } => {
            (Level::INFO, format!("packets of all sizes reach {name} again"))
        }
        PathEvent::Way { news: PathChange::TokenPortClosed, port, .. } => (
            Level::WARN,
            format!(
                "packets to UDP port {token} of {name} do not arrive there, those to port {port} \
                 do: sending tokens to that one; open both ports in its firewall for this node",
                token = port - 1,
            ),
        ),
        PathEvent::Way { news: PathChange::UnicastLost, port, .. } => (
            Level::WARN,
            format!(
                "{name} receives multicast but no unicast, and cannot join; open UDP ports {} and \
                 {port} in its firewall for this node",
                port - 1,
            ),
        ),
        PathEvent::Way { news: PathChange::TokenPortOpen, port, .. } => {
            (Level::INFO, format!("packets to UDP port {} of {name} arrive there again", port - 1))
        }
        PathEvent::Way { news, unicast: false, .. } => by_multicast(name, *news),
        PathEvent::Way { news, port, .. } => by_port(name, *news, *port),
    };
    let line = Line::new(level, "TOTEM", format!("{}{text}", link_prefix(event))).about_node(*node);
    match event {
        PathEvent::Way { link, .. } | PathEvent::Link { link, .. } => line.about_link(*link),
        PathEvent::Detour { .. } | PathEvent::Moved { .. } | PathEvent::Identity { .. } => line,
    }
}

/// Names the link, unless it is the first one.
fn link_prefix(event: &PathEvent) -> String {
    if let PathEvent::Way { link: link @ 1.., .. } = event {
        format!("link {link}: ")
    } else {
        String::new()
    }
}

/// Text for a link that failed or recovered. `here` is the address of this node on the link, and
/// `there` that of the peer.
fn by_link(
    name: &str,
    link: usize,
    up: bool,
    here: IpAddr,
    there: Option<IpAddr>,
) -> (Level, String) {
    if up {
        return (Level::INFO, format!("link {link} to {name} works again"));
    }
    let there = there.map_or_else(|| "its address".to_owned(), |there| there.to_string());
    let text = format!(
        "link {link} to {name} failed ({here} to {there}), messages use the others: check \
         cables, switches and firewalls there"
    );
    (Level::WARN, text)
}

/// Text for a node whose packets another member relays, or does not have to relay any more.
fn by_relay(name: &str, via: Option<String>) -> (Level, String) {
    let Some(via) = via else {
        return (Level::INFO, format!("packets to {name} arrive directly again"));
    };
    let text = format!(
        "packets to {name} do not arrive, {via} relays them: check cables, switches, routes and \
         firewalls on the path from this node to {name}"
    );
    (Level::WARN, text)
}

fn by_multicast(name: &str, news: PathChange) -> (Level, String) {
    match news {
        PathChange::InboundMulticastLost => {
            let text = "arrives, its multicast does not: using unicast";
            (Level::WARN, format!("unicast of {name} {text}; {MULTICAST}"))
        }
        PathChange::MulticastLost => {
            let text =
                "arrives there, multicast of this node does not: sending it copies by unicast";
            (Level::WARN, format!("unicast to {name} {text}; {MULTICAST}"))
        }
        PathChange::InboundMulticastRestored
        | PathChange::MtuRestored
        | PathChange::MtuReduced(_)
        | PathChange::TokenPortClosed
        | PathChange::TokenPortOpen
        | PathChange::UnicastLost => (Level::INFO, format!("multicast of {name} arrives again")),
        PathChange::MulticastRestored => {
            (Level::INFO, format!("multicast of this node reaches {name} again"))
        }
    }
}

/// Text for networks without multicast, where each node receives copies for everybody at `port`.
fn by_port(name: &str, news: PathChange, port: u16) -> (Level, String) {
    let token = port - 1;
    match news {
        PathChange::InboundMulticastLost => (
            Level::WARN,
            format!(
                "packets of {name} to UDP port {port} of this node do not arrive, those to port \
                 {token} do: open both ports in the firewall for it"
            ),
        ),
        PathChange::MulticastLost => (
            Level::WARN,
            format!(
                "packets to UDP port {port} of {name} do not arrive there, those to port {token} \
                 do: sending all to that one; open both ports in its firewall for this node"
            ),
        ),
        PathChange::InboundMulticastRestored
        | PathChange::MtuRestored
        | PathChange::MtuReduced(_)
        | PathChange::TokenPortClosed
        | PathChange::TokenPortOpen
        | PathChange::UnicastLost => {
            (Level::INFO, format!("packets of {name} to UDP port {port} arrive again"))
        }
        PathChange::MulticastRestored => {
            (Level::INFO, format!("packets to UDP port {port} of {name} arrive there again"))
        }
    }
}
