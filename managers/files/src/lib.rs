//! `cluster-files`: identical files on all nodes, without a master and without losing an edit.
//!
//! The element `files` of `cluster.conf` defines groups of files. The cluster agrees on numbered
//! versions of each group: `push` makes the files of one node the next version, and all nodes
//! install it completely or not at all. A file that was edited on another node since the last
//! version is a conflict, and stops the push.
//!
//! | module | contents |
//! |---|---|
//! | [`rules`], `scan` | which files belong to a group, and their versions on this host |
//! | [`entry`], `manifest` | one version of a file, and of all files of a group |
//! | `store`, `backup` | installs a version on this host, and keeps what it replaces |
//! | `version`, `agreement`, `attempt` | the agreed version in the register, and its commit |
//! | `table`, `agent` | the replicated state, and the next step of this node |
//! | `ownership` | the cluster that the stored state belongs to |
//! | `member`, `selection`, `notes` | the steps, the files of a push, and their results |
//! | `lineage` | the ancestry of a version, and its removed files |
//! | `history` | older versions with their authors and contents |
//! | `place`, `mounts`, `accounts`, `protected` | links, file systems, owners, host files |
//! | `hosts` | copies of files that belong to one host, for its replacement |
//! | `transfer` | lists and contents of files from other nodes |
//! | [`shell`], `control` | the daemon, and its protocol with the command |
//! | [`commands`], [`csync2`] | the command `cluster-files`, and the import from csync2 |

mod accounts;
mod agent;
mod agreement;
mod attempt;
mod backup;
pub mod commands;
mod control;
pub mod csync2;
mod disk;
pub mod entry;
#[doc(hidden)]
pub mod fuzz;
mod history;
mod hosts;
pub mod index;
mod interruption;
mod lineage;
mod manifest;
mod member;
mod metadata;
mod mounts;
mod notes;
mod ownership;
mod place;
mod protected;
pub mod rules;
mod scan;
mod selection;
pub mod shell;
#[cfg(test)]
mod simulation;
mod store;
mod table;
mod transfer;
mod unit_files;
mod version;
