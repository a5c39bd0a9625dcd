//! The calls that add and remove voters, and the conditions that each change waits for.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep_until, timeout};
use tracing::warn;

use super::{Node, Registry};
use crate::configuration::{self, DEFAULT_FAILURE_TIMEOUT, InUse};
use crate::overview::Summary;
use crate::replication::wire::Seats;
use crate::replication::{REQUEST_TIMEOUT, Seating};
use crate::witness::Access;
use crate::{Error, View, Wait};

/// Interval at which a forced removal repeats its consent.
const CONSENT_INTERVAL: Duration = Duration::from_millis(50);

/// Time that a removal waits for the change of the seats.
const UNSEAT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Change<'a> {
    /// Adds a voter with this address.
    Add(&'a str),
    Remove,
    ForceRemove,
}

impl Node {
    /// Adds a voter to the running cluster. Start the new node afterwards. The next change waits
    /// for up to 5 seconds until that node has a vote in all replicas that are open here. Nodes
    /// with a state directory store the new list, and a majority has done so when the call
    /// succeeds. Add the voter to the settings for later starts, too. A map or machine that is
    /// closed does not move to the new voter.
    ///
    /// Cancel safe: the change takes effect completely or not at all, and can be repeated.
    ///
    /// # Errors
    /// [`Error::Unavailable`] without quorum or during another change. [`Error::Invalid`] if the
    /// cluster refuses the change for another reason, or has daemons as members.
    /// [`Error::OutcomeUnknown`] if no majority confirms the change; the call can be repeated.
    /// [`Error::Io`] if the change is in force, and this node cannot store it. The error that has
    /// stopped an open map or machine.
    pub async fn add_voter(&self, id: u32, host: &str) -> Result<(), Error> {
        self.check_is_voter()?;
        self.set_voter(id, Change::Add(host)).await
    }

    /// Removes a voter that has stopped, or undoes the addition of one that has never started.
    /// Waits and can be cancelled like [`Node::add_voter`]. During [`Wait::FirstStart`], success
    /// only means that this node has stored the list. The first start stores it on the others.
    ///
    /// One of two voters is no majority, and needs [`Node::force_remove_voter`], unless it
    /// continues alone with a witness in all maps and machines. The call waits for up to 5 seconds
    /// until the witness has stored the removal. After that, keep the node stopped until
    /// [`crate::NodeStatus::risk`] is `None` or [`crate::Risk::Unused`].
    ///
    /// # Errors
    /// [`Error::Invalid`] if a remaining voter lacks a [closed](crate::Condition::Closed) map or
    /// machine. Those of [`Node::add_voter`].
    pub async fn remove_voter(&self, id: u32) -> Result<(), Error> {
        self.check_is_voter()?;
        self.set_voter(id, Change::Remove).await?;
        self.wait_for_eviction(id).await;
        Ok(())
    }

    /// Removes the other one of two voters without a majority, and accepts the loss of its vote for
    /// the leases. That node must never run with its state again: it could lead, too. Each map and
    /// machine that then waits with [`Wait::StateLost`] needs its own `accept_loss`.
    ///
    /// Cancel safe: the call can be repeated.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there is a third voter, or node `id` is running.
    /// [`Error::Unavailable`] if this node has no state. Those of [`Node::accept_loss`].
    pub async fn force_remove_voter(&self, id: u32) -> Result<(), Error> {
        self.check_is_voter()?;
        let (host, table) = (&self.0.registry.host, self.0.leases.table());
        let voters = host.views().voters();
        if self.leases_summary().seating == Seating::Empty || voters.is_empty() {
            return Err(Error::Unavailable(table.status().waiting.unwrap_or(Wait::Majority)));
        } else if voters.iter().any(|voter| ![id, self.id()].contains(voter)) {
            return Err(Error::Invalid("there are more than two voters: call remove_voter".into()));
        } else if voters.contains(&id) {
            self.set_voter(id, Change::ForceRemove).await?;
        }
        // The table shows the loss after its next election.
        let deadline = host.now() + REQUEST_TIMEOUT;
        while let Err(why) = table.accept_loss().await {
            if !matches!(why, Error::Unavailable(_)) || host.now() >= deadline {
                return Err(why);
            }
            sleep_until(host.instant(host.now() + CONSENT_INTERVAL)).await;
        }
        self.wait_for_eviction(id).await;
        Ok(())
    }

    fn leases_summary(&self) -> Summary {
        self.0.registry.overview.get(&self.0.lease_group).unwrap_or_default()
    }

    async fn wait_for_eviction(&self, id: u32) {
        if let Registry { witness: Some(witness), host, .. } = &self.0.registry {
            // The removal is in force without the witness. The status reports the risk.
            let _ = timeout(REQUEST_TIMEOUT, witness.until_evicted(id, host.views())).await;
        }
    }

    async fn set_voter(&self, id: u32, change: Change<'_>) -> Result<(), Error> {
        let name = if let Change::Add(name) = change { Some(name) } else { None };
        let host = Arc::clone(&self.0.registry.host);
        let changing = Arc::clone(&self.0.changing).lock_owned().await;
        let (mut in_use, is_removal) = (host.configuration().await?, name.is_none());
        if configuration::with_voter(&in_use, id, name)?.is_none() && self.may_be_outdated() {
            self.confirm_voters(is_removal).await?;
            in_use = host.configuration().await?;
        }
        let Some(mut proposal) = configuration::with_voter(&in_use, id, name)? else {
            if is_removal {
                self.check_has_no_vote(id)?;
            }
            return host.store_voters().await.map_err(Error::after_voter_change);
        };
        if is_removal && proposal.before.len() == 2 {
            if change == Change::Remove {
                self.wait_until_sufficient(id).await?;
            }
            proposal.force = true;
        } else {
            // Otherwise two unconfirmed versions on one disk could outrank a later confirmed one.
            self.confirm_voters(is_removal).await?;
            self.wait_for_seats(&proposal.before, id).await?;
            if is_removal {
                self.wait_until_gone(id, &in_use).await;
            }
        }
        let needs_quorum = !proposal.force;
        if change == Change::Remove {
            let seats = self.leases_summary().seats;
            if seats.contains_key(&id) {
                self.check_copies(id, seats)?;
            } else if !seats.is_empty() {
                // The seats have confirmed the list, but the ring counts a voter that never
                // started.
                proposal.force |= !self.view().await.quorate;
            }
        }
        let change = self.detach(async move {
            let _changing = changing;
            host.reconfigure(proposal).await
        });
        let result = change.await.unwrap_or(Err(Error::OutcomeUnknown));
        if result.is_ok() {
            self.0.registry.host.store_voters().await.map_err(Error::after_voter_change)?;
            if needs_quorum {
                self.confirm_voters(is_removal).await.map_err(|_| Error::OutcomeUnknown)?;
                if is_removal {
                    self.wait_until_unseated(id).await;
                }
            }
            return Ok(());
        } else if !matches!(result, Err(Error::Invalid(_))) {
            return result;
        } else if self.0.registry.host.configuration().await? != in_use {
            return Err(Error::Unavailable(Wait::Change));
        }
        self.explain_refusal(id, is_removal, needs_quorum).await.and(result)
    }

    /// Fails if the view shows why the ring has refused a change.
    async fn explain_refusal(
        &self,
        id: u32,
        is_removal: bool,
        needs_quorum: bool,
    ) -> Result<(), Error> {
        let view = self.view().await;
        let (running, voters) = (view.members.len(), view.voters.len() + 1);
        if needs_quorum && !view.quorate {
            Err(Error::Unavailable(Wait::Majority))
        } else if is_removal {
            self.check_stopped(id).await
        } else if needs_quorum && 2 * running <= voters {
            Err(Error::Invalid(format!(
                "only {running} of the {voters} voters would be running: first start the others, \
                 or remove those that are gone"
            )))
        } else {
            Ok(())
        }
    }

    /// Fails if a node may keep its vote, because only the list of the program lacks it.
    fn check_has_no_vote(&self, id: u32) -> Result<(), Error> {
        let Registry { host, overview, witness, .. } = &self.0.registry;
        if witness.is_none() || host.views().proves_removals(&host.views().voters()) {
            return Ok(());
        }
        match overview.get(&self.0.lease_group).map(|it| it.seating) {
            Some(Seating::Changing) => Err(Error::Unavailable(Wait::Change)),
            Some(Seating::Stable(seats)) if seats.contains(&id) => Err(Error::Invalid(format!(
                "node {id} has a vote, but this node has lost its list of voters: first start \
                 that node, or call add_voter for it"
            ))),
            Some(Seating::Stable(_) | Seating::Empty) | None => Ok(()),
        }
    }

    /// Waits until a majority has stored the voters in use. Each replica stores them before it
    /// acknowledges an entry.
    ///
    /// A removal does not wait for a first start, which may need that removal. An addition does,
    /// or the first start would wait for the new node.
    async fn confirm_voters(&self, is_removal: bool) -> Result<(), Error> {
        let (Registry { host, overview, .. }, table) = (&self.0.registry, self.0.leases.table());
        let is_empty = |table: Summary| table.seating == Seating::Empty;
        if !is_removal || !overview.get(&self.0.lease_group).is_none_or(is_empty) {
            return table.store().await;
        }
        // Until then, a running cluster with another list may still find this node.
        sleep_until(host.instant(overview.founding.listens_until)).await;
        let mut store = std::pin::pin!(table.store());
        loop {
            let changed = table.changed();
            if table.status().waiting == Some(Wait::FirstStart) {
                return table.check();
            }
            tokio::select! {
                biased;
                result = &mut store => return result,
                () = changed => {}
            }
        }
    }

    /// Fails if the removal of node `id` could take a copy of a closed group that another seat
    /// lacks.
    fn check_copies(&self, id: u32, mut seats: Seats) -> Result<(), Error> {
        let overview = &self.0.registry.overview;
        if self.0.registry.host.storage(&self.0.lease_group).is_none() {
            return Ok(());
        }
        seats.remove(&id);
        let missing = overview.catalog.missing_copies(&seats, |it| overview.get(it).is_some());
        missing.first().map_or(Ok(()), |problem| Err(Error::Invalid(problem.to_string())))
    }

    /// Whether the voters may have changed without this node.
    fn may_be_outdated(&self) -> bool {
        let table = self.0.registry.overview.get(&self.0.lease_group);
        table.is_none_or(|table| !table.is_only_voter)
    }

    async fn view(&self) -> View {
        self.views().next().await.unwrap_or_default()
    }

    /// Gives the ring the time to notice that a node has just stopped. Writes do not wait for that.
    async fn wait_until_gone(&self, id: u32, in_use: &InUse) {
        let limit = 2 * in_use.failure_timeout().unwrap_or(DEFAULT_FAILURE_TIMEOUT);
        let (mut views, has_node) =
            (self.views(), |it: View| it.members.iter().any(|it| it.id == id));
        let _ = timeout(limit, async { while views.next().await.is_some_and(has_node) {} }).await;
    }

    /// Gives the replicas the time to take the seat of a removed voter. If that node starts
    /// earlier, their reports do not show it that it is refused.
    async fn wait_until_unseated(&self, id: u32) {
        let is_unseated = |replica: &Summary| match &replica.seating {
            Seating::Empty => true,
            Seating::Changing => false,
            Seating::Stable(nodes) => !nodes.contains(&id),
        };
        // The removal is in force in any case.
        let _ = timeout(UNSEAT_TIMEOUT, self.0.registry.overview.until_all(is_unseated)).await;
    }

    async fn check_stopped(&self, id: u32) -> Result<(), Error> {
        if self.view().await.members.iter().any(|member| member.id == id) {
            return Err(Error::Invalid(format!(
                "node {id} is running: stop it before you remove it"
            )));
        }
        Ok(())
    }

    /// Waits until this node may continue without the only other voter. There is no majority for
    /// that, and node `id` could decide the same, so the call fails unless that node has no seat
    /// or this node continues alone with the leases and with each map and machine. The record does
    /// not prove that: an eviction can leave an outdated copy as the only one of a topic.
    async fn wait_until_sufficient(&self, id: u32) -> Result<(), Error> {
        let Registry { overview, witness, .. } = &self.0.registry;
        let until = overview.until(|replicas| {
            let is_current = |group: &String| {
                replicas.get(group).is_some_and(|it| it.is_alone || it.is_only_voter)
            };
            let has_all = |witness: &Access| {
                let groups = overview.catalog.needed_groups();
                groups.iter().all(is_current) && witness.lists_only(self.id(), &groups)
            };
            replicas.get(&self.0.lease_group).is_some_and(|table| {
                table.is_only_voter || (table.is_alone && witness.as_ref().is_some_and(has_all))
            })
        });
        if timeout(REQUEST_TIMEOUT, until).await.is_ok() {
            return Ok(());
        }
        self.check_stopped(id).await?;
        warn!("one of two voters is no majority: if node {id} is gone, call force_remove_voter");
        Err(Error::Unavailable(Wait::Majority))
    }

    /// Waits until the previous change is complete in all replicas, unless that of node `id` undoes
    /// it. So the seats and the configuration differ by one node at most, and their majorities
    /// overlap.
    async fn wait_for_seats(&self, voters: &[u32], id: u32) -> Result<(), Error> {
        let overview = &self.0.registry.overview;
        let is_settled = |replica: &Summary| match &replica.seating {
            Seating::Empty => true,
            Seating::Changing => false,
            Seating::Stable(nodes) => {
                nodes == voters || nodes.contains(&id) != voters.contains(&id)
            }
        };
        if let Ok(result) = timeout(REQUEST_TIMEOUT, overview.until_all(is_settled)).await {
            return result;
        }
        let groups = overview.exceptions(is_settled);
        warn!(?groups, "the voters stay unchanged: not all of them have a vote in these groups");
        Err(Error::Unavailable(if self.view().await.quorate {
            Wait::Change
        } else {
            Wait::Majority
        }))
    }
}
