//! Requests that change the cluster. They need a handle of `cman_admin_init`.
//!
//! They return when the whole cluster has applied the change.

use std::ffi::{c_char, c_int};

use client::Connection;
use client::proto::{self, request::What};

use super::layout::Version;
use super::queries::PROTOCOL;
use super::{Handle, call, change};
use crate::errno::{Errno, code};
use crate::pointer;

/// Flag of `cman_shutdown`: ignore objections.
const ANYWAY: c_int = 1;
/// Flag of `cman_shutdown`: the other nodes lower their expected votes.
const REMOVED: c_int = 2;
/// Reason of `cman_leave_cluster`: the other nodes lower their expected votes.
const LEAVE_REMOVED: c_int = 3;

/// Checks a number of votes or a node id, which must not be 0.
fn positive(number: c_int) -> Result<u32, Errno> {
    u32::try_from(number).ok().filter(|number| *number > 0).ok_or(Errno::INVALID)
}

/// Activates a newer version of the configuration on all nodes.
///
/// # Safety
/// `version` is null or valid for reading.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_set_version(handle: Handle, version: *const Version) -> c_int {
    code(change(handle, |cman| {
        // SAFETY: required of the caller.
        let version = unsafe { pointer::read(version) }.ok_or(Errno::INVALID)?;
        if (version.major, version.minor, version.patch) != PROTOCOL {
            return Err(Errno::INVALID);
        }
        let least = u64::from(version.config);
        // The requested version is already in use.
        let known = least > 0 && cman.ask(Connection::status)?.config_version == least;
        Ok((!known).then_some(What::Reload(proto::Reload { least, dry_run: false, force: false })))
    }))
}

/// Leaves the cluster at once, without regard to objections.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_leave_cluster(handle: Handle, reason: c_int) -> c_int {
    let remove = reason & 0xf == LEAVE_REMOVED;
    code(change(handle, |_| Ok(Some(What::Leave(proto::Leave { remove, force: true })))))
}

/// Leaves the cluster unless a program objects.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_shutdown(handle: Handle, flags: c_int) -> c_int {
    let (remove, force) = (flags & REMOVED != 0, flags & ANYWAY != 0);
    code(change(handle, |_| Ok(Some(What::Leave(proto::Leave { remove, force })))))
}

/// Sets the votes of a node on all members; id 0 is this node.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_set_votes(handle: Handle, votes: c_int, nodeid: c_int) -> c_int {
    code(change(handle, |cman| {
        let votes = positive(votes)?;
        let nodeid = u32::try_from(nodeid).map_err(|_| Errno::NONE)?;
        let node = if nodeid == 0 { cman.ask(Connection::status)?.me.id } else { nodeid };
        Ok(Some(What::SetVotes(proto::SetVotes { node, votes, force: false })))
    }))
}

/// Sets the expected votes on all members.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_set_expected_votes(handle: Handle, votes: c_int) -> c_int {
    let done = change(handle, |_| {
        let votes = positive(votes)?;
        Ok(Some(What::SetExpected(proto::SetExpected { votes, force: false })))
    });
    code(done.map_err(|why| why.or(libc::ENOTCONN, libc::ENOENT)))
}

/// Kills a node.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_kill_node(handle: Handle, nodeid: c_int) -> c_int {
    let done = change(handle, |_| Ok(Some(What::Kill(proto::Kill { node: positive(nodeid)? }))));
    code(done.map_err(|why| why.or(libc::ENOTCONN, libc::EINVAL)))
}

/// Not supported: fence managers record themselves which nodes they have fenced.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_node_fenced(
    handle: Handle,
    _nodeid: c_int,
    _fence_time: u64,
    _agent: *const c_char,
) -> c_int {
    call(handle, |_| Err(Errno(libc::ENOSYS)))
}

/// Marks this node as having state that must survive a partition.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_set_dirty(handle: Handle) -> c_int {
    code(change(handle, |_| Ok(Some(What::SetDirty(proto::SetDirty {})))))
}

/// Turns debug logging on, or off with 0.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_set_debuglog(handle: Handle, subsystems: c_int) -> c_int {
    code(change(handle, |_| Ok(Some(What::SetDebug(proto::SetDebug { on: subsystems != 0 })))))
}

/// Registers a quorum device.
///
/// # Safety
/// `name` is null or a terminated string.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_register_quorum_device(
    handle: Handle,
    name: *const c_char,
    votes: c_int,
) -> c_int {
    let done = change(handle, |_| {
        // SAFETY: required of the caller.
        let (name, votes) = unsafe { device(name, votes) }?;
        Ok(Some(What::RegisterDevice(proto::RegisterDevice { name, votes })))
    });
    code(done.map_err(|why| why.or(libc::ENOTCONN, libc::ENOENT)))
}

/// Changes name and votes of the quorum device.
///
/// # Safety
/// As [`cman_register_quorum_device`].
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_update_quorum_device(
    handle: Handle,
    name: *const c_char,
    votes: c_int,
) -> c_int {
    code(change(handle, |_| {
        // SAFETY: required of the caller.
        let (name, votes) = unsafe { device(name, votes) }?;
        Ok(Some(What::UpdateDevice(proto::UpdateDevice { name, votes })))
    }))
}

/// Unregisters the quorum device.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_unregister_quorum_device(handle: Handle) -> c_int {
    code(change(handle, |_| Ok(Some(What::UnregisterDevice(proto::UnregisterDevice {})))))
}

/// Sends a heartbeat of the quorum device.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_poll_quorum_device(handle: Handle, isavailable: c_int) -> c_int {
    let poll = proto::PollDevice { alive: isavailable != 0, ..proto::PollDevice::default() };
    code(change(handle, |_| Ok(Some(What::PollDevice(poll)))))
}

/// Checks name and votes of a device.
///
/// # Safety
/// `name` is null or a terminated string.
unsafe fn device(name: *const c_char, votes: c_int) -> Result<(String, u32), Errno> {
    // SAFETY: required of the caller.
    let name = unsafe { pointer::text(name) }?;
    let name = name.to_str().map_err(|_| Errno::INVALID)?;
    let votes = u32::try_from(votes).map_err(|_| Errno::INVALID)?;
    Ok((name.to_owned(), votes))
}
