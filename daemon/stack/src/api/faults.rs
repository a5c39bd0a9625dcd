//! Reports of faults that only one node can observe. `faults.rs` exchanges them.

use std::collections::BTreeMap;

use bytes::Bytes;
use totem::NodeId;

/// Maximum length of the name of a program, bytes.
pub const MAX_PROGRAM: usize = 32;

/// Maximum length of the faults of a program, bytes.
pub const MAX_LIST: usize = 3584;

/// The report of one program.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProgramFaults {
    /// Encoded by the program, and decoded by clients.
    pub list: Bytes,
    /// The program has not repeated the report in time.
    pub is_old: bool,
}

/// The reports of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeFaults {
    pub node: NodeId,
    /// False if the node has announced a release without these reports.
    pub able: bool,
    /// The reports by the name of the program, which is empty for the daemon.
    pub programs: BTreeMap<String, ProgramFaults>,
}
