//! Reads the keys that a configuration names, and checks whether a running node can change to them.
//!
//! Key rotation takes two steps: one version of the configuration names the file of the next key,
//! and a later version names that file as the key. No node may use a key that the others do not
//! have. The content of a key is never shown.

use std::path::{Path, PathBuf};

use confdb::Value;
use confdb::agreed_key::Secret;
use totem::NodeId;
use totem::seal::{ClusterKey, KeyError, Keyring, Seal};

use super::{StartError, files};
use crate::net::cipher::Quick;
use crate::settings::{KeySource, Settings};

/// The keys of a configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::shell) struct Keys {
    /// Key in use.
    pub(in crate::shell) current: ClusterKey,
    /// Next key, for a key change.
    pub(in crate::shell) next: Option<ClusterKey>,
    /// The key file beside a `corosync.conf` that does not use it.
    pub(in crate::shell) authkey: Option<Secret>,
    /// Descriptions of both sources, for messages.
    from: (String, String),
}

impl Keys {
    /// Reads the keys from their sources.
    ///
    /// # Errors
    /// A key file cannot be read, or is too short.
    pub(in crate::shell) fn read(
        current: &KeySource,
        next: Option<&Path>,
    ) -> Result<Self, StartError> {
        let read = |source: &KeySource| files::key(&files::secret(source)?);
        let next = next.map(|path| KeySource::File(path.to_owned()));
        Ok(Self {
            current: read(current)?,
            next: next.as_ref().map(read).transpose()?,
            authkey: None,
            from: (name(current), next.as_ref().map(name).unwrap_or_default()),
        })
    }

    /// Creates the packet encryption with these keys, for this boot of node `me`.
    ///
    /// # Errors
    /// The next key cannot follow the one in use.
    pub(super) fn seal(
        &self,
        cluster: u32,
        me: NodeId,
        boot: u64,
    ) -> Result<Seal<Quick>, StartError> {
        let mut seal = Seal::with_cipher(self.current.clone(), cluster, me, boot);
        self.fits(seal.keys())
            .map_err(|why| StartError::System("seal packets", why.to_string()))?;
        seal.apply_keys(&self.current, self.next.clone())
            .map_err(|why| StartError::System("seal packets", why.to_string()))?;
        Ok(seal)
    }

    /// Fingerprint of both keys in this version of the configuration. Nodes with the same keys have
    /// the same fingerprint.
    pub(in crate::shell) fn mark(&self, cluster: u32, version: u32) -> u64 {
        let mark = |key: &ClusterKey| key.mark(cluster, version.into());
        // Rotated, so that the same key in both places does not cancel out.
        mark(&self.current).rotate_left(1) ^ self.next.as_ref().map_or(0, mark)
    }

    /// Returns the keys that a node holds, with the origin of these.
    pub(in crate::shell) fn held(&self, held: &Keyring) -> Self {
        let (current, next) = (held.current().clone(), held.next().cloned());
        Self { current, next, ..self.clone() }
    }

    /// Checks whether a node with the `held` keys can change to these keys.
    ///
    /// # Errors
    /// The key that cannot be used, and the reason.
    pub(in crate::shell) fn fits(&self, held: &Keyring) -> Result<(), UnusableKey> {
        held.change(&self.current, self.next.as_ref()).map(drop).map_err(|why| {
            let known = self.current == *held.current() || held.next() == Some(&self.current);
            let name = if known { &self.from.1 } else { &self.from.0 };
            UnusableKey { name: name.clone(), why }
        })
    }
}

/// A running node cannot change to the key with this name.
#[derive(Debug, thiserror::Error)]
#[error("{name}: {why}")]
pub(crate) struct UnusableKey {
    name: String,
    why: KeyError,
}

/// The `authkey` for a `corosync.conf` without encryption, unless other users can read it.
pub(super) fn authkey(settings: &Settings, conf: &Path) -> Option<Secret> {
    let named = settings.shown.keys.iter().rfind(|(key, _)| key == "totem.keyfile");
    let named = named.map(|(_, path)| path).and_then(Value::as_text);
    let file = KeySource::File(named.map_or_else(|| conf.with_file_name("authkey"), PathBuf::from));
    if settings.key.is_secret() || files::exposed(&file).is_some() {
        return None;
    }
    Secret::new(files::secret(&file).ok()?)
}

/// The files of the key and of the next one.
pub(in crate::shell) fn key_files(settings: &Settings) -> Vec<PathBuf> {
    let current = if let KeySource::File(path) = &settings.key { Some(path) } else { None };
    current.into_iter().chain(&settings.next_key).cloned().collect()
}

/// Key files that users other than the owner can read. The daemon warns about them.
pub(super) fn exposed(settings: &Settings) -> Vec<PathBuf> {
    let next = settings.next_key.clone().map(KeySource::File);
    let sources = [Some(&settings.key), next.as_ref()].into_iter().flatten();
    sources.filter_map(files::exposed).map(Path::to_owned).collect()
}

fn name(source: &KeySource) -> String {
    match source {
        KeySource::Name(_) => "the key derived from the cluster's name".to_owned(),
        KeySource::Configured(_) => "the key in the configuration".to_owned(),
        KeySource::File(path) => format!("key file {}", path.display()),
    }
}

#[cfg(test)]
mod tests;
