//! Fencing: proves that a lost node has stopped, so that other nodes may take over its resources.
//!
//! A node counts as safe only with a proof. The end of a cluster daemon proves nothing about its
//! machine, which may continue to write to a shared disk. Quorum alone does not prevent that (split
//! brain), because a paused node does not notice that it has lost its quorum.
//!
//! | module | contents |
//! |---|---|
//! | [`domain`] | replicated state machine: lost nodes, and the nodes that fence them |
//! | [`node_agent`] | node agent: tasks of one node, with delays and retries |
//! | [`dlm`] | proofs for `dlm_controld`, which recovers the locks of cluster file systems |
//! | [`locks`] | cluster-wide locks for `cluster-lock` |
//! | [`plan`] | fence methods and devices of the nodes, from the configuration |
//! | [`power`] | faster failover: requests the power state of silent nodes |
//! | [`shell`] | `fenced`: sockets, processes, files and clocks |
//! | [`tools`] | `fence_tool`, `fence_node`, `dlm_fenced`, `cluster-lock` and `fenced_watchdog` |
//! | `fencing_sequence` | selection of the next device while a node is being fenced |
//! | [`watchdog`] | fencing by the watchdog of the lost node |
//! | [`wrong_ports`] | devices that have reported a running node as off |

pub mod dlm;
pub mod domain;
mod event_log;
mod fencing_sequence;
#[doc(hidden)]
pub mod fuzz;
mod guest;
pub mod locks;
pub mod node_agent;
pub mod plan;
pub mod power;
pub mod shell;
pub mod tools;
pub mod watchdog;
pub mod wrong_ports;

pub use self::event_log::{EventLog, FENCING_LOG, LogEntry, SERVICE_LOG, added, read_events};
pub use self::guest::is_guest;
pub use self::power::trust::Trust;
pub use self::tools::lock::program::cluster_lock;
pub use self::tools::node::verdict::FenceOutcome;
pub use self::watchdog::unannounced::await_announced_watchdog;
