//! Failed health checks and starts, restarts, changes, copies and missing parts of services, as
//! problems and as text.

use health::{Code, Problem, Remedy, duration};
use services::{CheckOutcome, Restarts, Stray};
use text::{operand, quote};

use crate::{Goal, Phase, ServiceView};

/// The problems of all services at the Unix time `now`.
pub(crate) fn problems(view: &ServiceView, now: i64) -> Vec<Problem> {
    let names = view.services.services().keys().filter(|_| view.acting);
    let of = |name: &String| {
        [
            change(view, name),
            check_problem(view, name),
            crate::provider_problem(view, name),
            restarts(view, name, now),
            gateway(view, name),
            obstacle(view, name),
            stray_problem(view, name),
            missing_part_problem(view, name),
        ]
    };
    let elsewhere = |name| [standby_problems(view, name), crate::database_problems(view, name)];
    names.flat_map(|name| of(name).into_iter().flatten().chain(elsewhere(name).concat())).collect()
}

/// The problems of a service on the nodes that do not run it: failed starts and `ready`
/// commands, and resources that somebody has started there.
#[must_use]
pub fn standby_problems(view: &ServiceView, name: &str) -> Vec<Problem> {
    let Some(service) = view.services.services().get(name) else { return Vec::new() };
    let problem = |code, texts| Problem::new(code, vec![name.to_owned()], texts);
    let node = |id| view.services.policies().name(id);
    let failed_start = |(id, why): (u32, &str)| {
        let (service, target) = (quote(name), operand(&node(id)).into_owned());
        let clear = format!("cluster service clear {service}");
        let remedy = if view.services.policies().clone_of(name).is_some() {
            format!("repair the cause; then: {clear}")
        } else {
            format!("repair the cause; then: cluster service move {service} {target}, or: {clear}")
        };
        let what = format!("{name} did not start on {}", node(id));
        problem(Code::StartFailed, [what, why.replace('\n', "; "), remedy])
    };
    let not_ready = |(id, why): (u32, &str)| {
        let what = format!("{} is not ready for {name}", node(id));
        let remedy = "run that command there to see the cause, and repair it".to_owned();
        problem(Code::StartWouldFail, [what, why.to_owned(), remedy])
    };
    let copy = |(id, resources): (u32, &[String])| {
        let code = if service.owner.is_some() { Code::SecondCopy } else { Code::ServiceUnmanaged };
        let what =
            format!("a part of {name} runs on {}, outside the control of the cluster", node(id));
        let why = format!("somebody has started {} there", resources.join(", "));
        problem(code, [what, why, "stop it there by hand".to_owned()])
    };
    // A service that runs nowhere has that as its problem, or is not meant to run.
    let failed = view.services.failed_starts(name).filter(|_| service.phase == Phase::Started);
    let unready = view.services.failed_ready_commands(name).into_iter().map(not_ready);
    failed.map(failed_start).chain(unready).chain(view.services.copies(name).map(copy)).collect()
}

/// The problem of a service that was found on a node where the cluster has not started it.
#[must_use]
pub fn stray_problem(view: &ServiceView, name: &str) -> Option<Problem> {
    let Stray { node, has_manager, is_whole, error } = view.services.stray(name)?;
    let service = view.services.services().get(name)?;
    let problem = |code, [what, why, remedy]: [String; 3]| {
        let remedy =
            if has_manager { remedy } else { Remedy::StartManager(node.clone()).to_string() };
        Problem::new(code, vec![name.to_owned()], [what, why, remedy])
    };
    let found = "the last probe did not find it stopped there".to_owned();
    if service.owner.is_none() {
        let what = format!("{name} may run on {node}, outside the control of the cluster");
        let remedy = "stop it there by hand, or enable the service".to_owned();
        let rests = matches!(service.goal, Goal::Off | Goal::Rest);
        return rests.then(|| problem(Code::ServiceUnmanaged, [what, found, remedy]));
    }
    if view.services.is_held(name) && !is_whole && error.is_none() {
        let what = format!("a part of {name} may run on {node}");
        return Some(problem(Code::ServiceUnmanaged, [what, found, String::new()]));
    }
    let what = format!("{name} may also run on {node}");
    let fence =
        format!("stop it there by hand and wait a minute, or: {}", Remedy::Fence(node.clone()));
    let texts = match error {
        Some(error) => [what, format!("it could not be stopped there: {error}"), fence],
        None => [what, found, String::new()],
    };
    Some(problem(Code::SecondCopy, texts))
}

/// The problem of a service that runs without a non-critical resource.
#[must_use]
pub fn missing_part_problem(view: &ServiceView, name: &str) -> Option<Problem> {
    let what = view.services.missing_parts(name)?;
    let why = "a non-critical resource has failed; the log of its node has the reason".to_owned();
    let remedy = if view.services.is_held(name) {
        String::new()
    } else {
        format!("once the cause is repaired: clusvcadm -c {}", quote(name))
    };
    Some(Problem::new(Code::PartMissing, vec![name.to_owned()], [what, why, remedy]))
}

fn change(view: &ServiceView, name: &str) -> Option<Problem> {
    view.services.is_changing(name).then(|| {
        let wait = view.services.wait_of_change(name, &view.members);
        let remedy = wait.as_ref().and_then(|it| it.remedy.as_ref()).map(ToString::to_string);
        let why = wait.map_or_else(
            || "its resources follow a new configuration, and may restart".to_owned(),
            |wait| format!("it waits for {wait}"),
        );
        let texts = [format!("{name} is being changed"), why, remedy.unwrap_or_default()];
        Problem::new(Code::ResourcesChanging, vec![name.to_owned()], texts)
    })
}

/// The problem of a service whose health checks fail, or give no result.
#[must_use]
pub fn check_problem(view: &ServiceView, name: &str) -> Option<Problem> {
    let (code, what, why) = match view.services.check_verdict(name)? {
        CheckOutcome::Passes | CheckOutcome::Pending => return None,
        CheckOutcome::Unknown(why) => (Code::CheckUnknown, "checks give no result", why),
        CheckOutcome::Fails(why) => (Code::CheckFails, "its check fails", why),
    };
    let (state, next) = match view.services.final_check_verdict(name) {
        None => ("recovers, because", "it is being started again"),
        Some(CheckOutcome::Pending) => ("runs, but", "a recovery waits for the grace time"),
        Some(CheckOutcome::Passes | CheckOutcome::Unknown(_) | CheckOutcome::Fails(_)) => {
            ("runs, but", "the service is left running")
        }
    };
    let remedy = format!("repair the cause, or correct the check; {next}");
    Some(Problem::new(code, vec![name.to_owned()], [format!("{name} {state} {what}"), why, remedy]))
}

/// A crash loop is a warning, and other restarts are a note.
fn restarts(view: &ServiceView, name: &str, now: i64) -> Option<Problem> {
    view.services.services().get(name).filter(|it| it.phase != Phase::Idle)?;
    let Restarts { count, crash_loop, last_failure, .. } =
        view.services.recent_restarts(name, now)?;
    let why = format!("it last failed {last_failure}");
    let Some((count, first)) = crash_loop else {
        let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
        let texts = [format!("{name} was restarted {times} in the last 24 h"), why, String::new()];
        return Some(Problem::new(Code::ServiceRestarted, vec![name.to_owned()], texts));
    };
    let what = format!("{name} was restarted {count} times in {}", age(first, now));
    let condition = "once the cause is repaired, this resets the count";
    let remedy = format!("{condition}: cluster service restart {}", quote(name));
    Some(Problem::new(Code::CrashLoop, vec![name.to_owned()], [what, why, remedy]))
}

/// Other nodes that could not take over a running service, because they lack its gateway.
fn gateway(view: &ServiceView, name: &str) -> Option<Problem> {
    let services = &view.services;
    let owner = services.services().get(name)?.owner?;
    let is_able = |id: &u32| {
        let policies = services.policies();
        let domain = policies.services.get(name).and_then(|it| policies.domain_of(it));
        *id != owner && domain.is_none_or(|it| !it.restricted || it.members.contains_key(id))
    };
    let lost = |id| Some((services.policies().name(id), services.lost_gateway(name, id)?));
    let (nodes, reasons): (Vec<String>, Vec<&str>) =
        services.present().filter(is_able).filter_map(lost).unzip();
    let why = (*reasons.first()?).to_owned();
    let what = format!("{name} would lack its gateway on {}", nodes.join(", "));
    let texts = [what, why, "repair the network there".to_owned()];
    Some(Problem::new(Code::GatewayLost, vec![name.to_owned()], texts))
}

/// Other nodes that could not take over a running service, because they lack one of its programs.
fn obstacle(view: &ServiceView, name: &str) -> Option<Problem> {
    let found = view.services.obstacles(name);
    let why = found.first()?.1.to_owned();
    let nodes = Vec::from_iter(found.iter().map(|(id, _)| view.services.policies().name(*id)));
    let what = format!("{name} could not start on {}", nodes.join(", "));
    let texts = [what, why, "install or repair it there".to_owned()];
    Some(Problem::new(Code::StartWouldFail, vec![name.to_owned()], texts))
}

fn age(at: u64, now: i64) -> String {
    duration(now.saturating_sub_unsigned(at))
}

/// The recent restarts of a service in one line; `None` without any.
#[must_use]
pub fn restarts_text(view: &ServiceView, name: &str, now: i64) -> Option<String> {
    let Restarts { count, last_at, last_failure, .. } = view.services.recent_restarts(name, now)?;
    Some(format!("{count} in 24 h, the last {} ago {last_failure}", age(last_at, now)))
}

/// The result of the health checks of a running service in one line; `None` if none is made.
#[must_use]
pub fn checks_text(view: &ServiceView, name: &str) -> Option<String> {
    Some(match view.services.check_verdict(name)? {
        CheckOutcome::Passes => "pass".to_owned(),
        CheckOutcome::Pending => "no result yet".to_owned(),
        CheckOutcome::Unknown(why) => format!("no result: {why}"),
        CheckOutcome::Fails(why) => format!("FAIL: {why}"),
    })
}

/// The action that delays a service, and the time that it has left at the Unix time `now`.
#[must_use]
pub fn action_text(view: &ServiceView, name: &str, now: i64) -> Option<String> {
    let (action, deadline) = view.services.slow_action(name).filter(|_| view.acting)?;
    let left = i64::try_from(deadline).unwrap_or(i64::MAX).saturating_sub(now);
    Some(if left > 0 {
        format!("{action}, times out in {}", duration(left))
    } else {
        format!("{action}, has exceeded it by {}", duration(left.saturating_neg()))
    })
}
