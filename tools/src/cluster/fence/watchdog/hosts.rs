//! Finds the watchdog of each host, plans to load `softdog` where there is none, and asks for the
//! consent that a virtual machine needs.

use control::watchdog::DEVICE_PATH;
use control::watchdog::discovery::{Discovered, SOFTDOG, discover};
use control::{FenceRequest, Managers};
use health::Program;
use serde::{Deserialize, Serialize};

use crate::cluster::command::{Checked, Step};
use crate::cluster::fence::terminal::Terminal;
use crate::cluster::finding::{Finding, list};
use crate::cluster::inspect::is_installed;
use crate::cluster::plan::{HostTask, shell_quote};
use crate::cluster::question::Question;
use crate::cluster::remote::{Remote, RemoteError, in_parallel};
use crate::loader::Environment;

/// The modules in this directory are loaded at boot.
const MODULES: &str = "/etc/modules-load.d";

/// Seconds.
const TIMEOUT: u32 = 30;

/// The answer of a host.
#[derive(Serialize, Deserialize)]
pub(in crate::cluster) struct Report {
    device: Option<Discovered>,
    is_guest: bool,
    has_fenced: bool,
    runs_fenced: bool,
}

/// The report of this host, about the watchdog at this path or any.
pub(in crate::cluster) fn inspect(path: Option<&str>) -> Report {
    Report {
        device: discover(path),
        is_guest: control::is_guest(),
        has_fenced: is_installed("fenced"),
        runs_fenced: Managers::beside(&Environment::from_env().socket).is_running::<FenceRequest>(),
    }
}

fn report(remote: &Remote, node: &str, path: Option<String>) -> Result<Report, RemoteError> {
    Question::Watchdog(path).send(remote, node)
}

/// A node that needs a watchdog, with its configured attributes.
pub(super) struct Wanted {
    pub(super) node: String,
    pub(super) path: Option<String>,
    pub(super) never_paused: bool,
}

/// The watchdogs of some hosts.
pub(super) struct Survey {
    /// The device of each host.
    pub(super) paths: Vec<String>,
    /// Load the drivers, now and at boot.
    pub(super) steps: Vec<Step>,
    /// Their limits, for the end of the command.
    pub(super) notes: Option<Step>,
    /// Whether the operator has just confirmed that the guests are never paused.
    pub(super) has_new_consent: bool,
}

/// The watchdog that a host has, or can load.
struct Choice {
    device: Discovered,
    is_loaded: bool,
    lacks_consent: bool,
}

impl Survey {
    /// Inspects the hosts, and changes nothing. `is_running` is whether their cluster runs.
    pub(super) fn of(remote: &Remote, all: &[Wanted], is_running: bool) -> Checked<Self> {
        let (mut choices, mut problems) = (Vec::new(), Vec::new());
        for (wanted, chosen) in
            all.iter().zip(in_parallel(all, |it| choose(remote, it, is_running)))
        {
            match chosen {
                Ok(choice) => choices.push((&wanted.node, choice)),
                Err(problem) => problems.push(problem.at(&wanted.node)),
            }
        }
        if !problems.is_empty() {
            return Err(problems);
        }
        let nodes = |is_meant: fn(&Choice) -> bool| {
            Vec::from_iter(choices.iter().filter(|(_, it)| is_meant(it)).map(|(node, _)| *node))
        };
        let guests = nodes(|it| it.lacks_consent);
        if !guests.is_empty() && !consents(&guests) {
            let what = "it is a virtual machine: its watchdog does not reset it while it is \
                        paused, so its services could run twice";
            let remedy = "use a fence agent for its hypervisor; only if it is never paused, \
                          suspended or migrated, add --never-paused";
            return Err(Finding::problem(guests, what, remedy).into());
        }
        let soft = nodes(|it| it.device.module.as_deref() == Some(SOFTDOG));
        let note = format!("{SOFTDOG} on {} cannot reset a kernel that hangs", list(&soft));
        let tasks: Vec<HostTask> = choices.iter().filter_map(|(node, it)| it.load(node)).collect();
        Ok(Self {
            paths: choices.iter().map(|(_, it)| it.device.path.clone()).collect(),
            steps: Vec::from_iter((!tasks.is_empty()).then_some(Step::Tasks(tasks))),
            notes: (!soft.is_empty()).then_some(Step::Note(note)),
            has_new_consent: !guests.is_empty(),
        })
    }
}

impl Choice {
    /// The task that loads the driver, also at boot: somebody may have loaded it by hand.
    fn load(&self, node: &str) -> Option<HostTask> {
        let module = shell_quote(self.device.module.as_ref()?);
        let at_boot =
            format!("mkdir -p {MODULES} && echo {module} >{MODULES}/cluster-watchdog.conf");
        // A container does not get the device.
        let now = format!("modprobe {module} && ls {DEVICE_PATH} && {at_boot}");
        Some(HostTask::run(node, if self.is_loaded { at_boot } else { now }))
    }
}

fn choose(remote: &Remote, wanted: &Wanted, is_running: bool) -> Result<Choice, Finding> {
    let Wanted { node, path, never_paused } = wanted;
    let unchecked = |why: RemoteError| why.finding(node, "its watchdog cannot be checked");
    let Report { device, is_guest, has_fenced, runs_fenced } =
        report(remote, node, path.clone()).map_err(unchecked)?;
    lacks_fenced(has_fenced, runs_fenced || !is_running).map_or(Ok(()), Err)?;
    // The gate takes all nodes for guests if this host is one.
    let lacks_consent = (is_guest || is_running && control::is_guest()) && !never_paused;
    if let Some(device) = device {
        return Ok(Choice { device, is_loaded: true, lacks_consent });
    }
    if let Some(path) = path.as_deref().filter(|path| *path != DEVICE_PATH) {
        return Err(Finding::new(format!("it has no watchdog {path}"), "correct the path"));
    }
    match remote.run_idempotent(node, &format!("modprobe --dry-run {SOFTDOG}"), TIMEOUT) {
        Ok(_) => {
            let device = Discovered { path: DEVICE_PATH.into(), module: Some(SOFTDOG.into()) };
            Ok(Choice { device, is_loaded: false, lacks_consent })
        }
        Err(why @ RemoteError::Unreachable(_)) => Err(unchecked(why)),
        Err(why @ RemoteError::Failed(..)) => Err(Finding::new(
            format!("it has no watchdog, and cannot load {SOFTDOG}: {}", why.cause()),
            "enable one in its firmware or hypervisor, or use another fence device",
        )),
    }
}

/// The problem of a host without the daemon that feeds its watchdog.
pub(super) fn lacks_fenced(is_installed: bool, runs: bool) -> Option<Finding> {
    let (state, remedy) = match (is_installed, runs) {
        (false, _) => ("is not installed", Program::Fenced.installation()),
        (true, false) => ("does not run", "systemctl start fenced"),
        (true, true) => return None,
    };
    Some(Finding::new(format!("fenced, which feeds the watchdog, {state}"), remedy))
}

/// Asks on the terminal, if there is one.
fn consents(guests: &[&String]) -> bool {
    let question = format!(
        "The watchdog of a virtual machine does not reset it while it is paused, so its services \
         could run twice.\nType yes if you never pause, suspend or migrate {}",
        list(guests)
    );
    Terminal::open().is_some_and(|mut it| it.ask(&question, false).is_ok_and(|it| it == "yes"))
}

/// The step that waits until `fenced` has started on the nodes of a new cluster.
pub(super) fn await_fenced(remote: Remote, mut nodes: Vec<String>) -> Step {
    let missing = move || {
        nodes.retain(|node| !report(&remote, node, None).is_ok_and(|it| it.runs_fenced));
        (!nodes.is_empty()).then(|| format!("fenced has not started on {}", list(&nodes)))
    };
    Step::Until("fenced runs".to_owned(), Box::new(missing))
}
