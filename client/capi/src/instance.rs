//! Functions that all libraries share: opening and closing handles, the descriptor, and the context
//! pointer of the program.
//!
//! The context pointer is never dereferenced.

use std::ffi::{c_int, c_void};
use std::ptr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicPtr, Ordering};

use client::proto::notice;

use crate::error::Cs;
use crate::handles::Handles;
use crate::pointer::put;
use crate::session::Session;

/// The connection of a handle, and the context pointer.
#[derive(Debug)]
pub(crate) struct Base {
    /// Connection to the daemon.
    pub(crate) session: Session,
    /// The handle was closed.
    pub(crate) ended: AtomicBool,
    context: AtomicPtr<c_void>,
}

impl Base {
    pub(crate) const fn new(session: Session, context: *mut c_void) -> Self {
        let (ended, context) = (AtomicBool::new(false), AtomicPtr::new(context));
        Self { session, ended, context }
    }

    /// Stores the context pointer.
    pub(crate) fn set_context(&self, context: *const c_void) {
        self.context.store(context.cast_mut(), Ordering::Release);
    }

    /// Returns the context pointer.
    pub(crate) fn context(&self) -> *mut c_void {
        self.context.load(Ordering::Acquire)
    }
}

/// A handle that receives notices.
pub(crate) trait Instance {
    /// A callback of the program with its arguments.
    type Call;

    /// The connection of the handle.
    fn base(&self) -> &Base;

    /// Converts a notice to calls, in order.
    ///
    /// # Errors
    /// The notice is invalid.
    fn calls(&self, what: notice::What) -> Result<Vec<Self::Call>, Cs>;

    /// Calls the callback of the program.
    fn call(&self, handle: u64, call: &mut Self::Call);
}

/// Creates an object and returns its handle to the program.
///
/// # Safety
/// `at` is null or valid for writing a handle.
pub(crate) unsafe fn begin<T: Instance>(
    handles: &Handles<T>,
    at: *mut u64,
    make: impl FnOnce() -> Result<T, Cs>,
) -> Result<(), Cs> {
    if at.is_null() {
        return Err(Cs::InvalidParam);
    }
    let handle = handles.insert(Arc::new(make()?))?;
    // SAFETY: required of the caller.
    unsafe { put(at, handle) }
}

/// Closes a handle, and wakes the threads that wait with it.
pub(crate) fn end<T: Instance>(handles: &Handles<T>, handle: u64) -> Result<(), Cs> {
    let instance = handles.remove(handle)?;
    instance.base().ended.store(true, Ordering::Release);
    instance.base().session.close()
}

/// Returns the descriptor of a handle.
///
/// # Safety
/// `at` is null or valid for writing a descriptor.
pub(crate) unsafe fn fd<T: Instance>(
    handles: &Handles<T>,
    handle: u64,
    at: *mut c_int,
) -> Result<(), Cs> {
    let fd = handles.get(handle)?.base().session.fd()?;
    // SAFETY: required of the caller.
    unsafe { put(at, fd) }
}

/// Returns the context pointer of a handle.
///
/// # Safety
/// `at` is null or valid for writing a pointer.
pub(crate) unsafe fn context<T: Instance>(
    handles: &Handles<T>,
    handle: u64,
    at: *mut *mut c_void,
) -> Result<(), Cs> {
    let context = handles.get(handle).map(|instance| instance.base().context());
    // SAFETY: required of the caller.
    unsafe { put(at, context.unwrap_or(ptr::null_mut())) }.and(context.map(drop))
}
