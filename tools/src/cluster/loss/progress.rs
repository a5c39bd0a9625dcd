//! The parts of a consent, and how far it has come. No part can be undone, so a failure names those
//! that are applied. A file marks the consent as incomplete, and permits nothing.

use std::cell::Cell;
use std::fs;
use std::path::PathBuf;
use std::rc::Rc;

use super::Side;
use crate::cluster::command::Step;
use crate::cluster::finding::list;
use crate::loader::Environment;

/// The way out of a failure or an interrupt.
pub(super) const COMPLETE: &str =
    "no consent stays pending; to see the loss again, and complete this: cluster accept-loss";

/// The subject of a part, and its steps.
pub(super) type Part = (String, Vec<Step>);

#[derive(Default)]
pub(super) struct Progress {
    subjects: Vec<String>,
    /// Number of the parts that have begun, and of those that have ended.
    counts: Rc<Cell<(usize, usize)>>,
}

impl Progress {
    /// The steps of all parts. Each part begins only if the members are still those of `side`.
    pub(super) fn track(&mut self, side: &Side, parts: Vec<Part>, dry_run: bool) -> Vec<Step> {
        let mut all = Vec::new();
        for (subject, steps) in parts.into_iter().filter(|(_, steps)| !steps.is_empty()) {
            let (side, index) = (side.clone(), self.subjects.len());
            let [begun, ended] = [&self.counts; 2].map(Rc::clone);
            self.subjects.push(subject);
            all.push(Step::later(move |_| {
                side.require_same_members()?;
                if index == 0 && !dry_run {
                    // A full disk must not prevent a consent.
                    let _ = fs::write(marker(), side.absent.join("\n"));
                }
                begun.set((index + 1, index));
                Ok(steps)
            }));
            all.push(Step::later(move |_| {
                ended.set((index + 1, index + 1));
                Ok(Vec::new())
            }));
        }
        all
    }

    /// The closing line of a failure; `None` if no part has begun.
    pub(super) fn failure(&self) -> Option<String> {
        let (begun, ended) = self.counts.get();
        let groups = [
            ("applied to", &self.subjects[..ended]),
            ("possibly applied to", &self.subjects[ended..begun]),
            ("not applied to", &self.subjects[begun..]),
        ];
        let groups = groups.iter().filter(|(_, subjects)| !subjects.is_empty());
        let groups = Vec::from_iter(groups.map(|(state, it)| format!("{state} {}", list(it))));
        (begun > 0).then(|| format!("the consent was {}; {COMPLETE}", groups.join("; ")))
    }
}

fn marker() -> PathBuf {
    Environment::from_env().lib_dir().join("incomplete_consent")
}

/// Whether a consent on this host to the loss of the same hosts has failed, or was interrupted.
pub(super) fn is_incomplete(side: &Side) -> bool {
    !side.absent.is_empty()
        && fs::read_to_string(marker()).is_ok_and(|it| it == side.absent.join("\n"))
}

/// Removes the mark. One that stays only lets the command show the loss again.
pub(super) fn finish() {
    let _ = fs::remove_file(marker());
}

#[cfg(test)]
mod tests {
    use super::{COMPLETE, Progress};

    #[test]
    fn a_failure_names_the_state_of_each_part() {
        let subjects = ["a", "b", "c"].map(str::to_owned).into();
        let progress = Progress { subjects, ..Progress::default() };
        assert_eq!(progress.failure(), None);
        for (counts, states) in [
            ((1, 0), "possibly applied to a; not applied to b and c"),
            ((1, 1), "applied to a; not applied to b and c"),
            ((3, 2), "applied to a and b; possibly applied to c"),
        ] {
            progress.counts.set(counts);
            assert_eq!(progress.failure(), Some(format!("the consent was {states}; {COMPLETE}")));
        }
    }
}
