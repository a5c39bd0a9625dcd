//! State that the services of this node share: the locks of resources that belong to several
//! services, and what the agents of promotable clones and the service manager tell each other.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{OwnedMutexGuard, watch};

/// The primary of a promotable clone, as the service manager has decided.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Primary {
    /// Name of the node that is, or is about to become, the primary. Empty if there is none.
    pub node: String,
    /// Whether an operator has consented to the promotion of the instance on this node.
    pub is_forced: bool,
    /// Whether the primary is on another node or on none, so that this instance is a secondary.
    pub is_elsewhere: bool,
}

/// The clones whose instance on this node must not be promoted, with the reasons of their agents.
pub type Vetoes = BTreeMap<String, String>;

#[derive(Default)]
pub struct Shared {
    locks: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
    primaries: Mutex<BTreeMap<String, Primary>>,
    vetoes: watch::Sender<Vetoes>,
}

impl Shared {
    /// Sets the primaries, by the names of their clones.
    pub fn set_primaries(&self, primaries: BTreeMap<String, Primary>) {
        *locked(&self.primaries) = primaries;
    }

    /// Subscribes to the vetoes.
    pub fn vetoes(&self) -> watch::Receiver<Vetoes> {
        self.vetoes.subscribe()
    }

    pub(super) fn primary(&self, clone: &str) -> Primary {
        locked(&self.primaries).get(clone).cloned().unwrap_or_default()
    }

    /// The veto against a promotion, unless an operator has overruled it.
    pub(super) fn veto(&self, clone: &str) -> Option<String> {
        self.vetoes.borrow().get(clone).filter(|_| !self.primary(clone).is_forced).cloned()
    }

    pub(super) fn set_veto(&self, clone: &str, reason: Option<String>) {
        self.vetoes.send_if_modified(|vetoes| match reason {
            Some(reason) => vetoes.insert(clone.to_owned(), reason.clone()) != Some(reason),
            None => vetoes.remove(clone).is_some(),
        });
    }

    /// Waits until no other action of the resource runs. Waiters are served in their order.
    pub(super) async fn lock(&self, resource: &str) -> OwnedMutexGuard<()> {
        let lock = {
            let mut locks = locked(&self.locks);
            locks.retain(|_, lock| Arc::strong_count(lock) > 1);
            Arc::clone(locks.entry(resource.to_owned()).or_default())
        };
        lock.lock_owned().await
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
