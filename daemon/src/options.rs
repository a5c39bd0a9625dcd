//! Command-line options and environment variables of the daemon.
//!
//! The configuration defines a node. Options only locate the configuration, or override it when a
//! tool starts the daemon. Every path has a flag and a variable, so that several nodes can run on
//! one machine.

mod source;
#[cfg(feature = "program")]
pub(crate) mod values;
#[cfg(feature = "program")]
pub mod variables;

use std::net::IpAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

#[cfg(feature = "program")]
use clap::{Parser, builder::FalseyValueParser};
use tracing::level_filters::LevelFilter;

use crate::settings::Overrides;

/// Minimum size of a message of the load generator, bytes. It contains the time of sending.
pub const SMALLEST: usize = 8;

/// Default limit for own messages in flight, bytes. A single larger message is still sent. The
/// daemon disconnects programs when 128 MiB are queued for them, and the messages of all senders
/// add up.
pub const OUTSTANDING: usize = 512 << 10;

/// Runs one node of a cluster, in the foreground.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "program", derive(Parser))]
#[cfg_attr(
    feature = "program",
    command(name = "clusterd", version, about, args_override_self = true)
)]
pub struct Options {
    /// Configuration file of the cluster.
    #[cfg_attr(feature = "program",
        arg(long, env = "CLUSTER_CONF", default_value = source::CLUSTER_CONF))]
    pub config: PathBuf,
    /// Configuration file of Corosync, for hosts without a cluster.conf, and for the loader
    /// corosync.
    #[cfg_attr(feature = "program",
        arg(long, env = "COROSYNC_MAIN_CONFIG_FILE", value_name = "FILE",
            default_value = source::COROSYNC_CONF))]
    pub corosync_config: PathBuf,
    /// The configuration file that is not used, if there are two.
    #[cfg_attr(feature = "program", arg(skip))]
    pub unused_config: Option<PathBuf>,
    /// Whether `config` is the `corosync.conf` only because there is no `cluster.conf`.
    #[cfg_attr(feature = "program", arg(skip))]
    pub falls_back: bool,
    /// Whether the node runs inside a program.
    #[cfg_attr(feature = "program", arg(skip))]
    pub is_embedded: bool,
    /// Source of the configuration: xmlconfig, cluster.conf; corosync, corosync.conf; or
    /// ldapconfig, an LDAP directory, set up as "clusterd directory --help" describes. Its last
    /// good copy is kept in the lib directory. The default is the first of both files that exists.
    #[cfg_attr(feature = "program",
        arg(long, env = "CONFIG_LOADER", value_name = "LOADER", value_parser = values::loader))]
    pub loader: Option<Loader>,
    /// Source of the configuration as CMAN's tools pass it, in a list with other names.
    #[cfg_attr(feature = "program",
        arg(long, env = "COROSYNC_DEFAULT_CONFIG_IFACE", hide = true,
            value_parser = values::loaders))]
    pub loaders: Option<Loader>,
    /// Timeout for the directory, all its servers together.
    #[cfg_attr(feature = "program",
        arg(long, env = "CLUSTER_LOADER_TIMEOUT", value_name = "SECONDS",
            default_value = values::LOADER_TIMEOUT, value_parser = values::some_seconds))]
    pub loader_timeout: Duration,
    /// File with the settings that differ on this host; default: `local.conf` beside the
    /// configuration. The file is optional.
    #[cfg_attr(feature = "program", arg(long, env = "CLUSTER_LOCAL_CONF", value_name = "FILE"))]
    pub local_config: Option<PathBuf>,
    /// Directory of the socket and the lock.
    #[cfg_attr(
        feature = "program",
        arg(long, env = "CLUSTER_RUN_DIR", default_value = "/run/cluster")
    )]
    pub run_dir: PathBuf,
    /// Directory of the persistent state of this node.
    #[cfg_attr(
        feature = "program",
        arg(long, env = "CLUSTER_LIB_DIR", default_value = os::paths::DEFAULT_LIB_DIR)
    )]
    pub lib_dir: PathBuf,
    /// Directory of the log.
    #[cfg_attr(
        feature = "program",
        arg(long, env = "CLUSTER_LOG_DIR", default_value = "/var/log/cluster")
    )]
    pub log_dir: PathBuf,
    /// Configured node that this host is, if its host name does not match one.
    #[cfg_attr(feature = "program", arg(long, short = 'n', env = "CMAN_NODENAME"))]
    pub node_name: Option<String>,
    /// Lowest severity to log: error, warn, info, debug, trace or off.
    #[cfg_attr(feature = "program", arg(long, env = "CLUSTER_LOG_LEVEL", default_value = "info"))]
    pub log_level: LevelFilter,
    /// Log everything; any number except 0 turns this on.
    #[cfg_attr(feature = "program",
        arg(long, env = "CMAN_DEBUG", value_name = "N", default_value_t = 0,
            value_parser = values::level))]
    pub debug: u32,
    /// Read no configuration, and join a cluster that has none.
    #[cfg_attr(feature = "program",
        arg(long, env = "CMAN_NOCONFIG", value_parser = FalseyValueParser::new()))]
    pub no_config: bool,
    /// Do not lock memory or raise the priority.
    #[cfg_attr(feature = "program", arg(long, env = "CLUSTER_NO_REALTIME"))]
    pub no_realtime: bool,
    /// Write "ready" and a newline to this descriptor when serving, or the reason for a failure.
    #[cfg_attr(feature = "program", arg(long, value_name = "N"))]
    pub ready_fd: Option<u32>,
    /// Settings that override the configuration.
    #[cfg_attr(feature = "program", command(flatten))]
    pub before: Before,
    /// Send messages to measure the ring, then leave.
    #[cfg_attr(feature = "program", command(flatten))]
    pub measure: Measure,
}

/// Source of the configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Loader {
    #[default]
    File,
    /// An LDAP directory.
    Directory,
    /// The configuration file of Corosync.
    Corosync,
}

/// Settings that override the configuration, as `cman_tool join` passes them on.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "program", derive(clap::Args))]
#[cfg_attr(feature = "program", command(next_help_heading = "Before the configuration"))]
pub struct Before {
    /// Multicast group.
    #[cfg_attr(feature = "program", arg(long, env = "CMAN_MCAST_ADDR", value_name = "ADDRESS"))]
    pub multicast: Option<IpAddr>,
    /// Port for data; tokens use the port below.
    #[cfg_attr(feature = "program", arg(long, env = "CMAN_IP_PORT"))]
    pub port: Option<u16>,
    /// Votes of this node.
    #[cfg_attr(feature = "program", arg(long, env = "CMAN_VOTES"))]
    pub votes: Option<u32>,
    /// Votes of the whole cluster.
    #[cfg_attr(feature = "program", arg(long, env = "CMAN_EXPECTEDVOTES"))]
    pub expected_votes: Option<u32>,
    /// File with the key.
    #[cfg_attr(feature = "program", arg(long, env = "CMAN_KEYFILE", value_name = "FILE"))]
    pub keyfile: Option<PathBuf>,
    /// Two-node mode: two nodes with one vote each, and one vote is enough.
    #[cfg_attr(feature = "program",
        arg(long, env = "CMAN_2NODE", value_parser = FalseyValueParser::new()))]
    pub two_node: bool,
    /// Id of this node.
    #[cfg_attr(feature = "program", arg(long, env = "CMAN_NODEID", value_name = "ID"))]
    pub node_id: Option<NonZeroU32>,
    /// Name of the cluster, if no configuration sets it.
    #[cfg_attr(feature = "program", arg(long, env = "CMAN_CLUSTER_NAME", value_name = "NAME"))]
    pub cluster_name: Option<String>,
}

/// Options of `clusterd load`, the load generator that runs beside this node.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "program", derive(clap::Args))]
#[cfg_attr(feature = "program", command(next_help_heading = "Measuring"))]
pub struct Measure {
    /// Size of the messages in bytes, and number of sending nodes (the lowest ids; default: all).
    #[cfg_attr(feature = "program",
        arg(long, value_name = "SIZE[,SENDERS]", value_parser = values::load))]
    pub load: Option<Load>,
    /// How long to send.
    #[cfg_attr(feature = "program",
        arg(long, value_name = "SECONDS", default_value = "10", value_parser = values::seconds))]
    pub load_seconds: Duration,
    /// Maximum bytes of own messages in flight; 1 sends one message at a time.
    #[cfg_attr(feature = "program", arg(long, value_name = "BYTES", default_value_t = OUTSTANDING))]
    pub load_window: usize,
}

/// Messages of the load generator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Load {
    /// Size of a message, bytes.
    pub size: usize,
    /// Number of sending nodes; `None` for all.
    pub senders: Option<usize>,
}

impl Options {
    /// Path of the file with the settings that differ on this host.
    #[must_use]
    pub fn local_config(&self) -> PathBuf {
        let beside = || self.config.with_file_name("local.conf");
        self.local_config.clone().unwrap_or_else(beside)
    }

    /// Source of the configuration, from all options and variables together: a directory, or the
    /// file that [`Options::locate`] has selected.
    #[must_use]
    pub fn loader(&self) -> Loader {
        match self.loader.or(self.loaders) {
            Some(Loader::Directory) if !self.no_config => Loader::Directory,
            Some(_) | None => Loader::File,
        }
    }

    /// Path of the configuration that this node uses: the file, or its copy of the directory's
    /// configuration.
    #[must_use]
    pub fn config_path(&self) -> PathBuf {
        match self.loader() {
            Loader::File | Loader::Corosync => self.config.clone(),
            Loader::Directory => self.lib_dir.join("cluster.conf"),
        }
    }

    /// Settings that override the configuration, in the form that `settings` takes.
    #[must_use]
    pub fn overrides(&self) -> Overrides {
        if self.is_embedded {
            return Overrides::embedded();
        }
        let Before {
            multicast,
            port,
            votes,
            expected_votes,
            keyfile,
            two_node,
            node_id,
            cluster_name: _,
        } = self.before.clone();
        Overrides {
            group: multicast,
            port,
            votes,
            expected_votes,
            keyfile,
            two_node,
            node_id,
            unlisted: self.no_config,
            no_bypass: false,
        }
    }
}

#[cfg(test)]
mod tests;
