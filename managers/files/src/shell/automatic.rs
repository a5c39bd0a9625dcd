//! Automatic pushes, for groups with `auto_push`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

use super::push::push_group;
use super::{DIRECTORY, Event, Manager};
use crate::control::{Pushed, Reply};
use crate::entry::Entry;
use crate::hosts::{ADOPTION, OWN};
use crate::member::{Plan, Request};
use crate::table::Table;
use crate::transfer::Details;
use crate::transfer::export::Provider;

/// An edit is distributed when it has not changed for this time.
const SETTLE_TIME: Duration = Duration::from_millis(700);

/// Edits that were left out are tried again after this time.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// The automatic pushes of a group.
#[derive(Clone, Debug, Default)]
pub(super) struct Automatic {
    is_busy: bool,
    /// The edits of the last attempt, and the time of the next one for them.
    tried: Arc<Vec<Arc<Entry>>>,
    pub(super) retry_at: Duration,
    /// Directories whose removals wait for a push of a user.
    withheld: BTreeSet<Vec<u8>>,
    /// Why the last attempt has failed, or has left out removals.
    pub(super) failure: Option<String>,
}

impl Manager {
    /// Whether the edits of this node may be the work of its users. The first version waits for all
    /// nodes, and the packages of an adoption bring files of their own.
    fn may_push(&self, table: &Table, name: &str) -> bool {
        let has_version = self.groups.get(name).is_some_and(|it| it.local.installed.number > 0);
        let is_present = |node: &u32| table.local(*node, name).is_some();
        self.is_current(table, name)
            && (has_version || self.layout.get(name).into_iter().flatten().all(is_present))
            && !self.paths.lib_dir.join(DIRECTORY).join(OWN).join(ADOPTION).exists()
    }

    pub(super) fn push_automatically(&mut self, table: &Table, now: Duration) {
        let policies = self.policies.groups.iter();
        let names =
            policies.filter(|(_, it)| it.auto_push && !it.receive_only.contains(&self.name));
        let names = names.map(|(name, _)| name.clone()).filter(|it| self.may_push(table, it));
        for name in names.collect::<Vec<_>>() {
            let (Some(group), Some(export)) =
                (self.groups.get_mut(&name), self.worker.export(&name))
            else {
                continue;
            };
            let state = &mut group.automatic;
            if export.edits.is_empty() {
                (state.tried, state.withheld, state.failure) = Default::default();
            }
            if state.is_busy
                || export.edits.is_empty()
                || (state.tried == export.edits && now < state.retry_at)
            {
                continue;
            }
            (state.is_busy, state.tried, state.retry_at) =
                (true, Arc::clone(&export.edits), now + RETRY_DELAY);
            let request = Request {
                details: Details { is_automatic: true, ..Details::default() },
                source: self.me,
                settled: Some(export.edits),
                withheld: state.withheld.clone(),
                is_scanned: true,
                ..Request::default()
            };
            let (mut context, events) = (self.context(), self.events.0.clone());
            tokio::spawn(async move {
                tokio::time::sleep(SETTLE_TIME).await;
                let _lock = Arc::clone(&context.push_lock).lock_owned().await;
                let group =
                    context.groups.iter().find(|it| it.name == name).cloned().unwrap_or_default();
                let mut request = request;
                "automatic push".clone_into(&mut request.details.record.message);
                let result =
                    push_group(&mut context, &group, request, &mut Pushed::default()).await;
                let result = result.map(Box::new);
                // Without a receiver, the daemon is ending.
                let _ = events.send(Event::Pushed(name, result));
            });
        }
    }

    pub(super) fn on_pushed(&mut self, name: &str, result: Result<Box<Plan>, Reply>) {
        let Some(state) = self.groups.get_mut(name).map(|it| &mut it.automatic) else { return };
        let failure = result.map_or_else(
            |refusal| Some(refusal.into_text()),
            |plan| {
                let count = plan.proposal.entries.len();
                if count > 0 {
                    info!(group = name, "group {name}: distributed {count} files automatically");
                }
                state.withheld = plan.withheld;
                plan.waiting
            },
        );
        if let Some(why) = failure.as_ref().filter(|_| failure != state.failure) {
            warn!(group = name, error = why, "group {name}: no automatic push: {why}");
        }
        (state.is_busy, state.failure) = (false, failure);
    }
}
