//! Between two steps, the operator waits for the intended state, and follows the advice.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::Operator;
use crate::live::life::oracle::{self, Oracle, Pending, Property};
use crate::live::life::plan::{Host, Witness};
use crate::live::life::site::name;

/// Time for the cluster to reach the intended state.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(180);

/// Time after the token timeout for which `cluster status` may be unaware of a fault.
const STATUS_DELAY: Duration = Duration::from_secs(45);

/// Time after which the operator looks for the reason why the cluster waits.
const ADVICE_INTERVAL: Duration = Duration::from_secs(8);

/// Time for all nodes to get the vote of a witness that has returned.
const VOTE_TIMEOUT: Duration = Duration::from_secs(60);

/// Time for a removed host to reach the witness.
const OBSERVATION: Duration = Duration::from_secs(12);

/// The command that gives consent to a promotion.
const PROMOTE: &str = "cluster service promote";

/// The command that overrules the witness and the register.
const ACCEPT_LOSS: &str = "cluster accept-loss";

impl Operator {
    /// Waits until the cluster is in the state of the model. `outdated` hosts have just started,
    /// and may need a repair. `is_restart` is whether the cluster had no quorum before.
    pub(super) fn settle(&mut self, outdated: &[Host], is_restart: bool) -> Result<(), String> {
        let last_write = oracle::acknowledged(&self.site).last().copied().unwrap_or(0);
        let start = Instant::now();
        let (mut advised, mut ok_since) = (start, None);
        loop {
            self.oracle.check_safety(&self.site);
            if self.oracle.is_violated(Property::OneOwner) {
                return Err("the life ends, because the state after two owners is undefined".into());
            }
            self.switch_fenced_hosts_on();
            let Some(pending) = self.pending(last_write) else { return Ok(()) };
            if advised.elapsed() > ADVICE_INTERVAL && self.model.is_quorate() {
                self.oracle.check_votes(&self.site, &self.model);
                self.site.log.write(&format!("waiting: {pending:?}"));
                self.repair(outdated)?;
                if is_restart && self.model.witness == Witness::Server {
                    self.accept_loss()?;
                }
                if let Pending::Files(host, _) = pending {
                    self.accept_agreed_files(host)?;
                }
                if pending == Pending::NoPrimary && (is_restart || !outdated.is_empty()) {
                    self.consent_to_promotion()?;
                }
                ok_since = self.claims_ok(&pending).then(|| ok_since.unwrap_or_else(Instant::now));
                advised = Instant::now();
            }
            let is_false = ok_since.is_some_and(|it| it.elapsed() > self.token + STATUS_DELAY);
            if is_false || start.elapsed() > SETTLE_TIMEOUT {
                return Err(self.give_up(&pending, is_false));
            }
            self.site.await_new_owner();
        }
    }

    /// Waits until all running nodes have the vote of the witness, which the model already counts.
    /// Nodes retry with a backoff, and a failure before their retry can cost them the quorum.
    pub(super) fn await_witness_vote(&mut self) -> Result<(), String> {
        let start = Instant::now();
        let has_vote = |line: &str| line.starts_with("Witness") && line.contains(" votes; current");
        for host in self.model.running() {
            while !self.site.run(host, "cluster status --full").stdout.lines().any(has_vote) {
                self.oracle.check_safety(&self.site);
                if start.elapsed() > VOTE_TIMEOUT {
                    self.attempt(host, "cluster status --full");
                    self.oracle.violated(Property::Recovers, format!("{} has no vote", name(host)));
                    return Err("the vote of the witness does not return".to_owned());
                }
                self.site.await_new_owner();
            }
        }
        Ok(())
    }

    /// The first part of the intended state that is missing. Cheap checks come first.
    fn pending(&self, last_write: u64) -> Option<Pending> {
        let (site, model) = (&self.site, &self.model);
        let may_be_down = model.is_quorate()
            && oracle::owners(site, "db").is_empty()
            && self.best_standby().is_none()
            && self.recommends(&[PROMOTE, ACCEPT_LOSS]);
        let work = Oracle::pending_work(site, model, (!may_be_down).then_some(last_write));
        if work.is_some() || !model.is_quorate() {
            return work;
        }
        let is_unreported = || !model.missing().is_empty() && self.claims_ok(&Pending::Warning);
        Oracle::pending_members(site, model)
            .or_else(|| self.oracle.pending_files(site, model))
            .or_else(|| is_unreported().then_some(Pending::Warning))
    }

    /// Whether the status that covers this part of the state reports no fault.
    fn claims_ok(&self, pending: &Pending) -> bool {
        let line = match pending {
            Pending::Files(..) => "cluster files status",
            // The status covers neither locks nor the replication of an agent.
            Pending::Owners("job", _) | Pending::Replication(_) => return false,
            Pending::Members(..)
            | Pending::Owners(..)
            | Pending::Warning
            | Pending::NoPrimary
            | Pending::NoAcknowledgement => "cluster status",
        };
        self.site.run(self.desk(&[]), line).code == Some(0)
    }

    fn give_up(&mut self, pending: &Pending, is_ok: bool) -> String {
        let is_files = matches!(pending, Pending::Files(..));
        let property = if is_files { Property::NoEditIsLost } else { Property::Recovers };
        self.oracle.violated(property, format!("{pending:?}"));
        if is_ok {
            self.oracle.violated(Property::OkIsTrue, format!("no fault is shown for {pending:?}"));
        }
        self.oracle.check_access(&self.site, &self.model);
        for host in [self.model.running(), self.model.outsiders()].concat() {
            self.attempt(host, "cluster status --full; cluster-lock --list; cluster files status");
        }
        "the cluster does not reach the intended state".to_owned()
    }

    /// A node that starts late may be fenced, because the others have started without it.
    fn switch_fenced_hosts_on(&mut self) {
        for host in self.model.running() {
            if !self.site.is_on(host) {
                self.site.log.write(&format!("the operator switches {} on again", name(host)));
                self.site.boot(host);
            }
        }
    }

    /// Gives nodes the key that they have missed, if `cluster check` recommends that.
    fn repair(&self, outdated: &[Host]) -> Result<(), String> {
        for &host in outdated.iter().filter(|it| self.model.nodes().contains(it)) {
            let desk = self.desk(outdated);
            if oracle::sees(&self.site, desk, host) {
                continue;
            }
            let remedy = format!("cluster replace {}", name(host));
            let advice = self.with_access(desk, &[host], || self.attempt(desk, "cluster check"));
            if advice.stdout.contains(&remedy) {
                self.change_nodes(desk, &[host], &remedy)?;
            }
        }
        Ok(())
    }

    /// Lets the running nodes continue without the missing ones, if the witness refuses them.
    fn accept_loss(&mut self) -> Result<(), String> {
        let (running, remedy) = (self.model.running(), format!("{ACCEPT_LOSS} --force"));
        let is_refused = |host: &Host| {
            running.iter().all(|it| oracle::sees(&self.site, *host, *it))
                && self.site.run(*host, "cman_tool -t 1 -q wait").code != Some(0)
                && self.attempt(*host, &format!("{ACCEPT_LOSS} -t 1")).stdout.contains(&remedy)
        };
        if !running.iter().all(is_refused) {
            return Ok(());
        }
        self.owes_consent = false;
        // The consent also gives up the writes that only the missing nodes have.
        let lacks = running.iter().map(|it| self.oracle.lacks(&self.site, *it));
        self.oracle.write_off(lacks.min_by_key(BTreeSet::len).unwrap_or_default());
        self.run(self.desk(&[]), &remedy)
    }

    /// A host that joins without `--adopt` keeps its files as conflicts if the cluster has removed
    /// or changed them. The operator ends these once, if the status reports them.
    fn accept_agreed_files(&mut self, host: Host) -> Result<(), String> {
        let conflict = format!("{}: keeps its own edit", name(host));
        if !self.fresh.contains(&host)
            || !self.attempt(host, "cluster files status").stdout.contains(&conflict)
        {
            return Ok(());
        }
        let has_files = |it: &Host| oracle::files(&self.site, *it) == self.oracle.files;
        let Some(source) = self.model.running().into_iter().find(has_files) else { return Ok(()) };
        self.fresh.retain(|it| *it != host);
        self.run(host, &format!("cluster files accept {} /srv/site", name(source)))
    }

    /// The running node with the most writes, unless a missing node has more: the operator then
    /// waits for that one.
    fn best_standby(&self) -> Option<Host> {
        let lacks = |host: &Host| self.oracle.lacks(&self.site, *host).len();
        let best = self.model.running().into_iter().min_by_key(lacks)?;
        self.model.missing().iter().all(|it| lacks(it) >= lacks(&best)).then_some(best)
    }

    /// Whether the status names one of these commands.
    fn recommends(&self, commands: &[&str]) -> bool {
        let status = self.site.run(self.desk(&[]), "cluster status --full").stdout;
        commands.iter().any(|it| status.contains(it))
    }

    /// Lets the best standby become the primary, if the cluster asks for that. Until all running
    /// nodes have joined, it may ask needlessly.
    fn consent_to_promotion(&mut self) -> Result<(), String> {
        let Some(best) = self.best_standby() else { return Ok(()) };
        if Oracle::pending_members(&self.site, &self.model).is_some()
            || !self.recommends(&[PROMOTE])
        {
            return Ok(());
        }
        self.oracle.write_off(self.oracle.lacks(&self.site, best));
        self.run(self.desk(&[]), &format!("{PROMOTE} db {}", name(best)))
    }

    /// Gives removed hosts that have a configuration the time to get the vote of the witness.
    pub(super) fn watch_outsiders(&mut self) {
        let has_configuration =
            |it: &Host| !self.site.read(*it, "/etc/cluster/cluster.conf").is_empty();
        if !self.model.outsiders().iter().any(has_configuration) {
            return;
        }
        let end = Instant::now() + OBSERVATION;
        while Instant::now() < end {
            self.oracle.check_votes(&self.site, &self.model);
            self.oracle.check_safety(&self.site);
            self.site.await_new_owner();
        }
    }
}
