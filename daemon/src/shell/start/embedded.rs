//! Runs the shell inside another program, on the runtime of that program. It installs no signal
//! handler and no subscriber, reads no environment variable, and needs no file. A process can have
//! several such nodes.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use confdb::cluster::local::LocalError;
use confdb::{Cluster, Reading, TreeError};
use tokio::net::UnixStream;
use tokio::sync::{mpsc, oneshot, watch};
use totem::RingSeq;
use totem::seal::epoch;
use tracing::level_filters::LevelFilter;
use tracing::warn;

use super::evaluate::Evaluation;
use super::persistent_state::{PersistentState, recall};
use super::voter::Voter;
use super::{Lock, Prepared, StartError, announce, open};
use crate::configuration::{Configuration, InUse, SOURCE};
use crate::ipc::credentials::Policy;
use crate::ipc::listener::ListeningSocket;
use crate::ipc::translate::context::ReplyContext;
use crate::ipc::{self, Ipc};
use crate::names::Known;
use crate::net::errors::NetError;
use crate::net::identity;
use crate::options::{Before, Loader, Measure, Options};
use crate::settings::{KeySource, Settings};
use crate::shell::disk::{Store, make_dir};
use crate::shell::ready::Readiness;
use crate::shell::reload::Reload;
use crate::shell::signals::Signals;
use crate::shell::{Shell, clock};
use crate::stack::{Arbiter, StoredConfiguration};

/// Interval between lookups of the node's own name, while it does not resolve.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// Number of new connections of the program that can wait for the node.
const BACKLOG: usize = 64;

/// Everything that the daemon reads from its command line and its files.
#[derive(Clone, Debug)]
pub struct Setup {
    pub configuration: Configuration,
    /// The entry of this node in the list of voters.
    pub name: String,
    pub key: KeySource,
    /// A further key, which the node accepts, and uses as soon as another node does.
    pub next_key: Option<KeySource>,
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
    connections: mpsc::Sender<UnixStream>,
    candidate: watch::Sender<Arc<[u8]>>,
    in_use: watch::Receiver<InUse>,
}

/// The shell's side of an embedded node.
#[derive(Debug)]
pub(super) struct Program {
    voter: Voter,
    connections: mpsc::Receiver<UnixStream>,
    candidate: watch::Receiver<Arc<[u8]>>,
    stop: oneshot::Receiver<()>,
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
    let invalid = |why: TreeError| StartError::Unconfigured(why.to_string());
    let tree = setup.configuration.tree().map_err(invalid)?;
    let Reading { cluster, warnings } = Cluster::read(&tree).map_err(StartError::Configuration)?;
    let loaded = confdb::Configuration { tree, cluster, warnings };
    let text: Arc<[u8]> = setup.configuration.text().map_err(invalid)?.into_bytes().into();
    let (key, next_key) = (setup.key.clone(), setup.next_key.clone());
    let voter = Voter { options: options(&setup), key, next_key, bind: setup.bind };
    let mut attempts = 0_u32;
    let prepared = loop {
        let (setup, loaded, voter) = (setup.clone(), loaded.clone(), voter.clone());
        let text = Arc::clone(&text);
        let job = move || prepare(&setup, text, loaded, &voter);
        let prepared = tokio::task::spawn_blocking(job).await;
        match prepared.map_err(|why| StartError::System("start", why.to_string()))? {
            Err(StartError::Local(LocalError::Unresolved(name))) => {
                attempts += 1;
                if attempts.is_power_of_two() {
                    warn!(target: "MAIN", "waiting for an address of {name}, which is this node");
                }
                tokio::time::sleep(LOOKUP_INTERVAL).await;
            }
            prepared => break prepared?,
        }
    };
    let options = voter.options.clone();
    let (connect, connections) = mpsc::channel(BACKLOG);
    let (propose, candidate) = watch::channel(text);
    let program = Some(Program { voter, connections, candidate, stop });
    let mut shell = open(&options, Prepared { program, ..prepared })?(Readiness::silent());
    let (activated, in_use) = watch::channel(InUse::Embedded(setup.configuration));
    shell.activated = Some(activated);
    Ok((shell, Handle { connections: connect, candidate: propose, in_use }))
}

/// Makes an embedded node use the latest arbiter of its program on each new ring.
pub fn follow_arbiter(shell: &mut Shell, mut arbiter: watch::Receiver<Option<Arbiter>>) {
    arbiter.mark_changed();
    shell.arbiter = Some(arbiter);
}

impl Handle {
    /// Opens a connection that speaks the client protocol.
    ///
    /// # Errors
    /// The node has ended, or the process has no free file descriptor.
    pub async fn connect(&self) -> io::Result<UnixStream> {
        let (ours, theirs) = UnixStream::pair()?;
        self.connections.send(theirs).await.map_err(|_| io::Error::other("the node has ended"))?;
        Ok(ours)
    }

    /// Sets the version that the next reload request proposes to the cluster.
    ///
    /// # Errors
    /// As [`Configuration::text`].
    pub fn set_candidate(&self, configuration: &Configuration) -> Result<(), TreeError> {
        self.candidate.send_replace(configuration.text()?.into_bytes().into());
        Ok(())
    }

    /// Subscribes to the configuration in use. The value changes before a client receives any
    /// message or reply that follows the switch. The channel ends with the shell.
    #[must_use]
    pub fn in_use(&self) -> watch::Receiver<InUse> {
        self.in_use.clone()
    }
}

impl Program {
    /// Creates the event sources that differ from those of the daemon.
    pub(super) fn open(
        self,
        settings: &Settings,
        context: ReplyContext,
        listening: Option<ListeningSocket>,
        known: &Known,
    ) -> Result<(Ipc, Reload, Signals), StartError> {
        let (policy, limits) = (Policy::own(), ipc::Limits::default());
        let clients = ipc::Settings { socket: PathBuf::new(), policy, limits, context };
        Ok((
            Ipc::accepting(listening, Some(self.connections), clients)?,
            Reload::in_memory(self.voter, settings, self.candidate, known),
            Signals::embedded(self.stop),
        ))
    }
}

/// Does the blocking part of the start: name lookups and files.
fn prepare(
    setup: &Setup,
    text: Arc<[u8]>,
    loaded: confdb::Configuration,
    voter: &Voter,
) -> Result<Prepared, StartError> {
    let evaluation = voter.evaluate_loaded(loaded, None)?;
    let Evaluation { settings, addresses, further, keys, names, .. } = evaluation;
    let (mut lock, mut listening) = (None, None);
    if let Some(dir) = &setup.run_dir {
        make_dir(dir)?;
        lock = Some(Lock::take(dir)?);
        listening = Some(ListeningSocket::open(&dir.join("clusterd.sock"))?);
    }
    let store = setup.state_dir.as_ref().map(|dir| Store::checked(dir, settings.me));
    let (wall, random) = (clock::wall(), identity::random().map_err(NetError::Random)?);
    let from_clock = || {
        let nanos = clock::nanos_of(wall);
        let boot = epoch::next(nanos, random).unwrap_or(nanos);
        PersistentState { last: RingSeq::from_clock(wall), boot, troubles: Vec::new() }
    };
    let PersistentState { last, boot, troubles } =
        store.as_ref().map_or_else(from_clock, |store| recall(store, wall, random));
    troubles.iter().for_each(|trouble| warn!(target: "TOTEM", "{trouble}"));
    announce(&settings);
    let mark = keys.mark(settings.cluster.id.into(), settings.cluster.config_version);
    let held = StoredConfiguration { text, mark, ..Default::default() };
    Ok(Prepared {
        settings,
        addresses,
        further,
        keys,
        boot,
        last,
        store,
        recorder: None,
        logging: None,
        held,
        copy: None,
        origins: Vec::new(),
        names,
        listening,
        lock,
        program: None,
    })
}

/// Options that name no file and override nothing.
fn options(setup: &Setup) -> Options {
    Options {
        config: SOURCE.into(),
        corosync_config: PathBuf::new(),
        unused_config: None,
        falls_back: false,
        is_embedded: true,
        loader: Some(Loader::File),
        loaders: None,
        loader_timeout: Duration::ZERO,
        local_config: Some(PathBuf::new()),
        run_dir: PathBuf::new(),
        lib_dir: PathBuf::new(),
        log_dir: PathBuf::new(),
        node_name: Some(setup.name.clone()),
        log_level: LevelFilter::OFF,
        debug: 0,
        no_config: false,
        no_realtime: true,
        ready_fd: None,
        before: Before::default(),
        measure: Measure { load: None, load_seconds: Duration::ZERO, load_window: 0 },
    }
}
