//! A cluster node inside a tokio program: membership, leader election, locks and replicated state.
//!
//! A [`Node`] is either embedded ([`Node::builder`]) or uses the daemon of its host
//! ([`Node::connect`]). It offers:
//!
//! | call | result |
//! |---|---|
//! | [`Node::views`] | the members and the quorum state, then every change |
//! | [`Node::lead`] | a [`Leader`], or the holder of a lock, with a fencing token |
//! | [`Node::leaders`] | the leader under a name and its value, then every change |
//! | [`Node::map`] | a linearizable [`Map`] with compare-and-set, atomic batches and watch |
//! | [`Node::replicate`] | a [`Replica`] of your own state [`Machine`] |
//! | [`Node::status`] | readiness, lag, sizes, and the problems of the replicas on all nodes |
//! | [`Node::backup`] | all maps and machines as a stream, for `clusterd-admin restore` |
//!
//! A guest ([`Builder::start_guest`]) reads, writes and leads without a vote. This is a complete
//! program:
//!
//! ```no_run
#![doc = include_str!("../examples/leader.rs")]
//! ```
//!
// The files are links to the pages in docs/, because `cargo vendor` copies only this directory.
// Only rustdoc reads them, so an edit of a page does not rebuild the crate.
#![cfg_attr(any(doc, doctest), doc = include_str!("../guide.md"))]
#![cfg_attr(any(doc, doctest), doc = "")]
#![cfg_attr(any(doc, doctest), doc = include_str!("../operation.md"))]
#![cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only a real node uses it"))]

#[doc(hidden)]
pub mod admin;
mod backup;
mod builder;
#[cfg(test)]
mod captured;
mod catalog;
mod checksum;
mod configuration;
mod error;
mod founding;
#[cfg(target_os = "linux")]
#[doc(hidden)]
pub mod fuzz;
mod group;
mod guest;
mod host;
mod identity;
mod large;
mod leader;
mod map;
mod node;
mod overview;
mod planted;
mod recovery;
mod replacement;
mod replica;
mod replication;
mod status;
#[cfg(feature = "testing")]
pub mod testing;
mod view;
mod voter_list;
mod witness;

pub use self::builder::{Builder, Connector};
pub use self::error::{Error, Wait};
pub use self::identity::ClusterId;
pub use self::leader::{Guard, Holder, Leader, LeaderInfo, Leaders, Safety};
pub use self::map::{Batch, Change, Conflict, Map, Page, Versioned, Watch};
pub use self::node::{MemberInfo, Node};
// Only for `clusterd-admin`: a program could repeat it after the loss of its disks.
#[doc(hidden)]
pub use self::recovery::recover;
pub use self::recovery::{Contents, verify};
pub use self::replica::{Data, Machine, Replica, Status};
pub use self::status::{Condition, NodeStatus, Problem, ReplicaStatus, Statuses};
pub use self::view::{Member, View, Views};
pub use self::witness::Risk;
#[cfg(feature = "witness")]
pub use self::witness::settings::Witness;

/// Locks a mutex. A panic of the application in another task does not make the data unusable here.
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod tests;
