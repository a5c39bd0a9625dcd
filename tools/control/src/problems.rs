//! The problems that only the state of the managers shows, beside those that [`health`] finds.

use client::Node;
use client::faults::FaultKind;
use fence::domain::FenceReason;
use health::picture::{Picture, is_there, several};
use health::{Code, MissingProgram, Problem, Program, hang_remedy};
use text::operand;

use crate::{FenceRecord, FenceView, Goal, ServiceView, Sources, Unknown, failures};

/// Longest time from a fencing by hand until the ring notices the loss, seconds.
const FENCING_TO_LOSS: i64 = 60;

const FIND_CAUSE: &str = "find the cause with: cluster check";

/// `missing` are the members without a manager, and `now` is the Unix time.
pub(crate) fn of_managers(
    sources: &Sources<'_>,
    picture: &Picture,
    missing: &[MissingProgram],
    now: i64,
) -> Vec<Problem> {
    let mut problems = unknowns(sources, picture, missing);
    if let Ok(view) = sources.services {
        problems.extend(locks(view, picture));
        problems.extend(view.services.unresponsive().iter().map(|id| {
            hang(
                Code::RgmanagerHangs,
                "the services",
                Program::Rgmanager,
                &view.services.policies().name(*id),
            )
        }));
        problems.extend(vetoes(view));
        problems.extend(failures::problems(view, now));
    }
    if let Ok(view) = sources.fencing {
        let ids = view.domain.unresponsive().iter();
        let nodes = ids.filter_map(|id| view.domain.nodes().get(id));
        problems
            .extend(nodes.map(|it| hang(Code::FencedHangs, "fencing", Program::Fenced, &it.name)));
    }
    problems.extend(sources.files.iter().cloned());
    problems.extend(crate::files::of_others(sources.files, picture, sources.faults));
    problems
}

/// Gives a lost quorum the remedy of the nodes that are too old, which cannot just be started.
pub(crate) fn explain_old_releases(problems: &mut [Problem]) {
    let Some(old) = problems.iter().find(|it| it.code == Code::OldRelease).cloned() else { return };
    for lost in problems.iter_mut().filter(|it| it.code == Code::NotQuorate) {
        lost.why = format!("{}; {}", lost.why, old.what);
        lost.remedy.clone_from(&old.remedy);
    }
}

/// Replaces the cause of missing nodes that an operator has fenced: nothing has to be diagnosed.
pub(crate) fn explain_fencings(problems: &mut [Problem], sources: &Sources<'_>) {
    let Ok(view) = sources.fencing else { return };
    for problem in problems {
        let (Code::NodeMissing | Code::NodeFenced, [name]) = (problem.code, &problem.names[..])
        else {
            continue;
        };
        if was_fenced_on_request(view, name, problem.since) {
            problem.code = Code::NodeFenced;
            "an operator has fenced it".clone_into(&mut problem.why);
            problem.remedy =
                format!("if it does not return by itself: cluster start {}", operand(name));
        }
    }
}

/// `since` is the Unix time at which the node was lost.
fn was_fenced_on_request(view: &FenceView, name: &str, since: Option<i64>) -> bool {
    let last = view.domain.history().iter().rev().find(|it| it.name == name);
    let Some(last) = last.map(FenceRecord::with_reason) else { return false };
    let is_off = view.domain.nodes().get(&last.victim).is_some_and(|node| node.is_safe());
    // An older record belongs to an earlier absence.
    let at = i64::try_from(last.at).unwrap_or(i64::MAX).saturating_add(FENCING_TO_LOSS);
    is_off && last.stopped && last.why == FenceReason::Asked && since <= Some(at)
}

/// Managers whose state is required and unknown, unless another problem has the reason.
fn unknowns(sources: &Sources<'_>, picture: &Picture, missing: &[MissingProgram]) -> Vec<Problem> {
    let me = &picture.status.me;
    let own = || sources.faults.iter().filter(|it| it.node == me.id).flat_map(|it| it.all());
    let is_reported = |program: Program| {
        missing.iter().any(|it| it.node == me.name && it.program == program)
            || own().any(|(name, it)| name == program.name() && it.kind() == FaultKind::OldManager)
    };
    let should_act = picture.status.quorum.quorate && picture.is_settled();
    let services = unknown_services(sources, me, should_act);
    let fencing = unknown_fencing(sources, me, should_act);
    let each = [(services, Program::Rgmanager), (fencing, Program::Fenced)];
    each.into_iter().filter_map(|(it, program)| it.filter(|_| !is_reported(program))).collect()
}

fn unknown_services(sources: &Sources<'_>, me: &Node, should_act: bool) -> Option<Problem> {
    let (code, [why, remedy]) = match sources.services {
        _ if !sources.required.rgmanager => return None,
        Err(why) => (Code::ServicesUnknown, no_reply(Program::Rgmanager, why, me)),
        Ok(view) if view.services.policies().nodes.is_empty() => {
            let why = "rgmanager has not loaded the configuration yet".to_owned();
            (Code::ServicesLoading, [why, String::new()])
        }
        Ok(view) if should_act && !view.acting => (Code::ServicesUnknown, idle(Program::Rgmanager)),
        Ok(_) => return None,
    };
    let what = "the state of the services is unknown".to_owned();
    Some(Problem::new(code, Vec::new(), [what, why, remedy]))
}

fn unknown_fencing(sources: &Sources<'_>, me: &Node, should_act: bool) -> Option<Problem> {
    let [why, remedy] = match sources.fencing {
        Err(Unknown::NotRunning) | Ok(_) if !sources.required.fenced => return None,
        Err(why) => no_reply(Program::Fenced, why, me),
        Ok(view) if should_act && !(view.joined && view.acting) => idle(Program::Fenced),
        Ok(_) => return None,
    };
    let what = "the state of fencing is unknown".to_owned();
    Some(Problem::new(Code::FencingUnknown, Vec::new(), [what, why, remedy]))
}

/// Cause and remedy for a local manager without a reply.
fn no_reply(program: Program, why: &Unknown, me: &Node) -> [String; 2] {
    let remedy = match why {
        Unknown::NotRunning => {
            format!("if it does not start by itself: cluster start {}", operand(&me.name))
        }
        Unknown::NoReply | Unknown::Refused(_) | Unknown::Broken(_) => FIND_CAUSE.to_owned(),
    };
    [format!("{} {why}", program.name()), remedy]
}

/// Cause and remedy for a local manager that is outside of its group, although it has a quorum.
fn idle(program: Program) -> [String; 2] {
    let why = format!("{} has not joined the managers of the other nodes", program.name());
    [why, FIND_CAUSE.to_owned()]
}

/// A manager that hangs on another node.
fn hang(code: Code, subject: &str, program: Program, node: &str) -> Problem {
    let what = format!("the state of {subject} on {node} is unknown");
    let why = format!("{} does not answer there", program.name());
    Problem::new(code, vec![node.to_owned()], [what, why, hang_remedy(program.name(), node)])
}

/// Instances of promotable clones that could not take over.
fn vetoes(view: &ServiceView) -> impl Iterator<Item = Problem> {
    view.services.vetoed_instances().into_iter().map(|(name, reason)| {
        let what = format!("{name} runs, but must not be promoted");
        let texts = [what, format!("its agent reports: {reason}"), String::new()];
        Problem::new(Code::PromotionVetoed, vec![name.clone()], texts)
    })
}

/// Members on which no service may start, because of `cluster stop --all` or `clusvcadm -l`.
fn locks(view: &ServiceView, picture: &Picture) -> Option<Problem> {
    let is_locked = |node: &&Node| view.services.nodes().get(&node.id).is_some_and(|it| it.locked);
    let locked = picture.nodes.iter().filter(|node| is_there(node)).filter(is_locked);
    let names: Vec<&str> = locked.map(|node| node.name.as_str()).collect();
    let what = format!("no service may start on {}", several(&names));
    let why = "the lock of an unfinished stop of all nodes, or of an operator, is set".to_owned();
    let texts = [what, why, "cluster start --all".to_owned()];
    let is_stopped = view.services.services().values().any(|it| it.goal == Goal::Rest);
    let code = if is_stopped { Code::StopUnfinished } else { Code::NodesLocked };
    let names: Vec<String> = names.into_iter().map(str::to_owned).collect();
    (!names.is_empty()).then(|| Problem::new(code, names, texts))
}

/// Pacemaker on these `nodes`, if the status would otherwise speak for all resources. Without
/// `rgmanager`, it speaks only of nodes and votes.
pub(crate) fn pacemaker(sources: &Sources<'_>, nodes: &[String]) -> Option<Problem> {
    if nodes.is_empty() || !sources.required.rgmanager && sources.services.is_err() {
        return None;
    }
    let names: Vec<&str> = nodes.iter().map(String::as_str).collect();
    let what = format!("Pacemaker runs on {}", several(&names));
    let mut why = "its resources are not checked here".to_owned();
    if sources.required.fenced {
        why.push_str("; if it has fence devices too, a lost node is fenced twice");
    }
    let texts = [what, why, "to see its state: crm_mon -1".to_owned()];
    Some(Problem::new(Code::PacemakerUnchecked, nodes.to_vec(), texts))
}

#[cfg(test)]
mod tests {
    use client::{Status, proto};

    use super::*;
    use crate::Facts;

    #[test]
    fn a_required_fenced_that_is_absent_or_outside_of_its_domain_is_not_good() {
        let state = proto::NodeState::Member.into();
        let me = proto::Node { id: 1, state, joined: Some(0), ..proto::Node::default() };
        let status = proto::Status {
            me: Some(me.clone()),
            phase: "operational".to_owned(),
            synchronized: true,
            quorum: Some(proto::Quorum { quorate: true, ..proto::Quorum::default() }),
            ..proto::Status::default()
        };
        let (status, me) = (Status::try_from(status).unwrap(), Node::try_from(me).unwrap());
        let mut facts = Facts::new(Picture { status, nodes: vec![me] });
        facts.required.fenced = true;
        let view = |joined, acting| Ok(FenceView { joined, acting, ..FenceView::default() });
        for (fencing, expected) in [
            (Err(Unknown::NotRunning), vec![Code::FencingUnknown]),
            (view(false, false), vec![Code::FencingUnknown]),
            (view(true, false), vec![Code::FencingUnknown]),
            (view(true, true), vec![]),
        ] {
            facts.fencing = fencing;
            assert_eq!(Vec::from_iter(facts.assess(1).problems.iter().map(|it| it.code)), expected);
        }
    }
}
