//! State of a node that runs Corosync, in the types of `client`. Status commands and the
//! monitor use it on hosts that do not run `clusterd` yet.
//!
//! | source | data |
//! |---|---|
//! | `corosync-cmapctl` | nodes, addresses, members |
//! | `corosync-cmapctl -m stats` | links (only with the transport knet), counters of the ring |
//! | `corosync-quorumtool -s` | votes and quorum |
//!
//! Corosync reports only the links of this node, and neither their loss rate nor when a node has
//! joined. These values are left out: times are 0 or `None`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::picture::Picture;
use client::{Link, Node, NodeLinks, NodeState, PeerPath, Status, Verdict};

/// Timeout for each tool, in seconds.
const TOOL_TIMEOUT: &str = "5";

/// Exit status of `corosync-quorumtool` without quorum.
const NOT_QUORATE: i32 = 2;

/// Maximum number of links of a node.
const MAX_LINKS: u32 = 8;

/// Why the state of Corosync is unknown.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    #[error("{program}: {source}")]
    NotStarted { program: &'static str, source: std::io::Error },
    #[error("{program}: {output}")]
    Failed { program: &'static str, output: String },
    #[error("Corosync has no node list")]
    NoNodeList,
}

/// Output of Corosync's tools.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ToolOutput {
    /// `corosync-cmapctl`.
    pub map: String,
    /// `corosync-cmapctl -m stats`.
    pub stats: String,
    /// `corosync-quorumtool -s`.
    pub quorum: String,
    /// `corosync -v`.
    pub version: String,
}

/// A node that runs Corosync, and its cluster as it sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CorosyncState {
    /// Status of the node, and the node table.
    pub picture: Picture,
    /// Links of this node.
    pub links: NodeLinks,
}

impl CorosyncState {
    /// Queries Corosync on this host.
    ///
    /// # Errors
    /// Corosync does not run, is not installed, or refuses this user.
    pub fn take() -> Result<Self, QueryError> {
        let output = ToolOutput {
            map: run("corosync-cmapctl", &[])?,
            stats: run("corosync-cmapctl", &["-m", "stats"])?,
            quorum: run("corosync-quorumtool", &["-s"])?,
            version: run("corosync", &["-v"])?,
        };
        Self::parse(&output).ok_or(QueryError::NoNodeList)
    }

    /// Converts the output of the tools. `None` if it has no node list with this node.
    #[must_use]
    pub fn parse(output: &ToolOutput) -> Option<Self> {
        let (map, stats) = (Keys::parse(&output.map), Keys::parse(&output.stats));
        let count = VoteCount::parse(&output.quorum);
        let me = map.number("runtime.votequorum.this_node_id").or_else(|| {
            let position = map.text("nodelist.local_node_pos")?;
            map.number(&format!("nodelist.node.{position}.nodeid"))
        })?;
        let nodes = nodes(&map, &count);
        let own = nodes.iter().find(|node| node.id == me)?.clone();
        let links = links(&map, &stats, &nodes, &own);
        let path = |node: &Node| {
            let mut own = links.iter().filter(|link| link.way.node == node.id);
            let first = own.next()?;
            Some(own.fold(first.way, |path, link| if path.answers { path } else { link.way }))
        };
        let paths = nodes.iter().filter_map(path).collect();
        let members: Vec<u32> = present(&nodes).map(|node| node.id).collect();
        let release = output.version.split('\'').nth(1).unwrap_or_default();
        let release = format!("{}{release}", Status::COROSYNC).trim_end().to_owned();
        let status = Status {
            cluster: map.text("totem.cluster_name").unwrap_or_default().to_owned(),
            cluster_id: 0,
            config_version: map.number("totem.config_version").unwrap_or_default(),
            me: own,
            generation: count.ring,
            members: u32::try_from(members.len()).unwrap_or(u32::MAX),
            ring_members: members,
            phase: "operational".to_owned(),
            synchronized: true,
            quorum: count.verdict,
            two_node: map.text("runtime.votequorum.two_node") == Some("1"),
            shutdown: false,
            disallowed: false,
            disallowed_nodes: Vec::new(),
            has_state: false,
            ports: Vec::new(),
            copy: None,
            subsystems: stats.number("stats.ipcs.global.active").unwrap_or_default(),
            multicast_addresses: Vec::new(),
            counters: counters(&stats),
            origins: Vec::new(),
            waits: waits(&map),
            ways: paths,
            links: links.clone(),
            meanings: BTreeMap::new(),
            key: client::proto::KeyStatus::default(),
            releases: BTreeMap::from([(me, release.clone())]),
        };
        let links = NodeLinks { node: me, release: Some(release), able: true, links: Some(links) };
        Some(Self { picture: Picture { status, nodes }, links })
    }
}

/// Runs a tool and returns its stdout.
fn run(program: &'static str, words: &[&str]) -> Result<String, QueryError> {
    let mut command = Command::new("timeout");
    command.arg(TOOL_TIMEOUT).arg(program).args(words).stdin(Stdio::null());
    let ran = command.output().map_err(|source| QueryError::NotStarted { program, source })?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match ran.status.code() {
        Some(0 | NOT_QUORATE) => Ok(text(&ran.stdout)),
        _ => Err(QueryError::Failed { program, output: text(&ran.stderr).trim().to_owned() }),
    }
}

/// Keys of a map, in lines such as `nodelist.node.0.nodeid (u32) = 1`.
struct Keys<'t>(BTreeMap<&'t str, &'t str>);

impl<'t> Keys<'t> {
    fn parse(text: &'t str) -> Self {
        let key = |line: &'t str| {
            let (key, rest) = line.split_once(" (")?;
            Some((key, rest.split_once(") = ")?.1.trim()))
        };
        Self(text.lines().filter_map(key).collect())
    }

    fn text(&self, key: &str) -> Option<&'t str> {
        self.0.get(key).copied()
    }

    fn number<N: std::str::FromStr>(&self, key: &str) -> Option<N> {
        self.text(key)?.parse().ok()
    }
}

/// The output of `corosync-quorumtool -s`.
struct VoteCount {
    verdict: Verdict,
    /// Sequence number of the ring.
    ring: u64,
    /// Votes of the members.
    votes: BTreeMap<u32, u32>,
}

impl VoteCount {
    fn parse(text: &str) -> Self {
        let value = |name: &str| {
            let mut lines = text.lines();
            lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':').map(str::trim))
        };
        let number = |name: &str| {
            value(name).and_then(|text| text.split(' ').next()?.parse().ok()).unwrap_or_default()
        };
        let row = |line: &str| {
            let mut words = line.split_whitespace();
            Some((words.next()?.parse().ok()?, words.next()?.parse().ok()?))
        };
        let votes: BTreeMap<u32, u32> = text.lines().filter_map(row).collect();
        let ring = value("Ring ID").and_then(|id| id.rsplit(['.', '/']).next());
        let verdict = Verdict {
            quorate: value("Quorate") == Some("Yes"),
            present: number("Total votes"),
            needed: number("Quorum"),
            expected: number("Expected votes"),
            // The device has the row of node 0.
            device: votes.get(&0).copied().unwrap_or_default(),
            why: "counted by Corosync".to_owned(),
        };
        let ring = ring.and_then(|seq| u64::from_str_radix(seq, 16).ok()).unwrap_or_default();
        Self { verdict, ring, votes }
    }
}

/// The configured nodes, by ascending id.
fn nodes(map: &Keys<'_>, count: &VoteCount) -> Vec<Node> {
    let node = |position: usize| {
        let key = |name: &str| map.text(&format!("nodelist.node.{position}.{name}"));
        let id: u32 = key("nodeid")?.parse().ok()?;
        let link = |number: u32| key(&format!("ring{number}_addr"));
        let member = |name: &str| map.text(&format!("runtime.members.{id}.{name}"));
        let is_there = member("status") == Some("joined");
        let known = member("ip").unwrap_or_default().split("ip(").skip(1);
        let mut addresses: Vec<IpAddr> =
            known.filter_map(|rest| rest.split(')').next()?.parse().ok()).collect();
        if addresses.is_empty() {
            addresses = (0..MAX_LINKS).filter_map(|it| link(it)?.parse().ok()).collect();
        }
        let configured = || key("quorum_votes").and_then(|votes| votes.parse().ok()).unwrap_or(1);
        Some(Node {
            id,
            name: key("name").or_else(|| link(0))?.to_owned(),
            state: if is_there { NodeState::Member } else { NodeState::Dead },
            // Increases with each return, like the number of the ring.
            incarnation: member("join_count").and_then(|count| count.parse().ok()).unwrap_or(0),
            joined: None,
            votes: count.votes.get(&id).copied().unwrap_or_else(configured),
            expected: count.verdict.expected,
            addresses,
            departure: None,
        })
    };
    let is_there = |position: &usize| {
        map.text(&format!("nodelist.node.{position}.ring0_addr")).is_some()
            || map.text(&format!("nodelist.node.{position}.nodeid")).is_some()
    };
    let mut nodes: Vec<Node> = (0..).take_while(is_there).filter_map(node).collect();
    nodes.sort_by_key(|node| node.id);
    nodes
}

fn present(nodes: &[Node]) -> impl Iterator<Item = &Node> {
    nodes.iter().filter(|node| node.state == NodeState::Member)
}

/// Links of this node. Knet sends a packet back on each of them, so a connected link works in both
/// directions.
fn links(map: &Keys<'_>, stats: &Keys<'_>, nodes: &[Node], own: &Node) -> Vec<Link> {
    let priority = |link: &Link| -> u32 {
        let key = format!("totem.interface.{}.knet_link_priority", link.number);
        map.number(&key).unwrap_or(1)
    };
    let is_passive = map.text("totem.link_mode").is_none_or(|mode| mode == "passive");
    let address =
        |node: &Node, number: u32| node.addresses.get(usize::try_from(number).ok()?).copied();
    let mut all = Vec::new();
    for node in nodes.iter().filter(|node| node.id != own.id) {
        let link = |number: u32| {
            let key = |name: &str| format!("stats.knet.node{}.link{number}.{name}", node.id);
            let count = |name: &str| stats.number::<u32>(&key(name));
            let up = count("connected")? == 1;
            let trip = count("latency_ave").filter(|micros| up && *micros > 0);
            let fits = count("mtu").filter(|_| up).unwrap_or_default();
            let path = PeerPath {
                node: node.id,
                answers: up,
                copies: false,
                unheard: false,
                fits,
                hears: up,
            };
            Some(Link {
                number,
                way: path,
                here: address(own, number),
                there: address(node, number),
                carries: up && !is_passive,
                lost: 0,
                trip: trip.map(|micros| Duration::from_micros(micros.into())),
                since: 0,
                // A link also counts as down before it is connected for the first time.
                outages: count("up_count").unwrap_or_default().saturating_sub(u32::from(up)),
                dead: false,
                via: None,
            })
        };
        let mut links: Vec<Link> = (0..MAX_LINKS).filter_map(link).collect();
        let works = links.iter().any(|link| link.way.answers);
        links.iter_mut().for_each(|link| link.dead = works && !link.way.answers);
        let highest = links.iter().filter(|link| link.way.answers).map(&priority).max();
        let used =
            links.iter_mut().find(|link| link.way.answers && Some(priority(link)) == highest);
        used.into_iter().for_each(|link| link.carries = true);
        all.extend(links);
    }
    all.sort_by_key(|link| (link.number, link.way.node));
    all
}

/// Counters of the ring, under the names of `clusterd`.
fn counters(stats: &Keys<'_>) -> Vec<(String, u64)> {
    const NANOS_PER_MILLI: u64 = 1_000_000;
    let names = [
        ("frames_resent", "mcast_retx", 1),
        ("messages_delivered", "mcast_rx", 1),
        ("rotation_nanos", "mtt_rx_token", NANOS_PER_MILLI),
        ("tokens_lost", "operational_token_lost", 1),
    ];
    let counter = |(name, key, unit): (&str, &str, u64)| {
        let value: u64 = stats.number(&format!("stats.srp.{key}"))?;
        Some((name.to_owned(), value.saturating_mul(unit)))
    };
    names.into_iter().filter_map(counter).collect()
}

fn waits(map: &Keys<'_>) -> Vec<String> {
    let is_waiting = map.text("runtime.votequorum.wait_for_all_status") == Some("1");
    is_waiting.then(|| "all nodes to start (wait_for_all)".to_owned()).into_iter().collect()
}

#[cfg(test)]
mod tests;
