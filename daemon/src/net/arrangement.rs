//! Adds, removes and reorders links after a change of the configuration.
//!
//! A link that keeps the address and port of this node keeps its sockets and its measurements, at
//! any position. So the first link can be removed without an interruption. Operators know a link by
//! its number, which is its position except with a `corosync.conf` that leaves out numbers.

use std::net::IpAddr;

use totem::NodeSet;
use totem::links::MAX_LINKS;
use totem::paths::Paths;
use tracing::{error, info, warn};

use super::epoll::LinkPoller;
use super::errors::NetError;
use super::link::{Link, LinkConfig, Watcher};
use super::path_discovery::salt;
use super::{Net, Row};

impl Net {
    /// Number of the link at this position.
    pub(super) fn number(&self, at: usize) -> usize {
        self.links.get(at).map_or(at, |link| link.config.addresses.link_number(at))
    }

    /// Sets the priorities of all links, by position.
    pub fn set_priorities(&mut self, priorities: [u8; MAX_LINKS]) {
        self.transport.links.set_priorities(priorities);
    }

    /// Sets the differentiated services code point of all packets, 0 to 63.
    pub fn set_dscp(&mut self, dscp: u8) {
        if std::mem::replace(&mut self.dscp, dscp) != dscp {
            self.mark_packets();
        }
    }

    /// Applies the code point to the sockets that send.
    pub(super) fn mark_packets(&self) {
        let sockets = self.links.iter().filter_map(|link| link.sockets.as_ref());
        sockets.for_each(|sockets| sockets.token.socket().set_dscp(self.dscp));
    }

    /// Lets this node adopt the cluster id of the others while it is alone. They keep the id of
    /// their start if the cluster is renamed.
    pub const fn follow_renamed_cluster(&mut self) {
        self.follows_cluster_id = true;
    }

    /// Adopts the cluster id of a packet, if it is from this cluster.
    pub(super) fn follow_cluster_id(&mut self, packet: &[u8], source: Option<IpAddr>) {
        let source = source.filter(|_| self.follows_cluster_id && self.is_alone);
        // Any host could forge a packet with a public key.
        let source = source.filter(|_| !self.has_no_key());
        if let Some(source) = source
            && let Some(id) = self.transport.seal.follow_cluster_id(packet, source)
        {
            self.admission.set_cluster_id(id);
            info!(
                target: "TOTEM",
                "{source} was started with another cluster_name: using its cluster id {id}"
            );
        }
    }

    /// Nodes that this node could not reach any more if these were its further networks: the links
    /// that reach them would be removed or get other addresses, and the remaining ones have failed.
    #[must_use]
    pub fn separated_by(&self, further: &[LinkConfig]) -> NodeSet {
        self.separated_by_links(&[std::slice::from_ref(&self.first().config), further].concat())
    }

    /// Like [`Net::separated_by`], for all links.
    #[must_use]
    pub fn separated_by_links(&self, links: &[LinkConfig]) -> NodeSet {
        let stays = |row: &Row| {
            let Some(Link { config: now, .. }) = self.links.get(row.link) else { return false };
            let address = |it: &LinkConfig| it.addresses.configured().get(&row.way.node).copied();
            let mut same = links.iter().filter(|new| now.shares_sockets(new));
            same.any(|new| address(new) == address(now) || address(new) == row.there)
        };
        let working = self.rows_by_position().filter(|row| !row.dead);
        let (stay, go): (Vec<Row>, Vec<Row>) = working.partition(stays);
        let reached: NodeSet = stay.iter().map(|row| row.way.node).collect();
        go.iter().map(|row| row.way.node).filter(|node| !reached.contains(node)).collect()
    }

    /// Replaces the configuration of all links except the first. Nodes in `staying` that are not
    /// configured any more keep their addresses. If the sockets of a link cannot be opened, the
    /// link waits for its address.
    pub fn follow(&mut self, further: Vec<LinkConfig>, staying: &NodeSet) {
        self.arrange(self.first().config.clone(), further, staying);
    }

    /// Like [`Net::follow`], and also replaces the first link.
    pub fn arrange(&mut self, first: LinkConfig, further: Vec<LinkConfig>, staying: &NodeSet) {
        self.flush();
        if let Err(why) = self.replace_links([vec![first], further].concat(), staying) {
            error!(target: "TOTEM", "the links remain unchanged: {why}");
        }
        self.update_expected_addresses();
        self.bind_links();
    }

    /// Does not change anything if it fails.
    fn replace_links(&mut self, links: Vec<LinkConfig>, staying: &NodeSet) -> Result<(), NetError> {
        let mut origins: Vec<Option<usize>> = Vec::new();
        for config in &links {
            let origin = self.links.iter().position(|link| link.config.shares_sockets(config));
            origins.push(origin.filter(|_| !origins.contains(&origin)));
        }
        let size = self.largest + self.first().config.headers();
        let mut paths = Vec::new();
        for (config, origin) in links.iter().zip(&origins) {
            let me = config.addresses.me();
            paths.push((*origin, Paths::new(me, salt()?, size - config.headers())));
        }
        // The epoll instance stores the position with each socket.
        let is_moved = origins.iter().enumerate().any(|(at, from)| from.is_some_and(|it| it != at));
        if links.len() == 1 {
            self.bundle = None;
        } else if is_moved || self.bundle.is_none() {
            self.bundle = Some(LinkPoller::new().map_err(NetError::LinkPoller)?);
        }
        // Closes the other links first: new sockets may use the same ports.
        let staying_link = |(at, link)| origins.contains(&Some(at)).then_some(link);
        let mut old: Vec<_> = self.links.drain(..).enumerate().map(staying_link).collect();
        self.transport.links.rearrange(paths);
        for (at, (config, origin)) in links.into_iter().zip(&origins).enumerate() {
            let watcher = self.bundle.as_ref().filter(|_| at > 0).map(|bundle| (bundle, at));
            let number = config.addresses.link_number(at);
            let mut link = match origin.and_then(|from| old.get_mut(from)?.take()) {
                Some(link) => readdressed(link, &config, number, staying),
                None => opened(config, number, watcher),
            };
            if is_moved
                && origin.is_some_and(|from| (from, at) != (0, 0))
                && let Err(why) = link.watch_by(watcher)
            {
                warn!(subsystem = "TOTEM", link = number, "{why}: trying again");
            }
            let nodes = link.config.addresses.nodes();
            link.traffic.retain(&nodes);
            self.transport.links.set_nodes(at, &nodes);
            self.links.push(link);
        }
        self.largest = size - self.first().config.headers();
        (self.emptied, self.aside_ready) = (None, true);
        (0..self.links.len()).for_each(|at| self.use_link(at));
        Ok(())
    }
}

/// A link that stays, with the addresses of the other nodes from a new configuration.
fn readdressed(mut link: Link, config: &LinkConfig, number: usize, staying: &NodeSet) -> Link {
    match link.config.addresses.changed(config.addresses.configured(), staying) {
        Ok(addresses) => link.readdress(addresses.numbered_like(&config.addresses)),
        Err(why) => {
            let text = "the addresses remain unchanged";
            error!(subsystem = "TOTEM", link = number, "link {number}: {text}: {why}");
        }
    }
    link
}

/// A new link, which waits for its address if the sockets cannot be opened.
fn opened(config: LinkConfig, number: usize, watcher: Watcher<'_>) -> Link {
    let own = config.addresses.own();
    match Link::open(config.clone(), watcher) {
        Ok(link) => {
            info!(subsystem = "TOTEM", link = number, "link {number} at {own}");
            link
        }
        Err(why) => {
            warn!(subsystem = "TOTEM", link = number, "link {number} waits for {own}: {why}");
            Link::closed(config)
        }
    }
}
