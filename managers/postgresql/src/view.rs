//! The state of a database, as the keeper of one node reports it to `rgmanager` and to the tools.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::key::Named;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct View {
    /// Whether the primary could start on this node.
    pub fitness: Fitness,
    /// The nodes that the register names. Empty if it has no such database.
    pub named: Vec<u32>,
    /// One for each node that should have a copy.
    pub copies: BTreeMap<u32, Replica>,
    /// The copy that a consent would keep, if no named one is present.
    pub loss: Option<Loss>,
}

/// The consent that a copy without all commits becomes the primary.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Loss {
    /// The stamp of the key. The consent is void after any change.
    pub stamp: String,
    pub keeps: Named,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fitness {
    /// The register is not current, or the keeper is starting.
    #[default]
    Unknown,
    Primary,
    /// A primary that has failed again, or whose disk has. Its partner is the better choice.
    Failing,
    Partner,
    /// The reason follows the name of the node.
    Unfit(String),
}

/// The role of a copy in the register.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Primary,
    Partner,
    #[default]
    Spare,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Activity {
    /// Its keeper does not report.
    #[default]
    Unknown,
    NoData,
    Stopped,
    /// The server replays its WAL, or accepts no connection for another reason.
    Starting,
    Serving,
    Streaming,
    /// A standby without a connection to the primary.
    Disconnected,
    Rewinding,
    /// A full copy, with its progress in bytes.
    Copying {
        done: u64,
        total: u64,
    },
}

/// One copy.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Replica {
    pub role: Role,
    pub activity: Activity,
    /// Bytes of WAL that a standby has not replayed.
    pub lag: Option<u64>,
    /// Whether it has every commit, and runs as a standby.
    pub can_take_over: bool,
    /// The last error of its keeper, until that has been overcome.
    pub problem: Option<String>,
    /// The place of an error that would stop the next start of its running server.
    pub invalid_line: Option<String>,
    /// The settings whose values differ from those of the primary.
    pub differences: Vec<String>,
}

/// The state of the resource on this node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    Stopped,
    Running,
    /// It is neither known to run nor to have failed, for this reason.
    Busy(String),
    Failed(String),
}

/// The output of `cluster-postgresql inspect`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Inspection {
    /// Why this host cannot have a copy, each with its remedy.
    pub obstacles: Vec<(String, String)>,
    /// The argument for the inspection of the other hosts. `None` if the server is converted.
    pub profile: Option<String>,
}

impl Fitness {
    #[must_use]
    pub const fn is_fit(&self) -> bool {
        matches!(self, Self::Primary | Self::Failing | Self::Partner)
    }
}

impl View {
    /// The node whose copy can take over.
    #[must_use]
    pub fn successor(&self) -> Option<u32> {
        self.copies.iter().find(|(_, it)| it.can_take_over).map(|(node, _)| *node)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Primary => "primary",
            Self::Partner => "partner",
            Self::Spare => "spare",
        })
    }
}

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unknown => "no report",
            Self::NoData => "no data",
            Self::Stopped => "stopped",
            Self::Starting => "starting",
            Self::Serving => "serving",
            Self::Streaming => "streaming",
            Self::Disconnected => "not streaming",
            Self::Rewinding => "rewinding",
            Self::Copying { done, total } => {
                return write!(f, "copying, {} of {} MB", done >> 20, total >> 20);
            }
        })
    }
}

/// One line, to follow the name of the node.
impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.role, self.activity)?;
        if let Some(lag) = self.lag {
            write!(f, ", lag {} kB", lag.div_ceil(1024))?;
        }
        if self.role != Role::Primary {
            f.write_str(if self.can_take_over { ", can take over" } else { ", cannot take over" })?;
        }
        self.problem.iter().try_for_each(|it| write!(f, ": {it}"))
    }
}
