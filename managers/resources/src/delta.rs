//! Configuration reload of a running service: compares the old with the new resource tree, and
//! restarts only resources that changed and those that depend on them.

use std::collections::BTreeSet;
use std::fmt;

use crate::backend::ResourceBackend;
use crate::order::Layout;
use crate::plan::Resource;

/// Changes to a running service.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Delta {
    /// Resources to stop, by their position in the old service.
    pub stop: BTreeSet<usize>,
    /// Resources to start, by their position in the new service.
    pub start: BTreeSet<usize>,
    /// Resources whose agents are notified of changed attributes, by their position in the new
    /// service.
    pub reconfigure: BTreeSet<usize>,
    /// `type:name` of resources that restart.
    pub restarted: Vec<String>,
    /// `type:name` of resources that stop and are no longer configured.
    pub removed: Vec<String>,
    /// `type:name` of resources that are new.
    pub added: Vec<String>,
    /// `type:name` of resources that keep running.
    pub kept: Vec<String>,
}

impl Delta {
    /// Compares two versions of a service.
    #[must_use]
    pub fn between(old: &Layout<'_>, new: &Layout<'_>) -> Self {
        let mut delta = Self::default();
        delta.compare(old, 0, new, 0);
        let id = |layout: &Layout<'_>, place: &usize| layout.resource(*place).id();
        let stopped: Vec<String> = delta.stop.iter().map(|place| id(old, place)).collect();
        for id in delta.start.iter().map(|place| id(new, place)) {
            let list = if stopped.contains(&id) { &mut delta.restarted } else { &mut delta.added };
            list.push(id);
        }
        delta.removed = stopped.into_iter().filter(|it| !delta.restarted.contains(it)).collect();
        delta
    }

    /// Whether all running resources keep running and no others start.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        self.stop.is_empty() && self.start.is_empty()
    }

    /// Adds the start of resources that are stopped, whether or not they have changed.
    pub(crate) fn start_too(&mut self, new: &Layout<'_>, which: &BTreeSet<usize>) {
        let ids: Vec<String> = which.iter().map(|place| new.resource(*place).id()).collect();
        self.added.extend(self.kept.extract_if(.., |id| ids.contains(id)));
        self.start.extend(which);
    }

    /// Takes out the start of resources that are stopped, and stay so.
    pub(crate) fn leave_stopped(&mut self, new: &Layout<'_>, which: &BTreeSet<usize>) {
        let ids: Vec<String> = which.iter().map(|place| new.resource(*place).id()).collect();
        for list in [&mut self.restarted, &mut self.added, &mut self.kept] {
            list.retain(|id| !ids.contains(id));
        }
        self.start.retain(|place| !which.contains(place));
    }

    fn compare(&mut self, old: &Layout<'_>, from: usize, new: &Layout<'_>, to: usize) {
        let (before, after) = (old.resource(from), new.resource(to));
        if !is_unchanged(before, after) {
            self.stop.extend(old.subtree(from));
            self.start.extend(new.subtree(to));
            return;
        }
        if before.attributes != after.attributes && matches!(after.means, ResourceBackend::Own(_)) {
            self.reconfigure.insert(to);
        }
        if after.means != ResourceBackend::Nothing {
            self.kept.push(after.id());
        }
        let mut gone: Vec<usize> = old.children(from).to_vec();
        for child in new.children(to) {
            let id = new.resource(*child).id();
            let known = gone.iter().position(|place| old.resource(*place).id() == id);
            match known.map(|at| gone.remove(at)) {
                Some(place) => self.compare(old, place, new, *child),
                None => self.start.extend(new.subtree(*child)),
            }
        }
        gone.into_iter().for_each(|place| self.stop.extend(old.subtree(place)));
    }
}

/// Whether the running resource already matches its new configuration.
fn is_unchanged(before: &Resource, after: &Resource) -> bool {
    let fixed = |resource: &Resource| {
        let fixed = resource.attributes.0.iter();
        let fixed = fixed.filter(|(name, _)| !after.reconfigurable.contains(name));
        fixed.cloned().collect::<BTreeSet<_>>()
    };
    // An rgmanager agent receives all attributes. For other backends it is enough to compare the
    // parameters.
    let same = !matches!(after.means, ResourceBackend::Own(_)) || fixed(before) == fixed(after);
    let same = same && before.attributes.is_leased() == after.attributes.is_leased();
    before.id() == after.id() && before.means == after.means && same
}

/// For example `script:httpd restarts; fs:docroot stays`.
impl fmt::Display for Delta {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lists = [
            (&self.restarted, "restarts", "restart"),
            (&self.removed, "stops", "stop"),
            (&self.added, "starts", "start"),
            (&self.kept, "stays", "stay"),
        ];
        let parts = lists.into_iter().filter(|(list, ..)| !list.is_empty());
        let parts = parts.map(|(list, one, many)| {
            format!("{} {}", list.join(", "), if list.len() == 1 { one } else { many })
        });
        f.write_str(&parts.collect::<Vec<_>>().join("; "))
    }
}

#[cfg(test)]
mod tests;
