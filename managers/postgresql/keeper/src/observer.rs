//! Samples the data directory and the server in a task of its own, so that neither can block the
//! keeper. A second task commits once a second, which shows that the disk of a primary works.

pub(crate) mod sample;
mod upkeep;

use std::collections::BTreeMap;
use std::time::Duration;

use postgresql::timeline::{Lsn, Position};
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use self::sample::Sample;
pub(crate) use self::upkeep::Details;
use crate::error::{Error, Result};
use crate::server::data::Data;
use crate::server::psql::{Session, replayed_timeline};
use crate::server::unit::{Phase, Process};
use crate::server::{Place, Server};

const INTERVAL: Duration = Duration::from_millis(500);

/// The interval for this long after a request, because a change is expected.
const SHORT_INTERVAL: Duration = Duration::from_millis(40);
const HURRY: Duration = Duration::from_secs(2);

/// Time for the queries of one observation. A lock or a signal can block them.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// A commit with WAL, and without a table.
pub(crate) const WRITE: &str = "SELECT pg_logical_emit_message(true, 'cluster', '')";

/// The input of the observer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Orders {
    /// A higher number asks for a new observation at once.
    pub(crate) round: u64,
    /// The other nodes with a copy. A standby advances their slots to these positions.
    pub(crate) slots: BTreeMap<u32, Lsn>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Observation {
    /// [`Orders::round`] when it began.
    pub(crate) round: u64,
    pub(crate) server: Option<Server>,
    pub(crate) data: Option<Data>,
    pub(crate) process: Option<Process>,
    /// Whether a process runs, or its unit is about to have one.
    pub(crate) is_running: bool,
    /// `None` unless the server answers.
    pub(crate) sample: Option<Sample>,
    pub(crate) details: Details,
    /// The end of the WAL of a standby that has replayed all of it, and receives none.
    pub(crate) position: Option<Position>,
    /// Whether the replay has paused, because a primary had higher limits. A start raises them.
    pub(crate) lacks_limits: bool,
    pub(crate) error: Option<String>,
    /// The error of the last upkeep, which leaves the other facts valid.
    pub(crate) trouble: Option<String>,
    /// Why the last process has ended without a request, until another one answers.
    pub(crate) death: Option<String>,
}

/// The numbers of the last local commits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Writes {
    pub(crate) begun: u64,
    pub(crate) ended: u64,
    pub(crate) succeeded: u64,
}

pub(crate) struct Handles {
    pub(crate) orders: watch::Sender<Orders>,
    pub(crate) observations: watch::Receiver<Observation>,
    pub(crate) writes: watch::Receiver<Writes>,
}

pub(crate) fn start(place: Place) -> Handles {
    let (orders, received) = watch::channel(Orders { round: 1, ..Orders::default() });
    let ((sender, observations), (counter, writes)) =
        (watch::channel(Observation::default()), watch::channel(Writes::default()));
    let observer = Observer {
        place,
        session: None,
        upkeep: None,
        was_standby: None,
        loaded: String::new(),
        last: Observation::default(),
    };
    tokio::spawn(observer.run(received, sender));
    tokio::spawn(write(observations.clone(), counter));
    Handles { orders, observations, writes }
}

struct Observer {
    place: Place,
    session: Option<Session>,
    /// The time of the last one, and the nodes that it has made slots for.
    upkeep: Option<(Instant, Vec<u32>)>,
    /// `None` if the server has not answered in the last observation.
    was_standby: Option<bool>,
    /// [`Sample::loaded`] of the last sample.
    loaded: String,
    last: Observation,
}

impl Observer {
    async fn run(mut self, mut orders: watch::Receiver<Orders>, out: watch::Sender<Observation>) {
        let mut asked = Instant::now();
        loop {
            let current = orders.borrow_and_update().clone();
            if current.round != self.last.round {
                asked = Instant::now();
            }
            let error = self.observe(&current).await.err().map(|why| why.to_string());
            (self.last.round, self.last.error) = (current.round, error);
            out.send_replace(self.last.clone());
            let pause = if asked.elapsed() < HURRY { SHORT_INTERVAL } else { INTERVAL };
            let _ = timeout(pause, orders.wait_for(|it| it.round != current.round)).await;
        }
    }

    /// After an error, the facts that could not be read are `None`.
    async fn observe(&mut self, orders: &Orders) -> Result {
        self.was_standby = self.last.sample.take().map(|it| it.is_standby);
        self.last.lacks_limits = false;
        if self.last.process.take_if(|it| !it.is_alive()).is_some() {
            self.session = None;
            if let Some(server) = self.last.server.as_ref().filter(|_| self.place.may_run()) {
                self.last.death = Some(server.last_error().await);
            }
        }
        let found = self.read_disk(orders.round != self.last.round).await;
        if self.last.process.is_none() {
            (self.session, self.last.position) = (None, None);
        }
        self.last.is_running = self.last.process.is_some() || self.place.is_unit_busy().await;
        found?;
        let process = self.last.process.clone().filter(|it| it.is_managed);
        // A smart shutdown refuses new clients, and would wait for the others forever.
        process
            .iter()
            .filter(|it| it.phase == Phase::Stopping)
            .for_each(|it| it.signal(Signal::INT));
        let (process, session) =
            (process.filter(|it| it.phase == Phase::Ready), self.session.take());
        let Some((server, process)) = self.last.server.clone().zip(process) else { return Ok(()) };
        let mut session = match session.filter(|it| !it.has_ended()) {
            Some(session) => session,
            None => Session::open(&server, &process)?,
        };
        let asked = self.ask(&mut session, &server, &process, orders);
        let late = |_| Error::Obstacle("the server does not answer".to_owned());
        self.last.sample = Some(timeout(QUERY_TIMEOUT, asked).await.map_err(late)??);
        (self.session, self.last.death) = (Some(session), None);
        Ok(())
    }

    async fn ask(
        &mut self,
        session: &mut Session,
        server: &Server,
        process: &Process,
        orders: &Orders,
    ) -> Result<Sample> {
        let (sample, last) = (Sample::take(session).await?, &mut self.last);
        if self.was_standby != Some(sample.is_standby) {
            (self.upkeep, last.details) = (None, Details::default());
        }
        if std::mem::replace(&mut self.loaded, sample.loaded.clone()) != sample.loaded {
            self.upkeep = None;
        }
        let nodes = Vec::from_iter(orders.slots.keys().copied());
        let is_recent =
            |it: &(Instant, Vec<u32>)| it.0.elapsed() < UPKEEP_INTERVAL && it.1 == nodes;
        if !self.upkeep.as_ref().is_some_and(is_recent) {
            self.upkeep = Some((Instant::now(), nodes));
            let running = upkeep::Running { server, process, sample: &sample };
            let result = upkeep::run(session, running, orders, &mut last.details).await;
            last.trouble = result.err().map(|why| why.to_string());
        }
        if sample.is_paused {
            let needed = server.needed_limits().await?;
            last.lacks_limits = last.details.limits.iter().zip(needed).any(|(own, it)| *own < it);
        }
        last.position
            .take_if(|it| it.lsn != sample.lsn || sample.is_streaming || !sample.is_standby);
        if sample.is_idle && last.position.is_none() {
            let read = async {
                sample::timelines(session, replayed_timeline(server, process).await?).await
            };
            match read.await {
                Ok(all) => {
                    last.position =
                        all.last().map(|it| Position { timeline: *it, lsn: sample.lsn });
                }
                Err(why) => last.trouble = Some(why.to_string()),
            }
        }
        Ok(sample)
    }

    async fn read_disk(&mut self, was_asked: bool) -> Result {
        let last = &mut self.last;
        last.data = None;
        // A repair may have installed a configuration, or an operator may have changed it.
        if last.server.is_none() || was_asked && last.process.is_none() {
            match self.place.server().await {
                Ok(server) => last.server = server,
                // The data is still there, and the next start reports the error.
                Err(_) if last.server.is_some() => {}
                Err(why) => last.server = Some(self.place.last_started()?.ok_or(why)?),
            }
        }
        let Some(server) = &last.server else { return Ok(()) };
        last.process = server.process().await?.or(last.process.take());
        last.data = server.read_data().await?;
        Ok(())
    }
}

/// The connection stays open, because waiting clients may take all others.
async fn write(mut observations: watch::Receiver<Observation>, writes: watch::Sender<Writes>) {
    let is_primary = |it: &Observation| it.sample.as_ref().is_some_and(|it| !it.is_standby);
    while let Ok(seen) = observations.wait_for(is_primary).await.map(|it| it.clone()) {
        let open = |(server, process)| Session::open(server, process).ok();
        let mut session = seen.server.as_ref().zip(seen.process.as_ref()).and_then(open);
        while let Some(open) = &mut session {
            writes.send_modify(|it| it.begun += 1);
            let has_succeeded = open.run(WRITE).await.is_ok();
            writes.send_modify(|it| {
                it.ended = it.begun;
                it.succeeded = if has_succeeded { it.begun } else { it.succeeded };
            });
            session.take_if(|_| !has_succeeded);
            let _ = timeout(WRITE_INTERVAL, observations.wait_for(|it| it.process.is_none())).await;
        }
        sleep(SHORT_INTERVAL).await;
    }
}
