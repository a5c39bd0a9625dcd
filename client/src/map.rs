//! Maps of this node (Corosync's cmap): flat keys with typed values, for the configuration, the
//! state of the cluster, data of clients, and statistics of the daemon.
//!
//! Values are never converted. A client that expects another type sees the mismatch in the returned
//! [`Value`].

use std::time::Instant;

use bytes::Bytes;

use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
#[cfg(doc)]
use crate::proto::Reason;
use crate::proto::{self, map_request, map_value, notice, reply, request};

/// Key with the number of fence devices in the configuration. Absent with a `corosync.conf`.
pub const FENCE_DEVICES: &str = "runtime.config.fence_devices";

/// Key with the number of services and virtual machines in the configuration. Absent like
/// [`FENCE_DEVICES`].
pub const SERVICES: &str = "runtime.config.services";

/// Key with the differences between the files of this host and the settings in use, as text for
/// people: those for a reload in the first line, and those for a restart in the second one. A
/// third line exists only if the votes or the expected votes differ. If a file cannot be read, the
/// only line reports that.
///
/// The daemon reads the files for each request. The key is not listed, and absent with a
/// `cluster.conf`.
pub const UNUSED: &str = "runtime.config.unused";

/// Key by which `cluster accept-loss` gives up the configurations of the absent hosts, by setting
/// it to any value. Reading it returns why this node has not stored that consent, or an empty
/// string. The key is not listed, and absent in release 0.5.
pub const CONSENT: &str = "runtime.config.consent";

/// Key in which `fenced` lists the nodes that have no proof of their stop, running ones too, each
/// as a line with its id, a space and its name. The key is absent unless `fenced` is in the domain,
/// and has quorum.
pub const UNPROVEN: &str = "fenced.unproven";

/// Key with the names of the absent nodes that no other host may replace now, one in each line.
/// The daemon decides for each request. The key is not listed.
pub const IRREPLACEABLE: &str = "runtime.irreplaceable";

/// A map of the daemon.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Map {
    /// Configuration, cluster state, and keys set by clients of this node.
    Keys,
    /// Read-only statistics of the daemon.
    Statistics,
}

/// A typed value.
#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    /// 8-bit signed integer.
    I8(i8),
    /// 8-bit unsigned integer.
    U8(u8),
    /// 16-bit signed integer.
    I16(i16),
    /// 16-bit unsigned integer.
    U16(u16),
    /// 32-bit signed integer.
    I32(i32),
    /// 32-bit unsigned integer.
    U32(u32),
    /// 64-bit signed integer.
    I64(i64),
    /// 64-bit unsigned integer.
    U64(u64),
    /// Single-precision number.
    Float(f32),
    /// Double-precision number.
    Double(f64),
    /// Text: bytes without a zero, usually UTF-8.
    Text(Bytes),
    /// Binary data.
    Binary(Bytes),
}

impl Value {
    /// Creates a text value.
    #[must_use]
    pub fn text(text: &str) -> Self {
        Self::Text(Bytes::copy_from_slice(text.as_bytes()))
    }

    /// The text, if the value is a text in UTF-8.
    #[must_use]
    pub fn as_text(&self) -> Option<&str> {
        if let Self::Text(bytes) = self { str::from_utf8(bytes).ok() } else { None }
    }
}

/// A key and its value.
#[derive(Clone, PartialEq, Debug)]
pub struct Entry {
    /// Name of the key.
    pub key: String,
    /// Value of the key.
    pub value: Value,
}

/// A page of keys, by ascending name.
#[derive(Clone, PartialEq, Debug)]
pub struct Page {
    /// The keys.
    pub entries: Vec<Entry>,
    /// More keys follow.
    pub more: bool,
}

/// A subscription to changes of a map.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Track {
    /// The map to watch.
    pub map: Map,
    /// Name of the key, or a prefix of names.
    pub key: String,
    /// `key` is a prefix, which may be empty.
    pub prefix: bool,
    /// Report new keys.
    pub added: bool,
    /// Report new values.
    pub changed: bool,
    /// Report removed keys.
    pub deleted: bool,
}

/// A change of a key. A new key has no old value, and a removed key has no new one.
#[derive(Clone, PartialEq, Debug)]
pub struct KeyChange {
    /// Number of the subscription.
    pub track: u64,
    /// Name of the key.
    pub key: String,
    /// Previous value.
    pub old: Option<Value>,
    /// New value.
    pub new: Option<Value>,
}

/// Reading keys needs no permission and no working cluster: it also works during a membership
/// change.
impl Connection {
    /// Returns the value of a key.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused with [`Reason::Absent`] when the key does not exist, and
    /// with [`Reason::Invalid`] for an invalid name.
    pub fn map_get(&mut self, map: Map, key: &str) -> Result<Value, Error> {
        let get = proto::MapGet { map: map.into(), key: key.to_owned() };
        self.value("map get", map_request::What::Get(get))
    }

    /// Whether a counter such as [`FENCE_DEVICES`] exists and is above zero.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn map_has_any(&mut self, key: &str) -> Result<bool, Error> {
        match self.map_get(Map::Keys, key) {
            Ok(value) => Ok(matches!(value, Value::U32(1..))),
            Err(Error::Refused { .. }) => Ok(false),
            Err(why) => Err(why),
        }
    }

    /// Returns keys that begin with `prefix`, as many as fit into one reply. Starts after the name
    /// `after`, or with the first key if it is empty.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn map_list(&mut self, map: Map, prefix: &str, after: &str) -> Result<Page, Error> {
        let (prefix, after) = (prefix.to_owned(), after.to_owned());
        let list = proto::MapList { map: map.into(), prefix, after };
        let answer = self.request(about(map_request::What::List(list)))?;
        let reply::What::MapPage(proto::MapPage { entries, more }) = answer else {
            return Err(wrong_reply("map list"));
        };
        let entries = entries.into_iter().map(Entry::try_from).collect::<Result<_, _>>()?;
        Ok(Page { entries, more })
    }

    /// Sets a key to a value of any type, adding the key if it is new.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission, with [`Reason::ReadOnly`] for keys
    /// that clients cannot change, with [`Reason::Invalid`], [`Reason::TooLarge`] or
    /// [`Reason::Full`].
    pub fn map_set(&mut self, map: Map, key: &str, value: Value) -> Result<(), Error> {
        let (map, key, value) = (map.into(), key.to_owned(), Some(value.into()));
        self.map_done("map set", map_request::What::Set(proto::MapSet { map, key, value }))
    }

    /// Removes a key.
    ///
    /// # Errors
    /// As [`Connection::map_set`], and [`Reason::Absent`].
    pub fn map_delete(&mut self, map: Map, key: &str) -> Result<(), Error> {
        let delete = proto::MapDelete { map: map.into(), key: key.to_owned() };
        self.map_done("map delete", map_request::What::Delete(delete))
    }

    /// Adds `step` to an integer, wrapping around at the limits of its type, and returns the new
    /// value.
    ///
    /// # Errors
    /// As [`Connection::map_delete`]; [`Reason::Invalid`] if the value is not an integer.
    pub fn map_adjust(&mut self, map: Map, key: &str, step: i32) -> Result<Value, Error> {
        let adjust = proto::MapAdjust { map: map.into(), key: key.to_owned(), step };
        self.value("map adjust", map_request::What::Adjust(adjust))
    }

    /// Subscribes to changes. The client chooses `number`, which each notice contains.
    ///
    /// # Errors
    /// As [`Connection::request`]; [`Reason::Already`] when the number is in use,
    /// [`Reason::Invalid`] for an invalid name, [`Reason::Full`].
    pub fn map_track(&mut self, number: u64, track: &Track) -> Result<(), Error> {
        let Track { map, key, prefix, added, changed, deleted } = track.clone();
        let (track, map) = (number, map.into());
        let subscription = proto::MapTrack { track, map, key, prefix, added, changed, deleted };
        self.map_done("map track", map_request::What::Track(subscription))
    }

    /// Unsubscribes. Notices that are already on their way may still arrive.
    ///
    /// # Errors
    /// As [`Connection::request`]; [`Reason::Absent`] when there is no subscription with this
    /// number.
    pub fn map_untrack(&mut self, number: u64) -> Result<(), Error> {
        let untrack = proto::MapUntrack { track: number };
        self.map_done("map untrack", map_request::What::Untrack(untrack))
    }

    /// Waits for the next change of a tracked key, until `deadline` (`None`: forever); `Ok(None)`
    /// after the deadline. Other notices are skipped; [`Connection::notice`] returns them all.
    ///
    /// # Errors
    /// The connection ended.
    pub fn key_change(&mut self, deadline: Option<Instant>) -> Result<Option<KeyChange>, Error> {
        loop {
            match self.notice(deadline)? {
                None => return Ok(None),
                Some(notice::What::MapChange(change)) => {
                    return KeyChange::try_from(change).map(Some);
                }
                Some(_) => {}
            }
        }
    }

    fn map_done(&mut self, asked: &str, what: map_request::What) -> Result<(), Error> {
        self.request_done(asked, about(what))
    }

    fn value(&mut self, asked: &str, what: map_request::What) -> Result<Value, Error> {
        let reply::What::MapValue(value) = self.request(about(what))? else {
            return Err(wrong_reply(asked));
        };
        value.try_into()
    }
}

const fn about(what: map_request::What) -> request::What {
    request::What::Map(proto::MapRequest { what: Some(what) })
}

impl From<Map> for i32 {
    fn from(map: Map) -> Self {
        let map = match map {
            Map::Keys => proto::Map::Keys,
            Map::Statistics => proto::Map::Statistics,
        };
        map.into()
    }
}

impl From<Value> for proto::MapValue {
    fn from(value: Value) -> Self {
        let value = match value {
            Value::I8(number) => map_value::Value::Int8(number.into()),
            Value::U8(number) => map_value::Value::Uint8(number.into()),
            Value::I16(number) => map_value::Value::Int16(number.into()),
            Value::U16(number) => map_value::Value::Uint16(number.into()),
            Value::I32(number) => map_value::Value::Int32(number),
            Value::U32(number) => map_value::Value::Uint32(number),
            Value::I64(number) => map_value::Value::Int64(number),
            Value::U64(number) => map_value::Value::Uint64(number),
            Value::Float(number) => map_value::Value::Float(number.to_bits()),
            Value::Double(number) => map_value::Value::Double(number.to_bits()),
            Value::Text(bytes) => map_value::Value::Text(bytes),
            Value::Binary(bytes) => map_value::Value::Binary(bytes),
        };
        Self { value: Some(value) }
    }
}

impl TryFrom<proto::MapValue> for Value {
    type Error = Error;

    fn try_from(received: proto::MapValue) -> Result<Self, Error> {
        let wrong = |number: i64| Error::Protocol(format!("{number} does not fit its type"));
        let missing = || Error::Protocol("a key without a value".to_owned());
        Ok(match received.value.ok_or_else(missing)? {
            map_value::Value::Int8(n) => Self::I8(n.try_into().map_err(|_| wrong(n.into()))?),
            map_value::Value::Uint8(n) => Self::U8(n.try_into().map_err(|_| wrong(n.into()))?),
            map_value::Value::Int16(n) => Self::I16(n.try_into().map_err(|_| wrong(n.into()))?),
            map_value::Value::Uint16(n) => Self::U16(n.try_into().map_err(|_| wrong(n.into()))?),
            map_value::Value::Int32(number) => Self::I32(number),
            map_value::Value::Uint32(number) => Self::U32(number),
            map_value::Value::Int64(number) => Self::I64(number),
            map_value::Value::Uint64(number) => Self::U64(number),
            map_value::Value::Float(bits) => Self::Float(f32::from_bits(bits)),
            map_value::Value::Double(bits) => Self::Double(f64::from_bits(bits)),
            map_value::Value::Text(bytes) => Self::Text(bytes),
            map_value::Value::Binary(bytes) => Self::Binary(bytes),
        })
    }
}

impl TryFrom<proto::MapEntry> for Entry {
    type Error = Error;

    fn try_from(received: proto::MapEntry) -> Result<Self, Error> {
        let proto::MapEntry { key, value } = received;
        Ok(Self { key, value: value.unwrap_or_default().try_into()? })
    }
}

impl TryFrom<proto::MapChange> for KeyChange {
    type Error = Error;

    fn try_from(received: proto::MapChange) -> Result<Self, Error> {
        let proto::MapChange { track, key, old, new } = received;
        let value = |value: Option<proto::MapValue>| value.map(Value::try_from).transpose();
        Ok(Self { track, key, old: value(old)?, new: value(new)? })
    }
}

#[cfg(test)]
mod tests;
