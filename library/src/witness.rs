//! The witness of a node: its settings, and the session that all replicas of the node share.

mod eviction;
mod ownership;
#[cfg(feature = "witness")]
pub(crate) mod settings;

use std::collections::BTreeSet;
use std::time::Duration;

use thiserror::Error;
use witness::rule::{Arbiter, Claim, Standing};
use witness::session::{Health, Session};

use self::ownership::Owner;
use crate::replica::Place;
use crate::replication::{Core, Input, PEER_TIMEOUT, Reading, State};

/// The end of the group name of the lease table.
const LEASE_TABLE: &str = "/leases/all";

/// Maximum number of maps and machines in the record, which never loses a topic. Twice as many
/// fit beside the leases, because a node counts them in the last record that it has read.
pub(crate) const MAX_TOPICS: usize = 50;

/// Why the failure of a voter could stop a replica, although its node has a witness.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum Risk {
    /// This replica has the only current state.
    #[error("this node continues alone, and has the only current state: start the other voter")]
    Alone,
    /// The last access of this node to the witness has failed, for this reason. A node that does
    /// not use the witness also reports this until its first write, and after a change of voters.
    #[error("the witness fails, so the failure of the other voter would stop this node: {0}")]
    Witness(String),
    /// This is normal for a moment after each change of the members.
    #[error(
        "the witness has not confirmed both voters: if this lasts, check that both reach the same \
         witness"
    )]
    Unconfirmed,
    /// The voters have not agreed on this witness.
    #[error("the witness is not in use: it needs exactly two voters, which both have its address")]
    Unused,
    /// The witness has 50 other maps and machines, so this one needs both voters. A name keeps its
    /// place after it is closed.
    #[error(
        "the witness has {MAX_TOPICS} other maps and machines, so this one needs both voters: use \
         fewer names, and then a new URL for the witness"
    )]
    Full,
    /// The witness lists a node that is not a voter. Usually it has not yet stored the removal.
    #[error(
        "the witness lists node {0}, which is not a voter here and could continue alone: if it was \
         removed, keep it stopped and check the witness"
    )]
    Removed(u32),
    /// The record has the [id](crate::ClusterId) of another cluster, so this one does not use it.
    #[error("the witness belongs to cluster {0}, so this one needs both voters: use a new URL")]
    OtherCluster(crate::ClusterId),
}

/// The risks for one replica that follow from the state of the witness.
#[derive(Debug, Default)]
pub(crate) struct Risks {
    pub(crate) removed: Option<Risk>,
    /// Why the witness cannot confirm the replica: it fails, is full, or is another cluster's.
    pub(crate) obstacle: Option<Risk>,
}

/// The access of a node to its witness. Each replica has a topic, which is the name of its group.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    pub(crate) session: Session,
    /// Identifies the witness, and is not 0.
    pub(crate) address: u64,
}

impl Access {
    /// Passes the state of the witness to a replica, and returns the risks that it causes.
    pub(crate) fn read<S: State>(&self, place: &Place, core: &mut Core<S>) -> Risks {
        let (topic, voters) = (&*place.group, place.host.views().voters());
        let identity = place.overview.identity();
        self.session.read(|state| {
            let (arbiter, owner) = (&state.arbiter, Owner::of(&state.arbiter, identity));
            let failure = match &state.health {
                Health::Failing(why) => Some(Risk::Witness(why.to_string())),
                Health::Unknown | Health::Working => None,
            };
            let delay = if is_limited(topic) { delay(arbiter) } else { Duration::ZERO };
            let (is_failing, is_foreign) = (failure.is_some(), matches!(owner, Owner::Other(_)));
            core.handle(Input::Witness(Reading { topic, arbiter, is_failing, is_foreign, delay }));
            core.handle(Input::Room(
                owner == Owner::Own && has_room(topic, arbiter, &state.health),
            ));
            if let Owner::Other(id) = owner {
                return Risks { removed: None, obstacle: Some(Risk::OtherCluster(id)) };
            }
            let removed = eviction::first_removed(arbiter, &voters).map(Risk::Removed);
            let is_unsure = is_unused(core) && !eviction::has_barrier(arbiter, &voters);
            let unsure = || Risk::Witness("it has not confirmed a write yet".to_owned());
            let failure = failure.or_else(|| is_unsure.then(unsure));
            let is_full = is_limited(topic)
                && !arbiter.topics().contains_key(topic)
                && arbiter.topics().keys().filter(|it| is_limited(it)).count() >= MAX_TOPICS;
            Risks { removed, obstacle: is_full.then_some(Risk::Full).or(failure) }
        })
    }

    pub(crate) fn write<S: State>(&self, place: &Place, core: &mut Core<S>) {
        let (group, identity) = (&*place.group, place.overview.identity());
        if let Some(identity) = identity.filter(|_| group.ends_with(LEASE_TABLE)) {
            self.take_ownership(place.node, identity, core.wait().is_none());
        }
        let is_own = self.is_own(identity);
        self.update_barrier(&place.host.views().voters(), is_own && is_unused(core));
        if core.has_new_claim() {
            let health = self.session.read(|state| state.health.clone());
            self.session.change(|arbiter| {
                // A replica on another thread may have taken the last place.
                core.handle(Input::Room(is_own && has_room(group, arbiter, &health)));
                core.write_witness(group, arbiter);
            });
        }
    }

    /// Whether the record has these groups, and no other node is or may become current.
    pub(crate) fn lists_only(&self, node: u32, groups: &[String]) -> bool {
        let is_own =
            |topic: &str, claim: &Claim| !is_group(topic) || claim.copies.keys().eq([&node]);
        self.session.read(|state| {
            let topics = state.arbiter.topics();
            groups.iter().all(|group| topics.contains_key(group))
                && topics.iter().all(|(topic, claim)| is_own(topic, claim))
                && state.arbiter.claims().all(|(topic, claim, _)| is_own(topic, claim))
        })
    }
}

/// Whether a replica works without a claim, so that it never writes the record.
fn is_unused<S: State>(core: &Core<S>) -> bool {
    core.risk() == Some(Risk::Unused)
}

/// Whether a topic belongs to a replica.
fn is_group(topic: &str) -> bool {
    topic.contains('/')
}

/// Whether a topic counts for [`MAX_TOPICS`].
fn is_limited(topic: &str) -> bool {
    is_group(topic) && !topic.ends_with(LEASE_TABLE)
}

/// Whether a group has a place in the record, or may take one. Only a node that has read the
/// record can count the places.
fn has_room(group: &str, arbiter: &Arbiter, health: &Health) -> bool {
    let recorded = || arbiter.topics().keys().map(String::as_str);
    let taken = || recorded().chain(arbiter.claims().map(|(topic, ..)| topic));
    !is_limited(group)
        || taken().any(|topic| topic == group)
        || (*health == Health::Working
            && taken().filter(|it| is_limited(it)).collect::<BTreeSet<_>>().len() < MAX_TOPICS)
}

/// In a partition, the side that wins the leases should win the maps, too. So they follow it.
fn delay(arbiter: &Arbiter) -> Duration {
    let mut alone = arbiter.claims().filter(|(_, claim, _)| claim.copies.len() == 1);
    match alone.find(|(topic, ..)| topic.ends_with(LEASE_TABLE)) {
        Some((.., Standing::Granted)) => Duration::ZERO,
        Some((.., Standing::Pending)) => Duration::MAX,
        Some((.., Standing::Outdated(_))) => 4 * PEER_TIMEOUT,
        Some(_) | None => PEER_TIMEOUT,
    }
}

/// Runs a session until its node has stopped.
#[cfg(any(feature = "witness", feature = "testing"))]
pub(crate) async fn serve<T>(session: impl Future<Output = T>, mut views: crate::Views) {
    tokio::select! {
        biased;
        () = async { while views.next().await.is_some() {} } => {}
        _ = session => {}
    }
}
