//! Cluster events, data on ports, and `cman_dispatch`.
//!
//! No lock is held while a callback runs or while the thread waits. Notices are not read ahead, so
//! the descriptor stays readable until they are dispatched. The exception are events and data that
//! the program itself defers with `CMAN_DISPATCH_IGNORE_*`. While there are any, `cman_get_fd`
//! returns a descriptor that is always readable, like the original library.

use std::collections::VecDeque;
use std::ffi::{c_char, c_int, c_uint, c_void};
use std::fs::File;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use client::Connection;
use client::proto::{self, notice};

use super::layout::narrow;
use super::losses::Subject;
use super::{Cman, Handle, LOSSES, call, get};
use crate::callback::CallbackGuard;
use crate::cancel::wait_readable;
use crate::errno::{Errno, guarded, set_errno};

const ALL: c_int = 1;
const BLOCKING: c_int = 2;
const IGNORE_DATA: c_int = 8;
const IGNORE_EVENT: c_int = 16;

const PORT_CLOSED: c_int = 0;
const STATE_CHANGE: c_int = 1;
const PORT_OPENED: c_int = 2;
const TRY_SHUTDOWN: c_int = 3;
const CONFIG_UPDATE: c_int = 4;

/// Maximum number of deferred calls.
const MAX_DEFERRED: usize = 4096;

/// `cman_callback_t`.
pub(super) type EventCallback = unsafe extern "C-unwind" fn(Handle, *mut c_void, c_int, c_int);

/// `cman_datacallback_t`.
pub(super) type DataCallback =
    unsafe extern "C-unwind" fn(Handle, *mut c_void, *mut c_char, c_int, u8, c_int);

/// `cman_confchgcallback_t`.
pub(super) type ConfchgCallback = unsafe extern "C-unwind" fn(
    Handle,
    *mut c_void,
    *mut c_uint,
    c_int,
    *mut c_uint,
    c_int,
    *mut c_uint,
    c_int,
);

/// Callbacks and deferred events of a handle.
#[derive(Debug, Default)]
pub(super) struct Dispatch {
    callbacks: Mutex<Callbacks>,
    quorate: AtomicBool,
    deferred: Mutex<Deferred>,
    /// A descriptor that is always readable.
    ready: OnceLock<File>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Callbacks {
    event: Option<EventCallback>,
    data: Option<DataCallback>,
    confchg: Option<ConfchgCallback>,
}

/// Calls that the program has deferred.
#[derive(Debug, Default)]
struct Deferred {
    data: VecDeque<Call>,
    events: VecDeque<Call>,
}

/// A callback with its arguments.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Call {
    Event { reason: c_int, arg: c_int },
    Data { payload: Bytes, port: u8, node: c_int },
    Confchg { members: Vec<c_uint>, left: Vec<c_uint>, joined: Vec<c_uint> },
}

impl Dispatch {
    fn callbacks(&self) -> MutexGuard<'_, Callbacks> {
        self.callbacks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn deferred(&self) -> MutexGuard<'_, Deferred> {
        self.deferred.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the data callback, and returns the previous one.
    pub(super) fn set_data(&self, callback: Option<DataCallback>) -> Option<DataCallback> {
        std::mem::replace(&mut self.callbacks().data, callback)
    }

    /// Takes the next deferred call that `flags` do not ignore.
    fn pop_deferred(&self, flags: c_int) -> Option<Call> {
        let mut deferred = self.deferred();
        let data = if flags & IGNORE_DATA == 0 { deferred.data.pop_front() } else { None };
        data.or_else(|| if flags & IGNORE_EVENT == 0 { deferred.events.pop_front() } else { None })
    }

    /// Defers a call if `flags` ignore it; otherwise returns it.
    fn defer(&self, flags: c_int, call: Call) -> Result<Option<Call>, Errno> {
        let mut deferred = self.deferred();
        let (is_deferred, queue) = match call {
            Call::Data { .. } => (flags & IGNORE_DATA != 0, &mut deferred.data),
            Call::Event { .. } | Call::Confchg { .. } => {
                (flags & IGNORE_EVENT != 0, &mut deferred.events)
            }
        };
        if !is_deferred {
            return Ok(Some(call));
        }
        if queue.len() >= MAX_DEFERRED {
            return Err(Errno(libc::ENOBUFS));
        }
        queue.push_back(call);
        Ok(None)
    }
}

impl Cman {
    /// Subscribes to the notices that the callbacks need.
    fn watch(&self, wanted: Callbacks) -> Result<(), Errno> {
        if self.admin {
            return Err(Errno::INVALID);
        }
        self.ask(|daemon| {
            if wanted.event.is_some() {
                // In CMAN, every program with an event callback is asked before a shutdown.
                daemon.watch_and_object()?;
            } else {
                daemon.watch(wanted.confchg.is_some())?;
            }
            let quorate = daemon.status()?.quorum.quorate;
            self.dispatch.quorate.store(quorate, Ordering::Release);
            Ok(())
        })
    }

    /// Changes the callbacks, after the daemon has accepted the subscription.
    fn update_callbacks(&self, change: impl FnOnce(&mut Callbacks)) -> Result<c_int, Errno> {
        let mut wanted = *self.dispatch.callbacks();
        change(&mut wanted);
        self.watch(wanted)?;
        *self.dispatch.callbacks() = wanted;
        Ok(0)
    }

    /// Converts a notice to calls, in order. Notices without a subscription are ignored.
    fn calls(self: &Arc<Self>, what: notice::What) -> Vec<Call> {
        if let notice::What::Membership(membership) = what {
            let proto::Membership { members, joined, left, .. } = membership;
            left.iter().for_each(|&id| LOSSES.lost(Subject::Node(id), Arc::downgrade(self)));
            joined.iter().for_each(|&id| LOSSES.back(Subject::Node(id)));
            return vec![Call::Confchg { members, left, joined }, self.changed()];
        }
        if let notice::What::Quorum(proto::Quorum { quorate, .. }) = what {
            let before = self.dispatch.quorate.swap(quorate, Ordering::AcqRel);
            if quorate {
                LOSSES.back(Subject::Quorum);
            } else if before {
                LOSSES.lost(Subject::Quorum, Arc::downgrade(self));
            }
            return vec![self.changed()];
        }
        // This library has requested the view, to make the program query again.
        if let notice::What::StateChange(_) | notice::What::View(_) = what {
            return vec![self.changed()];
        }
        if let notice::What::TryShutdown(proto::TryShutdown { remove, force }) = what {
            let arg = c_int::from(force) + 2 * c_int::from(remove);
            return vec![Call::Event { reason: TRY_SHUTDOWN, arg }];
        }
        if let notice::What::ConfigUpdate(proto::ConfigUpdate { version }) = what {
            return vec![Call::Event { reason: CONFIG_UPDATE, arg: narrow(version) }];
        }
        if let notice::What::PortChange(proto::PortChange { node, open, .. }) = what {
            let reason = if open { PORT_OPENED } else { PORT_CLOSED };
            // According to the header this is the port, but the original library passes the node.
            return vec![Call::Event { reason, arg: narrow(node) }];
        }
        if let notice::What::Data(proto::Data { from, port, payload }) = what {
            let port = u8::try_from(port).unwrap_or_default();
            return vec![Call::Data { payload, port, node: narrow(from) }];
        }
        Vec::new()
    }

    /// The event for any other change in the cluster.
    fn changed(&self) -> Call {
        let arg = c_int::from(self.dispatch.quorate.load(Ordering::Acquire));
        Call::Event { reason: STATE_CHANGE, arg }
    }

    /// The calls for a notice, limited to those with a callback.
    fn wanted(self: &Arc<Self>, what: notice::What) -> Vec<Call> {
        let wanted = *self.dispatch.callbacks();
        if !matches!(what, notice::What::Data(_)) {
            LOSSES.event();
        }
        let mut calls = self.calls(what);
        calls.retain(|call| match call {
            Call::Event { .. } => wanted.event.is_some(),
            Call::Data { .. } => wanted.data.is_some(),
            Call::Confchg { .. } => wanted.confchg.is_some(),
        });
        calls
    }

    /// Calls the callback of the program, if it is still set.
    fn call(&self, handle: Handle, call: Call) {
        let wanted = *self.dispatch.callbacks();
        let private = self.private.load(Ordering::Acquire);
        let _inside = CallbackGuard::new();
        // SAFETY (all): the program has registered these functions with these arguments. The
        // buffers belong to this library and are valid during the call, so the program may write to
        // them.
        match call {
            Call::Event { reason, arg } => {
                if let Some(callback) = wanted.event {
                    // SAFETY: see above.
                    unsafe { callback(handle, private, reason, arg) };
                }
            }
            Call::Data { payload, port, node } => {
                if let Some(callback) = wanted.data {
                    let mut payload = payload.to_vec();
                    let size = narrow(payload.len());
                    // SAFETY: see above.
                    unsafe {
                        let text = payload.as_mut_ptr().cast();
                        callback(handle, private, text, size, port, node);
                    }
                }
            }
            Call::Confchg { mut members, mut left, mut joined } => {
                if let Some(callback) = wanted.confchg {
                    let [m, l, j] = [members.len(), left.len(), joined.len()].map(narrow);
                    let rows = [&mut members, &mut left, &mut joined].map(Vec::as_mut_ptr);
                    // SAFETY: see above.
                    unsafe { callback(handle, private, rows[0], m, rows[1], l, rows[2], j) };
                }
            }
        }
    }
}

/// Starts event notifications. The program is also asked before this node leaves.
///
/// # Safety
/// `callback` is null or a function of this type.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_start_notification(
    handle: Handle,
    callback: Option<EventCallback>,
) -> c_int {
    call(handle, |cman| {
        let callback = callback.ok_or(Errno::INVALID)?;
        cman.update_callbacks(|wanted| wanted.event = Some(callback))
    })
}

/// Stops event notifications.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_stop_notification(handle: Handle) -> c_int {
    call(handle, |cman| cman.update_callbacks(|wanted| wanted.event = None))
}

/// Starts notifications of membership changes.
///
/// # Safety
/// As [`cman_start_notification`].
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_start_confchg(
    handle: Handle,
    callback: Option<ConfchgCallback>,
) -> c_int {
    call(handle, |cman| {
        let callback = callback.ok_or(Errno::INVALID)?;
        cman.update_callbacks(|wanted| wanted.confchg = Some(callback))
    })
}

/// Stops notifications of membership changes.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_stop_confchg(handle: Handle) -> c_int {
    call(handle, |cman| cman.update_callbacks(|wanted| wanted.confchg = None))
}

/// Replies whether this node may leave, within the callback or later.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_replyto_shutdown(handle: Handle, yesno: c_int) -> c_int {
    call(handle, |cman| {
        let answer = |daemon: &mut Connection| daemon.answer_shutdown(yesno != 0);
        cman.ask(answer).map(|()| 0)
    })
}

/// Returns a descriptor that is readable while there is something to dispatch.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_get_fd(handle: Handle) -> c_int {
    call(handle, |cman| {
        if cman.dispatch.deferred().data.is_empty() && cman.dispatch.deferred().events.is_empty() {
            return Ok(cman.session.fd()?);
        }
        if let Some(ready) = cman.dispatch.ready.get() {
            return Ok(ready.as_raw_fd());
        }
        let zero = File::open("/dev/zero");
        let zero = zero.map_err(|why| Errno(why.raw_os_error().unwrap_or(libc::EIO)))?;
        Ok(cman.dispatch.ready.get_or_init(|| zero).as_raw_fd())
    })
}

/// Calls the callbacks for one pending event, or for all. Waits for events if the flags request
/// that; together with `CMAN_DISPATCH_ALL`, only a signal ends the call. Returns the number of
/// events that were dispatched or deferred, which is 0 if there was none or a signal arrived first.
/// Returns -1 with `EHOSTDOWN` if the daemon is gone.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_dispatch(handle: Handle, flags: c_int) -> c_int {
    // Outside of the panic guard, because the thread may be cancelled while it waits and in
    // callbacks.
    let done = guarded(|| get(handle)).and_then(|cman| dispatch(&cman, handle, flags));
    done.unwrap_or_else(|why| {
        set_errno(why);
        -1
    })
}

fn dispatch(cman: &Arc<Cman>, handle: Handle, flags: c_int) -> Result<c_int, Errno> {
    let mut count: c_int = 0;
    loop {
        if let Some(call) = guarded(|| Ok(cman.dispatch.pop_deferred(flags)))? {
            cman.call(handle, call);
        } else if let Some(what) = guarded(|| Ok(cman.session.take()?))? {
            let calls = guarded(|| Ok(cman.wanted(what)))?;
            if calls.is_empty() {
                continue;
            }
            for call in calls {
                if let Some(call) = guarded(|| cman.dispatch.defer(flags, call))? {
                    cman.call(handle, call);
                }
            }
        } else if flags & BLOCKING != 0 && wait_readable(guarded(|| Ok(cman.session.fd()?))?) {
            continue;
        } else {
            return Ok(count);
        }
        count = count.saturating_add(1);
        if cman.ended.load(Ordering::Acquire) || flags & ALL == 0 {
            return Ok(count);
        }
    }
}
