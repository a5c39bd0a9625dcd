//! Infrastructure of the cluster managers: their event loop ([`event_loop`]), a replicated state
//! machine ([`replica`]), commands that are sent again until the state reflects them ([`outbox`]),
//! the control socket for their tools ([`control`]), log files ([`log`]), the current time
//! ([`now`]), the marker of services that may still be running after a crash ([`service_marker`]),
//! crashes of the cluster daemon ([`outage`]), paths of this host ([`host_paths`]), its mounts
//! ([`mounts`]), the limit of open files ([`descriptors`]), output of tools ([`terminal`]), reports
//! of local faults ([`faults`]), and fault injection for the simulators ([`mod@planted`]).
//!
//! The crate contains no fencing or failover policy.

pub mod control;
pub mod descriptors;
pub mod digest;
pub mod event_loop;
pub mod faults;
pub mod files;
pub mod header_limit;
pub mod host_paths;
pub mod log;
pub mod mounts;
pub mod now;
pub mod outage;
pub mod outbox;
pub mod planted;
pub mod register;
pub mod replica;
pub mod service_marker;
pub mod terminal;
pub mod witness;
