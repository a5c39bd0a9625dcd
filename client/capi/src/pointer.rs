//! Access to the memory of the program.
//!
//! Null pointers are never dereferenced, and only memory that the header of the library specifies
//! is accessed.

use std::ffi::{CStr, c_char, c_void};
use std::slice;

use crate::error::Cs;

/// Writes a result to the program's variable.
///
/// # Safety
/// `at` is null or valid for writing a `T`.
pub(crate) unsafe fn put<T>(at: *mut T, value: T) -> Result<(), Cs> {
    if at.is_null() {
        return Err(Cs::InvalidParam);
    }
    // SAFETY: the pointer is not null, so it is valid. The variable may be uninitialized, and
    // unaligned in a packed struct.
    unsafe { at.write_unaligned(value) };
    Ok(())
}

/// Writes a result if the pointer is not null.
///
/// # Safety
/// As [`put`].
pub(crate) unsafe fn put_optional<T>(at: *mut T, value: T) {
    // SAFETY: required of the caller.
    let _ = unsafe { put(at, value) };
}

/// Reads a value; `None` for a null pointer.
///
/// # Safety
/// `at` is null or points to a `T`.
pub(crate) unsafe fn read<T: Copy>(at: *const T) -> Option<T> {
    if at.is_null() {
        return None;
    }
    // SAFETY: the pointer is not null, so it is valid.
    Some(unsafe { at.read_unaligned() })
}

/// Borrows a string of the program.
///
/// # Safety
/// `at` is null or a terminated string that does not change while the result is used.
pub(crate) unsafe fn text<'a>(at: *const c_char) -> Result<&'a CStr, Cs> {
    if at.is_null() {
        return Err(Cs::InvalidParam);
    }
    // SAFETY: the pointer is not null, so it is a terminated string.
    Ok(unsafe { CStr::from_ptr(at) })
}

/// Borrows an array of the program; empty for a null pointer.
///
/// # Safety
/// `at` is null or points to `count` values that do not change while the result is used.
pub(crate) unsafe fn array<'a, T>(at: *const T, count: usize) -> &'a [T] {
    if at.is_null() || count == 0 {
        return &[];
    }
    // SAFETY: the pointer is not null, so the array is valid.
    unsafe { slice::from_raw_parts(at, count) }
}

/// Copies bytes to the buffer of the program.
///
/// # Safety
/// `at` is valid for writing this many bytes.
pub(crate) unsafe fn write(at: *mut c_void, bytes: &[u8]) {
    // SAFETY: required of the caller. The program's buffer does not overlap memory of this library.
    unsafe { at.cast::<u8>().copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
}

/// Writable bytes with the alignment of any type.
#[derive(Debug)]
pub(crate) struct Aligned {
    words: Vec<u64>,
    size: usize,
}

impl Aligned {
    /// Copies bytes to an aligned buffer.
    pub(crate) fn of(bytes: &[u8]) -> Self {
        // Converted in one pass. Copying word by word would take as long as the rest of a delivery.
        let (whole, rest) = bytes.as_chunks();
        let mut words = Vec::with_capacity(whole.len() + 1);
        words.extend(whole.iter().map(|word| u64::from_ne_bytes(*word)));
        let mut last = [0; size_of::<u64>()];
        last[..rest.len()].copy_from_slice(rest);
        words.push(u64::from_ne_bytes(last));
        Self { words, size: bytes.len() }
    }

    /// Number of bytes.
    pub(crate) const fn size(&self) -> usize {
        self.size
    }

    /// Address of the first byte.
    pub(crate) fn start(&self) -> *const c_void {
        self.words.as_ptr().cast()
    }

    /// Address of the first byte, for writing.
    pub(crate) fn start_mut(&mut self) -> *mut c_void {
        self.words.as_mut_ptr().cast()
    }

    /// A copy of the bytes.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        let mut bytes: Vec<u8> = self.words.iter().flat_map(|word| word.to_ne_bytes()).collect();
        bytes.truncate(self.size);
        bytes
    }
}

/// Copies bytes to a new terminated string, which the program frees.
pub(crate) fn allocate(bytes: &[u8]) -> Result<*mut c_char, Cs> {
    // SAFETY: `malloc` accepts any size.
    let place = unsafe { libc::malloc(bytes.len() + 1) }.cast::<u8>();
    if place.is_null() {
        return Err(Cs::NoResources);
    }
    // SAFETY: the new block has this many bytes, and nobody else uses it.
    let room = unsafe { slice::from_raw_parts_mut(place, bytes.len() + 1) };
    // SAFETY: all bytes are written before they are read.
    room[..bytes.len()].copy_from_slice(bytes);
    room[bytes.len()] = 0;
    Ok(place.cast())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_is_an_invalid_parameter_or_an_empty_array() {
        // SAFETY: null is allowed in each call.
        unsafe {
            assert_eq!(put(std::ptr::null_mut(), 1), Err(Cs::InvalidParam));
            assert_eq!(read::<u32>(std::ptr::null()), None);
            assert_eq!(text(std::ptr::null()), Err(Cs::InvalidParam));
            assert_eq!(array::<u32>(std::ptr::null(), 7), &[]);
        }
    }

    #[test]
    fn aligned_bytes_are_the_same() {
        for size in [0, 1, 7, 8, 9, 4000] {
            let bytes: Vec<u8> = (0..u8::MAX).cycle().take(size).collect();
            let aligned = Aligned::of(&bytes);
            assert_eq!((aligned.bytes(), aligned.size()), (bytes, size));
            assert_eq!(aligned.start().addr() % 8, 0);
        }
    }

    #[test]
    fn allocated_strings_are_terminated() {
        let text = allocate(b"node").unwrap();
        // SAFETY: the string was just allocated, and is freed once.
        unsafe {
            assert_eq!(CStr::from_ptr(text), c"node");
            libc::free(text.cast());
        }
    }
}
