//! Undoes what the other history has ordered, after two have met. Since then, all nodes use the
//! configuration with the higher version, and the state of the services is that of either side.
//!
//! The register stores that they have met until its own part of the consent. All of this comes
//! before that part, and follows from the present state alone. So after a failure or an interrupt,
//! the command continues on any node of the kept side, and nothing else has to remember it.

use std::collections::BTreeMap;
use std::fmt::Display;

use confdb::Configuration;
use control::{Goal, Phase, ServiceView};
use text::quote;

use super::{Side, connect, managers};
use crate::cluster::apply::autostarts;
use crate::cluster::command::{Checked, Step};
use crate::cluster::config::with_stored_version;
use crate::cluster::finding::Finding;
use crate::cluster::gate::approval::Approval;
use crate::cluster::live;
use crate::loader::Environment;

/// What the history that stays has configured.
#[derive(Clone, Debug)]
pub(super) struct Kept {
    side: Side,
    /// The members with the other history, and their names.
    rivals: BTreeMap<u32, String>,
    /// Its version, if the configuration of the other history has replaced it.
    replaced: Option<u64>,
    /// Its services, each with whether it starts by itself.
    autostarts: BTreeMap<String, bool>,
}

impl Kept {
    pub(super) fn find(
        side: &Side,
        rivals: BTreeMap<u32, String>,
        replaced: Option<u64>,
        conf: &Configuration,
    ) -> Checked<Self> {
        let autostarts = match replaced {
            Some(version) => {
                let editor = with_stored_version(version, &side.here);
                autostarts(editor.map_err(|why| not_restored(side, version, &why.what))?.tree())
            }
            None => autostarts(&conf.tree),
        };
        Ok(Self { side: side.clone(), rivals, replaced, autostarts })
    }

    fn services(&self, starts: bool) -> impl Iterator<Item = &String> {
        self.autostarts.iter().filter(move |(_, it)| **it == starts).map(|(id, _)| id)
    }

    /// What must stop first, and the orders that stay. Nothing can stop without a quorum, so the
    /// steps ask again.
    pub(super) fn findings(&self, is_quorate: bool) -> Vec<Finding> {
        if self.autostarts.is_empty() {
            return Vec::new();
        } else if !is_quorate {
            let what = "with the quorum, services of the other history can start here first";
            let remedy = "disable those that this command then names, and repeat it";
            return vec![Finding::warning([&self.side.here], what, remedy)];
        }
        match self.probed_services() {
            Ok(view) => [self.obstacles(&view), self.remaining_orders(&view)].concat(),
            Err(why) => {
                let remedy = "start rgmanager here, or let it settle, and repeat this";
                vec![Finding::problem([&self.side.here], why, remedy)]
            }
        }
    }

    /// The steps before the part of the register.
    pub(super) fn into_steps(self) -> Vec<Step> {
        let mut steps = Vec::from_iter(self.replaced.map(|it| restore(self.side.clone(), it)));
        if self.autostarts.is_empty() {
            return steps;
        }
        let kept = self.clone();
        let missing = Box::new(move || kept.probed_services().err());
        steps.push(Step::Until("rgmanager knows the services".to_owned(), missing));
        steps.push(Step::call("check the services".to_owned(), move || {
            let view = self.probed_services().map_err(|why| self.side.failure(&why))?;
            let obstacles = self.obstacles(&view);
            if !obstacles.is_empty() {
                return Err(obstacles);
            }
            Ok(self.remaining_orders(&view).into_iter().map(Step::Warn).collect())
        }));
        steps
    }

    /// The state of the services, once it tells whether those that this history disables run.
    fn probed_services(&self) -> Result<ServiceView, String> {
        let view = managers().services().map_err(|why| format!("rgmanager {why}"))?;
        let is_new = |id: &&String| live::parts(&view, id).any(|(_, it)| it.phase == Phase::New);
        if !view.acting {
            return Err("rgmanager does not act here".to_owned());
        } else if let Some(id) = self.services(false).find(is_new) {
            return Err(format!("{id} is not probed yet"));
        }
        Ok(view)
    }

    /// The services that must be disabled first: those that this history does not start, and the
    /// primaries of the other one, which the kept copy would follow. Only `cluster service disable`
    /// has the guards for that, such as for a failed stop.
    fn obstacles(&self, view: &ServiceView) -> Vec<Finding> {
        let refusal = |node: &str, id: &str, what: String| {
            let is_held = live::parts(view, id).any(|(name, _)| view.services.is_held(name));
            let first = if is_held { "unfreeze it, or end the maintenance; then, " } else { "" };
            let remedy =
                format!("{first}until after the consent: cluster service disable {}", quote(id));
            Finding::problem([node], what, remedy)
        };
        let primaries = self.autostarts.keys().filter_map(|clone| {
            let primary = view.services.primary_of(clone)?;
            let node = self.rivals.get(&view.services.services().get(primary)?.owner?)?;
            let what = format!("it is the primary of {clone}, with data that would be given up");
            Some(refusal(node, primary, what))
        });
        let is_enabled = |id: &&String| {
            live::parts(view, id).any(|(_, it)| (it.phase, it.goal) != (Phase::Idle, Goal::Off))
        };
        let enabled = self.services(false).filter(is_enabled).map(|id| {
            let what = format!(
                "{id} is enabled, perhaps by the other history; the configuration that stays does \
                 not start it"
            );
            refusal(&self.side.here, id, what)
        });
        primaries.chain(enabled).collect()
    }

    /// The warnings about requests that no configuration has, so that either history may have made
    /// them.
    fn remaining_orders(&self, view: &ServiceView) -> Vec<Finding> {
        let warning = |id: &str, state: &str, remedy: String| {
            let what = format!("{id} stays {state}, perhaps by an order of the other history");
            Finding::warning([&self.side.here], what, remedy)
        };
        let frozen = view.services.services().iter().filter(|(_, it)| it.frozen);
        let frozen = frozen.map(|(id, _)| {
            warning(id, "frozen", format!("afterwards: cluster service unfreeze {}", quote(id)))
        });
        let primaries = self.services(true).filter_map(|id| view.services.primary_of(id));
        let is_off = |id: &&String| live::parts(view, id).any(|(_, it)| it.goal == Goal::Off);
        let disabled = self.services(true).chain(primaries).filter(is_off).map(|id| {
            warning(id, "disabled", format!("afterwards: cluster service enable {}", quote(id)))
        });
        frozen.chain(disabled).collect()
    }
}

/// The step that brings back the text of this `version`, unless it is in use.
fn restore(side: Side, version: u64) -> Step {
    Step::call(format!("restore version {version} of the configuration"), move || {
        let failure = |why: &dyn Display| not_restored(&side, version, why);
        let editor = with_stored_version(version, &side.here).map_err(|why| failure(&why.what))?;
        if editor.is_changed() {
            let approval = Approval::of_replaced(editor.tree());
            let mut daemon = connect().map_err(|why| failure(&why))?;
            editor.with_approval(approval).activate(&mut daemon).map_err(|why| failure(&why))?;
        }
        Ok(Vec::new())
    })
}

fn not_restored(side: &Side, version: u64, why: &dyn Display) -> Finding {
    let file = Environment::from_env().file().display().to_string();
    let copy = format!("{file}.{version}");
    let remedy = format!(
        "correct {copy} or copy it from another node, and repeat the command. To keep the other \
         history's text instead: cp -b {} {}",
        quote(&file),
        quote(&copy),
    );
    Finding::problem([&side.here], why.to_string(), remedy)
}
