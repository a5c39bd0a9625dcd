//! A quorum disk: shared storage whose votes keep a partition of the cluster quorate, for example
//! the last of two nodes.
//!
//! Each node writes a heartbeat into its own block of the disk, and reads those of the others. The
//! nodes elect a master, and only the master's cluster partition has the votes of the disk. When
//! the master fails or loses the disk, its votes expire before another node becomes the master.
//!
//! | module | contents |
//! |---|---|
//! | [`format`] | on-disk format, compatible with the one of CMAN |
//! | `election` | state machine of one node: heartbeats, master election, votes |
//! | `disk` | access to the device, and search by label |
//! | [`shell`] | `qdiskd`: disk thread, heuristics, connection to the cluster daemon |
//! | [`mkqdisk`] | the command that creates and lists quorum disks |

mod disk;
mod election;
pub mod format;
pub mod mkqdisk;
pub mod shell;
