//! Sets a state aside that belongs to another cluster, or to versions that were given up. The host
//! then counts as a new one. Its files stay, and no push sends them unless a user names them.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use runtime::planted;
use tracing::warn;

use super::journal::{BEGUN, PREPARED};
use super::state::{INSTALLED, State};
use super::{HISTORY, Store};
use crate::disk;
use crate::entry::Entry;
use crate::history::History;
use crate::place::{optional, split};
use crate::rules::Rules;
use crate::scan::Scope;

/// Directory in the state of a group, with one directory for each state that was set aside.
const ASIDE: &str = "set-aside";

/// The parts of a state that describe versions. Release 0.3 has the last two.
const PARTS: [&str; 6] = [HISTORY, BEGUN, PREPARED, INSTALLED, "incomplete", "journal"];

/// File with a digest of the last rules of a group. It is empty while the group is not configured.
const RULES: &str = "rules";

/// Follows that digest if the host has had further groups, which may have shared files.
const SEVERAL: &str = " of several";

/// Notes that the group with the state in `directory` is not configured.
pub(crate) fn mark_unused(directory: &Path) -> io::Result<()> {
    let path = directory.join(RULES);
    if fs::read(&path).is_ok_and(|it| it.is_empty()) { Ok(()) } else { disk::replace(&path, b"") }
}

/// The last name, the kind and the content of a file. Its path depends on the prefixes.
type Mark = (Vec<u8>, i32, Vec<u8>);

fn mark(entry: &Entry) -> Mark {
    (split(&entry.path).1.to_vec(), entry.kind, entry.content.clone())
}

/// The files of this host that no push may send, in all stored groups, configured or not: the
/// leftovers, and those whose removal is pending.
#[derive(Debug)]
pub(crate) struct HeldBack {
    /// Has a directory for each group.
    groups: PathBuf,
    marks: OnceCell<(BTreeSet<Mark>, bool)>,
}

impl HeldBack {
    pub(crate) const fn new(groups: PathBuf) -> Self {
        Self { groups, marks: OnceCell::new() }
    }

    /// The files at the time of the first call, and whether all states could be read.
    fn marks(&self) -> &(BTreeSet<Mark>, bool) {
        self.marks.get_or_init(|| {
            let groups = fs::read_dir(&self.groups);
            let (mut marks, mut is_complete) = (BTreeSet::new(), groups.is_ok());
            for group in groups.into_iter().flatten() {
                let Ok(State { base, leftovers, .. }) =
                    group.and_then(|it| State::load(&it.path()))
                else {
                    is_complete = false;
                    continue;
                };
                let removed = base.kept.values().filter(|it| base.manifest.get(&it.path).is_none());
                marks.extend(leftovers.values().chain(removed).map(mark));
            }
            (marks, is_complete)
        })
    }
}

/// The rules of a group, and those of all groups of this host.
pub(crate) struct Coverage {
    scope: Arc<Scope>,
    groups: Arc<[Rules]>,
}

impl Coverage {
    /// Whether this group includes a local path, and no other one does.
    fn has(&self, path: &[u8]) -> bool {
        self.scope.includes(path) && !is_shared(&self.groups, path)
    }
}

/// Whether two groups include a local path.
pub(super) fn is_shared(groups: &[Rules], path: &[u8]) -> bool {
    groups.iter().filter(|it| it.includes(path)).nth(1).is_some()
}

/// Creates the directory for a state of the group in `directory`.
fn create(directory: &Path) -> io::Result<PathBuf> {
    let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S%.9fZ").to_string();
    let path = directory.join(ASIDE).join(time);
    fs::create_dir_all(&path).map_err(|why| disk::explain(&path, &why))?;
    Ok(path)
}

/// Sets the state in `directory` aside, for a group that is not configured or cannot be read.
pub(crate) fn set_aside_unopened(directory: &Path) -> io::Result<()> {
    let parts: Vec<&str> = PARTS.into_iter().filter(|it| directory.join(it).exists()).collect();
    if parts.is_empty() {
        return Ok(());
    }
    let target = create(directory)?;
    parts.iter().try_for_each(|it| disk::rename(&directory.join(it), &target.join(it)))?;
    disk::sync_directory_of(&directory.join(INSTALLED))
}

impl Store {
    /// Forgets the installed version, and keeps its list of files and its history for the user.
    ///
    /// # Errors
    /// The state cannot be stored. The version stays, possibly without its history.
    pub(crate) fn set_aside(&mut self) -> io::Result<()> {
        self.discard()?;
        let number = self.base().number;
        if number == 0 {
            return Ok(());
        }
        let files: Vec<Entry> = self.rescan().manifest.entries().cloned().collect();
        let (target, history) = (create(&self.directory)?, self.directory.join(HISTORY));
        let moved = optional(disk::rename(&history, &target.join(HISTORY)));
        self.history = Arc::new(History::open(history, self.options.history_size));
        let (kept, leftovers) = if self.options.is_private {
            // Nobody edits the copies of other hosts, so they become pending.
            (files, Vec::new())
        } else if self.options.is_own_host || planted!(NoLeftovers) {
            (Vec::new(), Vec::new())
        } else {
            (Vec::new(), files)
        };
        moved
            .and_then(|_| fs::hard_link(self.directory.join(INSTALLED), target.join(INSTALLED)))
            .and_then(|()| self.state.reset(kept, leftovers))
            .inspect_err(|_| {
                // The next attempt creates another directory.
                let _ = fs::remove_file(target.join(INSTALLED));
                let _ = fs::remove_dir(&target);
            })?;
        self.missed.clear();
        warn!(
            "version {number} of this node is not in the history of the cluster, and was set aside \
             in {}; no file was changed",
            target.display()
        );
        Ok(())
    }

    /// Whether another group includes a local path too.
    pub(crate) fn shares(&self, path: &[u8]) -> bool {
        is_shared(&self.options.groups, path)
    }

    /// The files whose changes this group has seen so far.
    pub(crate) fn coverage(&self) -> Coverage {
        Coverage { scope: Arc::clone(&self.scope), groups: Arc::clone(&self.options.groups) }
    }

    /// Stores the present rules of all groups. After a change, an additional file is an edit only
    /// if the `former` rules gave it to this group alone, or if it is in a new tree and no group
    /// has held it back. The others become leftovers, because the cluster may have removed them.
    /// So do all changes of a file that was in two groups: the other one may have made them.
    /// `former` is `None` if this node may have missed versions or rules.
    ///
    /// # Errors
    /// The leftovers cannot be stored.
    pub(crate) fn note_rules(
        &mut self,
        former: Option<&Coverage>,
        held: &HeldBack,
    ) -> io::Result<()> {
        let rules = format!("{:?}", (&self.scope.rules, &self.options.groups));
        let several = if self.options.groups.len() > 1 { SEVERAL } else { "" };
        let rules = format!("{}{several}", runtime::digest::of(&rules));
        let path = self.directory.join(RULES);
        // A file that cannot be read may say that the group was not configured.
        let stored = optional(fs::read_to_string(&path)).unwrap_or(Some(String::new()));
        if stored.as_ref() == Some(&rules) || self.options.is_own_host || self.options.is_private {
            return Ok(());
        }
        let has_past = self.base().number > 0 && stored.is_some();
        // Release 0.5 has stored no rules, so any two groups may have shared files.
        let had_several = stored.as_ref().map_or(!several.is_empty(), |it| it.ends_with(SEVERAL));
        let may_have_shared = has_past || self.base().number > 0 && had_several;
        let was_unused = has_past && stored.as_ref().is_some_and(String::is_empty);
        let (marks, is_complete) = held.marks();
        let takes_all = was_unused || has_past && (former.is_none() || !is_complete);
        if may_have_shared || !marks.is_empty() {
            self.rescan();
            let mut found = self.user_edits();
            let is_gained = |it: &Entry| {
                let was_own = former.is_some_and(|former| former.has(&self.scope.local(&it.path)));
                has_past && !was_own && !self.is_in_new_tree(&it.path)
            };
            let was_shared = |it: &Entry| {
                let local = self.scope.local(&it.path);
                // An excluded file only leaves the version.
                self.scope.includes(&local)
                    && former.map_or(had_several, |old| is_shared(&old.groups, &local))
            };
            found.retain(|it| {
                let is_new = was_unused || self.base().manifest.get(&it.path).is_none();
                let is_foreign = || takes_all || is_gained(it) || marks.contains(&mark(it));
                may_have_shared && was_shared(it) || !it.is_missing() && is_new && is_foreign()
            });
            let leftovers = found.into_iter().map(Arc::unwrap_or_clone).collect();
            self.state.set_foreign(Vec::new(), leftovers)?;
        }
        // After a failure, the next start only finds more leftovers.
        let _ = disk::replace(&path, rules.as_bytes());
        Ok(())
    }

    /// The directory with states that were set aside, while this host has leftovers.
    pub(crate) fn unresolved_aside(&self) -> Option<PathBuf> {
        Some(self.directory.join(ASIDE))
            .filter(|it| !self.state.leftovers.is_empty() && it.exists())
    }
}
