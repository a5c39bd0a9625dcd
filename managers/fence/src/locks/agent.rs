//! Lock requests of one node: sends them to the table, and finds out which ones were granted or
//! lost.
//!
//! Commands to the table are derived from the difference between the table and the requests of this
//! node, and are sent again until the table reflects them. So a message that is lost in a view
//! change costs one second and nothing else.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime::planted;

use super::table::{Command, Entry, Report, Request, Table};
use crate::domain::{Domain, Proof, Safe};

/// Resend interval for commands that have had no effect yet.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);

/// Time without a change of the members after which the state of the fence domain is not older than
/// the lock table.
pub const SETTLE_TIME: Duration = Duration::from_secs(2);

/// Reason for the loss of a lock that the table has given away.
const GIVEN_AWAY: &str = "the other nodes have proof that this node was stopped";

/// Lock requests of one node.
#[derive(Debug)]
pub struct Agent {
    me: u32,
    boot: String,
    /// Identifies this agent: see [`Report::instance`].
    instance: u64,
    /// Highest number that this node has seen or had stored.
    number: u64,
    local: BTreeMap<String, Local>,
    /// Number of requests so far.
    arrivals: u64,
    /// Commands without an effect yet, and the time of their last transmission.
    sent: BTreeMap<Command, Duration>,
    /// Commands that wait until the number of the table has reached this Unix time.
    withheld: BTreeMap<Command, u64>,
    /// Daemons that take part, and the time of their last change.
    daemons: BTreeMap<u32, u32>,
    settled: Duration,
}

/// A request, from its start until nothing of its command runs any more.
#[derive(Debug)]
struct Local {
    request: Request,
    /// Position in the order of arrival on this node.
    arrival: u64,
    /// Number of the grant; 0 before.
    number: u64,
    /// Why the command has to end.
    lost: Option<String>,
}

impl Local {
    /// Whether a grant in this table may be used. A new one may not while a node is missing: each
    /// of two quorate partitions applies its own last requests before the view that separates them.
    fn accepts_grant(&self, table: &Table) -> bool {
        self.number > 0 || table.is_complete()
    }
}

/// State of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Status {
    /// The table does not contain the request yet.
    Pending,
    /// The request is in the queue.
    Queued,
    /// The lock is held, with this number.
    Held(u64),
    /// The lock is lost, for this reason, and the command has to end.
    Lost(String),
}

/// State of the cluster as this node sees it.
#[derive(Debug)]
pub struct Cluster<'c, P> {
    pub table: &'c Table,
    /// Names of the configured nodes. Empty if unknown.
    pub names: &'c BTreeMap<u32, String>,
    /// Whether nothing runs any more on an absent node since this boot: see [`is_stopped`]. The
    /// last argument tells that the members have not changed for [`SETTLE_TIME`].
    pub is_stopped: P,
}

impl Agent {
    /// Creates the agent of node `me`, whose kernel has this boot id.
    #[must_use]
    pub const fn new(me: u32, boot: String, instance: u64, number: u64) -> Self {
        Self {
            me,
            boot,
            instance,
            number,
            local: BTreeMap::new(),
            arrivals: 0,
            sent: BTreeMap::new(),
            withheld: BTreeMap::new(),
            daemons: BTreeMap::new(),
            settled: Duration::ZERO,
        }
    }

    /// Adds a request, unless there is one with the same id.
    pub fn request(&mut self, request: Request) {
        let id = request.id.clone();
        self.arrivals += 1;
        let arrival = self.arrivals;
        self.local.entry(id).or_insert(Local { request, arrival, number: 0, lost: None });
    }

    /// Adds a command that was started under an earlier agent and still runs.
    pub fn adopt(&mut self, request: Request, number: u64) {
        let id = request.id.clone();
        self.local.insert(id, Local { request, arrival: 0, number, lost: None });
    }

    /// Removes a request. Nothing of its command may run any more.
    pub fn end(&mut self, id: &str) {
        self.local.remove(id);
    }

    /// Ids and numbers of all requests. The number is 0 before the grant.
    pub fn requests(&self) -> impl Iterator<Item = (&Request, u64)> {
        self.local.values().map(|local| (&local.request, local.number))
    }

    /// Whether this node has a request with this id.
    pub(super) fn contains(&self, id: &str) -> bool {
        self.local.contains_key(id)
    }

    /// Number of requests.
    pub(super) fn count(&self) -> usize {
        self.local.len()
    }

    /// Ids of the requests whose commands have to end.
    pub(super) fn lost(&self) -> impl Iterator<Item = &String> {
        self.local.iter().filter(|(_, local)| local.lost.is_some()).map(|(id, _)| id)
    }

    /// Requests all commands of this node to end.
    pub fn lose_all(&mut self, why: &str) {
        for local in self.local.values_mut().filter(|local| local.lost.is_none()) {
            local.lost = Some(why.to_owned());
        }
    }

    /// Requests one command to end.
    pub fn lose(&mut self, id: &str, why: &str) {
        if let Some(local) = self.local.get_mut(id).filter(|local| local.lost.is_none()) {
            local.lost = Some(why.to_owned());
        }
    }

    /// Requests the commands with a lock to end: this node has lost its quorum.
    pub fn lose_held(&mut self, why: &str) {
        for local in self.local.values_mut().filter(|it| it.number > 0 && it.lost.is_none()) {
            local.lost = Some(why.to_owned());
        }
    }

    /// Returns the state of a request; `None` if it is unknown.
    #[must_use]
    pub fn status(&self, id: &str, table: &Table) -> Option<Status> {
        self.status_with(id, table, table.entry(self.me, id))
    }

    /// Like [`Agent::status`], if the entry of the request in the table is known.
    pub(super) fn status_with(
        &self,
        id: &str,
        table: &Table,
        entry: Option<&Entry>,
    ) -> Option<Status> {
        let local = self.local.get(id)?;
        if let Some(why) = &local.lost {
            return Some(Status::Lost(why.clone()));
        }
        let reported = table.has_report(self.me, self.instance);
        Some(match entry.filter(|_| reported) {
            None => Status::Pending,
            Some(entry) if entry.number == 0 || !local.accepts_grant(table) => Status::Queued,
            Some(entry) => Status::Held(entry.number),
        })
    }

    /// Compares the requests of this node with a new state of the table. Call it only while this
    /// node takes part. Returns the commands to send.
    pub fn step(
        &mut self,
        now: Duration,
        cluster: &Cluster<'_, impl Fn(u32, &str, bool) -> bool>,
    ) -> Vec<Command> {
        let daemons = cluster.table.nodes().iter().map(|(id, node)| (*id, node.daemon)).collect();
        if daemons != self.daemons {
            // Messages in transit are lost with a view.
            (self.daemons, self.settled) = (daemons, now + SETTLE_TIME);
            self.sent.clear();
            self.withheld.clear();
        }
        self.number = self.number.max(cluster.table.number());
        let wanted = self.wanted(now, cluster);
        let recent = |at: Duration| at + RESEND_INTERVAL > now || planted!(RequestSentOnce);
        let (before, mut new) = (std::mem::take(&mut self.sent), Vec::new());
        for command in wanted {
            let at = before.get(&command).copied().filter(|at| recent(*at));
            new.extend(at.is_none().then(|| command.clone()));
            self.sent.insert(command, at.unwrap_or(now));
        }
        self.withheld.retain(|command, _| self.sent.contains_key(command));
        new
    }

    /// Adds the Unix time in milliseconds to the commands of a step. Commands that end the wait for
    /// an absent node get a report before them, because its numbers are unknown. That report can
    /// be lost, so they are withheld until the table has its time.
    #[must_use]
    pub fn stamp(&mut self, table: &Table, mut commands: Vec<Command>, unix: u64) -> Vec<Command> {
        let frees = |it: &Command| matches!(it, Command::Stopped { .. } | Command::Nodes(_));
        if commands.iter().any(frees) && !matches!(commands.first(), Some(Command::Report(_))) {
            commands.insert(0, Command::Report(self.report()));
        }
        if let Some(Command::Report(report)) = commands.first_mut() {
            report.number = report.number.max(unix);
        }
        for command in commands.extract_if(.., |it| frees(it)) {
            // After a step back of the clock, later reports carry an earlier time.
            let time = self.withheld.entry(command).or_insert(unix);
            *time = unix.min(*time);
        }
        let must_wait = self.withheld.values().any(|time| table.is_raised_by(*time));
        if !must_wait || planted!(ProofOvertakesReport) {
            // Added nodes come first, or a proof could complete the table without them.
            let mut due = Vec::from_iter(std::mem::take(&mut self.withheld).into_keys());
            due.sort_by_key(|it| !matches!(it, Command::Nodes(_)));
            commands.append(&mut due);
        }
        commands
    }

    /// Time of the next [`Agent::step`] if no event arrives before.
    #[must_use]
    pub fn deadline(&self, now: Duration) -> Option<Duration> {
        let settled = Some(self.settled).filter(|at| *at > now);
        self.sent.values().map(|at| *at + RESEND_INTERVAL).chain(settled).min()
    }

    fn wanted(
        &mut self,
        now: Duration,
        cluster: &Cluster<'_, impl Fn(u32, &str, bool) -> bool>,
    ) -> Vec<Command> {
        let table = cluster.table;
        let mut wanted = Vec::new();
        if table.has_report(self.me, self.instance) {
            self.compare(table, &mut wanted);
        } else {
            wanted.push(Command::Report(self.report()));
        }
        if !cluster.names.is_empty() && !table.lists(cluster.names) {
            wanted.push(Command::Nodes(cluster.names.clone()));
        }
        let settled = now >= self.settled;
        for (id, node) in table.unproven().filter(|(_, node)| node.daemon == 0) {
            if (cluster.is_stopped)(id, &node.boot, settled) {
                wanted.push(Command::Stopped { node: id, boot: node.boot.clone() });
            }
        }
        wanted
    }

    fn report(&self) -> Report {
        let held = self.local.values().filter(|it| it.number > 0 && !planted!(HoldersForgotten));
        Report {
            boot: self.boot.clone(),
            instance: self.instance,
            number: self.number,
            held: held.map(|local| (local.request.clone(), local.number)).collect(),
        }
    }

    /// Takes over new grants, and adds commands for the differences to the table.
    fn compare(&mut self, table: &Table, wanted: &mut Vec<Command>) {
        let mine = table.entries().iter().filter(|entry| entry.node == self.me);
        let mut listed = BTreeSet::new();
        for entry in mine {
            listed.insert(&*entry.request.id);
            match self.local.get_mut(&entry.request.id) {
                Some(local) if !local.accepts_grant(table) => {}
                Some(local) if [0, entry.number].contains(&local.number) => {
                    local.number = entry.number;
                }
                Some(local) => {
                    local.lost.get_or_insert_with(|| GIVEN_AWAY.to_owned());
                }
                None => wanted.push(Command::Release { id: entry.request.id.clone() }),
            }
        }
        let mut new = BTreeMap::new();
        for (id, local) in &mut self.local {
            if listed.contains(&**id) {
                continue;
            }
            if local.number > 0 {
                local.lost.get_or_insert_with(|| GIVEN_AWAY.to_owned());
            } else if local.lost.is_none() {
                new.insert(local.arrival, Command::Request(local.request.clone()));
            }
        }
        wanted.extend(new.into_values());
    }
}

/// Whether nothing that held a lock on an absent node still runs there, as proven by the fence
/// domain. `boot` is the boot id at the last report of the node, or empty if there was none.
///
/// `settled` means that the state of the domain is not older than the table.
#[must_use]
pub fn is_stopped(domain: &Domain, id: u32, boot: &str, settled: bool) -> bool {
    let Some(node) = domain.nodes().get(&id) else { return false };
    if !boot.is_empty() && domain.evidence(id, boot, settled).is_some() {
        return true;
    }
    if !settled || domain.present().any(|present| present == id) {
        return false;
    }
    // `fenced` ends all commands before it leaves the domain. If services keep running there, the
    // domain then guards the node as its next incarnation.
    let is_last =
        |safe: &Safe| safe.proof == Proof::Left && safe.incarnation + 1 == node.incarnation;
    let is_guarded = node.outside && node.safe.as_ref().is_some_and(is_last);
    let left = (node.is_safe() || is_guarded) && (boot.is_empty() || node.boot == boot);
    left || boot.is_empty() && !node.member && domain.evidence(id, "", true).is_some()
}

#[cfg(test)]
mod tests;
