//! A history: the file that a cluster starts with, and a sequence of steps. Plans are written by
//! hand or drawn from a seed. Hosts are counted from 0.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use fastrand::Rng;

use super::inputs::{CRYPTO, draw_input, draw_write};
use super::site::{address, ipv4_name};

/// Window of `last_man_standing`, milliseconds.
pub(super) const LAST_MAN_WINDOW: u64 = 700;

/// The `corosync.conf` and the key of a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Conf {
    pub name: &'static str,
    /// Votes of each node.
    pub votes: Vec<u32>,
    /// Number and network of each link.
    pub links: Vec<(u8, u8)>,
    /// Token timeout, milliseconds.
    pub token: u32,
    /// Each byte of the key file; `None` turns encryption off.
    pub key: Option<u8>,
    /// `config_version`; 0 leaves it out.
    pub version: u32,
    /// Lines of the section `quorum`.
    pub options: &'static str,
    /// Algorithm of a witness on the last host.
    pub witness: Option<&'static str>,
    /// Each host has its own `bindnetaddr`.
    pub is_per_host: bool,
    /// The hosts mount `/etc/corosync` read-only.
    pub is_read_only: bool,
    /// Further sections.
    pub sections: &'static str,
    /// The user that a file in `uidgid.d` admits.
    pub user: Option<u32>,
    /// The id of a user and a group that another such file admits by name.
    pub account: Option<u32>,
    /// Lines of `totem` that select the cipher, if there is a key.
    pub crypto: &'static str,
    /// Lines of the section `interface` of each link.
    pub link_options: &'static str,
    /// Timeout of the quorum device, milliseconds.
    pub device_timeout: u32,
    /// The links have host names in place of addresses.
    pub has_names: bool,
}

/// A change of the file or of the key on all hosts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    Token(u32),
    Links(Vec<(u8, u8)>),
    Key(u8),
    Name(&'static str),
    /// Votes of a host.
    Votes(usize, u32),
    AddNode,
    /// Removes the last node.
    RemoveNode,
    Sections(&'static str),
    User(Option<u32>),
    Account(u32),
    Crypto(&'static str),
    LinkOptions(&'static str),
    /// Lines of the section `quorum`.
    Options(&'static str),
    DeviceTimeout(u32),
    /// Another token timeout, with a lower `config_version` if there is one.
    Restore(u32),
}

/// One event. The engines are compared after each of them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    Start(usize),
    Stop(usize),
    Kill(usize),
    Pause(usize),
    Resume(usize),
    /// Separates these hosts from the others; an empty list ends the partition.
    Partition(Vec<usize>),
    /// Writes the files, and runs `corosync-cfgtool -R` on a host.
    Reload(usize, Change),
    /// Writes the file and restarts the engine, on one running host after the other.
    Restart(Change),
    /// Sets the expected votes on a host.
    Expected(usize, u32),
    /// Sets the votes of a host on that host.
    Votes(usize, u32),
    /// Starts or kills the witness.
    Witness(bool),
    /// Runs `corosync-cmapctl -s` with these arguments on all hosts.
    Set(&'static str),
    /// Lets the host names of the links resolve to other addresses, and reloads on a host.
    MoveNames(usize),
    /// A host stops, misses the reload with this token timeout, and returns with its older file.
    ReturnOlder(usize, u32),
    /// A host reloads this token timeout while all others are down, and stops. They start with
    /// their older files, and it returns last.
    ReturnNewer(usize, u32),
    /// Removes the last node, which runs. `pcs` and `crm` stop it before the reload, and `pvecm`
    /// kills it afterwards.
    Remove {
        stops_first: bool,
    },
    /// Adds a node. `pcs` and `crm` reload before it starts, and `pvecm` may do so afterwards.
    Add {
        starts_first: bool,
    },
}

/// A cluster and its history. These hosts start first.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Plan {
    pub conf: Conf,
    pub started: Vec<usize>,
    pub steps: Vec<Step>,
}

/// The state that the steps so far have led to.
#[derive(Clone, Debug)]
pub(super) struct Situation {
    pub(super) conf: Conf,
    /// Hosts whose engine runs, including paused ones.
    pub(super) running: BTreeSet<usize>,
    pub(super) paused: BTreeSet<usize>,
    pub(super) apart: Vec<usize>,
    pub(super) has_witness: bool,
    /// Votes may differ from those of the file: by a command, by `last_man_standing`, after a
    /// restart with other votes, or because more votes are present than the file expects.
    pub(super) has_runtime_votes: bool,
    /// The same before the last step.
    pub(super) had_runtime_votes: bool,
}

impl Conf {
    /// A cluster with one vote per node, one link and a key.
    #[must_use]
    pub fn new(nodes: usize, options: &'static str) -> Self {
        Self {
            name: "demo",
            votes: vec![1; nodes],
            links: vec![(0, 0)],
            token: 1000,
            key: Some(1),
            version: 0,
            options,
            witness: None,
            is_per_host: false,
            is_read_only: false,
            sections: "",
            user: None,
            account: None,
            crypto: CRYPTO[0],
            link_options: "",
            device_timeout: 2000,
            has_names: false,
        }
    }

    /// The file of a host. `witness` is the host that runs `corosync-qnetd`.
    pub(super) fn text(&self, host: usize, witness: usize) -> String {
        let Self { name, token, version, options, sections, .. } = self;
        let mut totem = format!("cluster_name: {name}\ntoken: {token}\ntoken_coefficient: 0\n");
        let mut quorum = format!("provider: corosync_votequorum\n{options}\n");
        let mut nodes = String::new();
        // Writing to a string cannot fail.
        if self.key.is_some() {
            let _ = writeln!(totem, "{}", self.crypto);
        }
        for (link, _) in self.links.iter().filter(|_| !self.link_options.is_empty()) {
            let _ = writeln!(totem, "interface {{\nlinknumber: {link}\n{}\n}}", self.link_options);
        }
        if *version > 0 {
            let _ = writeln!(totem, "config_version: {version}");
        }
        if self.is_per_host {
            let _ = writeln!(totem, "interface {{\nbindnetaddr: {}\n}}", address(host, 0));
        }
        if options.contains("last_man_standing") {
            let _ = writeln!(quorum, "last_man_standing_window: {LAST_MAN_WINDOW}");
        }
        if let Some(algorithm) = self.witness {
            let (host, votes) =
                (address(witness, 2), if algorithm == "lms" { "" } else { "votes: 1" });
            let net = format!("net {{\ntls: off\nhost: {host}\nalgorithm: {algorithm}\n}}");
            let times = format!("timeout: {}\nsync_timeout: 6000", self.device_timeout);
            let _ = writeln!(quorum, "device {{\nmodel: net\n{votes}\n{times}\n{net}\n}}");
        }
        let locate = if self.has_names { ipv4_name } else { address };
        for (host, votes) in self.votes.iter().enumerate() {
            let id = host + 1;
            let _ = writeln!(nodes, "node {{\nname: node{id}\nnodeid: {id}\nquorum_votes: {votes}");
            for (link, network) in &self.links {
                let _ = writeln!(nodes, "ring{link}_addr: {}", locate(host, *network));
            }
            nodes += "}\n";
        }
        format!(
            "totem {{\nversion: 2\n{totem}}}\nquorum {{\n{quorum}}}\nnodelist {{\n{nodes}}}\n\
             {sections}"
        )
    }

    fn change(&mut self, change: &Change) {
        match change {
            Change::Token(token) => self.token = *token,
            Change::Links(links) => self.links.clone_from(links),
            // A new key leaves the text as it is, unless it turns encryption on.
            Change::Key(key) if self.key.replace(*key).is_some() => return,
            Change::Key(_) => {}
            Change::Name(name) => self.name = name,
            Change::Votes(host, votes) => self.votes[*host] = *votes,
            Change::AddNode => self.votes.push(1),
            Change::RemoveNode => drop(self.votes.pop()),
            Change::Sections(sections) => self.sections = sections,
            Change::User(user) => return self.user = *user,
            Change::Account(id) => return self.account = Some(*id),
            Change::Crypto(lines) => self.crypto = lines,
            Change::LinkOptions(lines) => self.link_options = lines,
            Change::Options(lines) => self.options = lines,
            Change::DeviceTimeout(timeout) => self.device_timeout = *timeout,
            Change::Restore(token) => {
                self.token = *token;
                return self.version -= u32::from(self.version > 1);
            }
        }
        self.version += u32::from(self.version > 0);
    }
}

impl Situation {
    pub(super) fn new(plan: &Plan) -> Self {
        let is_set = |option| plan.conf.options.contains(option);
        Self {
            conf: plan.conf.clone(),
            running: plan.started.iter().copied().collect(),
            paused: BTreeSet::new(),
            apart: Vec::new(),
            has_witness: plan.conf.witness.is_some(),
            has_runtime_votes: is_set("last_man_standing") || is_set("expected_votes"),
            had_runtime_votes: false,
        }
    }

    pub(super) fn apply(&mut self, step: &Step) {
        self.had_runtime_votes = self.has_runtime_votes;
        self.has_runtime_votes |=
            matches!(step, Step::Restart(Change::Votes(..) | Change::AddNode));
        match step {
            Step::Start(host) => drop(self.running.insert(*host)),
            Step::Stop(host) | Step::Kill(host) => drop(self.running.remove(host)),
            Step::Pause(host) => drop(self.paused.insert(*host)),
            Step::Resume(host) => drop(self.paused.remove(host)),
            Step::Partition(apart) => self.apart.clone_from(apart),
            Step::Reload(_, change) | Step::Restart(change) => self.conf.change(change),
            Step::Expected(..) | Step::Votes(..) => self.has_runtime_votes = true,
            Step::Witness(is_up) => self.has_witness = *is_up,
            Step::Set(words) => self.has_runtime_votes |= words.starts_with("quorum.expected"),
            Step::MoveNames(_) => {}
            Step::ReturnOlder(_, token) | Step::ReturnNewer(_, token) => {
                self.conf.change(&Change::Token(*token));
            }
            Step::Remove { .. } => {
                self.conf.change(&Change::RemoveNode);
                self.running.remove(&self.conf.votes.len());
            }
            Step::Add { .. } => {
                self.running.insert(self.conf.votes.len());
                self.conf.change(&Change::AddNode);
            }
        }
    }

    /// Hosts that answer.
    pub(super) fn active(&self) -> Vec<usize> {
        self.running.difference(&self.paused).copied().collect()
    }

    /// The node ids that a host must show as members.
    pub(super) fn members(&self, host: usize) -> String {
        let is_beside = |other: &usize| self.apart.contains(other) == self.apart.contains(&host);
        let ids = self.active().into_iter().filter(is_beside).map(|it| (it + 1).to_string());
        ids.collect::<Vec<_>>().join(" ")
    }
}

/// Quorum options for any number of nodes.
const OPTIONS: [&str; 10] = [
    "",
    "",
    "wait_for_all: 1",
    "auto_tie_breaker: 1",
    "auto_tie_breaker: 1\nwait_for_all: 1",
    "auto_tie_breaker: 1\nauto_tie_breaker_node: highest",
    "auto_tie_breaker: 1\nauto_tie_breaker_node: 2 1",
    "last_man_standing: 1\nwait_for_all: 0",
    "last_man_standing: 1\nwait_for_all: 1",
    "last_man_standing: 1\nwait_for_all: 1\nauto_tie_breaker: 1",
];

const TWO_NODE: [&str; 4] = [
    "two_node: 1",
    "two_node: 1\nwait_for_all: 0",
    "two_node: 1\nexpected_votes: 1",
    "two_node: 1\nlast_man_standing: 1",
];

impl Plan {
    /// A plan in which all nodes start first.
    #[must_use]
    pub fn new(conf: Conf, steps: Vec<Step>) -> Self {
        Self { started: (0..conf.votes.len()).collect(), conf, steps }
    }

    /// The plan for a seed, with this many steps.
    #[must_use]
    pub fn draw(seed: u64, steps: usize) -> Self {
        let mut rng = Rng::with_seed(seed);
        let nodes = rng.choice([2, 2, 3, 3, 3, 4, 4, 5]).unwrap_or(3);
        let is_two_node = rng.usize(..10) < [6, 1, 0, 0][nodes - 2];
        let options = rng.choice(if is_two_node { &TWO_NODE[..] } else { &OPTIONS });
        let mut conf = Conf::new(nodes, options.unwrap_or(&""));
        if rng.u8(..5) == 0 {
            (conf.options, conf.witness) = ("", rng.choice(["lms", "ffsplit"]));
        }
        conf.key = conf.key.filter(|_| rng.u8(..5) > 0);
        conf.has_names = seed.is_multiple_of(4);
        conf.version = 5 * rng.u32(..2);
        conf.links = rng.choice([vec![(0, 0)], vec![(0, 0), (1, 1)]]).unwrap_or_default();
        let mut plan = Self::new(conf, Vec::new());
        if rng.u8(..4) == 0 {
            plan.started.remove(rng.usize(..nodes));
        }
        let mut situation = Situation::new(&plan);
        while plan.steps.len() < steps {
            if let Some(step) = draw_step(&mut rng, &situation) {
                situation.apply(&step);
                plan.steps.push(step);
            }
        }
        plan
    }

    /// Number of hosts, including added nodes and the witness.
    pub(super) fn hosts(&self) -> usize {
        let mut situation = Situation::new(self);
        let nodes = self.steps.iter().map(|step| {
            situation.apply(step);
            situation.conf.votes.len()
        });
        nodes.fold(self.conf.votes.len(), usize::max) + usize::from(self.conf.witness.is_some())
    }
}

/// A random step; `None` if it is impossible in this situation.
fn draw_step(rng: &mut Rng, now: &Situation) -> Option<Step> {
    let nodes = now.conf.votes.len();
    let active = now.active();
    let host = rng.choice(&active).copied();
    let spare = host.filter(|_| active.len() > 1);
    // The files of the nodes must not differ, since that is an intended difference.
    let is_whole = now.apart.is_empty() && now.paused.is_empty();
    let is_plain = now.conf.witness.is_none();
    // If a quorum device connects during a partition, `corosync-qnetd` decides by the order of
    // the connections, with either engine.
    let may_connect = is_plain || now.apart.is_empty();
    match rng.u8(..30) {
        0..=3 => rng
            .choice((0..nodes).filter(|it| !now.running.contains(it)).collect::<Vec<_>>())
            .map(Step::Start),
        4 | 5 => spare.map(Step::Stop),
        6 | 7 => spare.map(Step::Kill),
        8 => spare.map(Step::Pause),
        9 | 10 if may_connect => now.paused.first().copied().map(Step::Resume),
        11..=13 if now.apart.is_empty() => {
            let apart: Vec<usize> = (0..nodes).filter(|_| rng.bool()).collect();
            (1..nodes).contains(&apart.len()).then_some(Step::Partition(apart))
        }
        11..=13 => Some(Step::Partition(Vec::new())),
        14 | 15 if is_whole => Some(Step::Reload(host?, draw_change(rng, now, true)?)),
        16 if is_whole => Some(Step::Restart(draw_change(rng, now, false)?)),
        17 if is_plain => Some(Step::Expected(host?, rng.u32(1..=6))),
        18 if is_plain && !now.conf.options.contains("last_man") => {
            Some(Step::Votes(host?, rng.u32(..=3)))
        }
        17..=19 if !is_plain && (now.has_witness || may_connect) => {
            Some(Step::Witness(!now.has_witness))
        }
        20..=22 if is_whole => Some(Step::Reload(host?, draw_input(rng, now)?)),
        23.. if is_whole && is_plain && active.len() == nodes => draw_life(rng, now, host?),
        _ => None,
    }
}

/// A step of an administrator, while all nodes run.
fn draw_life(rng: &mut Rng, now: &Situation, host: usize) -> Option<Step> {
    let (nodes, token) = (now.conf.votes.len(), rng.u32(10..=15) * 100);
    let counts_plainly = now.conf.options.is_empty() && now.conf.votes.iter().all(|it| *it == 1);
    match rng.u8(..7) {
        0 => Some(Step::ReturnOlder(host, token)),
        1 => Some(Step::ReturnNewer(host, token)),
        2 if counts_plainly && nodes > 2 => Some(Step::Remove { stops_first: rng.bool() }),
        3 if counts_plainly && nodes < 5 => Some(Step::Add { starts_first: rng.bool() }),
        4.. => draw_write(rng, now, host),
        _ => None,
    }
}

fn draw_change(rng: &mut Rng, now: &Situation, is_reload: bool) -> Option<Change> {
    let Conf { votes, links, options, witness, key, .. } = &now.conf;
    let counts_plainly = witness.is_none() && matches!(*options, "" | "wait_for_all: 1");
    match rng.u8(..8) {
        0 | 1 => Some(Change::Token(rng.u32(10..=15) * 100)),
        2 | 3 if links.len() == 1 => Some(Change::Links(vec![(0, 0), (1, 1)])),
        2 | 3 => Some(Change::Links(vec![*rng.choice(links)?])),
        4 | 5 if is_reload => Some(Change::Key(rng.u8(2..))),
        4 if key.is_some() && witness.is_none() => Some(Change::Name("renamed")),
        6 if counts_plainly => Some(Change::Votes(rng.usize(..votes.len()), rng.u32(1..=3))),
        7 if counts_plainly && votes.len() < 5 => Some(Change::AddNode),
        _ => None,
    }
}
