//! Prevents a node from being fenced twice. If `fenced` or another process is already fencing it,
//! this process waits for that result.

use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use super::note::Note;
use super::{AGENT_OUTPUT, HostPaths};
use crate::domain::{FenceRecord, Work};
use crate::shell::control::{Answer, Asker, ControlRequest, View};
use crate::tools::connect;

/// Time for the domain to accept the fencing by this process.
const ACCEPTANCE: Duration = Duration::from_secs(3);

/// Time for messages, in addition to the longest call of an agent.
const MARGIN: Duration = Duration::from_secs(10);

/// Which process fences the node, as decided by the domain.
pub(super) enum Exclusion {
    /// This process fences the node. Its connection to `fenced` keeps other processes from doing
    /// the same; `None` if `fenced` is not running.
    Own(Option<Asker>, Option<Note>),
    /// Another process is already fencing the node.
    Other(Box<UnderWay>),
}

/// A fencing that another process has begun.
pub(super) struct UnderWay {
    paths: HostPaths,
    /// State of the domain at the time of the request.
    before: View,
    node: u32,
    work: Work,
}

impl Exclusion {
    /// Announces to the domain that this process is about to fence a node.
    pub(super) fn ask(paths: &HostPaths, node: u32) -> Self {
        let Ok(mut fenced) = Asker::open(&paths.run_dir) else { return Self::Own(None, None) };
        let Ok(Answer::Domain(before)) = fenced.look(&ControlRequest::Fencing { node }) else {
            return Self::Own(None, None);
        };
        let known = before.domain.nodes().get(&node);
        let Some(known) = known.filter(|_| before.joined && is_current(paths, &before)) else {
            return Self::Own(Some(fenced), None);
        };
        let incarnation = known.incarnation;
        if (known.work.is_some() || known.is_back() || known.victim.is_some())
            && let Some(other) = UnderWay::find(paths, &before, node)
        {
            return Self::Other(Box::new(other));
        }
        Self::Own(Some(fenced), Note::new(&paths.run_dir, node, incarnation))
    }
}

impl UnderWay {
    /// Waits until the domain has selected the process that fences the node; `None` if it is this
    /// one.
    fn find(paths: &HostPaths, before: &View, node: u32) -> Option<Self> {
        let had = |view: &View| view.domain.nodes().get(&node).and_then(|node| node.work);
        let mut domain = Domain::follow(&paths.run_dir, Instant::now() + ACCEPTANCE);
        loop {
            let view = domain.next()?;
            let Some(work) = had(&view) else { continue };
            if had(before).is_none() && work.by == view.me {
                return None;
            }
            return Some(Self { paths: paths.clone(), before: before.clone(), node, work });
        }
    }

    /// Waits for the result, and returns whether the node was stopped. `None` if the fencing was
    /// abandoned without a result. `limit` is the timeout of the longest agent call.
    pub(super) fn result(
        self,
        name: &str,
        verbose: bool,
        limit: Duration,
        err: &mut impl Write,
    ) -> io::Result<Option<bool>> {
        let by = self.before.domain.nodes().get(&self.work.by);
        let by = by.map_or("another process", |by| by.name.as_str());
        writeln!(err, "fence {name}: {by} is already fencing it, waiting for the result")?;
        let mut domain = Domain::follow(&self.paths.run_dir, Instant::now() + limit + MARGIN);
        let mut last = self.work;
        while let Some(view) = domain.next() {
            if let Some(FenceRecord { stopped, words, .. }) = self.record(&view) {
                if verbose && !stopped {
                    words.lines().try_for_each(|line| writeln!(err, "{AGENT_OUTPUT}{line}"))?;
                }
                return Ok(Some(*stopped));
            }
            let work = view.domain.nodes().get(&self.node).and_then(|node| node.work);
            let same = |it: &Work| (it.by, it.shooting) == (last.by, last.shooting);
            let Some(work) = work.filter(same).filter(|_| is_current(&self.paths, &view)) else {
                break;
            };
            if work.call != last.call {
                domain.end = Instant::now() + limit + MARGIN;
            }
            last = work;
        }
        Ok(None)
    }

    /// The result that the domain has recorded since the request.
    fn record<'v>(&self, view: &'v View) -> Option<&'v FenceRecord> {
        // After a partition, the history may have the fencing of an earlier incarnation.
        let node = view.domain.nodes().get(&self.node)?;
        let is_valid =
            |record: &FenceRecord| !record.stopped || self.before.acting || node.is_safe();
        let known = self.before.domain.history();
        let mut new = view.domain.history().iter().filter(|record| !known.contains(record));
        new.rfind(|record| record.victim == self.node && is_valid(record))
    }
}

/// Whether the fencing that a view shows is still under way. On a quorate node, `fenced` stops
/// acting only to wait for a peer, and the agents keep running in the meantime.
fn is_current(paths: &HostPaths, view: &View) -> bool {
    let status = || connect(paths, "fence_node")?.status();
    view.acting || status().is_ok_and(|it| it.quorum.quorate)
}

/// Subscription to the state of the fence domain, with a deadline.
struct Domain {
    fenced: io::Result<Asker>,
    answer: Option<io::Result<Answer>>,
    end: Instant,
}

impl Domain {
    fn follow(run_dir: &Path, end: Instant) -> Self {
        let mut fenced = Asker::open(run_dir);
        let answer = fenced.as_mut().ok().map(|fenced| fenced.ask(&ControlRequest::Follow));
        Self { fenced, answer, end }
    }

    /// Waits for the next state. `None` after the deadline or the end of `fenced`.
    fn next(&mut self) -> Option<View> {
        let answer = match self.answer.take() {
            Some(answer) => answer,
            None => {
                let left = self.end.saturating_duration_since(Instant::now());
                let fenced = self.fenced.as_mut().ok().filter(|_| !left.is_zero())?;
                fenced.set_reply_timeout(Some(left)).ok()?;
                fenced.next_answer()
            }
        };
        match answer {
            Ok(Answer::Domain(view)) => Some(*view),
            Ok(_) | Err(_) => None,
        }
    }
}
