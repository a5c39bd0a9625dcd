//! The key-value maps of this node, compatible with Corosync's cmap: the configuration and the
//! state of the cluster, under the key names and types of Corosync, and the keys that local clients
//! set.
//!
//! The maps are local to the node. Requests are answered immediately, even during a ring change.
//! Keys that reflect the configuration or the state are read-only for clients, and the number and
//! size of other keys are limited.

mod keys;
pub(crate) mod name;
pub mod ring_counters;
pub(crate) mod running;
pub mod statistics;
mod track;

use confdb::Value;

use self::keys::{Change, Keys};
pub use self::name::{Owner, is_name};
use self::track::Tracks;
pub use super::api::map::{
    Admitted, Found, KeyChange, KeyRefused, MAX_BYTES, MAX_KEYS, MAX_NAME, MAX_TRACKS, MAX_VALUE,
    MIN_NAME, MapCommand, Page, TrackFilter, Which, is_private,
};
use super::command::SessionId;
use super::effect::{Effect, Notice};
use super::outbox::Outbox;

/// Both maps of this node, with subscriptions and permissions.
#[derive(Debug, Default)]
pub(crate) struct Maps {
    keys: Keys,
    statistics: Keys,
    tracks: Tracks,
    admitted: Admitted,
}

impl Maps {
    /// Executes a client request.
    pub(crate) fn command(
        &mut self,
        session: SessionId,
        command: MapCommand,
        outbox: &mut Outbox,
    ) -> Result<Found, KeyRefused> {
        match command {
            MapCommand::Get { map, key } => {
                name::check(&key)?;
                let value = self.map(map).get(&key).cloned();
                value.map(Found::Value).ok_or(KeyRefused::Absent(key))
            }
            MapCommand::List { map, prefix, after } => {
                Ok(Found::Page(self.map(map).page(&prefix, &after)))
            }
            MapCommand::Set { map, key, value } => self.set(map, key, value, outbox),
            MapCommand::Delete { map, key } => self.delete(map, &key, outbox),
            MapCommand::Adjust { map, key, step } => {
                writable(map, &key)?;
                let old = self.map(map).get(&key);
                let old = old.ok_or_else(|| KeyRefused::Absent(key.clone()))?;
                let new =
                    old.wrapping_add(step).ok_or_else(|| KeyRefused::NoNumber(key.clone()))?;
                self.set(map, key, new.clone(), outbox)?;
                Ok(Found::Value(new))
            }
            MapCommand::Track { track, filter } => {
                if !filter.prefix {
                    name::check(&filter.key)?;
                }
                self.tracks.add(session, track, filter).map(|()| Found::Done)
            }
            MapCommand::Untrack(track) => self.tracks.remove(session, track).map(|()| Found::Done),
        }
    }

    /// Whether a client has subscribed to the statistics.
    pub(crate) fn statistics_tracked(&self) -> bool {
        self.tracks.has_subscribers(Which::Statistics)
    }

    /// Whether a client has subscribed to exactly this prefix.
    pub(crate) fn is_prefix_tracked(&self, prefix: &str) -> bool {
        self.tracks.has_prefix(prefix)
    }

    /// Removes the subscriptions of a client that has disconnected.
    pub(crate) fn remove_session(&mut self, session: SessionId) {
        self.tracks.remove_session(session);
    }

    /// Replaces all keys of one owner, and notifies subscribers of the differences.
    pub(crate) fn show(
        &mut self,
        owner: Owner,
        keys: impl IntoIterator<Item = (String, Value)>,
        outbox: &mut Outbox,
    ) {
        let changes = self.keys.replace(owner, keys);
        self.notify(Which::Keys, changes, outbox);
    }

    /// Replaces the keys that reflect the configuration. Two keys are set to 1 while this is in
    /// progress, for clients that wait until the configuration is complete.
    pub(crate) fn reload(
        &mut self,
        keys: impl IntoIterator<Item = (String, Value)>,
        outbox: &mut Outbox,
    ) {
        self.mark(true, outbox);
        self.show(Owner::Configuration, keys, outbox);
        self.mark(false, outbox);
    }

    fn mark(&mut self, reloading: bool, outbox: &mut Outbox) {
        for name in running::RELOADING {
            if self.keys.get(name).is_some() {
                // Only a value that is too long can be refused.
                let change = self.keys.set(name, Value::flag(reloading)).unwrap_or_default();
                self.notify(Which::Keys, change, outbox);
            }
        }
    }

    /// Replaces all statistics.
    pub(crate) fn count(
        &mut self,
        keys: impl IntoIterator<Item = (String, Value)>,
        outbox: &mut Outbox,
    ) {
        let changes = self.statistics.replace(Owner::Running, keys);
        self.notify(Which::Statistics, changes, outbox);
    }

    fn set(
        &mut self,
        map: Which,
        key: String,
        value: Value,
        outbox: &mut Outbox,
    ) -> Result<Found, KeyRefused> {
        if key == name::DEBUG && map == Which::Keys {
            let on = switch(&key, &value)?;
            outbox.push(Effect::Debug(on));
        } else {
            writable(map, &key)?;
        }
        if matches!(&value, Value::Text(text) if text.contains(&0)) {
            return Err(KeyRefused::BadValue { key, expected: "a text without a zero byte" });
        }
        let change = self.keys.set(&key, value)?;
        self.notify(map, change, outbox);
        Ok(Found::Done)
    }

    fn delete(&mut self, map: Which, key: &str, outbox: &mut Outbox) -> Result<Found, KeyRefused> {
        writable(map, key)?;
        let change = self.keys.delete(key).ok_or_else(|| KeyRefused::Absent(key.to_owned()))?;
        self.notify(map, [change], outbox);
        Ok(Found::Done)
    }

    /// Notifies the subscribers of changed keys. Permissions are updated if a `uidgid` key has
    /// changed.
    fn notify(
        &mut self,
        map: Which,
        changes: impl IntoIterator<Item = Change>,
        outbox: &mut Outbox,
    ) {
        let mut users = false;
        for (key, old, new) in changes {
            users |= map == Which::Keys && key.starts_with("uidgid.");
            for (session, track) in self.tracks.of(map, &key, old.is_some(), new.is_some()) {
                let (key, old, new) = (key.clone(), old.clone(), new.clone());
                outbox.notify(session, Notice::Key(KeyChange { track, key, old, new }));
            }
        }
        if users {
            self.admit(outbox);
        }
    }

    fn admit(&mut self, outbox: &mut Outbox) {
        let ids = |prefixes: [&str; 2]| {
            let keys = prefixes.into_iter().flat_map(|prefix| {
                let admits = |(_, value): &(&str, &Value)| **value == Value::U8(1);
                let under = self.keys.under(prefix).filter(admits);
                under.filter_map(move |(name, _)| name.strip_prefix(prefix)?.parse().ok())
            });
            keys.collect()
        };
        let admitted = Admitted {
            users: ids([name::USERS, name::CONFIGURED_USERS]),
            groups: ids([name::GROUPS, name::CONFIGURED_GROUPS]),
        };
        if admitted != self.admitted {
            self.admitted = admitted.clone();
            outbox.push(Effect::Admit(admitted));
        }
    }

    const fn map(&self, map: Which) -> &Keys {
        match map {
            Which::Keys => &self.keys,
            Which::Statistics => &self.statistics,
        }
    }
}

/// Refuses invalid names, and keys that clients cannot change.
fn writable(map: Which, key: &str) -> Result<(), KeyRefused> {
    name::check(key)?;
    match (map, name::owner(key)) {
        (Which::Statistics, _) | (Which::Keys, Some(Owner::Running)) => {
            Err(KeyRefused::Running(key.to_owned()))
        }
        (Which::Keys, Some(Owner::Configuration)) => Err(KeyRefused::Configuration(key.to_owned())),
        (Which::Keys, None) => Ok(()),
    }
}

fn switch(key: &str, value: &Value) -> Result<bool, KeyRefused> {
    if *value == Value::from("on") {
        Ok(true)
    } else if *value == Value::from("off") {
        Ok(false)
    } else {
        Err(KeyRefused::BadValue { key: key.to_owned(), expected: "the text on or off" })
    }
}

#[cfg(test)]
mod tests;
