//! `libcman.so.3`: membership, quorum, shutdown, messages on ports and barriers, for fenced,
//! rgmanager and other cluster managers.
//!
//! Every query goes to the daemon; nothing is cached. Replies never arrive on the descriptor of a
//! handle, which is readable only for events and data. It stays the same unless the program itself
//! defers events (see [`events`]).
//!
//! A handle of `cman_init` is for queries and events, one of `cman_admin_init` for changes. Both
//! require permission to change the cluster.

mod admin;
mod events;
mod layout;
mod losses;
mod ports;
mod queries;

use std::ffi::{c_int, c_void};
use std::ptr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicPtr, Ordering};
use std::time::Instant;

use client::manager::ViewParts;
use client::proto::request;
use client::{Connection, Error, Node, NodeState};

use self::events::Dispatch;
use self::losses::{Losses, Subject};
use crate::errno::{Errno, guarded, number, set_errno};
use crate::handles::Handles;
use crate::pointer;
use crate::session::Session;

/// An opaque handle.
pub(crate) type Handle = *mut c_void;

static HANDLES: Handles<Cman> = Handles::new();

/// Losses that this process was notified of and may not have observed yet.
static LOSSES: Losses = Losses::new();

/// State of a handle.
#[derive(Debug)]
pub(crate) struct Cman {
    session: Session,
    admin: bool,
    ended: AtomicBool,
    private: AtomicPtr<c_void>,
    dispatch: Dispatch,
}

impl Cman {
    /// Sends a request.
    fn ask<T>(&self, what: impl FnOnce(&mut Connection) -> Result<T, Error>) -> Result<T, Errno> {
        Ok(self.session.try_ask(what)?)
    }

    /// Whether the program sees this node or quorum as present, given the state reported by the
    /// daemon. See [`losses`].
    fn sees(&self, subject: Subject, there: bool) -> bool {
        let (there, again) = LOSSES.seen(subject, there, Instant::now());
        if let Some(handle) = again.and_then(|handle| handle.upgrade()) {
            // The view causes one more event. If the daemon is gone, none is needed.
            let _ = handle.ask(|daemon| daemon.track_views(ViewParts::One, false, true));
        }
        there
    }

    /// The node table, with recent losses as [`losses`] defines them.
    fn table(&self) -> Result<Vec<Node>, Errno> {
        let mut table = self.ask(Connection::nodes)?;
        for node in &mut table {
            let there = node.state == NodeState::Member;
            if !self.sees(Subject::Node(node.id), there) && there {
                node.state = NodeState::Dead;
                node.joined = None;
            }
        }
        Ok(table)
    }
}

/// Sends a request that changes the cluster, unless `prepare` finds nothing to do. It may block
/// until other programs and nodes agree, and the thread can be cancelled in the meantime.
fn change(
    handle: Handle,
    prepare: impl FnOnce(&Cman) -> Result<Option<request::What>, Errno>,
) -> Result<c_int, Errno> {
    let (cman, what) = guarded(|| {
        let cman = get(handle)?;
        let what = prepare(&cman)?;
        if cman.admin { Ok((cman, what)) } else { Err(Errno(libc::EPERM)) }
    })?;
    if let Some(what) = what {
        cman.session.ask_cancellable(what)?;
    }
    Ok(0)
}

/// Looks up a handle.
fn get(handle: Handle) -> Result<Arc<Cman>, Errno> {
    let number = u64::try_from(handle.addr()).map_err(|_| Errno::INVALID)?;
    Ok(HANDLES.get(number)?)
}

/// Runs an entry point with a handle.
fn call(handle: Handle, body: impl FnOnce(&Cman) -> Result<c_int, Errno>) -> c_int {
    number(|| body(&*get(handle)?))
}

fn open(private: *mut c_void, admin: bool) -> Handle {
    let opened = guarded(|| {
        let session =
            Session::open("libcman").and_then(|it| if admin { Ok(it) } else { it.with_events() });
        // `EHOSTDOWN` means that the socket is missing or nobody listens on it. The original
        // returns `ECONNREFUSED`.
        let session =
            session.map_err(|why| Errno::from(why).or(libc::EHOSTDOWN, libc::ECONNREFUSED))?;
        let cman = Cman {
            session,
            admin,
            ended: AtomicBool::new(false),
            private: AtomicPtr::new(private),
            dispatch: Dispatch::default(),
        };
        let number = HANDLES.insert(Arc::new(cman))?;
        usize::try_from(number).map_err(|_| Errno(libc::ENOMEM))
    });
    match opened {
        Ok(number) => ptr::without_provenance_mut(number),
        Err(why) => {
            set_errno(why);
            ptr::null_mut()
        }
    }
}

/// Opens a handle for queries and events. Returns null and sets `errno` if there is no daemon.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_init(privdata: *mut c_void) -> Handle {
    open(privdata, false)
}

/// Opens a handle for changes.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_admin_init(privdata: *mut c_void) -> Handle {
    open(privdata, true)
}

/// Closes a handle.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_finish(handle: Handle) -> c_int {
    number(|| {
        let number = u64::try_from(handle.addr()).map_err(|_| Errno::INVALID)?;
        let cman = HANDLES.remove(number)?;
        cman.ended.store(true, Ordering::Release);
        // The daemon may already be gone.
        let _ = cman.session.close();
        Ok(0)
    })
}

/// Sets the pointer that callbacks receive.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_setprivdata(handle: Handle, privdata: *mut c_void) -> c_int {
    call(handle, |cman| {
        cman.private.store(privdata, Ordering::Release);
        Ok(0)
    })
}

/// Returns the pointer that callbacks receive.
///
/// # Safety
/// `privdata` is null or valid for writing a pointer.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_getprivdata(
    handle: Handle,
    privdata: *mut *mut c_void,
) -> c_int {
    call(handle, |cman| {
        // SAFETY: required of the caller.
        unsafe { pointer::put(privdata, cman.private.load(Ordering::Acquire)) }?;
        Ok(0)
    })
}
