//! A hash of a serializable value that is equal on all replicas with an equal state.
//!
//! The order of maps and sets does not count, because that of a `HashMap` differs between
//! processes. Two releases of a program may have other fields, so the hash comes with the *layout*
//! under each field name, and only hashes whose layouts do not contradict each other are compared.

use std::collections::BTreeMap;
use std::fmt::Error;

use serde::{Serialize, Serializer, ser};

use crate::replication::wire::StateHash;

/// The hash of a whole state blocks the replica, so it ends at this cost: [`VALUE_COST`] for each
/// value, and one for each byte of a string.
const MAX_COST: usize = 8 << 20;
const VALUE_COST: usize = 32;

/// More layouts under one field name are merged. Those of a flattened map depend on its keys.
const MAX_LAYOUTS: usize = 16;

/// All layouts travel in one message. Each key of a flattened map can have its own.
const MAX_FIELDS: usize = 4096;

/// The hash of an unordered collection of values.
#[derive(Debug, Default)]
pub(crate) struct Sum {
    hash: u64,
    /// Number of values with each field name and layout.
    layouts: BTreeMap<(u64, u64), isize>,
}

impl Sum {
    pub(crate) fn add(&mut self, value: &impl Serialize) {
        self.update(value, 1, usize::MAX);
    }

    pub(crate) fn remove(&mut self, value: &impl Serialize) {
        self.update(value, -1, usize::MAX);
    }

    /// Returns the cost, or `None` if that exceeds the limit or the value cannot be serialized.
    fn update(&mut self, value: &impl Serialize, sign: isize, limit: usize) -> Option<usize> {
        let mut walk = Walk { layouts: &mut self.layouts, sign, cost: 0, limit };
        let hash = value.serialize(Hasher { walk: &mut walk, field: 0 }).ok()?;
        self.hash = self.hash.wrapping_add(if sign > 0 { hash } else { hash.wrapping_neg() });
        Some(walk.cost)
    }

    /// Returns `None` if the values have too many different fields.
    pub(crate) fn finish(&self) -> Option<StateHash> {
        let used: Vec<(u64, u64)> = self.layouts.keys().copied().collect();
        let mut layouts = BTreeMap::new();
        for of_field in used.chunk_by(|one, other| one.0 == other.0) {
            let size = if of_field.len() > MAX_LAYOUTS { of_field.len() } else { 1 };
            for part in of_field.chunks(size) {
                let field = part[0].0;
                layouts.insert(part.iter().fold(field, |all, (_, it)| mix(all, *it)), field);
            }
        }
        (layouts.len() <= MAX_FIELDS).then_some(StateHash { hash: self.hash, layouts })
    }
}

/// The hash of a whole state, and its cost.
pub(crate) fn of<T: Serialize>(state: &T) -> Option<(StateHash, usize)> {
    let mut sum = Sum::default();
    let cost = sum.update(state, 1, MAX_COST)?;
    Some((sum.finish()?, cost))
}

/// Appends a number to a hash, with the finalizer of SplitMix64.
const fn mix(hash: u64, number: u64) -> u64 {
    let mut it = (hash.rotate_left(23) ^ number).wrapping_add(0x9e37_79b9_7f4a_7c15);
    it = (it ^ (it >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    it = (it ^ (it >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    it ^ (it >> 31)
}

fn hash_bytes(bytes: impl AsRef<[u8]>) -> u64 {
    let bytes = bytes.as_ref();
    mix(bytes.len().try_into().unwrap_or(0), crc32fast::hash(bytes).into())
}

struct Walk<'a> {
    layouts: &'a mut BTreeMap<(u64, u64), isize>,
    sign: isize,
    cost: usize,
    limit: usize,
}

/// Serializes one value to its hash.
struct Hasher<'a, 'b> {
    walk: &'a mut Walk<'b>,
    /// Hash of the name of the nearest field or variant around the value. The lowest bit is set for
    /// the elements of a collection, so that an empty one has the same layout.
    field: u64,
}

impl<'a, 'b> Hasher<'a, 'b> {
    const fn leaf(self, hash: u64, size: usize) -> Result<u64, Error> {
        self.walk.cost += VALUE_COST + size;
        if self.walk.cost > self.walk.limit { Err(Error) } else { Ok(hash) }
    }

    const fn begin(self, kind: Kind) -> Compound<'a, 'b> {
        Compound { hash: self.field, hasher: self, kind, layout: 0, key: 0 }
    }

    fn within(self, variant: &str) -> Self {
        Self { field: hash_bytes(variant) << 1, ..self }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    List,
    /// A set or a map.
    Unordered,
    /// A struct or a tuple: its names or its length are the layout.
    Record,
}

struct Compound<'a, 'b> {
    hasher: Hasher<'a, 'b>,
    kind: Kind,
    hash: u64,
    layout: u64,
    /// Hash of the last key of a map.
    key: u64,
}

impl Compound<'_, '_> {
    fn child(&mut self, field: u64, value: &(impl Serialize + ?Sized)) -> Result<u64, Error> {
        value.serialize(Hasher { walk: self.hasher.walk, field })
    }

    /// Adds a value under a key, which is 0 in lists, sets and tuples.
    fn push(&mut self, key: u64, value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        let is_field = self.kind == Kind::Record && key != 0;
        let field = if is_field { key << 1 } else { self.hasher.field | 1 };
        let hash = mix(key, self.child(field, value)?);
        let is_ordered = self.kind != Kind::Unordered && key == 0;
        self.hash = if is_ordered { mix(self.hash, hash) } else { self.hash.wrapping_add(hash) };
        self.declare(key);
        Ok(())
    }

    fn declare(&mut self, key: u64) {
        if self.kind == Kind::Record {
            self.layout = self.layout.wrapping_add(mix(0, key));
        }
    }

    fn finish(self) -> Result<u64, Error> {
        let layout = self.layout ^ u64::from(self.kind == Kind::Unordered);
        let Hasher { walk, field } = self.hasher;
        let count = walk.layouts.entry((field, layout)).or_default();
        *count += walk.sign;
        if *count == 0 {
            walk.layouts.remove(&(field, layout));
        }
        Hasher { walk, field }.leaf(mix(self.hash, 0), 0)
    }
}

/// Methods for types that are hashed like a wider one, so that a release can widen a field.
macro_rules! widen {
    ($wide:ident: $($method:ident $type:ty),*) => {
        $(fn $method(self, value: $type) -> Result<u64, Error> {
            self.$wide(value.into())
        })*
    };
}

/// Methods that begin a compound value.
macro_rules! begin {
    ($($method:ident($($type:ty),*) $kind:ident),*) => {
        $(fn $method(self, $(_: $type),*) -> Result<Compound<'a, 'b>, Error> {
            Ok(self.begin(Kind::$kind))
        })*
    };
}

type Name = &'static str;

impl<'a, 'b> Serializer for Hasher<'a, 'b> {
    type Ok = u64;
    type Error = Error;
    type SerializeSeq = Compound<'a, 'b>;
    type SerializeTuple = Compound<'a, 'b>;
    type SerializeTupleStruct = Compound<'a, 'b>;
    type SerializeTupleVariant = Compound<'a, 'b>;
    type SerializeMap = Compound<'a, 'b>;
    type SerializeStruct = Compound<'a, 'b>;
    type SerializeStructVariant = Compound<'a, 'b>;

    widen!(serialize_i128: serialize_i8 i8, serialize_i16 i16, serialize_i32 i32);
    widen!(serialize_i128: serialize_i64 i64);
    widen!(serialize_u128: serialize_u8 u8, serialize_u16 u16, serialize_u32 u32);
    widen!(serialize_u128: serialize_u64 u64, serialize_bool bool, serialize_char char);
    widen!(serialize_f64: serialize_f32 f32);
    begin!(serialize_seq(Option<usize>) List, serialize_tuple(usize) Record);
    begin!(serialize_tuple_struct(Name, usize) Record, serialize_struct(Name, usize) Record);

    fn is_human_readable(&self) -> bool {
        false
    }

    fn serialize_i128(self, value: i128) -> Result<u64, Error> {
        self.serialize_u128(value.cast_unsigned())
    }

    fn serialize_u128(self, value: u128) -> Result<u64, Error> {
        let half = |it: u128| u64::try_from(it & u128::from(u64::MAX)).unwrap_or(0);
        self.leaf(mix(half(value >> 64), half(value)), 0)
    }

    fn serialize_f64(self, value: f64) -> Result<u64, Error> {
        // The bits of a NaN depend on the processor.
        self.leaf(if value.is_nan() { 1 } else { value.to_bits() }, 0)
    }

    fn serialize_str(self, value: &str) -> Result<u64, Error> {
        self.serialize_bytes(value.as_bytes())
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<u64, Error> {
        self.leaf(hash_bytes(value), value.len())
    }

    fn serialize_none(self) -> Result<u64, Error> {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<u64, Error> {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<u64, Error> {
        self.leaf(2, 0)
    }

    fn serialize_unit_struct(self, _: Name) -> Result<u64, Error> {
        self.begin(Kind::Record).finish()
    }

    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Result<u64, Error> {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T>(self, _: Name, value: &T) -> Result<u64, Error>
    where
        T: Serialize + ?Sized,
    {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T>(
        self,
        _: Name,
        _: u32,
        it: Name,
        value: &T,
    ) -> Result<u64, Error>
    where
        T: Serialize + ?Sized,
    {
        Ok(mix(hash_bytes(it), value.serialize(self.within(it))?))
    }

    fn serialize_tuple_variant(
        self,
        _: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Compound<'a, 'b>, Error> {
        Ok(self.within(variant).begin(Kind::Record))
    }

    fn serialize_struct_variant(
        self,
        _: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Compound<'a, 'b>, Error> {
        Ok(self.within(variant).begin(Kind::Record))
    }

    /// A struct with a flattened field is a map of unknown size.
    fn serialize_map(self, size: Option<usize>) -> Result<Compound<'a, 'b>, Error> {
        Ok(self.begin(if size.is_some() { Kind::Unordered } else { Kind::Record }))
    }

    /// For serde a set is a sequence, so only the name of its type shows that it has no order.
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<u64, Error> {
        let name = std::any::type_name::<I>().split(['<', '[']).next().unwrap_or_default();
        let has_no_order = ["Set", "Heap", "hash"].iter().any(|part| name.contains(part));
        let mut all = self.begin(if has_no_order { Kind::Unordered } else { Kind::List });
        items.into_iter().try_for_each(|item| all.push(0, &item))?;
        all.finish()
    }
}

/// Implements the traits for compound values whose parts have no names, or have names.
macro_rules! compound {
    ($($trait:ident $method:ident),*; $($named:ident),*) => {
        $(impl ser::$trait for Compound<'_, '_> {
            type Ok = u64;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                self.push(0, value)
            }

            fn end(self) -> Result<u64, Error> {
                self.finish()
            }
        })*
        $(impl ser::$named for Compound<'_, '_> {
            type Ok = u64;
            type Error = Error;

            fn serialize_field<T>(&mut self, name: Name, value: &T) -> Result<(), Error>
            where
                T: Serialize + ?Sized,
            {
                self.push(hash_bytes(name), value)
            }

            fn skip_field(&mut self, name: Name) -> Result<(), Error> {
                self.declare(hash_bytes(name));
                Ok(())
            }

            fn end(self) -> Result<u64, Error> {
                self.finish()
            }
        })*
    };
}

compound!(
    SerializeSeq serialize_element, SerializeTuple serialize_element,
    SerializeTupleStruct serialize_field, SerializeTupleVariant serialize_field;
    SerializeStruct, SerializeStructVariant
);

impl ser::SerializeMap for Compound<'_, '_> {
    type Ok = u64;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.key = self.child(self.hasher.field | 1, key)?;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.push(self.key, value)
    }

    fn end(self) -> Result<u64, Error> {
        self.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Serialize)]
    struct Flat {
        #[serde(flatten)]
        lists: BTreeMap<String, [u8; 1]>,
    }

    fn flat(keys: usize) -> Flat {
        Flat { lists: (0..keys).map(|key| (key.to_string(), [0])).collect() }
    }

    #[test]
    fn a_state_with_too_many_fields_has_no_hash_until_they_are_removed() {
        assert!(of(&flat(MAX_FIELDS - 1)).is_some() && of(&flat(MAX_FIELDS)).is_none());
        let mut sum = Sum::default();
        sum.add(&flat(MAX_FIELDS));
        assert!(sum.finish().is_none());
        sum.remove(&flat(MAX_FIELDS));
        assert_eq!(sum.finish(), Some(StateHash::default()));
    }
}
