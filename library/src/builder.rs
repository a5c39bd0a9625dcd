//! Settings for the start of an embedded node, and for the connection to a daemon.

mod guests;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use daemon::settings::KeySource;
use tokio::io::AsyncRead;

use crate::backup::Backup;
use crate::configuration::Configuration;
use crate::host::local::Local;
use crate::host::system::{System, blocking, random, wall};
use crate::node::Options;
use crate::replication::Seeds;
use crate::{Error, Node};

/// Limits for the length of a key, bytes. A daemon uses 128 bytes of its key file.
const MIN_KEY: usize = 16;
const MAX_KEY: usize = 128;

/// Settings of an embedded node, from [`Node::builder`]. All except the directories, the bind
/// address and the transfer port must be the same on all nodes.
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    configuration: Configuration,
    key: KeySource,
    duplicate: Option<u32>,
    local: Local,
    options: Options,
    #[cfg(feature = "witness")]
    witness: Option<crate::Witness>,
}

impl Builder {
    pub(crate) fn new(cluster: &str, key: &[u8]) -> Self {
        Self {
            configuration: Configuration::new(cluster),
            key: KeySource::Configured(key.to_vec()),
            duplicate: None,
            local: Local::default(),
            options: Options::default(),
            #[cfg(feature = "witness")]
            witness: None,
        }
    }

    /// Adds nodes, including this one: an id from 1, and the host name or IP address at which the
    /// others reach the node. Names may resolve late, and their addresses may change.
    ///
    /// `HOST:PORT` or `[IPV6]:PORT` gives a node its own port, for UDP and TCP. It uses the UDP
    /// port below, too, so the ports on one host must differ by at least 2.
    ///
    /// After [`Node::add_voter`] or [`Node::remove_voter`], the list in the log is used
    /// instead.
    pub fn voters<H: Into<String>>(mut self, voters: impl IntoIterator<Item = (u32, H)>) -> Self {
        for (id, host) in voters {
            if self.configuration.voters.insert(id, host.into()).is_some() {
                self.duplicate = Some(id);
            }
        }
        self
    }

    /// Accepts a second key, to change the key while the cluster runs. First give all voters and
    /// guests this setting, in a rolling restart. In a second one, pass the new key to
    /// [`Node::builder`], and remove this setting. The voters cannot be changed in between.
    pub fn next_key(mut self, key: impl AsRef<[u8]>) -> Self {
        self.local.next_key = Some(KeySource::Configured(key.as_ref().to_vec()));
        self
    }

    /// Sets the local address of this node, if it is not the one in the list of voters: behind NAT,
    /// or in a container with published ports. The address may be `0.0.0.0` or `[::]`, and port 0
    /// stands for the announced port. The node uses this port for UDP and TCP, and the UDP port
    /// below it. The announced ports must be forwarded to them.
    pub fn bind(mut self, address: impl Into<SocketAddr>) -> Self {
        self.local.bind = Some(address.into());
        self
    }

    /// Sets the UDP port of the voters that have none in the list. They use the port below it, too.
    /// The default is 5405.
    pub const fn port(mut self, port: u16) -> Self {
        self.configuration.port = port;
        self
    }

    /// Sets the time after which a silent node is removed from the view (the token timeout). While
    /// the ring orders them ([`Status::sequencer`](crate::Status::sequencer)), writes and the
    /// renewals of leases pause for up to 1.5 times this when any host fails. So a lease should
    /// last at least twice as long. [`Node::lead`] refuses a lease that is not longer than the
    /// value given here. The default is 300 ms.
    pub const fn failure_timeout(mut self, timeout: Duration) -> Self {
        self.configuration.failure_timeout = timeout;
        self.options.failure_timeout = Some(timeout);
        self
    }

    /// Keeps a node in memory from starting empty: it waits with
    /// [`Wait::NoCluster`](crate::Wait::NoCluster) until it reaches voters with a state. So after a
    /// restart of all nodes, the operator must found the cluster again.
    ///
    /// This has no effect with [`Builder::state_dir`], where no start founds a cluster.
    pub const fn join_only(mut self) -> Self {
        self.options.is_join_only = true;
        self
    }

    /// Keeps all replicas in this directory, so that acknowledged writes survive a power failure of
    /// all nodes. Without it they are kept in memory. The directory may be deleted while the node
    /// is stopped, but never copied to another node or reset to an earlier state.
    ///
    /// Empty directories found no cluster. An operator does that once, with `clusterd-admin found`.
    pub fn state_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.local.state_dir = Some(dir.into());
        self
    }

    /// Opens the socket `clusterd.sock` in this directory. Tools such as `cman_tool` use it if
    /// `CLUSTER_RUN_DIR` names the directory.
    pub fn run_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.local.run_dir = Some(dir.into());
        self
    }

    /// Sets the TCP port on which the replicas of other nodes connect to this one, for a firewall.
    /// The default is any free port. If they cannot connect, commands and states travel on the
    /// ring, which is slower.
    ///
    /// With [`Builder::bind`] or a port in the list of voters, the default is the port of the node.
    /// A port that is set here is announced unchanged, so NAT must keep its number.
    pub const fn transfer_port(mut self, port: u16) -> Self {
        self.local.transfer_port = port;
        self
    }

    /// Gives two voters a witness, so that any one of the three may fail. It takes a URL, or a
    /// [`Witness`](crate::Witness) with further settings. It is in use while there are exactly two
    /// voters, and both have the same address: see [`Status::risk`](crate::Status::risk).
    ///
    /// This needs the feature `witness`, and [`Builder::state_dir`] on all voters. A node that uses
    /// a daemon cannot have a witness.
    #[cfg(feature = "witness")]
    pub fn witness(mut self, witness: impl Into<crate::Witness>) -> Self {
        self.witness = Some(witness.into());
        self
    }

    /// Starts the voter with this id, as tasks of the current runtime. Waits until its own name
    /// resolves, and not for other nodes. Cancel safe: the node stops again. Waits for up to 15
    /// seconds for a port or directory that is in use, so it can be repeated at once.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a setting. [`Error::Io`] if a port or directory cannot be used, or
    /// the system is not Linux.
    pub async fn start(self, id: u32) -> Result<Node, Error> {
        self.start_with(id, None).await
    }

    /// Makes a new cluster from a stream of [`Node::backup`], and starts that voter.
    /// Start all other voters with [`Builder::start`]. Each needs an empty [`Builder::state_dir`].
    /// The name of the cluster, its key and its voters may differ from the old ones.
    ///
    /// No lease is held in the new cluster. Its tokens and revisions are higher than all of the old
    /// one, also those after the backup, if the wall clocks are right. Stop the old cluster first.
    ///
    /// **Call it only at an operator's request.** An empty directory does not prove that the
    /// cluster is gone, and each call makes another one.
    ///
    /// Cancel safe: the directory gets the whole backup or none of it.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the backup is truncated or damaged, or the directory has a state.
    /// Otherwise as [`Builder::start`].
    pub async fn restore(self, id: u32, backup: impl AsyncRead + Unpin) -> Result<Node, Error> {
        let seeds = read_backup(backup, self.configuration.cluster.clone()).await?;
        self.start_with(id, Some(seeds)).await
    }

    async fn start_with(self, id: u32, seeds: Option<Seeds>) -> Result<Node, Error> {
        self.check()?;
        let Self { configuration, key, local, options, .. } = self;
        let application = configuration.cluster.clone();
        #[cfg(feature = "witness")]
        let client = match (self.witness, &key) {
            (Some(witness), KeySource::Configured(secret)) => {
                let derive = |secret| witness::seal::Key::derive(&application, secret);
                let next = if let Some(KeySource::Configured(it)) = &local.next_key {
                    Some(derive(it))
                } else {
                    None
                };
                Some(witness.open(derive(secret), next, local.state_dir.as_deref()).await?)
            }
            (_, _) => None,
        };
        let state_dir = local.state_dir.clone();
        let system = System::embed(id, configuration, key, local).await?;
        system.restore(seeds).await?;
        let host = system.into_host();
        #[cfg(feature = "witness")]
        let options = match client {
            Some(client) => Options { witness: Some(client.start(id, &*host).await?), ..options },
            None => options,
        };
        Ok(Node::new(host, id, &application, options).await?.with_admin(state_dir).await)
    }

    fn check(&self) -> Result<(), Error> {
        for key in std::iter::once(&self.key).chain(&self.local.next_key) {
            if let KeySource::Configured(key) = key
                && !(MIN_KEY..=MAX_KEY).contains(&key.len())
            {
                let size = key.len();
                let text = format!("the key has {size} bytes, and needs {MIN_KEY} to {MAX_KEY}");
                return Err(Error::Invalid(text));
            }
        }
        if self.local.next_key.as_ref() == Some(&self.key) {
            return Err(Error::Invalid("next_key is the key in use: remove it".to_owned()));
        }
        if let Some(id) = self.duplicate {
            return Err(Error::Invalid(format!("two voters have the id {id}")));
        }
        Ok(())
    }
}

/// Settings for the use of the daemon on this host, from [`Node::connect`]. Such a node has no
/// witness: that of the daemon gives quorum, and does not count for leases, maps and machines.
#[derive(Clone, Debug)]
#[must_use]
pub struct Connector {
    application: String,
    local: Local,
    is_join_only: bool,
}

impl Connector {
    pub(crate) fn new(application: &str) -> Self {
        Self { application: application.to_owned(), local: Local::default(), is_join_only: false }
    }

    /// Sets the directory with the sockets of `clusterd` and `fenced`. By default, the variables
    /// `CLUSTER_SOCKET` and `CLUSTER_RUN_DIR` apply, and then `/run/cluster`.
    pub fn run_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.local.run_dir = Some(dir.into());
        self
    }

    /// Like [`Builder::state_dir`].
    pub fn state_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.local.state_dir = Some(dir.into());
        self
    }

    /// Like [`Builder::join_only`].
    pub const fn join_only(mut self) -> Self {
        self.is_join_only = true;
        self
    }

    /// Like [`Builder::transfer_port`]. Each application on a host needs another port.
    pub const fn transfer_port(mut self, port: u16) -> Self {
        self.local.transfer_port = port;
        self
    }

    /// Connects to the daemon. After that, the node connects again whenever the daemon restarts.
    /// Waits for up to 15 seconds for a state directory that is in use. Cancel safe.
    ///
    /// # Errors
    /// [`Error::Io`] if the daemon is not running or the directory cannot be used.
    pub async fn start(self) -> Result<Node, Error> {
        self.start_with(None).await
    }

    /// Like [`Builder::restore`].
    ///
    /// # Errors
    /// As [`Builder::restore`] and [`Connector::start`].
    pub async fn restore(self, backup: impl AsyncRead + Unpin) -> Result<Node, Error> {
        let seeds = read_backup(backup, self.application.clone()).await?;
        self.start_with(Some(seeds)).await
    }

    async fn start_with(self, seeds: Option<Seeds>) -> Result<Node, Error> {
        let variable = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
        let socket = variable("CLUSTER_SOCKET").filter(|_| self.local.run_dir.is_none());
        let run_dir = self.local.run_dir.clone().or_else(|| variable("CLUSTER_RUN_DIR"));
        let run_dir = run_dir.unwrap_or_else(|| "/run/cluster".into());
        let socket = socket.unwrap_or_else(|| run_dir.join("clusterd.sock"));
        let state_dir = self.local.state_dir.clone();
        let (system, id) = System::connect(socket, self.local).await?;
        system.restore(seeds).await?;
        let (run_dir, is_join_only) = (Some(run_dir), self.is_join_only);
        let options = Options { run_dir, is_join_only, ..Options::default() };
        let node = Node::new(system.into_host(), id, &self.application, options).await?;
        Ok(node.with_admin(state_dir).await)
    }
}

async fn read_backup(input: impl AsyncRead + Unpin, application: String) -> Result<Seeds, Error> {
    let (backup, random) = (Backup::read(input).await?, fastrand::Rng::with_seed(random()?));
    blocking(move || backup.into_seeds(&application, wall(), random)).await
}
