//! Simulates whole clusters with `fenced` and `rgmanager` in memory, on a virtual clock. Hosts
//! crash, hang, lose their network and return. Each daemon can be killed alone, also the cluster
//! daemon, and restarts or stays down. In five of 43 worlds, single managers hang (`hangs.rs`).
//! Fence devices and resource agents fail, respond late, or
//! report a wrong result. Operators join and leave the fence domain, confirm that nodes are off,
//! change the configuration, relocate services, and follow the advice of the managers. The
//! simulation runs the production code of both managers, and of their replication (`group.rs`).
//!
//! Properties: no service ever runs on two hosts; every service that can run does so within a
//! bound, and none without quorum; every recommended command works at the moment when it is
//! shown; no node is fenced twice for the same reason, or by two nodes at once; a running service
//! is not touched without a reason, such as a crash of a daemon that restarts; and each start and
//! stop follows the configured policy (`oracle.rs`). In every fifth world some hosts restart both
//! managers at the end, as for an upgrade. All replicas stay alike. In some worlds, watchdogs are
//! the only fence devices, and often fire late. In two of eleven worlds, services run together or
//! apart. In some, the fence devices have `trust_status`, and answer late or lie (`power.rs`).
//! In one of 17, managers need time to read a new configuration (`reads.rs`).
//! Worlds of their own rename services and move resources (`resources.rs`), or have a promotable
//! clone, and hosts that return with old data (`databases.rs`): with a register (`register.rs`), or
//! under the rule of release 0.5, there also with a witness (`witness.rs`).
//! Others leave a manager out whose state must not continue (`left_out.rs`), or follow a script
//! that exposes a rare planted bug (`scripts.rs`). `locks.rs` simulates `cluster-lock` on the same
//! group, and `pairs.rs` the fence race of two nodes, with slow and lying devices.
//! In the worlds of `vacancy.rs`, a node that runs nothing is fenced late.
//!
//! `SEEDS=0..20000 cargo test -p world worlds` simulates more clusters, and
//! `SEEDS=7` a single one.

#[cfg(test)]
mod agents;
#[cfg(test)]
mod configurations;
#[cfg(test)]
mod databases;
#[cfg(test)]
mod devices;
#[cfg(test)]
mod end;
#[cfg(test)]
mod faults;
#[cfg(test)]
mod fence_daemons;
#[cfg(test)]
mod group;
#[cfg(test)]
mod hangs;
#[cfg(test)]
mod hosts;
#[cfg(test)]
mod left_out;
#[cfg(test)]
mod locks;
#[cfg(test)]
mod managers;
#[cfg(test)]
mod modes;
#[cfg(test)]
mod operators;
#[cfg(test)]
mod oracle;
#[cfg(test)]
mod outages;
#[cfg(test)]
mod pairs;
#[cfg(test)]
mod power;
#[cfg(test)]
mod reads;
#[cfg(test)]
mod register;
#[cfg(test)]
mod resources;
#[cfg(test)]
mod ring;
#[cfg(test)]
mod run;
#[cfg(test)]
mod scripts;
#[cfg(test)]
mod stalls;
#[cfg(test)]
mod vacancy;
#[cfg(test)]
mod voters;
#[cfg(test)]
mod watchdogs;
#[cfg(test)]
mod witness;
#[cfg(test)]
mod world;
