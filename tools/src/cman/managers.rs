//! State of `fenced` and `rgmanager` on this node, for `cman_tool status`, `services` and `top`.
//!
//! Both are optional, unless the configuration has services or fence devices. If one of them does
//! not reply, its part is `None`.

use std::io::{self, Write};

use client::Connection;
use client::map::{Map, Value};
use confdb::cluster::modes::Modes;
use control::{Assessment, Facts};
use health::{FencedNode, MissingProgram, Service};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Context, print_json};

/// Key under which `fenced` publishes its warnings, one per line.
const KEY: &str = "fenced.warning";

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Managers {
    /// Nodes that could not be fenced, or whose fencing would fail.
    pub warnings: Vec<String>,
    /// Nodes of the fence domain; `None` if `fenced` does not reply.
    pub fencing: Option<Vec<FencedNode>>,
    /// The last attempt to fence a node.
    pub last_fencing: Option<FenceRecord>,
    /// Services; `None` if `rgmanager` does not reply.
    pub services: Option<Vec<Service>>,
    /// Members that do not run a required manager, as far as this node knows.
    pub missing: Vec<MissingProgram>,
    /// Standby nodes and the maintenance mode of `rgmanager`.
    pub modes: Modes,
}

/// An attempt to fence a node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FenceRecord {
    /// The fenced node.
    pub name: String,
    /// Id of the node that ran the fence agent.
    pub by: u32,
    /// Whether the agent succeeded.
    pub stopped: bool,
    pub method: String,
    /// End of the attempt, Unix time.
    pub at: i64,
}

impl Managers {
    pub(super) fn of(facts: &Facts, assessment: &Assessment, warnings: Vec<String>) -> Self {
        let last = facts.fencing.as_ref().ok().and_then(|view| view.domain.history().iter().last());
        let record = |it: &control::FenceRecord| FenceRecord {
            name: it.name.clone(),
            by: it.by,
            stopped: it.stopped,
            method: it.method.clone(),
            at: i64::try_from(it.at).unwrap_or(i64::MAX),
        };
        Self {
            warnings,
            fencing: assessment.fencing.clone(),
            last_fencing: last.map(record),
            services: assessment.services.clone(),
            missing: assessment.missing.clone(),
            modes: facts.modes.clone(),
        }
    }
}

/// Standby nodes and the maintenance mode, from the running configuration. Only root may read it.
pub(super) fn modes(daemon: &mut Connection) -> Modes {
    let text = daemon.running().map(|running| running.text).unwrap_or_default();
    Modes::read(&confdb::load::xml::load("cluster.conf", &text).tree)
}

/// The lines that `status` and `top` print about the modes that are on: name and value.
pub(super) fn mode_lines(modes: &Modes) -> Vec<(&'static str, String)> {
    let standby = (!modes.standby.is_empty()).then(|| ("Standby: ", modes.standby.join(" ")));
    let maintenance = modes.maintenance.then(|| ("Maintenance: ", "on".to_owned()));
    standby.into_iter().chain(maintenance).collect()
}

/// Warnings of `fenced`, see [`Managers::warnings`].
pub(super) fn warnings(daemon: &mut Connection) -> Vec<String> {
    let value = daemon.map_get(Map::Keys, KEY).ok();
    let text = value.as_ref().and_then(Value::as_text).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// Prints the fence domain. Fencing is optional, so without a reply of `fenced` there is none.
pub(super) fn services(context: &Context, json: bool, out: &mut dyn Write) -> io::Result<()> {
    let view = control::Managers::beside(&context.socket).fencing().ok();
    if !json {
        return view.map_or(Ok(()), |view| control::print_fence_domain(&view, false, false, out));
    }
    let services = view.iter().map(|view| json!({ "fence": control::fence_domain_object(view) }));
    print_json(out, &json!({ "services": services.collect::<Vec<_>>() }))
}
