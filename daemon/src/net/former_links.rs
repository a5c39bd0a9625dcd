//! Former links: the ports and addresses that release 0.3.0 reads from a `corosync.conf`, where
//! they differ from Corosync's. They make a rolling upgrade possible.
//!
//! A former link is an additional link behind the configured ones, and has the number of the
//! configured link that it stands for: its twin. It is open while any node does not answer on the
//! twin. That node may run the old release, or a firewall may admit only the old ports. So there is
//! no stored state, and no moment at which all nodes have to switch. Operators see the two as one
//! link, which works if either of them does.

use totem::links::MAX_LINKS;
use totem::paths::PathStatus;
use totem::{NodeId, NodeSet};

use super::Net;
use super::link::LinkConfig;

impl Net {
    /// Sets the former links, which [`Net::follow`] or [`Net::arrange`] then opens.
    pub(crate) fn set_former_links(&mut self, links: Vec<LinkConfig>) {
        self.former = links;
    }

    /// Whether the link at this position is a former one.
    pub(super) const fn is_former(&self, at: usize) -> bool {
        at >= self.configured_links
    }

    /// The former links that must be open beside this many configured ones.
    pub(super) fn needed_former_links(&self, configured: usize) -> Vec<LinkConfig> {
        let is_needed = |former: &&LinkConfig| {
            let number = former.addresses.link_number(0);
            let twin = (0..self.configured_links).find(|at| self.number(*at) == number);
            let paths = twin.into_iter().flat_map(|at| self.transport.links.status(at));
            let working = paths.filter(|path| path.answers && path.inbound).map(|path| path.node);
            let working: NodeSet = working.chain([former.addresses.me()]).collect();
            former.addresses.known().keys().any(|node| !working.contains(node))
        };
        let room = MAX_LINKS.saturating_sub(configured);
        self.former.iter().filter(is_needed).take(room).cloned().collect()
    }

    /// Opens and closes former links after a round of probes.
    pub(super) fn update_former_links(&mut self) {
        if self.former.is_empty() {
            return;
        }
        let needed = self.needed_former_links(self.configured_links);
        let open = (self.configured_links..self.links.len()).map(|at| self.number(at));
        if !open.eq(needed.iter().map(|link| link.addresses.link_number(0))) {
            let further = self.links.iter().take(self.configured_links).skip(1);
            self.follow(further.map(|link| link.config.clone()).collect(), &NodeSet::new());
        }
    }

    /// Position of the other link with the same number.
    pub(super) fn twin(&self, at: usize) -> Option<usize> {
        let others = if self.is_former(at) {
            0..self.configured_links
        } else {
            self.configured_links..self.links.len()
        };
        others.into_iter().find(|other| self.number(*other) == self.number(at))
    }

    /// Whether a node answers on the twin of the link at this position.
    pub(super) fn answers_on_twin(&self, at: usize, node: NodeId) -> bool {
        let answers = |path: PathStatus| path.node == node && path.answers;
        self.twin(at).is_some_and(|twin| self.transport.links.status(twin).any(answers))
    }
}
