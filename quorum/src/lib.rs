//! Vote counter that decides whether this partition of the cluster is quorate. At most one
//! partition is, which prevents a split brain.
//!
//! The crate is a state machine without I/O. It does not read packets, clocks or configuration
//! files: it receives the members and the state that each of them announced, and returns a
//! [`Tally`]. The arithmetic is that of CMAN. With `total` the votes of the members and
//! `highest_expected` the largest number of expected votes among them:
//!
//! ```text
//! needed  = max((highest + 2) / 2, (total + 2) / 2)    integer division: more than half of both
//! needed  = max(needed, needed before)                 unless an operator lowers it
//! needed  = 1                                          two-node mode with at most two members
//! quorate = total >= needed
//! ```
//!
//! Losing members therefore never lowers the quorum, and a minority that remains is not quorate
//! (quorum loss). Only `leave remove` and an operator lower the quorum. A node does not forget that
//! when it restarts: see [`last_quorum`].
//!
//! ```
//! use std::collections::BTreeMap;
//! use quorum::{Config, Departure, Quorum, State, Votes};
//! use totem::{Instant, NodeId};
//!
//! let node = |id| NodeId::new(id).expect("not zero");
//! let votes = [1, 2, 3].map(|id| (node(id), Votes::ONE));
//! let config = Config::new(node(1), votes.into(), None, false).expect("three nodes, no two_node");
//! let mut quorum = Quorum::new(&config);
//!
//! // Two of three nodes have exchanged their states.
//! let (now, votes, three) = (Instant::ORIGIN, Votes::ONE, Votes::new(3));
//! let state = State { votes, expected: three, configured_expected: three, ..quorum.state() };
//! quorum.on_states(now, &BTreeMap::from([(node(1), state.clone()), (node(2), state)]));
//! assert!(quorum.verdict().quorate);
//! assert_eq!(quorum.verdict().to_string(), "quorate: 2 of 3 votes, 2 needed (majority)");
//!
//! // One of them fails.
//! quorum.on_departure(now, &Departure { all: [node(2)].into(), ..Departure::default() });
//! assert!(!quorum.verdict().quorate);
//! ```
//!
//! The crate differs from CMAN where CMAN can make two partitions quorate, can lose quorum without
//! need, or changes state by a refused request. The differences are explained at
//! [`Quorum::on_states`], [`Quorum::on_departure`] and [`Quorum::set_expected`]. In addition, a
//! node that is not configured has no vote. [`Rules`] has features that CMAN lacks, all off by
//! default.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod config;
mod device;
mod digest;
mod electorate;
mod error;
mod invariants;
mod message;
mod planted;
mod quorum;
mod record;
pub mod register;
mod rule;
mod votes;
pub mod witness;

pub use config::{Config, Rules};
pub use device::{MAX_DEVICE_NAME, RegisteredDevice};
pub use electorate::Voter;
pub use error::{ConfigError, DeviceRefused, MessageError, Refused};
pub use message::{Message, State};
#[cfg(feature = "planted")]
pub use planted::Planted;
pub use quorum::safe_count;
pub use quorum::what_if::{FaultTolerance, WhatIfStep};
pub use quorum::{
    Departure, Difference, Output, Quorum, Rivals, Tally, handover, last_quorum, losses, restart,
};
pub use record::{Record, Stored};
pub use rule::DecidingRule;
pub use rule::tie::TieBreaker;
pub use votes::Votes;
