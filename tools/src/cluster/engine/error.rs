//! Why a program of this host has failed, or an engine was not selected or started.

use std::io;

#[derive(Debug, thiserror::Error)]
pub(in crate::cluster) enum EngineError {
    #[error("{program}: {source}")]
    NotStarted { program: String, source: io::Error },
    #[error("{program} timed out after {seconds} s")]
    TimedOut { program: String, seconds: u64 },
    /// The output of a program that has failed.
    #[error("{0}")]
    Failed(String),
    /// A unit did not start; with its last log messages.
    #[error("{why}\n{log}")]
    Unit { why: Box<Self>, log: String },
    #[error("cannot write the selection: {0}")]
    Selection(io::Error),
    #[error(transparent)]
    Daemon(#[from] client::Error),
    #[error(
        "after {seconds} s, {present} of {needed} nodes are members, {}quorate",
        if *quorate { "" } else { "not " }
    )]
    TooFewMembers { seconds: u64, present: u32, needed: u32, quorate: bool },
    #[error(
        "not started, because this host runs its cluster in {unit}; to use cluster.conf instead: \
         cluster engine clusterd"
    )]
    UsesCorosync { unit: &'static str },
    #[error(
        "this node would be quorate without the others, which still use the other engine, and \
         services could run twice; switch all nodes together: {command}"
    )]
    QuorateAlone { command: &'static str },
}
