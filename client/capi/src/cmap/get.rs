//! `cmap_get` and its typed variants: read the value of a key.
//!
//! The size that the program passes limits every write to its memory.

use std::ffi::{c_char, c_int, c_uint, c_void};

use client::Value;

use super::value::CValue;
use super::{HANDLES, is_name, name};
use crate::entry::entry;
use crate::error::Cs;
use crate::pointer::{allocate, put, put_optional, read, write};

/// Returns the value of a key.
///
/// # Safety
/// `key` is null or a terminated string.
unsafe fn get(handle: u64, key: *const c_char) -> Result<Value, Cs> {
    let cmap = HANDLES.get(handle)?;
    // SAFETY: required of the caller.
    let key = unsafe { name(key) }?;
    if !is_name(key) {
        return Err(Cs::NotExist);
    }
    cmap.base.session.ask(|daemon| daemon.map_get(cmap.map, key))
}

/// Returns a value of any type. Without a buffer, it returns only the type and the size.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cmap_get(
    handle: u64,
    key_name: *const c_char,
    value: *mut c_void,
    value_len: *mut usize,
    kind: *mut c_uint,
) -> c_int {
    entry(|| {
        // SAFETY: each pointer is null or valid as the header specifies; `value` has `*value_len`
        // bytes.
        unsafe {
            let found = CValue::of(&get(handle, key_name)?);
            put_optional(kind, found.kind);
            if !value.is_null() {
                let room = read(value_len).ok_or(Cs::InvalidParam)?;
                if room < found.size {
                    return Err(Cs::InvalidParam);
                }
                write(value, &found.bytes());
            }
            put_optional(value_len, found.size);
            Ok(())
        }
    })
}

/// Functions that return a number of one type.
macro_rules! get_number {
    ($($name:ident $type:ty, $variant:ident;)*) => {
        $(
            /// Returns a number, if the value has this type.
            #[unsafe(no_mangle)]
            pub unsafe extern "C-unwind" fn $name(
                handle: u64,
                key_name: *const c_char,
                number: *mut $type,
            ) -> c_int {
                entry(|| {
                    // SAFETY: null or a terminated string.
                    let found = unsafe { get(handle, key_name) }?;
                    let Value::$variant(found) = found else { return Err(Cs::InvalidParam) };
                    // SAFETY: null or valid for writing a number.
                    unsafe { put(number, found) }
                })
            }
        )*
    };
}

get_number! {
    cmap_get_int8 i8, I8;
    cmap_get_uint8 u8, U8;
    cmap_get_int16 i16, I16;
    cmap_get_uint16 u16, U16;
    cmap_get_int32 i32, I32;
    cmap_get_uint32 u32, U32;
    cmap_get_int64 i64, I64;
    cmap_get_uint64 u64, U64;
    cmap_get_float f32, Float;
    cmap_get_double f64, Double;
}

/// Returns a string, if the value has this type. The caller must free it.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cmap_get_string(
    handle: u64,
    key_name: *const c_char,
    text: *mut *mut c_char,
) -> c_int {
    entry(|| {
        if text.is_null() {
            return Err(Cs::InvalidParam);
        }
        // SAFETY: null or a terminated string.
        let found = unsafe { get(handle, key_name) }?;
        let Value::Text(found) = found else { return Err(Cs::InvalidParam) };
        // SAFETY: valid for writing a pointer.
        unsafe { put(text, allocate(&found)?) }
    })
}
