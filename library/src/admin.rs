//! The protocol between a node and `clusterd-admin`. It is not part of the interface of this crate.
//!
//! A client connects to the Unix socket in the state directory, and sends one [`Request`] as a line
//! of JSON. The node sends lines with a [`Reply`] each, up to `Done` or `Failed`. A backup is sent
//! as it is, in place of these lines.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub const SOCKET: &str = "admin.sock";

/// Names the directory for the socket of a node without a state directory.
pub const VARIABLE: &str = "CLUSTERD_ADMIN_DIR";

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Without a code, nothing is founded, and the row is the code of this process. Otherwise it is
    /// the id of the new cluster.
    Found {
        code: Option<String>,
    },
    Status,
    Members,
    List,
    Backup {
        without: Vec<String>,
    },
    AddVoter {
        id: u32,
        host: String,
    },
    RemoveVoter {
        id: u32,
    },
    Forget {
        name: String,
    },
    Retire {
        name: String,
    },
    Map {
        name: String,
        query: Query,
    },
}

/// A key that is no string is given as JSON. A prefix refers to that text.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Query {
    Get { key: String },
    Scan { prefix: String },
    Watch { prefix: String, after: Option<u64> },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Row(Value),
    Done,
    Failed(String),
}

/// The row for [`Request::Status`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Health {
    pub node: u32,
    pub cluster: Option<String>,
    pub is_ready: bool,
    /// Everything that forbids the restart of this voter.
    pub problems: Vec<String>,
    /// The names that this voter has not opened, and those that another one does not use or lacks.
    /// That is normal while an update adds or drops them.
    pub unopened: Vec<(u32, String)>,
    /// Whether there are two voters without a witness, so that neither continues alone.
    pub is_indispensable: bool,
    pub replicas: BTreeMap<String, Figures>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Figures {
    pub is_ready: bool,
    pub applied: u64,
    pub keys: Option<usize>,
    pub sequencer: Option<u32>,
}

/// A row for [`Request::Members`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Participant {
    pub id: u32,
    pub name: String,
    pub is_member: bool,
    pub guests: Vec<u32>,
}

/// The place of a socket. The path is short in any directory, and lasts as long as this value.
#[derive(Debug)]
pub struct Address(File);

impl Address {
    /// # Errors
    /// The directory cannot be opened.
    pub fn of(dir: &Path) -> io::Result<Self> {
        File::open(dir).map(Self)
    }

    #[must_use]
    pub fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}/{SOCKET}", self.0.as_raw_fd()).into()
    }
}
