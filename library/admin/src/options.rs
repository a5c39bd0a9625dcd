//! The command line.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

const EXIT_STATUS: &str = "\
Exit status:
  0  done
  1  failed, or a problem in the status
  2  usage error";

/// Operates any program that embeds a node of the crate clusterd
///
/// DIR is the state_dir of the node. A node without one uses the directory that the variable
/// CLUSTERD_ADMIN_DIR of its program names. Only the user of that program and root are admitted.
#[derive(Debug, Parser)]
#[command(version, verbatim_doc_comment)]
#[command(
    after_help = EXIT_STATUS
)]
pub(crate) struct Options {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// The directory of a running node
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Found a new cluster, when all its voters run and are empty
    ///
    /// Without CODE, it changes nothing, and fails with the command that founds the cluster. A code
    /// counts only for one process, so a command in a manifest cannot found a second cluster.
    Found {
        #[command(flatten)]
        node: Target,
        /// The code that this command has printed
        code: Option<String>,
    },
    /// Show the replicas of a node, and the problems on all nodes
    Status {
        #[command(flatten)]
        node: Target,
        /// Only check that this node may stop: the voters need not use all maps, as during an
        /// update
        #[arg(long)]
        before_stop: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show the voters and their guests
    Members {
        #[command(flatten)]
        node: Target,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// List the maps and machines
    List(Target),
    /// Print entries of a map, as lines of JSON
    Get {
        #[command(flatten)]
        node: Target,
        /// The name of the map
        map: String,
        /// Print only this key, and fail if it is absent. Give other types than strings as JSON
        key: Option<String>,
        /// Print only the keys that begin with this text
        #[arg(long, conflicts_with = "key")]
        prefix: Option<String>,
    },
    /// Print each change of a map, as lines of JSON
    Watch {
        #[command(flatten)]
        node: Target,
        /// The name of the map
        map: String,
        /// Print only the keys that begin with this text
        #[arg(long)]
        prefix: Option<String>,
        /// Begin after this revision instead of the current one
        #[arg(long, value_name = "REVISION")]
        after: Option<u64>,
    },
    /// Write all maps and machines to a private file, and verify it
    Backup {
        #[command(flatten)]
        node: Target,
        /// It is replaced only by a complete backup
        file: PathBuf,
        /// Leave out this map or machine
        #[arg(long, value_name = "NAME")]
        without: Vec<String>,
    },
    /// Check a backup or the state_dir of a stopped node, and list its content
    Verify {
        /// The file or the directory
        source: PathBuf,
    },
    /// Make a new cluster from a backup or from the state_dir of a stopped node
    ///
    /// Stop all nodes of the old cluster first. Afterwards, start this node, and the other voters
    /// with empty directories.
    Restore {
        /// The name of the cluster, or of the application
        cluster: String,
        /// The file or the directory
        source: PathBuf,
        /// The state_dir of the first node: an empty one, or SOURCE itself
        dir: PathBuf,
        /// Use the readable part of a damaged directory, which may lack acknowledged writes
        #[arg(long)]
        accept_damage: bool,
    },
    /// Add a voter. Start it afterwards
    AddVoter {
        #[command(flatten)]
        node: Target,
        /// An id that no voter has had
        id: u32,
        /// HOST or HOST:PORT
        host: String,
    },
    /// Remove a voter that has stopped
    RemoveVoter {
        #[command(flatten)]
        node: Target,
        /// The id of the voter
        id: u32,
    },
    /// Declare that the program no longer needs a map or machine that is closed on all voters
    Retire {
        #[command(flatten)]
        node: Target,
        /// The name of the map or machine
        name: String,
    },
    /// Give up a lost map or machine, so that it begins empty
    Forget {
        #[command(flatten)]
        node: Target,
        /// The name of the map or machine
        name: String,
    },
}
