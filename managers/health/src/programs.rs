//! Members that do not run `fenced` or `rgmanager`, although the configuration has work for them.

use crate::picture::{Picture, is_there};
use client::Node;
use text::quote;

use crate::code::Code;
use crate::fencing::FencedNode;
use crate::problem::Found;

/// Time for a new member to start its programs, seconds. `fenced` of a two-node cluster may wait 45
/// seconds for the other node.
const START_TIME: i64 = 90;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Program {
    /// Required if the configuration has fence devices.
    Fenced,
    /// Required if the configuration has services.
    Rgmanager,
    /// The service that sends events to programs and web addresses. Required if the configuration
    /// has alerts.
    Alerts,
}

impl Program {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Fenced => "fenced",
            Self::Rgmanager => "rgmanager",
            Self::Alerts => "cluster-alerts",
        }
    }

    /// Package that contains the program.
    #[must_use]
    pub const fn package(self) -> &'static str {
        match self {
            Self::Fenced | Self::Rgmanager => self.name(),
            Self::Alerts => "cluster-monitor",
        }
    }

    /// Consequence for the node, as text that follows its name.
    #[must_use]
    pub const fn consequence(self) -> &'static str {
        match self {
            Self::Fenced => "cannot fence other nodes",
            Self::Rgmanager => "cannot run services",
            Self::Alerts => "sends no events",
        }
    }

    /// Command that installs the packages. `cman.target` starts the program from then on.
    #[must_use]
    pub const fn installation(self) -> &'static str {
        match self {
            Self::Fenced => "apt install ./fenced_*.deb fence-agents; systemctl start fenced",
            Self::Rgmanager => {
                "apt install ./fenced_*.deb ./rgmanager_*.deb resource-agents; systemctl start \
                 rgmanager"
            }
            Self::Alerts => {
                "apt install ./cluster-monitor_*.deb; systemctl enable --now cluster-alerts"
            }
        }
    }
}

/// A member without a required program.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MissingProgram {
    /// Name of the node.
    pub node: String,
    pub program: Program,
}

/// One flag for each program.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Programs {
    pub fenced: bool,
    pub rgmanager: bool,
}

/// The managers of the cluster, as far as this node knows.
#[derive(Clone, Copy, Debug, Default)]
pub struct ManagerView<'a> {
    /// The configuration has fence devices, or services.
    pub required: Programs,
    /// Programs that run on this node.
    pub here: Programs,
    /// Nodes of the fence domain; `None` if `fenced` does not act here.
    pub fencing: Option<&'a [FencedNode]>,
    /// Ids of the nodes that run `rgmanager`; `None` if it does not act here.
    pub rgmanagers: Option<&'a [u32]>,
}

impl ManagerView<'_> {
    /// The missing programs of all members that have had time to start them. `now` is the Unix
    /// time.
    #[must_use]
    pub fn missing(&self, picture: &Picture, now: i64) -> Vec<MissingProgram> {
        self.absent(picture, |node| !is_new(node, now))
    }

    /// The programs that other members have not started yet, and still have time for.
    #[must_use]
    pub fn starting(&self, picture: &Picture, now: i64) -> Vec<MissingProgram> {
        self.absent(picture, |node| is_new(node, now) && node.id != picture.status.me.id)
    }

    fn absent(&self, picture: &Picture, is_meant: impl Fn(&Node) -> bool) -> Vec<MissingProgram> {
        let Self { required, here, fencing, rgmanagers } = self;
        let mut missing = Vec::new();
        for node in picture.nodes.iter().filter(|node| is_there(node) && is_meant(node)) {
            let is_here = node.id == picture.status.me.id;
            let named = |it: &&FencedNode| it.name == node.name;
            let is_idle = |it: &FencedNode| !it.joined && it.lost.is_empty() && !it.outside;
            let unfenced = fencing.is_some_and(|all| all.iter().find(named).is_none_or(is_idle));
            let idle = rgmanagers.is_some_and(|ids| !ids.contains(&node.id));
            let absent = Programs {
                fenced: required.fenced && if is_here { !here.fenced } else { unfenced },
                rgmanager: required.rgmanager && if is_here { !here.rgmanager } else { idle },
            };
            let each = [(Program::Fenced, absent.fenced), (Program::Rgmanager, absent.rgmanager)];
            let each = each.into_iter().filter(|(_, absent)| *absent);
            missing.extend(
                each.map(|(program, _)| MissingProgram { node: node.name.clone(), program }),
            );
        }
        missing
    }
}

fn is_new(node: &Node, now: i64) -> bool {
    node.joined.is_none_or(|at| now - at < START_TIME)
}

pub(crate) fn starting(absent: &MissingProgram) -> (Code, Found) {
    let MissingProgram { node, program } = absent;
    let found = Found {
        name: node.clone(),
        predicate: format!("{} yet", program.consequence()),
        why: format!("it has just joined, and has not started {}", program.name()),
        ..Found::default()
    };
    (Code::ProgramStarting, found)
}

pub(crate) fn problem(missing: &MissingProgram) -> (Code, Found) {
    let MissingProgram { node, program } = missing;
    let found = Found {
        name: node.clone(),
        predicate: program.consequence().to_owned(),
        why: format!("{} does not run there", program.name()),
        remedy: format!("on {}: {}", quote(node), text::for_this_system(program.installation())),
        since: None,
    };
    (Code::ProgramMissing, found)
}
