//! `cluster upgrade`: upgrades the packages of the cluster, one node after the other. The services
//! of a node move before, and the next node follows when this one is back in service.
//! The resources of Pacemaker stay where they are, while it is in maintenance mode.

mod changes;
mod consents;
mod packages;

use std::fs;
use std::path::{Path, PathBuf};

use control::Facts;
use control::forecast::Change;
use nix::sys::signal::{SigSet, Signal};

use self::packages::{Manager, QUERY_FORMAT};
use super::adopt::{self, Abandoned, Restarts};
use super::backend::{Inspect, RealCluster};
use super::command::{Checked, Detail, Status, Step};
use super::condition::Condition;
use super::diagnosis::files::{has_corosync_conf, unusable};
use super::drain::{await_return, vacate};
use super::execute::FailedStep;
use super::finding::{Finding, list};
use super::flags::AbsenceOptions;
use super::host_report::ReportRequest;
use super::plan::HostTask;
use super::remote::{RemoteError, hostname};
use super::source::uses_corosync_conf;
use super::steps::{StepResult, Steps};
use super::{NAME, Session, collect, gate, live};
use crate::loader::Environment;

/// Packages of the cluster. Those that a node does not have are not installed.
pub(super) const PACKAGES: &str =
    "clusterd libcluster1 fenced rgmanager cluster-monitor cluster-files cluster-witness qdiskd";

/// Keeps configuration files, asks no questions, and waits for other runs of `apt`, such as
/// automatic upgrades. `needrestart` would restart daemons outside the maintenance mode.
pub(super) const APT: &str = "DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -q -y \
                              -o Dpkg::Options::=--force-confold -o DPkg::Lock::Timeout=120";

/// Directory for package files on the nodes.
pub(super) const FOLDER: &str = "/var/cache/cluster-upgrade";

/// Removes that directory.
pub(super) const CLEAN: &str = "rm -rf /var/cache/cluster-upgrade";

/// Exists on a node from the stop of its resource manager until its return, so that the next run
/// completes an interrupted one. A boot removes the file, and starts the manager.
const VACATED: &str = "/run/cluster-upgrade.vacated";

/// The script that refuses an upgrade, and its exit status for that. The packages run it, too.
const GUARD: &str = include_str!("upgrade/guard.sh");
const REFUSED: i32 = 3;

/// Prints the program of the running daemon, with the suffix [`REPLACED`] after an upgrade. A root
/// in memory keeps its copy of the old program.
const DAEMON_PROGRAM: &str = "{ exe=/proc/$(systemctl show clusterd.service -P MainPID)/exe; \
    test -e $exe || exe=/proc/$(systemctl show corosync.service -P MainPID)/exe; \
    readlink $exe && case $(readlink $exe) in */usr/sbin/clusterd) \
    test \"$(cksum <$exe)\" = \"$(cksum </usr/sbin/clusterd)\" || echo '(deleted)';; esac; }";
const REPLACED: &str = "(deleted)";

/// Restarts a daemon as its package would, unless Pacemaker has started in the meantime.
const PLAIN_RESTART: &str =
    "! systemctl --quiet is-active pacemaker.service && systemctl restart clusterd.service";

const RECOVERY: &str =
    "the upgrade is incomplete; fix the problem, then run the command again, which continues here";

/// Addition for a cluster with Pacemaker. An interrupt prints nothing else.
const RECOVERY_OF_RESTART: &str = "and ends a maintenance mode that it has left on";

impl Session<'_, '_, '_> {
    pub(super) fn upgrade(&mut self, files: &[PathBuf], options: &AbsenceOptions) -> Status {
        let ((cluster, facts), packages) = (self.connect_for_upgrade()?, read(files)?);
        let mut members = live::members(&facts);
        // This host is the last one: by then the others have shown that the upgrade works.
        members.sort_by_key(|name| name == facts.here());
        let restarts = has_pacemaker(&facts).then(|| Restarts::new(&cluster.remote, &members));
        let mut restarts = restarts.transpose()?;
        let earlier = restarts.as_mut().map(Restarts::abandoned).transpose()?.unwrap_or_default();
        let stopped = earlier.unfinished.as_ref().map(|it| it.node.clone());
        // No obstacle may delay the end of a maintenance. The stopped node can even be its cause.
        let changes = stopped.is_none().then(|| check(&cluster, &facts, &members)).transpose()?;
        members.splice(..0, stopped.filter(|it| !members.contains(it)));
        let absent = facts.picture.nodes.iter().map(|node| &node.name);
        let absent: Vec<&String> = absent.filter(|it| !members.contains(it)).collect();
        let (what, remedy) = ("it is not a member, and is left out", "run this again later");
        let warning = (!absent.is_empty()).then(|| Finding::warning(&absent, what, remedy));
        let mut recovery = RECOVERY.to_owned();
        if restarts.is_some() {
            recovery = format!("{RECOVERY} {RECOVERY_OF_RESTART}");
            // A closed terminal must not leave Pacemaker in maintenance mode.
            let _ = SigSet::from(Signal::SIGHUP).thread_block();
        }
        let run = Run {
            files: packages.iter().map(|(name, _)| name.clone()).collect(),
            force: options.force,
            has_other_units: uses_corosync_conf(&Environment::from_env()),
            has_journals: earlier.unfinished.is_some() || !earlier.outdated.is_empty(),
            restarts,
        };
        Ok(self.in_steps(&cluster, options.steps, &recovery, |steps| {
            run.finish_earlier(earlier, steps)?;
            let changes = match changes {
                Some(changes) => changes,
                None => check(&cluster, &steps.facts()?, &members).map_err(|why| {
                    let host = why.first().and_then(|it| it.nodes.first());
                    FailedStep::refused(host.map_or("", String::as_str), "upgrading", &why)
                })?,
            };
            steps.all(changes.into_iter().chain(warning).map(Step::Warn))?;
            for (name, content) in &packages {
                steps.write(&members, &format!("{FOLDER}/{name}"), content)?;
            }
            run.all(&members, steps)?;
            if !absent.is_empty() && !steps.dry_run {
                let why = format!("absent nodes were not upgraded: {}", list(&absent));
                return Err(FailedStep::because(facts.here(), &why));
            }
            // A dry run does not refresh the lists of the repositories.
            let limit = if steps.dry_run { ", as far as their package lists know" } else { "" };
            Ok(format!("the packages of {} are the newest ones{limit}", list(&members)))
        })?)
    }

    /// Connects to the cluster. One with a `corosync.conf` needs `clusterd` and Pacemaker, because
    /// the effect of a restart on other programs is unknown.
    fn connect_for_upgrade(&self) -> Result<(RealCluster, Facts), Finding> {
        let connected = self.connect();
        if connected.is_err() && control::upgrade_journal().exists() {
            let what = "an upgrade has stopped its daemon, and Pacemaker is in maintenance mode";
            let remedy = "unless the upgrade is still running on another node, start it with \
                          systemctl start corosync, and run this again";
            return Err(Finding::problem([hostname()], what, remedy));
        }
        if !connected.as_ref().is_ok_and(|(_, facts)| has_pacemaker(facts)) {
            live::require_own_units(
                "on one node after the other: apt install --only-upgrade clusterd; then, when \
                 services may stop there, systemctl restart corosync",
            )?;
        }
        let (mut cluster, facts) = connected?;
        if let Ok(conf) = adopt::corosync_conf()
            && uses_corosync_conf(&Environment::from_env())
        {
            cluster.remote = cluster.remote.with_addresses(&conf.cluster.nodes);
        }
        Ok((cluster, facts))
    }
}

/// Whether Pacemaker runs on a member, or an earlier run has stopped it.
fn has_pacemaker(facts: &Facts) -> bool {
    !facts.pacemaker.is_empty() || control::upgrade_journal().exists()
}

/// Fails if the cluster cannot be upgraded. Returns the settings whose meaning changes.
fn check(cluster: &RealCluster, facts: &Facts, members: &[String]) -> Checked<Vec<Finding>> {
    require_upgradable(cluster, members)?;
    require_valid_files(cluster, members)?;
    Ok(changes::pending(facts)?)
}

/// Fails if a daemon would not start again, because its `cluster.conf` was edited since its start.
fn require_valid_files(cluster: &RealCluster, members: &[String]) -> Checked<()> {
    let (hosts, mut found) = collect::reports(&cluster.remote, members, &ReportRequest::default());
    for host in hosts.iter().filter(|it| !it.report.in_directory && !has_corosync_conf(it)) {
        let text = host.report.conf.as_ref();
        found.extend(text.and_then(|it| unusable(it, std::slice::from_ref(&host.name))));
    }
    if found.is_empty() { Ok(()) } else { Err(found) }
}

/// Fails unless all members have found that the running cluster would survive the upgrade.
fn require_upgradable(cluster: &dyn Inspect, members: &[String]) -> Checked<()> {
    let mut obstacles: Vec<Finding> = Vec::new();
    for (name, reply) in members.iter().zip(cluster.query(members, GUARD)) {
        let Err(why) = reply else { continue };
        let mut lines = why.output().lines().rev();
        let found = match (&why, lines.next(), lines.next()) {
            (RemoteError::Failed(REFUSED, _), Some(remedy), Some(what)) => {
                Finding::problem([name], what, remedy)
            }
            _ => why.finding(name, "its release and its links were not checked"),
        };
        match obstacles.iter_mut().find(|it| (&it.what, &it.remedy) == (&found.what, &found.remedy))
        {
            Some(same) => same.nodes.push(name.clone()),
            None => obstacles.push(found),
        }
    }
    if obstacles.is_empty() { Ok(()) } else { Err(obstacles) }
}

/// Names and contents of package files.
pub(super) fn read(files: &[PathBuf]) -> Result<Vec<(String, Vec<u8>)>, Finding> {
    let one = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let is_package =
            Path::new(&name).extension().is_some_and(|end| end == "deb" || end == "rpm");
        let problem =
            |what: String| Finding::problem([NAME], what, "name files that end in .deb or .rpm");
        if !is_package {
            return Err(problem(format!("{} is not a package", path.display())));
        }
        let content = fs::read(path);
        content.map(|it| (name, it)).map_err(|why| problem(format!("{}: {why}", path.display())))
    };
    files.iter().map(one).collect()
}

/// One run of the command.
#[derive(Default)]
pub(super) struct Run<'a> {
    /// Names of the package files; none if the packages come from repositories.
    files: Vec<String>,
    force: bool,
    /// The cluster has a `corosync.conf`, and does not use `cman.target`.
    has_other_units: bool,
    /// Earlier runs have left journals, which a dry run does not remove.
    has_journals: bool,
    /// Present if the cluster has Pacemaker.
    restarts: Option<Restarts<'a>>,
}

impl Run<'_> {
    /// Finishes the restart of an earlier run, and removes outdated journals.
    fn finish_earlier(&self, earlier: Abandoned, steps: &mut Steps<'_>) -> StepResult {
        let (Some(restarts), Abandoned { unfinished, outdated }) = (&self.restarts, earlier) else {
            return Ok(());
        };
        if let Some(earlier) = unfinished {
            let node = earlier.node.clone();
            let what = format!("{node}: finishing the restart of an earlier run");
            run_restart(steps, &what, || restarts.resume(earlier))?;
            self.start_managers(&node, false, steps)?;
        }
        if outdated.is_empty() {
            return Ok(());
        }
        let (what, managed) = ("removing an outdated journal", steps.facts()?.pacemaker);
        steps.call(&format!("{}: {what}", outdated.join(" ")), || {
            Ok(Vec::from_iter(restarts.discard(&outdated, &managed)?.map(Step::Warn)))
        })
    }

    /// A node that an earlier run has vacated is the first, because the others may need it.
    fn all(&self, members: &[String], steps: &mut Steps<'_>) -> StepResult {
        let order = members.iter().map(|it| Ok((!is_vacated(it, steps)?, it)));
        let mut order = order.collect::<StepResult<Vec<_>>>()?;
        order.sort_by_key(|it| it.0);
        order.into_iter().try_for_each(|it| self.one(it.1, steps))
    }

    /// Upgrades one node, unless it has the newest packages and runs their daemon.
    pub(super) fn one(&self, name: &str, steps: &mut Steps<'_>) -> StepResult {
        let manager = Manager::of(&steps.query(name, QUERY_FORMAT)?);
        let is_pending = self.has_new_packages(name, manager, steps)?;
        let clean = (!self.files.is_empty()).then(|| HostTask::ensure(name, CLEAN));
        let was_vacated = is_vacated(name, steps)?;
        if !is_pending && !self.needs_restart(name, steps)? {
            if was_vacated {
                self.return_to_service(&steps.facts()?, name, true, steps)?;
            }
            steps.print(format_args!("{name}: up to date"));
            return steps.run_all(clean.as_slice());
        }
        let refused = |why: &[Finding]| FailedStep::refused(name, "taking it out of service", why);
        // An instance on the node that was upgraded last may not be ready for a promotion yet.
        if !self.force && live::has_primary(&steps.facts()?) {
            steps.step(Step::Wait(Condition::SecondariesReady))?;
        }
        let facts = steps.facts()?;
        let node = live::node(&facts, Some(name)).map_err(|why| refused(&[why]))?;
        let is_resumable = steps.dry_run && self.has_journals;
        if let Some(restarts) = self.restarts.as_ref().filter(|_| !is_resumable) {
            restarts.check(node, &facts.pacemaker).map_err(|why| refused(&why))?;
        }
        let (plan, manages) =
            vacate(steps.cluster, &facts, node, self.force).map_err(|why| refused(&why))?;
        let host = [name.to_owned()];
        if manages {
            steps.run(&host, &format!("touch {VACATED}"))?;
        }
        steps.all(plan.steps)?;
        if is_pending {
            steps.run(&host, &manager.upgrade(&self.files))?;
        }
        if clean.is_some() {
            steps.run(&host, CLEAN)?;
        }
        // Without Pacemaker, new packages restart the daemon.
        let is_planned = steps.dry_run && (self.restarts.is_some() || !is_pending);
        if is_planned || !steps.dry_run && self.needs_restart(name, steps)? {
            self.restart(name, steps)?;
        }
        self.return_to_service(&facts, name, manages || was_vacated, steps)
    }

    fn return_to_service(
        &self,
        facts: &Facts,
        name: &str,
        manages: bool,
        steps: &mut Steps<'_>,
    ) -> StepResult {
        self.start_managers(name, manages, steps)?;
        // An earlier run may have stopped the manager of this host.
        let renewed = (facts.services.is_err() && manages).then(|| steps.facts()).transpose()?;
        steps.all(await_return(renewed.as_ref().unwrap_or(facts), name, manages))?;
        if manages { steps.run(&[name.to_owned()], &format!("rm -f {VACATED}")) } else { Ok(()) }
    }

    /// Restarts a daemon that has outlived its package.
    fn restart(&self, name: &str, steps: &mut Steps<'_>) -> StepResult {
        if !steps.dry_run {
            // The installation can take minutes, in which a node may have left.
            let facts = steps.facts()?;
            let checked = live::node(&facts, Some(name)).map_err(Vec::from).and_then(|node| {
                gate::check(steps.cluster, &facts, &[Change::Leave(node.id)], self.force)?;
                self.restarts.as_ref().map_or(Ok(()), |it| it.check(node, &facts.pacemaker))
            });
            checked.map_err(|why| FailedStep::refused(name, "restarting its daemon", &why))?;
        }
        if let Some(restarts) = &self.restarts {
            let what = format!("{name}: restarting its daemon, with Pacemaker in maintenance mode");
            run_restart(steps, &what, || restarts.restart(name))?;
        } else {
            steps.run(&[name.to_owned()], PLAIN_RESTART)?;
        }
        if !steps.dry_run && self.needs_restart(name, steps)? {
            return Err(FailedStep::because(name, &format!("{name} still runs the old daemon")));
        }
        Ok(())
    }

    /// Prints the packages that an upgrade would install. Returns whether there may be any.
    fn has_new_packages(
        &self,
        name: &str,
        manager: Manager,
        steps: &mut Steps<'_>,
    ) -> StepResult<bool> {
        if self.files.is_empty() {
            steps.run_all(&[HostTask::ensure(name, manager.refresh())])?;
        } else if steps.dry_run {
            // The files have not been copied.
            return Ok(true);
        }
        let new = steps.query(name, &manager.pending(&self.files))?;
        new.trim().lines().for_each(|line| steps.print(format_args!("{name}: {line}")));
        Ok(!new.trim().is_empty())
    }

    /// Whether a daemon has outlived its package. Without Pacemaker, it need not belong to a unit.
    fn needs_restart(&self, name: &str, steps: &Steps<'_>) -> StepResult<bool> {
        let otherwise = if self.restarts.is_some() { "" } else { " || true" };
        Ok(steps.query(name, &format!("{DAEMON_PROGRAM}{otherwise}"))?.trim().ends_with(REPLACED))
    }

    fn start_managers(&self, name: &str, manages: bool, steps: &mut Steps<'_>) -> StepResult {
        let units = match (self.has_other_units, manages) {
            (true, false) => return Ok(()),
            (true, true) => "rgmanager",
            (false, false) => "cman.target",
            (false, true) => "cman.target rgmanager",
        };
        steps.run(&[name.to_owned()], &format!("systemctl start {units}"))
    }
}

fn is_vacated(name: &str, steps: &Steps<'_>) -> StepResult<bool> {
    Ok(!steps.query(name, &format!("! test -e {VACATED} || echo yes"))?.is_empty())
}

/// Runs a restart as one step. It takes a while, so it is always announced.
fn run_restart(
    steps: &mut Steps<'_>,
    what: &str,
    work: impl FnOnce() -> Checked<()>,
) -> StepResult {
    let detail = std::mem::replace(&mut steps.detail, Detail::Steps);
    let done = steps.call(what, || work().map(|()| Vec::new()));
    steps.detail = detail;
    done
}

#[cfg(test)]
mod tests;
