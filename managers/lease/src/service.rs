//! The part of `fenced` that renews the leases of this host, and passes them to the guards.
//!
//! It runs in a thread of its own, so that a slow disk, fence agent or tool delays no renewal. The
//! thread starts with the first configuration that has a lease, and outlives the cluster daemon.

mod guards;
mod ring;
mod store;

use std::collections::BTreeSet;
use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use client::Error;
use client::proto::notice;
use runtime::control::{PendingRequest, Question, listen};
use runtime::host_paths::HostPaths;
use tokio::sync::{mpsc, watch};
use tracing::warn;

use self::guards::Guards;
use self::ring::{Ring, Settings};
use self::store::Store;
use crate::control::{Reply, Request, Update};
use crate::now;
use crate::resource::Files;
use crate::rule::{Rule, Terms};
use crate::view::View;

/// Interval between attempts to reach the cluster daemon.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(100);

/// Handle of the thread for the main loop of `fenced`.
#[derive(Debug)]
pub struct Leases {
    paths: HostPaths,
    orders: watch::Sender<Orders>,
    is_started: Mutex<bool>,
}

/// The knowledge of the main loop.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Orders {
    /// Whether the configuration has leases.
    is_used: bool,
    /// Absent nodes that were fenced, or that an operator has confirmed to be off.
    off: BTreeSet<u32>,
}

impl Leases {
    #[must_use]
    pub fn new(paths: HostPaths) -> Self {
        Self { paths, orders: watch::Sender::default(), is_started: Mutex::new(false) }
    }

    /// Applies the text of a configuration to node `me`.
    ///
    /// # Errors
    /// The thread cannot be started, or the files of the guards cannot be read.
    pub fn configure(&self, text: &[u8], me: u32) -> io::Result<()> {
        let Some(settings) = Settings::read(text) else { return Ok(()) };
        self.orders.send_modify(|it| it.is_used = settings.is_used);
        let mut is_started = self.is_started.lock().unwrap_or_else(PoisonError::into_inner);
        let held =
            if *is_started { return Ok(()) } else { Files::new(&self.paths.run_dir).held()? };
        if !settings.is_used && held.is_empty() {
            return Ok(());
        }
        let (paths, orders) = (self.paths.clone(), self.orders.subscribe());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let serve = async move {
            match listen(paths.run_dir.join(Request::SOCKET)).await {
                Ok(requests) => {
                    Service::new(paths, me, settings.terms, &held).run(orders, requests).await;
                }
                Err(why) => {
                    // The status shows a missing `fenced`, but would not show a missing thread.
                    warn!(error = %why, "exiting, because this node gets no leases: {why}");
                    std::process::exit(1);
                }
            }
        };
        std::thread::Builder::new()
            .name("leases".to_owned())
            .spawn(move || runtime.block_on(serve))?;
        *is_started = true;
        Ok(())
    }

    /// Sets the absent nodes that were fenced, or that an operator has confirmed to be off.
    pub fn set_off(&self, off: BTreeSet<u32>) {
        self.orders.send_if_modified(|it| std::mem::replace(&mut it.off, off) != it.off);
    }
}

enum Event {
    Notice(Result<notice::What, Error>),
    Request(PendingRequest<Request>),
    Orders,
    Time,
}

struct Service {
    paths: HostPaths,
    rule: Rule,
    guards: Guards,
    store: Store,
    /// `None` without a cluster daemon, or without leases.
    ring: Option<Ring>,
    connect_at: Duration,
    views: watch::Sender<Update>,
}

impl Service {
    fn new(paths: HostPaths, me: u32, terms: Terms, held: &[String]) -> Self {
        let (store, stored) = Store::open(&paths.lib_dir, &terms);
        let mut rule = Rule::new(me, stored);
        rule.set_terms(now(), terms);
        held.iter().for_each(|name| rule.inherit(name));
        Self {
            guards: Guards::new(Files::new(&paths.run_dir)),
            paths,
            rule,
            store,
            ring: None,
            connect_at: Duration::ZERO,
            views: watch::Sender::new(Update::View(View::default())),
        }
    }

    /// Serves until `fenced` ends.
    async fn run(
        mut self,
        mut orders: watch::Receiver<Orders>,
        mut requests: mpsc::Receiver<PendingRequest<Request>>,
    ) {
        let mut event = Event::Time;
        loop {
            let Orders { is_used, off } = orders.borrow_and_update().clone();
            let is_needed = is_used || !self.rule.holdings().is_empty();
            if self.step(event, is_needed, &off).await.is_err() || !is_needed {
                self.ring = None;
                self.rule.on_quorum_lost();
            }
            let now = now();
            self.guards.update(now, &mut self.rule);
            self.store.set(self.rule.terms_to_store(now));
            self.views.send_replace(Update::View(self.rule.view(now)));
            let wait = match self.ring {
                Some(_) => self.rule.deadline(now).saturating_sub(now),
                None => RECONNECT_INTERVAL,
            };
            event = tokio::select! {
                biased;
                changed = orders.changed() => if changed.is_ok() { Event::Orders } else { return },
                notice = Ring::next(self.ring.as_ref()) => Event::Notice(notice),
                Some(request) = requests.recv() => Event::Request(request),
                () = tokio::time::sleep(wait), if is_needed => Event::Time,
            };
        }
    }

    async fn step(
        &mut self,
        event: Event,
        is_needed: bool,
        off: &BTreeSet<u32>,
    ) -> Result<(), Error> {
        self.guards.release_ended(&mut self.rule);
        match (event, &mut self.ring) {
            (Event::Request(request), _) => self.handle(request),
            (Event::Notice(notice), Some(ring)) => {
                ring.on_notice(notice?, off, &mut self.rule).await?;
            }
            (Event::Orders, Some(ring)) => ring.count_votes(off, &mut self.rule).await?,
            (Event::Notice(_) | Event::Orders | Event::Time, _) => {}
        }
        if self.ring.is_none() && is_needed && now() >= self.connect_at {
            self.connect_at = now() + RECONNECT_INTERVAL;
            self.ring = Some(Ring::join(&self.paths.socket, &mut self.rule).await?);
        }
        match &self.ring {
            Some(ring) => ring.send(&mut self.rule).await,
            None => Ok(()),
        }
    }

    fn handle(&mut self, request: PendingRequest<Request>) {
        let reply = match request.ask {
            Request::Follow => Reply::Follow(self.views.subscribe()),
            Request::Ended => Reply::Done,
            Request::Hold { .. } if !request.trusted => {
                Reply::Refused("only root may hold a lease".to_owned())
            }
            Request::Hold { resource, lease } => {
                self.guards.subscribe(now(), &resource, lease, &mut self.rule)
            }
        };
        // The client may have left.
        let _ = request.answer.send(reply);
    }
}
