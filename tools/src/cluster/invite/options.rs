//! Command line of `cluster invite` and `cluster join`.

use clap::{Args, Subcommand};

use crate::cluster::flags::ChangeOptions;
use os::channel::Token;

/// TCP port of invitations. On RHEL 6, `ricci` used it for the same task, so firewalls may have it
/// open already.
pub(super) const PORT: u16 = 11111;

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub(in crate::cluster) enum Invitation {
    /// Add a node without ssh: print the command to run on the new host, and wait for it.
    Invite(InviteOptions),
    /// Make this host a node. "cluster invite" prints the command on a member.
    Join(JoinOptions),
}

#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub(in crate::cluster) struct InviteOptions {
    /// Name of the new node. Default: the name of the host that joins.
    pub(super) node: Option<String>,
    /// End the invitation after this many seconds.
    #[arg(
        short = 't', long = "timeout", value_name = "SECONDS", default_value_t = 3600,
        value_parser = clap::value_parser!(u32).range(1..=604_800)
    )]
    pub(super) seconds: u32,
    /// TCP port on which this host waits.
    #[arg(long, default_value_t = PORT, value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) port: u16,
    #[command(flatten)]
    pub(super) change_options: ChangeOptions,
}

#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub(in crate::cluster) struct JoinOptions {
    /// Address of the member, with the port if it is not 11111.
    pub(super) address: String,
    /// Token of the invitation. Without it, it is read from standard input, so that other users of
    /// this host cannot see it in the list of processes.
    pub(super) token: Option<Token>,
    #[command(flatten)]
    pub(super) change_options: ChangeOptions,
}
