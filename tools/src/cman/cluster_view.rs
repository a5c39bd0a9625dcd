//! The state of the cluster as this node sees it, from the daemon and the managers. `cman_tool top`
//! and `cluster status` show it, and [`health`] judges it.

use std::path::Path;

use client::corosync::CorosyncState;
use client::picture::Picture;
use client::{Connection, Error, HistoryEvent};
use health::{CodedProblem, Facts, MoreFacts, Problem, Severity};
use jiff::Timestamp;

use super::line::Line;
use super::managers::{self, Managers};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterView {
    pub picture: Picture,
    /// Recent changes of membership and quorum.
    pub history: Vec<HistoryEvent>,
    pub managers: Managers,
}

/// A view with all problems.
pub(crate) struct Overview {
    pub(crate) view: ClusterView,
    pub(crate) problems: Vec<CodedProblem>,
    /// Whether a member is known to run Pacemaker.
    pub(crate) has_pacemaker: bool,
    /// The state of the witness in one line, if the cluster has one.
    pub(crate) witness: Option<String>,
}

impl Overview {
    /// Queries the daemon at `socket`, and the managers.
    pub(crate) fn query(daemon: &mut Connection, socket: &Path) -> Result<Self, Error> {
        let facts = control::Facts::collect(daemon, &control::Managers::beside(socket))?;
        let assessment = facts.assess(Timestamp::now().as_second());
        let managers = Managers::of(&facts, &assessment, managers::warnings(daemon));
        let problems = assessment.problems().to_vec();
        let has_pacemaker = !facts.pacemaker_nodes().is_empty();
        let witness = facts.witness().map(|it| it.summary(&facts.picture));
        let view = ClusterView { picture: facts.picture, history: facts.history, managers };
        Ok(Self { view, problems, has_pacemaker, witness })
    }

    /// See [`ClusterView::corosync`].
    pub(crate) fn corosync() -> Option<Self> {
        let view = ClusterView::corosync()?;
        let problems = health::problems(&view.facts(), &MoreFacts::default());
        Some(Self { view, problems, has_pacemaker: false, witness: None })
    }
}

impl ClusterView {
    /// Queries the daemon at `socket`, and the managers. `_program_dir` has no effect.
    ///
    /// # Errors
    /// The daemon does not reply.
    pub fn query(
        daemon: &mut Connection,
        socket: &Path,
        _program_dir: Option<&Path>,
    ) -> Result<Self, Error> {
        Self::with_problems(daemon, socket).map(|(view, _)| view)
    }

    /// Like [`ClusterView::query`], with all problems. These include managers that do not reply,
    /// which [`ClusterView::facts`] cannot express.
    ///
    /// # Errors
    /// The daemon does not reply.
    pub fn with_problems(
        daemon: &mut Connection,
        socket: &Path,
    ) -> Result<(Self, Vec<CodedProblem>), Error> {
        Overview::query(daemon, socket).map(|it| (it.view, it.problems))
    }

    /// Like [`ClusterView::corosync`], with all problems.
    #[must_use]
    pub fn corosync_with_problems() -> Option<(Self, Vec<CodedProblem>)> {
        Overview::corosync().map(|it| (it.view, it.problems))
    }

    /// The state of a host that runs Corosync, as far as its tools report it. `None` if it does
    /// not, or if Corosync refuses this user.
    #[must_use]
    pub fn corosync() -> Option<Self> {
        let picture = CorosyncState::take().ok()?.picture;
        Some(Self { picture, history: Vec::new(), managers: Managers::default() })
    }

    #[must_use]
    pub fn facts(&self) -> Facts<'_> {
        Facts {
            away: None,
            picture: Some(&self.picture),
            history: &self.history,
            fencing: self.managers.fencing.as_deref(),
            services: self.managers.services.as_deref(),
            missing_programs: &self.managers.missing,
            standby: &self.managers.modes.standby,
            maintenance: self.managers.modes.maintenance,
        }
    }
}

/// Formats a problem: the summary with its duration, then the cause and the remedy on lines of
/// their own.
#[must_use]
pub fn problem_lines(problem: &Problem, now: i64) -> Vec<Line> {
    let is_wrong = problem.severity < Severity::Note;
    let first = format!("{:<7} {}", problem.severity.word(), problem.headline(now));
    let mut lines = vec![Line::new(&first, is_wrong)];
    let more = [("", &problem.why), ("To do: ", &problem.remedy)];
    let more = more.iter().filter(|(_, text)| !text.is_empty());
    lines.extend(more.map(|(name, text)| Line::new(&format!("        {name}{text}"), is_wrong)));
    lines
}
