//! `libcfg`: node and link status, shutdown, reload.
//!
//! A program that was asked whether this node may stop objects unless it agrees. If it disconnects,
//! it agrees.

use std::ffi::{c_char, c_int, c_uint, c_void};

use client::proto::{self, Reason, notice};

use crate::dispatch::{self};
use crate::entry::entry;
use crate::error::Cs;
use crate::handles::Handles;
use crate::instance::{self, Base, Instance};
use crate::pointer::{put, read};
use crate::session::Session;

mod nodes;

pub use self::nodes::{NodeAddress, NodeStatus};

/// Ask the programs; a single objection prevents the shutdown.
const REQUEST: c_uint = 0;
/// Ask the programs, but ignore objections.
const REGARDLESS: c_uint = 1;
/// Do not ask the programs.
const IMMEDIATE: c_uint = 2;

/// `corosync_cfg_shutdown_callback_t`.
type ShutdownFn = unsafe extern "C-unwind" fn(u64, c_uint);

/// `corosync_cfg_callbacks_t`.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct Callbacks {
    shutdown: Option<ShutdownFn>,
}

#[derive(Debug)]
struct Cfg {
    base: Base,
    shutdown: Option<ShutdownFn>,
}

static HANDLES: Handles<Cfg> = Handles::new();

impl Instance for Cfg {
    type Call = c_uint;

    fn base(&self) -> &Base {
        &self.base
    }

    fn calls(&self, what: notice::What) -> Result<Vec<c_uint>, Cs> {
        let notice::What::TryShutdown(proto::TryShutdown { force, .. }) = what else {
            return Err(Cs::Library);
        };
        Ok(vec![if force { REGARDLESS } else { REQUEST }])
    }

    fn call(&self, handle: u64, flags: &mut c_uint) {
        if let Some(shutdown) = self.shutdown {
            // SAFETY: a callback of the program, called with the arguments of its type.
            unsafe { shutdown(handle, *flags) };
        }
    }
}

/// Sends a request on a handle.
fn ask<T>(
    handle: u64,
    what: impl FnOnce(&mut client::Connection) -> Result<T, client::Error>,
) -> Result<T, Cs> {
    HANDLES.get(handle)?.base.session.ask(what)
}

/// Connects to the daemon.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn corosync_cfg_initialize(
    handle: *mut u64,
    callbacks: *const Callbacks,
) -> c_int {
    entry(|| {
        // SAFETY: each pointer is null or valid as the header specifies.
        unsafe {
            let shutdown = read(callbacks).and_then(|callbacks| callbacks.shutdown);
            instance::begin(&HANDLES, handle, || {
                let session = Session::open_as_member("libcfg")?.with_events()?;
                let base = Base::new(session, std::ptr::null_mut());
                Ok(Cfg { base, shutdown })
            })
        }
    })
}

/// Returns the descriptor to poll.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn corosync_cfg_fd_get(handle: u64, fd: *mut c_int) -> c_int {
    // SAFETY: null or valid for writing a descriptor.
    entry(|| unsafe { instance::fd(&HANDLES, handle, fd) })
}

/// Dispatches events.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn corosync_cfg_dispatch(handle: u64, flags: c_int) -> c_int {
    dispatch::dispatch(&HANDLES, handle, flags)
}

/// Closes the connection.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn corosync_cfg_finalize(handle: u64) -> c_int {
    entry(|| instance::end(&HANDLES, handle))
}

/// Returns the network interfaces of this node and their state. The caller must free all of it.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn corosync_cfg_ring_status_get(
    handle: u64,
    interface_names: *mut *mut *mut c_char,
    status: *mut *mut *mut c_char,
    interface_count: *mut c_uint,
) -> c_int {
    entry(|| {
        let rings = ask(handle, |daemon| daemon.status()).map(|status| nodes::rings(&status))?;
        // SAFETY: each pointer is null or valid as the header specifies.
        unsafe { nodes::give_rings(&rings, interface_names, status, interface_count) }
    })
}

/// Returns the state of the links between this node and another one.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn corosync_cfg_node_status_get(
    handle: u64,
    nodeid: c_uint,
    version: c_uint,
    node_status: *mut c_void,
) -> c_int {
    entry(|| {
        let instance = HANDLES.get(handle)?;
        if version != 1 {
            return Err(Cs::NotSupported);
        }
        let session = &instance.base.session;
        let (rows, status) = session.ask(|daemon| Ok((daemon.nodes()?, daemon.status()?)))?;
        let found = nodes::status(&rows, nodeid, session.me()?, &status.links)?;
        // SAFETY: null or valid for writing the struct of this version.
        unsafe { put(node_status.cast::<NodeStatus>(), found) }
    })
}

/// Kills a node. The reason is ignored; the original writes it to its log.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn corosync_cfg_kill_node(
    handle: u64,
    nodeid: c_uint,
    _reason: *const c_char,
) -> c_int {
    entry(|| ask(handle, |daemon| daemon.kill(nodeid)))
}

/// Asks this program before the node stops.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn corosync_cfg_trackstart(handle: u64, _track_flags: u8) -> c_int {
    entry(|| {
        let cfg = HANDLES.get(handle)?;
        cfg.base.session.ask(|daemon| daemon.question_me(true))
    })
}

/// No longer asks this program before the node stops.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn corosync_cfg_trackstop(handle: u64) -> c_int {
    entry(|| {
        let cfg = HANDLES.get(handle)?;
        cfg.base.session.ask(|daemon| daemon.question_me(false))
    })
}

/// Stops this node.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn corosync_cfg_try_shutdown(handle: u64, flags: c_uint) -> c_int {
    entry(|| match flags {
        REQUEST => ask(handle, |daemon| daemon.leave(false, false)),
        REGARDLESS => ask(handle, |daemon| daemon.leave(false, true)),
        IMMEDIATE => ask(handle, |daemon| daemon.stop()),
        _ => Err(Cs::InvalidParam),
    })
}

/// Replies whether this node may stop.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn corosync_cfg_replyto_shutdown(handle: u64, flags: c_uint) -> c_int {
    entry(|| ask(handle, |daemon| daemon.answer_shutdown(flags == 1)))
}

/// Returns the addresses of a node; id 0 is this node.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn corosync_cfg_get_node_addrs(
    handle: u64,
    nodeid: c_uint,
    max_addrs: usize,
    num_addrs: *mut c_int,
    addrs: *mut NodeAddress,
) -> c_int {
    entry(|| {
        let instance = HANDLES.get(handle)?;
        let nodeid = if nodeid == 0 { instance.base.session.me()? } else { nodeid };
        let rows = instance.base.session.ask(|daemon| daemon.nodes())?;
        let found = nodes::addresses(&rows, nodeid, max_addrs)?;
        // SAFETY: each pointer is null or valid as the header specifies, for this many addresses.
        unsafe { nodes::give_addresses(&found, num_addrs, addrs) }
    })
}

/// Returns the id of this node.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn corosync_cfg_local_get(
    handle: u64,
    local_nodeid: *mut c_uint,
) -> c_int {
    entry(|| {
        let me = HANDLES.get(handle)?.base.session.me()?;
        // SAFETY: null or valid for writing a number.
        unsafe { put(local_nodeid, me) }
    })
}

/// Activates the configuration on all nodes. If that fails, the log of the daemon has the reason.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn corosync_cfg_reload_config(handle: u64) -> c_int {
    entry(|| {
        ask(handle, |daemon| match daemon.reload(0, false) {
            // The configuration in use is up to date.
            Err(client::Error::Refused { reason: Reason::NotNewer, .. }) => Ok(Ok(())),
            Err(client::Error::Refused {
                reason: Reason::InvalidConfiguration | Reason::NotReloaded,
                ..
            }) => Ok(Err(Cs::InvalidParam)),
            reloaded => reloaded.map(|_| Ok(())),
        })?
    })
}

/// Reopens the log files of the daemon.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn corosync_cfg_reopen_log_files(handle: u64) -> c_int {
    entry(|| ask(handle, |daemon| daemon.reopen_logs()))
}
