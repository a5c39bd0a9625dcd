//! Settings of the quorum disk (`<quorumd>`) for `qdiskd`, with the defaults of CMAN, and checks of
//! its timeouts and votes.
//!
//! Invalid settings are warnings and have their defaults, so that a stored configuration opens.

use core::time::Duration;

use super::Cluster;
use super::reader::Reader;
use crate::error::Fault;
use crate::hazard::Hazard;
use crate::tree::Handle;

/// Highest node id with a block on the disk.
pub const MAX_NODE_ID: u32 = 16;

/// Maximum length of a label, in bytes.
pub const MAX_LABEL: usize = 119;

/// Maximum length of the name of a quorum device, in bytes.
const MAX_NAME: usize = 255;

/// Maximum of all intervals and numbers of intervals.
const MAX: u32 = 86_400;

/// Settings of the quorum disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumDisk {
    /// Path of the device, if it is configured.
    pub device: Option<String>,
    /// Label of the device. It takes precedence over `device`.
    pub label: Option<String>,
    /// Name of the quorum device in the cluster.
    pub name: String,
    /// Time between two accesses.
    pub interval: Duration,
    /// Number of missed intervals after which a node has lost the disk.
    pub tko: u32,
    /// Intervals until a node takes part.
    pub tko_up: u32,
    /// Intervals with enough score before a node becomes a candidate.
    pub upgrade_wait: u32,
    /// Intervals that a candidate waits for objections.
    pub master_wait: u32,
    /// Votes of the disk.
    pub votes: u32,
    /// Score that a master needs.
    pub min_score: u32,
    /// Programs that determine the score. Without any, the score is 1.
    pub heuristics: Vec<Heuristic>,
    /// Conditions under which a node reboots itself. All are off by default.
    pub reboot: Reboot,
    /// The master removes members from the cluster that have lost the disk.
    pub allow_kill: bool,
    /// The node leaves the cluster if there is no disk at the start.
    pub stop_cman: bool,
    /// Real-time policy and priority; `None` for normal scheduling.
    pub realtime: Option<(Policy, u8)>,
    /// Failed accesses in a row after which the daemon ends.
    pub max_error_cycles: Option<u32>,
    /// Path of the status file.
    pub status_file: Option<String>,
}

/// A program that checks the state of a node, for example its connection to a router.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Heuristic {
    /// Command for `sh -c`.
    pub program: String,
    /// Score while the command succeeds.
    pub score: u32,
    /// Time between two runs.
    pub interval: Duration,
    /// Failures in a row after which the score is lost.
    pub tko: u32,
}

/// Conditions under which a node reboots itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Reboot {
    /// The score becomes too low (`reboot`).
    pub on_low_score: bool,
    /// One access takes too long (`paranoid`).
    pub on_slow_access: bool,
    /// The disk has not answered for too long (`io_timeout`).
    pub on_lost_disk: bool,
}

/// Real-time scheduling policies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Policy {
    /// Threads of the same priority take turns.
    RoundRobin,
    /// A thread runs until it waits.
    Fifo,
}

impl QuorumDisk {
    /// Time without an access after which a node has lost the disk.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.interval.saturating_mul(self.tko)
    }

    /// Longest time from the failure of a master until another node has its votes.
    #[must_use]
    pub fn takeover(&self) -> Duration {
        self.interval.saturating_mul(self.tko + self.upgrade_wait + self.master_wait)
    }
}

/// The configured numbers of intervals. The defaults of the others depend on the token timeout.
struct Counts {
    tko: Option<u32>,
    tko_up: Option<u32>,
    upgrade_wait: Option<u32>,
    master_wait: Option<u32>,
}

impl Counts {
    /// Returns `tko`, `tko_up`, `upgrade_wait` and `master_wait`.
    fn with_defaults(&self, interval: Duration, token: Duration) -> [u32; 4] {
        // Half of the token timeout is left for the election of a new master.
        let fitting = token.saturating_sub(interval).as_millis() / (2 * interval.as_millis());
        let tko = self.tko.unwrap_or(u32::try_from(fitting).unwrap_or(MAX).clamp(2, MAX));
        let tko_up = self.tko_up.unwrap_or((tko / 3).max(2));
        let master_wait = self.master_wait.unwrap_or(tko / 2).max(tko_up + 1);
        [tko, tko_up, self.upgrade_wait.unwrap_or(2), master_wait]
    }

    /// A token timeout above this one that exceeds the takeover, which can grow with it.
    fn sufficient_token(&self, interval: Duration, mut token: Duration) -> Duration {
        loop {
            let [tko, _, upgrade_wait, master_wait] = self.with_defaults(interval, token);
            let takeover = interval.saturating_mul(tko + upgrade_wait + master_wait);
            if takeover < token {
                return token;
            }
            token = takeover + Duration::from_secs(1);
        }
    }
}

/// Reads `quorumd`. The rest of the configuration determines the defaults.
pub(super) fn read(reader: &mut Reader<'_>, quorumd: Handle, cluster: &Cluster) -> QuorumDisk {
    let text = |key| reader.text(Some(quorumd), key).filter(|text| !text.is_empty());
    let (device, label) = (text("device"), text("label"));
    let (named, status_file) = (text("cman_label"), text("status_file"));
    let name = named.or_else(|| label.clone()).or_else(|| device.clone()).unwrap_or_default();
    let heuristics = heuristics(reader, quorumd);
    let interval = seconds(reader, quorumd, "interval").unwrap_or(Duration::from_secs(1));
    let number = |reader: &mut Reader<'_>, key, least| number(reader, quorumd, key, least);
    let counts = Counts {
        tko: number(reader, "tko", 2),
        tko_up: number(reader, "tko_up", 1),
        upgrade_wait: number(reader, "upgrade_wait", 1),
        master_wait: number(reader, "master_wait", 1),
    };
    let [tko, tko_up, upgrade_wait, master_wait] =
        counts.with_defaults(interval, cluster.ring.timers.token);
    let total = heuristics.iter().fold(0_u32, |sum, it| sum.saturating_add(it.score)).max(1);
    let votes = cluster.nodes.iter().map(|node| node.votes).filter(|votes| *votes > 0);
    let all_but_one = votes.clone().sum::<u32>() - votes.min().unwrap_or(0);
    let disk = QuorumDisk {
        device,
        label,
        name,
        interval,
        tko,
        tko_up,
        upgrade_wait,
        master_wait,
        votes: number(reader, "votes", 0).unwrap_or(all_but_one.max(1)),
        min_score: number(reader, "min_score", 0).filter(|it| *it > 0).unwrap_or(total / 2 + 1),
        heuristics,
        reboot: Reboot {
            on_low_score: is_enabled(reader, quorumd, "reboot"),
            on_slow_access: is_enabled(reader, quorumd, "paranoid"),
            on_lost_disk: is_enabled(reader, quorumd, "io_timeout"),
        },
        allow_kill: is_enabled(reader, quorumd, "allow_kill"),
        stop_cman: is_enabled(reader, quorumd, "stop_cman"),
        realtime: realtime(reader, quorumd),
        max_error_cycles: number(reader, "max_error_cycles", 0).filter(|it| *it > 0),
        status_file,
    };
    check_limits(reader, quorumd, &disk, cluster);
    check(reader, quorumd, &disk, total);
    check_votes(reader, quorumd, &disk, cluster);
    check_timeouts(reader, quorumd, &disk, &counts, cluster);
    disk
}

fn heuristics(reader: &mut Reader<'_>, quorumd: Handle) -> Vec<Heuristic> {
    let objects: Vec<Handle> = reader.tree().children_named(quorumd, "heuristic").collect();
    let mut found = Vec::new();
    for object in objects {
        let program = reader.text(Some(object), "program").unwrap_or_default();
        if program.is_empty() {
            let what = "a heuristic without a program has no effect";
            reader.warning(Some(object), None, Fault::new(what));
            continue;
        }
        found.push(Heuristic {
            program,
            score: number(reader, object, "score", 0).unwrap_or(1),
            interval: seconds(reader, object, "interval").unwrap_or(Duration::from_secs(2)),
            tko: number(reader, object, "tko", 1).unwrap_or(1),
        });
    }
    found
}

fn realtime(reader: &mut Reader<'_>, quorumd: Handle) -> Option<(Policy, u8)> {
    let policy = match reader.text(Some(quorumd), "scheduler").as_deref() {
        None | Some("" | "rr") => Policy::RoundRobin,
        Some("fifo") => Policy::Fifo,
        Some("other") => return None,
        Some(text) => {
            let fault = Fault::value(text, "rr, fifo or other");
            reader.warning(Some(quorumd), Some("scheduler"), fault);
            Policy::RoundRobin
        }
    };
    let priority = number(reader, quorumd, "priority", 1).unwrap_or(1).min(99);
    Some((policy, u8::try_from(priority).unwrap_or(99)))
}

fn number(reader: &mut Reader<'_>, object: Handle, key: &str, least: u32) -> Option<u32> {
    let text = reader.text(Some(object), key)?;
    let number = text.parse().ok().filter(|number| (least..=MAX).contains(number));
    if number.is_none() {
        let fault = Fault::value(&text, format!("a number from {least} to {MAX}"));
        reader.warning(Some(object), Some(key), fault);
    }
    number
}

/// A time in seconds with up to three decimals.
fn seconds(reader: &mut Reader<'_>, object: Handle, key: &str) -> Option<Duration> {
    let text = reader.text(Some(object), key)?;
    let span = parse_seconds(&text).filter(|span| !span.is_zero());
    if span.is_none() {
        let fault = Fault::value(&text, format!("a number of seconds from 0.001 to {MAX}"));
        reader.warning(Some(object), Some(key), fault);
    }
    span
}

fn parse_seconds(text: &str) -> Option<Duration> {
    let (whole, decimals) = text.split_once('.').unwrap_or((text, "0"));
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    if !is_number(whole) || !is_number(decimals) || decimals.len() > 3 {
        return None;
    }
    let whole: u32 = whole.parse().ok().filter(|whole| *whole <= MAX)?;
    let millis: u32 = format!("{decimals:0<3}").parse().ok()?;
    Some(Duration::from_secs(whole.into()) + Duration::from_millis(millis.into()))
}

fn is_enabled(reader: &mut Reader<'_>, object: Handle, key: &str) -> bool {
    let Some(text) = reader.text(Some(object), key).filter(|text| !text.is_empty()) else {
        return false;
    };
    crate::boolean::parse_bool(&text).unwrap_or_else(|| {
        reader.warning(Some(object), Some(key), Fault::value(&text, "yes or no"));
        false
    })
}

/// Limits above which the disk gives no vote. These are warnings, because with `CONFIG_VALIDATION`
/// a violation would keep a node from starting with a file that it has stored.
fn check_limits(reader: &mut Reader<'_>, quorumd: Handle, disk: &QuorumDisk, cluster: &Cluster) {
    let label = disk.label.as_deref().unwrap_or_default();
    for (key, text, max) in [("label", label, MAX_LABEL), ("cman_label", &disk.name, MAX_NAME)] {
        if text.len() > max {
            let fault = Fault::new(format!("the label has {} bytes", text.len()));
            reader.warning(Some(quorumd), Some(key), fault.expected(format!("up to {max} bytes")));
        }
    }
    for node in cluster.nodes.iter().filter(|node| node.id.get() > MAX_NODE_ID) {
        let what = format!("{} cannot use the quorum disk: its id is {}", node.name, node.id);
        let fault = Fault::new(what).expected(format!("ids from 1 to {MAX_NODE_ID}"));
        reader.warning(Some(quorumd), None, fault);
    }
}

fn check(reader: &mut Reader<'_>, quorumd: Handle, disk: &QuorumDisk, total: u32) {
    let mut warn = |key, fault| reader.warning(Some(quorumd), key, fault);
    if disk.device.is_none() && disk.label.is_none() {
        let fault = Fault::new("the quorum disk has neither a label nor a device");
        warn(None, fault.expected("label=\"…\", as in mkqdisk -L"));
    }
    if disk.min_score > total {
        let what = format!("no node can reach the score \"{}\"", disk.min_score);
        warn(Some("min_score"), Fault::new(what).expected(format!("up to {total}")));
    }
    if reader.text(Some(quorumd), "master_wins").as_deref().and_then(crate::boolean::parse_bool)
        == Some(false)
    {
        let what = "master_wins=\"0\" has no effect: the disk always votes for the nodes of the \
                    master";
        reader.warning(Some(quorumd), Some("master_wins"), Fault::new(what));
    }
}

fn check_votes(reader: &mut Reader<'_>, quorumd: Handle, disk: &QuorumDisk, cluster: &Cluster) {
    let Cluster { voting, nodes, .. } = cluster;
    if voting.device_votes.is_some() {
        let what = "a cluster has one quorum device: remove either quorumd or the device in quorum";
        reader.hazard(Hazard::TwoQuorumDevices, Some(quorumd), None, Fault::new(what));
    }
    let mut warn = |what: String, expected: String| {
        reader.warning(Some(quorumd), None, Fault::new(what).expected(expected));
    };
    if voting.two_node {
        let what = "the quorum disk has no effect with two_node: each node is quorate without it";
        warn(what.to_owned(), "no two_node, and expected_votes=\"3\"".to_owned());
        return;
    }
    let sum = nodes.iter().fold(0_u32, |sum, node| sum.saturating_add(node.votes));
    let all = sum.saturating_add(disk.votes);
    let needed = voting.expected_votes / 2 + 1;
    if needed > all {
        let what =
            format!("the nodes and the quorum disk have {all} votes, but {needed} are needed");
        warn(what, format!("expected_votes=\"{all}\" in cman"));
    }
}

fn check_timeouts(
    reader: &mut Reader<'_>,
    quorumd: Handle,
    disk: &QuorumDisk,
    counts: &Counts,
    cluster: &Cluster,
) {
    let (takeover, token) = (disk.takeover(), cluster.ring.timers.token);
    if takeover >= token {
        let what = format!(
            "a new master takes over the votes within {} ms, but the token timeout is {} ms: the \
             cluster may lose its quorum when the master fails",
            takeover.as_millis(),
            token.as_millis()
        );
        let least = counts.sufficient_token(disk.interval, token).as_millis();
        let expected = format!("a lower tko or interval, or <totem token=\"{least}\"/>");
        reader.warning(Some(quorumd), Some("tko"), Fault::new(what).expected(expected));
    }
    let poll = cluster.voting.device_timeout.filter(|poll| *poll < disk.timeout());
    if let Some(poll) = poll {
        let what = format!(
            "the votes expire after {} ms (quorum_dev_poll), before a node has lost the disk",
            poll.as_millis()
        );
        let expected = format!("at least {}", disk.timeout().as_millis());
        reader.warning(Some(quorumd), None, Fault::new(what).expected(expected));
    }
}

#[cfg(test)]
mod tests;
