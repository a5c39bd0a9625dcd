//! The host of a real node: the clocks of the kernel, the runtime of the program, a database file,
//! and connections to the embedded shell or to the daemon.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use bytes::Bytes;
use client::proto::{self, reply, request};
use daemon::embedded::{self, follow_arbiter};
use daemon::net::errors::NetError;
use daemon::settings::KeySource;
use daemon::shell::clock::{self, Clock};
use daemon::shell::start::StartError;
use daemon::shell::{End, Shell};
use daemon::split_port;
use daemon::stack::Arbiter;
use tokio::net::UnixStream;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::courier::Courier;
pub(crate) use super::database::offline::{read_state_dir, write_state_dir};
use super::database::sharing::Queue;
use super::database::{Database, JournalEntry};
use super::gate::Gate;
use super::local::{Local, TcpPort};
use super::opening::{Unopened, when_free};
use super::pipe::{Ends, Pipe};
pub(crate) use super::random::random;
use super::socket::{Connection, Failure};
use super::{Event, Host, LINK_QUEUE, Link, Storage, Task, voters};
use crate::configuration::{Configuration, InUse, NOT_EMBEDDED, check};
use crate::group::{LEASES, group};
use crate::replication::Seeds;
use crate::replication::wire::{Claim, Snapshot, Ticket};
use crate::replication::{Stored, Write};
use crate::view::Publisher;
use crate::voter_list::VoterList;
use crate::{Error, Member, Wait, lock};

/// Delay before the next attempt to connect to the daemon.
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

/// Timeout for a request to the daemon, including a change of the configuration on all nodes.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

const PORT_HINT: &str =
    ". Give each voter its own address or port (HOST:PORT), or see Builder::port";
const BIND_HINT: &str = ". Behind NAT, set the local address with Builder::bind";

/// Where connections lead.
#[derive(Debug)]
enum Endpoint {
    Embedded(embedded::Handle),
    Daemon(PathBuf),
    /// A guest has no protocol stack.
    Guest,
}

impl Endpoint {
    async fn connect(&self) -> Result<Connection, Failure> {
        let socket = match self {
            Self::Embedded(node) => node.connect().await?,
            Self::Daemon(path) => UnixStream::connect(path).await?,
            Self::Guest => return Err(Failure::Closed),
        };
        Connection::open(socket).await
    }

    async fn request(&self, what: request::What) -> Result<reply::What, Failure> {
        let reply = timeout(REPLY_TIMEOUT, async { self.connect().await?.request(what).await });
        reply.await.map_err(io::Error::from)?
    }

    async fn configuration(&self) -> Result<InUse, Error> {
        let failed = |why: Failure| Error::Io(format!("cannot read the configuration: {why}"));
        if let Self::Embedded(node) = self {
            let in_use = node.in_use();
            let ended = |_| failed(io::Error::other("the node has ended").into());
            return in_use.has_changed().map(|_| in_use.borrow().clone()).map_err(ended);
        }
        let reply = self.request(request::What::Configuration(proto::GetConfiguration {})).await;
        let reply::What::Running(running) = reply.map_err(failed)? else {
            return Err(failed(Failure::Unexpected));
        };
        Ok(InUse::read(&running.text))
    }
}

pub(crate) struct System {
    runtime: Handle,
    endpoint: Arc<Endpoint>,
    views: Arc<Publisher>,
    follower: JoinHandle<()>,
    courier: Arc<Courier>,
    /// For a guest, and for a voter that admits guests.
    gate: Option<Arc<Gate>>,
    /// Has a value after the lease table is loaded.
    arbiter: watch::Sender<Option<Arbiter>>,
    /// The file is closed when the node stops, also if handles of the node remain.
    database: Mutex<Option<Arc<Database>>>,
    weak_database: Option<Weak<Database>>,
    queue: Arc<Queue>,
    /// Held during a reload, because the shell has one candidate.
    reloading: tokio::sync::Mutex<()>,
    /// The task of an embedded node, which leaves the cluster when the sender is dropped.
    shell: Mutex<Option<(oneshot::Sender<()>, JoinHandle<()>)>>,
}

impl System {
    /// Starts the embedded node `id`.
    pub(crate) async fn embed(
        id: u32,
        mut configuration: Configuration,
        key: KeySource,
        local: Local,
    ) -> Result<Self, Error> {
        let (state_dir, run_dir) = (local.state_dir.clone(), local.run_dir.clone());
        let database = open(state_dir.clone()).await?;
        let own = configuration.voters.clone();
        if let Some((dir, database)) = state_dir.clone().zip(database.clone()) {
            let group = group(&configuration.cluster, LEASES, "all").unwrap_or_default();
            let lists =
                move || Ok([VoterList::stored(&database.load(&group)?)?, voters::load(&dir)?]);
            for list in blocking(lists).await?.into_iter().flatten() {
                list.update(id, &mut configuration);
            }
        }
        if configuration.voters != own {
            info!("using the voters in the state directory: {:?}", configuration.voters);
        }
        let Some(name) = configuration.voters.get(&id).cloned() else {
            let ids = configuration.voters.keys();
            return Err(Error::Invalid(format!("no voter has the id {id}: the ids are {ids:?}")));
        };
        check(&configuration)?;
        let own_port = split_port(&name).map(|(_, port)| port);
        let (bind, tcp) = local.sockets(own_port, configuration.port)?;
        let port = TcpPort::like_udp(bind, own_port.unwrap_or(configuration.port));
        let next_key = local.next_key.clone();
        let gate = Gate::new(&configuration, &key, next_key.as_ref(), port)
            .filter(|_| local.admits_guests);
        claim(database.clone(), "cluster", configuration.cluster.clone()).await?;
        claim(database.clone(), "node", id.to_string()).await?;
        let setup =
            embedded::Setup { configuration, name, key, next_key, bind, state_dir, run_dir };
        let (shell, handle, stop) = when_free(|| open_shell(setup.clone())).await?;
        let in_use = handle.in_use();
        let mut system = Self::new(Endpoint::Embedded(handle), id, database, tcp);
        system.gate = gate;
        let shell = system.spawn_shell(shell, in_use);
        *lock(&system.shell) = Some((stop, shell));
        Ok(system)
    }

    /// Runs an embedded node as soon as it has its first claim.
    fn spawn_shell(&self, mut shell: Shell, in_use: watch::Receiver<InUse>) -> JoinHandle<()> {
        let views = Arc::clone(&self.views);
        let mut arbiter = self.arbiter.subscribe();
        tokio::spawn(async move {
            // Fails if the start has failed. The shell then ends by itself.
            let _ = arbiter.wait_for(Option::is_some).await;
            follow_arbiter(&mut shell, arbiter);
            let run = async {
                if shell.run().await.0 != End::Left {
                    warn!("the node has ended without leaving the cluster");
                }
                views.close();
            };
            tokio::join!(run, warn_of_timeout(in_use));
        })
    }

    /// Connects to the daemon, and returns the id of its node, too.
    pub(crate) async fn connect(socket: PathBuf, local: Local) -> Result<(Self, u32), Error> {
        let failed = |why| Error::Io(format!("cannot connect to {}: {why}", socket.display()));
        let endpoint = Endpoint::Daemon(socket.clone());
        let status = endpoint.request(request::What::Status(proto::GetStatus {})).await;
        let reply::What::Status(status) = status.map_err(failed)? else {
            return Err(failed(Failure::Unexpected));
        };
        let me = status.me.ok_or_else(|| failed(Failure::Unexpected))?;
        let database = open(local.state_dir).await?;
        claim(database.clone(), "node", me.id.to_string()).await?;
        Ok((Self::new(endpoint, me.id, database, local.transfer_port.into()), me.id))
    }

    /// The host of a guest that expects the voters of this configuration.
    pub(crate) fn guest(
        configuration: &Configuration,
        key: &KeySource,
        next_key: Option<&KeySource>,
    ) -> Result<Self, Error> {
        let mut system = Self::new(Endpoint::Guest, 0, None, TcpPort::default());
        system.follower.abort();
        system.views.expect_voters(&configuration.voters);
        system.gate = Gate::new(configuration, key, next_key, TcpPort::default());
        Ok(system)
    }

    /// Stores the state of a backup, before the first replica is opened.
    pub(crate) async fn restore(&self, seeds: Option<Seeds>) -> Result<(), Error> {
        let Some(seeds) = seeds else { return Ok(()) };
        let database = lock(&self.database).clone();
        let database = database.ok_or_else(|| Error::Invalid("restore needs state_dir".into()))?;
        blocking(move || database.restore(seeds)).await
    }

    async fn reload(&self, configuration: Configuration, dry_run: bool) -> Result<(), Error> {
        let Endpoint::Embedded(node) = &*self.endpoint else {
            return Err(Error::Invalid(NOT_EMBEDDED.to_owned()));
        };
        let _reloading = self.reloading.lock().await;
        node.set_candidate(&configuration).map_err(|why| Error::Invalid(why.to_string()))?;
        let reload = proto::Reload { force: true, dry_run, ..proto::Reload::default() };
        match self.endpoint.request(request::What::Reload(reload)).await {
            Ok(_) => Ok(()),
            Err(Failure::Refused(why)) if why.reason() != proto::Reason::TryAgain => {
                Err(Error::Invalid(why.text))
            }
            Err(Failure::Refused(_)) => Err(Error::Unavailable(Wait::Change)),
            Err(_) if dry_run => Err(Error::Unavailable(Wait::Connection)),
            Err(_) => Err(Error::OutcomeUnknown),
        }
    }

    pub(crate) fn into_host(self) -> Arc<dyn Host> {
        Arc::new(self)
    }

    fn new(endpoint: Endpoint, id: u32, database: Option<Arc<Database>>, port: TcpPort) -> Self {
        let courier = Arc::new(Courier::new(port));
        let (endpoint, views) = (Arc::new(endpoint), Arc::new(Publisher::new()));
        let follower = follow(id, endpoint.clone(), views.clone(), courier.clone());
        Self {
            runtime: Handle::current(),
            follower: tokio::spawn(follower),
            courier,
            gate: None,
            arbiter: watch::Sender::default(),
            endpoint,
            views,
            weak_database: database.as_ref().map(Arc::downgrade),
            queue: Arc::default(),
            reloading: tokio::sync::Mutex::default(),
            database: Mutex::new(database),
            shell: Mutex::new(None),
        }
    }
}

impl Drop for System {
    fn drop(&mut self) {
        self.follower.abort();
        self.views.close();
    }
}

/// Publishes the views, and connects again when the daemon restarts.
async fn follow(id: u32, endpoint: Arc<Endpoint>, views: Arc<Publisher>, courier: Arc<Courier>) {
    let on_view = |view, nodes: &[proto::Node]| {
        let me = nodes.iter().find(|node| node.id == id);
        courier.set_address(me.and_then(|me| me.addresses.first()?.parse().ok()));
        views.publish(view);
    };
    loop {
        if let Ok(connection) = endpoint.connect().await {
            // The replicas log the loss of the connection.
            let _ = connection.follow_views(on_view).await;
            views.disconnect();
        }
        sleep(RECONNECT_DELAY).await;
    }
}

/// A later version of the voters brings the timeout of the cluster, which no log stores.
async fn warn_of_timeout(mut in_use: watch::Receiver<InUse>) {
    let own = in_use.borrow().failure_timeout().map(|it| it.as_millis());
    while in_use.changed().await.is_ok() {
        let running = in_use.borrow().embedded().map(|it| it.failure_timeout);
        if let Some(timeout) = running.filter(|it| Some(it.as_millis()) != own) {
            warn!(
                "using the failure_timeout of the cluster, {timeout:?}. Set it in the program, or \
                 this node is refused at its next start"
            );
        }
    }
}

async fn open(dir: Option<PathBuf>) -> Result<Option<Arc<Database>>, Error> {
    let Some(dir) = dir else { return Ok(None) };
    let attempt = || {
        let dir = dir.clone();
        async { blocking(move || Ok(Database::open(&dir))).await.map_err(Unopened::Failed)? }
    };
    Ok(Some(Arc::new(when_free(attempt).await?)))
}

/// Opens the sockets of an embedded node. It leaves the cluster when the sender is dropped.
async fn open_shell(
    setup: embedded::Setup,
) -> Result<(Shell, embedded::Handle, oneshot::Sender<()>), Unopened> {
    let (stop, stopped) = oneshot::channel();
    let started = embedded::start(setup, stopped).await;
    let (shell, handle) = started.map_err(|why| {
        let is_invalid = matches!(
            why,
            StartError::Configuration(_)
                | StartError::Local(_)
                | StartError::Settings(_)
                | StartError::Unconfigured(_)
        );
        let hint = if let StartError::Net(NetError::NotLocal(_)) = why {
            BIND_HINT
        } else if let StartError::Net(_) = why {
            PORT_HINT
        } else {
            ""
        };
        if is_invalid {
            Unopened::Failed(Error::Invalid(why.to_string()))
        } else if matches!(why, StartError::Running(_) | StartError::Net(NetError::InUse { .. })) {
            Unopened::InUse(Error::Io(format!("{why}{hint}")))
        } else {
            Unopened::Failed(Error::Io(format!("{why}{hint}")))
        }
    })?;
    Ok((shell, handle, stop))
}

async fn claim(file: Option<Arc<Database>>, kind: &'static str, name: String) -> Result<(), Error> {
    let Some(file) = file else { return Ok(()) };
    blocking(move || file.claim(kind, &name)).await
}

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    tokio::task::spawn_blocking(work).await.unwrap_or(Err(Error::Stopped))
}

/// Unix time.
pub(crate) fn wall() -> Duration {
    clock::wall()
}

impl Host for System {
    fn now(&self) -> Duration {
        Duration::from_nanos(Clock::new().now().as_nanos())
    }

    fn wall(&self) -> Duration {
        clock::wall()
    }

    fn instant(&self, at: Duration) -> Instant {
        Instant::now() + at.saturating_sub(self.now())
    }

    fn has_daemons(&self) -> bool {
        let Endpoint::Embedded(node) = &*self.endpoint else { return true };
        node.in_use().borrow().embedded().is_none()
    }

    fn random(&self) -> Result<u64, Error> {
        random()
    }

    fn spawn(&self, task: Task<'static, ()>) {
        self.runtime.spawn(task);
    }

    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Task<'static, ()> {
        let task = self.runtime.spawn_blocking(work);
        // Fails only after a panic, which has been printed.
        Box::pin(async { drop(task.await) })
    }

    fn views(&self) -> &Publisher {
        &self.views
    }

    fn join(&self, group: &str) -> Link {
        let (messages, outgoing) = mpsc::channel(LINK_QUEUE);
        let (incoming, events) = mpsc::channel(LINK_QUEUE);
        let (endpoint, group) = (Arc::clone(&self.endpoint), group.to_owned());
        self.runtime.spawn(async move {
            let serve =
                async { endpoint.connect().await?.serve_group(group, outgoing, &incoming).await };
            tokio::select! {
                result = serve => if let Err(why) = result {
                    // Fails if the replica has ended.
                    let _ = incoming.send(Event::Closed(why.wait(), why.to_string())).await;
                },
                () = incoming.closed() => {}
            }
        });
        Link { messages, events }
    }

    fn deposit(&self, group: &str, to: u32, part: &Bytes) -> io::Result<Ticket> {
        self.courier.deposit(group, to, part)
    }

    fn collect(&self, ticket: Ticket) -> Task<'static, io::Result<Bytes>> {
        let courier = Arc::clone(&self.courier);
        Box::pin(async move {
            let failed = |why| io::Error::other(format!("TCP {}: {why}", ticket.address));
            courier.collect(&ticket).await.map_err(failed)
        })
    }

    fn ticket(&self) -> io::Result<Ticket> {
        self.courier.ticket()
    }

    fn open_pipe<'a>(&'a self, ends: &'a Ends) -> Task<'a, io::Result<Pipe>> {
        Box::pin(self.courier.open_pipe(ends))
    }

    fn dial_voter<'a>(&'a self, voter: &'a Member) -> Task<'a, io::Result<Pipe>> {
        Box::pin(async { self.gate.as_ref().ok_or(io::ErrorKind::Unsupported)?.dial(voter).await })
    }

    fn listen_for_guests(&self) -> Option<mpsc::Receiver<Pipe>> {
        let ((sender, pipes), courier) = (mpsc::channel(1), Arc::clone(&self.courier));
        self.runtime.spawn(self.gate.clone()?.listen(courier, sender));
        Some(pipes)
    }

    fn storage(&self, group: &str) -> Option<Arc<dyn Storage>> {
        let (database, queue) = (self.weak_database.clone()?, Arc::clone(&self.queue));
        Some(Arc::new(Tables { database, queue, group: group.into() }))
    }

    fn stored_groups(&self) -> Task<'_, Result<Vec<String>, Error>> {
        let database = lock(&self.database).clone();
        Box::pin(blocking(move || database.map_or(Ok(Vec::new()), |it| it.stored_groups())))
    }

    fn configuration(&self) -> Task<'_, Result<InUse, Error>> {
        Box::pin(self.endpoint.configuration())
    }

    fn reconfigure(&self, configuration: Configuration) -> Task<'_, Result<(), Error>> {
        Box::pin(self.reload(configuration, false))
    }

    fn try_configuration(&self, configuration: Configuration) -> Task<'_, Result<(), Error>> {
        Box::pin(self.reload(configuration, true))
    }

    fn has_files(&self) -> Task<'_, bool> {
        let database = lock(&self.database).clone();
        let check = blocking(move || Ok(database.is_none_or(|it| it.has_files())));
        Box::pin(async { check.await.unwrap_or(true) })
    }

    fn claim(&self, claim: Claim) {
        self.arbiter.send_replace(Some(claim.arbiter()));
    }

    fn stop(&self) -> Task<'_, ()> {
        self.follower.abort();
        // Without an address, the task for guests does not open the port again.
        self.courier.set_address(None);
        self.courier.close();
        let (database, shell) = (lock(&self.database).take(), lock(&self.shell).take());
        Box::pin(async {
            if let Some((stop, shell)) = shell {
                drop(stop);
                // Fails only after a panic, which has been printed.
                let _ = shell.await;
            }
            let _ = tokio::task::spawn_blocking(|| database.into_iter().for_each(|it| it.close()))
                .await;
        })
    }
}

/// The part of the database that belongs to one replica.
#[derive(Clone)]
struct Tables {
    database: Weak<Database>,
    queue: Arc<Queue>,
    group: Arc<str>,
}

impl Storage for Tables {
    fn load(&self) -> Task<'static, Result<Stored, Error>> {
        let Self { database, group, .. } = self.clone();
        Box::pin(blocking(move || database.upgrade().ok_or(Error::Stopped)?.load(&group)))
    }

    fn stage(&self, snapshot: Snapshot) -> Task<'static, Result<Snapshot, Error>> {
        let Self { database, group, .. } = self.clone();
        Box::pin(blocking(move || {
            database.upgrade().ok_or(Error::Stopped)?.stage(&group, snapshot)
        }))
    }

    fn set_aside(&self, commands: Vec<Bytes>) -> Task<'static, Result<(), Error>> {
        let Self { database, group, .. } = self.clone();
        Box::pin(blocking(move || {
            database.upgrade().ok_or(Error::Stopped)?.keep_discarded(&group, &commands)
        }))
    }

    fn write(&self, write: Write) -> Task<'static, Result<(), Error>> {
        let Self { database, queue, group } = self.clone();
        // The database is released before each reply, so that it is closed when its node has left.
        let database = move || database.upgrade().ok_or(Error::Stopped);
        if write.snapshot.is_some() {
            return Box::pin(blocking(move || database()?.write(&group, write)));
        }
        Box::pin(async move {
            let (outcome, writer) = queue.push(JournalEntry::new(&group, write));
            if let Some(writer) = writer {
                tokio::task::spawn_blocking(move || writer.run(|all| database()?.write_all(all)));
            }
            outcome.await.unwrap_or(Err(Error::Stopped))
        })
    }
}
