//! Cluster-wide locks for `cluster-lock`, which runs a command on one node at a time.
//!
//! Every `fenced` has a replica of the table of holders and waiters. A lock is released only
//! when its command has ended, or when the fence domain has a proof that the node of the command
//! has stopped. A lease that expires (etcd, Consul) would not be enough: a paused command continues
//! after its lease.
//!
//! A table is lost when all daemons end at the same time, while their commands may continue. So a
//! new table grants nothing before every configured node has reported its commands, or is proven to
//! have stopped. The same rule prevents that both sides of a two-node cluster grant a lock when
//! they lose each other.
//!
//! | module | contents |
//! |---|---|
//! | [`table`] | replicated state machine: requests, holders, and the order of grants |
//! | [`agent`] | requests of one node, and its commands to the table |
//! | [`control`] | protocol between `fenced` and `cluster-lock` |
//! | `record` | files that show which commands still run after a restart of `fenced` |
//! | `cgroup` | the control group of a command |
//! | `processes` | finds and signals all processes of a command |
//! | `service` | the part of `fenced` with the socket, files and timers |

pub mod agent;
pub(crate) mod cgroup;
pub mod control;
pub(crate) mod processes;
pub(crate) mod record;
mod service;
pub mod table;

pub(crate) use self::service::{KILL_DELAY, LockNews, Locks, MAX_COMMAND_LEN};
