//! Map keys of a `corosync.conf`, with the names and types that `pcs`, `crm`, `pmxcfs` and
//! Pacemaker expect. Settings that `clusterd` does not use are shown, too.

use std::time::Duration;

use confdb::cluster::voting::TieBreaker;
use confdb::load::corosync::Details;
use confdb::{Cluster, Handle, Tree, Value};

use super::super::Settings;
use super::{Keys, Users, typed};

/// Sections whose keys have the same names in the map.
const SECTIONS: [&str; 4] = ["totem", "logging", "quorum", "system"];

type Parse = fn(&str) -> Option<Value>;

/// Keys with a numeric type, in addition to those of `typed`.
const NUMBERS: [(&str, Parse); 12] = [
    ("version", |text| text.parse().ok().map(Value::U32)),
    ("config_version", |text| text.parse().ok().map(Value::U64)),
    ("nodeid", |text| text.parse().ok().map(Value::U32)),
    ("quorum_votes", |text| text.parse().ok().map(Value::U32)),
    ("mcastport", |text| text.parse().ok().map(Value::U16)),
    ("ttl", |text| text.parse().ok().map(Value::U8)),
    ("knet_link_priority", |text| text.parse().ok().map(Value::U8)),
    ("knet_compression_level", |text| text.parse().ok().map(Value::I32)),
    ("knet_ping_precision", |text| text.parse().ok().map(Value::U32)),
    ("knet_pong_count", |text| text.parse().ok().map(Value::U32)),
    ("knet_ping_interval", |text| text.parse().ok().map(Value::U32)),
    ("knet_ping_timeout", |text| text.parse().ok().map(Value::U32)),
];

/// Corosync's defaults of the keys below `runtime.config.totem` that depend on no other key. They
/// also replace the value 0.
const RUNTIME_DEFAULTS: [(&str, u32); 15] = [
    ("downcheck", 1000),
    ("fail_recv_const", 2500),
    ("heartbeat_failures_allowed", 0),
    ("join", 50),
    ("knet_compression_threshold", 0),
    ("knet_mtu", 0),
    ("knet_pmtud_interval", 30),
    ("max_messages", 17),
    ("max_network_delay", 50),
    ("merge", 200),
    ("miss_count_const", 5),
    ("send_join", 0),
    ("seqno_unchanged_const", 30),
    ("token_retransmits_before_loss_const", 4),
    ("window_size", 50),
];

/// Keys of the file, and values that this node derives from it.
pub(super) fn keys(
    written: &Tree,
    details: Option<Details>,
    cluster: &Cluster,
    settings: &Settings,
    users: &Users,
) -> Vec<(String, Value)> {
    let mut keys = Keys::default();
    for name in SECTIONS {
        for section in written.children_named(Handle::ROOT, name) {
            keys.section(written, section, name);
        }
    }
    let nodes = written.children_named(Handle::ROOT, "nodelist");
    let nodes = nodes.flat_map(|nodelist| written.children_named(nodelist, "node"));
    for (place, (node, entry)) in nodes.zip(&settings.nodes).enumerate() {
        let path = format!("nodelist.node.{place}");
        keys.values(written, node, &path);
        keys.add(&format!("{path}.nodeid"), Value::U32(entry.id.get()));
        if entry.id == settings.me {
            keys.interfaces(written, node);
        }
    }
    keys.users(users);
    keys.own(cluster, settings);
    keys.runtime(settings.timing.token, details.map_or(Duration::ZERO, |it| it.consensus));
    keys.0.retain(|(name, _)| stack::map::is_name(name));
    keys.0
}

impl Keys {
    fn section(&mut self, written: &Tree, section: Handle, path: &str) {
        self.values(written, section, path);
        for &child in written.children(section) {
            let name = written.name(child);
            // Sections that may occur several times have a key in their path.
            let key = match name {
                "interface" => "linknumber",
                "logger_subsys" => "subsys",
                _ => "",
            };
            let number = written.key(child, key);
            let path = match (key, number) {
                ("", _) => format!("{path}.{name}"),
                ("linknumber", None) => format!("{path}.{name}.0"),
                (_, Some(number)) => format!("{path}.{name}.{}", number.value),
                (_, None) => continue,
            };
            self.section(written, child, &path);
        }
    }

    /// Adds the keys of one section, except the secret key and those that are in the path.
    fn values(&mut self, written: &Tree, section: Handle, path: &str) {
        for key in written.keys(section) {
            let name = format!("{path}.{}", key.name);
            let text = key.value.to_string();
            if name == "totem.key" || ["linknumber", "ringnumber"].contains(&key.name.as_str()) {
                continue;
            }
            let number = NUMBERS.iter().find(|(known, _)| *known == key.name);
            let value = number.map_or_else(|| typed(&name, &text), |(_, parse)| parse(&text));
            value.into_iter().for_each(|value| self.add(&name, value));
        }
    }

    /// Adds the addresses of this node in the section `interface`. Like Corosync, this shows names
    /// as names, and replaces a `bindnetaddr` of the file.
    fn interfaces(&mut self, written: &Tree, node: Handle) {
        for key in written.keys(node) {
            let link = key.name.strip_prefix("ring").and_then(|name| name.strip_suffix("_addr"));
            if let Some(link) = link {
                let name = format!("totem.interface.{link}.bindnetaddr");
                self.add(&name, Value::from(key.value.to_string()));
            }
        }
    }

    fn own(&mut self, cluster: &Cluster, settings: &Settings) {
        let place = settings.nodes.iter().position(|node| node.id == settings.me);
        if let Some(place) = place.and_then(|place| u32::try_from(place).ok()) {
            self.add("nodelist.local_node_pos", Value::U32(place));
        }
        self.add("quorum.provider", Value::from("corosync_votequorum"));
        self.add("runtime.force_gather", Value::from("no"));
        // The library registers a quorum device with these votes.
        if let Some(votes) = cluster.voting.device_votes {
            self.add("quorum.device.votes", Value::U32(votes));
        }
        if let Some(tie_breaker) = &cluster.voting.rules.tie_breaker {
            let kind = match tie_breaker {
                TieBreaker::Lowest => 1,
                TieBreaker::Highest => 2,
                TieBreaker::List(_) => 3,
            };
            self.add("runtime.votequorum.atb_type", Value::U32(kind));
        }
    }

    /// Adds the values that Corosync derives from the file. Monitoring compares them with it.
    fn runtime(&mut self, token: Duration, consensus: Duration) {
        self.millis("runtime.config.totem.token", token);
        self.millis("runtime.config.totem.consensus", consensus);
        for (name, default) in RUNTIME_DEFAULTS {
            self.runtime_number(name, default);
        }
        let tries = self.written_number("token_retransmits_before_loss_const").unwrap_or(4);
        // The token timeout divided by (tries + 0.2), and 80 % of that less one tick of the clock.
        let retransmit = token.as_millis() * 5 / (u128::from(tries) * 5 + 1);
        let retransmit = u32::try_from(retransmit).unwrap_or(u32::MAX);
        let retransmit = self.runtime_number("token_retransmit", retransmit);
        self.runtime_number("hold", (retransmit - retransmit.div_ceil(5)).saturating_sub(10));
    }

    fn runtime_number(&mut self, name: &str, default: u32) -> u32 {
        let number = self.written_number(name).unwrap_or(default);
        self.add(&format!("runtime.config.totem.{name}"), Value::U32(number));
        number
    }

    /// A number in the section `totem`, unless it is 0.
    fn written_number(&self, name: &str) -> Option<u32> {
        let (_, value) =
            self.0.iter().rfind(|(key, _)| key.strip_prefix("totem.") == Some(name))?;
        if let Value::U32(number @ 1..) = *value { Some(number) } else { None }
    }
}
