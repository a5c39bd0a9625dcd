//! `qdiskd`: connects the election with the disk, the heuristics and the cluster daemon.
//!
//! Nothing here waits for the disk. Without it, the votes end by themselves and the cluster
//! continues with those of its nodes. The node reboots only if `cluster.conf` asks for it.

mod clock;
mod handover;
mod heuristics;
mod realtime;
mod reboot;
mod requests;
mod restart;
mod start;
mod status;
mod worker;

use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::proto::notice;
use client::tasks::Daemon;
use client::{ClusterView, Error};
use confdb::cluster::quorum_disk::QuorumDisk;
use runtime::host_paths::HostPaths;
use tokio::sync::mpsc::{Receiver, UnboundedReceiver, UnboundedSender};
use tracing::{error, info, warn};

use self::handover::Handover;
use self::heuristics::{Outcome, Score};
use self::requests::{Reply, Request};
pub use self::start::serve;
use self::worker::{Job, Report, Worker};
use crate::election::{Access, Action, Election, Ring, Role, Settings};

/// Time to withdraw the votes and to write that to the disk before the daemon ends.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Longest sleep without an event.
const MAX_SLEEP: Duration = Duration::from_secs(3600);

/// A running `qdiskd`.
struct Qdiskd {
    daemon: Arc<Daemon>,
    config: QuorumDisk,
    /// New number of votes in `cluster.conf` that the cluster has refused so far.
    new_votes: Option<u32>,
    /// Settings of the election, except for the sector size.
    settings: Settings,
    worker: Worker,
    score: Score,
    outcomes: UnboundedReceiver<Outcome>,
    requests: UnboundedSender<Request>,
    replies: UnboundedReceiver<Reply>,
    status: Option<SyncSender<String>>,
    /// Sector size, as soon as the disk is open.
    sector: Option<usize>,
    ring: Option<Ring>,
    /// `None` until there is a disk and all heuristics have run.
    election: Option<Election>,
    /// The last problem of the disk, which is logged once.
    problem: Option<String>,
    /// Failed accesses in a row.
    errors: u32,
    /// End of the last successful access.
    last_access: Duration,
    /// Time of the next attempt to open the disk.
    open_at: Duration,
    /// End of [`STOP_TIMEOUT`].
    stop_at: Option<Duration>,
    handover: Handover,
    /// The election of the previous process, until the disk is open.
    inherited: Option<Election>,
    /// The daemon ends after the present access, and the next one continues as the master.
    hands_over: bool,
}

enum Event {
    Notice(Result<notice::What, Error>),
    Report(Report),
    Outcome(Outcome),
    Reply(Reply),
    Time,
    Stop,
}

impl Qdiskd {
    /// Runs until the daemon is stopped. Returns the reason if that was not requested.
    async fn run(mut self, mut stop: Receiver<()>) -> Result<(), String> {
        self.worker.give(Job::Open);
        loop {
            let sleep = self.deadline().saturating_sub(clock::now()).min(MAX_SLEEP);
            let event = tokio::select! {
                notice = self.daemon.next() => Event::Notice(notice),
                Some(report) = self.worker.reports.recv() => Event::Report(report),
                Some(outcome) = self.outcomes.recv() => Event::Outcome(outcome),
                Some(reply) = self.replies.recv() => Event::Reply(reply),
                Some(()) = stop.recv() => Event::Stop,
                () = tokio::time::sleep(sleep) => Event::Time,
            };
            let now = clock::now();
            match event {
                Event::Notice(Err(why)) => {
                    restart::after_crash(&HostPaths::of_process().socket, &mut stop).await;
                    return Err(format!("cluster is down, exiting: {why}"));
                }
                Event::Notice(Ok(notice)) => self.noticed(now, notice).await,
                Event::Report(report) => self.reported(now, report).await?,
                Event::Outcome(outcome) => self.scored(now, outcome),
                Event::Reply(reply) => self.replied(now, &reply),
                Event::Time => {}
                Event::Stop => match &mut self.election {
                    Some(election) => {
                        let restarts = self.handover.take_request();
                        self.hands_over = restarts && election.role() == Role::Master;
                        if !self.hands_over {
                            election.stop(now);
                        }
                        self.stop_at = Some(now + STOP_TIMEOUT);
                    }
                    None => return Ok(()),
                },
            }
            if self.step(now) {
                return Ok(());
            }
        }
    }

    /// Time of the next step without an event.
    fn deadline(&self) -> Duration {
        let election = self.election.as_ref().map_or(Duration::MAX, Election::deadline);
        let lost = self.config.reboot.on_lost_disk && self.election.is_some();
        let lost = if lost { self.last_access + self.config.timeout() } else { Duration::MAX };
        election.min(lost).min(self.open_at).min(self.stop_at.unwrap_or(Duration::MAX))
    }

    /// Carries out everything that is due. Returns whether the daemon may end.
    fn step(&mut self, now: Duration) -> bool {
        if now >= self.open_at {
            self.open_at = Duration::MAX;
            self.worker.give(Job::Open);
        }
        if let Some(sector) = self.sector.filter(|_| self.election.is_none()) {
            self.begin(now, sector);
        }
        if self.hands_over && self.hand_over(now) {
            return true;
        }
        let Some(election) = &mut self.election else { return false };
        let unix = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |span| span.as_secs());
        election.on_time(now, unix);
        let actions: Vec<Action> = std::iter::from_fn(|| election.poll()).collect();
        let is_stopped = election.is_stopped() || self.stop_at.is_some_and(|at| now >= at);
        actions.into_iter().for_each(|action| self.act(action));
        if self.config.reboot.on_lost_disk && now >= self.last_access + self.config.timeout() {
            reboot::now("the quorum disk has not answered for interval × tko (io_timeout)");
            self.last_access = now;
        }
        is_stopped
    }

    fn act(&self, action: Action) {
        let request = match action {
            Action::Access(sector) => return self.worker.give(Job::Access(sector)),
            Action::Log(text) => return info!("{text}"),
            Action::Lost(node) if self.config.allow_kill => Request::Kill(node),
            Action::Lost(_) => return,
            Action::Vote { ring, until } => Request::Vote { ring, until },
            Action::Withdraw => Request::Withdraw,
        };
        // The other end exists as long as this daemon runs.
        let _ = self.requests.send(request);
    }

    /// Stores the election for the next process. Returns whether the daemon may end.
    fn hand_over(&mut self, now: Duration) -> bool {
        let Some(election) = self.election.as_mut().filter(|it| it.is_at_rest()) else {
            return false;
        };
        let stored = self.handover.store(election, now + self.config.timeout());
        match &stored {
            Ok(()) => info!("restarting: the votes stay valid until the next qdiskd renews them"),
            Err(why) => {
                warn!(error = %why, "the votes end during the restart: {why}");
                self.hands_over = false;
                election.stop(now);
            }
        }
        stored.is_ok()
    }

    /// Continues the election of the previous process, or starts one when all heuristics have run.
    fn begin(&mut self, now: Duration, sector: usize) {
        let settings = Settings { sector, ..self.settings.clone() };
        let (score, max, required) = self.score.numbers();
        let mut election = match self.inherited.take() {
            Some(election) => {
                info!("continuing as the master after a restart");
                election.resume(now, settings)
            }
            None if self.score.is_complete() => {
                info!("Initial score {score}/{max} (required={required})");
                Election::new(settings, start::random())
            }
            None => return,
        };
        if let Some(ring) = self.ring.clone() {
            election.on_ring(now, ring);
        }
        if self.score.is_complete() {
            election.on_score(now, clamped(score), self.score.is_enough());
        }
        self.last_access = now;
        self.election = Some(election);
    }

    async fn noticed(&mut self, now: Duration, notice: notice::What) {
        if let notice::What::ConfigUpdate(_) = notice {
            if let Ok(cluster) = start::config(&self.daemon).await {
                self.reconfigured(cluster.quorum_disk).await;
            }
            return;
        }
        let notice::What::View(view) = notice else { return };
        if let Some(votes) = self.new_votes {
            self.set_votes(votes).await;
        }
        let Ok(ClusterView { generation, representative, members, .. }) = view.try_into() else {
            return;
        };
        // A notice of the previous ring may arrive after the announcement of the next one.
        if self.ring.as_ref().is_some_and(|ring| generation <= ring.generation) {
            return;
        }
        let ring = Ring { generation, representative, members: members.into_iter().collect() };
        if let Some(election) = &mut self.election {
            election.on_ring(now, ring.clone());
        }
        self.ring = Some(ring);
    }

    /// Applies a new number of votes. Other changes need a restart.
    async fn reconfigured(&mut self, new: Option<QuorumDisk>) {
        let votes = new.as_ref().map_or(self.config.votes, |new| new.votes);
        let others = new.map(|new| QuorumDisk { votes: self.config.votes, ..new });
        if others.as_ref() != Some(&self.config) {
            info!("quorumd has changed; restart qdiskd on one node after the other");
        }
        self.new_votes = None;
        if votes != self.config.votes {
            self.set_votes(votes).await;
        }
    }

    /// Changes the votes of the disk on all members, unless the cluster would lose its quorum. Then
    /// this is repeated when the membership changes.
    async fn set_votes(&mut self, votes: u32) {
        match self.daemon.ask(move |daemon| daemon.set_device_votes(votes)).await {
            Ok(()) => {
                info!("the quorum disk has {votes} votes now (was {})", self.config.votes);
                (self.config.votes, self.new_votes) = (votes, None);
            }
            Err(why) => {
                if self.new_votes.replace(votes) != Some(votes) {
                    let now = self.config.votes;
                    warn!(
                        error = %why,
                        "the quorum disk keeps {now} votes instead of {votes} for now: {why}"
                    );
                }
            }
        }
    }

    async fn reported(&mut self, now: Duration, report: Report) -> Result<(), String> {
        match report {
            Report::Opened { path, sector } => {
                let device = path.display();
                info!(%device, "using the quorum disk {device}");
                self.sector = Some(sector);
            }
            Report::Missing(why) => {
                self.failed(&why)?;
                if self.config.stop_cman {
                    error!("leaving the cluster, because there is no quorum disk (stop_cman)");
                    let left = self.daemon.ask(|daemon| daemon.leave(false, true)).await;
                    return Err(left.err().map_or(why, |error| error.to_string()));
                }
                self.open_at = now + self.config.interval;
            }
            Report::Accessed(access) => self.accessed(now, &access)?,
        }
        Ok(())
    }

    fn accessed(&mut self, now: Duration, access: &Access) -> Result<(), String> {
        match &access.sectors {
            Ok(_) => {
                if self.problem.take().is_some() {
                    info!("the quorum disk works again");
                }
                (self.errors, self.last_access) = (0, now);
            }
            Err(why) => self.failed(&why.to_string())?,
        }
        let took = access.read_finished.saturating_sub(access.write_started);
        if took > self.config.interval {
            warn!("an access to the quorum disk took {} ms", took.as_millis());
        }
        if self.config.reboot.on_slow_access && took >= self.config.timeout() {
            reboot::now("an access to the quorum disk took longer than interval × tko (paranoid)");
        }
        let Some(election) = &mut self.election else { return Ok(()) };
        election.on_access(now, access);
        if let Some(status) = &self.status {
            let text = status::text(election, now, &self.score, self.settings.me);
            // The previous text is still being written.
            let _ = status.try_send(text);
        }
        Ok(())
    }

    /// Counts a failed access. Fails after `max_error_cycles`.
    fn failed(&mut self, why: &str) -> Result<(), String> {
        self.errors = self.errors.saturating_add(1);
        if self.problem.as_deref() != Some(why) {
            warn!(error = why, "the quorum disk cannot be used: {why}");
            self.problem = Some(why.to_owned());
        }
        let is_last = self.config.max_error_cycles.is_some_and(|max| self.errors >= max);
        if is_last {
            Err(format!("too many failed accesses (max_error_cycles): {why}"))
        } else {
            Ok(())
        }
    }

    fn scored(&mut self, now: Duration, outcome: Outcome) {
        // Only a master that has restarted has an election without a complete score.
        let was_enough = self.score.is_enough() || !self.score.is_complete();
        if let Some(line) = self.score.on_outcome(outcome) {
            info!("{line}");
        }
        let Some(election) = self.election.as_mut().filter(|_| self.score.is_complete()) else {
            return;
        };
        let (score, max, required) = self.score.numbers();
        let is_enough = self.score.is_enough();
        election.on_score(now, clamped(score), is_enough);
        if is_enough && !was_enough {
            info!("Score sufficient for master operation ({score}/{max}; required={required})");
        } else if was_enough && !is_enough {
            warn!("Score insufficient for master operation ({score}/{max}; required={required})");
            if self.config.reboot.on_low_score {
                reboot::now("the score is too low (reboot)");
            }
        }
    }

    fn replied(&mut self, now: Duration, reply: &Reply) {
        let Some(election) = &mut self.election else { return };
        match reply {
            Reply::Answered => election.on_answer(),
            Reply::Withdrawn => election.on_withdrawn(now),
        }
    }
}

fn clamped(score: u32) -> u16 {
    u16::try_from(score).unwrap_or(u16::MAX)
}
