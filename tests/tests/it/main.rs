//! Integration tests in a single binary. Those that need root, a package or much time are marked
//! `#[ignore]`, with that reason.
//!
//! - `scenarios`, `random`, `voting`, `crash_points` and `regressions` run the simulator.
//! - `planted` checks that the simulator finds deliberate bugs.
//! - `live` runs real daemons in network namespaces.
//! - `directory` uses real LDAP servers.
//! - `contract`, `numbers` and `tidy` check generated files and the source code.

mod contract;
mod crash_points;
mod directory;
mod hostile;
mod live;
mod numbers;
#[cfg(feature = "planted")]
mod planted;
mod random;
mod regressions;
mod scenarios;
mod tidy;
mod voting;
