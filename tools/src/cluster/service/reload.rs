//! `cluster service reload`: lets the systemd units of a running service read their configuration
//! again, without a restart.

use control::{Facts, resource_lists};

use crate::cluster::command::{Checked, Plan, Step};
use crate::cluster::condition::Condition;
use crate::cluster::finding::Finding;
use crate::cluster::plan::shell_quote;
use crate::cluster::{gate, live, source};

pub(super) fn plan(facts: &Facts, name: &str) -> Checked<Plan> {
    let (name, view) = (live::service_name(facts, name)?, live::services(facts)?);
    let problem = |what: String, remedy: &str| Finding::problem([facts.here()], what, remedy);
    let text = source::running().map_err(|why| problem(why.to_string(), "run this as root"))?.text;
    let resources = resource_lists(&text).remove(live::whole(&name)).unwrap_or_default();
    let units = resources.iter().filter_map(|it| it.strip_prefix("systemd:"));
    let units: Vec<String> = units.map(shell_quote).collect();
    if units.is_empty() {
        let what = format!("{name} has no systemd unit, and only units can be reloaded");
        return Err(problem(what, "restart it instead").into());
    }
    let running = live::parts(view, &name).filter(|(name, it)| live::is_running(view, name, it));
    let nodes = running.filter_map(|(_, it)| Some([view.services.policies().name(it.owner?)]));
    let line = format!("systemctl reload -- {}", units.join(" "));
    // One node after the other: a failure leaves the other instances of a clone as they are.
    let mut steps: Vec<Step> = nodes.map(|node| Step::run(&node, &line)).collect();
    if steps.is_empty() {
        return Err(problem(format!("{name} does not run"), &gate::show_command(&name)).into());
    }
    steps.push(Step::Wait(Condition::Running(vec![name.clone()])));
    let recovery = "correct the configuration of the server, then run the command again".to_owned();
    Ok(Plan { steps, result: format!("{name} is reloaded"), recovery, ..Plan::default() })
}
