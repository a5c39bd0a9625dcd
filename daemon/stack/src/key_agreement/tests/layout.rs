//! A configuration in which the name, the id and the host of a node are independent.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorum::Votes;
use totem::RingSeq;

use crate::command::NodeEntry;
use crate::reconfigure::Reconfiguration;
use crate::tests::{THREE, config, node, reconfiguration};
use crate::{Config, StoredConfiguration};

pub(super) fn address(host: u32) -> IpAddr {
    [192, 168, 10, u8::try_from(10 + host).expect("there are few hosts")].into()
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    pub(super) id: u32,
    /// The number in its name.
    pub(super) name: u32,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Layout {
    pub(super) version: u64,
    /// The nodes by their hosts.
    pub(super) nodes: BTreeMap<u32, Entry>,
}

impl Layout {
    /// The first version for this many hosts.
    pub(super) fn new(hosts: u32) -> Self {
        Self { version: 1, nodes: (1..=hosts).map(|id| (id, Entry { id, name: id })).collect() }
    }

    pub(super) fn hosts(&self) -> Vec<u32> {
        self.nodes.keys().copied().collect()
    }

    pub(super) fn entries(&self) -> Vec<NodeEntry> {
        let entry = |(host, it): (&u32, &Entry)| NodeEntry {
            id: node(it.id),
            name: format!("iscsi{}", it.name),
            votes: 1,
            addresses: vec![address(*host)],
        };
        let mut entries = Vec::from_iter(self.nodes.iter().map(entry));
        entries.sort_by_key(|it| it.id);
        entries
    }

    pub(super) fn text(&self) -> Vec<u8> {
        let entry =
            |it: NodeEntry| format!(r#"<clusternode name="{}" nodeid="{}"/>"#, it.name, it.id);
        let (version, nodes) =
            (self.version, String::from_iter(self.entries().into_iter().map(entry)));
        let head = format!(r#"<cluster name="iscsicluster" config_version="{version}">"#);
        format!("{head}<clusternodes>{nodes}</clusternodes></cluster>").into_bytes()
    }

    fn voting(&self, id: u32) -> quorum::Config {
        let votes = self.nodes.values().map(|it| (node(it.id), Votes::ONE)).collect();
        quorum::Config::new(node(id), votes, None, false).expect("it lists the node")
    }

    pub(super) fn config(&self, id: u32, boot: u64, last: RingSeq) -> Config {
        let base = config(1, boot, last, THREE);
        let identity = totem::Identity { me: node(id), boot, weight: 1, seed: u64::from(id) };
        let (timing, limits) = (totem::Timing::default(), totem::Limits::for_packet(1400));
        Config {
            ring: totem::Config::new(identity, timing, limits).expect("defaults work"),
            config_version: self.version,
            nodes: self.entries(),
            voting: self.voting(id),
            held: StoredConfiguration {
                text: self.text().into(),
                ..StoredConfiguration::default()
            },
            ..base
        }
    }

    pub(super) fn reconfiguration(&self, id: u32) -> Box<Reconfiguration> {
        let base = *reconfiguration(node(1), &self.text(), THREE);
        Box::new(Reconfiguration { nodes: self.entries(), voting: Some(self.voting(id)), ..base })
    }
}
