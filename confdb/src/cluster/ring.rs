//! Settings of the totem ring: transport, ports, timeouts and encryption key.
//!
//! The defaults are those of CMAN, which differ from the defaults of the protocol, so that a node
//! detects failures in the same time as before with the same `cluster.conf`.

use core::net::IpAddr;
use core::time::Duration;

use super::identity::name_key;
use super::reader::Reader;
use super::schema;
use crate::error::{Fault, quoted};
use crate::tree::Handle;

/// Maximum length of a key in the configuration, in bytes.
pub const MAX_KEY_LEN: usize = 128;
/// Minimum token timeout in milliseconds (three ticks of a kernel clock with 100 Hz).
pub const MIN_TOKEN_TIMEOUT: u32 = 30;
/// Maximum of all timeouts in milliseconds: one day.
pub const MAX_TIMEOUT: u32 = 86_400_000;
/// Maximum pause grace of a `cluster.conf` in seconds.
pub const MAX_PAUSE_GRACE: u32 = 300;

/// Settings of the totem ring.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ring {
    /// How packets to all nodes are sent.
    pub transport: Transport,
    /// UDP port of data. Tokens use the port below.
    pub port: u16,
    /// Timeouts and intervals.
    pub timers: Timers,
    /// Limits for flow control and packet size.
    pub limits: Limits,
    /// Encryption key of all packets.
    pub key: Key,
    /// File with the next key. A key is changed in two versions, so that the nodes can always
    /// decrypt each other's packets. The first version sets `next_keyfile`, and all nodes accept
    /// the new key. The second version sets the same file as `keyfile`, and all nodes encrypt with
    /// it.
    pub next_key: Option<String>,
    /// Priorities of the links, by number. Only a `corosync.conf` sets them
    /// (`knet_link_priority`).
    pub link_priorities: Vec<u8>,
}

/// How packets to all nodes are sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transport {
    /// One multicast packet (`udp`).
    Multicast {
        /// The configured address; `None` to derive it from the cluster id.
        group: Option<IpAddr>,
        /// Time to live: 1 stays within the subnet, larger values pass routers.
        ttl: u8,
    },
    /// One packet to the broadcast address (`udpb`).
    Broadcast,
    /// One packet to each node (`udpu`).
    Unicast,
}

/// Timeouts and intervals of the totem protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Timers {
    /// Token timeout: time without a token after which a node is declared lost.
    pub token: Duration,
    /// Time that a node without a response stays a member, because it may only be paused
    /// (`pause_grace`). Zero if it is not longer than `token`.
    pub grace: Duration,
    /// Whether the token passes a silent member, so that the others continue (`bypass`). Never
    /// with leases or watchdogs.
    pub bypass: bool,
    /// Interval of join messages while a membership forms.
    pub join: Duration,
    /// Maximum time to agree on a new membership.
    pub consensus: Duration,
    /// Interval of the merge-detect messages to other rings.
    pub merge: Duration,
    /// Time until the token is sent again, if configured.
    pub token_retransmit: Option<Duration>,
    /// Time that an idle ring holds the token, if configured.
    pub hold: Option<Duration>,
}

/// Limits for flow control and packet size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Maximum number of messages from all nodes per token rotation, if configured.
    pub window_size: Option<u32>,
    /// Maximum number of messages from one node per token rotation, if configured.
    pub max_messages: Option<u32>,
    /// Token rotations without a new message after which the network counts as faulty.
    pub fail_recv_const: u32,
    /// MTU of the network in bytes, including all headers.
    pub netmtu: u32,
}

/// Encryption key of all packets.
#[derive(Clone, PartialEq, Eq)]
pub enum Key {
    /// Derived from the name of the cluster. It only lets the nodes meet, and agree on a secret
    /// one.
    Name(Vec<u8>),
    /// Configured as text, at most [`MAX_KEY_LEN`] bytes.
    Configured(Vec<u8>),
    /// Path of a key file.
    File(String),
}

/// Shows the type or the path of a key, but not its content.
impl core::fmt::Debug for Key {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Name(_) => f.write_str("Name(..)"),
            Self::Configured(_) => f.write_str("Configured(..)"),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}

/// Reads the settings of the ring from `cman` and `totem`.
pub(super) fn read(
    reader: &mut Reader<'_>,
    cman: Option<Handle>,
    totem: Option<Handle>,
    node_count: usize,
    cluster_name: &str,
) -> Ring {
    let multicast = cman.and_then(|cman| reader.section(cman, "multicast"));
    warn_ignored(reader, totem);
    let key = key(reader, cman, totem, cluster_name);
    let default_port =
        reader.number_or_default(None, &schema::cman::PORT).and_then(|port| port.try_into().ok());
    let priorities = reader.text(cman, "link_priorities").unwrap_or_default();
    Ring {
        link_priorities: priorities.split(' ').filter_map(|it| it.parse().ok()).collect(),
        transport: transport(reader, cman, multicast),
        port: port(reader, cman)
            .or(port(reader, multicast))
            .or(default_port)
            .expect("the port has a default"),
        timers: timers(reader, cman, totem, node_count),
        limits: limits(reader, totem),
        next_key: next_key(reader, cman, &key),
        key,
    }
}

/// A port number of at least 2, since tokens use the port below.
pub(super) fn port(reader: &mut Reader<'_>, section: Option<Handle>) -> Option<u16> {
    reader.configured(section, &schema::cman::PORT).and_then(|port| port.try_into().ok())
}

/// A valid multicast address.
pub(super) fn multicast_address(
    reader: &mut Reader<'_>,
    section: Option<Handle>,
    key: &str,
) -> Option<IpAddr> {
    let text = reader.text(section, key)?;
    let address = text.parse().ok().filter(IpAddr::is_multicast);
    if address.is_none() {
        let expected = "a multicast address (224.0.0.0/4 or ff00::/8)";
        reader.error(section, Some(key), Fault::value(&text, expected));
    }
    address
}

fn transport(
    reader: &mut Reader<'_>,
    cman: Option<Handle>,
    multicast: Option<Handle>,
) -> Transport {
    let broadcast = reader.is_enabled(cman, &schema::cman::BROADCAST);
    let word = reader.text(cman, "transport").map(|word| word.to_ascii_lowercase());
    let group = multicast_address(reader, multicast, "addr");
    let ttl = reader.number(multicast, "ttl", 0..=255).and_then(|ttl| u8::try_from(ttl).ok());
    let ttl = ttl.unwrap_or(1);
    if broadcast && word.as_deref().is_some_and(|word| word != "udpb") {
        let what = format!(
            "Transport and broadcast option are mutually exclusive: transport {} with \
             broadcast \"yes\"",
            quoted(&word.unwrap_or_default())
        );
        let fault = Fault::new(what).expected("one of them, or transport=\"udpb\"");
        reader.error(cman, Some("transport"), fault);
        return Transport::Broadcast;
    }
    let chosen = match word.as_deref() {
        Some("udpb") => Transport::Broadcast,
        None if broadcast => Transport::Broadcast,
        None | Some("udp") => Transport::Multicast { group, ttl },
        Some("udpu") => Transport::Unicast,
        Some("rdma") => {
            let fault = Fault::new("\"rdma\" is not supported").expected("udp, udpb or udpu");
            reader.error(cman, Some("transport"), fault);
            Transport::Unicast
        }
        Some(other) => {
            let what = "Transport option value can be one of udp, udpb, udpu, rdma";
            let fault = Fault::new(format!("{what}: {}", quoted(other)));
            reader.error(cman, Some("transport"), fault.expected("udp, udpb or udpu"));
            Transport::Unicast
        }
    };
    if ttl != 1 && !matches!(chosen, Transport::Multicast { .. }) {
        let what = format!("Can only set ttl on multicast transport types: \"{ttl}\"");
        reader.error(multicast, Some("ttl"), Fault::new(what).expected("1"));
    }
    if group.is_some() && !matches!(chosen, Transport::Multicast { .. }) {
        let fault = Fault::new("the address has no effect: the transport is not multicast");
        reader.warning(multicast, Some("addr"), fault);
    }
    chosen
}

fn timers(
    reader: &mut Reader<'_>,
    cman: Option<Handle>,
    totem: Option<Handle>,
    node_count: usize,
) -> Timers {
    let any = 1..=MAX_TIMEOUT;
    let millis = Duration::from_millis;
    let token = reader.millis(totem, "token", MIN_TOKEN_TIMEOUT..=MAX_TIMEOUT);
    let token = token.unwrap_or(millis(10_000));
    let join = reader.millis(totem, "join", any.clone()).unwrap_or(millis(60));
    let consensus = reader.millis(totem, "consensus", any.clone());
    let timers = Timers {
        token,
        grace: grace(reader, cman, token),
        bypass: reader.is_enabled(cman, &schema::cman::BYPASS),
        join,
        consensus: consensus.unwrap_or_else(|| default_consensus(token, node_count)),
        merge: reader.millis(totem, "merge", any.clone()).unwrap_or(millis(200)),
        token_retransmit: reader.millis(totem, "token_retransmit", any.clone()),
        hold: reader.millis(totem, "hold", any),
    };
    if timers.consensus < join {
        let (consensus, join) = (timers.consensus.as_millis(), join.as_millis());
        let what = format!("\"{consensus}\" is less than the join interval, {join}");
        let fault = Fault::new(what).expected(format!("a number from {join}"));
        let key = if reader.text(totem, "consensus").is_some() { "consensus" } else { "join" };
        reader.error(totem, Some(key), fault);
    }
    for (key, time) in [("token_retransmit", timers.token_retransmit), ("hold", timers.hold)] {
        let Some(time) = time.filter(|time| 2 * *time > token) else { continue };
        let (time, token) = (time.as_millis(), token.as_millis());
        let what = format!("\"{time}\" is more than half of the token timeout, {token}");
        let fault = Fault::new(what).expected(format!("a number from 1 to {}", token / 2));
        reader.error(totem, Some(key), fault);
    }
    timers
}

/// The pause grace: seconds, or milliseconds as in `8030ms`.
fn grace(reader: &mut Reader<'_>, cman: Option<Handle>, token: Duration) -> Duration {
    let row = &schema::cman::PAUSE_GRACE;
    let written = reader.text(cman, row.name).unwrap_or_default();
    let millis = written.strip_suffix("ms").and_then(|number| number.parse().ok());
    let is_corosync = reader.tree().original().is_some();
    let max = if is_corosync { MAX_TIMEOUT } else { MAX_PAUSE_GRACE * 1000 };
    let millis = millis.filter(|millis| (1..=max).contains(millis));
    let grace = match millis {
        Some(millis) => Duration::from_millis(millis.into()),
        None => match reader.number_or_default(cman, row) {
            Some(seconds) => Duration::from_secs(seconds.into()),
            None => return Duration::ZERO,
        },
    };
    if grace > token {
        return grace;
    }
    let token = token.as_millis();
    let what = format!("\"{written}\" has no effect: the token timeout is {token} ms");
    reader.warning(cman, Some(row.name), Fault::new(what).expected("a longer time"));
    Duration::ZERO
}

/// The consensus timeout of CMAN since 3.0.17. With two nodes it is short, since there is no third
/// node to wait for.
#[must_use]
pub fn default_consensus(token: Duration, node_count: usize) -> Duration {
    let extra = Duration::from_millis(2000);
    if (1..=2).contains(&node_count) {
        let fifth = u64::try_from(token.as_millis() / 5).unwrap_or(u64::MAX);
        Duration::from_millis(fifth).clamp(Duration::from_millis(200), extra)
    } else {
        token + extra
    }
}

fn limits(reader: &mut Reader<'_>, totem: Option<Handle>) -> Limits {
    let limits = Limits {
        window_size: reader.number(totem, "window_size", 1..=4096),
        max_messages: reader.number(totem, "max_messages", 1..=4096),
        fail_recv_const: reader
            .number(totem, "fail_recv_const", 1..=i32::MAX.unsigned_abs())
            .unwrap_or(2500),
        // Every IPv4 network supports 576 bytes. Above 65,000, there is no room for headers.
        netmtu: reader.number(totem, "netmtu", 576..=65_000).unwrap_or(1500),
    };
    if let (Some(max), Some(window)) = (limits.max_messages, limits.window_size)
        && max > window
    {
        let what = format!("\"{max}\" is more than window_size, {window}");
        let fault = Fault::new(what).expected(format!("a number from 1 to {window}"));
        reader.error(totem, Some("max_messages"), fault);
    }
    limits
}

fn key(
    reader: &mut Reader<'_>,
    cman: Option<Handle>,
    totem: Option<Handle>,
    cluster_name: &str,
) -> Key {
    let file = reader.non_empty(cman, "keyfile");
    if let Some(file) = file.or_else(|| reader.non_empty(totem, "keyfile")) {
        return Key::File(file);
    }
    let Some(key) = reader.non_empty(totem, "key") else {
        return Key::Name(name_key(cluster_name));
    };
    if key.len() > MAX_KEY_LEN {
        let what = format!("the key has {} bytes", key.len());
        let fault = Fault::new(what).expected(format!("1 to {MAX_KEY_LEN} bytes"));
        reader.error(totem, Some("key"), fault);
    }
    Key::Configured(key.into_bytes())
}

/// The file of the next key, which must differ from the current one.
fn next_key(reader: &mut Reader<'_>, cman: Option<Handle>, key: &Key) -> Option<String> {
    let file = reader.non_empty(cman, "next_keyfile")?;
    if *key == Key::File(file.clone()) {
        let fault = Fault::new(format!("{} is already the keyfile", quoted(&file)));
        reader.error(cman, Some("next_keyfile"), fault.expected("a different file"));
    }
    Some(file)
}

fn warn_ignored(reader: &mut Reader<'_>, totem: Option<Handle>) {
    let Some(object) = totem else { return };
    // CMAN passed all settings to Corosync, which has more of them.
    for key in schema::TOTEM.iter().filter(|key| key.is_ignored()).map(|key| key.name) {
        if let Some(value) = reader.text(totem, key) {
            let what = format!("{} has no effect: this setting is not supported", quoted(&value));
            reader.warning(totem, Some(key), Fault::new(what));
        }
    }
    if reader.text(totem, "secauth").is_some_and(|text| text == "off") {
        let fault = Fault::new("\"off\" has no effect: packets are always encrypted");
        reader.warning(totem, Some("secauth"), fault);
    }
    if let Some(transport) = reader.text(totem, "transport") {
        let what = format!(
            "Transport should not be specified within <totem .../>, \
             use <cman transport=\"...\" /> instead: {}",
            quoted(&transport)
        );
        reader.error(totem, Some("transport"), Fault::new(what));
    }
    let interfaces: Vec<Handle> = reader.tree().children_named(object, "interface").collect();
    for interface in interfaces {
        let fault =
            Fault::new("interface has no effect: addresses are derived from the node names");
        reader.warning(Some(interface), None, fault);
    }
}

#[cfg(test)]
mod tests;
