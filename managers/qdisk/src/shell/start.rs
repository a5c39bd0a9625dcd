//! Start of `qdiskd`: configuration, registration as a quorum device, threads.

use std::error::Error as StdError;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use client::manager::ViewParts;
use client::proto::Reason;
use client::tasks::Daemon;
use client::{Connection, Error};
use confdb::cluster::Cluster;
use confdb::cluster::quorum_disk::{MAX_NODE_ID, QuorumDisk};
use confdb::tree::{Handle, Tree};
use runtime::event_loop;
use runtime::log::{self, LogFile};
use rustix::fs::{FlockOperation, flock};
use tracing::{info, warn};

use super::handover::Handover;
use super::heuristics::{self, Score};
use super::worker::Worker;
use super::{HostPaths, Qdiskd, clock, realtime, requests, status};
use crate::disk::Source;
use crate::election::Settings;

/// Time until a refused registration is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Runs `qdiskd` on this node until SIGTERM or SIGINT. Returns at once if `cluster.conf` has no
/// `quorumd`.
///
/// # Errors
/// The cluster daemon is not running or has ended, or another `qdiskd` is running.
pub async fn serve() -> Result<(), Box<dyn StdError>> {
    let paths = HostPaths::of_process();
    let lock = os::file::open_lock(&paths.run_dir.join("qdiskd.lock"))?;
    flock(&lock, FlockOperation::NonBlockingLockExclusive)
        .map_err(|_| "qdiskd is already running, or its last access has not ended")?;
    let daemon = Arc::new(Daemon::open(&paths.socket, "qdiskd").await?);
    let running = daemon.ask(Connection::running).await?;
    let tree = confdb::load::parse("cluster.conf", &running.text).tree;
    log::start("qdisk", Some(LogFile { path: log_file(&tree, &paths), daemon: "qdiskd" }))?;
    event_loop::notify_ready();
    let cluster = config(&daemon).await?;
    let Some(config) = cluster.quorum_disk.clone() else {
        info!("cluster.conf has no quorumd, exiting");
        return Ok(());
    };
    info!("Quorum Daemon Initializing");
    let me = daemon.ask(Connection::status).await?.me.id;
    if me > MAX_NODE_ID {
        return Err(format!("the quorum disk has no block for node id {me}").into());
    }
    let mut stop = event_loop::signals(&event_loop::STOP)?;
    let handover = Handover::new(&paths.run_dir, &config.name, me);
    let inherited = handover.take(clock::now());
    tokio::select! {
        registered = register(&daemon, &config, inherited.is_some()) => registered?,
        _ = stop.recv() => return Ok(()),
    }
    daemon.ask(|it| it.watch(true)).await?;
    daemon.ask(|it| it.track_views(ViewParts::Votes, true, true)).await?;
    let started = start(Arc::clone(&daemon), config, &cluster, me, handover);
    let ended = Qdiskd { inherited, ..started }.run(stop).await;
    if ended.is_ok() {
        // Fails if the votes were handed over, or could not be withdrawn in time. Then they expire.
        let _ = daemon.ask(Connection::unregister_device).await;
        info!("qdiskd ended");
    }
    drop(lock);
    ended.map_err(Into::into)
}

fn start(
    daemon: Arc<Daemon>,
    config: QuorumDisk,
    cluster: &Cluster,
    me: u32,
    handover: Handover,
) -> Qdiskd {
    let timers = &cluster.ring.timers;
    let settings = Settings {
        me,
        nodes: cluster.nodes.iter().map(|node| node.id.get()).collect(),
        interval: config.interval,
        tko: config.tko,
        tko_up: config.tko_up,
        upgrade_wait: config.upgrade_wait,
        master_wait: config.master_wait,
        ring_timeout: timers.token.max(timers.grace) + timers.consensus * 2,
        sector: 0,
    };
    let device = config.device.clone().map(PathBuf::from);
    let source = Source::new(config.label.clone(), device, &HostPaths::of_process().lib_dir);
    // Threads inherit the priority of the one that starts them.
    let outcomes = heuristics::start(config.heuristics.clone());
    let status = config.status_file.clone().map(|path| status::start(path.into()));
    let node = usize::try_from(me).unwrap_or(0);
    let worker = Worker::start(source, node, config.realtime);
    realtime::enter(config.realtime);
    let (requests, replies) = requests::start(Arc::clone(&daemon));
    Qdiskd {
        daemon,
        new_votes: None,
        settings,
        worker,
        score: Score::new(&config.heuristics, config.min_score),
        outcomes,
        requests,
        replies,
        status,
        sector: None,
        ring: None,
        election: None,
        problem: None,
        errors: 0,
        last_access: clock::now(),
        open_at: Duration::MAX,
        stop_at: None,
        handover,
        inherited: None,
        hands_over: false,
        config,
    }
}

/// The configuration that the cluster is running.
pub(super) async fn config(daemon: &Daemon) -> Result<Cluster, Box<dyn StdError>> {
    let running = daemon.ask(Connection::running).await?;
    let read = confdb::load::configuration("cluster.conf", &running.text);
    let first = |problems: Vec<confdb::error::Problem>| problems.first().map(ToString::to_string);
    Ok(read.map_err(|problems| first(problems).unwrap_or_default())?.cluster)
}

/// Registers the quorum device. Waits until this node is a member, and until the connection of an
/// earlier `qdiskd` has ended, because it may still have votes. Registering ends these
/// votes, unless this process `inherits` them.
async fn register(daemon: &Daemon, config: &QuorumDisk, inherits: bool) -> Result<(), Error> {
    let (name, votes) = (config.name.clone(), config.votes);
    // Refused if the votes have expired.
    if inherits && daemon.ask(move |it| it.update_device(&name, votes)).await.is_ok() {
        return Ok(());
    }
    let mut problem = None;
    loop {
        let (name, votes) = (config.name.clone(), config.votes);
        match daemon.ask(move |it| it.register_device(&name, votes)).await {
            Err(Error::Refused { reason, text })
                if [Reason::NotMember, Reason::DeviceBusy, Reason::TryAgain].contains(&reason) =>
            {
                if problem.as_ref() != Some(&text) {
                    warn!(error = text, "waiting to register the quorum disk: {text}");
                    problem = Some(text);
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
            other => return other,
        }
    }
}

/// A random number other than 0.
pub(super) fn random() -> u64 {
    RandomState::new().build_hasher().finish().max(1)
}

fn log_file(tree: &Tree, paths: &HostPaths) -> PathBuf {
    let text = |object: Handle, key| {
        let text = tree.key(object, key)?.value.as_text()?.trim();
        (!text.is_empty()).then(|| text.to_owned())
    };
    let configured = || {
        let cluster = tree.children_named(Handle::ROOT, "cluster").next()?;
        let logging = tree.children_named(cluster, "logging").next()?;
        let mut daemons = tree.children_named(logging, "logging_daemon");
        let daemon = daemons.find(|it| text(*it, "name").is_some_and(|name| name == "qdiskd"))?;
        text(daemon, "logfile").map(PathBuf::from)
    };
    configured().unwrap_or_else(|| paths.log_dir.join("qdiskd.log"))
}
