//! Options that several commands share.

use clap::Args;

// Options of all commands. A doc comment would replace the description of the program.
#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub(super) struct GlobalOptions {
    /// Print one JSON object.
    #[arg(long, global = true)]
    pub(super) json: bool,
    /// Print each step.
    #[arg(short, long, global = true)]
    pub(super) verbose: bool,
    /// Command that connects to other hosts, with its own options. With any other than the
    /// default, new nodes exchange no ssh keys.
    #[arg(long, global = true, env = "CLUSTER_SSH", value_name = "COMMAND")]
    #[arg(default_value = super::DEFAULT_SSH)]
    pub(super) ssh: String,
    /// Become root there with sudo, which must not ask for a password.
    #[arg(long, global = true)]
    pub(super) sudo: bool,
}

/// The nodes that a command applies to.
#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub(super) struct Scope {
    /// Name of the node. Default: this host.
    pub(super) node: Option<String>,
    /// All nodes.
    #[arg(long, conflicts_with = "node")]
    pub(super) all: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Args)]
pub(super) struct StepOptions {
    /// Print the steps without running them.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Time out if a step takes longer than this many seconds.
    #[arg(short = 't', long = "timeout", value_name = "SECONDS", default_value_t = 600)]
    pub(super) seconds: u32,
}

/// Options of commands that take a node out of service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Args)]
pub(super) struct AbsenceOptions {
    /// Accept a loss of quorum, and services that stop or stay.
    #[arg(short, long)]
    pub(super) force: bool,
    #[command(flatten)]
    pub(super) steps: StepOptions,
}

/// Options of commands that add or remove hosts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Args)]
pub(super) struct ChangeOptions {
    /// Print the steps without running them.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Replace the cluster.conf of another cluster, and keep it as cluster.conf.old.
    #[arg(long)]
    pub(super) overwrite: bool,
}

/// Options of commands that change the configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Args)]
pub(super) struct EditOptions {
    /// Print the change of cluster.conf without making it.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Accept services that stop or that some nodes could not start, and a register that waits.
    #[arg(short, long)]
    pub(super) force: bool,
    /// Time out if the services take longer than this many seconds to start.
    #[arg(short = 't', long = "timeout", value_name = "SECONDS", default_value_t = 180)]
    pub(super) seconds: u32,
}

impl EditOptions {
    pub(super) const fn steps(self) -> StepOptions {
        StepOptions { dry_run: self.dry_run, seconds: self.seconds }
    }
}
