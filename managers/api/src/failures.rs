//! Failed health checks, recent restarts and changes of services, as problems and as text.

use health::duration;
use health::internal::{Code, CodedProblem};
use services::internal::{
    Restarts, Verdict, check_verdict, is_changing, lost_gateway, recent_restarts,
};
use text::quote;

use crate::{Phase, ServiceView};

/// The problems of all services at the Unix time `now`.
pub(crate) fn problems(view: &ServiceView, now: i64) -> Vec<CodedProblem> {
    let names = view.services.services().keys().filter(|_| view.acting);
    let of = |name: &String| {
        [change(view, name), check(view, name), restarts(view, name, now), gateway(view, name)]
    };
    names.flat_map(of).flatten().collect()
}

fn change(view: &ServiceView, name: &str) -> Option<CodedProblem> {
    is_changing(&view.services, name).then(|| {
        let why = "its resources follow a new configuration, and may restart".to_owned();
        let texts = [format!("{name} is being changed"), why, String::new()];
        CodedProblem::new(Code::ResourcesChanging, vec![name.to_owned()], texts)
    })
}

fn check(view: &ServiceView, name: &str) -> Option<CodedProblem> {
    let (code, what, why) = match check_verdict(&view.services, name)? {
        Verdict::Passes | Verdict::Pending => return None,
        Verdict::Unknown(why) => (Code::CheckUnknown, "checks give no result", why),
        Verdict::Fails(why) => (Code::CheckFails, "its check fails", why),
    };
    let remedy = "repair the cause, or correct the check; the service is left running".to_owned();
    Some(CodedProblem::new(
        code,
        vec![name.to_owned()],
        [format!("{name} runs, but {what}"), why, remedy],
    ))
}

/// A crash loop is a warning, and other restarts are a note.
fn restarts(view: &ServiceView, name: &str, now: i64) -> Option<CodedProblem> {
    view.services.services().get(name).filter(|it| it.phase != Phase::Idle)?;
    let Restarts { count, crash_loop, last_failure, .. } =
        recent_restarts(&view.services, name, now)?;
    let why = format!("it last failed {last_failure}");
    let Some((count, first)) = crash_loop else {
        let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
        let texts = [format!("{name} was restarted {times} in the last 24 h"), why, String::new()];
        return Some(CodedProblem::new(Code::ServiceRestarted, vec![name.to_owned()], texts));
    };
    let what = format!("{name} was restarted {count} times in {}", age(first, now));
    let condition = "once the cause is repaired, this resets the count";
    let remedy = format!("{condition}: cluster service restart {}", quote(name));
    Some(CodedProblem::new(Code::CrashLoop, vec![name.to_owned()], [what, why, remedy]))
}

/// Other nodes that could not take over a running service, because they lack its gateway.
fn gateway(view: &ServiceView, name: &str) -> Option<CodedProblem> {
    let services = &view.services;
    let owner = services.services().get(name)?.owner?;
    let is_able = |id: &u32| {
        let policies = services.policies();
        let domain = policies.services.get(name).and_then(|it| policies.domain_of(it));
        *id != owner && domain.is_none_or(|it| !it.restricted || it.members.contains_key(id))
    };
    let lost = |id| Some((services.policies().name(id), lost_gateway(services, name, id)?));
    let (nodes, reasons): (Vec<String>, Vec<&str>) =
        services.present().filter(is_able).filter_map(lost).unzip();
    let why = (*reasons.first()?).to_owned();
    let what = format!("{name} would lack its gateway on {}", nodes.join(", "));
    let texts = [what, why, "repair the network there".to_owned()];
    Some(CodedProblem::new(Code::GatewayLost, vec![name.to_owned()], texts))
}

fn age(at: u64, now: i64) -> String {
    duration(now.saturating_sub_unsigned(at))
}

/// The recent restarts of a service in one line; `None` without any.
#[must_use]
pub fn restarts_text(view: &ServiceView, name: &str, now: i64) -> Option<String> {
    let Restarts { count, last_at, last_failure, .. } = recent_restarts(&view.services, name, now)?;
    Some(format!("{count} in 24 h, the last {} ago {last_failure}", age(last_at, now)))
}

/// The result of the health checks of a running service in one line; `None` if none is made.
#[must_use]
pub fn checks_text(view: &ServiceView, name: &str) -> Option<String> {
    Some(match check_verdict(&view.services, name)? {
        Verdict::Passes => "pass".to_owned(),
        Verdict::Pending => "no result yet".to_owned(),
        Verdict::Unknown(why) => format!("no result: {why}"),
        Verdict::Fails(why) => format!("FAIL: {why}"),
    })
}
