//! Runs a [`Plan`] on both engines. After each step it compares members, quorum, votes, links,
//! the map, the files, and the exit statuses of the tools.
//!
//! The plan determines the members that each node must reach. The comparison waits for them, and
//! then until timers of the quorum rules have expired.

mod life;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use self::life::RELOAD;
use super::plan::{Change, Conf, LAST_MAN_WINDOW, Plan, Situation, Step};
use super::site::{POLL_INTERVAL, Site, let_pass};
use super::view::Observed;
use super::{Comparison, Engines, applies};

/// Timeout for reaching the members of a step.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(30);

/// A difference counts if neither engine has changed for this long.
const DIFFERENCE_DELAY: Duration = Duration::from_secs(5);

/// Time for a witness to connect and vote.
const WITNESS_DELAY: Duration = Duration::from_millis(2500);

/// The view of each active host.
type Views = BTreeMap<usize, Observed>;

/// Why a history has ended early.
struct Failure {
    /// Corosync has crashed or has not reached its members, so there is nothing to compare.
    is_of_corosync: bool,
    what: String,
}

impl Failure {
    fn of_corosync(what: String) -> Self {
        Self { is_of_corosync: true, what }
    }

    fn at(self, place: &str) -> Self {
        Self { what: format!("{place}:\n{}", self.what), ..self }
    }
}

impl From<String> for Failure {
    fn from(what: String) -> Self {
        Self { is_of_corosync: false, what }
    }
}

/// Runs a plan, and repeats it once if it fails.
#[must_use]
pub fn compare(engines: &Engines, plan: &Plan) -> Comparison {
    let text = |failure: Failure| format!("{plan:?}\n{}", failure.what);
    run(engines, plan).unwrap_or_else(|first| match (first.is_of_corosync, run(engines, plan)) {
        (true, Ok(verdict)) => verdict,
        (true, Err(second)) if second.is_of_corosync => Comparison::NotRun(text(second)),
        (false, Ok(_)) => Comparison::NotRepeated(text(first)),
        (false, Err(second)) if second.is_of_corosync => Comparison::Different(text(first)),
        (_, Err(second)) => Comparison::Different(text(second)),
    })
}

fn run(engines: &Engines, plan: &Plan) -> Result<Comparison, Failure> {
    let hosts = plan.hosts();
    let mut clusters = Site::pair(engines, hosts)?.map(|site| Cluster { site, hosts });
    let mut now = Situation::new(plan);
    both(&mut clusters, |cluster| cluster.begin(&now))?;
    let mut outcomes = [Observed::default(), Observed::default()];
    let mut steps = plan.steps.iter().enumerate();
    let mut last: Option<(usize, &Step)> = None;
    let mut was_quorate = false;
    loop {
        let place = |failure: Failure| failure.at(&format!("after step {last:?}"));
        let [theirs, ours] = settle(&clusters, &now).map_err(place)?;
        was_quorate |= theirs.values().chain(ours.values()).any(Observed::is_quorate);
        if theirs != ours || outcomes[0] != outcomes[1] {
            let step = last.map(|(_, step)| step);
            if !was_quorate && outcomes[0] == outcomes[1] && awaits_reload(step, &now, &clusters[1])
            {
                return Ok(Comparison::Intended(["edit-before-quorum"].into()));
            }
            if outcomes[0] == outcomes[1] && counts_only_voters(&now, [&theirs, &ours]) {
                return Ok(Comparison::Intended(["two-node-voters"].into()));
            }
            let name = life::intended(step, [&theirs, &ours], &outcomes);
            return match name.or_else(|| intended(step, &now, [&theirs, &ours], &outcomes)) {
                Some(name) => Ok(Comparison::Intended([name].into())),
                None => Err(place(describe(&clusters, [&theirs, &ours], &outcomes).into())),
            };
        }
        last = steps.next();
        let Some((_, step)) = last else { return Ok(Comparison::Same) };
        let before = now.conf.clone();
        now.apply(step);
        let done = both(&mut clusters, |cluster| cluster.act(step, &now));
        outcomes = done.map_err(|why| why.at(&format!("in step {last:?}")))?;
        // After a refused reload, the operator restores the file.
        if matches!(step, Step::Reload(..)) && outcomes.iter().all(|it| it.get("exit") != "Some(0)")
        {
            now.conf = before;
            both(&mut clusters, |cluster| cluster.write_all(&now.conf))?;
        }
    }
}

/// Whether a restart without a `config_version` has left a file unused, with a warning.
fn awaits_reload(step: Option<&Step>, now: &Situation, ours: &Cluster<'_>) -> bool {
    let warns = |host: &usize| ours.site.log(*host, 50).contains("it has other changes");
    matches!(step, Some(Step::Restart(_))) && now.conf.version == 0 && now.running.iter().any(warns)
}

/// Does the same on both clusters at once.
fn both<T: Send>(
    [corosync, clusterd]: &mut [Cluster<'_>; 2],
    work: impl Fn(&mut Cluster<'_>) -> Result<T, String> + Sync,
) -> Result<[T; 2], Failure> {
    std::thread::scope(|scope| {
        let theirs = scope.spawn(|| work(corosync));
        let ours = work(clusterd).map_err(|why| format!("clusterd: {why}"));
        let theirs = theirs.join().map_err(|_| "the thread has panicked".to_owned())?;
        Ok([theirs.map_err(Failure::of_corosync)?, ours?])
    })
}

/// Waits until both clusters agree, or have stopped changing. Returns their views.
fn settle(clusters: &[Cluster<'_>; 2], now: &Situation) -> Result<[Views; 2], Failure> {
    let calm = match (now.conf.witness, now.conf.options.contains("last_man_standing")) {
        (Some(_), _) => WITNESS_DELAY,
        (None, true) => Duration::from_millis(2 * LAST_MAN_WINDOW),
        (None, false) => Duration::ZERO,
    };
    let (mut last, mut since) = ([Views::new(), Views::new()], Instant::now());
    let deadline = since + 2 * MEMBERSHIP_TIMEOUT;
    loop {
        let theirs = clusters[0].views(now).map_err(Failure::of_corosync)?;
        let views = [theirs, clusters[1].views(now).map_err(|why| format!("clusterd: {why}"))?];
        if views != last {
            (last, since) = (views, Instant::now());
        }
        let wait = if last[0] == last[1] { calm } else { DIFFERENCE_DELAY + calm };
        if since.elapsed() >= wait || Instant::now() > deadline {
            return Ok(last);
        }
        let_pass(calm.max(3 * POLL_INTERVAL));
    }
}

/// Whether a node of Corosync only keeps the quorum of the votes that it expected before.
/// Another member of its partition must show our number, and our members must agree.
fn needs_more(theirs: &Observed, ours: &Observed, [all_theirs, all_ours]: [&Views; 2]) -> bool {
    let is_member = |it: &&Observed| it.get("members") == ours.get("members");
    let agrees = |it: &Observed| it.number("Quorum") == ours.number("Quorum");
    theirs.differing(ours) == ["Quorum"].into()
        && theirs.number("Quorum") > ours.number("Quorum")
        && all_theirs.values().filter(is_member).any(agrees)
        && all_ours.values().filter(is_member).all(agrees)
}

/// Whether a step contains a reload that costs only Corosync its quorum, or its votes of runtime.
fn keeps_quorum(
    step: Option<&Step>,
    now: &Situation,
    [theirs, ours]: [&Views; 2],
    outcomes: &[Observed; 2],
) -> bool {
    let mut pairs = theirs.values().zip(ours.values());
    let keeps_votes = now.had_runtime_votes && outcomes[0] == outcomes[1];
    match step {
        Some(Step::Reload(_, change) | Step::Restart(change)) => {
            let is_refused = outcomes[1].get("exit") == "Some(7)";
            let loses_quorum =
                pairs.any(|(theirs, ours)| ours.is_quorate() && !theirs.is_quorate());
            let changes_votes = matches!(change, Change::Votes(..) | Change::AddNode);
            keeps_votes || changes_votes && (loses_quorum || is_refused)
        }
        Some(Step::ReturnOlder(..)) => {
            let verdict = ["Quorate", "Flags"];
            let awaits_kept_votes = |ours: &Observed| {
                let lacks_votes = ours.number("Total votes") < ours.number("Expected votes");
                lacks_votes && !ours.is_quorate() && ours.get("Flags").contains("WaitForAll")
            };
            let agrees = |(theirs, ours): (&Observed, &Observed)| {
                verdict.iter().all(|it| theirs.get(it) == ours.get(it)) || awaits_kept_votes(ours)
            };
            keeps_votes && pairs.all(agrees)
        }
        Some(_) | None => false,
    }
}

/// Whether a difference follows from the limits of a tie in `docs/votes.md`: it needs
/// `wait_for_all` with an odd number of votes, and counts as a quorum when an operator sets votes.
fn is_limit_of_tie(
    step: Option<&Step>,
    [theirs, ours]: [&Views; 2],
    outcomes: &[Observed; 2],
) -> bool {
    if outcomes[0] == outcomes[1] {
        let is_odd = |it: &Observed| it.number("Expected votes") % 2 == 1;
        let may_split = |it: &Observed| is_odd(it) && !it.get("Flags").contains("WaitForAll");
        let mut pairs = theirs.values().zip(ours.values());
        return pairs.all(|(one, own)| one == own || one.wins_tie_unlike(own) && may_split(own));
    }
    let Some(Step::Votes(host, _) | Step::Expected(host, _)) = step else { return false };
    let has_tie = |it: &Observed| it.is_quorate() && it.number("Total votes") < it.number("Quorum");
    theirs == ours && outcomes[1].get("exit") == "Some(0)" && ours.get(host).is_some_and(has_tie)
}

/// Whether only members without votes end the two-node mode of Corosync, as `docs/votes.md` says.
fn counts_only_voters(now: &Situation, [theirs, ours]: [&Views; 2]) -> bool {
    let is_explained = |(theirs, ours): (&Observed, &Observed)| {
        let votes = ours.get("members").split(' ').map(|id| ours.number(&format!("votes of {id}")));
        let verdict = ["Quorum", "Quorate", "Flags", "status"];
        votes.clone().count() > 2
            && votes.filter(|it| *it > 0).count() <= 2
            && ours.number("Quorum") == 1
            && theirs.differing(ours).iter().all(|it| verdict.contains(it))
    };
    let mut differing = theirs.values().zip(ours.values()).filter(|(one, other)| one != other);
    now.conf.options.contains("two_node: 1") && differing.all(is_explained)
}

/// Whether only Corosync is quorate, although the votes suffice, also for `wait_for_all`.
fn awaits_last_quorum(theirs: &Observed, ours: &Observed) -> bool {
    theirs.is_quorate()
        && !ours.is_quorate()
        && ours.number("Total votes") >= ours.number("Quorum")
        && (!ours.get("Flags").contains("WaitForAll")
            || ours.number("Total votes") >= ours.number("Expected votes"))
}

/// The entry of the table that explains a difference.
fn intended(
    step: Option<&Step>,
    now: &Situation,
    [theirs, ours]: [&Views; 2],
    outcomes: &[Observed; 2],
) -> Option<&'static str> {
    let differing = || theirs.values().zip(ours.values()).filter(|(one, other)| one != other);
    // A file that would cost the quorum is not active, so the map lacks its version and its nodes.
    let is_held_back = matches!(step, Some(Step::Reload(_, Change::Votes(..) | Change::AddNode)))
        && differing().any(|(theirs, ours)| ours.is_quorate() && !theirs.is_quorate());
    let is_expected = |name: &str| {
        is_held_back && (name == "totem.config_version" || name.starts_with("nodelist."))
    };
    if !differing().all(|(theirs, ours)| theirs.differing_beyond_votes(ours).all(is_expected)) {
        return None;
    }
    let expects_less = |(one, other): (&Observed, &Observed)| {
        let expected =
            |view: &Observed| ["Highest expected", "Expected votes"].map(|it| view.number(it));
        expected(one) < expected(other)
    };
    let expects_more = |(theirs, ours): (&Observed, &Observed)| expects_less((ours, theirs));
    let expects_other = |(one, other): (&Observed, &Observed)| {
        expects_less((one, other))
            || one.is_quorate()
                && (expects_more((one, other)) || needs_more(one, other, [theirs, ours]))
    };
    let wins_tie = |(theirs, ours): (&Observed, &Observed)| theirs.wins_tie_unlike(ours);
    let waits = |(theirs, ours): (&Observed, &Observed)| {
        theirs.is_quorate() && !ours.is_quorate() && ours.get("Flags").contains("WaitForAll")
    };
    let splits = |(one, other): (&Observed, &Observed)| {
        let is_rival = |it: &Observed| it.is_quorate() && it.get("members") != one.get("members");
        one.is_quorate() && !other.is_quorate() && theirs.values().any(is_rival)
    };
    let merges = matches!(step, None | Some(Step::Start(_) | Step::Resume(_) | Step::Restart(_)))
        || step == Some(&Step::Partition(Vec::new()));
    let name = match step {
        _ if keeps_quorum(step, now, [theirs, ours], outcomes) => "reload-keeps-quorum",
        _ if is_limit_of_tie(step, [theirs, ours], outcomes) => "tie-is-only-kept",
        _ if outcomes[0] != outcomes[1] => return None,
        Some(Step::Restart(Change::Votes(..))) if differing().all(expects_more) => {
            "restart-lowers-votes"
        }
        _ if now.conf.witness.is_some() && differing().all(expects_less) => "device-votes-expected",
        Some(Step::Start(_)) if now.conf.witness.is_some() && differing().all(splits) => {
            "start-beside-lms"
        }
        _ if merges && differing().all(wins_tie) => "tie-is-only-kept",
        Some(Step::Expected(..)) if differing().all(wins_tie) => "tie-is-only-kept",
        _ if merges && now.has_runtime_votes && differing().all(expects_other) => "one-count",
        Some(Step::Resume(_)) if differing().all(waits) => "stale-quorum",
        _ if merges && differing().all(|(theirs, ours)| awaits_last_quorum(theirs, ours)) => {
            "last-quorum"
        }
        _ if differing().all(|(theirs, ours)| theirs.is_quorate() || !ours.is_quorate()) => {
            let text = now.conf.text(0, 0);
            let is_unsafe = |name: &&str| applies(name, text.as_bytes());
            let names = ["two-node-of-more", "low-expected-votes"].into_iter().find(is_unsafe);
            names.or(differing().all(waits).then_some("lowering-waits"))?
        }
        Some(_) | None => return None,
    };
    applies(name, now.conf.text(0, 0).as_bytes()).then_some(name)
}

fn describe(
    clusters: &[Cluster<'_>; 2],
    [theirs, ours]: [&Views; 2],
    outcomes: &[Observed; 2],
) -> String {
    let mut text = outcomes[0].describe(&outcomes[1], &outcomes[0].differing(&outcomes[1]));
    let mut logs = String::new();
    for ((host, theirs), ours) in theirs.iter().zip(ours.values()) {
        let mut shown = theirs.differing(ours);
        shown.extend(["members", "Quorate"]);
        text += &format!("node{}:\n{}", host + 1, theirs.describe(ours, &shown));
        logs += &clusters[1].site.log(*host, 15);
    }
    text + &logs
}

/// The hosts of one engine.
struct Cluster<'e> {
    site: Site<'e>,
    hosts: usize,
}

impl Cluster<'_> {
    fn begin(&mut self, now: &Situation) -> Result<(), String> {
        self.write_all(&now.conf)?;
        for host in (0..self.hosts).filter(|_| now.conf.is_read_only) {
            let line = "mount -o remount,bind,ro /etc/corosync && ! touch /etc/corosync/x";
            self.succeed(host, line)?;
        }
        if now.has_witness {
            self.witness(true)?;
        }
        now.running.iter().try_for_each(|host| self.site.launch(*host))?;
        if now.conf.witness.is_some() {
            // Corosync can abort if a quorum device registers while the ring is forming.
            self.views(now)?;
        }
        now.running.iter().try_for_each(|host| self.started(*host, &now.conf))
    }

    fn write(&self, host: usize, conf: &Conf) -> Result<(), String> {
        self.site.write(host, "authkey", &[conf.key.unwrap_or(0); 256])?;
        self.site.write(host, "otherkey", &[!conf.key.unwrap_or(0); 256])?;
        conf.account.map_or(Ok(()), |id| self.set_account(host, id))?;
        let user = conf.user.map(|user| format!("uidgid {{\nuid: {user}\n}}\n"));
        self.site.write(host, "uidgid.d/user", user.unwrap_or_default().as_bytes())?;
        self.site.write(host, "corosync.conf", conf.text(host, self.hosts - 1).as_bytes())
    }

    fn write_all(&self, conf: &Conf) -> Result<(), String> {
        (0..self.hosts).try_for_each(|host| self.write(host, conf))
    }

    fn witness(&mut self, is_up: bool) -> Result<(), String> {
        if is_up {
            return self.site.spawn(self.hosts - 1, "witness", "corosync-qnetd -f -s off");
        }
        self.site.kill(self.hosts - 1);
        Ok(())
    }

    /// Waits for the engine of a host, and starts its quorum device.
    fn started(&mut self, host: usize, conf: &Conf) -> Result<(), String> {
        if !self.site.is_up(host)? {
            return Err(format!("it does not start:\n{}", self.site.log(host, 8)));
        }
        conf.witness.map_or(Ok(()), |_| self.site.spawn(host, "device", "corosync-qdevice -f"))
    }

    fn start(&mut self, host: usize, conf: &Conf) -> Result<(), String> {
        self.site.launch(host)?;
        self.started(host, conf)
    }

    /// Executes a step that leads to the situation `now`. Returns its immediate results.
    fn act(&mut self, step: &Step, now: &Situation) -> Result<Observed, String> {
        let mut outcome = Observed::default();
        let mut tool = |site: &Site<'_>, host: usize, line: &str| {
            site.run(host, line).map(|ran| outcome.set("exit", format!("{:?}", ran.code)))
        };
        match step {
            Step::Start(host) => self.start(*host, &now.conf)?,
            Step::Stop(host) => self.site.stop(*host)?,
            Step::Kill(host) => self.site.kill(*host),
            Step::Pause(host) => self.site.pause(*host, true)?,
            Step::Resume(host) => self.site.pause(*host, false)?,
            Step::Partition(apart) => self.site.partition(apart)?,
            Step::Witness(is_up) => self.witness(*is_up)?,
            Step::Expected(host, votes) => {
                tool(&self.site, *host, &format!("corosync-quorumtool -e {votes}"))?;
            }
            Step::Votes(host, votes) => {
                tool(
                    &self.site,
                    *host,
                    &format!("corosync-quorumtool -v {votes} -n {}", host + 1),
                )?;
            }
            Step::Reload(host, _) => {
                self.write_all(&now.conf)?;
                let is_kept = self.keeps_ring(*host, now, || tool(&self.site, *host, RELOAD))?;
                outcome.set("keeps the ring", is_kept.to_string());
            }
            Step::Set(words) => {
                let is_kept = self.keeps_ring(0, now, || self.set(words, now))?;
                outcome.set("keeps the ring", is_kept.to_string());
            }
            Step::MoveNames(host) => {
                self.site.move_names()?;
                tool(&self.site, *host, RELOAD)?;
            }
            Step::ReturnOlder(host, _) => self.return_older(*host, now)?,
            Step::ReturnNewer(host, _) => self.return_newer(*host, now)?,
            Step::Remove { stops_first } => self.remove(*stops_first, now)?,
            Step::Add { starts_first } => self.add(*starts_first, now)?,
            Step::Restart(_) => {
                for &host in &now.running {
                    self.site.stop(host)?;
                    self.write(host, &now.conf)?;
                    self.start(host, &now.conf)?;
                    self.quorum(host, now)?;
                }
                let mut stopped = (0..self.hosts).filter(|host| !now.running.contains(host));
                stopped.try_for_each(|host| self.write(host, &now.conf))?;
            }
        }
        Ok(outcome)
    }

    /// Waits until a host has the members of this situation.
    fn quorum(&self, host: usize, now: &Situation) -> Result<Observed, String> {
        let (deadline, members) = (Instant::now() + MEMBERSHIP_TIMEOUT, now.members(host));
        loop {
            let (view, _) = Observed::quorum(&self.site, host)?;
            if view.get("members") == members {
                return Ok(view);
            }
            if Instant::now() > deadline {
                let log: String = now.running.iter().map(|it| self.site.log(*it, 30)).collect();
                return Err(format!("no members {members}: {view:?}\n{log}"));
            }
            let_pass(2 * POLL_INTERVAL);
        }
    }

    fn views(&self, now: &Situation) -> Result<Views, String> {
        let mut views = Views::new();
        for host in now.active() {
            let mut view = self.quorum(host, now)?;
            view.add_settings(&self.site, host)?;
            view.add_map(&self.site, host)?;
            view.set("files", self.site.names(host));
            let is_kept = self.site.file(host) == now.conf.text(host, self.hosts - 1);
            view.set("keeps the file", is_kept.to_string());
            views.insert(host, view);
        }
        Ok(views)
    }
}
