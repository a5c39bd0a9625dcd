//! Distributes files for a user: `push` and `accept`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::Sender;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use common::replica::{Standing, State};
use confdb::cluster::files;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};
use tools::channel::Token;

use super::worker::{Job, Proposal, Proposed};
use crate::control::{Answer, Push, Pushed};
use crate::entry::{display, parse};
use crate::table::{Change, Command, Outcome, Replaces, Report, Table, Version};
use crate::transfer::server::Offers;

/// Time for all nodes to copy the files.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(3600);

/// Time for all nodes to install the files after that.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Time for a new machine to copy all files.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(600);

/// Maximum number of files that are left out because they are not available.
const MAX_LEFT_OUT: usize = 1000;

/// Files whose content is not available, as the nodes name them in common, with the reason.
type Unavailable = BTreeMap<String, String>;

/// Result of a push in one group.
pub(super) struct Distributed {
    /// Names of nodes that get the files later.
    later: Vec<String>,
    left_out: Unavailable,
}

/// Begins or ends the proposal of a change.
pub(super) struct ProposalUpdate {
    pub(super) group: String,
    /// `None` if the change has ended.
    pub(super) command: Option<Command>,
}

/// Access of a user's request to the state of the daemon.
pub(super) struct Context {
    pub(super) me: u32,
    pub(super) names: Arc<BTreeMap<u32, String>>,
    /// Groups of this node.
    pub(super) groups: Vec<files::Group>,
    /// Names of the groups that the configuration gives this node, with that of its own files.
    /// Right after the start, `groups` does not have them yet.
    pub(super) configured: Vec<String>,
    pub(super) offers: Offers,
    pub(super) jobs: Sender<Job>,
    pub(super) states: watch::Receiver<State<Table>>,
    pub(super) proposals: mpsc::UnboundedSender<ProposalUpdate>,
    pub(super) push_lock: Arc<Mutex<()>>,
}

impl Context {
    pub(super) fn name(&self, node: u32) -> String {
        self.names.get(&node).cloned().unwrap_or_else(|| format!("node {node}"))
    }

    /// A node by its name; this one without a name.
    pub(super) fn node(&self, name: Option<&str>) -> Result<u32, String> {
        let Some(name) = name else { return Ok(self.me) };
        let node = self.names.iter().find(|(_, known)| *known == name).map(|(node, _)| *node);
        node.ok_or_else(|| format!("{name} is no node of the cluster"))
    }

    /// A path that all nodes have in common, as it is on this node.
    pub(super) fn local(&self, group: &str, path: &str) -> String {
        let offers = self.offers.lock().unwrap_or_else(PoisonError::into_inner);
        let rules = offers.get(group).map(|offer| Arc::clone(&offer.rules)).unwrap_or_default();
        display(&rules.prefixes().to_local(&parse(path)))
    }

    /// Removes the list of files of a change that has ended. It can be long.
    fn forget(&self, group: &str, id: &str) {
        let mut offers = self.offers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(offer) = offers.get_mut(group) {
            offer.change.take_if(|(change, _)| change == id);
        }
    }

    pub(super) fn table(&self) -> Arc<Table> {
        Arc::clone(&self.states.borrow().shared)
    }

    /// Waits until the replicated state has a value. Returns `None` after `limit`.
    pub(super) async fn wait<T>(
        &mut self,
        limit: Duration,
        found: impl Fn(&Table) -> Option<T>,
    ) -> Option<T> {
        let end = Instant::now() + limit;
        loop {
            let value = {
                let state = self.states.borrow_and_update();
                if state.standing == Standing::Acting { found(&state.shared) } else { None }
            };
            if value.is_some() {
                return value;
            }
            timeout_at(end, self.states.changed()).await.ok()?.ok()?;
        }
    }

    /// Waits until this node has the agreed versions of all its groups. After a start, they are
    /// decided only when all nodes have reported, and a new machine needs time to copy the files.
    pub(super) async fn catch_up(&mut self) -> Result<(), String> {
        let (names, me) = (self.configured.clone(), self.me);
        let is_current = |table: &Table| {
            let installed = &table.report(me)?.installed;
            let has_it = |name: &String| {
                let agreed = table.group(name).map(|group| &group.agreed);
                let own = installed.get(name);
                own.is_some_and(|own| agreed.is_none_or(|agreed| own.has_same_files(agreed)))
            };
            (table.silent().next().is_none() && names.iter().all(has_it)).then_some(())
        };
        let found = self.wait(CATCH_UP_TIMEOUT, is_current).await;
        found.ok_or_else(|| {
            "this node does not have the newest files of the cluster yet: see cluster files status"
                .to_owned()
        })
    }

    /// Finds the files to distribute in a group, except those in `without`.
    async fn propose(
        &self,
        group: &str,
        id: &str,
        push: &Push,
        without: &Unavailable,
    ) -> Result<Proposed, String> {
        let source = self.node(push.from.as_deref())?;
        let report: Option<Report> = self.table().report(source).cloned();
        let name = self.name(source);
        let report = report.ok_or_else(|| format!("cluster-files does not run on {name}"))?;
        let proposal = Proposal {
            group: group.to_owned(),
            id: id.to_owned(),
            push: push.clone(),
            without: without.keys().cloned().collect(),
            me: self.me,
            source: (source, report),
        };
        let (to, answer) = oneshot::channel();
        let ended = "cluster-files is ending";
        self.jobs.send(Job::Propose(Box::new(proposal), to)).map_err(|_| ended)?;
        answer.await.map_err(|_| ended)?
    }
}

/// Distributes files, one group after the other. In each group, all nodes get them or none.
pub(super) async fn push(context: &mut Context, push: Push) -> Result<Answer, Answer> {
    let push_lock = Arc::clone(&context.push_lock);
    let busy = |_| Answer::Refused("another push is running: try again after it".to_owned());
    let _lock = push_lock.try_lock().map_err(busy)?;
    if context.states.borrow().standing != Standing::Acting {
        return Err(Answer::Refused("this node is not in a quorate cluster".to_owned()));
    }
    let mut pushed = Pushed::default();
    let mut unmatched: Option<BTreeMap<String, String>> = None;
    let search = Push { dry_run: true, ..push.clone() };
    let mut groups = Vec::new();
    for group in context.groups.clone() {
        let found = context.propose(&group.name, "", &search, &Unavailable::new()).await;
        let found = found.map_err(Answer::Refused)?;
        let missing = unmatched.get_or_insert_with(|| found.unmatched.clone());
        missing.retain(|file, _| found.unmatched.contains_key(file));
        if push.from.is_none() {
            pushed.unreadable.extend(found.unreadable);
        }
        if !found.files.is_empty() {
            pushed.files.extend(found.files.into_iter().map(|file| (group.name.clone(), file)));
            groups.push(group);
        }
    }
    let Some(unmatched) = unmatched else {
        let why = "this node belongs to no group of files: see docs/files.md".to_owned();
        return Err(Answer::Refused(why));
    };
    if let Some((file, why)) = unmatched.first_key_value() {
        return Err(Answer::Refused(format!("{file} {why}")));
    }
    if !push.dry_run {
        for group in groups {
            let Distributed { later, left_out } = push_group(context, &group, &push).await?;
            pushed.later.extend(later);
            for (file, why) in left_out {
                let file = context.local(&group.name, &file);
                pushed.files.retain(|(name, pushed)| (name, pushed) != (&group.name, &file));
                pushed.unreadable.insert(file, why);
            }
        }
        pushed.later.sort();
        pushed.later.dedup();
    }
    Ok(Answer::Pushed(pushed))
}

/// Distributes files of a group. A file that a program writes all the time is left out, because the
/// nodes would have different versions of it.
pub(super) async fn push_group(
    context: &mut Context,
    group: &files::Group,
    push: &Push,
) -> Result<Distributed, Answer> {
    let mut left_out = Unavailable::new();
    loop {
        match change(context, group, push, &left_out).await {
            Ok(Some(later)) => return Ok(Distributed { later, left_out }),
            // Somebody has undone the change in the meantime.
            Ok(None) if left_out.is_empty() => {
                return Ok(Distributed { later: Vec::new(), left_out });
            }
            // Only unavailable files were to be distributed.
            Ok(None) => {
                let (file, why) = left_out.pop_first().unwrap_or_default();
                let file = context.local(&group.name, &file);
                return Err(Answer::Refused(format!("{file}: {why}")));
            }
            Err(Answer::Conflict { refusal, .. })
                if left_out.len() < MAX_LEFT_OUT
                    && refusal.unavailable.keys().any(|file| !left_out.contains_key(file)) =>
            {
                left_out.extend(refusal.unavailable);
            }
            Err(answer) => return Err(answer),
        }
    }
}

/// Makes one change of a group. Returns the names of nodes that get it later, or `None` if there is
/// nothing to distribute.
async fn change(
    context: &mut Context,
    group: &files::Group,
    push: &Push,
    without: &Unavailable,
) -> Result<Option<Vec<String>>, Answer> {
    let (configured, group) = (group, &group.name[..]);
    let refused = |why: String| Answer::Refused(format!("group {group}: {why}"));
    let id = Token::random().map_err(|why| refused(why.to_string()))?.to_string();
    let proposed = context.propose(group, &id, push, without).await.map_err(refused)?;
    let Proposed { base, result, files, .. } = proposed;
    if files.is_empty() {
        return Ok(None);
    }
    let source = context.node(push.from.as_deref()).map_err(refused)?;
    let replaces = match (push.force, &push.from) {
        (true, _) => Replaces::All,
        (false, Some(_)) => Replaces::Proposer,
        (false, None) => Replaces::None,
    };
    let (proposer, waiting) = (context.me, BTreeSet::new());
    let change =
        Change { id: id.clone(), proposer, source, result: result.clone(), replaces, waiting };
    let command = Command::Propose { group: group.to_owned(), base: base.clone(), change };
    // Without a receiver, the daemon is ending, and the wait ends too.
    let proposals = context.proposals.clone();
    let propose = |command| {
        let group = group.to_owned();
        let _ = proposals.send(ProposalUpdate { group, command });
    };
    propose(Some(command));
    let outcome = context.wait(CHANGE_TIMEOUT, |table| outcome(table, group, &id, &base)).await;
    propose(None);
    context.forget(group, &id);
    match outcome {
        None => return Err(refused("the nodes did not copy the files in time".to_owned())),
        Some(Err(why)) => return Err(refused(why.to_owned())),
        Some(Ok(Outcome { refused: Some((node, mut refusal)), .. })) => {
            refusal.conflicts.iter_mut().for_each(|path| *path = context.local(group, path));
            return Err(Answer::Conflict { node: context.name(node), refusal });
        }
        Some(Ok(_)) => {}
    }
    let has_it = |table: &Table, node: u32| {
        let installed = table.report(node).and_then(|report| report.installed.get(group));
        installed.is_some_and(|installed| installed.number >= result.number)
    };
    let is_installed =
        |table: &Table| table.members(group).all(|node| has_it(table, node)).then_some(());
    let _ = context.wait(INSTALL_TIMEOUT, is_installed).await;
    let table = context.table();
    let nodes = context.names.iter().filter(|(_, name)| configured.has_node(name));
    let later = nodes.filter(|(node, _)| !has_it(&table, **node)).map(|(_, name)| name.clone());
    Ok(Some(later.collect()))
}

/// The outcome of a change, when there is one. Fails if another change was faster.
fn outcome(
    table: &Table,
    group: &str,
    id: &str,
    base: &Version,
) -> Option<Result<Outcome, &'static str>> {
    let group = table.group(group)?;
    if let Some(last) = group.last.as_ref().filter(|last| last.id == id) {
        return Some(Ok(last.clone()));
    }
    let is_under_way = group.change.as_ref().is_some_and(|change| change.id == id);
    let is_late = !is_under_way && !group.agreed.has_same_files(base);
    is_late.then_some(Err("another change was faster: try again"))
}
