//! `cluster upgrade`: upgrades the packages of the cluster, one node after the other. The services
//! of a node move before, and the next node follows when this one is back in service.

mod changes;
mod consents;
mod packages;

use std::fs;
use std::path::{Path, PathBuf};

use client::NodeState;

use self::packages::{Manager, QUERY_FORMAT};
use super::backend::Inspect;
use super::command::{Checked, Status, Step};
use super::condition::Condition;
use super::drain::{await_return, vacate};
use super::execute::FailedStep;
use super::finding::{Finding, list};
use super::flags::AbsenceOptions;
use super::plan::HostTask;
use super::remote::RemoteError;
use super::steps::{StepResult, Steps};
use super::{NAME, Session, live};

/// Packages of the cluster. Those that a node does not have are not installed.
pub(super) const PACKAGES: &str =
    "clusterd libcluster1 fenced rgmanager cluster-monitor cluster-files cluster-witness qdiskd";

/// Keeps configuration files, asks no questions, and waits for other runs of `apt`, such as
/// automatic upgrades.
pub(super) const APT: &str = "DEBIAN_FRONTEND=noninteractive apt-get -q -y \
                              -o Dpkg::Options::=--force-confold -o DPkg::Lock::Timeout=120";

/// Directory for package files on the nodes.
pub(super) const FOLDER: &str = "/var/cache/cluster-upgrade";

/// Removes that directory.
pub(super) const CLEAN: &str = "rm -rf /var/cache/cluster-upgrade";

/// The script that refuses an upgrade, and its exit status for that. The packages run it, too.
const GUARD: &str = include_str!("upgrade/guard.sh");
const REFUSED: i32 = 3;

impl Session<'_, '_, '_> {
    pub(super) fn upgrade(&mut self, files: &[PathBuf], options: &AbsenceOptions) -> Status {
        let remedy = "on one node after the other: apt install --only-upgrade clusterd; then, when \
                      services may stop there, systemctl restart corosync";
        live::require_own_units(remedy)?;
        let ((cluster, facts), packages) = (self.connect()?, read(files)?);
        let mut members = live::members(&facts);
        require_upgradable(&cluster, &members)?;
        let changes = changes::pending(&facts)?;
        // This host is the last one: by then the others have shown that the upgrade works.
        members.sort_by_key(|name| name == facts.here());
        let absent = facts.picture.nodes.iter().filter(|node| node.state != NodeState::Member);
        let absent: Vec<&String> = absent.map(|node| &node.name).collect();
        let (what, remedy) = ("it is not a member, and is left out", "run this again later");
        let warning = (!absent.is_empty()).then(|| Finding::warning(&absent, what, remedy));
        let recovery = "this node and those after it were not upgraded; fix the problem, then run \
                       the command again, which continues here";
        Ok(self.in_steps(&cluster, options.steps, recovery, |steps| {
            steps.all(changes.into_iter().chain(warning).map(Step::Warn))?;
            for (name, content) in &packages {
                steps.write(&members, &format!("{FOLDER}/{name}"), content)?;
            }
            let names: Vec<String> = packages.iter().map(|(name, _)| name.clone()).collect();
            members.iter().try_for_each(|it| one(it, &names, options.force, steps))?;
            // A dry run does not refresh the lists of the repositories.
            let limit = if steps.dry_run { ", as far as their package lists know" } else { "" };
            Ok(format!("the packages of {} are the newest ones{limit}", list(&members)))
        })?)
    }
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

/// Upgrades one node, unless it has the newest packages.
pub(super) fn one(name: &str, files: &[String], force: bool, steps: &mut Steps<'_>) -> StepResult {
    let host = [name.to_owned()];
    let manager = Manager::of(&steps.query(name, QUERY_FORMAT)?);
    if files.is_empty() {
        steps.run_all(&[HostTask::ensure(name, manager.refresh())])?;
    }
    // In a dry run, the files have not been copied.
    if files.is_empty() || !steps.dry_run {
        let new = steps.query(name, &manager.pending(files))?;
        if new.trim().is_empty() {
            steps.print(format_args!("{name}: up to date"));
            let clean = (!files.is_empty()).then(|| HostTask::ensure(name, CLEAN));
            return steps.run_all(clean.as_slice());
        }
        new.lines().for_each(|line| steps.print(format_args!("{name}: {line}")));
    }
    let refused = |why: &[Finding]| FailedStep::refused(name, "taking it out of service", why);
    // An instance on the node that was upgraded last may not be ready for a promotion yet.
    if !force && live::has_primary(&steps.facts()?) {
        steps.step(Step::Wait(Condition::SecondariesReady))?;
    }
    let facts = steps.facts()?;
    let node = live::node(&facts, Some(name)).map_err(|why| refused(&[why]))?;
    let (plan, manages) =
        vacate(steps.cluster, &facts, node, force).map_err(|why| refused(&why))?;
    steps.all(plan.steps)?;
    steps.run(&host, &manager.upgrade(files))?;
    if !files.is_empty() {
        steps.run(&host, CLEAN)?;
    }
    let units = if manages { "cman.target rgmanager" } else { "cman.target" };
    steps.run(&host, &format!("systemctl start {units}"))?;
    steps.all(await_return(&facts, name, manages))
}

#[cfg(test)]
mod tests;
