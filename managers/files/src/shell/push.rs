//! Distributes files: `push`, `accept`, `revert`, and automatic pushes.

mod waiting;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use confdb::cluster::files;
use os::channel::Token;
use tokio::time::Instant;
use tracing::info;

use self::waiting::{Outcome, agree, finish};
use super::affected::Affected;
use super::context::Context;
use super::error::RequestError;
use super::register::Register;
use super::worker::Job;
use crate::control::{Push, Pushed, Reply};
use crate::entry::{display, parse};
use crate::history::VersionLog;
use crate::member::{Plan, Request};
use crate::notes::Note;
use crate::table::{Refusal, Table};
use crate::transfer::Details;
use crate::transfer::client::PeerError;
use crate::transfer::export::Export;
use crate::version::Version;

/// Time for this node to become ready for a change, or to learn its result.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Time for a fencing or a starting node to end a wait of the register, or of a group.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval of the check whether the user still waits.
const TICK: Duration = Duration::from_millis(200);

/// Maximum number of attempts, each after another change or without further files.
const MAX_ATTEMPTS: usize = 20;

/// Maximum length of a message in bytes.
const MAX_MESSAGE: usize = 4096;

/// Groups with more files use the digest that needs no pass over all of them.
const MIN_FOR_SUM: usize = 5000;

const UNKNOWN: &str = "does not know the result of this push";

/// The dry run of a push for one group.
struct Planned {
    group: files::Group,
    request: Request,
    plan: Plan,
}

/// Distributes files, one group after the other. In each group, all nodes get them or none.
pub(super) async fn push(context: &mut Context, push: &Push) -> Result<Pushed, Reply> {
    context.report("another push on this node".to_owned());
    let _lock = Arc::clone(&context.push_lock).lock_owned().await;
    if context.has_lost_quorum().await {
        return Err(RequestError::NoQuorum.into());
    }
    let planned = plan(context, push).await?;
    let mut pushed = Pushed::default();
    if let Some(why) = planned.iter().find_map(|it| it.plan.large_removal.as_ref()) {
        let why = format!("{why}. If that is intended, add --allow-removals");
        if !push.dry_run {
            return Err(Reply::Refused(why));
        }
        pushed.large_removal = Some(why);
    }
    for planned in planned {
        let (name, problems) = (planned.group.name.clone(), pushed.problems.len());
        match carry_out(context, push, planned, &mut pushed).await {
            Ok(()) => {}
            Err(refusal) if pushed.versions.is_empty() && pushed.problems.len() == problems => {
                return Err(refusal);
            }
            Err(refusal) => {
                pushed.stopped = Some((name, Box::new(refusal)));
                break;
            }
        }
    }
    pushed.later.sort();
    pushed.later.dedup();
    Ok(pushed)
}

/// Does the part of a push that concerns one group, and adds the result to `pushed`.
async fn carry_out(
    context: &mut Context,
    push: &Push,
    planned: Planned,
    pushed: &mut Pushed,
) -> Result<(), Reply> {
    let (group, request, mut plan) = (&planned.group, &planned.request, planned.plan);
    let name = &group.name[..];
    // Another node can make a version while this push waits for an earlier group.
    if !plan.proposal.entries.is_empty() && context.export(name).number > plan.base.number {
        plan = propose(context, name, request).await.map_err(|why| why.in_group(name))?;
    }
    add_left_out(&plan, pushed);
    let affected = Affected::find(context, name, request, &plan).await;
    let (export, max) = (context.export(name), push.max_listed.unwrap_or(usize::MAX));
    let listing = Listing { group: name, export, request, affected, max };
    if push.dry_run {
        listing.add(context, &plan, pushed);
        return Ok(());
    } else if listing.affected.is_idle(&listing.export.installed.1, &plan) {
        finish_idle(context, group, pushed).await;
        return Ok(());
    }
    drop(plan);
    let request = Request { dry_run: false, is_scanned: true, ..request.clone() };
    let plan = push_group(context, group, request, pushed).await?;
    // Another node may have been faster with the same edits.
    if plan.proposal.entries.is_empty() {
        finish_idle(context, group, pushed).await;
    }
    // A file may have been readable for the first plan only.
    add_left_out(&plan, pushed);
    let before = pushed.replaced.len();
    listing.add(context, &plan, pushed);
    for (node, file) in &pushed.replaced[before..] {
        info!(group = name, file, "group {name}: replaced the edit of {file} on {node}");
    }
    Ok(())
}

/// Adds the files that a plan does not distribute.
fn add_left_out(plan: &Plan, pushed: &mut Pushed) {
    pushed.unreadable.extend(plan.unreadable.clone());
    pushed.left_out.extend(plan.left_out.clone());
}

/// Waits for the present version: a node may still lack it, or its command may have failed.
async fn finish_idle(context: &mut Context, group: &files::Group, pushed: &mut Pushed) {
    let Export { number, installed: (digest, _), .. } = context.export(&group.name);
    if number > 0 {
        finish(context, group, &Version { number, digest }, pushed).await;
    }
}

/// Finds the files in each group, before anything changes.
async fn plan(context: &mut Context, push: &Push) -> Result<Vec<Planned>, RequestError> {
    let source = context.node(push.from.as_deref())?;
    check_source(context, source)?;
    if push.message.len() + push.user.len() > MAX_MESSAGE {
        return Err(RequestError::LongMessage(MAX_MESSAGE));
    }
    let groups = match push.revert {
        Some(_) => {
            vec![super::history::one_group(context, push.group.as_deref(), &push.files)?]
        }
        None => super::history::groups(context, push.group.as_deref())?,
    };
    let (mut planned, mut unmatched) = (Vec::new(), None::<BTreeMap<String, String>>);
    for group in groups {
        ready(context, &group.name).await?;
        let files = context.paths(&group.name, &push.files);
        context.report("the search for changed files".to_owned());
        let needs_edits = push.force || source != context.me || push.revert.is_some();
        if needs_edits && context.export(&group.name).scope.overlaps(&files) {
            let mut scans = refresh(context, &group.name, &files).await;
            // Any other node that fails refuses the change, or keeps its edit in its own backups.
            if let Some(Err(why)) = scans.remove(&source) {
                return Err(RequestError::UnknownEdits { node: context.name(source), source: why });
            }
        }
        let record = VersionLog {
            user: push.user.clone(),
            message: push.message.clone(),
            ..VersionLog::default()
        };
        let request = Request {
            details: Details { record, may_renumber: push.allow_renumbering, ..Details::default() },
            files,
            source,
            version: push.revert,
            force: push.force,
            allow_removals: push.allow_removals,
            dry_run: true,
            ..Request::default()
        };
        let plan = propose(context, &group.name, &request).await?;
        let missing = unmatched.get_or_insert_with(|| plan.unmatched.clone());
        missing.retain(|file, why| {
            plan.unmatched.get(file).inspect(|it| *why = why.clone().max((*it).clone())).is_some()
        });
        planned.push(Planned { group, request, plan });
    }
    match unmatched.unwrap_or_default().pop_first() {
        Some((file, why)) if why.is_empty() => Err(RequestError::ForeignFile(file)),
        Some((file, why)) => Err(RequestError::UnusableFile { file, why }),
        None => Ok(planned),
    }
}

fn check_source(context: &Context, source: u32) -> Result<(), RequestError> {
    if context.shared().report(source).is_none() && source != context.me {
        return Err(RequestError::NotRunning(context.name(source)));
    }
    Ok(())
}

async fn propose(context: &Context, group: &str, request: &Request) -> Result<Plan, RequestError> {
    check_source(context, request.source)?;
    context.worker.call(|to| Job::Propose(group.to_owned(), Box::new(request.clone()), to)).await
}

/// Lets the other nodes search for edits, which the change may replace or distribute.
async fn refresh(
    context: &Context,
    group: &str,
    files: &[Vec<u8>],
) -> BTreeMap<u32, Result<(), PeerError>> {
    let scope = context.export(group).scope;
    let paths: Vec<Vec<u8>> = files.iter().map(|file| scope.common(file)).collect();
    let others = context.shared().members(group).filter(|it| *it != context.me).collect();
    super::status::search(context, group, others, paths, |_| Ok(())).await
}

/// Describes the files of a push in one group.
struct Listing<'a> {
    group: &'a str,
    /// The state before the push.
    export: Export,
    request: &'a Request,
    affected: Affected,
    /// Maximum length of each list.
    max: usize,
}

impl Listing<'_> {
    fn add(&self, context: &Context, plan: &Plan, pushed: &mut Pushed) {
        let is_needed = self.affected.is_needed(&self.export.installed.1);
        for entry in plan.proposal.entries.iter().filter(|it| is_needed(it)) {
            if !self.export.scope.includes(&self.export.scope.local(&entry.path)) {
                pushed.excluded_count += 1;
                continue;
            }
            let Pushed { removed_count, changed_count, .. } = pushed;
            let count = if entry.is_missing() { removed_count } else { changed_count };
            *count += 1;
            if *count <= self.max {
                let file = (self.group.to_owned(), display(&self.export.scope.local(&entry.path)));
                pushed.removed.extend(entry.is_missing().then(|| file.clone()));
                pushed.files.push(file);
            }
        }
        for (node, edit) in self.affected.replaced(&self.export, self.request, context.me, plan) {
            pushed.replaced_count += 1;
            if pushed.replaced_count <= self.max {
                let file = display(&self.export.scope.local(&edit.path));
                pushed.replaced.push((context.name(*node), file));
            }
        }
    }
}

/// What a push has to wait for, if anything.
fn hindrance(context: &Context, table: &Table, register: &Register, group: &str) -> Option<String> {
    let note = |node| table.note(node, group);
    // The revocation of an abandoned change would make this one fail.
    let is_discarding = |node: &u32| {
        let prepared = table.local(*node, group).and_then(|it| it.prepared.as_ref());
        prepared.is_some_and(|it| Some(&it.version) != register.agreed(group))
            && note(*node).is_some_and(|it| it.obstacle().is_none())
    };
    if let Some(node) = table.silent().next() {
        Some(format!("cluster-files on {}, which has not reported", context.name(node)))
    } else if let Some(change) = table.change(group) {
        Some(format!("a push of {} in the group {group}", context.name(change.proposer)))
    } else if !register.is_current() {
        Some("the register".to_owned())
    } else if !register.is_installed(table, context.me, group)
        || note(context.me).is_some_and(|it| it.waiting.is_some())
    {
        Some(format!("the newest version of the group {group}"))
    } else {
        let node = table.members(group).find(is_discarding)?;
        Some(format!("{} to discard an earlier push", context.name(node)))
    }
}

/// Waits until this node has the agreed version, and no other change is being made. Returns the
/// register at that time.
async fn ready(context: &mut Context, group: &str) -> Result<Arc<Register>, RequestError> {
    let (reader, began) = (context.clone(), Instant::now());
    loop {
        let is_ready = |table: &Table| {
            Some(reader.register()).filter(|it| hindrance(&reader, table, it, group).is_none())
        };
        if let Some(register) = context.wait(TICK, is_ready).await {
            return Ok(register);
        } else if context.has_lost_quorum().await {
            return Err(RequestError::NoQuorum);
        } else if !context.is_in_group(group) {
            return Err(RequestError::NotInGroup(group.to_owned()));
        }
        let shared = context.shared();
        let Some(why) = hindrance(context, &shared, &context.register(), group) else { continue };
        // The first scan reads all files.
        let note = shared.note(context.me, group);
        let is_final = note.filter(|it| it.failure.is_some() || began.elapsed() > WAIT_TIMEOUT);
        if let Some(obstacle) = is_final.and_then(Note::obstacle) {
            return Err(RequestError::OwnProblem(obstacle.clone()).in_group(group));
        } else if context.is_cancelled() || (began.elapsed() > READY_TIMEOUT && note.is_some()) {
            return Err(RequestError::NotReady(why));
        }
        context.report(why);
    }
}

/// Distributes files of a group, and returns them. A file that a program writes all the time is
/// left out, and so is a conflict of an automatic push. After an error, `pushed` has a new problem
/// if the register may have the version.
pub(super) async fn push_group(
    context: &mut Context,
    group: &files::Group,
    mut request: Request,
    pushed: &mut Pushed,
) -> Result<Plan, Reply> {
    let name = &group.name[..];
    let refused = |why: RequestError| Reply::from(why.in_group(name));
    let mut last = None;
    for _ in 0..MAX_ATTEMPTS {
        let register = ready(context, name).await?;
        let (shared, export) = (context.shared(), context.export(name));
        let is_present = |node: &u32| shared.report(*node).is_some();
        let size = export.installed.1.len() + export.edits.len();
        request.may_sum = size > MIN_FOR_SUM && context.nodes(group).iter().all(is_present);
        drop(export);
        let record = &mut request.details.record;
        record.id = Token::random().map_err(|why| refused(why.into()))?.to_string();
        (record.node, record.time) = (context.name(context.me), jiff::Timestamp::now().as_second());
        let plan = propose(context, name, &request).await.map_err(refused)?;
        if let Some(why) = plan.large_removal {
            return Err(refused(RequestError::LargeRemoval(why)));
        } else if plan.proposal.entries.is_empty() {
            return last.map_or(Ok(plan), Err);
        }
        let outcome = agree(context, name, &request, &plan, &register).await;
        context.worker.give(Job::EndProposal(name.to_owned()));
        let (node, mut refusal) = match outcome.map_err(refused)? {
            Outcome::Agreed => {
                finish(context, group, &plan.result, pushed).await;
                pushed.versions.insert(name.to_owned(), plan.result.number);
                return Ok(plan);
            }
            Outcome::Overtaken => continue,
            Outcome::Unknown => {
                pushed.problems.push((context.name(context.me), UNKNOWN.to_owned()));
                return Err(refused(RequestError::UnknownResult));
            }
            Outcome::Refused(node, refusal) => (context.name(node), refusal),
        };
        if !leave_out(context, name, &mut request, &mut refusal, pushed) {
            return Err(Reply::Conflict { node, refusal });
        }
        last = Some(Reply::Refused(refusal.why));
    }
    Err(last.unwrap_or_else(|| refused(RequestError::Overtaken)))
}

/// Leaves the files of a refusal out of `request`, if the push can do without them. Returns whether
/// there are any. The conflicts of `refusal` get their local paths.
fn leave_out(
    context: &Context,
    name: &str,
    request: &mut Request,
    refusal: &mut Refusal,
    pushed: &mut Pushed,
) -> bool {
    let conflicts = refusal.conflicts.iter().filter(|_| request.details.is_automatic);
    let unavailable = refusal.unavailable.keys().filter(|_| request.version.is_none());
    let before = request.without.len();
    request.without.extend(conflicts.chain(unavailable).map(|path| parse(path)));
    pushed
        .unreadable
        .extend(refusal.unavailable.iter().map(|(it, why)| (context.local(name, it), why.clone())));
    refusal.conflicts.iter_mut().for_each(|path| *path = context.local(name, path));
    request.without.len() > before
}
