//! `cmap_iter_init`, `cmap_iter_next` and `cmap_iter_finalize`: iterate over the keys with a common
//! prefix.
//!
//! Keys are fetched in pages. Each page starts after the last name of the previous one, so no key
//! appears twice, even if keys change during the iteration.

use std::collections::VecDeque;
use std::ffi::{c_char, c_int, c_uint};
use std::sync::{Arc, Mutex};

use client::map::Entry;

use super::value::CValue;
use super::{HANDLES, KEY_NAME_SIZE, lock, optional_name};
use crate::entry::entry;
use crate::error::Cs;
use crate::handles::Handles;
use crate::pointer::{put, put_optional, write};

/// State of an iteration.
#[derive(Debug)]
struct KeyIterator {
    prefix: String,
    /// Keys that were fetched but not returned yet.
    keys: VecDeque<Entry>,
    /// Name of the last fetched key.
    last: String,
    /// The daemon has more keys after it.
    more: bool,
}

static ITERATORS: Handles<Mutex<KeyIterator>> = Handles::new();

/// Removes these iterators.
pub(super) fn forget(iterators: &[u64]) {
    for &state in iterators {
        // The program may already have finalized it.
        let _ = ITERATORS.remove(state);
    }
}

/// Starts an iteration over all keys with a prefix.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cmap_iter_init(
    handle: u64,
    prefix: *const c_char,
    iterator: *mut u64,
) -> c_int {
    entry(|| {
        let cmap = HANDLES.get(handle)?;
        // SAFETY: null or a terminated string.
        let prefix = unsafe { optional_name(prefix) }?.to_owned();
        if iterator.is_null() {
            return Err(Cs::InvalidParam);
        }
        let state = KeyIterator { prefix, keys: VecDeque::new(), last: String::new(), more: true };
        let number = ITERATORS.insert(Arc::new(Mutex::new(state)))?;
        lock(&cmap.iterators).push(number);
        // SAFETY: valid for writing a handle.
        unsafe { put(iterator, number) }
    })
}

/// Returns the next key, with the size and type of its value.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cmap_iter_next(
    handle: u64,
    iterator: u64,
    key_name: *mut c_char,
    value_len: *mut usize,
    kind: *mut c_uint,
) -> c_int {
    entry(|| {
        let cmap = HANDLES.get(handle)?;
        let state = ITERATORS.get(iterator)?;
        let mut state = lock(&state);
        if key_name.is_null() {
            return Err(Cs::InvalidParam);
        }
        if state.keys.is_empty() && state.more {
            let (prefix, last) = (&state.prefix, &state.last);
            let page = cmap.base.session.ask(|daemon| daemon.map_list(cmap.map, prefix, last))?;
            state.more = page.more && !page.entries.is_empty();
            if let Some(entry) = page.entries.last() {
                state.last.clone_from(&entry.key);
            }
            state.keys.extend(page.entries);
        }
        let Entry { key, value } = state.keys.pop_front().ok_or(Cs::NoSections)?;
        let mut name = key.into_bytes();
        name.truncate(KEY_NAME_SIZE - 1);
        name.push(0);
        let value = CValue::of(&value);
        // SAFETY: each pointer is null or valid as the header specifies; `key_name` has 256 bytes.
        unsafe {
            write(key_name.cast(), &name);
            put_optional(value_len, value.size);
            put_optional(kind, value.kind);
        }
        Ok(())
    })
}

/// Ends an iteration.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cmap_iter_finalize(handle: u64, iterator: u64) -> c_int {
    entry(|| {
        let cmap = HANDLES.get(handle)?;
        lock(&cmap.iterators).retain(|state| *state != iterator);
        ITERATORS.remove(iterator).map(drop)
    })
}
