//! The typed interface between the library and its embedded node.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use confdb::{Cluster, Reading, TreeError};
use tokio::net::UnixStream;
use tokio::sync::{oneshot, watch};

use super::configuration::{Configuration, InUse};
use crate::settings::KeySource;
use crate::shell::Shell;
use crate::shell::start::{StartError, embedded};
use crate::stack::Arbiter;

/// Everything that the daemon reads from its command line and its files.
#[derive(Clone, Debug)]
pub struct Setup {
    pub configuration: Configuration,
    /// The entry of this node in the list of voters.
    pub name: String,
    pub key: KeySource,
    /// Local address for data, with a port of at least 2.
    pub bind: Option<SocketAddr>,
    /// Directory for the ring sequence and the boot epoch. Without it they come from the clock.
    pub state_dir: Option<PathBuf>,
    /// Directory for a socket that the tools can connect to.
    pub run_dir: Option<PathBuf>,
}

/// The program's side of an embedded node.
#[derive(Debug)]
pub struct Handle {
    node: embedded::Handle,
    in_use: watch::Receiver<InUse>,
}

/// Opens the sockets of a node, after waiting until its own name resolves. The caller spawns
/// [`Shell::run`]. The node leaves the cluster when the sender of `stop` is used or dropped.
///
/// # Errors
/// The configuration is invalid, or a port or directory cannot be used.
pub async fn start(
    setup: Setup,
    stop: oneshot::Receiver<()>,
) -> Result<(Shell, Handle), StartError> {
    let Setup { configuration, name, key, bind, state_dir, run_dir } = setup;
    let invalid = |why: TreeError| StartError::Unconfigured(why.to_string());
    let tree = configuration.tree().map_err(invalid)?;
    let Reading { cluster, warnings } = Cluster::read(&tree).map_err(StartError::Configuration)?;
    let loaded = confdb::Configuration { tree, cluster, warnings };
    let text = configuration.text().map_err(invalid)?.into_bytes().into();
    let setup = embedded::Setup { text, name, key, state_dir, run_dir };
    let (mut shell, node) = embedded::start_loaded(setup, loaded, bind, stop).await?;
    let (activated, in_use) = watch::channel(InUse::Embedded(configuration));
    shell.activated = Some(activated);
    Ok((shell, Handle { node, in_use }))
}

impl Handle {
    /// Opens a connection that speaks the client protocol.
    ///
    /// # Errors
    /// The node has ended, or the process has no free file descriptor.
    pub async fn connect(&self) -> io::Result<UnixStream> {
        self.node.connect().await
    }

    /// Sets the version that the next reload request proposes to the cluster.
    ///
    /// # Errors
    /// As [`Configuration::text`].
    pub fn set_candidate(&self, configuration: &Configuration) -> Result<(), TreeError> {
        self.node.set_candidate(configuration.text()?.into_bytes().into());
        Ok(())
    }

    /// Subscribes to the configuration in use. The value changes before a client receives any
    /// message or reply that follows the switch. The channel ends with the shell.
    #[must_use]
    pub fn in_use(&self) -> watch::Receiver<InUse> {
        self.in_use.clone()
    }
}

/// Makes an embedded node use the latest arbiter of its program on each new ring.
pub fn follow_arbiter(shell: &mut Shell, mut arbiter: watch::Receiver<Option<Arbiter>>) {
    arbiter.mark_changed();
    shell.arbiter = Some(arbiter);
}
