//! Typed values of keys, as in Corosync's confdb and cmap APIs.
//!
//! Values from a configuration file are always text. Numbers come from running services and from
//! clients, which specify the type. Floating-point numbers are stored as bits, to preserve them
//! exactly.

use core::fmt;

use bytes::Bytes;

/// A value of a configuration key, an object key or a cmap key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Value {
    /// Signed 8-bit integer.
    I8(i8),
    /// Unsigned 8-bit integer.
    U8(u8),
    /// Signed 16-bit integer.
    I16(i16),
    /// Unsigned 16-bit integer.
    U16(u16),
    /// Signed 32-bit integer.
    I32(i32),
    /// Unsigned 32-bit integer.
    U32(u32),
    /// Signed 64-bit integer.
    I64(i64),
    /// Unsigned 64-bit integer.
    U64(u64),
    /// Bits of a single-precision number (IEEE 754).
    Float(u32),
    /// Bits of a double-precision number (IEEE 754).
    Double(u64),
    /// Text: UTF-8 in objects; in cmap, any encoding without zero bytes.
    Text(Bytes),
    /// Binary data.
    Binary(Bytes),
}

impl Value {
    /// A boolean as in cmap: an unsigned byte with the value 1 or 0.
    #[must_use]
    pub const fn flag(yes: bool) -> Self {
        Self::U8(if yes { 1 } else { 0 })
    }

    /// The text; `None` for other types and for invalid UTF-8.
    #[must_use]
    pub fn as_text(&self) -> Option<&str> {
        if let Self::Text(bytes) = self { str::from_utf8(bytes).ok() } else { None }
    }

    /// Length of the value in bytes.
    #[must_use]
    pub const fn size(&self) -> usize {
        match self {
            Self::I8(_) | Self::U8(_) => 1,
            Self::I16(_) | Self::U16(_) => 2,
            Self::I32(_) | Self::U32(_) | Self::Float(_) => 4,
            Self::I64(_) | Self::U64(_) | Self::Double(_) => 8,
            Self::Text(bytes) | Self::Binary(bytes) => bytes.len(),
        }
    }

    /// Adds `step` to an integer, with wrap-around; `None` for other types.
    #[must_use]
    pub fn wrapping_add(&self, step: i32) -> Option<Self> {
        let [first, second, ..] = step.to_le_bytes();
        let short = [first, second];
        Some(match self {
            Self::I8(number) => Self::I8(number.wrapping_add(i8::from_le_bytes([first]))),
            Self::U8(number) => Self::U8(number.wrapping_add(first)),
            Self::I16(number) => Self::I16(number.wrapping_add(i16::from_le_bytes(short))),
            Self::U16(number) => Self::U16(number.wrapping_add(u16::from_le_bytes(short))),
            Self::I32(number) => Self::I32(number.wrapping_add(step)),
            Self::U32(number) => Self::U32(number.wrapping_add_signed(step)),
            Self::I64(number) => Self::I64(number.wrapping_add(step.into())),
            Self::U64(number) => Self::U64(number.wrapping_add_signed(step.into())),
            Self::Float(_) | Self::Double(_) | Self::Text(_) | Self::Binary(_) => return None,
        })
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(Bytes::copy_from_slice(text.as_bytes()))
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

/// The value as text. Binary data is shown in hexadecimal.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::I8(number) => write!(f, "{number}"),
            Self::U8(number) => write!(f, "{number}"),
            Self::I16(number) => write!(f, "{number}"),
            Self::U16(number) => write!(f, "{number}"),
            Self::I32(number) => write!(f, "{number}"),
            Self::U32(number) => write!(f, "{number}"),
            Self::I64(number) => write!(f, "{number}"),
            Self::U64(number) => write!(f, "{number}"),
            Self::Float(bits) => write!(f, "{}", f32::from_bits(*bits)),
            Self::Double(bits) => write!(f, "{}", f64::from_bits(*bits)),
            Self::Text(bytes) => f.write_str(&String::from_utf8_lossy(bytes)),
            Self::Binary(bytes) => f.write_str(&const_hex::encode(bytes)),
        }
    }
}

#[cfg(test)]
mod tests;
