//! Finds the services that a restart has moved to another node, so that the command fails.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use control::ServiceView;
use control::forecast::EffectKind;

use crate::cluster::command::{Plan, Step};
use crate::cluster::finding::Finding;
use crate::cluster::{gate, live};

/// The restarted services, and their nodes just before the request.
pub(super) struct Takeovers(Rc<RefCell<BTreeMap<String, Option<u32>>>>);

fn owner(view: &ServiceView, name: &str) -> Option<u32> {
    view.services.services().get(name)?.owner
}

impl Takeovers {
    /// For these services, and for those that restart with them. The `primary` of a clone moves.
    pub(super) fn new(names: &[String], primary: Option<&String>, plan: &Plan) -> Self {
        let restarts = plan.effects.iter().filter(|it| it.kind == EffectKind::Restarts);
        let all = restarts.map(|it| &it.service).chain(names).filter(|it| Some(*it) != primary);
        Self(Rc::new(RefCell::new(all.map(|it| (it.clone(), None)).collect())))
    }

    pub(super) fn record(&self) -> Step {
        let owners = Rc::clone(&self.0);
        Step::later(move |cluster| {
            let facts = cluster.facts()?;
            let view = live::services(&facts)?;
            owners.borrow_mut().iter_mut().for_each(|(name, node)| *node = owner(view, name));
            Ok(Vec::new())
        })
    }

    pub(super) fn check(self) -> Step {
        Step::later(move |cluster| {
            let facts = cluster.facts()?;
            let view = live::services(&facts)?;
            let problem = |(name, old): (&String, &Option<u32>)| {
                let (old, new) = old.zip(owner(view, name)).filter(|(old, new)| old != new)?;
                let failed = view.services.failed_starts(name).find(|(node, _)| *node == old);
                let why = failed.map(|(_, why)| format!(": {why}")).unwrap_or_default();
                let [old, new] = [old, new].map(|id| view.services.policies().name(id));
                let what = format!("{name} now runs on {new}, because it did not start again{why}");
                Some(Finding::problem([old], what, gate::show_command(name)))
            };
            let problems = Vec::from_iter(self.0.borrow().iter().filter_map(problem));
            if problems.is_empty() { Ok(Vec::new()) } else { Err(problems) }
        })
    }
}
