//! Command line of `cluster service`.

use clap::{Args, Subcommand};

use crate::cluster::flags::AbsenceOptions;
use crate::cluster::flags::EditOptions;

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub(in crate::cluster) enum ServiceCommand {
    /// Add a service and start it.
    Add {
        /// Name of the service.
        name: String,
        #[command(flatten)]
        parts: Box<Parts>,
        /// Run an instance on every node, or on those of --only.
        #[arg(long)]
        clone: bool,
        /// Run the first ocf resource on every node, and promote it on one. All other resources run
        /// only on that node.
        #[arg(long)]
        promotable: bool,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Change the attributes of a service and of its resources.
    ///
    /// Options for resources change the one of the same type, and add it if there is none.
    Change {
        /// Name of the service.
        name: String,
        #[command(flatten)]
        parts: Box<Parts>,
        /// Add the resources, even if the service has others of the same type.
        #[arg(long)]
        also: bool,
        /// Remove this resource, such as ip or ip:192.168.10.100.
        #[arg(long, value_name = "TYPE[:NAME]")]
        without: Vec<String>,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Stop a service and remove it.
    Remove {
        /// Name of the service.
        name: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// List all services with their resources.
    List,
    /// Show the state of a service, its reason, and the nodes that may run it.
    Show {
        /// Name of the service. Default: all.
        name: Option<String>,
    },
    /// Move a service to another node. Those that run with it follow.
    Move {
        #[command(flatten)]
        target: Target,
        /// Name of the node. Default: the best other one.
        node: Option<String>,
    },
    /// Promote an instance of a promotable clone although its data may be old.
    ///
    /// Writes that it has missed are lost. cluster status names this command when it is needed.
    Promote {
        #[command(flatten)]
        target: Target,
        /// Name of the node of the instance.
        node: String,
    },
    /// Start a service, now and after a restart of all nodes.
    Enable(Target),
    /// Stop a service until it is enabled, also after a restart of all nodes.
    ///
    /// A service whose stop has failed must stop at another attempt. --force instead confirms that
    /// nothing of it runs.
    Disable(Target),
    /// Restart a service on its node.
    Restart(Target),
    /// Let the systemd units of a running service read their configuration again.
    Reload(Target),
    /// Leave a service as it is: it is neither checked nor recovered.
    Freeze(Target),
    /// Check and recover a frozen service again.
    Unfreeze(Target),
    /// Forget the failed starts and the restarts of a service.
    Clear(Target),
}

/// The service of an operation.
#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub(in crate::cluster) struct Target {
    /// Name of the service or clone.
    pub(super) name: String,
    #[command(flatten)]
    pub(super) options: AbsenceOptions,
}

/// Resources and attributes of a service.
#[derive(Clone, PartialEq, Eq, Debug, Default, Args)]
pub(in crate::cluster) struct Parts {
    /// Address that moves with the service. One outside of the nodes' subnets needs the interface.
    #[arg(long, value_name = "ADDRESS/PREFIX[%INTERFACE]")]
    pub(super) ip: Vec<String>,
    /// Shell command that asks the provider to move a floating address to this node.
    #[arg(long, value_name = "COMMAND")]
    pub(super) claim: Option<String>,
    /// Shell command that exits with 0 if that address is at this node, and with 1 if it is not.
    #[arg(long, value_name = "COMMAND")]
    pub(super) claimed: Option<String>,
    /// File system; the type can be omitted.
    #[arg(long, value_name = "DEVICE:MOUNTPOINT[:TYPE]")]
    pub(super) fs: Vec<String>,
    /// systemd unit.
    #[arg(long, value_name = "UNIT")]
    pub(super) systemd: Vec<String>,
    /// PostgreSQL server of this node, such as 15/main. Each other node gets a copy.
    #[arg(long, value_name = "VERSION/NAME[,min_copies=2]")]
    pub(super) postgresql: Option<String>,
    /// Program with the actions start, stop and status.
    #[arg(long, value_name = "FILE")]
    pub(super) script: Vec<String>,
    /// Health check: the response must have a status below 400.
    ///
    /// Each check takes further attributes after commas: interval=1, timeout=2, failures=3 and
    /// grace=30, and this one status=200-399 and text=TEXT. A backslash escapes a comma.
    #[arg(long, value_name = "URL[,ATTRIBUTE=VALUE...]")]
    pub(super) check_http: Vec<String>,
    /// Health check: the server must accept a connection, and with text=TEXT send that.
    #[arg(long, value_name = "HOST:PORT[,...]")]
    pub(super) check_tcp: Vec<String>,
    /// Health check: the service moves to a node whose pings this address answers.
    #[arg(long, value_name = "ADDRESS[,...]")]
    pub(super) check_gateway: Vec<String>,
    /// Health check: this shell command must exit with 0.
    #[arg(long, value_name = "COMMAND[,...]")]
    pub(super) check_command: Vec<String>,
    /// Resource of any type: ccs_tool explain rm lists the types and their attributes.
    #[arg(long, value_name = "TYPE:ATTRIBUTE=VALUE,...")]
    pub(super) resource: Vec<String>,
    /// Shell command that must exit with 0 on the other nodes that may get the service. "" removes
    /// it.
    #[arg(long, value_name = "COMMAND")]
    pub(super) ready: Option<String>,
    /// Nodes in the order of preference; other nodes can run the service too. "" removes them.
    #[arg(long, value_name = "NODE,...", value_delimiter = ',')]
    pub(super) prefer: Vec<String>,
    /// The only nodes that can run the service, in the order of preference. "" allows all nodes.
    #[arg(long, value_name = "NODE,...", value_delimiter = ',', conflicts_with = "prefer")]
    pub(super) only: Vec<String>,
    /// With --prefer or --only: move back when a node that comes earlier in the list joins.
    #[arg(long)]
    pub(super) failback: bool,
    /// Time between two status checks of each resource, such as 10 or 2m. "" restores the defaults.
    #[arg(long, value_name = "TIME")]
    pub(super) status_interval: Option<String>,
    /// Name of an existing failover domain.
    #[arg(long, conflicts_with_all = ["prefer", "only"])]
    pub(super) domain: Option<String>,
    /// Run on the node of this service or of an instance of this clone, and only while that one
    /// runs. "" removes this.
    #[arg(long, value_name = "SERVICE")]
    pub(super) with: Option<String>,
    /// Never run on the same node as these services. "" removes this.
    #[arg(long, value_name = "SERVICE,...", value_delimiter = ',')]
    pub(super) apart_from: Vec<String>,
    /// When another node may take over from a lost one: after its fencing (the default), or when
    /// its lease has ended, which needs no fence device.
    #[arg(long, value_name = "fence|lease", value_parser = ["fence", "lease"])]
    #[arg(hide_possible_values = true)]
    pub(super) takeover: Option<String>,
    /// After a failure: restart, relocate, disable or restart-disable.
    #[arg(long, value_name = "POLICY")]
    pub(super) recovery: Option<String>,
    /// Other attributes of the service, such as exclusive=1. An empty value removes one.
    #[arg(value_name = "ATTRIBUTE=VALUE")]
    pub(super) attributes: Vec<String>,
}
