//! Waits during a push: until the other nodes have prepared the change, the register has it, and
//! the nodes have installed it.

use std::time::Duration;

use client::register::Failure;
use confdb::cluster::files;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep};
use tracing::info;

use super::{READY_TIMEOUT, TICK, WAIT_TIMEOUT};
use crate::attempt::{self, Step};
use crate::control::Pushed;
use crate::member::{Plan, Request};
use crate::notes::Progress;
use crate::shell::context::Context;
use crate::shell::error::RequestError;
use crate::shell::register::{Register, Swap};
use crate::table::{Command, Refusal, Table};
use crate::transfer::client::{Peer, PeerError};
use crate::version::Version;

/// Time for all nodes to copy the files, and to install them and run their actions.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(3600);

/// Interval of the check whether slow nodes still answer.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

pub(super) enum Outcome {
    Agreed,
    Refused(u32, Refusal),
    /// Another change was faster.
    Overtaken,
    /// The swap was sent, and the register has not shown its result in time.
    Unknown,
}

/// Proposes a change, and commits it. `register` is from before the plan was made. After an error,
/// the register does not have the change, and will never get it.
pub(super) async fn agree(
    context: &mut Context,
    group: &str,
    request: &Request,
    plan: &Plan,
    register: &Register,
) -> Result<Outcome, RequestError> {
    if context.is_cancelled() {
        return Err(RequestError::Cancelled);
    } else if register.agreed(group) != Some(&plan.base) {
        return Ok(Outcome::Overtaken);
    }
    let (id, swap) = (&plan.proposal.details.record.id, register.set(group, &plan.result));
    // Without a receiver, the daemon is ending, and the wait ends too.
    let _ =
        context.proposals.send((group.to_owned(), Some(plan.command(group, context.me, request))));
    let outcome = match prepare(context, group, id, &swap).await {
        Ok(None) => commit(context, group, plan, &swap).await,
        Ok(Some(outcome)) => Ok(outcome),
        Err(why) => Err(why),
    };
    if let Err(why) = &outcome {
        info!(group, "group {group}: aborting the push: {why}");
    }
    // A refusal lets the nodes discard the change without a revocation.
    let refusal = Some(Refusal::default());
    let refusal = refusal.filter(|_| !matches!(outcome, Ok(Outcome::Agreed | Outcome::Unknown)));
    let refusal =
        refusal.map(|refusal| Command::Refuse { group: group.to_owned(), id: id.clone(), refusal });
    let _ = context.proposals.send((group.to_owned(), refusal));
    outcome
}

/// Waits until all present nodes have prepared the change `id`, or returns how it has failed.
async fn prepare(
    context: &mut Context,
    group: &str,
    id: &str,
    swap: &Swap,
) -> Result<Option<Outcome>, RequestError> {
    let (began, registers) = (Instant::now(), context.registers.clone());
    let step = |table: &Table| {
        let register = registers.borrow();
        let is_replaced = register.is_current() && register.stamp(group) != swap.expected;
        Some(match attempt::step(table, group, id, is_replaced)? {
            Step::Swap => None,
            Step::Refused(it) => Some(Outcome::Refused(it.node, it.refusal.clone())),
            Step::Overtaken => Some(Outcome::Overtaken),
        })
    };
    let (mut probes, mut next_probe) = (Probes::new(), began + PROBE_INTERVAL);
    loop {
        if let Some(found) = context.wait(TICK, step).await {
            return Ok(found);
        }
        let shared = context.shared();
        let change = shared.change(group);
        let waiting: Vec<u32> =
            change.iter().flat_map(|it| it.waiting.clone()).chain(shared.silent()).collect();
        if !waiting.is_empty() {
            context.report(format!("{} to copy the files", context.list(&waiting)));
        }
        probe(context, group, &waiting, &mut probes, &mut next_probe);
        return Err(match probes.try_join_next() {
            Some(Ok((node, Err(why)))) if waiting.contains(&node) => {
                RequestError::NodeLost { node: context.name(node), source: why }
            }
            _ if context.is_cancelled() => RequestError::Cancelled,
            _ if began.elapsed() > WAIT_TIMEOUT && context.has_lost_quorum().await => {
                RequestError::NoQuorum
            }
            _ if began.elapsed() > CHANGE_TIMEOUT => {
                RequestError::CopyTimeout(context.list(&waiting))
            }
            // The proposal is ignored if its source has left.
            _ if change.is_none() && began.elapsed() > WAIT_TIMEOUT => {
                return Ok(Some(Outcome::Overtaken));
            }
            _ => continue,
        });
    }
}

/// Sends the swap until its result is known. A repetition is harmless, because it expects the same
/// stamp.
async fn commit(
    context: &Context,
    group: &str,
    plan: &Plan,
    swap: &Swap,
) -> Result<Outcome, RequestError> {
    let (began, mut is_in_doubt) = (Instant::now(), false);
    loop {
        match context.swap(swap.clone()).await {
            Ok(_) => return Ok(Outcome::Agreed),
            Err(Failure::Conflict(_)) if !is_in_doubt => return Ok(Outcome::Overtaken),
            Err(Failure::Conflict(_)) => {
                let (register, export) = (context.register(), context.export(group));
                let installed = Version { number: export.number, digest: export.installed.0 };
                let found = register.agreed(group).and_then(|agreed| {
                    let Plan { result, stamp, .. } = plan;
                    attempt::has_committed(result, *stamp, agreed, &installed, &export.lineage)
                });
                if let Some(has_committed) = found {
                    return Ok(if has_committed { Outcome::Agreed } else { Outcome::Overtaken });
                }
            }
            Err(Failure::Unknown) => is_in_doubt = true,
            Err(Failure::TooLarge) if !is_in_doubt => return Err(Failure::TooLarge.into()),
            Err(Failure::Waiting | Failure::Changed | Failure::TooLarge) => {}
        }
        let limit = if is_in_doubt { READY_TIMEOUT } else { WAIT_TIMEOUT };
        if began.elapsed() > limit || context.is_cancelled() {
            let why = context.register().obstacle(|nodes| context.list(nodes));
            let why = why.map_or(Failure::Waiting.into(), RequestError::OwnProblem);
            return if is_in_doubt { Ok(Outcome::Unknown) } else { Err(why) };
        }
        context.report("the register".to_owned());
        sleep(TICK).await;
    }
}

type Probes = JoinSet<(u32, Result<(), PeerError>)>;

/// Checks from time to time whether the daemons of slow nodes still accept connections.
fn probe(context: &Context, group: &str, nodes: &[u32], probes: &mut Probes, next: &mut Instant) {
    if !probes.is_empty() || Instant::now() < *next {
        return;
    }
    *next = Instant::now() + PROBE_INTERVAL;
    for node in nodes.iter().copied().filter(|node| *node != context.me) {
        let Some(report) = context.shared().report(node).cloned() else { continue };
        let group = group.to_owned();
        probes.spawn(async move {
            // A busy link can delay one attempt.
            let connect =
                move || Peer::connect(&report, &group).or_else(|_| Peer::connect(&report, &group));
            (node, spawn_blocking(connect).await.map_or(Ok(()), |it| it.map(drop)))
        });
    }
}

/// Waits until all present nodes have installed a version and run their actions, or have failed.
pub(super) async fn finish(
    context: &mut Context,
    group: &files::Group,
    version: &Version,
    pushed: &mut Pushed,
) {
    let (number, me) = (version.number, context.me);
    let (name, began, mut working) = (&group.name[..], Instant::now(), context.nodes(group));
    let (mut probes, mut next_probe) = (Probes::new(), began + PROBE_INTERVAL);
    while !working.is_empty() && !context.is_cancelled() {
        let has_ended = |table: &Table, node: u32| {
            !table.present().any(|it| it == node)
                || table.progress(node, name, version, me) != Progress::Working
        };
        context
            .wait(TICK, |it| working.iter().any(|node| has_ended(it, *node)).then_some(()))
            .await;
        let is_cut_off = context.has_lost_quorum().await;
        let (shared, probed) = (context.shared(), probes.try_join_next().and_then(Result::ok));
        let is_slow = began.elapsed() > PROBE_INTERVAL;
        let is_given_up = context
            .register()
            .agreed(name)
            .is_some_and(|agreed| agreed.number <= number && agreed != version);
        working.retain(|node| {
            let has_left = shared
                .report(*node)
                .is_some_and(|it| !it.groups.contains_key(name) && !it.starting.contains(name));
            let problems = match (shared.progress(*node, name, version, me), &probed) {
                (Progress::Done, _) => Vec::new(),
                (Progress::Failed(problems), _) => problems,
                _ if is_cut_off && is_slow => {
                    vec!["is unknown: this node has lost the quorum".to_owned()]
                }
                _ if !shared.present().any(|it| it == *node) || (has_left && is_slow) => {
                    pushed.later.push(context.name(*node));
                    Vec::new()
                }
                _ if is_given_up => {
                    vec!["lacks the version, which a consent has given up".to_owned()]
                }
                (_, Some((probed, Err(why)))) if probed == node => vec![why.to_string()],
                _ if began.elapsed() > CHANGE_TIMEOUT => {
                    vec!["has not installed the version in time: see its log".to_owned()]
                }
                _ => return true,
            };
            pushed.problems.extend(problems.into_iter().map(|why| (context.name(*node), why)));
            false
        });
        if !working.is_empty() {
            context.report(format!("{} to install the files", context.list(&working)));
        }
        probe(context, name, &working, &mut probes, &mut next_probe);
    }
}
