//! Automatic pushes, for groups with `auto_push`.

use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

use super::push::push_group;
use super::{Event, Manager};
use crate::entry::Entry;
use crate::member::Request;
use crate::requests::{Pushed, Reply};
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
    /// Why the last attempt has failed.
    pub(super) failure: Option<String>,
}

impl Manager {
    pub(super) fn push_automatically(&mut self, now: Duration) {
        let policies = self.policies.groups.iter();
        let names =
            policies.filter(|(_, it)| it.auto_push && !it.receive_only.contains(&self.name));
        for name in names.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            let (Some(group), Some(export)) =
                (self.groups.get_mut(&name), self.worker.export(&name))
            else {
                continue;
            };
            let state = &mut group.automatic;
            if export.edits.is_empty() {
                (state.tried, state.failure) = Default::default();
            }
            if state.is_busy
                || export.edits.is_empty()
                || (state.tried == export.edits && now < state.retry_at)
            {
                continue;
            }
            (state.is_busy, state.tried, state.retry_at) =
                (true, Arc::clone(&export.edits), now + RETRY_DELAY);
            let (mut context, events) = (self.context(), self.events.0.clone());
            let request = Request {
                details: Details { is_automatic: true, ..Details::default() },
                source: self.me,
                settled: Some(export.edits),
                is_scanned: true,
                ..Request::default()
            };
            tokio::spawn(async move {
                tokio::time::sleep(SETTLE_TIME).await;
                let _lock = Arc::clone(&context.push_lock).lock_owned().await;
                let group =
                    context.groups.iter().find(|it| it.name == name).cloned().unwrap_or_default();
                let mut request = request;
                "automatic push".clone_into(&mut request.details.record.message);
                let result =
                    push_group(&mut context, &group, request, &mut Pushed::default()).await;
                let result =
                    result.map(|plan| plan.proposal.entries.len()).map_err(Reply::into_text);
                // Without a receiver, the daemon is ending.
                let _ = events.send(Event::Pushed(name, result));
            });
        }
    }

    pub(super) fn on_pushed(&mut self, name: &str, result: Result<usize, String>) {
        let Some(state) = self.groups.get_mut(name).map(|it| &mut it.automatic) else { return };
        match &result {
            Ok(0) => {}
            Ok(count) => {
                info!(group = name, "group {name}: distributed {count} files automatically");
            }
            Err(why) if state.failure.as_ref() == Some(why) => {}
            Err(why) => warn!(group = name, error = why, "group {name}: no automatic push: {why}"),
        }
        (state.is_busy, state.failure) = (false, result.err());
    }
}
