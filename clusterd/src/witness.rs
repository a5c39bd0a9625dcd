//! The witness of a node: its settings, and the session that all replicas of the node share.

#[cfg(feature = "witness")]
pub(crate) mod settings;

use std::time::Duration;

use thiserror::Error;
use witness::internal::rule::{Arbiter, Standing};
use witness::internal::session::{Health, Session};

use crate::replication::{Core, PEER_TIMEOUT, State};

/// The end of the group name of the lease table.
const LEASE_TABLE: &str = "/leases/all";

/// Why the failure of a voter could stop a replica, although its node has a witness.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum Risk {
    /// This replica has the only current state.
    #[error("this node continues alone, and has the only current state: start the other voter")]
    Alone,
    /// The last access of this node to the witness has failed, for this reason.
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
}

/// The access of a node to its witness. Each replica has a topic, which is the name of its group.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    pub(crate) session: Session,
    /// Identifies the witness, and is not 0.
    pub(crate) address: u64,
}

impl Access {
    /// Passes the state of the witness to a replica, and returns the reason if the witness fails.
    pub(crate) fn read<S: State>(&self, group: &str, core: &mut Core<S>) -> Option<String> {
        self.session.read(|state| {
            let failure = match &state.health {
                Health::Failing(why) => Some(why.to_string()),
                Health::Unknown | Health::Working => None,
            };
            core.read_witness(group, &state.arbiter, failure.is_some());
            if !group.ends_with(LEASE_TABLE) {
                core.delay_claims(delay(&state.arbiter));
            }
            failure
        })
    }

    pub(crate) fn write<S: State>(&self, group: &str, core: &mut Core<S>) {
        if core.has_new_claim() {
            self.session.change(|arbiter| core.write_witness(group, arbiter));
        }
    }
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
