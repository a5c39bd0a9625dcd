//! `cluster-witness vote`: connects the policy with the cluster daemon, the witness and the control
//! socket.
//!
//! The program outlives the daemon, and waits for it. No reply of a store and no disk delays this
//! loop: the session, the settings, the process group and the managers have tasks of their own.

mod device;
mod former;
mod group;
mod hedged;
mod policy;
mod register;
mod report;
mod requests;
mod services;
mod settings;
mod voter;

use std::error::Error as StdError;
use std::future::pending;
use std::time::{Duration, Instant};

use client::configuration::Running;
use client::proto::notice;
use client::{Connection, Error};
use runtime::control::{self, PendingRequest, Question};
use runtime::event_loop;
use runtime::faults::FaultReporter;
use runtime::host_paths::HostPaths;
use runtime::log::{self, LogFile};
use runtime::witness::{Health, Reply, Request, WitnessView};
use tokio::sync::{mpsc, watch};
use tracing::{info, warn};
use witness::session;

use self::device::Device;
use self::policy::{Hello, Vote};
use self::settings::{Client, KeyError, Loaded, Settings};
use self::voter::{StateError, Voter};

/// Delay before the next attempt to reach the daemon, or to read a file.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Longest interval between two votes.
const MAX_HEARTBEAT: Duration = Duration::from_secs(1);

const NO_DAEMON: &str = "waiting for the cluster daemon";

/// Runs until SIGTERM or SIGINT.
pub(crate) fn run() -> Result<(), Box<dyn StdError>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(serve());
    // A hanging disk must not delay the exit.
    runtime.shutdown_timeout(MAX_HEARTBEAT);
    result
}

/// Why the configured witness cannot be used.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error(transparent)]
    Keys(#[from] KeyError),
    #[error(transparent)]
    State(#[from] StateError),
    #[error("{NO_DAEMON}")]
    NoDaemon,
}

enum Event {
    Notice(Result<notice::What, Error>),
    Settings,
    Hello(u32, Hello),
    Session,
    Request(PendingRequest<Request>),
    Time,
}

struct Node {
    paths: HostPaths,
    start: Instant,
    /// `None` while the daemon does not run.
    device: Option<Device>,
    running: watch::Sender<Option<Running>>,
    loaded: watch::Receiver<Loaded>,
    /// `None` while the configuration has no witness.
    settings: Option<Settings>,
    client: Option<Client>,
    former: watch::Sender<former::Pending>,
    voter: Option<Voter>,
    /// Why there is no voter although there is a witness.
    problem: Option<String>,
    services: watch::Receiver<services::Counts>,
    hello: watch::Sender<Option<Hello>>,
    /// The nodes on which this program runs.
    present: watch::Receiver<Vec<u32>>,
    view: watch::Sender<WitnessView>,
    faults: FaultReporter,
    /// The last vote that the daemon has accepted, with the generation of its ring.
    cast: Option<(u64, bool)>,
    logged: Vote,
    heartbeat_at: Duration,
}

async fn serve() -> Result<(), Box<dyn StdError>> {
    let paths = HostPaths::of_process();
    let path = paths.log_dir.join("cluster-witness.log");
    log::start("witness", Some(LogFile { path, daemon: "cluster-witness" }))?;
    let mut stop = event_loop::signals(&event_loop::STOP)?;
    let socket = paths.run_dir.join(Request::SOCKET);
    let listening = control::listen(socket.clone()).await;
    let mut requests = listening.map_err(|why| format!("{}: {why}", socket.display()))?;
    let (mut node, mut hellos) = Node::start(paths);
    event_loop::notify_ready();
    loop {
        let sleep = node.deadline().saturating_sub(node.start.elapsed());
        let Node { device, voter, loaded, .. } = &mut node;
        let event = tokio::select! {
            Some(()) = stop.recv() => break,
            notice = optional(device.as_ref().map(|it| it.daemon.next())) => Event::Notice(notice),
            Ok(()) = loaded.changed() => Event::Settings,
            Some((from, hello)) = hellos.recv() => Event::Hello(from, hello),
            () = optional(voter.as_mut().map(Voter::changed)) => Event::Session,
            Some(request) = requests.recv() => Event::Request(request),
            () = tokio::time::sleep(sleep) => Event::Time,
        };
        if let Err(why) = node.handle(event).await {
            node.disconnect(&why);
        }
        node.publish();
    }
    // A side that needs the vote keeps it until its timeout, for the next process.
    let ring = node.voter.as_ref().and_then(|it| it.policy.ring()).filter(|it| !it.needs_vote());
    if let Some((device, ring)) = node.device.as_mut().zip(ring) {
        // Without the daemon there is no vote.
        let _ = device.vote(ring, false).await;
    }
    Ok(())
}

async fn optional<T>(source: Option<impl Future<Output = T>>) -> T {
    match source {
        Some(source) => source.await,
        None => pending().await,
    }
}

impl Node {
    fn start(paths: HostPaths) -> (Self, mpsc::Receiver<(u32, Hello)>) {
        let (running, hello) = (watch::Sender::new(None), watch::Sender::new(None));
        let ((to_loaded, loaded), (to_hellos, hellos)) = (watch::channel(None), mpsc::channel(64));
        let (to_services, services) = watch::channel(services::Counts::new());
        let (socket, lib_dir, own) =
            (paths.socket.clone(), paths.lib_dir.clone(), hello.subscribe());
        let (mut first, (to_present, present)) = (loaded.clone(), watch::channel(Vec::new()));
        tokio::spawn(settings::run(lib_dir, running.subscribe(), to_loaded));
        tokio::spawn(async move {
            // A cluster without a witness gets no process group.
            if first.wait_for(Option::is_some).await.is_ok() {
                tokio::spawn(services::run(socket.clone(), to_services));
                tokio::spawn(group::run(socket, own, to_hellos, to_present));
            }
        });
        let node = Self {
            faults: FaultReporter::start(&paths.socket, Request::DAEMON),
            paths,
            start: Instant::now(),
            device: None,
            running,
            loaded,
            settings: None,
            client: None,
            former: watch::Sender::default(),
            voter: None,
            problem: None,
            services,
            hello,
            present,
            view: watch::Sender::default(),
            cast: None,
            logged: Vote::Undecided,
            heartbeat_at: Duration::ZERO,
        };
        (node, hellos)
    }

    fn deadline(&self) -> Duration {
        let policy = self.voter.as_ref().and_then(|it| it.policy.deadline(self.start.elapsed()));
        policy.unwrap_or(Duration::MAX).min(self.heartbeat_at)
    }

    async fn handle(&mut self, event: Event) -> Result<(), Error> {
        let now = self.start.elapsed();
        let is_heartbeat = now >= self.heartbeat_at;
        let may_change_ring = is_heartbeat || matches!(event, Event::Notice(_) | Event::Settings);
        if is_heartbeat {
            let timeout = self.settings.as_ref().map_or(Duration::MAX, |it| it.device_timeout);
            let interval = if self.device.is_some() { timeout / 4 } else { RETRY_DELAY };
            self.heartbeat_at = now + interval.min(MAX_HEARTBEAT);
        }
        match event {
            Event::Notice(notice) => self.on_notice(notice?).await?,
            Event::Settings => self.on_settings(),
            Event::Hello(from, hello) => {
                if let Some(Voter { session, policy, .. }) = &mut self.voter {
                    let mut must_read = false;
                    session.change(|it| must_read = policy.on_hello(from, &hello, it));
                    if let Some(stamp) = hello.found.filter(|_| from != policy.me) {
                        session.on_announcement(from, stamp, hello.granted.is_some());
                    }
                    must_read.then(|| session.probe());
                }
            }
            Event::Request(request) => self.on_request(now, request),
            Event::Session | Event::Time => {}
        }
        if is_heartbeat && self.device.is_none() {
            self.device = Some(Device::open(&self.paths.socket).await?);
            self.read_configuration().await?;
        }
        if is_heartbeat && self.problem.is_some() {
            self.on_settings();
        }
        if may_change_ring {
            self.read_ring().await?;
        }
        self.vote(is_heartbeat).await
    }

    async fn on_notice(&mut self, notice: notice::What) -> Result<(), Error> {
        if let notice::What::ConfigUpdate(_) = notice {
            self.read_configuration().await?;
        } else if let (notice::What::View(view), Some(device)) = (notice, &mut self.device) {
            device.on_view(view.try_into()?);
        }
        Ok(())
    }

    async fn read_configuration(&self) -> Result<(), Error> {
        if let Some(device) = &self.device {
            self.running.send_replace(Some(device.daemon.ask(Connection::running).await?));
        }
        Ok(())
    }

    fn on_settings(&mut self) {
        let (settings, client) = self.loaded.borrow_and_update().clone().unzip();
        let address = settings.as_ref().map(|it| &it.address);
        if address != self.settings.as_ref().map(|it| &it.address) {
            // After a restart of the daemon, the host may be in another cluster.
            let has_moved = self.voter.take().is_some();
            (self.cast, self.logged) = (None, Vote::Undecided);
            match address {
                Some(address) => info!("using the witness {address}"),
                None => info!("the configuration has no witness any more"),
            }
            if let Some((last, client)) = self.settings.take().zip(self.client.take())
                && has_moved
            {
                former::start(last, client, self.loaded.clone(), self.former.clone());
            }
        }
        self.client.clone_from(&client);
        let applied = settings.as_ref().zip(client).map_or(Ok(()), |(settings, client)| {
            let (key, others) = settings.keys.clone()?;
            if let (None, Some(Device { me, .. })) = (&self.voter, &self.device)
                && self.running.borrow().as_ref() == Some(&settings.running)
            {
                self.voter =
                    Some(Voter::start(&self.paths, *me, settings, key.clone(), client.clone())?);
            }
            let voter = self.voter.as_ref().ok_or(Unusable::NoDaemon)?;
            voter.session.set_keys(key, others);
            voter.set_client(client);
            Ok::<(), Unusable>(())
        });
        let applied = applied.map_err(|why| why.to_string());
        if let Some(why) = applied.as_ref().err().filter(|it| self.problem.as_ref() != Some(it)) {
            warn!("cannot use the witness: {why}");
        }
        (self.settings, self.problem) = (settings, applied.err());
    }

    fn on_request(&mut self, now: Duration, request: PendingRequest<Request>) {
        let reply = match (&request.ask, &mut self.voter) {
            (Request::Status, _) => Reply::View(self.view.borrow().clone()),
            (Request::Follow, _) => Reply::Follow(self.view.subscribe()),
            _ if !request.trusted => Reply::Refused("only root may do that".to_owned()),
            (_, Some(voter)) => return voter.requests.begin(now, &voter.session, request),
            (Request::Probe, None) => Reply::View(self.view.borrow().clone()),
            (_, None) => Reply::Refused(
                self.problem.as_deref().unwrap_or("the configuration has no witness").to_owned(),
            ),
        };
        // The client may have left.
        let _ = request.answer.send(reply);
    }

    async fn read_ring(&mut self) -> Result<(), Error> {
        let Some(device) = &mut self.device else { return Ok(()) };
        device.register(self.settings.as_ref().filter(|_| self.voter.is_some())).await?;
        if let Some((voter, settings)) = self.voter.as_mut().zip(self.settings.as_ref())
            && let Some(ring) = device.ring(settings).await?
        {
            voter.policy.on_services(self.services.borrow().clone());
            voter.policy.on_ring(self.start.elapsed(), ring);
        }
        Ok(())
    }

    /// Updates the claim, and sends the vote if it has changed or a heartbeat is due.
    async fn vote(&mut self, is_heartbeat: bool) -> Result<(), Error> {
        let Some(voter) = &mut self.voter else { return Ok(()) };
        voter.policy.set_split(voter.session.read(|it| it.split.peer.is_some()));
        voter.policy.set_consented(voter.relay.consented());
        voter.session.change(|it| voter.policy.step(self.start.elapsed(), it));
        voter.relay.step(&voter.session);
        let needs_vote = voter.policy.ring().is_some_and(policy::Ring::needs_vote);
        voter.session.set_watched(needs_vote && voter.policy.grant().is_some());
        // The session shares this thread, so it writes no new claim before the file has changed.
        voter.keep_grant();
        let (vote, hello) = voter.session.read(|it| {
            let is_failing = matches!(it.health, session::Health::Failing(_));
            let hello = voter.policy.hello(&it.arbiter, it.stored_id);
            let hello = hello.map(|hello| Hello { found: it.split.found, ..hello });
            (voter.policy.vote(&it.arbiter, is_failing), hello)
        });
        self.hello.send_if_modified(|it| std::mem::replace(it, hello) != *it);
        let Some((device, ring)) = self.device.as_mut().zip(voter.policy.ring()) else {
            return Ok(());
        };
        let cast = (ring.generation, matches!(vote, Vote::Yes(_)));
        if vote == Vote::Undecided {
            self.cast = None;
            return Ok(());
        }
        if is_heartbeat || self.cast != Some(cast) {
            self.cast = device.vote(ring, cast.1).await?.then_some(cast);
        }
        if let Some(settings) = self.settings.as_ref().filter(|_| self.cast.is_some())
            && vote != self.logged
        {
            report::log(&vote, settings);
            self.logged = vote;
        }
        Ok(())
    }

    fn disconnect(&mut self, why: &Error) {
        if self.device.take().is_some() && self.voter.is_some() {
            info!("{NO_DAEMON}: {why}");
        }
        (self.cast, self.logged) = (None, Vote::Undecided);
        self.heartbeat_at = self.start.elapsed() + RETRY_DELAY;
        self.hello.send_replace(None);
        // The node may return with another id, or after its state was erased.
        self.voter = None;
        self.problem = self.settings.as_ref().map(|_| NO_DAEMON.to_owned());
    }

    /// Updates the view, and replies to the requests that waited for it.
    fn publish(&mut self) {
        let mut view = match &self.voter {
            Some(Voter { session, policy, .. }) => session.read(|it| WitnessView {
                identities: policy.announced(&it.arbiter),
                ..requests::view(it)
            }),
            None => {
                let health = self.problem.clone().map_or(Health::Unknown, Health::Unavailable);
                WitnessView { health, ..WitnessView::default() }
            }
        };
        // A member whose program has ended stays current, but could not take over.
        let (me, present) = (self.voter.as_ref().map(|it| it.policy.me), self.present.borrow());
        view.identities.retain(|node, _| Some(*node) == me || present.contains(node));
        drop(present);
        view.url = self.settings.as_ref().map(|it| it.address.url.clone());
        view.former = self.former.borrow().values().cloned().collect();
        view.votes = self.cast.is_some_and(|(_, yes)| yes);
        if let Some(Voter { session, requests, .. }) = &mut self.voter {
            requests.step(self.start.elapsed(), session, &view);
        }
        self.faults.set(view.faults());
        self.view.send_if_modified(|it| std::mem::replace(it, view) != *it);
    }
}
