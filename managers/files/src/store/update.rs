//! A new version for the store, the treatment of local edits, and the reasons to refuse it.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use confdb::cluster::files::Conflicts;

use crate::entry::{Entry, Kind, display};
use crate::history::VersionLog;
use crate::lineage::Fact;
use crate::manifest::Format;

/// Maximum number of files in each list of a refusal.
const MAX_CONFLICTS: usize = 100;

/// A new version, as its differences to the installed one.
#[derive(Clone, Debug)]
pub(crate) struct Update {
    /// Id, number and author of the version.
    pub(crate) record: VersionLog,
    /// In the order of their paths.
    pub(crate) entries: Vec<Arc<Entry>>,
    pub(crate) format: Format,
    pub(crate) is_own: bool,
    pub(crate) mode: Mode,
    pub(crate) contest: Contest,
    /// The user has agreed that lists of accounts may change numbers.
    pub(crate) may_renumber: bool,
    /// A refusal lists obstacles as conflicts, which the next attempt leaves out.
    pub(crate) is_automatic: bool,
    /// See [`FastForward`](crate::lineage::FastForward).
    pub(crate) facts: Vec<Fact>,
}

impl Update {
    pub(crate) fn new(
        record: VersionLog,
        entries: Vec<Arc<Entry>>,
        mode: Mode,
        digest: &str,
    ) -> Self {
        let (format, contest) = (Format::of(digest), Contest::default());
        Self {
            record,
            entries,
            format,
            is_own: false,
            mode,
            contest,
            may_renumber: mode == Mode::Adopt,
            is_automatic: false,
            facts: Vec::new(),
        }
    }

    /// The refusal for files that cannot be replaced.
    pub(super) fn refusal(&self, why: String, paths: BTreeSet<Vec<u8>>) -> Refusal {
        if self.is_automatic { Refusal::conflicts(why, paths) } else { why.into() }
    }
}

/// Treatment of files that were edited on this host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mode {
    /// They are conflicts, and the change is refused.
    Refuse,
    /// They are replaced. Backups keep them.
    Replace,
    /// They stay, and so do files whose new content no node has any more.
    Keep,
    /// They are replaced. Files whose new content no node has any more stay.
    Adopt,
}

impl Mode {
    /// Whether the version is agreed already, so that a file that cannot be replaced stays.
    pub(super) fn keeps_obstacles(self) -> bool {
        matches!(self, Self::Keep | Self::Adopt) && !runtime::planted!(StuckOnObstacle)
    }
}

/// Decides between two edits of a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Contest {
    pub(crate) rule: Conflicts,
    /// Position of the node of the pushed edit in the group, compared with the other node. `None`
    /// if the other edit was pushed before.
    pub(crate) order: Option<Ordering>,
}

impl Contest {
    /// Whether the pushed edit replaces the other one. Neither wins a tie.
    pub(crate) fn wins(self, pushed: &Entry, other: &Entry) -> bool {
        let are_files = pushed.kind() == Kind::File && other.kind() == Kind::File;
        match self.rule {
            Conflicts::Stop => false,
            Conflicts::First => self.order.is_some(),
            Conflicts::Left => self.order == Some(Ordering::Less),
            Conflicts::Right => self.order == Some(Ordering::Greater),
            Conflicts::Younger => are_files && pushed.modified > other.modified,
            Conflicts::Older => are_files && pushed.modified < other.modified,
            Conflicts::Bigger => are_files && pushed.size > other.size,
            Conflicts::Smaller => are_files && pushed.size < other.size,
        }
    }
}

/// Why a change cannot be installed.
#[derive(Clone, PartialEq, Eq, Debug, Default, thiserror::Error)]
#[error("{why}")]
pub(crate) struct Refusal {
    /// For the user.
    pub(crate) why: String,
    /// Paths that were edited on this host.
    pub(crate) conflicts: Vec<Vec<u8>>,
    /// Paths whose new content is not available, with the reason. It changes all the time, for
    /// example.
    pub(crate) unavailable: BTreeMap<Vec<u8>, String>,
}

impl From<String> for Refusal {
    fn from(why: String) -> Self {
        Self { why, ..Self::default() }
    }
}

impl From<io::Error> for Refusal {
    fn from(why: io::Error) -> Self {
        why.to_string().into()
    }
}

impl Refusal {
    pub(super) fn unavailable(files: BTreeMap<Vec<u8>, String>) -> Self {
        let files: BTreeMap<_, _> = files.into_iter().take(MAX_CONFLICTS).collect();
        let first = files.first_key_value();
        let why = first.map(|(path, why)| format!("{}: {why}", display(path)));
        Self { why: why.unwrap_or_default(), unavailable: files, conflicts: Vec::new() }
    }

    pub(super) fn conflicts(why: String, files: BTreeSet<Vec<u8>>) -> Self {
        Self { why, conflicts: files.into_iter().take(MAX_CONFLICTS).collect(), ..Self::default() }
    }
}
