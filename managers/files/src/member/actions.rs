//! The actions of a group that are running, and those that have failed.

use std::sync::Arc;

use confdb::cluster::files::Action;

use super::{Member, Roles};
use crate::store::Changed;

/// Each action that has run, and the reason if it has failed.
pub(crate) type Results = Vec<(Action, Option<String>)>;

/// An action whose last run has failed.
#[derive(Debug)]
pub(super) struct Failure {
    action: Action,
    /// The version that it ran for.
    number: u64,
    why: String,
}

/// Names an action in messages, which every user can read. Arguments and output may have secrets.
pub(crate) fn label(index: usize, action: &Action) -> String {
    let program = action.command.split_whitespace().next().filter(|word| !word.contains('='));
    format!("command {} of the group ({})", index + 1, text::printable(program.unwrap_or("sh")))
}

impl Member {
    /// Returns the files whose actions have to run now. [`Member::acted`] must follow.
    pub(crate) fn begin_actions(&mut self) -> Option<Arc<Changed>> {
        if self.acting.is_some() || self.store.changed().is_empty() || self.is_installing() {
            return None;
        }
        let changed = Arc::new(self.store.changed().clone());
        self.acting = Some((Arc::clone(&changed), self.store.base().number));
        Some(changed)
    }

    /// Ends the actions for `changed`. Ignores them if they began before the group was removed
    /// and added again.
    pub(crate) fn acted(&mut self, changed: &Arc<Changed>, results: Results) {
        let Some((_, number)) = self.acting.take_if(|it| Arc::ptr_eq(&it.0, changed)) else {
            return;
        };
        let (results, replaced): (Results, Results) =
            results.into_iter().partition(|(action, _)| self.roles.actions.contains(action));
        self.failed_actions.retain(|it| results.iter().all(|(action, _)| *action != it.action));
        for (action, why) in results {
            self.failed_actions.extend(why.map(|why| Failure { action, number, why }));
        }
        // No note shows this failure, so the present actions must run for the same files.
        if replaced.iter().any(|(_, why)| why.is_some()) {
            return;
        }
        self.done = self.done.max(number);
        // If this cannot be stored, the actions run again after a restart.
        let _ = self.store.clear_changed(changed);
    }

    /// Uses new settings. The failure of an action stays unless that action is changed or removed.
    pub(crate) fn set_roles(&mut self, roles: Roles) {
        self.failed_actions.retain(|it| roles.actions.contains(&it.action));
        self.roles = roles;
    }

    /// The version and the message of each failed action, in the order of the configuration.
    pub(super) fn action_problems(&self) -> Vec<(u64, String)> {
        let problem = |(index, action): (usize, &Action)| {
            let Failure { number, why, .. } =
                self.failed_actions.iter().find(|it| it.action == *action)?;
            Some((*number, format!("failed to run {}: {why}", label(index, action))))
        };
        self.roles.actions.iter().enumerate().filter_map(problem).collect()
    }
}
