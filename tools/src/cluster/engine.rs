//! `cluster engine`: selects the program that forms the cluster on this host, Corosync or
//! `clusterd`, and switches a running node.
//!
//! Programs that use the engine, such as Pacemaker, stop before it and start after it. If the new
//! engine does not start, the old one is started again.

mod error;
mod files;
mod host;
pub(super) mod proxmox;
mod users;

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use clap::ValueEnum;
use health::adopt::{FINISH_UPGRADE, UNFINISHED_UPGRADE};
use serde::{Deserialize, Serialize};
use serde_json::json;

use self::error::EngineError;
use self::files::{Files, Selection};
use self::host::{Membership, is_active};
pub(super) use self::host::{run, stop_line, will_run};
use super::finding::{Finding, list};
use super::host_report::{EngineReport, fingerprint};
use super::inspect::daemon::corosync;
use super::remote::hostname;
pub(super) use super::source::connects_hosts;
use super::{EXIT_PROBLEM, Session};
use crate::loader::Environment;

pub(super) const COROSYNC_CONF: &str = "/etc/corosync/corosync.conf";
/// The configuration of Pacemaker.
const CIB: &str = "/var/lib/pacemaker/cib/cib.xml";
const AUTHKEY: &str = "/etc/corosync/authkey";

pub(super) const COROSYNC: &str = "corosync.service";
pub(super) const PACEMAKER: &str = "pacemaker.service";
pub(super) const SBD: &str = "sbd.service";

/// The client of the witness.
pub(super) const QDEVICE: &str = "corosync-qdevice.service";

/// The cluster file system of Proxmox VE. It holds root's `authorized_keys`, so a host on which it
/// has stopped refuses `ssh`. It survives a restart of the engine.
pub(super) const PMXCFS: &str = "pve-cluster.service";

const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Pacemaker's unit has 30 minutes to stop its resources.
const STOP_TIMEOUT: Duration = Duration::from_secs(31 * 60);

const START_TIMEOUT: Duration = Duration::from_secs(100);

/// Time for a started engine to form a cluster with the other nodes.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Engine {
    Clusterd,
    Corosync,
}

impl Engine {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Clusterd => "clusterd",
            Self::Corosync => "corosync",
        }
    }

    pub(super) fn other(self) -> Self {
        match self {
            Self::Clusterd => Self::Corosync,
            Self::Corosync => Self::Clusterd,
        }
    }

    fn of(selection: Selection) -> Self {
        match selection {
            Selection::Corosync => Self::Corosync,
            Selection::DropIn | Selection::Alias => Self::Clusterd,
        }
    }
}

/// The files of this host.
fn this_host() -> Files {
    Files { root: "/".into() }
}

/// The unit that runs the engine of this host.
pub(super) fn unit() -> &'static str {
    let files = this_host();
    match files.selection() {
        // A host without Corosync.
        Selection::Corosync if !files.has_corosync() => Selection::Alias.unit(),
        selection @ (Selection::Corosync | Selection::DropIn | Selection::Alias) => {
            selection.unit()
        }
    }
}

/// Whether this host is configured with a `cluster.conf` or an LDAP directory.
fn has_cluster_conf(environment: &Environment) -> bool {
    environment.uses_directory() || environment.file().exists()
}

/// Whether a service of Proxmox VE's HA manager runs on this host.
pub(super) fn runs_proxmox_ha() -> bool {
    is_active("pve-ha-lrm.service") || is_active("pve-ha-crm.service")
}

/// Collects the facts for moving this host to the other engine. With `keeps_engine`, it does not
/// test whether that one could start.
pub(super) fn report(environment: &Environment, keeps_engine: bool) -> EngineReport {
    let files = this_host();
    let unit = files.selection().unit();
    let running = host::running(unit);
    let now = running.and_then(|engine| host::membership(engine, &environment.socket).ok());
    let now = now.unwrap_or_default();
    // Corosync may have been started without its unit.
    let corosync = if running == Some(Engine::Clusterd) { None } else { corosync() };
    let links = corosync.as_ref().map(|_| run("corosync-cfgtool", &["-n"], QUERY_TIMEOUT));
    let links = links.and_then(Result::ok).unwrap_or_default();
    let is_broken = |line: &&str| line.contains("LINK:") && !line.contains(" connected");
    let other = running.map(|engine| selection(engine.other(), environment));
    let unready =
        other.filter(|_| !keeps_engine).and_then(|other| ready(&files, other, true).err());
    let read = |path| fs::read(path).map(|text| String::from_utf8_lossy(&text).into_owned());
    let upgrade = control::upgrade_journal().exists();
    let upgrade = upgrade.then(|| (UNFINISHED_UPGRADE.to_owned(), FINISH_UPGRADE.to_owned()));
    EngineReport {
        votes: now.votes,
        users: users::units(unit),
        obstacles: users::obstacles().into_iter().chain(unready).chain(upgrade).collect(),
        wrong_libraries: running.zip(host::libraries()).is_some_and(|(one, other)| one != other),
        sbd_timeout: users::sbd_timeout(),
        journal: fs::read(control::adoption_journal())
            .ok()
            .map(|it| String::from_utf8_lossy(&it).into_owned()),
        running: running.map(|engine| engine.name().to_owned()),
        conf: read(COROSYNC_CONF).ok(),
        has_cluster_conf: has_cluster_conf(environment),
        key: fs::read(AUTHKEY).ok().map(|key| fingerprint(&key)),
        members: now.members,
        quorate: now.quorate,
        broken_links: links.lines().filter(is_broken).map(|line| line.trim().to_owned()).collect(),
        pacemaker: is_active(PACEMAKER),
        has_empty_cib: is_empty_cib(Path::new(CIB)),
        proxmox_ha: runs_proxmox_ha(),
        dlm: Path::new("/sys/kernel/dlm")
            .read_dir()
            .is_ok_and(|mut spaces| spaces.next().is_some()),
        corosync,
    }
}

/// Whether Pacemaker is known to have no resources, as after its installation.
fn is_empty_cib(path: &Path) -> bool {
    match fs::read_to_string(path) {
        Ok(cib) => cib.contains("<resources/>"),
        Err(why) => why.kind() == io::ErrorKind::NotFound,
    }
}

/// How an engine is selected on this host.
fn selection(engine: Engine, environment: &Environment) -> Selection {
    match engine {
        Engine::Corosync => Selection::Corosync,
        Engine::Clusterd if has_cluster_conf(environment) => Selection::Alias,
        Engine::Clusterd => Selection::DropIn,
    }
}

/// Makes systemd and the linker read the files of the selection.
fn activate() -> Result<(), EngineError> {
    run("ldconfig", &[], START_TIMEOUT)?;
    run("systemctl", &["daemon-reload"], START_TIMEOUT).map(drop)
}

fn select(files: &Files, selection: Selection) -> Result<(), EngineError> {
    let from = files.selection();
    files.select(selection).map_err(EngineError::Selection)?;
    activate()?;
    if from == Selection::Alias && from != selection && host::is_enabled("cman.target") {
        // The node still starts when the host boots.
        let _ = run("systemctl", &["enable", selection.unit()], QUERY_TIMEOUT);
    }
    Ok(())
}

/// Prepares the start of `clusterd.service`, which calls this: `corosync.service` becomes an alias,
/// so that both never run at the same time.
///
/// # Errors
/// The reason for not starting: this host uses Corosync.
pub(super) fn claim() -> Result<(), EngineError> {
    let files = this_host();
    if files.selection() == Selection::Alias {
        return Ok(());
    }
    let unit = Selection::Corosync.unit();
    let is_used = is_active(unit) || host::is_enabled(unit);
    let conf = fs::read_to_string(COROSYNC_CONF).unwrap_or_default();
    let runs_pacemaker = is_active(PACEMAKER);
    if is_used && (connects_hosts(&conf) || runs_pacemaker && !is_empty_cib(Path::new(CIB))) {
        return Err(EngineError::UsesCorosync { unit });
    }
    if is_active(unit) {
        // Debian starts both after their installation, without other nodes or resources.
        let units = Vec::from_iter(runs_pacemaker.then_some(PACEMAKER).into_iter().chain([unit]));
        host::stop(&units, START_TIMEOUT)?;
    }
    select(&files, Selection::Alias)
}

/// The engines before and after a switch.
#[derive(Clone, Copy)]
struct Change {
    from: Selection,
    to: Selection,
}

/// A switch of the running node.
struct Switch<'s> {
    files: Files,
    environment: Environment,
    from: Selection,
    to: Selection,
    /// Units that use the engine.
    dependents: Vec<String>,
    /// Membership before the switch.
    before: Membership,
    log: &'s mut dyn FnMut(&str),
}

impl Switch<'_> {
    /// Replaces the engine, and returns the new membership.
    fn replace(&mut self, members: u32) -> Result<Membership, EngineError> {
        let (from, to) = (self.from.unit(), self.to.unit());
        let mut units: Vec<&str> = self.dependents.iter().map(String::as_str).collect();
        units.retain(|unit| *unit != PMXCFS);
        units.push(Engine::of(self.from).name());
        (self.log)(&format!("stopping {}", names(&units)));
        units.pop();
        units.push(from);
        host::stop(&units, STOP_TIMEOUT)?;
        select(&self.files, self.to)?;
        let engine = Engine::of(self.to);
        (self.log)(&format!("starting {}", engine.name()));
        start(&[to])
            .map_err(|why| EngineError::Unit { why: Box::new(why), log: last_messages(to) })?;
        let socket = &self.environment.socket;
        let now = host::wait(engine, socket, members, MEMBER_TIMEOUT)?;
        if now.quorate
            && now.members < self.before.members
            && now.members * 2 <= self.before.members
        {
            return Err(EngineError::QuorateAlone { command: adopt_command(engine) });
        }
        Ok(now)
    }

    /// Starts the programs that use the engine.
    fn resume(&mut self) -> Result<(), EngineError> {
        let units = self.dependents.clone();
        let units: Vec<&str> = units.iter().map(String::as_str).collect();
        if units.is_empty() {
            return Ok(());
        }
        (self.log)(&format!("starting {}", names(&units)));
        if units.contains(&PMXCFS) {
            run("systemctl", &["restart", PMXCFS], START_TIMEOUT)?;
        }
        start(&units)
    }

    /// Returns to the old engine.
    fn revert(&mut self) -> Result<(), EngineError> {
        let (from, to) = (self.from.unit(), self.to.unit());
        (self.log)(&format!("returning to {}", Engine::of(self.from).name()));
        host::stop(&[to], STOP_TIMEOUT)?;
        select(&self.files, self.from)?;
        start(&[from])?;
        self.resume()
    }
}

/// The command that switches all nodes to this engine.
const fn adopt_command(to: Engine) -> &'static str {
    match to {
        Engine::Clusterd => "cluster adopt",
        Engine::Corosync => "cluster adopt --back",
    }
}

fn start(units: &[&str]) -> Result<(), EngineError> {
    run("systemctl", &[&["start"], units].concat(), START_TIMEOUT).map(drop)
}

/// "pacemaker and corosync": the names of services.
fn names(units: &[&str]) -> String {
    let names: Vec<&str> =
        units.iter().map(|unit| unit.strip_suffix(".service").unwrap_or(unit)).collect();
    list(&names)
}

/// The last log messages of a unit that did not start.
fn last_messages(unit: &str) -> String {
    let words = ["-q", "-u", unit, "-o", "cat", "-n", "5", "--no-pager"];
    run("journalctl", &words, QUERY_TIMEOUT).unwrap_or_default()
}

impl Session<'_, '_, '_> {
    /// `cluster engine`: prints the engine of this host, or selects another one.
    pub(super) fn engine(&mut self, engine: Option<Engine>, members: u32) -> io::Result<u8> {
        let files = this_host();
        let from = files.selection();
        let Some(engine) = engine else { return self.show_engine(from) };
        let environment = Environment::from_env();
        let to = selection(engine, &environment);
        let running = [from.unit(), to.unit()].into_iter().find_map(host::running);
        let is_switch = running.is_some_and(|running| from != to || running != engine);
        let obstacles = if is_switch { users::obstacles() } else { Vec::new() };
        let obstacles = ready(&files, to, is_switch).err().into_iter().chain(obstacles);
        let findings: Vec<_> =
            obstacles.map(|(what, remedy)| Finding::problem([hostname()], what, remedy)).collect();
        if !findings.is_empty() {
            return self.refuse(&findings);
        }
        // Selecting the same engine completes a selection that was interrupted.
        if !is_switch {
            if let Err(why) = select(&files, to) {
                return self.failed(&why.to_string());
            }
            return self.show_engine(to);
        }
        self.switch(files, environment, Change { from, to }, members)
    }

    /// Switches the running node.
    fn switch(
        &mut self,
        files: Files,
        environment: Environment,
        Change { from, to }: Change,
        members: u32,
    ) -> io::Result<u8> {
        let before = host::membership(Engine::of(from), &environment.socket).unwrap_or_default();
        if before.members > 1 && proxmox::may_reset() {
            return self.refuse(&[Finding::problem(
                [hostname()],
                "the HA manager of Proxmox VE could reset this host while it is not quorate",
                format!(
                    "switch all nodes together, which disarms it: {}",
                    adopt_command(Engine::of(to))
                ),
            )]);
        }
        let (json, out) = (self.options.json, &mut *self.streams.out);
        let mut log = |line: &str| {
            if !json {
                // A closed pipe must not stop the command half-way.
                let _ = writeln!(out, "{line}").and_then(|()| out.flush());
            }
        };
        let dependents = users::units(from.unit()).into_iter().collect();
        let mut switch = Switch { files, environment, from, to, dependents, before, log: &mut log };
        let now = match switch.replace(members) {
            Ok(now) => now,
            Err(why) => {
                let reverted = switch.revert();
                let name = Engine::of(from).name();
                return self.failed(&match reverted {
                    Ok(()) => format!("{why}\nthis host runs {name} again"),
                    Err(more) => format!("{why}\nand {name} does not start again: {more}"),
                });
            }
        };
        let missing = switch.before.members.saturating_sub(now.members);
        if let Err(why) = switch.resume() {
            return self.failed(&why.to_string());
        }
        if missing > 0 {
            let (name, other) = (Engine::of(to).name(), Engine::of(from).name());
            let nodes =
                if missing == 1 { "another node".to_owned() } else { format!("{missing} nodes") };
            let remedy = format!("run there as well: cluster engine {name}");
            writeln!(
                self.streams.err,
                "cannot communicate with {nodes} still running {other}; {remedy}"
            )?;
        }
        self.show_engine(to)
    }

    pub(super) fn failed(&mut self, why: &str) -> io::Result<u8> {
        writeln!(self.streams.err, "{}: {why}", super::NAME)?;
        Ok(EXIT_PROBLEM)
    }

    fn show_engine(&mut self, selection: Selection) -> io::Result<u8> {
        let (engine, unit) = (Engine::of(selection), selection.unit());
        let running = host::running(unit);
        let now = running
            .and_then(|engine| host::membership(engine, &Environment::from_env().socket).ok());
        if self.options.json {
            let membership =
                now.map(|now| json!({ "members": now.members, "quorate": now.quorate }));
            let state = json!({
                "engine": engine, "unit": unit, "running": running, "membership": membership,
            });
            writeln!(self.streams.out, "{state}")?;
            return Ok(0);
        }
        let name = engine.name();
        match (running, now) {
            (None, _) => writeln!(self.streams.out, "{name}: selected, not running ({unit})")?,
            (Some(other), _) if other != engine => {
                let other = other.name();
                writeln!(self.streams.out, "{name}: selected, but {unit} still runs {other}")?;
            }
            (Some(_), Some(Membership { members, quorate, .. })) => {
                let quorum = if quorate { "quorate" } else { "not quorate" };
                writeln!(
                    self.streams.out,
                    "{name}: running ({unit}), {members} members, {quorum}"
                )?;
            }
            (Some(_), None) => writeln!(self.streams.out, "{name}: starting ({unit})")?,
        }
        Ok(0)
    }
}

/// Checks that an engine can be selected, and that it can start if it `starts` at once.
///
/// # Errors
/// The obstacle and its remedy.
fn ready(files: &Files, to: Selection, starts: bool) -> Result<(), (String, String)> {
    let problem = |what: &str, remedy: &str| Err((what.to_owned(), remedy.to_owned()));
    if !rustix::process::geteuid().is_root() {
        return problem("only root can change the engine", "run this command with sudo");
    }
    if to != Selection::Alias && !files.has_corosync() {
        return problem("corosync is not installed", "apt install corosync");
    }
    if to == Selection::Alias {
        return Ok(());
    }
    // `pcs` writes the file when the host joins a cluster.
    let has_conf = Path::new(COROSYNC_CONF).exists();
    if starts && !has_conf {
        let remedy = "write one, or stop this node first";
        return problem(&format!("there is no {COROSYNC_CONF}"), remedy);
    }
    if to == Selection::Corosync
        && has_conf
        && let Err(why) = run("corosync", &["-t"], QUERY_TIMEOUT)
    {
        let what = format!("Corosync does not accept its configuration: {why}");
        return problem(&what, &format!("correct {COROSYNC_CONF}"));
    }
    if to == Selection::DropIn && files.library_directories().is_empty() {
        return problem(
            "the libraries of clusterd are not installed",
            "apt install ./libcluster1_*.deb",
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests;
