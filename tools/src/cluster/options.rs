//! Command line of `cluster`. Every command that changes something has `--dry-run`.

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{Parser, Subcommand};

use super::alert::AlertCommand;
use super::apply::ApplyOptions;
use super::config::ConfigCommand;
use super::engine::Engine;
use super::fence::options::{FenceCommand, SetupFencing};
use super::flags::{ChangeOptions, GlobalOptions};
use super::invite::Invitation;
use super::key::KeyCommand;
use super::loss::LossOptions;
use super::operation::Operation;
use super::replace::ReplaceOptions;
use super::report::ReportOptions;
use super::service::options::ServiceCommand;
use super::wait::WaitOptions;
use super::witness::WitnessCommand;
use super::witness::store::StoreOptions;
use super::{NAME, pcs};
use crate::loader::{Environment, read_file};
use crate::terminal::{Streams, parse as parsed};

/// Exit status of a usage error, as in `clap`.
const EXIT_USAGE: u8 = 2;

const STATUSES: &str = "\
Exit status: 0 success, and no problems; 1 a step failed, or there are problems; 2 usage error;
3 refused, nothing was changed. To complete an interrupted command, run it again.";

/// Set up clusters, add and remove nodes, services and fence devices, and diagnose problems.
#[derive(Clone, PartialEq, Eq, Debug, Parser)]
#[command(name = "cluster", version, after_help = STATUSES)]
#[command(arg_required_else_help = true)]
pub(super) struct Options {
    #[command(subcommand)]
    pub(super) command: Command,
    #[command(flatten)]
    pub(super) global: GlobalOptions,
}

#[derive(Clone, PartialEq, Eq, Debug, clap::Args)]
pub(super) struct SetupOptions {
    /// Name of the cluster, at most 15 bytes.
    pub(super) name: String,
    /// Names of the nodes. All hosts must resolve them.
    #[arg(required = true, value_name = "NODE")]
    pub(super) nodes: Vec<String>,
    /// A bucket or a host outside of the cluster that has a vote, as for "witness add".
    #[arg(long, value_name = "URL|HOST")]
    pub(super) witness: Option<String>,
    #[command(flatten)]
    pub(super) store_options: StoreOptions,
    #[command(flatten)]
    pub(super) fencing: SetupFencing,
    /// Send to each node separately, for networks without multicast.
    #[arg(long)]
    pub(super) unicast: bool,
    #[command(flatten)]
    pub(super) change_options: ChangeOptions,
}

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub(super) enum Command {
    /// Set up a cluster on hosts that have the programs installed.
    Setup(SetupOptions),
    /// Create the cluster of this host, or change it, to match a description.
    Apply(ApplyOptions),
    /// Add nodes to the cluster of this host.
    Add {
        /// Names of the new nodes.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
        #[command(flatten)]
        change_options: ChangeOptions,
    },
    #[command(flatten)]
    Invitation(Invitation),
    /// Remove nodes from the cluster, even if they are down.
    Remove {
        /// Names of the nodes.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
        /// Accept services that stop.
        #[arg(short, long)]
        force: bool,
        #[command(flatten)]
        change_options: ChangeOptions,
    },
    /// Replace a failed node by a new machine.
    Replace(ReplaceOptions),
    /// Continue without hosts or state that are lost. The missing hosts must be off.
    ///
    /// It prints what is kept and what is given up. With --force, it then ends the wait for votes,
    /// the witness, the register, files and clones.
    AcceptLoss(LossOptions),
    /// Add a witness to the running cluster, or remove it.
    #[command(subcommand)]
    Witness(WitnessCommand),
    #[command(flatten)]
    Operate(Operation),
    /// Show the state of the cluster on one screen.
    ///
    /// The most serious problem and its remedy come first, then services, nodes, votes, links and
    /// fencing. The exit status is 1 if something is wrong.
    Status {
        /// Show all nodes, and all problems with their remedies.
        #[arg(long)]
        full: bool,
    },
    /// Show the history of membership, fencing, services and the configuration.
    Log {
        /// Show this many events, the latest ones.
        #[arg(short = 'n', long, value_name = "N", default_value_t = 100)]
        lines: usize,
    },
    /// Diagnose problems of the cluster from all nodes, and print remedies.
    Check {
        /// Check only these nodes.
        #[arg(value_name = "NODE")]
        nodes: Vec<String>,
        /// Connect to no other host: check with the information of this one and its daemon.
        #[arg(long, conflicts_with = "nodes")]
        here: bool,
    },
    /// Collect logs and states of all nodes into one archive, for support.
    ///
    /// It has the configuration without passwords, the history and the links, too.
    Report(ReportOptions),
    /// Wait until nodes are members and the cluster is quorate.
    Wait(WaitOptions),
    /// Show or select the program that forms the cluster on this host: clusterd or corosync.
    Engine {
        /// The engine to switch to. Pacemaker stops before the switch and starts after it.
        engine: Option<Engine>,
        /// Wait for this many members before Pacemaker starts.
        #[arg(long, value_name = "N", default_value_t = 1, requires = "engine")]
        members: u32,
        /// Prepare the start of clusterd.service, which calls this.
        #[arg(long, hide = true, conflicts_with = "engine")]
        claim: bool,
    },
    /// Move a running Corosync cluster to clusterd, while its services keep running.
    Adopt {
        /// Only check whether all nodes can switch.
        #[arg(long)]
        check: bool,
        /// Return to Corosync.
        #[arg(long)]
        back: bool,
    },
    /// Add, change, move, enable, disable and show services.
    #[command(subcommand)]
    Service(ServiceCommand),
    /// Fence a node, or add, change, remove, list and test fence devices.
    #[command(subcommand)]
    Fence(FenceCommand),
    /// Send each event of the cluster to programs and web addresses.
    #[command(subcommand)]
    Alert(AlertCommand),
    /// Change or create the key of the cluster, or exchange the ssh keys of its nodes.
    #[command(subcommand)]
    Key(KeyCommand),
    /// Show and edit cluster.conf, list its versions, and restore one or a backup.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Keep files identical on all nodes: "cluster files --help" lists the commands.
    #[command(disable_help_flag = true)]
    Files {
        /// Arguments of cluster-files.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGUMENT")]
        arguments: Vec<OsString>,
    },
    /// Show whether the cluster daemons run in memory, without the disk of this host.
    #[command(disable_help_flag = true)]
    MemoryRoot {
        /// Arguments of cluster-memory-root.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGUMENT")]
        arguments: Vec<OsString>,
    },
    /// Print the report of this host. Other hosts run this over ssh.
    #[command(hide = true)]
    Look,
    /// Print the part of this host for a report. Other hosts run this over ssh.
    #[command(hide = true)]
    Gather,
    /// Test fence devices or services here. Other hosts run this over ssh.
    #[command(hide = true)]
    Answer,
    /// Test the network. Other hosts run this over ssh.
    #[command(hide = true)]
    Talk,
}

/// Parses the command line. Prints help and usage errors, and returns their exit status.
pub(super) fn parse(arguments: Vec<OsString>, streams: &mut Streams<'_>) -> Result<Options, u8> {
    let unknown = Options::try_parse_from(&arguments)
        .is_err_and(|error| error.kind() == ErrorKind::InvalidSubcommand);
    if unknown && let Some(options) = fence_node(&arguments) {
        return Ok(options);
    }
    let words = arguments.iter().skip(1).filter_map(|it| it.to_str());
    let words: Vec<&str> = words.filter(|word| !word.starts_with('-')).collect();
    if let Some((typed, command)) = pcs::replacement(&words).filter(|_| unknown) {
        // An error of stderr cannot be reported anywhere.
        let _ = writeln!(streams.err, "{NAME}: there is no command \"{typed}\"; use: {command}");
        return Err(EXIT_USAGE);
    }
    parsed(arguments, streams)
}

/// Reads `cluster fence NODE` as `cluster fence node NODE`. Only the name of a configured node is
/// accepted, so that a misspelled command remains a usage error.
fn fence_node(arguments: &[OsString]) -> Option<Options> {
    let mut arguments = arguments.to_vec();
    arguments.insert(arguments.iter().position(|it| it == "fence")? + 1, "node".into());
    let options = Options::try_parse_from(arguments).ok()?;
    let Command::Fence(FenceCommand::Node { node, .. }) = &options.command else { return None };
    let text = read_file(Environment::from_env().file_in_use()).ok()?;
    confdb::load::configuration("", &text).ok()?.cluster.node(node).is_some().then_some(options)
}
