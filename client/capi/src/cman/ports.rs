//! Messages on ports, and barriers.
//!
//! Size limits are those of the original library. Like there, handles of `cman_admin_init` cannot
//! be used.

use std::ffi::{c_char, c_int, c_void};
use std::time::Duration;

use bytes::Bytes;
use client::proto::{self, barrier, request};
use client::{BarrierChange, Connection};

use super::events::DataCallback;
use super::layout::narrow;
use super::{Cman, Handle, call, get};
use crate::errno::{Errno, code, guarded};
use crate::pointer;

/// Maximum size of a message in bytes.
const MAX_DATA: usize = 1500;

/// Flag of `cman_barrier_register`: remove the barrier once it was passed.
const AUTODELETE: c_int = 1;
/// Flag of `cman_barrier_register`: pass in several steps. Refused, as by the original library.
const MULTISTEP: c_int = 2;

/// Operations of `cman_barrier_change`.
const SET_AUTODELETE: c_int = 1;
const SET_ENABLED: c_int = 3;
const SET_NODES: c_int = 4;
const SET_TIMEOUT: c_int = 6;

/// Checks that the handle can send and receive data.
fn for_data(cman: &Cman) -> Result<&Cman, Errno> {
    if cman.admin { Err(Errno::INVALID) } else { Ok(cman) }
}

/// Sends data to the programs that listen on a port of a node. Node 0 means all nodes, and port 0
/// the port of this handle. Returns the size.
///
/// # Safety
/// `buf` is null or points to `len` bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_send_data(
    handle: Handle,
    buf: *const c_void,
    len: c_int,
    _flags: c_int,
    port: u8,
    nodeid: c_int,
) -> c_int {
    call(handle, |cman| {
        let cman = for_data(cman)?;
        let size = usize::try_from(len).ok().filter(|size| *size <= MAX_DATA);
        let size = size.ok_or(Errno(libc::EMSGSIZE))?;
        if buf.is_null() && size > 0 {
            return Err(Errno::INVALID);
        }
        let node = u32::try_from(nodeid).map_err(|_| Errno::NONE)?;
        // SAFETY: required of the caller.
        let payload = Bytes::copy_from_slice(unsafe { pointer::array(buf.cast::<u8>(), size) });
        let node = (node > 0).then_some(node);
        cman.ask(|daemon| daemon.send_data(node, port, payload))?;
        Ok(narrow(size))
    })
}

/// Listens on a port of this node.
///
/// # Safety
/// `callback` is null or a function of this type.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_start_recv_data(
    handle: Handle,
    callback: Option<DataCallback>,
    port: u8,
) -> c_int {
    call(handle, |cman| {
        let cman = for_data(cman)?;
        // Data may arrive before the call returns, so the callback is set first.
        let before = cman.dispatch.set_data(callback);
        let opened = cman.ask(|daemon| daemon.open_port(port));
        if opened.is_err() {
            cman.dispatch.set_data(before);
        }
        opened.map(|()| 0)
    })
}

/// Stops listening and releases the port.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_end_recv_data(handle: Handle) -> c_int {
    call(handle, |cman| {
        let cman = for_data(cman)?;
        cman.ask(Connection::close_port)?;
        cman.dispatch.set_data(None);
        Ok(0)
    })
}

/// Returns 1 if a program listens on a port of a node, otherwise 0. Node 0 is this one.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_is_listening(handle: Handle, nodeid: c_int, port: u8) -> c_int {
    call(handle, |cman| {
        let node = u32::try_from(nodeid).map_err(|_| Errno::NONE)?;
        let node = (node > 0).then_some(node);
        Ok(c_int::from(cman.ask(|daemon| daemon.is_listening(node, port))?))
    })
}

/// Registers this handle for a barrier with this many nodes; 0 for all members.
///
/// # Safety
/// `name` is null or a terminated string.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_barrier_register(
    handle: Handle,
    name: *const c_char,
    flags: c_int,
    nodes: c_int,
) -> c_int {
    call(handle, |cman| {
        // SAFETY: required of the caller.
        let name = unsafe { pointer::text(name) }?;
        let nodes = u32::try_from(nodes).map_err(|_| Errno::INVALID)?;
        if flags & MULTISTEP != 0 {
            return Err(Errno::INVALID);
        }
        let once = flags & AUTODELETE != 0;
        cman.ask(|daemon| daemon.register_barrier(name.to_bytes(), nodes, once))?;
        Ok(0)
    })
}

/// Changes a setting of a barrier.
///
/// # Safety
/// As [`cman_barrier_register`].
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_barrier_change(
    handle: Handle,
    name: *const c_char,
    flags: c_int,
    arg: c_int,
) -> c_int {
    call(handle, |cman| {
        // SAFETY: required of the caller.
        let name = unsafe { pointer::text(name) }?;
        let number = u32::try_from(arg).map_err(|_| Errno::INVALID)?;
        let change = match flags {
            SET_AUTODELETE => BarrierChange::Once(number > 0),
            SET_ENABLED if number > 0 => BarrierChange::Arrive,
            SET_NODES => BarrierChange::Nodes(number),
            SET_TIMEOUT => {
                let timeout = Duration::from_secs(number.into());
                BarrierChange::Patience((number > 0).then_some(timeout))
            }
            _ => return Err(Errno::INVALID),
        };
        cman.ask(|daemon| daemon.change_barrier(name.to_bytes(), change))?;
        Ok(0)
    })
}

/// Arrives at a barrier and waits until it is passed. Returns an error if it cannot be passed.
///
/// # Safety
/// As [`cman_barrier_register`].
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_barrier_wait(handle: Handle, name: *const c_char) -> c_int {
    let asked = guarded(|| {
        let cman = get(handle)?;
        // SAFETY: required of the caller.
        let name = unsafe { pointer::text(name) }?;
        let name = Bytes::copy_from_slice(name.to_bytes());
        let what = Some(barrier::What::Wait(proto::Wait {}));
        Ok((cman, request::What::Barrier(proto::Barrier { name, what })))
    });
    code(asked.and_then(|(cman, what)| {
        cman.session.ask_separately(what)?;
        Ok(0)
    }))
}

/// Deletes a barrier on this node.
///
/// # Safety
/// As [`cman_barrier_register`].
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_barrier_delete(handle: Handle, name: *const c_char) -> c_int {
    call(handle, |cman| {
        // SAFETY: required of the caller.
        let name = unsafe { pointer::text(name) }?;
        cman.ask(|daemon| daemon.delete_barrier(name.to_bytes()))?;
        Ok(0)
    })
}
