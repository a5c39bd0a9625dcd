//! Command line of `cluster fence`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use crate::cluster::flags::EditOptions;
use crate::cluster::flags::{AbsenceOptions, StepOptions};

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub(in crate::cluster) enum FenceCommand {
    /// Add a fence device, and use it for these nodes.
    ///
    /// Missing arguments of the agent are asked for on the terminal. The device is tested first.
    /// The name "watchdog" needs no agent: it finds or loads the watchdog of each node.
    Add {
        /// Name of the device.
        name: String,
        /// Fence agent, such as fence_ipmilan.
        #[arg(long)]
        agent: Option<String>,
        #[command(flatten)]
        device: DeviceOptions,
    },
    /// Change the arguments of a fence device, or the nodes that it fences.
    Change {
        /// Name of the device.
        name: String,
        #[command(flatten)]
        device: DeviceOptions,
        /// Do not fence this node with the device any more.
        #[arg(long, value_name = "NODE")]
        without: Vec<String>,
    },
    /// Remove a fence device.
    Remove {
        /// Name of the device.
        name: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// List all fence devices with their nodes.
    List,
    /// Test all fence devices, without fencing a node.
    Check,
    /// Switch a node off with its fence devices. The word "node" may be omitted.
    Node {
        /// Name of the node.
        node: String,
        #[command(flatten)]
        options: AbsenceOptions,
    },
    /// Confirm that a lost node is off, after you have made sure. Others then start its services.
    Confirm {
        /// Name of the node.
        node: String,
        #[command(flatten)]
        options: StepOptions,
    },
    /// Show which nodes were fenced, when and why.
    History,
    /// For Pacemaker: remove a silent node as soon as its fence device reports that it is off.
    ///
    /// Uses the devices with the meta attribute trust_status=1. cluster-fence-watch.service runs
    /// this command.
    Watch,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Args)]
pub(in crate::cluster) struct DeviceOptions {
    /// A node that the device fences, with its port if the device has several.
    #[arg(long = "node", value_name = "NODE[:PORT]", value_delimiter = ',')]
    pub(super) nodes: Vec<String>,
    /// Fence method of the nodes; default: one with the name of the device, tried after the others.
    /// All devices of a method are switched off together.
    #[arg(long)]
    pub(super) method: Option<String>,
    /// Remove a silent node after a second if the device reports that it is off. Ignored for
    /// agents whose "off" can mean migrated or suspended. The argument trust_status=0 turns this
    /// off.
    #[arg(long)]
    pub(super) trust_status: bool,
    /// Confirm that the nodes are never paused, suspended or migrated. A watchdog in a virtual
    /// machine needs that.
    #[arg(long)]
    pub(super) never_paused: bool,
    /// File with the password; - for standard input.
    #[arg(long, value_name = "FILE")]
    pub(super) password_file: Option<PathBuf>,
    #[command(flatten)]
    pub(super) options: EditOptions,
    /// Arguments of the agent, such as ip=10.0.0.1. Other users of this host can read them while
    /// the command runs, so omit the password, or use --password-file.
    #[arg(value_name = "ARGUMENT=VALUE")]
    pub(super) arguments: Vec<String>,
}

/// The fence method of `cluster setup`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Args)]
pub(in crate::cluster) struct SetupFencing {
    /// Fence the nodes with their watchdogs, as "fence add watchdog" does.
    #[arg(long, value_name = "METHOD")]
    pub(super) fence: Option<SetupMethod>,
    /// With --fence: confirm that virtual machines are never paused, suspended or migrated.
    #[arg(long, requires = "fence")]
    pub(super) never_paused: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(super) enum SetupMethod {
    Watchdog,
}
