//! The part of `cluster service add` and `change` for a service with a lease.

use confdb::cluster::lease::{is_leased, length, wait};
use confdb::load::configuration;

use super::plan::Service;
use crate::cluster::CONF;
use crate::cluster::command::{Checked, Plan, Step};
use crate::cluster::draft::Draft;
use crate::cluster::finding::Finding;

/// Refuses a new lease beside an older release, or prints its takeover time and its limit.
pub(super) fn complete(draft: &Draft, service: &Service, plan: &mut Plan) -> Checked<()> {
    let leased = |text: &[u8]| {
        let conf = configuration(CONF, text).ok()?;
        is_leased(&conf.tree, service.require(&conf.tree).ok()?).then(|| length(&conf.cluster))
    };
    let (None, Some(length)) =
        (leased(draft.editor.original()), leased(draft.editor.text().as_bytes()))
    else {
        return Ok(());
    };
    if draft.facts.faults.iter().any(|it| !it.able) {
        let what = "a node of an older release would run the service without its lease";
        return Err(vec![Finding::problem([&draft.here.name], what, "upgrade all nodes first")]);
    }
    let (name, wait, length) = (&service.name, wait(length).as_secs_f32(), length.as_secs_f32());
    plan.steps.push(Step::Note(format!(
        "takeover after {wait:.1} s; a host that is paused as a whole may run {name} beside the \
         new owner for {length:.0} s after it resumes"
    )));
    Ok(())
}
