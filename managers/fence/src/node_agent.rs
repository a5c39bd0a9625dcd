//! Node agent of the fence domain: reports the cluster membership, waits for the configured delays,
//! calls fence agents one after the other, and reports their results.
//!
//! No fence agent is called before the domain has accepted that this node begins, or while this
//! node is not quorate. Commands are resent until the domain state reflects them. Pending commands
//! are derived from the state, so a message that is lost in a view change costs one second and
//! nothing else. Times are durations since a start chosen by the caller.

mod claims;
mod manual;
mod ports;
pub(crate) mod race;
mod register;
mod round;
mod vacancy;

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::now::Now;
use runtime::outbox::Outbox;
use runtime::planted;

use self::claims::Claims;
pub use self::claims::{Claim, Claimed};
pub use self::manual::{ManualRuns, Outcome};
pub use self::ports::PortAnswers;
use self::ports::PortReports;
pub use self::race::HEAD_START;
use self::race::{LastContact, Race};
pub use self::register::Needs;
use self::register::Proofs;
use self::round::{AgentCall, Round};
use self::vacancy::Vacancy;
use crate::domain::{
    CRASH_GRACE, Call, Command, Domain, Duty, FENCE_NODE, FenceAttempt, FenceRecord, Host, Node,
    Order, Proof, Report, RoundResult, Wait, shorten,
};
use crate::fencing_sequence::Fencing;
use crate::plan::{Agents, Device, Plan};
pub use crate::power::trust::Stop;
use crate::wrong_ports::WrongPorts;

/// Time that the node responsible for membership reports may be silent before other nodes report.
const REPORT_AFTER: Duration = Duration::from_secs(3);

/// Maximum backoff between two rounds through the fence methods of a node.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// Head start in a fence race of a node that its device has reported as off.
const SHORT_HEAD_START: Duration = Duration::from_secs(1);

/// Time within which the domain must lose a node for such a report to count.
const OFF_VALIDITY: Duration = Duration::from_secs(3);

/// Time that a node has to restart its cluster daemon before the others fence it.
pub const RESTART_GRACE: Duration = Duration::from_secs(60);

/// Delays before this node fences another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Delays {
    /// Delay after the loss of a node (`post_fail_delay`).
    pub post_fail: Duration,
    /// Delay after the start for absent nodes (`post_join_delay`).
    pub post_join: Duration,
    /// Initial backoff between two rounds; doubled with each round.
    pub retry: Duration,
    /// Head start of the other node in a fence race that it should win: see [`HEAD_START`].
    pub contest: Duration,
    /// Time until the ring gives up a silent node: the token timeout, or a longer `pause_grace`.
    pub silence: Duration,
    /// Minimum time after which the agents of a lost node have ended; longer if the agents declare
    /// it.
    pub agents: Duration,
}

/// An input event.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Input {
    /// The domain has changed, or a timer has expired.
    Nothing,
    /// Membership as seen by the local cluster daemon. The caller must query it after every
    /// membership change and after each view of the domain.
    Seen(Report),
    /// A fence agent has finished.
    Answered {
        /// The fencing attempt that the agent was called for.
        shooting: FenceAttempt,
        /// Whether the agent succeeded.
        worked: bool,
        /// Output of the agent.
        words: String,
    },
}

/// An action for the shell.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Send this command to the domain.
    Send(Command),
    /// Call a fence agent, and return its result as `Input::Answered`.
    Call {
        /// The fencing attempt that the call belongs to.
        shooting: FenceAttempt,
        /// Indexes of the method and of its device, from 0.
        at: (usize, usize),
        device: Device,
        /// Fence action to pass to the agent, if any.
        action: Option<String>,
    },
    /// Terminate the agent that was called for this fencing attempt.
    Abort(FenceAttempt),
    /// Result of a report that a node was stopped: see [`NodeAgent::claim`].
    Claimed(u32, Claimed),
    /// The other nodes have proof that this node was stopped, but it still runs. It must leave the
    /// cluster, which also stops its services.
    Fall,
}

/// Part of the fence domain that runs on one node.
#[derive(Debug)]
pub struct NodeAgent {
    me: u32,
    host: Host,
    delays: Delays,
    plan: Plan,
    /// Capabilities declared by the agents of the plan.
    agents: Agents,
    /// This node has been in the domain before, in this boot.
    was_in: bool,
    leaving: bool,
    between_views: bool,
    /// Expiry time of the announced restart of the cluster daemon.
    restart_until: Option<Duration>,
    /// Cost of losing this node. `None`: no manager has reported it since this daemon started, and
    /// an earlier manager may have left services running.
    weight: Option<u32>,
    claims: Claims,
    manual: ManualRuns,
    proofs: Proofs,
    /// The membership was queried in the present view of the domain.
    looked: bool,
    /// Time since which the domain state lacks the membership seen by this node.
    unreported: Option<Duration>,
    /// Time of the next step if no event arrives before.
    next: Option<Duration>,
    /// Problems that would keep fence devices from stopping a node, by node.
    troubles: BTreeMap<u32, String>,
    /// Nodes that their fence devices have reported as off, and until when that counts.
    off: BTreeMap<u32, Duration>,
    ports: PortReports,
    /// Whether this host is a virtual machine; `None` until the shell has set it.
    is_guest: Option<bool>,
    contact: LastContact,
    vacancy: Vacancy,
    /// Fencing records that the other nodes do not have.
    recalled: Vec<FenceRecord>,
    seen: Option<Report>,
    tasks: BTreeMap<FenceAttempt, Task>,
    outbox: Outbox<Command>,
}

/// State of one fencing attempt.
#[derive(Debug)]
enum Task {
    Waiting { why: Wait, until: Duration },
    Calling(Box<Round>),
    Over(RoundResult, Duration),
}

impl NodeAgent {
    /// Creates the agent of node `me`.
    #[must_use]
    pub fn new(me: u32, host: Host, delays: Delays, plan: Plan) -> Self {
        Self {
            me,
            host,
            delays,
            plan,
            agents: Agents::default(),
            was_in: false,
            leaving: false,
            between_views: false,
            restart_until: None,
            weight: None,
            claims: Claims::default(),
            manual: ManualRuns::default(),
            proofs: Proofs::default(),
            looked: false,
            unreported: None,
            next: None,
            troubles: BTreeMap::new(),
            off: BTreeMap::new(),
            ports: PortReports::default(),
            is_guest: None,
            contact: LastContact::default(),
            vacancy: Vacancy::default(),
            recalled: Vec::new(),
            seen: None,
            tasks: BTreeMap::new(),
            outbox: Outbox::default(),
        }
    }

    /// Sets whether other nodes are joining or leaving the domain at this moment. Running fence
    /// agents continue then: a second call would fence a node twice.
    pub const fn set_between_views(&mut self, between_views: bool) {
        self.between_views = between_views;
    }

    /// Applies another version of the configuration.
    pub fn set_plan(&mut self, delays: Delays, plan: Plan) {
        (self.delays, self.plan) = (delays, plan);
    }

    /// Stores the capabilities declared by the agents of the plan.
    pub fn set_agents(&mut self, agents: Agents) {
        self.agents = agents;
    }

    /// Sets the cost of losing this node, as reported by its resource manager; 0 also if no manager
    /// has run since the node booted. Until the first call, it is unknown whether services run
    /// here.
    pub const fn set_weight(&mut self, weight: u32) {
        self.weight = Some(weight);
    }

    /// Records that this node was in the domain before, in the same boot. If it was fenced since
    /// and still runs, it has to leave the cluster.
    pub const fn set_former_member(&mut self) {
        self.was_in = true;
    }

    /// Handles a report by an operator or `fence_node` that a node has stopped. The result is
    /// returned as [`Action::Claimed`].
    pub fn claim(&mut self, claim: Claim, now: Now) {
        if claim.how == Proof::Acknowledged && self.absent(claim.node).is_some() {
            self.proofs.add(claim.node, Stop::Host);
        }
        self.claims.add(claim, now);
    }

    /// Runs of `fence_node` on this node.
    pub const fn manual(&mut self) -> &mut ManualRuns {
        &mut self.manual
    }

    /// Stores the result of a check of a node's fence devices; `trouble` is empty if they work.
    pub fn checked(&mut self, node: u32, trouble: String) {
        self.troubles.insert(node, shorten(trouble));
    }

    /// Stores the power states from a check that began in this incarnation of the node.
    pub fn ports_checked(&mut self, node: u32, incarnation: u64, answers: PortAnswers) {
        self.ports.add(node, incarnation, answers);
    }

    /// Sets the wrong ports that this host has stored before.
    pub fn set_wrong_ports(&mut self, wrong: WrongPorts) {
        self.ports.wrong = wrong;
    }

    /// The wrong ports, for the shell to store.
    #[must_use]
    pub const fn wrong_ports(&self) -> &WrongPorts {
        &self.ports.wrong
    }

    /// Sets whether this host is a virtual machine.
    pub const fn set_guest(&mut self, is_guest: bool) {
        self.is_guest = Some(is_guest);
    }

    /// Sets the time that the ring took to notice its last loss of a member.
    pub const fn set_outage(&mut self, outage: Duration) {
        self.contact.outage = outage;
    }

    /// Records that a silent node was removed because its fence device reported it as off. It is
    /// still fenced, but gets a shorter head start in a fence race. It needs one, because a device
    /// that is shared may report both nodes as off.
    pub fn reported_off(&mut self, node: u32, now: Duration) {
        self.off.insert(node, now + OFF_VALIDITY);
        let begins = now + self.short_contest();
        for (_, task) in self.tasks.iter_mut().filter(|(attempt, _)| attempt.victim == node) {
            if let Task::Waiting { why: Wait::Failure | Wait::Contest, until } = task {
                *until = begins.min(*until);
            }
        }
    }

    /// Keeps the fencing records that are missing after this node's replica was replaced.
    pub fn replaced(&mut self, before: &Domain, after: &Domain) {
        self.recalled.retain(|record| !after.remembers(record));
        let lost = before.history().iter().filter(|record| !after.remembers(record));
        let lost: Vec<FenceRecord> =
            lost.filter(|it| !self.recalled.contains(it)).cloned().collect();
        self.recalled.extend(lost);
    }

    /// Announces that the cluster daemon of this node is about to restart while services keep
    /// running. The announcement ends if this `fenced` still runs after [`RESTART_GRACE`].
    pub fn announce_restart(&mut self, now: Duration) {
        self.restart_until = Some(now + RESTART_GRACE);
    }

    /// Makes this node leave the domain.
    pub const fn leave(&mut self) {
        self.leaving = true;
    }

    /// Handles an event and returns the resulting actions. `acting` is false while this node is not
    /// quorate.
    pub fn step(&mut self, time: Now, domain: &Domain, acting: bool, input: Input) -> Vec<Action> {
        let now = time.elapsed;
        let mut actions = Vec::new();
        if self.outbox.on_view(domain.present()) {
            // A former member may have rejoined.
            self.looked = planted!(StaleReport);
        }
        match input {
            Input::Seen(report) => (self.seen, self.looked) = (Some(report), true),
            Input::Answered { shooting, worked, words } => {
                self.answered(shooting, worked, &words, domain);
            }
            Input::Nothing => {}
        }
        self.ports.update(domain);
        self.contact.is_old = domain.has_old_peer().unwrap_or(self.contact.is_old);
        if acting {
            let successes = self.manual.settle(now, self.me, domain);
            successes.into_iter().for_each(|claim| self.claims.add(claim, time));
        }
        self.claims.bind(now, domain);
        if !acting && !planted!(ActWithoutQuorum) {
            if !self.between_views {
                self.abort(&mut actions);
            }
            self.outbox.clear();
            let late = self.claims.give_up(now, self.seen.as_ref());
            actions.extend(late.into_iter().map(|(node, claimed)| Action::Claimed(node, claimed)));
            self.plan_next(now);
            return actions;
        }
        if self.has_fallen(domain) {
            self.abort(&mut actions);
            actions.push(Action::Fall);
            return actions;
        }
        self.host.at = time.unix;
        self.restart_until = self.restart_until.filter(|until| now < *until);
        let missing = self.report(domain).is_some_and(|seen| !domain.reflects(&seen));
        self.unreported = self.unreported.or(Some(now)).filter(|_| missing);
        self.attend(now, domain);
        self.call(now, domain, &mut actions);
        for (node, claimed) in self.claims.settle(now, self.me, domain) {
            if claimed == Claimed::Stopped && self.absent(node).is_some() {
                self.proofs.end_manual(node);
            }
            actions.push(Action::Claimed(node, claimed));
        }
        self.send_commands(time, domain, &mut actions);
        self.plan_next(now);
        actions
    }

    /// Returns the membership as seen by this node. A node whose `fenced` participates counts as a
    /// member, even if it joined after the last membership query.
    fn report(&self, domain: &Domain) -> Option<Report> {
        let mut report = self.seen.clone().filter(|_| self.looked)?;
        let present: Vec<u32> = domain.present().collect();
        for seen in &mut report.nodes {
            seen.member |= present.contains(&seen.id) && !planted!(StaleReport);
        }
        Some(report)
    }

    fn plan_next(&mut self, now: Duration) {
        let report = self.unreported.map(|since| since + REPORT_AFTER);
        let deadlines = self.claims.deadlines().chain(self.manual.deadlines());
        let deadlines =
            deadlines.chain(report).chain(self.restart_until).chain(self.proofs.deadlines());
        self.next = deadlines.filter(|at| *at > now).min();
    }

    /// Time of the next `step` if no event arrives before.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        let waits = self.tasks.values().filter_map(|task| match task {
            Task::Waiting { until, .. } => Some(*until),
            Task::Calling(_) | Task::Over(..) => None,
        });
        waits.chain(self.outbox.deadlines()).chain(self.next).min()
    }

    /// Whether the other nodes have proof that this node stopped although it still runs.
    fn has_fallen(&mut self, domain: &Domain) -> bool {
        let Some(node) = domain.nodes().get(&self.me) else { return false };
        let same = node.boot == self.host.boot;
        let stopped = node.ended.iter().any(|ended| ended.boot == self.host.boot);
        if self.was_in && stopped {
            return true;
        }
        self.was_in |= node.joined && same && !node.is_safe();
        false
    }

    /// Whether the domain has the membership that this node sees. Otherwise, the cluster may have
    /// nodes back that the domain still counts as lost.
    const fn is_certain(&self) -> bool {
        self.looked && self.unreported.is_none()
    }

    /// Starts the fencing attempts that are due, and drops those that are no longer needed.
    fn attend(&mut self, now: Duration, domain: &Domain) {
        let Duty { mut orders, checks, .. } = domain.duty(self.me);
        orders.extend(self.repetitions(now, domain));
        self.troubles.retain(|node, _| checks.contains(node));
        self.drop_tasks(domain, &orders);
        if self.is_certain() {
            self.add_tasks(now, domain, orders);
        }
    }

    fn drop_tasks(&mut self, domain: &Domain, orders: &[Order]) {
        let ordered = |shooting: &FenceAttempt| orders.iter().any(|it| it.shooting == *shooting);
        self.tasks.retain(|shooting, task| match task {
            Task::Waiting { .. } => ordered(shooting),
            // The other nodes must be informed that no agent is running any more.
            Task::Over(..) => domain.work(self.me, *shooting).is_some(),
            Task::Calling(round) => {
                if ordered(shooting) {
                    return true;
                }
                // A running agent is not interrupted, but the rest of the round is skipped.
                round.spare();
                let is_back = domain.nodes().get(&shooting.victim).is_some_and(Node::is_back);
                round.is_busy() || domain.work(self.me, *shooting).is_some() || is_back
            }
        });
    }

    fn add_tasks(&mut self, now: Duration, domain: &Domain, orders: Vec<Order>) {
        for Order { shooting, wait } in orders {
            let busy = |(other, task): (&FenceAttempt, &Task)| {
                other.victim == shooting.victim && !matches!(task, Task::Waiting { .. })
            };
            if self.tasks.iter().any(busy) || self.manual.covers(shooting) {
                continue;
            }
            let begun = domain.work(self.me, shooting);
            let wait = self.race(domain, wait, shooting).map_or(wait, |race| race.wait(wait));
            let wait = self.spare(now, domain, wait);
            let task = match (begun, self.tasks.get(&shooting)) {
                (_, Some(Task::Waiting { why: Wait::Startup, until }))
                    if wait == Wait::Startup && *until > now =>
                {
                    continue;
                }
                // The node may have come back since, and be about to join.
                (Some(_), None) if wait == Wait::Startup => {
                    let until = now + self.pause(domain, wait, shooting);
                    Task::Waiting { why: wait, until }
                }
                (Some(call), Some(Task::Waiting { why: Wait::Startup, .. })) => {
                    self.round(now, domain, shooting, call + 1)
                }
                (Some(call), Some(_)) => self.round(now, domain, shooting, call),
                // The attempt was begun by the previous daemon on this node.
                (Some(call), None) => self.round(now, domain, shooting, call + 1),
                (None, Some(Task::Waiting { why, .. })) if *why == wait => continue,
                // The other node does not learn of services that start or stop during a fence race.
                (None, Some(Task::Waiting { why: Wait::Failure | Wait::Contest, .. }))
                    if matches!(wait, Wait::Failure | Wait::Contest | Wait::Vacant) =>
                {
                    continue;
                }
                (None, Some(Task::Waiting { why: Wait::Vacant, until }))
                    if wait == Wait::Failure =>
                {
                    Task::Waiting { why: wait, until: (now + self.delays.post_fail).min(*until) }
                }
                (None, _) => {
                    let pause = self.pause(domain, wait, shooting);
                    let is_off = matches!(wait, Wait::Failure | Wait::Contest)
                        && self.is_off(shooting.victim, now);
                    let pause = if is_off { pause.min(self.short_contest()) } else { pause };
                    Task::Waiting { why: wait, until: now + pause }
                }
            };
            self.tasks.insert(shooting, task);
        }
    }

    fn is_off(&self, node: u32, now: Duration) -> bool {
        self.off.get(&node).is_some_and(|until| now < *until)
    }

    fn answered(&mut self, shooting: FenceAttempt, worked: bool, words: &str, domain: &Domain) {
        let Some(Task::Calling(round)) = self.tasks.get_mut(&shooting) else { return };
        let port = if worked && round.is_misjudged(&self.agents) {
            round.answered(false, "its metadata arrived late, so the next round judges it")
        } else {
            round.answered(worked, words)
        };
        if let Some(port) = port {
            self.ports.is_on(shooting.victim, &port, domain);
        }
    }

    fn short_contest(&self) -> Duration {
        self.delays.post_fail.saturating_add(SHORT_HEAD_START)
    }

    fn round(&self, now: Duration, domain: &Domain, shooting: FenceAttempt, call: u32) -> Task {
        let victim = shooting.victim;
        let is_guest = domain.is_guest(victim, self.is_guest.unwrap_or_default());
        let wrong = self.ports.wrong.of(victim);
        let mut fencing = Fencing::new(&self.plan, victim, &self.agents, is_guest, &wrong);
        let stops = self.stops(victim, domain);
        for (method, stop) in stops.iter().enumerate() {
            if self.proofs.is_repeated(victim) && !self.proofs.is_useful(victim, *stop) {
                fencing.sequence.skip(method);
            }
        }
        Task::Calling(Round::new(fencing, self.agents.clone(), now, stops).starting_at(call).into())
    }

    /// Calls the agents that the domain allows, and closes finished rounds.
    fn call(&mut self, now: Duration, domain: &Domain, actions: &mut Vec<Action>) {
        for (&shooting, task) in &mut self.tasks {
            let Task::Calling(round) = task else { continue };
            if let Some(AgentCall { at, device, action }) = round.ask(self.me, shooting, domain) {
                actions.push(Action::Call { shooting, at, device, action });
            }
            if let Some((verdict, took)) = round.end(now) {
                match round.stop() {
                    Some(stop) => self.proofs.add(shooting.victim, stop),
                    None => self.proofs.on_failure(shooting.victim, now),
                }
                *task = Task::Over(verdict, took);
            }
        }
    }

    /// The race with the victim, if that may be fencing this node. A daemon that seems dead may do
    /// so too, because a firewall can refuse packets for it. One that has left does not.
    fn race<'a>(
        &'a self,
        domain: &'a Domain,
        wait: Wait,
        shooting: FenceAttempt,
    ) -> Option<Race<'a>> {
        let rival = shooting.victim;
        let has_left = |seen: &Report| seen.nodes.iter().any(|it| it.id == rival && it.left);
        let may_race = self.seen.as_ref().is_some_and(|seen| seen.contest && !has_left(seen));
        let race = Race { plan: &self.plan, domain, me: self.me, rival };
        (may_race || wait == Wait::Contest).then_some(race)
    }

    fn pause(&self, domain: &Domain, wait: Wait, shooting: FenceAttempt) -> Duration {
        let FenceAttempt { victim, attempt, .. } = shooting;
        let Delays { post_fail, post_join, retry, agents, .. } = self.delays;
        let after = |grace: Duration| {
            let (alone, race) = (post_fail.max(grace), self.race(domain, wait, shooting));
            race.map_or(alone, |race| race.pause(wait, alone, self.delays, self.contact))
        };
        match wait {
            Wait::Failure | Wait::Contest => after(Duration::ZERO),
            Wait::Vacant => after(self.vacant_delay()),
            Wait::Startup => post_join,
            Wait::Restart(grace) => after(Duration::from_secs(grace.into())),
            Wait::Refusal => after(CRASH_GRACE),
            Wait::Predecessor => {
                let node = self.plan.by_id(victim);
                node.map_or(agents, |node| agents.max(self.agents.longest(node)))
            }
            Wait::Retry => {
                let doubled = 1_u32.checked_shl(attempt.saturating_sub(1)).unwrap_or(u32::MAX);
                retry.saturating_mul(doubled).min(MAX_BACKOFF.max(retry))
            }
        }
    }

    fn abort(&mut self, actions: &mut Vec<Action>) {
        self.tasks.retain(|shooting, task| {
            if matches!(task, Task::Calling(round) if round.is_busy()) {
                actions.push(Action::Abort(*shooting));
            }
            // A success is kept and reported when the cluster is quorate again. Otherwise the node
            // would be fenced twice.
            matches!(task, Task::Over(verdict, _) if verdict.stopped)
        });
    }

    /// Sends the commands that the domain state does not reflect yet.
    fn send_commands(&mut self, now: Now, domain: &Domain, actions: &mut Vec<Action>) {
        let mut wanted = self.wanted(now, domain);
        wanted.extend(self.claims.wanted(now.elapsed, self.me, domain, self.seen.as_ref()));
        for command in &wanted {
            if let Command::End { shooting, verdict, .. } = command
                && verdict.stopped
                && verdict.method == FENCE_NODE
            {
                self.proofs.end_manual(shooting.victim);
            }
        }
        let same = |one: &Command, other: &Command| one.timeless() == other.timeless();
        let due = self.outbox.due(now.elapsed, wanted, same);
        actions.extend(due.into_iter().map(Action::Send));
    }

    /// Returns the command that corrects the domain's record of the services on this node, if
    /// needed.
    fn weigh(&self, node: &Node) -> Option<Command> {
        match self.weight {
            Some(weight) => (node.weight != weight || !node.weighed)
                .then_some(Command::Weigh { weight, known: true }),
            // A manager may have started services since this node was reported as idle.
            None => node.is_idle().then_some(Command::Weigh { weight: 0, known: false }),
        }
    }

    /// Returns the command that reports whether this host is a virtual machine, if needed.
    fn guest(&self, node: &Node) -> Option<Command> {
        let is_guest = self.is_guest.filter(|_| node.guest != self.is_guest)?;
        Some(Command::Guest { is_guest })
    }

    /// Attempts that this node has begun and will not continue, because the victim has come back in
    /// the meantime. The domain counts them as in progress until their end is reported.
    fn interrupted(&self, domain: &Domain) -> impl Iterator<Item = FenceAttempt> {
        let works = domain.nodes().values().filter_map(|node| node.work);
        let ours = works.filter(|work| self.is_certain() && work.by == self.me);
        ours.map(|work| work.shooting).filter(move |it| {
            let continues = self.tasks.keys().any(|task| task.victim == it.victim);
            !continues && !self.manual.has(*it) && !planted!(WorkForEver)
        })
    }

    fn wanted(&self, now: Now, domain: &Domain) -> Vec<Command> {
        let mut wanted = Vec::new();
        if self.is_certain() {
            wanted.extend(self.manual.wanted(now, domain));
        }
        let node = domain.nodes().get(&self.me);
        let is_in = node.is_some_and(|node| {
            let joined = node.joined && !node.outside;
            joined && node.boot == self.host.boot && node.victim.is_none() && !node.is_safe()
        });
        if self.leaving {
            // The domain may still wait for the previous boot of this node.
            let joined = node.filter(|node| node.joined);
            wanted.extend(joined.map(|node| match node.boot == self.host.boot {
                true => Command::Leave { at: now.unix },
                false => Command::Join(self.host.clone()),
            }));
        } else if !is_in {
            wanted.push(Command::Join(self.host.clone()));
        }
        wanted.extend(node.filter(|_| is_in).and_then(|node| self.weigh(node)));
        wanted.extend(self.vacancies(domain, is_in));
        wanted.extend(self.ports.wanted(is_in.then_some(self.me), domain));
        wanted
            .extend(node.filter(|_| is_in && domain.records_ports()).and_then(|it| self.guest(it)));
        let grace = self.restart_until.map_or(0, |_| RESTART_GRACE.as_secs());
        let grace = u32::try_from(grace).unwrap_or(u32::MAX);
        let announced = |node: &&Node| is_in && node.restart_grace != grace;
        wanted.extend(node.filter(announced).map(|_| Command::Restart { grace }));
        let duty = domain.duty(self.me);
        let trouble = |node: u32| {
            let trouble = self.troubles.get(&node)?;
            let known = &domain.nodes().get(&node)?.trouble;
            (known != trouble).then(|| Command::Checked { node, trouble: trouble.clone() })
        };
        wanted.extend(duty.checks.iter().filter_map(|node| trouble(*node)));
        let forgotten = self.recalled.iter().filter(|record| !domain.remembers(record));
        wanted.extend(forgotten.cloned().map(Command::Recall));
        let unreported = self.report(domain).filter(|seen| !domain.reflects(seen));
        let overdue = self.unreported.is_some_and(|since| now.elapsed >= since + REPORT_AFTER);
        if let Some(report) = unreported.filter(|_| duty.report || overdue) {
            wanted.push(Command::Report(report));
        }
        wanted.extend(self.interrupted(domain).map(|shooting| {
            let words = "interrupted by a loss of quorum or a restart of fenced".to_owned();
            let verdict = RoundResult { stopped: false, method: String::new(), words };
            Command::End { shooting, verdict, at: now.unix, millis: 0 }
        }));
        wanted.extend(self.progress(now));
        wanted
    }

    /// Commands that announce the next agent calls, and the results of finished rounds.
    fn progress(&self, now: Now) -> Vec<Command> {
        let mut wanted = Vec::new();
        for (&shooting, task) in &self.tasks {
            let is_repeated = self.proofs.is_repeated(shooting.victim);
            let begin = if is_repeated { Command::Repeat } else { Command::Begin };
            match task {
                Task::Waiting { until, .. } if *until <= now.elapsed => {
                    wanted.push(begin(Call { shooting, number: 0, gives: false }));
                }
                Task::Calling(round) => wanted.extend(round.wants(shooting).map(begin)),
                Task::Over(verdict, took) => {
                    let millis = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
                    let verdict = verdict.clone();
                    wanted.push(Command::End { shooting, verdict, at: now.unix, millis });
                }
                Task::Waiting { .. } => {}
            }
        }
        wanted
    }
}

#[cfg(test)]
mod tests;
