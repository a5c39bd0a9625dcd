//! Changes the encryption keys of the cluster at runtime, and logs each step.

use totem::NodeSet;
use totem::seal::{ClusterKey, KeyError, KeyId, Keyring};
use tracing::info;

use super::Net;

impl Net {
    /// Encryption keys of the cluster.
    #[must_use]
    pub const fn keys(&self) -> &Keyring {
        self.transport.seal.keys()
    }

    /// Applies the current and the next key of a new configuration.
    ///
    /// # Errors
    /// The change would cut off this node or others. The keys are unchanged in this case.
    pub fn apply_configured_keys(
        &mut self,
        current: &ClusterKey,
        next: Option<ClusterKey>,
    ) -> Result<(), KeyError> {
        let id = |key: Option<&ClusterKey>| key.map(ClusterKey::id);
        let (known, expected) = (self.keys().current().id(), id(self.keys().next()));
        self.transport.seal.apply_keys(current, next)?;
        self.note_key(known);
        match (expected, id(self.keys().next())) {
            (before, Some(next)) if before != Some(next) => {
                info!(target: "TOTEM", "accepting key {next}, which will be the next one");
            }
            (Some(before), None) if self.keys().current().id() != before => {
                info!(target: "TOTEM", "key {before} is no longer the next one");
            }
            (_, _) => {}
        }
        Ok(())
    }

    /// Deletes the previous key once all `members` encrypt with the new one.
    pub fn retire_key(&mut self, members: &NodeSet) {
        if self.transport.seal.retire(members) {
            let current = self.keys().current().id();
            info!(target: "TOTEM", "all nodes encrypt with key {current}, deleted the old key");
        }
    }

    pub(super) fn note_key(&self, before: KeyId) {
        let current = self.keys().current().id();
        if current != before {
            info!(target: "TOTEM", "now encrypting with key {current} (was {before})");
        }
    }
}
