//! Parses the attributes of a service that control placement and recovery.
//!
//! An invalid value is treated as absent, and causes a warning.

use std::time::Duration;

use agents::metadata::span;
use confdb::boolean::parse_bool;
use confdb::cluster::service_names;

use super::{Policy, Recovery, Resource, Role, full_name};
use crate::backend::Attributes;

/// Values of the attribute `recovery`.
const RECOVERIES: [(&str, Recovery); 4] = [
    ("restart", Recovery::Restart),
    ("relocate", Recovery::Relocate),
    ("disable", Recovery::Disable),
    ("restart-disable", Recovery::RestartDisable),
];

impl Policy {
    pub(super) fn of(root: &Resource) -> Self {
        let given = &root.attributes;
        let number = |name| given.get(name).and_then(|text| text.parse::<u32>().ok());
        let word = |known: &&(&str, Recovery)| {
            given.get("recovery").is_some_and(|word| word.eq_ignore_ascii_case(known.0))
        };
        let all = root.all();
        let limit = |action| all.iter().map(|resource| resource.longest(action)).sum();
        Self {
            autostart: given.get("autostart").and_then(parse_bool) != Some(false),
            exclusive: is_exclusive(given),
            domain: given.get("domain").map(str::to_owned),
            recovery: RECOVERIES.iter().find(word).map_or(Recovery::Restart, |known| known.1),
            max_restarts: number("max_restarts").unwrap_or(0),
            restart_expire: given.get("restart_expire_time").and_then(span).unwrap_or_default(),
            depend: given.get("depend").map(full_name),
            with: given.get("with").map(full_name),
            depend_hard: !given
                .get("depend_mode")
                .is_some_and(|it| it.eq_ignore_ascii_case("soft")),
            apart_from: service_names(given.get("apart_from").unwrap_or_default()).collect(),
            priority: number("priority").unwrap_or(0),
            fence_on_failed_stop: fences(given, &all),
            start_limit: limit("start"),
            stop_limit: limit("stop")
                + all.iter().map(|it| it.limit("status")).max().unwrap_or_default(),
        }
    }
}

impl Resource {
    /// Upper bound of an action in the total for the service.
    fn longest(&self, action: &str) -> Duration {
        if self.means == crate::backend::ResourceBackend::Nothing {
            Duration::ZERO
        } else {
            let further: &[&str] = match (self.role, action) {
                (Role::Plain, _) | (Role::Instance, "stop") => &[],
                (Role::Instance, _) => &["status", "demote"],
                (Role::Primary, _) => &["status", "promote", "demote"],
            };
            further.iter().chain([&action]).map(|action| self.limit(action)).sum()
        }
    }
}

/// Whether a node is fenced if the service fails to stop there. The default is yes. As in
/// rgmanager, any value that is not a form of "yes" disables it.
fn fences(given: &Attributes, all: &[&Resource]) -> bool {
    let flag = |it: &Attributes, name| it.get(name).map(|text| parse_bool(text) == Some(true));
    let parts: Vec<bool> =
        all.iter().filter_map(|resource| flag(&resource.attributes, "self_fence")).collect();
    match flag(given, "hardrecovery") {
        Some(true) => true,
        Some(false) => parts.contains(&true),
        None => parts.is_empty() || parts.contains(&true),
    }
}

/// Accepts a form of "yes", or a number above 0.
fn is_exclusive(given: &Attributes) -> bool {
    let text = given.get("exclusive").unwrap_or_default();
    parse_bool(text) == Some(true) || text.parse::<u32>().is_ok_and(|level| level > 0)
}
