//! High-availability service manager: decides which node runs which service, and recovers services
//! after failures (failover).
//!
//! A service starts only after proof that it has stopped on all other nodes, or that the node where
//! it ran has stopped. This prevents that two nodes write to the same data. The same holds for a
//! resource that passes to another service, or whose service is renamed.
//!
//! | module | purpose |
//! |---|---|
//! | [`policy`] | cluster policy from the configuration, equal on all nodes |
//! | [`clones`] | clones: one instance on each node, and the primary of a promotable clone |
//! | `promotion` | which instance may be promoted: no standby with old data |
//! | `colocation` | colocation: services that share a node, and services that never do |
//! | [`placement`] | placement: where a service may run, and why not elsewhere |
//! | [`machine`] | replicated state machine: state and owner of each service |
//! | [`forecast`] | the effects of a change on each service, before it is made |
//! | [`node_agent`] | node agent: starts and aborts the jobs of one node |
//! | [`proof`] | evidence of the fence domain that a node has stopped |
//! | [`shell`] | `rgmanager`: main loop and all I/O |
//! | [`tools`] | `clusvcadm` and `clustat` |

pub mod clones;
mod colocation;
pub mod forecast;
pub mod machine;
pub mod node_agent;
pub mod placement;
pub mod policy;
mod promotion;
pub mod proof;
pub mod shell;
pub mod tools;

pub use self::machine::caveats::Caveat;
pub use self::machine::changes::ChangeReport;
pub use self::machine::claims::ServiceClaims;
pub use self::machine::leases::{Guarded, LeaseStatus};
pub use self::machine::promotion::{CONSENT, Message};
pub use self::machine::provider::ProviderReport;
pub use self::machine::readiness::Readiness;
pub use self::machine::recovery::{CheckOutcome, CheckStatus, HealthReport, Restarts};
pub use self::machine::strays::Stray;
pub use self::node_agent::fencing::set_fenced_in_vain;
pub use self::node_agent::promotion::{Promotions, Swap};
pub use self::promotion::legacy::LastPrimary;
pub use self::promotion::legacy::agent::Records;
pub use self::promotion::loss;
pub use self::shell::events::{is_due_to_start, log_entry};
