//! Binds a consent to one call, and to the loss that the status shows at that call.
//!
//! The loss stays the same while the group has the same members. Each election shows
//! [`Wait::Majority`] for a moment, which therefore neither refuses nor ends a consent.

use std::time::Duration;

use super::{Caller, Driver};
use crate::{Error, Machine, Wait, lock};

/// Leaves time for several elections, and for a slow witness.
const CONSENT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Consent<R> {
    /// Whether the status has shown a loss with the present members.
    is_loss_shown: bool,
    /// The open calls, with their deadlines.
    calls: Vec<(Caller<R>, Duration)>,
}

impl<R> Default for Consent<R> {
    fn default() -> Self {
        Self { is_loss_shown: false, calls: Vec::new() }
    }
}

impl<M: Machine> Driver<M> {
    pub(super) fn on_consent(&mut self, caller: Caller<M::Reply>) {
        if self.consent.is_loss_shown {
            self.consent.calls.push((caller, self.place.host.now() + CONSENT_TIMEOUT));
            return self.core.accept_loss(true);
        }
        let waiting = lock(&self.shared.status).waiting;
        // Fails if the caller no longer waits.
        let _ = caller.send(waiting.map_or(Ok(None), |wait| Err(Error::Unavailable(wait))));
    }

    /// Ends the consent. Its epoch may be about to start.
    pub(super) fn withdraw_consent(&mut self) {
        self.end_consent(&Err(Error::OutcomeUnknown));
    }

    fn end_consent(&mut self, result: &Result<(), Error>) {
        for (caller, _) in std::mem::take(&mut self.consent).calls {
            // Fails if the caller no longer waits.
            let _ = caller.send(result.clone().map(|()| None));
        }
        self.core.accept_loss(false);
    }

    /// Follows the reason for which the replica waits.
    pub(super) fn update_consent(&mut self, waiting: Option<Wait>) {
        let Some(wait) = waiting else { return self.end_consent(&Ok(())) };
        // Only the operator founds a cluster.
        let would_found = wait == Wait::NoCluster
            && self.storage.is_some()
            && !self.place.overview.catalog.has_cluster();
        if self.core.has_loss() && !would_found {
            self.consent.is_loss_shown = true;
        } else if !matches!(wait, Wait::Majority | Wait::CatchUp | Wait::Witness) {
            return self.withdraw_consent();
        }
        // A caller whose channel is dropped gets an unknown outcome.
        let now = self.place.host.now();
        self.consent.calls.retain(|(caller, deadline)| !caller.is_closed() && now < *deadline);
        if self.consent.calls.is_empty() {
            self.core.accept_loss(false);
        }
    }
}
