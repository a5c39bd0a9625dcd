//! The plan of a command: its steps as data, and the texts around them.
//!
//! A command is a function from the facts to a [`Plan`], or to the problems that prevent one. It
//! gets read access only. [`Steps`](super::steps::Steps) runs all plans.

use std::io;

use control::Operation;
use control::forecast::Effect;

use super::backend::Inspect;
use super::condition::Condition;
use super::edit::Editor;
pub(super) use super::finding::Checked;
use super::finding::Finding;
use super::mode::ModeChange;
use super::plan::{HostTask, Stages};

/// The exit status of a command, or why it has ended early.
pub(super) type Status = Result<u8, Abort>;

pub(super) enum Abort {
    /// Nothing was changed, because of these problems.
    Refused(Vec<Finding>),
    Io(io::Error),
}

impl From<Vec<Finding>> for Abort {
    fn from(problems: Vec<Finding>) -> Self {
        Self::Refused(problems)
    }
}

impl From<Finding> for Abort {
    fn from(problem: Finding) -> Self {
        Self::Refused(vec![problem])
    }
}

impl From<io::Error> for Abort {
    fn from(why: io::Error) -> Self {
        Self::Io(why)
    }
}

/// Plans further steps from the state that the earlier ones have reached.
type Planner = Box<dyn FnOnce(&dyn Inspect) -> Checked<Vec<Step>>>;

/// One step. All are idempotent, so that running an interrupted command again completes it.
pub(super) enum Step {
    /// Runs tasks: in parallel on different hosts, and in their order on each.
    Tasks(Vec<HostTask>),
    Reboot(String),
    /// Activates a new version of the configuration.
    Activate(Box<Editor>),
    /// Runs tasks that activate a new `corosync.conf`. A failure counts as its refusal.
    Reload(Vec<HostTask>),
    /// Turns a mode on or off in the configuration, and waits until `rgmanager` applies that.
    Set(ModeChange),
    /// Sends a request for each of these services, in parallel.
    Operate(Vec<String>, Operation),
    /// Like `Operate`, if a later wait judges the result.
    Attempt(Vec<String>, Operation),
    /// Confirms that the node with this id and name is off.
    Confirm(u32, String),
    Wait(Condition),
    /// Waits until this other node sees these services run.
    WaitOn(String, Vec<String>),
    /// Waits for the state with this description. The function returns what is still missing.
    Until(String, Box<dyn FnMut() -> Option<String>>),
    /// Like `Until`, for long work. It prints the progress, and times out only if there is none.
    Track(String, Box<dyn FnMut() -> Option<Progress>>),
    /// Prints a line.
    Note(String),
    /// Prints a warning, unless the plan has the same one.
    Warn(Finding),
    Later(Planner),
    /// Makes the change with this description, whose parts depend on each other's output. It
    /// returns further steps. A dry run only prints the description.
    Call(String, Box<dyn FnOnce() -> Checked<Vec<Step>>>),
}

/// The state of unfinished work.
pub(super) struct Progress {
    pub(super) line: String,
    /// The amount so far, if it is known.
    pub(super) done: Option<u64>,
}

impl Progress {
    pub(super) fn waiting(line: impl Into<String>) -> Self {
        Self { line: line.into(), done: None }
    }
}

impl Step {
    /// Runs the same shell command on these hosts.
    pub(super) fn run(hosts: &[String], line: &str) -> Self {
        Self::Tasks(hosts.iter().map(|host| HostTask::run(host, line)).collect())
    }

    /// Like [`Step::run`], for a command that is not expected to change anything.
    pub(super) fn ensure(hosts: &[String], line: &str) -> Self {
        Self::Tasks(hosts.iter().map(|host| HostTask::ensure(host, line)).collect())
    }

    pub(super) fn stages(stages: Stages) -> impl Iterator<Item = Self> {
        stages.into_iter().map(Self::Tasks)
    }

    pub(super) fn call(what: String, work: impl FnOnce() -> Checked<Vec<Self>> + 'static) -> Self {
        Self::Call(what, Box::new(work))
    }

    pub(super) fn later(plan: impl FnOnce(&dyn Inspect) -> Checked<Vec<Self>> + 'static) -> Self {
        Self::Later(Box::new(plan))
    }
}

/// The progress that a command prints without `--verbose`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) enum Detail {
    /// The result, and the reason of a wait that takes long.
    #[default]
    Result,
    /// Also the effects on services, and all waits.
    Waits,
    /// Also each step.
    Steps,
}

#[derive(Default)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// Warnings. A problem among them refuses the plan.
    pub(super) findings: Vec<Finding>,
    /// The predicted effect on each service.
    pub(super) effects: Vec<Effect>,
    /// The closing line.
    pub(super) result: String,
    /// Services whose final state is added to the closing line.
    pub(super) shown: Vec<String>,
    /// How to continue or to go back, after a failure or an interrupt.
    pub(super) recovery: String,
    /// Steps that run if the cluster refuses a new configuration.
    pub(super) undo: Vec<Step>,
    pub(super) detail: Detail,
    /// Whether new versions of the configuration are mere steps, which only `--verbose` prints.
    pub(super) hides_versions: bool,
}

impl Plan {
    /// Sets the closing line, unless the plan only waits.
    pub(super) fn with_result(self, result: String) -> Self {
        let waits = |step: &Step| matches!(step, Step::Wait(_) | Step::Track(..) | Step::Later(_));
        if self.steps.iter().all(waits) { self } else { Self { result, ..self } }
    }
}
