//! Copies one value from a deserializer to MessagePack, without building a tree of it.

use std::fmt;

use rmp::encode;
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// Appends the value to this buffer, in its shortest encoding.
pub(super) struct Transcoder<'a>(pub(super) &'a mut Vec<u8>);

fn done<T, E: de::Error>(result: Result<T, impl fmt::Display>) -> Result<(), E> {
    result.map(drop).map_err(E::custom)
}

/// MessagePack has the length before the elements.
fn length<E: de::Error>(hint: Option<usize>) -> Result<u32, E> {
    hint.and_then(|it| it.try_into().ok()).ok_or_else(|| E::custom("the length is unknown"))
}

impl<'de> DeserializeSeed<'de> for Transcoder<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Transcoder<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value of MessagePack")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        done(encode::write_nil(self.0))
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<(), E> {
        done(encode::write_bool(self.0, value))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<(), E> {
        done(encode::write_uint(self.0, value))
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<(), E> {
        done(encode::write_sint(self.0, value))
    }

    fn visit_f32<E: de::Error>(self, value: f32) -> Result<(), E> {
        done(encode::write_f32(self.0, value))
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<(), E> {
        done(encode::write_f64(self.0, value))
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<(), E> {
        done(encode::write_str(self.0, value))
    }

    fn visit_bytes<E: de::Error>(self, value: &[u8]) -> Result<(), E> {
        done(encode::write_bin(self.0, value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        done::<_, A::Error>(encode::write_array_len(
            self.0,
            length::<A::Error>(elements.size_hint())?,
        ))?;
        while elements.next_element_seed(Transcoder(self.0))?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        done::<_, A::Error>(encode::write_map_len(
            self.0,
            length::<A::Error>(entries.size_hint())?,
        ))?;
        while entries.next_key_seed(Transcoder(self.0))?.is_some() {
            entries.next_value_seed(Transcoder(self.0))?;
        }
        Ok(())
    }

    /// An extension type, as its tag and its bytes.
    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        let (tag, data) = <(i8, rmpv::Value)>::deserialize(deserializer)?;
        let data = data.as_slice().unwrap_or_default().to_vec();
        done(rmpv::encode::write_value(self.0, &rmpv::Value::Ext(tag, data)))
    }
}
