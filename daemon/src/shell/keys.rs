//! Connects the key agreement of the stack to the configuration, the sockets and the disk.
//!
//! The agreement runs while the configuration has the key that is derived from the cluster's name.
//! Checks and fingerprints of the configuration see that key, and only the packets have another.

mod crypto;
pub(super) mod files;
mod holders;

use std::path::PathBuf;

use confdb::agreed_key::{KeyRecord, Secret};
use confdb::cluster::identity::name_key;
use totem::Instant;
use totem::seal::{ClusterKey, KeyError, Keyring};

use self::crypto::SystemCrypto;
use self::files::{Done, Job};
use super::Shell;
use super::start::keys::Keys;
use crate::ipc::translate::context::KeyState;
use crate::net::OutsiderEvent;
use crate::stack::KeySetup;
use crate::stack::effect::KeyJob;

/// The shell's state about the keys. An embedded node, or one without a configuration, has none.
#[derive(Debug)]
pub(super) struct KeyOwner {
    /// Name of the cluster at the start.
    cluster: String,
    lib_dir: PathBuf,
    /// The keys of the configuration at the start, until the loop runs.
    initial: Option<Keys>,
    /// Former nodes that have the configured key.
    former: Vec<String>,
    /// Why the agreed key cannot be stored.
    trouble: Option<String>,
}

impl KeyOwner {
    pub(super) const fn new(cluster: String, lib_dir: PathBuf, keys: Keys) -> Self {
        Self { cluster, lib_dir, initial: Some(keys), former: Vec::new(), trouble: None }
    }

    pub(super) fn trouble(&self) -> Option<String> {
        self.trouble.clone()
    }

    /// The secret of the cluster's name, if these keys use it.
    fn name_key(&self, keys: &Keys) -> Option<Secret> {
        let secret = Secret::new(name_key(&self.cluster));
        secret.filter(|it| ClusterKey::new(it.bytes()).as_ref() == Some(&keys.current))
    }

    fn setup(&self, record: KeyRecord, name_key: Secret, keys: Keys) -> KeySetup {
        KeySetup {
            record,
            name_key,
            authkey: keys.authkey,
            configured_next: keys.next,
            is_in_memory: files::is_in_memory(&self.lib_dir),
            crypto: Box::new(SystemCrypto),
        }
    }
}

impl Shell {
    /// Applies the stored key before the first packet.
    pub(super) fn start_keys(&mut self, now: Instant) {
        let Some(owner) = &mut self.key_owner else { return };
        let Some(keys) = owner.initial.take() else { return };
        match owner.name_key(&keys) {
            Some(name_key) => {
                let record = files::read(&owner.lib_dir, &owner.cluster);
                if record.current.is_some() {
                    self.sources.key_files.ask(Job::Keep(record.clone()));
                }
                let setup = owner.setup(record, name_key, keys);
                self.stack.start_key_agreement(now, setup, &mut self.sources.net);
            }
            None => self.review_holders(&keys.current, false),
        }
    }

    /// The keys of this node, as a configuration would name them.
    pub(super) fn held_keys(&self) -> Keyring {
        let in_use = self.sources.net.keys();
        let configured = self.stack.configured_keys();
        configured
            .filter(|it| it.next() != Some(in_use.current()))
            .unwrap_or_else(|| in_use.clone())
    }

    /// Accepts packets with the next key of a configuration, or ends that.
    pub(super) fn set_next_key(&mut self, next: Option<ClusterKey>) -> Result<(), KeyError> {
        if self.stack.configured_keys().is_some() {
            self.stack.set_configured_next_key(self.clock.now(), next);
            return Ok(());
        }
        let current = self.sources.net.keys().current().clone();
        self.sources.net.apply_configured_keys(&current, next)
    }

    /// Applies the keys of the version that has just become the one in use.
    pub(super) fn apply_keys(&mut self, keys: Keys) -> Result<(), KeyError> {
        let (now, is_agreeing) = (self.clock.now(), self.stack.configured_keys().is_some());
        let name_key = self.key_owner.as_ref().and_then(|owner| owner.name_key(&keys));
        if is_agreeing && name_key.is_some() {
            self.stack.set_authkey(now, keys.authkey);
            return self.set_next_key(keys.next);
        }
        if is_agreeing {
            self.stack.end_key_agreement(now, &mut self.sources.net);
            self.sources.key_files.ask(Job::Remove);
        }
        self.sources.net.apply_configured_keys(&keys.current, keys.next.clone())?;
        match self.key_owner.as_mut().zip(name_key) {
            Some((owner, name_key)) => {
                owner.former.clear();
                let setup = owner.setup(KeyRecord::new(&owner.cluster), name_key, keys);
                self.stack.start_key_agreement(now, setup, &mut self.sources.net);
            }
            None => self.review_holders(&keys.current, self.stack.is_member()),
        }
        Ok(())
    }

    fn review_holders(&self, key: &ClusterKey, is_member: bool) {
        if self.key_owner.is_some() {
            let (text, mark) = (self.stack.text().to_vec(), key.mark(u32::MAX, 0));
            self.sources.key_files.ask(Job::Review { text, mark, is_member });
        }
    }

    pub(super) fn key_job(&mut self, job: KeyJob) {
        match job {
            // The version that has ended the agreement has also changed the record.
            KeyJob::Store(_) if self.stack.configured_keys().is_none() => {}
            KeyJob::Store(record) => self.sources.key_files.ask(Job::Store(*record)),
            KeyJob::Reply { to, datagram } => self.sources.net.reply_to_outsider(to, &datagram),
        }
    }

    pub(super) fn on_key_files(&mut self, done: Done) {
        let now = self.clock.now();
        let Some(owner) = &mut self.key_owner else { return };
        owner.trouble = None;
        match done {
            Done::Stored(record) => self.stack.key_stored(now, record),
            Done::Kept => {}
            Done::Failed(why) => owner.trouble = Some(format!("its disk, to store the key: {why}")),
            Done::Former(names) => owner.former = names,
        }
        self.drain(now);
    }

    /// Passes on the datagrams of nodes that have another key.
    pub(super) fn follow_outsiders(&mut self, now: Instant) {
        while let Some((peer, event)) = self.sources.net.next_outsider_event() {
            match event {
                OutsiderEvent::UnknownKey => self.stack.on_unknown_key(now, peer),
                OutsiderEvent::Datagram(it) => self.stack.on_key_datagram(now, peer, it),
            }
        }
    }

    pub(super) fn key_state(&self, now: Instant) -> KeyState {
        KeyState {
            agreement: self.stack.key_status(now),
            former: self.key_owner.as_ref().map(|it| it.former.clone()).unwrap_or_default(),
            has_corosync_conf: self.corosync.is_used(),
        }
    }
}
