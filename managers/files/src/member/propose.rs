//! Makes a change from the request of a user: `push`, `accept`, `revert`, or an automatic push.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::slice::from_ref;
use std::sync::Arc;

use runtime::planted;

use super::{Member, MemberError, Network};
use crate::entry::{Entry, Kind, display};
use crate::lineage::Stamp;
use crate::manifest::{Format, Manifest};
use crate::place::split;
use crate::rules::is_below;
use crate::scan::Scope;
use crate::selection::{self, is_named};
use crate::store::{Contest, Store};
use crate::table::{Change, Command, Replaces};
use crate::transfer::export::Proposal;
use crate::transfer::{Details, Unreadable};
use crate::version::Version;

/// Which files of a group a user wants to distribute.
#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    pub(crate) details: Details,
    /// Local paths; empty for all.
    pub(crate) files: Vec<Vec<u8>>,
    /// The node that has the files.
    pub(crate) source: u32,
    /// The version that has the files, for a revert.
    pub(crate) version: Option<u64>,
    /// For an automatic push: the edits of a moment ago. Files that have changed since stay.
    pub(crate) settled: Option<Arc<Vec<Arc<Entry>>>>,
    /// For an automatic push: the last [`Plan::withheld`].
    pub(crate) withheld: BTreeSet<Vec<u8>>,
    /// Common paths that are left out.
    pub(crate) without: BTreeSet<Vec<u8>>,
    pub(crate) force: bool,
    pub(crate) allow_removals: bool,
    pub(crate) dry_run: bool,
    /// The files were scanned for this request already.
    pub(crate) is_scanned: bool,
    /// The group may use [`Format::Sum`] from now on.
    pub(crate) may_sum: bool,
}

impl Request {
    /// The nodes whose edits the change replaces, if the node `me` proposes it.
    pub(crate) const fn replaces(&self, me: u32) -> Replaces {
        match (self.force, self.source == me) {
            (true, _) => Replaces::All,
            (false, false) => Replaces::Proposer,
            (false, true) => Replaces::None,
        }
    }
}

/// The result of a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    pub(crate) proposal: Arc<Proposal>,
    pub(crate) base: Version,
    pub(crate) result: Version,
    pub(crate) stamp: Stamp,
    /// The rule of `conflicts` for the edits of each node, if one applies.
    pub(crate) contests: BTreeMap<u32, Contest>,
    /// Directories whose removals an automatic push has left out, because they need consent.
    pub(crate) withheld: BTreeSet<Vec<u8>>,
    /// Names the removals that an automatic push has left to a user.
    pub(crate) waiting: Option<String>,
    /// Why the change needs `--allow-removals`, if the user has not given it.
    pub(crate) large_removal: Option<String>,
    /// Local paths that the user has named, and that are not in the group, with the reason.
    pub(crate) unmatched: BTreeMap<String, String>,
    /// Local paths that cannot be read, and those that are not distributed, with the reason.
    pub(crate) unreadable: BTreeMap<String, String>,
    pub(crate) left_out: BTreeMap<String, String>,
}

impl Plan {
    /// The command that begins the change.
    pub(crate) fn command(&self, group: &str, me: u32, request: &Request) -> Command {
        let (id, result) = (self.proposal.details.record.id.clone(), self.result.clone());
        let change = Change {
            id,
            proposer: me,
            source: request.source,
            base: self.base.clone(),
            result,
            replaces: request.replaces(me),
            waiting: BTreeSet::new(),
        };
        Command::Propose { group: group.to_owned(), change }
    }
}

/// The files that the search for the entries has passed over, with the reasons.
#[derive(Default)]
pub(super) struct Omitted {
    pub(super) left_out: BTreeMap<String, String>,
    pub(super) unreadable: BTreeMap<String, String>,
}

impl Omitted {
    fn add_to(self, plan: &mut Plan, has_own_edits: bool) {
        if !has_own_edits {
            // Files that this host protects or cannot read do not concern the edits of another one.
            plan.left_out.clear();
            plan.unreadable.clear();
        }
        plan.left_out.extend(self.left_out);
        plan.unreadable.extend(self.unreadable);
    }
}

impl Member {
    /// Selects the files of a request, and offers them to the other nodes unless it is a dry run.
    pub(crate) fn propose(
        &mut self,
        request: &Request,
        network: &Network<'_>,
    ) -> Result<Plan, MemberError> {
        if !request.is_scanned || !self.store.is_scanned() {
            if request.files.is_empty() {
                self.store.rescan();
            } else {
                self.store.rescan_paths(&request.files);
            }
        }
        let mut omitted = Omitted::default();
        let mut entries = match request.version {
            Some(version) => self.reverted(request, version, network, &mut omitted)?,
            None => self.edited(request, network, &mut omitted)?,
        };
        selection::leave_out(&self.store, &mut entries, request.without.clone());
        self.settle_orphans(&mut entries, request, network)?;
        self.settle_links(&mut entries, request, network)?;
        if !entries.is_empty() {
            self.roles.check_sender(request.source)?;
            if request.settled.is_some() {
                self.check_new_trees(&entries, network)?;
            }
        }
        let store = &self.store;
        let withheld = request.settled.as_ref().map(|_| self.withhold(&mut entries, request));
        let withheld = withheld.unwrap_or_default();
        let result = store.base().manifest.with(&entries);
        let large_removal =
            selection::large_removal(store, &entries, &result).filter(|_| !request.allow_removals);
        check_directories(store, &entries, &result)?;
        let base = store.installed();
        let format = if request.may_sum { Format::Sum } else { Format::of(&base.digest) };
        let digest = if entries.is_empty() || request.dry_run {
            String::new()
        } else {
            result.digest_as(format)
        };
        let stamp = Stamp::of(base.number + 1, &result);
        let result = Version { number: base.number + 1, digest };
        let mut plan = Plan { base, result, stamp, ..self.left_out(request, &entries) };
        omitted.add_to(&mut plan, request.source == network.me);
        plan.waiting = self.waiting(request, &withheld);
        (plan.large_removal, plan.withheld) = (large_removal, withheld);
        let details = Details { is_revert: request.version.is_some(), ..request.details.clone() };
        let contest = |node| Some((node, self.roles.contest(&details, request.source, node)?));
        plan.contests = network.table.members(network.group).filter_map(contest).collect();
        let mut proposal = Proposal { details, entries, contents: None };
        let is_offered =
            !request.dry_run && plan.large_removal.is_none() && !proposal.entries.is_empty();
        if is_offered && proposal.details.is_revert {
            self.collect(&proposal.entries, network).inspect_err(|_| self.end_proposal())?;
            proposal.contents = Some(self.contents.clone());
        }
        plan.proposal = Arc::new(proposal);
        if is_offered {
            self.proposal = Some(Arc::clone(&plan.proposal));
        }
        Ok(plan)
    }

    /// Whether a truncated list of unreadable paths may hide an edit of the requested files. Only
    /// an edit then proves that a file was readable.
    pub(super) fn may_lack_edits(
        &self,
        request: &Request,
        edits: &[Entry],
        is_truncated: bool,
    ) -> bool {
        let scope = self.store.scope();
        let is_read = |file: &Vec<u8>| {
            let path = scope.common(file);
            edits.iter().any(|it| it.path == path && it.kind() != Kind::Directory)
        };
        let mut named = request.files.iter().filter(|it| scope.overlaps(from_ref(it)));
        is_truncated && (request.files.is_empty() || !named.all(is_read))
    }

    /// The edits of the source, which is another node of the group. It must be able to read the
    /// named paths. Unreadable files below them are added to `unreadable`.
    fn edits_of(
        &self,
        request: &Request,
        network: &Network<'_>,
        unreadable: &mut BTreeMap<String, String>,
    ) -> Result<Vec<Arc<Entry>>, MemberError> {
        let (node, group) = (self.roles.name(request.source).to_owned(), network.group);
        let Some(version) = network.table.installed(request.source, group) else {
            return Err(MemberError::NotScanned { node, group: group.to_owned() });
        };
        if *version != self.store.installed() {
            return Err(MemberError::DifferentVersions);
        }
        let found = (network.connect)(request.source)?.differences()?;
        let is_truncated = found.is_truncated();
        for Unreadable { path, why } in found.unreadable {
            let (local, why) = (self.store.scope().local(&path), text::printable(&why));
            if request.files.iter().any(|it| is_below(it, &local)) {
                return Err(MemberError::Unreadable {
                    node,
                    file: display(&local),
                    why: why.to_string(),
                });
            } else if is_named(self.store.scope(), &request.files, &path) {
                unreadable.insert(display(&local), format!("on {node}, {why}"));
            }
        }
        if self.may_lack_edits(request, &found.edits, is_truncated) {
            return Err(MemberError::TooManyUnreadable { node, group: group.to_owned() });
        }
        Ok(found.edits.into_iter().map(Arc::new).collect())
    }

    /// Keeps the version a tree. A removed or replaced directory may have agreed files that the
    /// source has never had, or cannot read. Only `--force` removes the former.
    fn settle_orphans(
        &self,
        entries: &mut Vec<Arc<Entry>>,
        request: &Request,
        network: &Network<'_>,
    ) -> Result<(), MemberError> {
        let (store, scope, base) = (&self.store, self.store.scope(), self.store.base());
        let is_own = request.source == network.me && request.version.is_none();
        let (mut removed, mut staying) = (BTreeSet::new(), BTreeSet::new());
        let is_gone =
            |it: &&Arc<Entry>| it.kind() != Kind::Directory && base.manifest.is_directory(&it.path);
        for entry in entries.iter().filter(is_gone).filter(|_| !planted!(OrphanedFiles)) {
            let local = scope.local(&entry.path);
            for orphan in scope.below(&base.manifest, &local) {
                let is_listed = entries.binary_search_by(|it| it.path.cmp(&orphan.path)).is_ok();
                if is_listed || !scope.includes(&scope.local(&orphan.path)) {
                    continue;
                }
                let is_pending = is_own
                    && base.kept.contains_key(&orphan.path)
                    && store.scan().reason(&orphan.path).is_none();
                if is_pending && request.force {
                    removed.insert(orphan.path.clone());
                } else if is_pending {
                    return Err(MemberError::outdated(network.group, &local));
                } else if entry.is_missing() {
                    staying.insert(entry.path.clone());
                } else {
                    let (file, orphan) = (display(&local), store.display(&orphan.path));
                    return Err(MemberError::UnknownOrphan { file, orphan });
                }
            }
        }
        entries.retain(|it| !staying.contains(&it.path));
        entries.extend(removed.iter().map(|path| Arc::new(Entry::missing(path, 0))));
        entries.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(())
    }

    /// Keeps every hard link a name of a regular file with the same owner and permissions. A file
    /// may have agreed names that the source has never had, or cannot read. Only `--force` removes
    /// the former.
    fn settle_links(
        &self,
        entries: &mut Vec<Arc<Entry>>,
        request: &Request,
        network: &Network<'_>,
    ) -> Result<(), MemberError> {
        let (store, scope, base) = (&self.store, self.store.scope(), self.store.base());
        let is_own = request.source == network.me && request.version.is_none();
        let (mut removed, mut staying, mut accounts) =
            (Vec::new(), BTreeSet::new(), store.accounts());
        for entry in entries.iter().filter(|_| !planted!(DanglingLink)) {
            for link in base.manifest.links_to(&entry.path) {
                // The further names follow a new content without a change of their entries.
                let old = base.manifest.version(&entry.path);
                let rewritten = Entry { size: entry.size, content: entry.content.clone(), ..old };
                if accounts.is_same(&rewritten, entry) && entry.kind() == Kind::File
                    || entries.binary_search_by(|it| it.path[..].cmp(link)).is_ok()
                    || !scope.includes(&scope.local(link))
                {
                    continue;
                }
                let is_pending =
                    is_own && base.kept.contains_key(link) && store.scan().reason(link).is_none();
                if request.settled.is_some() {
                    staying.insert(entry.path.clone());
                } else if is_pending && request.force {
                    removed.push(Arc::new(Entry::missing(link, 0)));
                } else if is_pending {
                    return Err(MemberError::outdated(network.group, &scope.local(&entry.path)));
                } else {
                    let (file, link) = (store.display(&entry.path), store.display(link));
                    return Err(MemberError::UnknownLink { file, link });
                }
            }
        }
        selection::leave_out(store, entries, staying);
        entries.extend(removed);
        entries.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(())
    }

    /// Removes the list and the contents of a change that has ended.
    pub(crate) fn end_proposal(&mut self) {
        self.proposal = None;
        // Only a revert has the directory.
        let _ = fs::remove_dir_all(&self.contents);
    }

    /// The edits of the source. Files that the user has named are sent even if the source has not
    /// changed them, because another node may have.
    fn edited(
        &self,
        request: &Request,
        network: &Network<'_>,
        omitted: &mut Omitted,
    ) -> Result<Vec<Arc<Entry>>, MemberError> {
        let (store, is_own) = (&self.store, request.source == network.me);
        let edits = if is_own {
            self.with_directories(store.user_edits())
        } else if !store.scope().overlaps(&request.files) {
            return Ok(Vec::new());
        } else if self.roles.nodes.iter().any(|(id, _)| *id == request.source) {
            self.edits_of(request, network, &mut omitted.unreadable)?
        } else if request.files.iter().any(|it| store.scope().includes(it)) {
            return Err(MemberError::NotInGroup { group: network.group.to_owned() });
        } else {
            return Ok(Vec::new());
        };
        let mut entries = selection::named(store, &request.files, edits);
        let skipped = self.skip_leftovers(request, &mut entries, network)?;
        omitted.left_out.append(&mut self.describe_leftovers(&skipped, request.source, network.me));
        let contest = Contest { rule: self.roles.policy.conflicts, order: None };
        // The files of an installer are often younger than those of the cluster.
        let wins = |edit: &Entry| {
            !store.is_leftover(edit)
                && contest.wins(edit, &store.base().manifest.version(&edit.path))
        };
        let is_outdated = |entry: &&Arc<Entry>| store.base().kept.contains_key(&entry.path);
        let mut outdated = entries.iter().filter(is_outdated).filter(|_| !planted!(OutdatedPush));
        if let Some(settled) = &request.settled {
            let without = self
                .unsettled(&entries, settled)
                .into_iter()
                .chain(outdated.map(|it| it.path.clone()))
                .collect();
            selection::leave_out(store, &mut entries, without);
        } else if let Some(entry) = outdated.find(|it| !wins(it))
            && is_own
            && !request.force
        {
            return Err(MemberError::outdated(network.group, &store.scope().local(&entry.path)));
        }
        let named =
            request.files.iter().flat_map(|file| store.scope().below(&store.base().manifest, file));
        let is_usable = |entry: &Arc<Entry>| {
            let is_there = store.scan().reason(&entry.path).is_none()
                && !store.base().kept.contains_key(&entry.path);
            (is_there || !is_own) && store.scope().includes(&store.scope().local(&entry.path))
        };
        // A conflict of this node may be a file that the version does not have.
        let kept =
            store.base().kept.keys().filter(|it| is_named(store.scope(), &request.files, it));
        let kept = kept.filter(|_| !is_own && !request.files.is_empty());
        let named = named.chain(kept.map(|it| store.base().manifest.version_shared(it)));
        // The sort is stable, so an edit comes before the unchanged entry.
        entries.extend(named.filter(|it| is_usable(it) && !skipped.contains(&it.path)));
        entries.sort_by(|one, other| one.path.cmp(&other.path));
        entries.dedup_by(|one, other| one.path == other.path);
        Ok(entries)
    }

    /// Adds the directories of edited files that the agreed version has removed or replaced.
    fn with_directories(&self, mut edits: Vec<Arc<Entry>>) -> Vec<Arc<Entry>> {
        let (store, present) = (&self.store, &self.store.scan().manifest);
        let is_needed = |path: &&Vec<u8>| {
            let is_edit =
                |it: &Arc<Entry>| edits.binary_search_by(|edit| edit.path.cmp(&it.path)).is_ok();
            present.is_directory(path)
                && !store.base().manifest.is_directory(path)
                && present.below(path).any(is_edit)
        };
        let directories: Vec<_> = store
            .base()
            .kept
            .keys()
            .filter(is_needed)
            .map(|it| present.version_shared(it))
            .collect();
        edits.extend(directories);
        edits.sort_by(|one, other| one.path.cmp(&other.path));
        edits.dedup_by(|one, other| one.path == other.path);
        edits
    }

    /// Describes the files that the user has named, and that are not among `entries`.
    fn left_out(&self, request: &Request, entries: &[Arc<Entry>]) -> Plan {
        let (store, scope, mut plan) = (&self.store, self.store.scope(), Plan::default());
        for file in &request.files {
            let (files, common) = (from_ref(file), scope.common(file));
            let is_unchanged =
                request.version.is_some() && store.base().manifest.below(&common).next().is_some();
            if !is_unchanged && !entries.iter().any(|it| is_named(scope, files, &it.path)) {
                let unknown =
                    store.scan().reason(&common).map(|why| format!("cannot be read: {why}"));
                let protected = scope.protected.reason(file).map(|why| why.to_string());
                let pending =
                    store.base().kept.get(&common).map(|_| "is not installed here yet".to_owned());
                let absent = scope.includes(file).then(|| "does not exist".to_owned());
                let why = unknown.or(protected).or(pending).or(absent);
                plan.unmatched.insert(display(file), why.unwrap_or_default());
            }
        }
        let unknown = store.scan().unknown.iter().filter(|(path, _)| hides(scope, request, path));
        plan.unreadable = unknown.map(|(path, why)| (store.display(path), why.clone())).collect();
        let protected =
            store.found().protected.iter().filter(|it| is_named(scope, &request.files, it));
        plan.left_out = protected
            .filter_map(|it| Some((display(it), scope.protected.reason(it)?.to_string())))
            .collect();
        plan
    }
}

/// Refuses a version that would have a file below another one.
fn check_directories(
    store: &Store,
    entries: &[Arc<Entry>],
    result: &Manifest,
) -> Result<(), MemberError> {
    let has_no_directory = |entry: &&Arc<Entry>| {
        let parent = result.get(split(&entry.path).0);
        !entry.is_missing() && parent.is_some_and(|it| it.kind() != Kind::Directory)
    };
    if let Some(entry) = entries.iter().find(has_no_directory) {
        return Err(MemberError::NoDirectory { file: store.display(&entry.path) });
    }
    Ok(())
}

/// Whether an unreadable path is among the files of a request, or above one.
pub(super) fn hides(scope: &Scope, request: &Request, path: &[u8]) -> bool {
    is_named(scope, &request.files, path)
        || request.files.iter().any(|it| is_below(it, &scope.local(path)))
}
