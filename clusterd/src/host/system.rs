//! The host of a real node: the clocks of the kernel, the runtime of the program, a database file,
//! and connections to the embedded shell or to the daemon.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use client::proto::{self, reply, request};
use daemon::shell::clock::{self, Clock};
use daemon::shell::start::{StartError, embedded};
use rustix::rand::{GetRandomFlags, getrandom};
use tokio::net::UnixStream;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::database::Database;
use super::socket::{Connection, Failure};
use super::{Event, Host, LINK_QUEUE, Link, Storage, Task};
use crate::configuration::Proposal;
use crate::replication::{Stored, Write};
use crate::view::Publisher;
use crate::{Error, lock};

/// Delay before the next attempt to connect to the daemon.
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

/// Timeout for a request to the daemon, including a change of the configuration on all nodes.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// Where connections lead.
#[derive(Debug)]
enum Endpoint {
    Embedded(embedded::Handle),
    Daemon(PathBuf),
}

impl Endpoint {
    async fn connect(&self) -> Result<Connection, Failure> {
        let socket = match self {
            Self::Embedded(node) => node.connect().await?,
            Self::Daemon(path) => UnixStream::connect(path).await?,
        };
        Connection::open(socket).await
    }

    async fn request(&self, what: request::What) -> Result<reply::What, Failure> {
        let reply = timeout(REPLY_TIMEOUT, async { self.connect().await?.request(what).await });
        reply.await.map_err(std::io::Error::from)?
    }
}

pub(crate) struct System {
    runtime: Handle,
    endpoint: Arc<Endpoint>,
    views: Arc<Publisher>,
    follower: JoinHandle<()>,
    /// The file is closed when the node stops, also if handles of the node remain.
    database: Mutex<Option<Arc<Database>>>,
    weak_database: Option<Weak<Database>>,
    /// The task of an embedded node, which leaves the cluster when the sender is dropped.
    shell: Mutex<Option<(oneshot::Sender<()>, JoinHandle<()>)>>,
}

impl System {
    /// Starts an embedded node.
    pub(crate) async fn embed(setup: embedded::Setup) -> Result<Self, Error> {
        let database = open(setup.state_dir.clone()).await?;
        let (stop, stopped) = oneshot::channel();
        let (shell, handle) = embedded::start(setup, stopped).await.map_err(|why| {
            let is_invalid = matches!(
                why,
                StartError::Configuration(_) | StartError::Local(_) | StartError::Settings(_)
            );
            if is_invalid { Error::Invalid(why.to_string()) } else { Error::Io(why.to_string()) }
        })?;
        let system = Self::new(Endpoint::Embedded(handle), database);
        let views = Arc::clone(&system.views);
        let shell = tokio::spawn(async move {
            let (end, _) = shell.run().await;
            if end != daemon::shell::End::Left {
                warn!("the node has ended: {end:?}");
            }
            views.close();
        });
        *lock(&system.shell) = Some((stop, shell));
        Ok(system)
    }

    /// Connects to the daemon, and returns the id of its node, too.
    pub(crate) async fn connect(
        socket: PathBuf,
        state_dir: Option<PathBuf>,
    ) -> Result<(Self, u32), Error> {
        let failed = |why| Error::Io(format!("cannot connect to {}: {why}", socket.display()));
        let endpoint = Endpoint::Daemon(socket.clone());
        let status = endpoint.request(request::What::Status(proto::GetStatus {})).await;
        let reply::What::Status(status) = status.map_err(failed)? else {
            return Err(failed(Failure::Unexpected));
        };
        let me = status.me.ok_or_else(|| failed(Failure::Unexpected))?;
        Ok((Self::new(endpoint, open(state_dir).await?), me.id))
    }

    fn new(endpoint: Endpoint, database: Option<Arc<Database>>) -> Self {
        let (endpoint, views) = (Arc::new(endpoint), Arc::new(Publisher::new()));
        Self {
            runtime: Handle::current(),
            follower: tokio::spawn(follow(Arc::clone(&endpoint), Arc::clone(&views))),
            endpoint,
            views,
            weak_database: database.as_ref().map(Arc::downgrade),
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
async fn follow(endpoint: Arc<Endpoint>, views: Arc<Publisher>) {
    loop {
        if let Ok(connection) = endpoint.connect().await {
            // The replicas log the loss of the connection.
            let _ = connection.follow_views(&views).await;
            views.disconnect();
        }
        sleep(RECONNECT_DELAY).await;
    }
}

async fn open(dir: Option<PathBuf>) -> Result<Option<Arc<Database>>, Error> {
    let Some(dir) = dir else { return Ok(None) };
    blocking(move || Database::open(&dir)).await.map(|database| Some(Arc::new(database)))
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    tokio::task::spawn_blocking(work).await.unwrap_or(Err(Error::Stopped))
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

    fn random(&self) -> Result<u64, Error> {
        let mut bytes = [0; 8];
        let filled = getrandom(&mut bytes, GetRandomFlags::empty());
        filled.map_err(|why| Error::Io(format!("cannot get random bytes: {why}")))?;
        Ok(u64::from_ne_bytes(bytes))
    }

    fn spawn(&self, task: Task<'static, ()>) {
        self.runtime.spawn(task);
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

    fn storage(&self, group: &str) -> Option<Arc<dyn Storage>> {
        Some(Arc::new(Tables { database: self.weak_database.clone()?, group: group.into() }))
    }

    fn configuration(&self) -> Task<'_, Result<Vec<u8>, Error>> {
        Box::pin(async {
            let request = request::What::Configuration(proto::GetConfiguration {});
            let reply = self.endpoint.request(request).await;
            let failed = |why: Failure| Error::Io(format!("cannot read the configuration: {why}"));
            let reply::What::Running(running) = reply.map_err(failed)? else {
                return Err(failed(Failure::Unexpected));
            };
            Ok(running.text.to_vec())
        })
    }

    fn reconfigure(&self, proposal: Proposal) -> Task<'_, Result<(), Error>> {
        Box::pin(async move {
            let Endpoint::Embedded(node) = &*self.endpoint else {
                let text = "the voters of a daemon are the nodes in its configuration file";
                return Err(Error::Invalid(text.to_owned()));
            };
            node.set_candidate(proposal.text.into_bytes().into());
            let reload = proto::Reload { force: proposal.force, ..proto::Reload::default() };
            match self.endpoint.request(request::What::Reload(reload)).await {
                Ok(_) => Ok(()),
                Err(Failure::Refused(why)) => Err(Error::Invalid(why.text)),
                Err(_) => Err(Error::OutcomeUnknown),
            }
        })
    }

    fn stop(&self) -> Task<'_, ()> {
        self.follower.abort();
        let (database, shell) = (lock(&self.database).take(), lock(&self.shell).take());
        Box::pin(async {
            if let Some((stop, shell)) = shell {
                drop(stop);
                // Fails only after a panic, which has been printed.
                let _ = shell.await;
            }
            let _ = tokio::task::spawn_blocking(|| drop(database)).await;
        })
    }
}

/// The part of the database that belongs to one replica.
#[derive(Clone)]
struct Tables {
    database: Weak<Database>,
    group: Arc<str>,
}

impl Storage for Tables {
    fn load(&self) -> Task<'static, Result<Stored, Error>> {
        let Self { database, group } = self.clone();
        Box::pin(blocking(move || database.upgrade().ok_or(Error::Stopped)?.load(&group)))
    }

    fn write(&self, write: Write) -> Task<'static, Result<(), Error>> {
        let Self { database, group } = self.clone();
        Box::pin(blocking(move || database.upgrade().ok_or(Error::Stopped)?.write(&group, &write)))
    }
}
