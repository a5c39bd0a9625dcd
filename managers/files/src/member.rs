//! The part of this node in one group: performs the steps that [`agent`](crate::agent) decides,
//! with the store and the other nodes. The daemon and the simulation both use it.

pub(crate) mod actions;
mod automatic;
mod error;
mod leftovers;
mod propose;
mod revert;
mod update;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use confdb::cluster::files::{Action, Conflicts, Policy};
use runtime::planted;

use crate::agent::{Local, Next};
use crate::control::Adopted;
use crate::entry::{Entry, Kind, argument, as_path, display};
use crate::history::VersionLog;
use crate::manifest::Format;
use crate::notes::Note;
use crate::selection::is_named;
use crate::store::{Changed, Contest, FetchError, Kept, Mode, Refusal, Source, Store, Update};
use crate::table::{self, Replaces, Table};
use crate::transfer::client::{Peer, PeerError, Peers};
use crate::transfer::export::{Export, Proposal};
use crate::transfer::{Details, Unreadable};
use crate::version::Version;

pub(crate) use self::error::MemberError;
pub(crate) use self::propose::{Plan, Request};

/// The other nodes of a group.
pub(crate) struct Network<'a> {
    pub(crate) me: u32,
    pub(crate) group: &'a str,
    pub(crate) table: &'a Table,
    pub(crate) connect: &'a dyn Fn(u32) -> Result<Peer, PeerError>,
    /// Whether the change with this id has ended.
    pub(crate) has_ended: &'a dyn Fn(&str) -> bool,
}

impl Network<'_> {
    /// Connections to all other nodes that can be reached.
    fn others(&self) -> Peers {
        let others = self.table.members(self.group).filter(|node| *node != self.me);
        Peers::new(others.filter_map(|node| (self.connect)(node).ok()).collect())
    }
}

/// Settings of a group that concern several nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Roles {
    pub(crate) policy: Policy,
    /// Ids and names of the nodes, in the order of the configuration.
    pub(crate) nodes: Vec<(u32, String)>,
    pub(crate) actions: Vec<Action>,
}

impl Roles {
    fn name(&self, node: u32) -> &str {
        self.nodes.iter().find(|(id, _)| *id == node).map_or("", |(_, name)| name)
    }

    /// The rule that decides between a change from `source` and an edit on `node`, if there is one.
    fn contest(&self, details: &Details, source: u32, node: u32) -> Option<Contest> {
        let position = |node| self.nodes.iter().position(|(id, _)| *id == node);
        let (rule, order) = (self.policy.conflicts, Some(position(source).cmp(&position(node))));
        let applies = rule != Conflicts::Stop && !details.is_automatic && !details.is_revert;
        applies.then_some(Contest { rule, order })
    }

    fn check_sender(&self, node: u32) -> Result<(), MemberError> {
        let name = self.name(node);
        if self.policy.receive_only.iter().any(|it| it == name) {
            return Err(MemberError::ReceiveOnly { node: name.to_owned() });
        }
        Ok(())
    }
}

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) store: Store,
    roles: Roles,
    /// Directory for the contents of a revert.
    contents: PathBuf,
    proposal: Option<Arc<Proposal>>,
    /// Files whose actions are running, and the version that was installed when they began.
    acting: Option<(Arc<Changed>, u64)>,
    done: u64,
    failed_actions: Vec<actions::Failure>,
    failure: Option<String>,
}

impl Member {
    pub(crate) fn new(store: Store, roles: Roles, directory: &Path) -> Self {
        let (proposal, acting, done, failed_actions, failure) = Default::default();
        let contents = directory.join("revert");
        let mut member =
            Self { store, roles, contents, proposal, acting, done, failed_actions, failure };
        member.end_proposal();
        member
    }

    pub(crate) fn local(&self) -> Local {
        let store = &self.store;
        Local {
            installed: store.installed(),
            head: store.lineage().head(),
            prepared: store.prepared(),
        }
    }

    pub(crate) fn export(&self) -> Export {
        let store = &self.store;
        let unreadable = store.scan().unknown.iter();
        let unreadable =
            unreadable.map(|(path, why)| Unreadable { path: path.clone(), why: why.clone() });
        let edits = store.user_edits();
        Export {
            scope: Arc::clone(store.scope()),
            accounts: Arc::new(store.accounts()),
            installed: (store.installed().digest, store.base().manifest.clone()),
            number: store.base().number,
            leftovers: Arc::new(edits.iter().filter(|it| store.is_leftover(it)).cloned().collect()),
            edits: Arc::new(edits),
            unreadable: Arc::new(unreadable.collect()),
            change: self.proposal.clone(),
            history: Some(Arc::clone(store.history())),
            lineage: Arc::clone(store.lineage()),
            backups: Some(store.backups().clone()),
        }
    }

    /// The state for other nodes. `edited` is the number of edits.
    pub(crate) fn note(&mut self, edited: usize) -> Note {
        let store = &self.store;
        if self.acting.is_none()
            && store.changed().is_empty()
            && store.is_scanned()
            && !self.is_installing()
        {
            self.done = store.base().number;
        } else if !store.changed().is_empty() && !planted!(EarlyExit) {
            // A repair adds files to a version whose first actions have begun or ended.
            self.done = self.done.min(store.base().number.saturating_sub(1));
        }
        let (pending, conflicts): (Vec<Kept<'_>>, Vec<Kept<'_>>) =
            store.kept().partition(|it| it.is_pending);
        let files = |first: &Kept<'_>, count: usize| match count {
            1 => store.display(first.path),
            count => format!("{} and {} more", store.display(first.path), count - 1),
        };
        let lacking = pending.first().map(|first| {
            format!(
                "lacks the agreed version of {}: {}",
                files(first, pending.len()),
                first.why.unwrap_or("it was not available")
            )
        });
        let conflict = conflicts.iter().max_by_key(|it| it.missed).map(|first| {
            let remedy =
                format!("cluster files diff {}", argument(&store.scope().local(first.path)));
            (
                first.missed,
                format!(
                    "keeps its own edit of {}. Compare: {remedy}",
                    files(first, conflicts.len())
                ),
            )
        });
        let unmounted = store.found().moved.first();
        Note {
            done: self.done,
            failure: self.failure.clone(),
            pending: lacking,
            conflicts: conflict,
            actions: self.action_problems(),
            unmounted: unmounted
                .map(|it| format!("cannot read {}: {}", display(it), crate::mounts::reason(it))),
            edited,
            set_aside: store.unresolved_aside().map(|it| {
                format!(
                    "has files of another cluster, or of versions that were given up. Their state \
                     is set aside in {}: remove that after you have checked them",
                    display(it.as_os_str().as_encoded_bytes())
                )
            }),
            ..Note::default()
        }
    }

    fn is_installing(&self) -> bool {
        self.store.prepared().is_some_and(|it| it.has_begun)
    }

    /// Performs a step. Returns the refusal of a change. Other failures appear in the note.
    pub(crate) fn step(&mut self, next: &Next, network: &Network<'_>) -> Option<table::Refusal> {
        let result = match next {
            Next::Prepare { change, replace } => {
                self.failure = None;
                return self
                    .prepare(change, *replace, network)
                    .err()
                    .map(|why| Refusal::from(why).into());
            }
            Next::Commit => self.store.commit().map_err(MemberError::from),
            Next::SetAside => self.set_aside().map_err(MemberError::from),
            Next::Discard => self.store.discard().map_err(MemberError::from),
            Next::Update { version, sources } => self.update(version, sources, network),
            Next::Nothing => self.repair(network),
            Next::Confirm(_) | Next::Revoke(_) | Next::Wait => return None,
        };
        self.failure = result.err().map(|why| format!("cannot install the agreed version: {why}"));
        None
    }

    /// Makes this node a new one in the group. No file changes.
    pub(crate) fn set_aside(&mut self) -> io::Result<()> {
        self.store.set_aside()?;
        self.end_proposal();
        // The numbers of the versions are used again.
        self.done = 0;
        self.acting.iter_mut().for_each(|(_, number)| *number = 0);
        self.failed_actions.clear();
        Ok(())
    }

    /// Replaces an entry by the same one of this host, which saves memory.
    fn share(&self, entry: Entry) -> Arc<Entry> {
        let known = [&self.store.base().manifest, &self.store.scan().manifest];
        let known = known
            .into_iter()
            .filter_map(|it| it.get_shared(&entry.path))
            .find(|it| it.is_same(&entry));
        known.map_or_else(|| Arc::new(entry), Arc::clone)
    }

    fn prepare(
        &mut self,
        change: &table::Change,
        replace: bool,
        network: &Network<'_>,
    ) -> Result<(), MemberError> {
        self.roles.check_sender(change.source)?;
        let own = self.proposal.as_ref().filter(|it| it.details.record.id == change.id);
        let (entries, details) = match own {
            Some(own) => (own.entries.clone(), own.details.clone()),
            None => {
                (network.connect)(change.proposer)?.proposal(&change.id, |it| self.share(it))?
            }
        };
        let (result, format) = (&change.result, Format::of(&change.result.digest));
        let base = self.store.base();
        if result.number != base.number + 1
            || base.manifest.with(&entries).digest_as(format) != result.digest
        {
            return Err(MemberError::WrongBase);
        }
        self.save_edits(change, &entries, network)?;
        let contest = self.roles.contest(&details, change.source, network.me);
        let facts = self.first_facts(&entries, &details, change.source == network.me);
        let record = VersionLog { id: change.id.clone(), number: result.number, ..details.record };
        let mode = if replace { Mode::Replace } else { Mode::Refuse };
        let update = Update {
            is_own: change.source == network.me && !details.is_revert,
            contest: contest.unwrap_or_default(),
            may_renumber: details.may_renumber,
            is_automatic: details.is_automatic,
            facts,
            ..Update::new(record, entries, mode, &result.digest)
        };
        let peer = if update.is_own { None } else { Some((network.connect)(change.source)?) };
        let mut source = Cancellable { peer, has_ended: &|| (network.has_ended)(&change.id) };
        self.store.prepare(update, &mut source)?;
        Ok(())
    }

    /// Copies the edited files that a change replaces on other nodes into the backups of this one.
    /// So they are not lost with their node.
    fn save_edits(
        &self,
        change: &table::Change,
        entries: &[Arc<Entry>],
        network: &Network<'_>,
    ) -> Result<(), MemberError> {
        let is_replaced = |edit: &Entry| {
            let index = entries.binary_search_by(|it| it.path.cmp(&edit.path));
            edit.kind() == Kind::File && index.is_ok_and(|it| entries[it].content != edit.content)
        };
        let nodes = network.table.members(network.group).filter(|node| match change.replaces {
            Replaces::None => false,
            Replaces::Proposer => *node == change.proposer,
            Replaces::All => true,
        });
        let mut accounts = self.store.accounts();
        for node in nodes.filter(|node| *node != network.me) {
            let mut peer = (network.connect)(node)?;
            for edit in &peer.differences_where(is_replaced)?.edits {
                let (path, mut has_changed) = (self.store.scope().local(&edit.path), false);
                let mut write = |file: &mut File| {
                    crate::store::fetch(edit, Path::new(""), file, &mut peer).map_err(|why| {
                        has_changed = matches!(why, FetchError::Changed(_));
                        io::Error::other(why)
                    })
                };
                if self.store.scope().includes(&path) {
                    let saved = self.store.backups().add(
                        as_path(&path),
                        edit,
                        &accounts.resolve(edit),
                        &mut write,
                    );
                    // The node of a newer edit keeps that itself.
                    if let Err(source) = saved
                        && !has_changed
                    {
                        return Err(MemberError::NoBackup { file: display(&path), source });
                    }
                }
            }
        }
        Ok(())
    }

    /// Installs pending files.
    fn repair(&mut self, network: &Network<'_>) -> Result<(), MemberError> {
        let pending = self
            .store
            .kept()
            .filter(|it| it.is_pending && self.store.scan().reason(it.path).is_none());
        let entries =
            pending.map(|it| self.store.base().manifest.version_shared(it.path)).collect();
        self.reinstall(entries, Mode::Keep, network).map(drop)
    }

    /// Reinstalls the local paths `files`, over edited ones too, and removes those that the cluster
    /// has removed. An empty list stands for all.
    pub(crate) fn adopt(
        &mut self,
        files: &[Vec<u8>],
        network: &Network<'_>,
    ) -> Result<Adopted, MemberError> {
        let (scope, manifest) = (self.store.scope(), &self.store.base().manifest);
        let removed = self.store.lineage().removed(manifest);
        let removed = removed.filter(|path| scope.includes(&scope.local(path)));
        let entries =
            manifest.shared().cloned().chain(removed.map(|it| manifest.version_shared(it)));
        let entries = entries.filter(|it| is_named(scope, files, &it.path)).collect();
        self.reinstall(entries, Mode::Adopt, network)
    }

    fn reinstall(
        &mut self,
        entries: Vec<Arc<Entry>>,
        mode: Mode,
        network: &Network<'_>,
    ) -> Result<Adopted, MemberError> {
        if entries.is_empty() {
            return Ok(Adopted::default());
        } else if self.store.prepared().is_some() {
            return Err(MemberError::Busy);
        }
        let Version { number, digest } = self.store.installed();
        let id = format!("again{}", jiff::Timestamp::now().as_nanosecond());
        let update =
            Update::new(VersionLog { id, number, ..VersionLog::default() }, entries, mode, &digest);
        let unavailable = self.store.prepare(update, &mut network.others())?;
        let files = self.store.replaced().len();
        self.store.commit()?;
        let unavailable =
            unavailable.into_iter().map(|(path, why)| (self.store.display(&path), why));
        Ok(Adopted { files, unavailable: unavailable.collect() })
    }
}

/// Stops copying when the change has ended.
struct Cancellable<'a> {
    /// `None` on the node that has the files.
    peer: Option<Peer>,
    has_ended: &'a dyn Fn() -> bool,
}

impl Cancellable<'_> {
    fn peer(&mut self) -> Result<&mut Peer, FetchError> {
        let peer = self.peer.as_mut().filter(|_| !(self.has_ended)());
        peer.ok_or_else(|| FetchError::Failed("the change has ended".to_owned()))
    }
}

impl Source for Cancellable<'_> {
    fn fetch(&mut self, entry: &Entry, old: &Path, target: &mut File) -> Result<(), FetchError> {
        self.peer()?.fetch(entry, old, target)
    }

    fn expect(&mut self, entries: &[&Entry]) {
        self.peer.iter_mut().for_each(|peer| peer.expect(entries));
    }

    fn directory(&mut self, path: &[u8]) -> Result<Option<Entry>, FetchError> {
        self.peer()?.directory(path)
    }
}

impl From<Refusal> for table::Refusal {
    fn from(refusal: Refusal) -> Self {
        let conflicts = refusal.conflicts.iter().map(|path| display(path)).collect();
        let unavailable = refusal.unavailable.into_iter();
        let unavailable = unavailable.map(|(path, why)| (display(&path), why)).collect();
        Self { why: refusal.why, conflicts, unavailable }
    }
}

#[cfg(test)]
mod tests;
