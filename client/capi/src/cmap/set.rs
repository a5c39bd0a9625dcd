//! `cmap_set`, `cmap_delete` and `cmap_inc`: change and delete keys.
//!
//! The type of a value determines how many bytes are read from the program's memory.

use std::ffi::{c_char, c_int, c_uint, c_void};

use bytes::Bytes;
use client::Value;

use super::{HANDLES, is_name, name, value};
use crate::entry::entry;
use crate::error::Cs;
use crate::pointer::{array, text};

/// Sets a key.
///
/// # Safety
/// `key` is null or a terminated string.
unsafe fn set(handle: u64, key: *const c_char, value: Value) -> Result<(), Cs> {
    let cmap = HANDLES.get(handle)?;
    // SAFETY: required of the caller.
    let key = unsafe { name(key) }?;
    if !is_name(key) {
        // The original library returns this error for every invalid name.
        return Err(Cs::NameTooLong);
    }
    let session = &cmap.base.session;
    let set = || session.ask(|daemon| daemon.map_set(cmap.map, key, value));
    super::blackbox::request(session, key).unwrap_or_else(set)
}

/// Adds to an integer.
///
/// # Safety
/// `key` is null or a terminated string.
unsafe fn adjust(handle: u64, key: *const c_char, step: i32) -> Result<(), Cs> {
    let cmap = HANDLES.get(handle)?;
    // SAFETY: required of the caller.
    let key = unsafe { name(key) }?;
    cmap.base.session.ask(|daemon| daemon.map_adjust(cmap.map, key, step)).map(drop)
}

/// Sets a key to a value of any type.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cmap_set(
    handle: u64,
    key_name: *const c_char,
    value: *const c_void,
    value_len: usize,
    kind: c_uint,
) -> c_int {
    entry(|| {
        if value.is_null() {
            return Err(Cs::InvalidParam);
        }
        // SAFETY: `value` points to this many bytes.
        let value = value::read(kind, unsafe { array(value.cast::<u8>(), value_len) })?;
        // SAFETY: null or a terminated string.
        unsafe { set(handle, key_name, value) }
    })
}

/// Functions that set a number of one type.
macro_rules! set_number {
    ($($name:ident $type:ty, $variant:ident;)*) => {
        $(
            /// Sets a key to a number of this type.
            #[unsafe(no_mangle)]
            pub unsafe extern "C-unwind" fn $name(
                handle: u64,
                key_name: *const c_char,
                number: $type,
            ) -> c_int {
                // SAFETY: null or a terminated string.
                entry(|| unsafe { set(handle, key_name, Value::$variant(number)) })
            }
        )*
    };
}

set_number! {
    cmap_set_int8 i8, I8;
    cmap_set_uint8 u8, U8;
    cmap_set_int16 i16, I16;
    cmap_set_uint16 u16, U16;
    cmap_set_int32 i32, I32;
    cmap_set_uint32 u32, U32;
    cmap_set_int64 i64, I64;
    cmap_set_uint64 u64, U64;
    cmap_set_float f32, Float;
    cmap_set_double f64, Double;
}

/// Sets a key to a string.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cmap_set_string(
    handle: u64,
    key_name: *const c_char,
    value: *const c_char,
) -> c_int {
    entry(|| {
        // SAFETY: null or a terminated string.
        let value = Bytes::copy_from_slice(unsafe { text(value) }?.to_bytes());
        // SAFETY: null or a terminated string.
        unsafe { set(handle, key_name, Value::Text(value)) }
    })
}

/// Removes a key.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cmap_delete(handle: u64, key_name: *const c_char) -> c_int {
    entry(|| {
        let cmap = HANDLES.get(handle)?;
        // SAFETY: null or a terminated string.
        let key = unsafe { name(key_name) }?;
        cmap.base.session.ask(|daemon| daemon.map_delete(cmap.map, key))
    })
}

/// Increments an integer.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cmap_inc(handle: u64, key_name: *const c_char) -> c_int {
    // SAFETY: null or a terminated string.
    entry(|| unsafe { adjust(handle, key_name, 1) })
}

/// Decrements an integer.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cmap_dec(handle: u64, key_name: *const c_char) -> c_int {
    // SAFETY: null or a terminated string.
    entry(|| unsafe { adjust(handle, key_name, -1) })
}
