//! Client library for the cluster daemon of the local node.
//!
//! The library does not reconnect, retry, sleep or start threads. Calls block until the reply
//! arrives or the reply timeout expires. A client with its own event loop polls the descriptor of
//! its [`Connection`] and calls [`Connection::dispatch`].
//!
//! A complete client:
//!
//! ```no_run
//! # fn main() -> Result<(), client::Error> {
//! use client::{Change, Connection};
//!
//! let mut daemon = Connection::open("/run/cluster/clusterd.sock".as_ref(), "example")?;
//! daemon.watch(true)?; // first watch, then ask: no change is missed between the two
//! let status = daemon.status()?;
//! println!("{} of {}, quorate: {}", status.me.name, status.cluster, status.quorum.quorate);
//! while let Some(change) = daemon.change(None)? {
//!     match change {
//!         Change::Membership(ring) => println!("members are {:?}", ring.members),
//!         Change::Quorum(verdict) => println!("quorate: {}", verdict.quorate),
//!         other => println!("{other:?}"),
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! | module | purpose |
//! |---|---|
//! | [`cman`] | status, node table, leaving the cluster, killing nodes |
//! | [`quorum`] | quorum and its changes, votes, what-if simulation, quorum devices |
//! | [`configuration`] | the configuration in use, and activating a new version on all nodes |
//! | [`confdb`] | tree of objects: configuration, state, data of clients |
//! | [`ports`] | messages by port number, and barriers |
//! | [`strict`] | replicated state machines: virtual synchrony with state transfer |
//! | [`register`] | durable values with compare-and-swap, for the managers |
//! | [`evs`] | raw messages in total order |
//! | [`groups`] | process groups with membership and messages |
//! | [`history`] | recent changes of membership, quorum and links |
//! | [`faults`] | faults that only one node can observe, from every node |
//! | [`links`] | state of all network links, as seen by every node |
//! | [`map`] | flat key-value store with types: configuration, state, data of clients |
//! | [`connection`] | the connection to the daemon |
//! | [`manager`] | consistent views of the cluster, for cluster managers |
//! | [`events`] | a separate socket for notices |
//! | `tasks`, with feature `tokio` | asynchronous requests and notices |
//! | [`names`] | resolving host names |
//! | [`frame`], [`proto`] | framing and protocol; the only modules without feature `connection` |
#![warn(missing_docs)]

pub mod frame;
pub mod names;
#[rustfmt::skip]
pub mod proto;

#[cfg(feature = "connection")]
pub mod cman;
#[cfg(feature = "connection")]
pub mod confdb;
#[cfg(feature = "connection")]
pub mod configuration;
#[cfg(feature = "connection")]
pub mod connection;
#[cfg(feature = "connection")]
pub mod error;
#[cfg(feature = "connection")]
pub mod events;
#[cfg(feature = "connection")]
pub mod evs;
#[cfg(feature = "connection")]
pub mod faults;
#[cfg(feature = "connection")]
pub mod groups;
#[cfg(feature = "connection")]
pub mod history;
#[cfg(feature = "connection")]
mod inbox;
#[cfg(feature = "connection")]
pub mod links;
#[cfg(feature = "connection")]
pub mod manager;
#[cfg(feature = "connection")]
pub mod map;
#[cfg(feature = "connection")]
pub mod ports;
#[cfg(feature = "connection")]
pub mod quorum;
#[cfg(feature = "connection")]
pub mod register;
#[cfg(feature = "connection")]
pub mod strict;
#[cfg(feature = "tokio")]
pub mod tasks;

#[cfg(feature = "connection")]
pub use self::{
    cman::{Link, Node, NodeState, Origin, PeerPath, Shutdown, StateChange, Status},
    configuration::{Difference, Reloaded, Running},
    connection::Connection,
    error::Error,
    events::Events,
    evs::{Configuration, Delivery, Guarantee, Message},
    groups::{GroupEvent, GroupMessage, Member, Ring, View, Why},
    history::{HistoryEvent, LinkEvent},
    links::NodeLinks,
    manager::{ClusterView, Counting},
    map::{KeyChange, Map, Value},
    ports::{BarrierChange, Data, PortChange, PortEvent},
    quorum::{Change, Device, Membership, Step, Trial, Verdict},
};
