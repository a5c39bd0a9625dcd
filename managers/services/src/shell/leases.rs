//! Connects the services with the leases of `fenced`.

use std::collections::BTreeMap;
use std::time::Duration;

use lease::rule::RENEWAL_INTERVAL;
use lease::view::View;
use runtime::host_paths::HostPaths;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::journal::Journal;
use super::store::Store;
use super::{GUARDED, Manager, SETTLED};
use crate::machine::Services;
use crate::machine::leases::{Guarded, LeaseStatus};
use crate::node_agent::LeaseFacts;

/// After this time without a view or a renewal, its sender is not known to work.
const MAX_AGE: Duration = RENEWAL_INTERVAL.saturating_mul(3);

pub(super) struct Leases {
    views: watch::Receiver<View>,
    /// Follows `fenced` while the cluster has leases.
    follower: JoinSet<()>,
    guarded: Store<Guarded>,
    /// The last status that subscribers have got.
    shown: BTreeMap<String, LeaseStatus>,
}

impl Leases {
    pub(super) fn new(paths: &HostPaths, me: u32, journal: &Journal) -> Self {
        Self {
            views: watch::channel(View::default()).1,
            follower: JoinSet::new(),
            guarded: Store::open(&paths.lib_dir.join(GUARDED), me, journal),
            shown: BTreeMap::new(),
        }
    }

    /// Waits for the next view of `fenced`.
    pub(super) async fn changed(&mut self) {
        if self.views.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    fn view(&self) -> View {
        let view = self.views.borrow();
        if lease::now() < view.at + MAX_AGE { view.clone() } else { View::default() }
    }

    /// The leases of all services, as node `me` sees them.
    pub(super) fn status(&self, services: &Services, me: u32) -> BTreeMap<String, LeaseStatus> {
        let view = self.view();
        let leased = services.policies().services.iter().filter(|(_, it)| !it.leases.is_empty());
        let status = leased.map(|(name, policy)| {
            let owner = services.services().get(name).and_then(|it| it.owner);
            let each = policy.leases.iter().map(|lease| status(&view, owner, me, lease));
            let first = |status: &LeaseStatus| match status {
                LeaseStatus::Unknown => (0, 0),
                LeaseStatus::Lapses(seconds) => (1, u64::MAX - seconds),
                LeaseStatus::Renewed(seconds) => (2, *seconds),
                LeaseStatus::Free => (3, 0),
            };
            (name.clone(), each.min_by_key(first).unwrap_or(LeaseStatus::Free))
        });
        status.collect()
    }
}

fn status(view: &View, owner: Option<u32>, me: u32, lease: &str) -> LeaseStatus {
    let seconds = |until: Duration| {
        let rest = until.saturating_sub(view.at);
        rest.as_secs() + u64::from(rest.subsec_nanos() > 0)
    };
    if let Some(deadline) = view.own.get(lease).filter(|it| owner == Some(me) && **it > view.at) {
        return LeaseStatus::Renewed(seconds(*deadline));
    }
    let holds = |(node, _): &(&u32, _)| view.lapse(**node, lease).is_none_or(|it| it > view.at);
    let holder = view.peers.iter().filter(holds).max_by_key(|(_, it)| it.lapse);
    match holder {
        _ if !view.has_majority => LeaseStatus::Unknown,
        Some((node, peer))
            if peer.heard + MAX_AGE > view.at && peer.listed.is_some() && owner == Some(*node) =>
        {
            LeaseStatus::Renewed(seconds(peer.deadline))
        }
        Some((_, peer)) => LeaseStatus::Lapses(seconds(peer.lapse.max(view.overhang))),
        None => LeaseStatus::Free,
    }
}

impl Manager {
    /// Precedes each step. `state` is `None` while this node may not act.
    pub(super) fn follow_leases(&mut self, state: Option<&Services>) {
        let Leases { views, follower, guarded, .. } = &mut self.leases;
        let policies = self.node_agent.policies();
        let leased = policies.services.iter().filter(|(_, it)| !it.leases.is_empty());
        let leased = Vec::from_iter(leased.map(|(name, _)| name));
        if follower.is_empty() && !leased.is_empty() {
            let (sender, receiver) = watch::channel(View::default());
            follower.spawn(lease::control::follow(self.paths.run_dir.clone(), sender));
            *views = receiver;
        }
        // The stored services must reach the state before this node copies it.
        let has_stored = |it: &&Services| {
            it.policies().version == policies.version
                && it.missing_guarded(self.me, guarded.get(), |_| false).services.is_empty()
        };
        if let Some(later) = state.filter(has_stored).map(Services::guarded_services) {
            guarded.set(later);
        }
        let facts = LeaseFacts {
            stored: guarded.get().clone(),
            applied: leased.into_iter().filter(|it| self.jobs.is_applied(it)).cloned().collect(),
            is_settled: self.changed.elapsed() >= SETTLED,
            view: self.leases.view(),
        };
        self.node_agent.set_leases(facts);
        let status = self.leases.status(&self.state.shared, self.me);
        if self.leases.shown != status && self.views.receiver_count() > 0 {
            self.leases.shown = status;
            self.views.send_replace(self.view());
        }
    }
}
