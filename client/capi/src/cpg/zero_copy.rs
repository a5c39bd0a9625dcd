//! Zero-copy buffers of the CPG interface. The original library shares them with the engine. Here
//! they are ordinary memory, and sending them copies the data as usual.
//!
//! Only buffers in the set of their handle are freed.

use std::collections::BTreeSet;
use std::ffi::{c_int, c_uint, c_void};
use std::io::IoSlice;
use std::sync::Mutex;

use super::{HANDLES, lock, send};
use crate::entry::entry;
use crate::error::Cs;
use crate::pointer::{array, put};

/// Addresses of the buffers of one handle.
#[derive(Debug, Default)]
pub(super) struct Buffers(Mutex<BTreeSet<usize>>);

impl Drop for Buffers {
    fn drop(&mut self) {
        for &at in &*lock(&self.0) {
            free(at);
        }
    }
}

fn free(at: usize) {
    // SAFETY: the address came from `malloc`. The caller has removed it from the set, so it is
    // freed once.
    unsafe { libc::free(std::ptr::with_exposed_provenance_mut(at)) };
}

/// Allocates a buffer.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cpg_zcb_alloc(
    handle: u64,
    size: usize,
    buffer: *mut *mut c_void,
) -> c_int {
    entry(|| {
        let cpg = HANDLES.get(handle)?;
        if buffer.is_null() {
            return Err(Cs::InvalidParam);
        }
        // SAFETY: `malloc` accepts any size.
        let place = unsafe { libc::malloc(size.max(1)) };
        if place.is_null() {
            return Err(Cs::NoResources);
        }
        lock(&cpg.zero_copy.0).insert(place.expose_provenance());
        // SAFETY: valid for writing a pointer.
        unsafe { put(buffer, place) }
    })
}

/// Frees a buffer.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cpg_zcb_free(handle: u64, buffer: *mut c_void) -> c_int {
    entry(|| {
        let cpg = HANDLES.get(handle)?;
        if !lock(&cpg.zero_copy.0).remove(&buffer.addr()) {
            return Err(Cs::InvalidParam);
        }
        free(buffer.expose_provenance());
        Ok(())
    })
}

/// Sends the content of a buffer.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cpg_zcb_mcast_joined(
    handle: u64,
    guarantee: c_uint,
    message: *const c_void,
    size: usize,
) -> c_int {
    entry(|| {
        // SAFETY: null or valid for reading this many bytes.
        let content = unsafe { array(message.cast::<u8>(), size) };
        send::send(&*HANDLES.get(handle)?, guarantee, &[IoSlice::new(content)])
    })
}
