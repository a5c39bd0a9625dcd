//! Totally ordered multicast and cluster membership: the Totem single-ring protocol.
//!
//! A token circulates on a logical ring of nodes. Only its holder sends, and the sequence number on
//! the token puts all messages in one order. When the token is lost, the remaining members agree on
//! a new ring, recover missing messages of the old ring from each other, and deliver two
//! configurations, as Extended Virtual Synchrony (EVS) requires. Corosync implements the same
//! protocol in `totemsrp`.
//!
//! - Totem: Amir, Moser, Melliar-Smith, Agarwal, Ciarfella, ACM TOCS 13(4), 1995
//! - Extended Virtual Synchrony: Moser, Amir, Melliar-Smith, Agarwal, ICDCS 1994
//! - Accelerated ring: Babay, Amir, ICDCS 2016
//!
//! The crate does no I/O. The caller passes packets and timeouts as [`Input`] together with the
//! current [`Instant`], and executes each [`Output`]. There is no clock, socket, thread or random
//! number generator inside, so a simulator can run the code that ships and reproduce every run from
//! its seed. [`Transport`] carries the packets of a [`Ring`] over real networks.
//!
//! # Wire format
//!
//! A packet is encrypted and authenticated with AES-256-GCM behind a clear header of 28 bytes
//! ([`seal`]). The plain packet begins with its kind, and integers are big endian ([`wire`]).
//! Ordered data, joins and beacons are multicast to the data port. Tokens, commit tokens and
//! signals are unicast to the token port, one below the data port, so that a receiver can choose
//! which socket to read first. Retransmitted tokens and most signals go to both ports, because a
//! firewall may close one of them. The hop number of a token determines its receiver, so a recorded
//! token cannot be replayed to another member.
//!
//! Nodes announce their release and their [`Features`] in the numbers of probes and answers. A new
//! packet or message format needs a feature bit, and may only be sent while all its receivers
//! support it: [`Ring::common_features`] for the members, [`Ring::software`] for one node. A node
//! before [`Release::MIN_SUPPORTED`] is refused ([`Ring::old_nodes`]).
//!
//! # Node identity
//!
//! A node is identified by its configured [`NodeId`]. Each start of a node has a higher boot epoch,
//! which distinguishes it from earlier starts in joins, beacons and commit tokens. Packets also
//! carry an epoch, which is renewed after each pause of the process: packet keys are derived from
//! it, so that clocks, disks and virtual machine snapshots do not repeat nonces ([`seal::epoch`]
//! explains the one exception). A second host with the id of a ring member is ignored as long as
//! that member is on the ring. A node whose epoch or counter is behind the values that its peers
//! have stored must restart its protocol state with a higher epoch ([`Ring::restart`]).
//!
//! # Differences from the paper
//!
//! - Accelerated ring: sequence numbers are assigned before the token is passed on, and frames may
//!   follow the token. Retransmissions are requested only up to the sequence number of the previous
//!   visit.
//! - The fail set can shrink. In the paper it only grows, and nodes that gather out of step fail
//!   each other forever. Here each node recomputes the set from proofs, silence and reachability.
//!   After a long disagreement it forms a ring of its own and merges later.
//! - Joins and beacons contain the set of nodes whose packets the sender receives: one row of the
//!   reachability matrix. An operational ring admits a node only if a better ring is possible in
//!   which all members receive each other. After a failed attempt the hold-down time doubles.
//! - Two nodes that cannot reach each other stay on one ring if others can relay their packets
//!   ([`links`]). Otherwise a broken path between them costs one configuration change.
//! - Proofs of departure end the wait for consensus at once and are passed on in joins: a goodbye,
//!   a refused port with unanswered probes, a new boot epoch, or a member that receives no data. A
//!   refused port proves nothing if the node sends joins again, because a firewall may have refused
//!   the packet.
//! - A node counts as reachable only after it has answered a unicast packet, and must answer again
//!   after a token loss. A node that receives multicast but no unicast would break every ring.
//! - Silent members get one token timeout from their last sign of life, not a second one for
//!   consensus. All members are probed shortly before the token is declared lost.
//! - If a member still lacks the same message after a token timeout of retransmissions, its holder
//!   is unreachable, and the ring gathers without it. The paper waits forever.
//! - The commit token lists the messages that each member has of its old ring, so each message is
//!   recovered by one copy from one member.
//! - The ring sequence is written to stable storage before the node uses it, in blocks that last
//!   for hundreds of rings. A node with a hanging disk leaves the ring if the others can continue
//!   without it.
//! - The token can bypass one silent member, which stays in the ring and catches up when it returns
//!   ([`Timing::bypass`]). The other members continue to deliver agreed messages.
//! - A node may visit a held token several times. A rotation starts only when the token is passed
//!   on. After a single message on an idle ring, the token stays for another millisecond.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod backlog;
mod clique;
mod cluster_size;
mod config;
mod configuration;
mod error;
mod features;
mod flow;
mod ids;
mod input;
mod instant;
mod invariants;
mod lateness;
pub mod links;
mod local;
mod longest_silence;
mod negotiation;
mod node_set;
mod old_nodes;
mod output;
mod pacing;
mod packing;
pub mod paths;
mod pause;
mod peers;
mod phase;
mod planted;
mod reassembly;
mod relaying;
mod reserve;
mod ring;
pub mod seal;
mod silent_members;
mod stats;
mod timers;
mod token_visit;
pub mod transport;
mod tuning;
mod window;
pub mod wire;

pub use config::{Config, Identity, Limits, Timing, Tuning};
pub use configuration::{Cause, Change, Configuration, Evidence, Kind};
pub use error::{ConfigError, PacketError, Refused};
pub use features::{Features, Release, Software};
pub use ids::{NodeId, RingId, RingSeq, Seq};
pub use input::Input;
pub use instant::Instant;
pub use node_set::NodeSet;
pub use output::{Attempt, Destination, Event, Guarantee, Lane, Message, Output, Source, Topic};
pub use pause::PauseEvent;
pub use planted::Plant;
#[cfg(feature = "planted")]
pub use planted::Planted;
pub use ring::{Ring, Status};
pub use stats::{Gauges, Stats, Traffic};
pub use timers::{Deadline, Timer};
pub use transport::Transport;
