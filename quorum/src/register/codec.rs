//! The encoding of messages and of the disk.
//!
//! A struct is its fields in the order of the tables below. Integers are big-endian. An option
//! begins with 0 or 1, an enum with the number of its variant, and a text or a collection with its
//! length as a `u32`.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::list::{Answer, Purpose};
use super::message::{Body, Founding, Inputs, Message, Report, Stance, Swap};
use super::record::{Disk, Entry, Era, Fork, MAX_RECORD, Member, Record, Set, Stamp};
use super::round::TERM_SHIFT;

/// Maximum length of an encoded message or disk, bytes.
pub const MAX_ENCODED: usize = MAX_RECORD + (128 << 10);

impl Message {
    /// Encodes the message.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    /// Decodes a message; `None` if no node sends it.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes).filter(|it: &Self| {
            if let Body::Report { report } = &it.body { report.disk.is_valid() } else { true }
        })
    }
}

impl Disk {
    /// Encodes the content.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    /// Decodes the content; `None` if no node writes it.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes).filter(Self::is_valid)
    }

    fn is_valid(&self) -> bool {
        let is_valid = |it: &Record| {
            let has_voters = it.sets.iter().all(|set| !set.voters.is_empty());
            matches!(it.sets.len(), 1 | 2) && has_voters && it.term <= self.promised && it.fits()
        };
        self.promised >> TERM_SHIFT < u32::MAX.into() && self.record().is_none_or(is_valid)
    }
}

fn encode(value: &impl Codec) -> Vec<u8> {
    let mut out = Vec::new();
    value.put(&mut out);
    out
}

fn decode<T: Codec>(mut bytes: &[u8]) -> Option<T> {
    if bytes.len() > MAX_ENCODED {
        return None;
    }
    T::take(&mut bytes).filter(|_| bytes.is_empty())
}

trait Codec: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn take(rest: &mut &[u8]) -> Option<Self>;
}

macro_rules! integers {
    ($($name:ty),*) => {$(
        impl Codec for $name {
            fn put(&self, out: &mut Vec<u8>) {
                out.extend(self.to_be_bytes());
            }

            fn take(rest: &mut &[u8]) -> Option<Self> {
                Some(Self::from_be_bytes(rest.split_off(..size_of::<Self>())?.try_into().ok()?))
            }
        }
    )*};
}

macro_rules! structs {
    ($($name:ident { $($field:ident),* })*) => {$(
        impl Codec for $name {
            fn put(&self, out: &mut Vec<u8>) {
                $(self.$field.put(out);)*
            }

            fn take(rest: &mut &[u8]) -> Option<Self> {
                Some(Self { $($field: Codec::take(rest)?),* })
            }
        }
    )*};
}

macro_rules! enums {
    ($($name:ident { $($number:literal $variant:ident $({ $($field:ident),* })?),* })*) => {$(
        impl Codec for $name {
            fn put(&self, out: &mut Vec<u8>) {
                match self {$(
                    Self::$variant $({ $($field),* })? => {
                        out.push($number);
                        $($($field.put(out);)*)?
                    }
                )*}
            }

            fn take(rest: &mut &[u8]) -> Option<Self> {
                match u8::take(rest)? {
                    $($number => Some(Self::$variant $({ $($field: Codec::take(rest)?),* })?),)*
                    _ => None,
                }
            }
        }
    )*};
}

macro_rules! pointers {
    ($($name:ident),*) => {$(
        impl<T: Codec> Codec for $name<T> {
            fn put(&self, out: &mut Vec<u8>) {
                T::put(self, out);
            }

            fn take(rest: &mut &[u8]) -> Option<Self> {
                T::take(rest).map(Self::new)
            }
        }
    )*};
}

integers!(u8, u32, u64, i64);

pointers!(Arc, Box);

structs! {
    Stamp { era, term, number }
    Entry { stamp, value }
    Era { id, origin, ancestors, consented_at, emptied_at, is_assumed, founders, base }
    Set { voters, list }
    Member { copy, watchdog, term, number }
    Record { era, term, number, changed_at, sets, members, names, entries }
    Fork { rivals, replaced_version }
    Disk { copy, promised, era, has_trace, record, fork }
    Inputs { is_member, is_quorate, is_leaving, has_witness, needs_most, configured, voting, names }
    Founding { has_consent, at }
    Stance { inputs, watchdog, founding, has_trace }
    Report { stance, disk, current_in, spare, version }
    Swap { key, expected, value }
    Message { round, body }
}

enums! {
    Purpose { 0 Look, 1 Create, 2 Keep, 3 Reduce }
    Answer { 0 Refused, 1 Granted, 2 Missing }
    Body {
        0 Begin,
        1 Report { report },
        2 Absent { is_damaged },
        3 Stored { number },
        4 Proven { node },
        5 Open,
        6 Verdict { purpose, list, answer },
        7 Swap { id, swap, at },
        8 Consent { id, seen, at }
    }
}

impl Codec for bool {
    fn put(&self, out: &mut Vec<u8>) {
        out.push((*self).into());
    }

    fn take(rest: &mut &[u8]) -> Option<Self> {
        u8::take(rest).filter(|it| *it < 2).map(|it| it == 1)
    }
}

impl<T: Codec> Codec for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        self.is_some().put(out);
        self.iter().for_each(|it| it.put(out));
    }

    fn take(rest: &mut &[u8]) -> Option<Self> {
        if bool::take(rest)? { T::take(rest).map(Some) } else { Some(None) }
    }
}

impl Codec for Bytes {
    fn put(&self, out: &mut Vec<u8>) {
        put_length(self.len(), out);
        out.extend_from_slice(self);
    }

    fn take(rest: &mut &[u8]) -> Option<Self> {
        let length = u32::take(rest)?.try_into().ok()?;
        rest.split_off(..length).map(Self::copy_from_slice)
    }
}

impl Codec for String {
    fn put(&self, out: &mut Vec<u8>) {
        put_length(self.len(), out);
        out.extend_from_slice(self.as_bytes());
    }

    fn take(rest: &mut &[u8]) -> Option<Self> {
        Self::from_utf8(Bytes::take(rest)?.into()).ok()
    }
}

impl<T: Codec> Codec for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        put_length(self.len(), out);
        self.iter().for_each(|it| it.put(out));
    }

    fn take(rest: &mut &[u8]) -> Option<Self> {
        (0..u32::take(rest)?).map(|_| T::take(rest)).collect()
    }
}

impl<T: Codec + Ord> Codec for BTreeSet<T> {
    fn put(&self, out: &mut Vec<u8>) {
        put_length(self.len(), out);
        self.iter().for_each(|it| it.put(out));
    }

    fn take(rest: &mut &[u8]) -> Option<Self> {
        (0..u32::take(rest)?).map(|_| T::take(rest)).collect()
    }
}

impl<K: Codec + Ord, V: Codec> Codec for BTreeMap<K, V> {
    fn put(&self, out: &mut Vec<u8>) {
        put_length(self.len(), out);
        for (key, value) in self {
            key.put(out);
            value.put(out);
        }
    }

    fn take(rest: &mut &[u8]) -> Option<Self> {
        (0..u32::take(rest)?).map(|_| Some((K::take(rest)?, V::take(rest)?))).collect()
    }
}

fn put_length(length: usize, out: &mut Vec<u8>) {
    u32::try_from(length).expect("records are limited").put(out);
}
