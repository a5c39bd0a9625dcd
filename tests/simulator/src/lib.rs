//! Deterministic simulation of a cluster: many nodes in one process, with virtual time, packet
//! loss, partitions, crashes and clock errors, and checkers for the properties of virtual
//! synchrony.
//!
//! The simulated nodes run the protocol code that ships. Only clock, network and disk are replaced.
//! A run depends only on its seed, so a failure can be reproduced: each report ends with the
//! command that runs the seed again and prints a line per event. No shipped program links this
//! crate.
//!
//! - [`plan`] describes a world and draws one from a seed.
//! - [`world`] runs it, with a virtual clock, nodes, a network and faults.
//! - [`check`] contains the checkers, one file per property.
//! - [`hostile`] sends packets that only an attacker with the cluster key could create.
//! - [`schedules`] runs bare rings through bypasses, with packets in any order.
//! - [`script`] runs the scenarios in `scenarios/*.txt`.
//! - [`campaign`] runs many seeds.

pub mod campaign;
pub mod check;
pub mod conf;
pub mod disk;
pub mod encryption;
pub mod faults;
pub mod hostile;
pub mod message;
pub mod network;
pub mod node;
pub mod places;
pub mod plan;
pub mod programs;
pub mod releases;
pub mod rng;
pub mod schedules;
pub mod script;
pub mod second_client;
pub mod statistics;
pub mod trace;
pub mod violation;
pub mod world;
