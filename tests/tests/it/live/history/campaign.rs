//! Random faults, with pushes between them. After a few faults all hosts return, and the cluster
//! must work again. It may ask for a consent only if a host has lost its state.

use std::collections::BTreeSet;
use std::fs;
use std::thread::{park_timeout, scope};
use std::time::{Duration, Instant};

use client::NodeState;
use lab::Ran;
use simulator::rng::Rng;

use super::ledger::{Ledger, Names};
use super::site::{Layout, Site, with_site, within};

/// The exit status of a refused command.
const REFUSED: Option<i32> = Some(3);

/// A push removes a file if the group has more than this many.
const MAX_FILES: usize = 3;

/// Longest time between two faults.
const MAX_PAUSE: Duration = Duration::from_secs(4);

/// How long all hosts run before the campaign asks whether a consent is needed.
const CONSENT_DELAY: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    PowerLoss,
    PowerLossInPush,
    /// All hosts lose power within a moment, and some return.
    Blackout,
    /// All hosts stop one by one, and some return.
    Decline,
    Shutdown,
    Cut,
    WipedState,
    WipedDisk,
    Restored,
    /// The host returns with the state and the data of another cluster with this name and key.
    Foreign,
    /// The hosts that are off are given up. They return later.
    GivenUp,
}

const FAULTS: [Fault; 13] = [
    Fault::PowerLoss,
    Fault::PowerLossInPush,
    Fault::PowerLossInPush,
    Fault::Blackout,
    Fault::Blackout,
    Fault::Decline,
    Fault::Shutdown,
    Fault::Cut,
    Fault::WipedState,
    Fault::WipedDisk,
    Fault::Restored,
    Fault::Foreign,
    Fault::GivenUp,
];

#[derive(Debug, Default)]
struct Counts {
    faults: u32,
    attempts: u32,
    pushes: u32,
    consents: u32,
}

/// The life of one cluster.
struct Life<'s> {
    site: &'s Site<'s>,
    uuid: u64,
    rng: Rng,
    ledger: Ledger,
    /// The hosts that have lost their state since the cluster was last complete.
    damaged: BTreeSet<usize>,
    /// Whether a consent was given since then.
    has_consented: bool,
    counts: Counts,
}

/// Makes this many faults in one cluster for each seed.
pub(super) fn run(name: &str, layout: Layout, seeds: std::ops::Range<u64>, faults: u32) {
    with_site(&format!("{name}-{}", seeds.start), layout, |site| {
        // The hosts of each cluster are the foreign ones of the next.
        Life::begin(site, u64::MAX).end();
        for seed in seeds {
            let (began, mut life) = (Instant::now(), Life::begin(site, seed + 1));
            while life.counts.faults < faults {
                (0..life.rng.size(1, 5)).for_each(|_| life.fault());
                life.recover();
            }
            let figures = format!("{:?} in {} s", life.counts, began.elapsed().as_secs());
            crate::live::figure_of(&format!("{name}, seed {seed}"), &figures);
            life.end();
        }
    });
}

impl<'s> Life<'s> {
    fn begin(site: &'s Site<'s>, uuid: u64) -> Self {
        site.note(&format!("== cluster {uuid}"));
        site.set_up(uuid);
        let layout = u64::from(site.layout.nodes > 2) + 2 * u64::from(site.layout.has_witness);
        let mut life = Self {
            site,
            uuid,
            rng: Rng::new(uuid).fork(layout),
            ledger: Ledger::default(),
            damaged: BTreeSet::new(),
            has_consented: false,
            counts: Counts::default(),
        };
        site.shell("rm -f iscsi*/own.tar");
        life.recover();
        life
    }

    /// Gives the cluster a long history, and keeps its hosts.
    fn end(mut self) {
        let site = self.site;
        (0..MAX_FILES).for_each(|_| site.wait("a push succeeds", || self.push(0, None)));
        site.hosts().for_each(|host| site.off(host));
        site.hosts().for_each(|host| site.back_up(host, "foreign"));
        site.check_logs();
    }

    fn running(&self) -> Vec<usize> {
        self.site.hosts().filter(|host| self.site.is_on(*host)).collect()
    }

    fn any_host(&mut self) -> usize {
        self.rng.size(0, self.site.layout.nodes - 1)
    }

    fn any_running(&mut self) -> Option<usize> {
        let running = self.running();
        (!running.is_empty()).then(|| self.rng.pick(&running))
    }

    fn shuffled(&mut self) -> Vec<usize> {
        let mut hosts = Vec::from_iter(self.site.hosts());
        hosts.sort_by_cached_key(|_| self.rng.draw());
        hosts
    }

    fn fault(&mut self) {
        let (site, fault) = (self.site, self.rng.pick(&FAULTS));
        // Most faults need a cluster that works, and an absent host must return at some time.
        for host in self.shuffled() {
            if !site.is_on(host) && (self.running().is_empty() || self.rng.once_in(2)) {
                site.on(host);
                self.work();
            }
        }
        let host = self.any_host();
        site.note(&format!("== fault {}: {fault:?}, iscsi{}", self.counts.faults, host + 1));
        self.counts.faults += 1;
        match fault {
            Fault::PowerLoss => self.switch_off(host),
            Fault::PowerLossInPush => {
                let pusher = self.any_running().unwrap_or(host);
                self.push(pusher, Some(&[host]));
            }
            Fault::Blackout | Fault::Decline => self.stop_all(fault),
            Fault::Shutdown => site.shut_down(host, MAX_PAUSE),
            Fault::Cut => {
                site.lab.cut(host);
                self.work();
                self.work();
                site.lab.heal(host);
            }
            Fault::WipedState | Fault::WipedDisk | Fault::Restored | Fault::Foreign => {
                self.damage(host, fault);
            }
            Fault::GivenUp => self.give_up(host),
        }
        self.work();
    }

    /// Cuts the power, and sometimes takes a backup.
    fn switch_off(&mut self, host: usize) {
        self.site.off(host);
        if !self.site.home(host).join("own.tar").exists() || self.rng.once_in(3) {
            self.site.back_up(host, "own");
        }
    }

    fn stop_all(&mut self, fault: Fault) {
        let (order, pusher) = (self.shuffled(), self.any_running());
        if let Some(pusher) = pusher.filter(|_| fault == Fault::Blackout) {
            self.push(pusher, Some(&order));
        }
        for host in order {
            self.switch_off(host);
            self.work();
        }
        let count = self.rng.size(1, self.site.layout.nodes);
        for host in self.shuffled().into_iter().take(count) {
            self.site.on(host);
            self.work();
        }
    }

    fn damage(&mut self, host: usize, fault: Fault) {
        let site = self.site;
        self.switch_off(host);
        self.work();
        if self.rng.once_in(3) {
            site.hosts().for_each(|other| site.off(other));
        }
        if fault == Fault::Restored {
            site.restore_all(host, "own");
        } else if fault == Fault::Foreign {
            site.restore(host, "foreign");
            site.shell(&format!("rm -f iscsi{}/data/term", host + 1));
        } else {
            site.wipe(host, if fault == Fault::WipedState { "lib" } else { "lib data" });
        }
        self.ledger.allow_leftovers(host, site.files(host));
        self.damaged.insert(host);
        site.on(host);
    }

    /// Lets a host continue alone that the others have left behind. They then return one by one,
    /// because hosts that were given up must not form a cluster of their own.
    fn give_up(&mut self, host: usize) {
        let site = self.site;
        self.switch_off(host);
        self.work();
        site.hosts().for_each(|other| site.off(other));
        site.wait("a push succeeds after the consent", || {
            site.on(host);
            self.push(host, None) || self.consent(host) && self.push(host, None)
        });
        for other in site.hosts().filter(|it| *it != host) {
            site.wait("the host that was given up joins", || {
                site.on(host);
                site.on(other);
                site.run(host, &format!("cluster wait -t 2 iscsi{}", other + 1)).code == Some(0)
            });
        }
        self.recover();
    }

    /// Pushes for a random time, or until a push succeeds.
    fn work(&mut self) {
        if !self.rng.once_in(4) {
            let limit = self.rng.duration(Duration::ZERO, MAX_PAUSE);
            within(limit, || self.any_running().is_none_or(|host| self.push(host, None)));
            self.site.write();
        }
        self.site.check_primaries();
    }

    /// Pushes a new file, while the `victims` lose power. Returns whether that has succeeded.
    fn push(&mut self, host: usize, victims: Option<&[usize]>) -> bool {
        let site = self.site;
        // A refusal takes seconds.
        if victims.is_none() && site.register(host).is_none() && !self.rng.once_in(40) {
            return false;
        }
        self.counts.attempts += 1;
        let added = format!("{}-{:05}", self.uuid, self.counts.attempts);
        let is_full = self.ledger.present().count() > MAX_FILES;
        let removed = self.ledger.present().next().cloned();
        let removed = removed.filter(|it| is_full && fs::remove_file(site.file(host, it)).is_ok());
        let write = |name: &str| fs::write(site.file(host, name), name).expect("the lab owns it");
        write(&added);
        let push = || site.run(host, &format!("cluster-files push -m {added}"));
        let delay = self.rng.duration(Duration::ZERO, Duration::from_millis(250));
        let ran = victims.map_or_else(push, |victims| {
            scope(|scope| {
                let push = scope.spawn(push);
                park_timeout(delay);
                victims.iter().for_each(|victim| site.off(*victim));
                push.join().expect("the command runs")
            })
        });
        let status = self.status_of(&ran, &added);
        self.ledger.on_push(&added, removed.as_deref(), status);
        if status != Some(0) {
            // The next push must not carry these edits. The file is gone if a version lacks it.
            let _ = fs::remove_file(site.file(host, &added));
            removed.iter().for_each(|name| write(name));
            return false;
        }
        self.counts.pushes += 1;
        self.check(host);
        true
    }

    /// The exit status of a push, as far as it concerns the version. A host that has lost its state
    /// keeps the files that were removed since as conflicts, and the operator deletes those.
    fn status_of(&self, ran: &Ran, added: &str) -> Option<i32> {
        let output = format!("{}{}", ran.stdout, ran.stderr);
        let conflicts = output.split("cluster files diff /mnt/files/").skip(1);
        for name in conflicts.filter_map(|rest| rest.lines().next()) {
            for host in self.site.hosts().filter(|host| self.ledger.tolerates(*host, name)) {
                // Not every host has it.
                let _ = fs::remove_file(self.site.file(host, name));
            }
        }
        match ran.code {
            // A file that precedes the first version on a host is a leftover.
            Some(0 | 1) if output.contains(&format!("Left out: /mnt/files/{added},")) => None,
            // A host that waits for its refill reads no file.
            Some(1) if output.contains("Left out: /mnt/files,") => None,
            Some(1) if output.contains("keeps its own edit") => Some(0),
            Some(1) if output.contains("no daemon") => REFUSED,
            other => other,
        }
    }

    fn check(&mut self, host: usize) {
        let files = self.site.files(host);
        if let Err(why) = self.ledger.check(host, &files) {
            panic!("iscsi{}: {why}: {files:?}\n{}", host + 1, self.site.state());
        }
    }

    /// Gives the consent if the host asks for it. The hosts that are off stay off during that.
    fn consent(&mut self, host: usize) -> bool {
        let site = self.site;
        let asked = site.run(host, "cluster accept-loss");
        if asked.code != REFUSED || !asked.stderr.contains("--force") {
            return false;
        }
        let running = self.running();
        let files = |hosts: &[usize]| Names::from_iter(hosts.iter().flat_map(|it| site.files(*it)));
        let mut intact = running.clone();
        intact.retain(|it| !self.damaged.contains(it) && !self.has_consented);
        // Of two histories, the consent keeps that of its own node, and names the others.
        let given_up = asked.stdout.lines().next().unwrap_or_default();
        intact.retain(|it| !given_up.contains(&format!("iscsi{}", it + 1)));
        let mut found = files(&running);
        found.retain(|it| intact.is_empty() || it.starts_with(&format!("{}-", self.uuid)));
        self.ledger.on_consent(&files(&intact), found);
        for other in site.hosts().filter(|it| running != [*it]) {
            self.ledger.allow_leftovers(other, site.files(other));
        }
        site.shell("touch consent");
        self.has_consented = true;
        self.counts.consents += 1;
        site.run(host, "cluster accept-loss --force -t 20").code == Some(0)
    }

    /// Promotes a copy if the register knows none, and the status asks for that.
    fn choose_primary(&self, host: usize) -> bool {
        let site = self.site;
        let status = || site.run(host, "cluster status --full").stdout;
        self.has_consented && site.primary().is_none() && status().contains("service promote") && {
            let promote = format!("cluster service promote db iscsi{} -t 10", host + 1);
            site.run(host, &promote).code == Some(0)
        }
    }

    /// Fills the directory of a restored host if it asks for that. It does if the backup lacks an
    /// agreed file, because the directory is a mount point, and a new one.
    fn refill(&self, host: usize) -> bool {
        let asks = |it: &str| it.contains(&format!("iscsi{} cannot read /mnt/files", host + 1));
        self.damaged.contains(&host)
            && asks(&self.site.run(host, "cluster-files status").stdout)
            && self.site.run(host, "cluster-files refill /mnt/files").code == Some(0)
    }

    /// Starts all hosts, and waits until they have the same version, and the clone runs.
    fn recover(&mut self) {
        let (site, order) = (self.site, self.shuffled());
        site.note("== all hosts return");
        let mut since = Instant::now();
        site.wait("the cluster works again", || {
            if self.running().len() < order.len() {
                since = Instant::now();
            }
            order.iter().for_each(|host| site.on(*host));
            site.check_primaries();
            let host = self.any_host();
            if site.is_healthy() && self.push(host, None) {
                let latest = self.ledger.present().last().cloned().unwrap_or_default();
                return site.hosts().all(|it| site.file(it, &latest).exists());
            }
            let may_ask = self.has_consented || !self.damaged.is_empty();
            let nodes = site.lab.connect(host).and_then(|mut it| it.nodes()).unwrap_or_default();
            let members = nodes.iter().filter(|it| it.state == NodeState::Member).count();
            if may_ask
                && since.elapsed() > CONSENT_DELAY
                && members == order.len()
                && (self.consent(host) || self.choose_primary(host) || self.refill(host))
            {
                since = Instant::now();
            }
            false
        });
        site.hosts().for_each(|host| self.check(host));
        site.shell("rm -f consent");
        (self.damaged, self.has_consented) = (BTreeSet::new(), false);
    }
}
