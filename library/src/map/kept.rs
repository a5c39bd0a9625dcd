//! A key or a value that is encoded again as it was received. So a release of a program passes on
//! the fields that only other releases know.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::io;

use serde::de::DeserializeSeed;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use super::transcode::Transcoder;
use crate::Data;

/// Initial size of the buffer for an encoding, bytes. Most keys and values then need no second one.
const CAPACITY: usize = 512;

#[derive(Clone)]
pub(crate) struct Kept<T> {
    pub(super) value: T,
    /// The received MessagePack, if this release would encode the value differently.
    original: Option<Box<[u8]>>,
}

impl<T> From<T> for Kept<T> {
    fn from(value: T) -> Self {
        Self { value, original: None }
    }
}

impl<T: Serialize> Serialize for Kept<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Some(mut original) = self.original.as_deref() else {
            return self.value.serialize(serializer);
        };
        rmpv::decode::read_value(&mut original).map_err(ser::Error::custom)?.serialize(serializer)
    }
}

impl<'de, T: Data> Deserialize<'de> for Kept<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut original = Vec::with_capacity(CAPACITY);
        Transcoder(&mut original).deserialize(deserializer)?;
        let value = rmp_serde::from_slice(&original).map_err(de::Error::custom)?;
        let is_same = is_encoded_as(&value, &original);
        Ok(Self { value, original: (!is_same).then(|| original.into()) })
    }
}

impl<T: Serialize> Kept<T> {
    /// Whether both would give the same snapshot. Keys can be equal without that.
    pub(super) fn has_encoding_of(&self, other: &Self) -> bool {
        let mut encoded = Vec::with_capacity(CAPACITY);
        rmp_serde::encode::write_named(&mut encoded, other).is_ok() && is_encoded_as(self, &encoded)
    }
}

fn is_encoded_as(value: &impl Serialize, bytes: &[u8]) -> bool {
    let mut expected = Expected(bytes);
    rmp_serde::encode::write_named(&mut expected, value).is_ok() && expected.0.is_empty()
}

/// A writer that accepts only these bytes.
struct Expected<'a>(&'a [u8]);

impl io::Write for Expected<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 = self.0.strip_prefix(bytes).ok_or(io::ErrorKind::InvalidData)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<T> Borrow<T> for Kept<T> {
    fn borrow(&self) -> &T {
        &self.value
    }
}

impl<T: Ord> Ord for Kept<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.value.cmp(&other.value)
    }
}

impl<T: Ord> PartialOrd for Kept<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: Ord> PartialEq for Kept<T> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl<T: Ord> Eq for Kept<T> {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::ffi::CString;
    use std::net::{IpAddr, Ipv6Addr};

    use super::super::Entries;
    use super::*;

    #[test]
    fn every_kind_of_value_is_passed_on_unchanged() {
        let numbers = (u128::MAX, i64::MIN, u64::MAX, -1_i8, 0.1_f32, 0.1_f64);
        let others = ('é', c"bytes".to_owned(), IpAddr::from(Ipv6Addr::LOCALHOST), Some(()));
        let map = BTreeMap::from([((1_u8, true), Ok::<_, ()>(vec![None, Some(1_u8)]))]);
        let encoded = rmp_serde::to_vec_named(&(numbers, others, map)).unwrap();
        type Numbers = (u128, i64, u64, i8, f32, f64);
        type Known = (Numbers, (char, CString, IpAddr, Option<()>), Map);
        type Map = BTreeMap<(u8, bool), Result<Vec<Option<u8>>, ()>>;
        assert_eq!(rmp_serde::from_slice::<Kept<Known>>(&encoded).unwrap().original, None);
        let unknown: Kept<Unknown> = rmp_serde::from_slice(&encoded).unwrap();
        assert_eq!(rmp_serde::to_vec_named(&unknown).unwrap(), encoded);
    }

    #[test]
    fn an_extension_type_is_passed_on_unchanged() {
        let encoded = rmp_serde::to_vec(&rmpv::Value::Ext(7, vec![1, 2, 3])).unwrap();
        let unknown: Kept<Unknown> = rmp_serde::from_slice(&encoded).unwrap();
        assert_eq!(rmp_serde::to_vec(&unknown).unwrap(), encoded);
    }

    #[test]
    fn a_write_replaces_an_equal_key_that_has_another_encoding() {
        let mut map = Entries::<Unknown, usize>::default();
        for (value, key) in ["old", "old", "new"].into_iter().enumerate() {
            let encoded = rmp_serde::to_vec(key).unwrap();
            map.insert(rmp_serde::from_slice(&encoded).unwrap(), value.into());
            let (key, entry) = map.entries.first_key_value().unwrap();
            assert_eq!((rmp_serde::to_vec(key).unwrap(), entry.value.value), (encoded, value));
            let snapshot = rmp_serde::to_vec_named(&map).unwrap();
            let restored: Entries<Unknown, usize> = rmp_serde::from_slice(&snapshot).unwrap();
            assert_eq!(restored.hash(), map.hash());
        }
    }

    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(from = "de::IgnoredAny")]
    struct Unknown;

    impl From<de::IgnoredAny> for Unknown {
        fn from(_: de::IgnoredAny) -> Self {
            Self
        }
    }
}
