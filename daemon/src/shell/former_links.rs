//! Determines the ports and addresses that release 0.3.0 uses with a `corosync.conf`. That release
//! ignores `ip_version`, and takes the first address of a name.

use std::collections::BTreeMap;
use std::net::IpAddr;

use totem::NodeId;

use super::start::evaluate::Evaluation;
use crate::names::Answers;
use crate::net::address::Addresses;
use crate::net::host_addresses::{AddressState, presence};
use crate::net::{LinkConfig, Transport};

/// The addresses of the configured names before `ip_version` selects among them.
#[derive(Debug, Default)]
pub(super) struct FormerLinks {
    answers: Answers,
}

impl FormerLinks {
    /// Switches to a configuration, and returns its former links.
    pub(super) fn follow(&mut self, new: &Evaluation) -> Vec<LinkConfig> {
        let links = self.of(new);
        self.answers.retain(|name, _| new.all_addresses.contains_key(name));
        for (name, addresses) in &new.all_addresses {
            self.answers.entry(name.clone()).or_insert_with(|| addresses.clone());
        }
        links
    }

    /// The former links of a configuration.
    pub(super) fn of(&self, new: &Evaluation) -> Vec<LinkConfig> {
        let (Some(first), Some(details)) = (new.first_link(), &new.details) else {
            return Vec::new();
        };
        let links: Vec<&LinkConfig> = std::iter::once(&first).chain(&new.further).collect();
        let further = new.settings.further.0.iter().map(|link| &link.names);
        let names = std::iter::once(&new.settings.hosts).chain(further);
        let mut found: Vec<LinkConfig> = Vec::new();
        for ((link, names), port) in links.iter().zip(names).zip(&details.former_ports) {
            let Some(addresses) = self.addresses(new, &link.addresses, names, *port) else {
                continue;
            };
            // One common port is enough: nodes fall back to either port of a link. They also fall
            // back to unicast, so the transport does not matter.
            let overlaps = |other: &LinkConfig| {
                other.addresses.own() == addresses.own()
                    && other.addresses.port().abs_diff(*port) < 2
            };
            if !links.iter().copied().chain(&found).any(overlaps) {
                found.push(LinkConfig { addresses, transport: Transport::Unicast });
            }
        }
        found
    }

    /// The former addresses of a link on which the nodes have these names.
    fn addresses(
        &self,
        new: &Evaluation,
        link: &Addresses,
        names: &BTreeMap<NodeId, String>,
        port: u16,
    ) -> Option<Addresses> {
        let find = |name: &String, fits: &dyn Fn(IpAddr) -> bool| {
            let all = self.answers.get(name).or_else(|| new.all_addresses.get(name))?;
            all.iter().copied().find(|address| !address.is_loopback() && fits(*address))
        };
        let own = find(names.get(&link.me())?, &|it| presence(it) == AddressState::Usable);
        let of = match own.filter(|own| own.is_ipv4() != link.own().is_ipv4()) {
            None => link.configured(),
            Some(own) => {
                let fits = |address: IpAddr| address.is_ipv4() == own.is_ipv4();
                let of = names.iter().filter_map(|(node, name)| Some((*node, find(name, &fits)?)));
                of.chain([(link.me(), own)]).collect()
            }
        };
        Some(Addresses::new(link.me(), port, of).ok()?.on_link_of(link))
    }
}
