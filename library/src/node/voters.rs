//! The calls that add and remove voters, and the conditions that each change waits for.
//!
//! A change is a [record](crate::voter_list) in the log. The ring follows the record, and the seats
//! of each replica follow the ring.
//!
//! **A record that the ring refuses disables nothing.** The caller first tries an addition on its
//! own node, and withdraws it if another node refuses it. If the caller has failed, the status
//! reports the record, and the removal of that voter withdraws it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{sleep_until, timeout};
use tracing::{debug, warn};

use super::{Node, Registry};
use crate::configuration::{self, Configuration, DEFAULT_FAILURE_TIMEOUT, InUse, Proposal};
use crate::group::short_name;
use crate::leader::table::Table;
use crate::overview::{Overview, Summary};
use crate::replication::wire::Seats;
use crate::replication::{REQUEST_TIMEOUT, Seating};
use crate::voter_list::VoterList;
use crate::witness::Access;
use crate::{Error, Replica, View, Wait};

/// Interval at which a node compares the ring with the record.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time that a removal waits for the change of the seats.
const UNSEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// Completes the changes whose caller has failed, until the table stops.
pub(super) async fn follow(table: Replica<Table>, overview: Arc<Overview>) {
    let (host, mut seen, mut aligned) = (&table.host, None, None);
    let is_refused = &overview.has_refused_voters;
    while table.ready().await.is_ok() {
        let now = Some((table.read_local(VoterList::recorded), host.views().current().voters));
        // The caller of a change has one interval for it.
        if now == seen && now != aligned {
            match align(&table).await {
                Ok(()) => {
                    aligned.clone_from(&now);
                    is_refused.store(false, Ordering::Relaxed);
                }
                Err(why) if is_refused.swap(true, Ordering::Relaxed) => debug!("no change: {why}"),
                Err(why) => warn!("the last change of the voters is not in use: {why}"),
            }
        }
        seen = now;
        sleep_until(host.instant(host.now() + CHECK_INTERVAL)).await;
    }
}

/// Gives the ring the list of the log. The ring is ahead only after a change by release 0.5.
async fn align(table: &Replica<Table>) -> Result<(), Error> {
    let in_use = table.host.configuration().await?;
    let Some(running) = in_use.embedded() else { return Ok(()) };
    match table.read_local(VoterList::recorded) {
        Some(VoterList { version, voters }) if version > running.version => {
            table.host.reconfigure(Configuration { version, voters, ..running.clone() }).await?;
        }
        Some(list) if list == VoterList::of(running) => {}
        Some(list) if list.version == running.version => {
            record(table, &VoterList { version: list.version + 1, ..list }).await?;
        }
        None if running.version == 1 => {}
        Some(_) | None => record(table, &VoterList::of(running)).await?,
    }
    while let Some(command) = table.read_local(VoterList::cleanup) {
        table.submit(command).await?;
    }
    Ok(())
}

/// Commits a list. Fails if another one has this version or a later one.
async fn record(table: &Replica<Table>, list: &VoterList) -> Result<(), Error> {
    table.submit(table.read_local(|it| it.add_record(&list.record(), table.node))).await?;
    let is_in_force = table.read_local(VoterList::recorded).as_ref() == Some(list);
    if is_in_force { Ok(()) } else { Err(Error::Unavailable(Wait::Change)) }
}

/// Withdraws the addition of voter `id` if the ring lacks it. Returns whether it did.
async fn withdraw(table: &Replica<Table>, id: u32) -> Result<bool, Error> {
    let in_use = table.host.configuration().await?;
    let (Some(running), Some(mut list)) =
        (in_use.embedded(), table.read_local(VoterList::recorded))
    else {
        return Ok(false);
    };
    let is_addition = list.voters.remove(&id).is_some() && list.voters == running.voters;
    if !is_addition || list.version <= running.version {
        return Ok(false);
    }
    record(table, &VoterList { version: list.version + 1, ..list }).await?;
    // Every voter repeats this step.
    let _ = align(table).await;
    Ok(true)
}

/// Records a change that concerns voter `id`, and passes it to the ring.
async fn change(table: &Replica<Table>, list: &VoterList, id: u32) -> Result<(), Error> {
    record(table, list).await?;
    match align(table).await {
        Ok(()) => Ok(()),
        Err(why @ Error::Invalid(_)) if withdraw(table, id).await == Ok(true) => Err(why),
        Err(_) => Err(Error::OutcomeUnknown),
    }
}

impl Node {
    /// Adds a voter to the running cluster, as an entry of its log. Start the new node afterwards:
    /// it counts when it has caught up. The next change waits for up to 5 seconds until that node
    /// has a vote in all replicas that are open here. Add the voter to the settings for later
    /// starts, too. A map or machine that is closed does not move to the new voter.
    ///
    /// Cancel safe: the change takes effect completely or not at all, and can be repeated.
    ///
    /// # Errors
    /// [`Error::Unavailable`] without a majority or during another change. [`Error::Invalid`] if
    /// too few voters run, a voter cannot use the address, or the cluster has daemons as members.
    /// [`Error::OutcomeUnknown`] if the change may still take effect; the call can be repeated. The
    /// error that has stopped an open map or machine.
    pub async fn add_voter(&self, id: u32, host: &str) -> Result<(), Error> {
        self.set_voter(id, Some(host)).await
    }

    /// Removes a voter that has stopped, or undoes the addition of one that has never started.
    /// Waits and can be cancelled like [`Node::add_voter`].
    ///
    /// One of two voters is no majority, and needs a recovery, unless it
    /// continues alone with a witness in all maps and machines. The call waits for up to 5 seconds
    /// until the witness has stored the removal. After that, keep the node stopped until
    /// [`crate::NodeStatus::risk`] is `None` or [`crate::Risk::Unused`].
    ///
    /// # Errors
    /// [`Error::Invalid`] if that node runs, or a map or machine is closed and not
    /// [retired](Node::retire). Those of [`Node::add_voter`].
    pub async fn remove_voter(&self, id: u32) -> Result<(), Error> {
        self.set_voter(id, None).await?;
        if let Registry { witness: Some(witness), host, .. } = &self.0.registry {
            // The removal is in force without the witness. The status reports the risk.
            let _ = timeout(REQUEST_TIMEOUT, witness.until_evicted(id, host.views())).await;
        }
        Ok(())
    }

    async fn set_voter(&self, id: u32, name: Option<&str>) -> Result<(), Error> {
        self.check_is_voter()?;
        let (host, table) = (&self.0.registry.host, self.0.leases.table().clone());
        let changing = Arc::clone(&self.0.changing).lock_owned().await;
        // A mistake in the arguments needs no majority.
        configuration::with_voter(&host.configuration().await?, id, name)?;
        table.read(|_| ()).await?;
        if let Err(why) = align(&table).await {
            if name.is_none() && matches!(why, Error::Invalid(_)) && withdraw(&table, id).await? {
                return self.check_has_no_vote(id, name).await;
            }
            return Err(Error::Unavailable(Wait::Change));
        }
        let in_use = host.configuration().await?;
        let Some(Proposal { configuration, before }) =
            configuration::with_voter(&in_use, id, name)?
        else {
            return self.check_has_no_vote(id, name).await;
        };
        self.wait_for_seats(&before, id).await?;
        if name.is_some() {
            self.check_running(before.len())?;
            host.try_configuration(configuration.clone()).await?;
        } else {
            self.prepare_removal(id, &in_use, before.len()).await?;
        }
        let result = self.detach(async move {
            let _changing = changing;
            change(&table, &VoterList::of(&configuration), id).await
        });
        result.await.unwrap_or(Err(Error::OutcomeUnknown))?;
        if name.is_none() {
            self.wait_until_unseated(id).await;
        }
        Ok(())
    }

    /// Fails if the members would be no majority with one more than these voters. A single voter
    /// has none until the second one starts.
    fn check_running(&self, voters: usize) -> Result<(), Error> {
        let running = self.0.registry.host.views().current().members.len();
        if voters == 1 || 2 * running > voters + 1 {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "only {running} of the {} voters would be running: first start the others, or remove \
             those that are gone",
            voters + 1
        )))
    }

    async fn prepare_removal(&self, id: u32, in_use: &InUse, voters: usize) -> Result<(), Error> {
        self.wait_until_gone(id, in_use).await;
        self.check_stopped(id).await?;
        if voters == 2 {
            self.wait_until_sufficient(id).await?;
        }
        let seats = self.0.registry.overview.get(&self.0.lease_group).unwrap_or_default().seats;
        if seats.contains_key(&id) { self.check_copies(id, seats) } else { Ok(()) }
    }

    /// Fails if a removed node keeps its seat for now.
    async fn check_has_no_vote(&self, id: u32, name: Option<&str>) -> Result<(), Error> {
        if name.is_some() {
            return Ok(());
        }
        self.wait_until_unseated(id).await;
        let seats = self.0.registry.overview.get(&self.0.lease_group).unwrap_or_default().seats;
        if seats.contains_key(&id) { Err(Error::Unavailable(Wait::Change)) } else { Ok(()) }
    }

    /// Fails if a group is closed. Its seats could not follow the removal of node `id`.
    fn check_copies(&self, id: u32, mut seats: Seats) -> Result<(), Error> {
        let overview = &self.0.registry.overview;
        if self.0.registry.host.storage(&self.0.lease_group).is_none() {
            return Ok(());
        }
        seats.remove(&id);
        let missing = overview.catalog.missing_copies(&seats, |it| overview.get(it).is_some());
        missing.first().map_or(Ok(()), |problem| Err(Error::Invalid(problem.to_string())))?;
        let needed = overview.catalog.needed_groups();
        needed.iter().find(|it| overview.get(it).is_none()).map_or(Ok(()), |group| {
            Err(Error::Invalid(format!(
                "{} is closed, and would still count the vote of node {id}: open it on all \
                 voters, or retire the name",
                short_name(group)
            )))
        })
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
        warn!(
            "node {id} may have later writes: start it, or recover from the state_dir of this one"
        );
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
