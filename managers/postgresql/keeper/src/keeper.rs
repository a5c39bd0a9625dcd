//! The main loop of a keeper. It never waits for the server or a disk: tasks do that.

mod duty;
mod ladder;
pub(crate) mod policy;
mod stalls;
mod state;
mod views;
mod work;

use std::fs;
use std::time::{Duration, Instant};

use postgresql::control::{Reply, Request};
use postgresql::view::View;
use runtime::control::{self, PendingRequest, Question};
use runtime::event_loop::{self, STOP};
use runtime::log::{self, LogFile};
use runtime::register::{Link, Update};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tracing::info;

use self::duty::{Duty, Requests};
use self::state::{Register, State};
use self::work::Work;
use crate::NAME;
use crate::error::{Result, at};
use crate::group::{self, Event};
use crate::observer::{self, Handles};
use crate::progress::{self, Tracker};
use crate::record::Store;
use crate::report::{Message, Report};
use crate::server::needs::Needs;
use crate::server::{Place, host};

const TICK: Duration = Duration::from_millis(200);

/// The clock of the keeper advances by at most this in one step, so that a pause of this host
/// causes no timeout.
const MAX_STEP: Duration = Duration::from_millis(500);

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which the request of an operator stays in effect.
const PREFERENCE_TIME: Duration = Duration::from_secs(60);
const CONSENT_TIME: Duration = Duration::from_secs(10);

struct Keeper {
    place: Place,
    store: Store,
    progress: Tracker,
    link: Link,
    group: mpsc::Sender<Message>,
    observer: Handles,
    state: State,
    work: Work,
    requests: Requests,
    reading: JoinSet<()>,
    views: watch::Sender<View>,
    /// The last report that was sent, and its time.
    reported: Option<(Report, Duration)>,
    stepped: Instant,
}

/// Runs until a signal arrives, or the database is removed. A primary keeps running.
pub(crate) async fn run(place: Place) -> Result {
    let directory = place.instance.directory(&place.paths.run_dir);
    fs::create_dir_all(&directory).map_err(at(&directory))?;
    std::env::set_current_dir("/")?;
    let mut requests = control::listen(directory.join(Request::SOCKET)).await?;
    place.create_settings()?;
    let file = LogFile { path: place.paths.log_dir.join("postgresql.log"), daemon: NAME };
    log::start("cluster_postgresql", Some(file)).map_err(std::io::Error::other)?;
    let (mut signals, mut ticks) = (event_loop::signals(&STOP)?, interval(TICK));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (group, mut events) = group::join(place.clone());
    let mut keeper = Keeper {
        store: Store::open(&place)?,
        progress: Tracker::start(&place)?,
        link: Link::start(&place.paths.socket, NAME, &place.instance.key()),
        group,
        observer: observer::start(place.clone()),
        state: State {
            duty: Duty::load(&place),
            platform: host::platform().await?,
            ..State::default()
        },
        work: Work::default(),
        requests: Requests::default(),
        reading: JoinSet::new(),
        views: watch::Sender::default(),
        reported: None,
        stepped: Instant::now(),
        place,
    };
    event_loop::notify_ready();
    while !keeper.state.has_left() {
        tokio::select! {
            Some(()) = signals.recv() => keeper.state.leaving = Some(keeper.state.now),
            Some(request) = requests.recv() => keeper.on_request(request),
            Some(event) = events.recv() => keeper.on_event(event),
            update = keeper.link.next() => keeper.on_register(update),
            Ok(()) = keeper.observer.observations.changed() => keeper.on_observation(),
            Ok(()) = keeper.observer.writes.changed() => {}
            result = keeper.work.next() => keeper.on_result(result),
            result = keeper.requests.stopped() => keeper.on_stopped(&result),
            _ = ticks.tick() => drop(sd_notify::notify(&[sd_notify::NotifyState::Watchdog])),
        }
        keeper.step();
    }
    keeper.leave().await
}

impl Keeper {
    fn step(&mut self) {
        let last = std::mem::replace(&mut self.stepped, Instant::now());
        let state = &mut self.state;
        state.now += self.stepped.duration_since(last).min(MAX_STEP);
        state.register =
            Register::read(&self.link.view(), &self.place.instance, state.cluster.node);
        (state.record, state.restored) = (self.store.get(), progress::restored(&self.place));
        (state.setting, state.source) = (self.place.commits(), self.place.source());
        state.is_fresh = state.seen.round == self.observer.orders.borrow().round;
        state.refusal = self.place.refusal();
        if state.duty == Duty::None && state.is_refused() {
            // The data is not the cause, so a copy would not help.
            state.starts = state.starts.min(1);
        }
        let is_frozen = state.seen.process.as_ref().is_some_and(|it| it.is_frozen());
        state.update_timers(*self.observer.writes.borrow_and_update(), is_frozen);
        if let Some(progress) = state.progress(self.progress.get()) {
            self.progress.set(progress);
        }
        let slots = state.slot_positions();
        self.observer.orders.send_modify(|it| it.slots = slots);
        self.follow_duty();
        self.continue_work();
        self.publish();
    }

    /// Asks for a new observation, without which nothing more is decided.
    fn observe_again(&mut self) {
        self.observer.orders.send_modify(|it| it.round += 1);
        self.state.is_fresh = false;
    }

    fn on_observation(&mut self) {
        let seen = self.observer.observations.borrow_and_update().clone();
        self.state.on_observation(seen);
    }

    fn on_register(&mut self, update: Update) {
        match update {
            Update::View(view) => {
                let new = Register::read(&view, &self.place.instance, self.state.cluster.node);
                if new.hint() != self.state.register.hint() {
                    self.observe_again();
                }
            }
            Update::Swapped { tag, result } => self.on_swapped(tag, result),
        }
    }

    fn on_event(&mut self, event: Event) {
        let (now, state) = (self.state.now, &mut self.state);
        match event {
            Event::Cluster(cluster) => state.cluster = cluster,
            Event::Keepers(nodes) => {
                state.peers.retain(|node, _| nodes.contains(node));
                self.reported = None;
            }
            Event::Message(node, Message::Report(_)) if node == state.cluster.node => {}
            Event::Message(node, Message::Report(report)) => {
                let is_new =
                    state.peers.get(&node).is_none_or(|it| it.0.outline() != report.outline());
                state.peers.insert(node, (*report, now));
                if is_new {
                    self.observe_again();
                }
            }
            Event::Message(_, Message::Prefer(node)) => {
                state.preferred = Some((node, now + PREFERENCE_TIME));
            }
            Event::Message(_, Message::AcceptLoss(loss)) => {
                state.consent = Some((loss, now + CONSENT_TIME));
            }
            Event::Message(_, Message::Files(files, needs)) => {
                state.files = Some((files, needs)).filter(|_| state.record.is_none());
            }
            Event::Message(_, Message::NeedFiles) => self.send_files(),
        }
    }

    /// One reading at a time serves all new copies, which repeat their requests.
    fn send_files(&mut self) {
        while self.reading.try_join_next().is_some() {}
        let running = self.state.seen.server.clone().zip(self.state.seen.process.clone());
        let Some((server, process)) =
            running.filter(|_| self.state.leads() && self.reading.is_empty())
        else {
            return;
        };
        let group = self.group.clone();
        self.reading.spawn(async move {
            match tokio::try_join!(server.read_files(), Needs::read(&server, &process)) {
                Ok((files, needs)) => drop(group.try_send(Message::Files(files, needs))),
                Err(why) => info!("{}: no files for a new copy: {why}", server.place.instance),
            }
        });
    }

    fn on_request(&mut self, PendingRequest { ask, trusted, answer, .. }: PendingRequest<Request>) {
        let send = |message| match self.group.try_send(message) {
            Ok(()) => Reply::Done,
            Err(_) => Reply::Refused("the cluster daemon takes no message".to_owned()),
        };
        let reply = match ask {
            Request::View => Reply::View(self.views.borrow().clone()),
            Request::Follow => Reply::Follow(self.views.subscribe()),
            Request::Status => Reply::Status(self.state.status()),
            _ if !trusted => Reply::Refused("only root may change a database".to_owned()),
            Request::Start => return self.start_primary(answer),
            Request::Stop => return self.stop_primary(answer),
            Request::Prefer(node) => send(Message::Prefer(node)),
            Request::AcceptLoss(loss) => send(Message::AcceptLoss(loss)),
        };
        // The client may have left.
        let _ = answer.send(reply);
    }

    /// Sends the report and the view, if they are due.
    fn publish(&mut self) {
        let report = self.state.report(self.work.repair(), self.progress.get());
        let now = self.state.now;
        let last = self.reported.as_ref();
        let is_new = last.is_none_or(|it| it.0.outline() != report.outline());
        let is_due = is_new || last.is_some_and(|it| now >= it.1 + REPORT_INTERVAL);
        if let Some(problem) = &report.problem
            && last.is_none_or(|it| it.0.problem != report.problem)
        {
            info!("{}: {problem}", self.place.instance);
        }
        let view = self.state.view(&report);
        if is_due
            || view.fitness != self.views.borrow().fitness
            || view.named != self.views.borrow().named
        {
            self.views.send_replace(view);
        }
        if is_due {
            // Without an observation, the report would claim that there is no data.
            if self.state.seen.round > 0 {
                let _ = self.group.try_send(Message::Report(Box::new(report.clone())));
            }
            self.reported = Some((report, now));
        }
    }

    /// Stops a standby, which nobody would look after.
    async fn leave(mut self) -> Result {
        self.work = Work::default();
        let seen = &self.state.seen;
        let is_own = seen.process.as_ref().is_some_and(|it| it.is_managed);
        let is_standby = is_own && self.state.duty == Duty::None;
        let _ = sd_notify::notify(&[sd_notify::NotifyState::Stopping]);
        match seen.server.as_ref().filter(|_| is_standby) {
            Some(server) => server.stop(seen.process.as_ref()).await,
            None => Ok(()),
        }
    }
}
