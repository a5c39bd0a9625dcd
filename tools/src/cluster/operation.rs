//! Commands for the daily operation: taking nodes and services out of service, and back.

use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};

use super::command::Status;
use super::flags::{AbsenceOptions, Scope, StepOptions};
use super::{Session, drain, drill, modes};

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub(super) enum Operation {
    /// Move the services away from a node, and start none there until "unstandby".
    Standby {
        /// Name of the node. Default: this host. It remains a member with its votes, and may be
        /// down.
        node: Option<String>,
        #[command(flatten)]
        options: AbsenceOptions,
    },
    /// Let services run on a node again.
    Unstandby {
        /// Name of the node. Default: this host.
        node: Option<String>,
        #[command(flatten)]
        options: StepOptions,
    },
    /// Check services without starting, stopping or moving any, on all nodes.
    Maintenance {
        /// Whether the mode is on.
        mode: Switch,
        #[command(flatten)]
        options: StepOptions,
    },
    /// Move each service to each of its nodes and back, and print the outages.
    ///
    /// This interrupts the services. They return to their nodes also after a failure or an
    /// interrupt. The exit status is 0 only if every move was made and has worked.
    Drill(drill::DrillOptions),
    /// Start the cluster on a node, or on all, and wait for quorum.
    Start {
        #[command(flatten)]
        scope: Scope,
        #[command(flatten)]
        options: StepOptions,
    },
    /// Stop the cluster on a node after moving its services, or on all nodes.
    Stop {
        #[command(flatten)]
        scope: Scope,
        #[command(flatten)]
        options: AbsenceOptions,
    },
    /// Start the cluster on a node, or on all, when the host boots.
    Enable {
        #[command(flatten)]
        scope: Scope,
        #[command(flatten)]
        options: StepOptions,
    },
    /// Do not start the cluster when the host boots.
    Disable {
        #[command(flatten)]
        scope: Scope,
        #[command(flatten)]
        options: StepOptions,
    },
    /// Reboot a node after its services have moved, and wait until it is back.
    Reboot {
        /// Name of the node.
        node: String,
        #[command(flatten)]
        options: AbsenceOptions,
    },
    /// Upgrade the packages of the cluster, one node after the other.
    Upgrade {
        /// Package files to install. Default: the newest packages from the repositories.
        #[arg(value_name = "FILE.deb")]
        files: Vec<PathBuf>,
        #[command(flatten)]
        options: AbsenceOptions,
    },
    /// Stop all nodes, and delete their configurations and keys.
    Destroy {
        /// Name of the cluster, as a confirmation.
        name: String,
        #[command(flatten)]
        options: AbsenceOptions,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(super) enum Switch {
    On,
    Off,
}

impl Session<'_, '_, '_> {
    pub(super) fn operate(&mut self, operation: &Operation) -> Status {
        match operation {
            Operation::Standby { node, options } => {
                self.command(options.steps, |cluster, facts| {
                    modes::standby(cluster, facts, node.as_deref(), true, options.force)
                })
            }
            Operation::Unstandby { node, options } => self.command(*options, |cluster, facts| {
                modes::standby(cluster, facts, node.as_deref(), false, false)
            }),
            Operation::Maintenance { mode, options } => self.command(*options, |cluster, facts| {
                modes::maintenance(cluster, facts, *mode == Switch::On)
            }),
            Operation::Drill(options) => self.drill(options),
            Operation::Start { scope, options } => self.start(scope, *options),
            Operation::Stop { scope, options } => self.stop(scope, options),
            Operation::Enable { scope, options } => self.start_at_boot(true, scope, *options),
            Operation::Disable { scope, options } => self.start_at_boot(false, scope, *options),
            Operation::Reboot { node, options } => self.command(options.steps, |cluster, facts| {
                drain::reboot(cluster, facts, node, options.force)
            }),
            Operation::Upgrade { files, options } => self.upgrade(files, options),
            Operation::Destroy { name, options } => self.destroy(name, options),
        }
    }
}
