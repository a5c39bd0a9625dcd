//! Command-line tools of the cluster: `cman_tool`, `cluster`, `ccs_tool`, `ccs_config_dump`,
//! `ccs_config_validate`, `corosync-objctl`, `cman_keygen`, `confdb2ldif` and `ldap2confdb`.
//!
//! Each command connects to the daemon of this node, prints the result and exits; it stores no
//! state. Existing scripts parse the text output, so it matches CMAN and Corosync byte for byte.
//! New values appear only in the output of `--json`.
//!
//! Each binary passes arguments, environment and output streams to a module of this crate. Tests
//! call the same functions and compare what an operator would see.

pub mod ccs;
pub mod cluster;
pub mod cman;
mod columns;
pub mod dump;
#[doc(hidden)]
pub mod fuzz;
mod getopt;
#[cfg(test)]
mod growth;
pub mod keygen;
pub mod ldif;
mod loader;
pub mod objctl;
#[cfg(test)]
mod pages;
mod retry;
#[cfg(test)]
mod scratch;
pub mod terminal;
pub mod validate;
