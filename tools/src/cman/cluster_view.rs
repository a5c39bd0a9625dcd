//! The state of the cluster as this node sees it, from the daemon and the managers. `cman_tool top`
//! and `cluster status` show it, and [`health`] judges it.

use std::path::Path;

use client::faults::NodeFaults;
use client::{Connection, Error, HistoryEvent};
use health::corosync::CorosyncState;
use health::picture::Picture;
use health::{Facts, Problem, Severity};
use jiff::Timestamp;

use super::line::Line;
use super::managers::{self, Managers};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterView {
    pub picture: Picture,
    /// Recent changes of membership and quorum.
    pub history: Vec<HistoryEvent>,
    /// The local faults of each node.
    pub faults: Vec<NodeFaults>,
    pub managers: Managers,
    pub problems: Vec<Problem>,
    /// Whether a member is known to run Pacemaker.
    pub has_pacemaker: bool,
    /// The state of the witness in one line, if the cluster has one.
    pub witness: Option<String>,
}

impl ClusterView {
    /// Queries the daemon at `socket`, and the managers.
    ///
    /// # Errors
    /// The daemon does not reply.
    pub fn query(daemon: &mut Connection, socket: &Path) -> Result<Self, Error> {
        let facts = control::Facts::collect(daemon, &control::Managers::beside(socket))?;
        let assessment = facts.assess(Timestamp::now().as_second());
        Ok(Self {
            managers: Managers::of(&facts, &assessment, managers::warnings(daemon)),
            problems: assessment.problems,
            has_pacemaker: !facts.pacemaker.is_empty(),
            witness: facts.witness.map(|it| it.summary(&facts.picture)),
            picture: facts.picture,
            history: facts.history,
            faults: facts.faults,
        })
    }

    /// The state of a host that runs Corosync, as far as its tools report it. `None` if it does
    /// not, or if Corosync refuses this user.
    #[must_use]
    pub fn corosync() -> Option<Self> {
        Some(Self::new(CorosyncState::take().ok()?.picture, Vec::new(), Managers::default()))
    }

    /// A view with the problems that follow from these parts alone.
    pub(crate) fn new(picture: Picture, history: Vec<HistoryEvent>, managers: Managers) -> Self {
        let (faults, problems, has_pacemaker, witness) = (Vec::new(), Vec::new(), false, None);
        let view = Self { picture, history, faults, managers, problems, has_pacemaker, witness };
        Self { problems: health::problems(&view.facts()), ..view }
    }

    #[must_use]
    pub fn facts(&self) -> Facts<'_> {
        Facts {
            picture: Some(&self.picture),
            history: &self.history,
            faults: &self.faults,
            fencing: self.managers.fencing.as_deref(),
            services: self.managers.services.as_deref(),
            missing_programs: &self.managers.missing,
            standby: &self.managers.modes.standby,
            maintenance: self.managers.modes.maintenance,
            ..Facts::default()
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
