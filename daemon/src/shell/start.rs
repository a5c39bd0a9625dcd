//! Starts a node from its command line, or reports in one line why it cannot start.
//!
//! A start never stops halfway: problems are found before the first packet is sent. An operator can
//! correct them in the reported order: configuration, this host's entry in it, directories, ports.

mod config_source;
#[doc(hidden)]
pub mod embedded;
pub(super) mod evaluate;
mod files;
pub(super) mod keys;
pub(super) mod missing;
pub(super) mod names;
mod origins;
mod persistent_state;
mod unconfigured;
mod users;
pub(super) mod voter;
mod waiting;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use confdb::cluster::local::LocalError;
use confdb::load::corosync::is_corosync;
use confdb::{Problem, Severity};
use nix::errno::Errno;
use thiserror::Error;
use totem::{NodeSet, RingSeq};
use tracing::level_filters::LevelFilter;
use tracing::{error, info, warn};

use self::config_source::Found;
use self::evaluate::{Evaluation, held};
pub use self::files::Lock;
use self::keys::Keys;
use self::missing::Missing;
use self::persistent_state::{PersistentState, recall};
use self::waiting::Waited;
use super::alarm::Alarm;
use super::clock::{self, Clock};
use super::consent::ConsentStore;
use super::corosync::Corosync;
use super::directory::Directory;
use super::directory::follower::Follower;
use super::disk::{Disk, DiskError, Store};
use super::keys::KeyOwner;
use super::keys::files::KeyFiles;
use super::last_quorum::Recorder;
use super::logging::{self, Logging, Plan, SYSLOG};
use super::lookup::Lookup;
use super::ready::Readiness;
use super::register::RegisterStore;
use super::reload::Reload;
use super::reload::files::{ConfigFile, protect_secret};
use super::report::Reporter;
use super::signals::{self, Signals};
use super::sources::{Sources, WatchdogTimer};
use super::{End, Shell, realtime};
use crate::ipc::credentials::Policy;
use crate::ipc::listener::{ListenError, ListeningSocket};
use crate::ipc::translate::Origin;
use crate::ipc::translate::context::ReplyContext;
use crate::ipc::{self, Ipc};
use crate::names::Answers;
use crate::net::address::{AddressError, Addresses};
use crate::net::errors::NetError;
use crate::net::{Limiter, LinkConfig, Net, identity};
use crate::options::Options;
use crate::settings::{Settings, SettingsError};
use crate::stack::{LinkedStack, StoredConfiguration};

/// Maximum number of threads for blocking work. The ring waits for none of them. The number leaves
/// threads free when a silent name server or a hung mount blocks some.
const HELPERS: usize = 16;

/// Name of the log file in the log directory.
const LOG_FILE: &str = "clusterd.log";

/// Name of the main configuration file in messages.
const CONFIGURATION: &str = "the configuration";

/// Why a node does not start.
#[derive(Debug, Error)]
pub enum StartError {
    /// A file cannot be read.
    #[error("cannot read {what} {}: {source}", path.display())]
    Read {
        /// Description of the file.
        what: &'static str,
        path: PathBuf,
        source: std::io::Error,
    },
    /// The configuration is invalid; all problems, one per line.
    #[error("{}", texts(.0))]
    Configuration(Vec<Problem>),
    /// The LDAP directory does not return a configuration; all problems, one per line.
    #[error("{0}")]
    Directory(String),
    /// There is no configuration, and none can be generated.
    #[error("{0}")]
    Unconfigured(String),
    /// The network may still provide the missing name or address.
    #[error(transparent)]
    Missing(Missing),
    /// This host is not in the configuration, or cannot take part.
    #[error(transparent)]
    Local(#[from] LocalError),
    /// This node cannot run with the configuration.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The key cannot be used.
    #[error("key file {}: {bytes} bytes, at least {least} are needed", path.display())]
    Key {
        path: PathBuf,
        /// Length of the key.
        bytes: usize,
        /// Minimum length of a key.
        least: usize,
    },
    /// A consent to a loss has given up the configuration; the remedy.
    #[error("{0}")]
    GivenUp(String),
    /// Another daemon is running.
    #[error("another clusterd is running: it holds {}", .0.display())]
    Running(PathBuf),
    /// The persistent state of this node is not available.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The nodes' addresses contradict each other.
    #[error("{}: {why}", path.display())]
    Addresses {
        /// Path of the configuration.
        path: PathBuf,
        why: AddressError,
    },
    /// The network cannot be used.
    #[error(transparent)]
    Net(#[from] NetError),
    /// The socket for programs cannot be opened.
    #[error(transparent)]
    Listen(#[from] ListenError),
    /// Another system call failed.
    #[error("cannot {0}: {1}")]
    System(&'static str, String),
}

fn texts(problems: &[Problem]) -> String {
    let errors = problems.iter().filter(|problem| problem.severity == Severity::Error);
    let lines: Vec<String> = errors.map(Problem::to_string).collect();
    lines.join("\n")
}

/// Data collected before anything is opened.
#[derive(Debug)]
struct Prepared {
    settings: Settings,
    addresses: Addresses,
    further: Vec<LinkConfig>,
    keys: Keys,
    boot: u64,
    last: RingSeq,
    store: Option<Store>,
    recorder: Option<Recorder>,
    logging: Option<Logging>,
    held: StoredConfiguration,
    copy: Option<String>,
    origins: Vec<Origin>,
    names: Answers,
    /// The socket for programs, if it was opened while this node waited for the network.
    listening: Option<ListeningSocket>,
    lock: Option<Lock>,
    /// Replaces the signals and files of the process in an embedded node.
    program: Option<embedded::Program>,
}

/// Runs a node until it ends.
#[must_use]
pub fn run(options: &Options) -> ExitCode {
    let options = &options.clone().locate();
    signals::unblock();
    let (mut readiness, mut logging) = (Readiness::new(options.ready_fd), None);
    let mut listening = None;
    loop {
        if let Some(code) = run_once(options, readiness, &mut logging, &mut listening) {
            return code;
        }
        realtime::leave();
        readiness = Readiness::default();
    }
}

/// Runs a node until it ends, or until it has to start again: then the result is `None`. Programs
/// can connect to the socket `listening` in the meantime.
fn run_once(
    options: &Options,
    mut readiness: Readiness,
    logging: &mut Option<Logging>,
    listening: &mut Option<ListeningSocket>,
) -> Option<ExitCode> {
    let prepared = match prepare_in_time(options, &mut readiness, logging, listening.take()) {
        Ok(Some(prepared)) => prepared,
        Ok(None) => {
            logging.iter().for_each(Logging::finish);
            return Some(ExitCode::SUCCESS);
        }
        Err(why) => {
            readiness.failed(&why.to_string());
            logging.iter().for_each(Logging::finish);
            return Some(refuse(&why));
        }
    };
    let logging = prepared.logging.clone();
    let end = match live(options, prepared, readiness) {
        Ok((end, open)) => {
            *listening = open;
            end
        }
        Err(why) => {
            error!(target: "MAIN", "{why}");
            logging.iter().for_each(Logging::finish);
            return Some(refuse(&why));
        }
    };
    let code = match end {
        End::Outgrown => return None,
        End::Left => {
            info!(target: "MAIN", "left the cluster, ending");
            ExitCode::SUCCESS
        }
        // Syslog has the reason from an earlier report. The terminal gets it here.
        End::Killed(why) => {
            error!(target: "MAIN", "ending at once: {why}");
            ExitCode::FAILURE
        }
        End::SawDisallowed => {
            let text = "ending at once: start this node again when no node is disallowed";
            error!(target: "MAIN", "{text}");
            ExitCode::from(2)
        }
        End::Interrupted => {
            warn!(target: "MAIN", "stop requested again: ending without leaving the cluster");
            ExitCode::FAILURE
        }
    };
    logging.iter().for_each(Logging::finish);
    Some(code)
}

/// Prints one line for each problem, and nothing else.
fn refuse(why: &StartError) -> ExitCode {
    why.to_string().lines().for_each(logging::print_startup_error);
    ExitCode::from(why.status())
}

/// Opens everything and runs the loop.
fn live(
    options: &Options,
    prepared: Prepared,
    mut readiness: Readiness,
) -> Result<(End, Option<ListeningSocket>), StartError> {
    let logging = prepared.logging.clone();
    let realtime = prepared.settings.realtime && !options.no_realtime;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .enable_time()
        .max_blocking_threads(HELPERS)
        .thread_stack_size(256 << 10)
        .on_thread_start(realtime::leave)
        .build()
        .map_err(|why| StartError::System("build the event loop", why.to_string()));
    let runtime = runtime.inspect_err(|why| readiness.failed(&why.to_string()))?;
    let end = runtime.block_on(async {
        match open(options, prepared) {
            Ok(make) => {
                logging.iter().for_each(Logging::started);
                // The load generator ends with this scope at the latest.
                #[cfg(feature = "program")]
                let _generator = crate::load::beside(options)
                    .inspect_err(|why| error!(target: "MAIN", "cannot send messages: {why}"));
                if realtime {
                    realtime::enter();
                }
                Ok(make(readiness).run().await)
            }
            Err(why) => {
                readiness.failed(&why.to_string());
                Err(why)
            }
        }
    });
    // A hung disk must not keep the process alive.
    runtime.shutdown_background();
    end
}

/// Waits for the network if it has yet to provide a name or an address. Returns `None` if the
/// daemon was stopped during the wait.
fn prepare_in_time(
    options: &Options,
    readiness: &mut Readiness,
    logging: &mut Option<Logging>,
    mut listening: Option<ListeningSocket>,
) -> Result<Option<Prepared>, StartError> {
    loop {
        match prepare(options, logging) {
            Ok(prepared) => return Ok(Some(Prepared { listening, ..prepared })),
            Err(StartError::Missing(missing)) => {
                match waiting::wait(options, missing, listening, readiness, logging)? {
                    Waited::Over(open) => listening = open,
                    Waited::Stopped => return Ok(None),
                }
            }
            Err(why) => return Err(why),
        }
    }
}

fn prepare(options: &Options, logging: &mut Option<Logging>) -> Result<Prepared, StartError> {
    let (Found { source: _, text, copy, fresh }, evaluation) = missing::read(options)?;
    let origins = evaluation.origins();
    let Evaluation { settings, addresses, further, keys, warnings, local, names, .. } = evaluation;
    super::disk::make_dir(&options.run_dir)?;
    let lock = Lock::take(&options.run_dir)?;
    let store = Store::new(&options.lib_dir, settings.me);
    let version = settings.cluster.config_version.into();
    let unkept = fresh.then(|| ConfigFile::of(options).adopt(version, &text)).and_then(Result::err);
    let random = identity::random().map_err(NetError::Random)?;
    let PersistentState { last, boot, troubles } = recall(&store, clock::wall(), random);
    let logging = log(options, &settings, logging)?;
    options.choice().iter().for_each(|choice| warn!(target: "confdb", "{choice}"));
    for warning in &warnings {
        warn!(target: "confdb", "{warning}");
    }
    troubles.iter().for_each(|trouble| warn!(target: "TOTEM", "{trouble}"));
    if let Some(why) = &copy {
        warn!(target: "confdb", "starting with the last good copy of the configuration: {why}");
    }
    if let Some(why) = &unkept {
        warn!(target: "confdb", "cannot cache the configuration: {why}");
    }
    prepare_files(options, &settings, &text);
    for path in keys::exposed(&settings) {
        let path = path.display();
        warn!(target: "MAIN", "key file {path} can be read by others than its owner");
    }
    if let Some(name) = options.before.cluster_name.as_ref().filter(|_| !options.no_config) {
        let own = &settings.cluster.name;
        info!(target: "MAIN", "cluster name {name:?} is not used: the configuration says {own:?}");
    }
    local.iter().for_each(|local| info!(target: "confdb", "{local}"));
    settings.notes.iter().for_each(|note| info!(target: "MAIN", "{note}"));
    settings.further.1.iter().for_each(|why| warn!(target: "TOTEM", "{why}"));
    announce(&settings);
    let held = held(options, &settings, &keys, &text);
    let key = held.revised.map(|_| &keys.current);
    let open = || Recorder::open(options, &settings, &text, key);
    let recorder = (!options.no_config).then(open);
    Ok(Prepared {
        settings,
        addresses,
        further,
        keys,
        boot,
        last,
        store: Some(store),
        recorder,
        logging: Some(logging),
        held,
        copy,
        origins,
        names,
        listening: None,
        lock: Some(lock),
        program: None,
    })
}

/// Brings the files of the configuration into their present layout, and hides their secrets.
fn prepare_files(options: &Options, settings: &Settings, text: &[u8]) {
    if let Some(why) = ConfigFile::of(options).closed().filter(|_| !is_corosync("", text)) {
        warn!(target: "confdb", "{why}");
    } else if let Err(why) = ConfigFile::of(options).separate() {
        warn!(target: "confdb", "the element files stays in cluster.conf: {why}");
    }
    let _ = ConfigFile::of(options).protect().and(super::directory::protect_variables(options));
    // The start warns of the keys that others can still read.
    keys::exposed(settings).iter().for_each(|key| _ = protect_secret(key));
}

/// Opens the log, or applies this configuration to the log that is already open.
fn log(
    options: &Options,
    settings: &Settings,
    begun: &mut Option<Logging>,
) -> Result<Logging, StartError> {
    if let Some(logging) = begun {
        logging.apply(settings.logging.clone(), settings.subsystems.clone());
        return Ok(logging.clone());
    }
    let logging = Logging::start(plan(options, settings))
        .map_err(|why| StartError::System("begin the log", why.to_string()))?;
    Ok(begun.insert(logging).clone())
}

fn announce(settings: &Settings) {
    let Settings { cluster, me, name, address, .. } = settings;
    info!(
        target: "MAIN",
        "clusterd {}: node {me} ({name}) at {address} of cluster {} (id {}), version {} of its \
         configuration",
        env!("CARGO_PKG_VERSION"), cluster.name, cluster.id, cluster.config_version,
    );
    for node in settings.nodes.iter().filter(|node| node.addresses.is_empty()) {
        let (id, name) = (node.id, &node.name);
        let text = format!("cannot resolve node {id} ({name}) yet: trying until it resolves");
        warn!(subsystem = "MAIN", node = id.get(), "{text}");
    }
}

/// Returns the log settings of the configuration, with our own file in the log directory as
/// default.
fn plan(options: &Options, settings: &Settings) -> Plan {
    Plan {
        common: settings.logging.clone(),
        subsystems: settings.subsystems.clone(),
        file: options.log_dir.join(LOG_FILE),
        level: match options.debug {
            0 => options.log_level,
            _ => options.log_level.max(LevelFilter::DEBUG),
        },
        syslog: SYSLOG.into(),
    }
}

/// Opens the socket for programs.
fn listen(
    options: &Options,
    reply_context: ReplyContext,
    listening: Option<ListeningSocket>,
) -> Result<Ipc, ListenError> {
    let socket = options.run_dir.join("clusterd.sock");
    let policy = Policy::own();
    let limits =
        ipc::Limits { sessions: ipc::connection_limits::possible(), ..ipc::Limits::default() };
    let settings = ipc::Settings { socket, policy, limits, context: reply_context };
    match listening {
        Some(listening) => Ipc::serve(listening, settings),
        None => Ipc::listen(settings),
    }
}

/// Data for replies that the stack does not have.
fn reply_context(settings: &Settings, origins: Vec<Origin>) -> ReplyContext {
    let multicast = settings.network.everyone().into_iter().collect();
    ReplyContext { multicast, origins, ..ReplyContext::default() }
}

/// Opens everything that can fail. The returned function only needs the `Readiness` that reports
/// the start to the service manager.
fn open(
    options: &Options,
    prepared: Prepared,
) -> Result<impl FnOnce(Readiness) -> Shell + use<>, StartError> {
    let Prepared { settings, addresses, further, keys, boot, held, origins, program, .. } =
        prepared;
    let system = |what| move |why: std::io::Error| StartError::System(what, why.to_string());
    let seal = keys.seal(settings.cluster.id.into(), settings.me, boot)?;
    let mut net = Net::open(addresses, settings.network.transport, seal, settings.limits.packet)?;
    configure(&mut net, options, &settings, further, program.is_some());
    let (text, corosync) = (Arc::clone(&held.text), Corosync::new(options, &settings, &held.text));
    let config = settings
        .stack(boot, boot ^ u64::from(settings.me.get()).rotate_left(48), prepared.last, held)
        .map_err(|why| StartError::System("configure the ring", why.to_string()))?;
    let (names, mut clock) = (lookup(&settings, prepared.names, &net), Clock::new());
    let (context, embedded) = (reply_context(&settings, origins), program.is_some());
    let (ipc, reload, signals) = match program {
        Some(program) => program.open(&settings, context, prepared.listening, names.known())?,
        None => (
            listen(options, context, prepared.listening)?,
            Reload::new(options, &settings, text, names.known()),
            Signals::new().map_err(system("listen to signals"))?,
        ),
    };
    let is_daemon = !embedded && !options.no_config;
    let sources = Sources {
        net,
        ipc,
        disk: Disk::new(prepared.store),
        register: open_register(options, &settings, is_daemon)?,
        consent: if is_daemon { ConsentStore::open(options, &config.held.text)? } else { None },
        reload,
        key_files: KeyFiles::new(options.lib_dir.clone()),
        names,
        directory: Directory::new(options),
        signals,
        alarm: Alarm::new().map_err(system("make a timer"))?,
        pulse: WatchdogTimer::new(Readiness::pulse().filter(|_| !embedded)),
    };
    let key_owner = is_daemon
        .then(|| KeyOwner::new(settings.cluster.name.clone(), options.lib_dir.clone(), keys));
    Ok(move |readiness| Shell {
        stack: LinkedStack::new(config, clock.now()),
        wall: clock.unix_time_at_origin(),
        faults: super::Faults::new(clock.now()),
        clock,
        sources,
        reporter: reporter(&settings, embedded),
        readiness,
        logging: prepared.logging,
        recorder: prepared.recorder,
        follower: Follower::new(settings.following, prepared.copy),
        proposed: None,
        errors: Limiter::default(),
        corosync,
        key_owner,
        end: None,
        stopping: None,
        outgrown: false,
        embedded,
        arbiter: None,
        activated: None,
        lock: prepared.lock,
    })
}

fn open_register(
    options: &Options,
    settings: &Settings,
    is_daemon: bool,
) -> Result<Option<RegisterStore>, StartError> {
    let register = is_daemon.then(|| RegisterStore::open(options, settings)).transpose();
    register.map_err(|why| StartError::System("start the register", why.to_string()))
}

fn configure(
    net: &mut Net,
    options: &Options,
    settings: &Settings,
    further: Vec<LinkConfig>,
    is_embedded: bool,
) {
    net.set_cluster(&settings.cluster.name, settings.cluster.id, options.no_config);
    net.set_embedded(is_embedded);
    net.follow(further, &NodeSet::new());
    net.set_priorities(settings.link_priorities);
}

fn lookup(settings: &Settings, names: Answers, net: &Net) -> Lookup {
    let mut lookup = Lookup::new(settings, names);
    lookup.set_ports(net.addresses().node_ports());
    lookup.set_defaults(net.addresses().port(), net.addresses().has_bind_address());
    lookup
}

fn reporter(settings: &Settings, is_embedded: bool) -> Reporter {
    Reporter::new(settings.me, &settings.nodes)
        .of_cluster(&settings.cluster.name, settings.key.is_secret())
        .embedded(is_embedded)
}

impl StartError {
    /// Exit status: 8 if the configuration cannot be used or does not contain this host, 18 if a
    /// daemon is already running, otherwise 1. These are Corosync's codes, which tools explain.
    fn status(&self) -> u8 {
        match self {
            Self::Configuration(_)
            | Self::Directory(_)
            | Self::GivenUp(_)
            | Self::Local(LocalError::Unknown { .. }) => 8,
            Self::Read { what, .. } if *what == CONFIGURATION => 8,
            Self::Running(_) => 18,
            Self::Read { .. }
            | Self::Unconfigured(_)
            | Self::Missing(_)
            | Self::Local(_)
            | Self::Settings(_)
            | Self::Key { .. }
            | Self::Disk(_)
            | Self::Addresses { .. }
            | Self::Net(_)
            | Self::Listen(_)
            | Self::System(..) => 1,
        }
    }

    fn read(what: &'static str, path: &std::path::Path) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Read { what, path, source }
    }

    fn errno(what: &'static str) -> impl FnOnce(Errno) -> Self {
        move |errno| Self::System(what, errno.to_string())
    }
}

#[cfg(test)]
mod tests;
