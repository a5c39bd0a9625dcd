//! Queries for members, quorum, and the name of the cluster.
//!
//! The size that the program passes limits every write to its memory.

use std::ffi::{CStr, c_char, c_int};
use std::ptr::addr_of;

use client::{Connection, Node, NodeState};

use super::layout::{
    Address, ClusterInfo, DeviceInfo, ExtraInfo, NodeExtra, NodeInfo, STORAGE, Version, narrow,
    text,
};
use super::losses::Subject;
use super::{Cman, Handle, call};
use crate::errno::Errno;
use crate::pointer;

/// Id of the quorum device in `cman_get_node`, if no name is given.
const DEVICE: c_int = -1;

/// CMAN protocol version that programs expect.
pub(super) const PROTOCOL: (u32, u32, u32) = (6, 2, 0);

/// Returns 1 if the daemon is running.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_is_active(handle: Handle) -> c_int {
    call(handle, |cman| cman.ask(Connection::ping).map(|()| 1))
}

/// Returns 1 if this node is quorate, otherwise 0.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_is_quorate(handle: Handle) -> c_int {
    call(handle, |cman| {
        let quorate = cman.ask(Connection::status)?.quorum.quorate;
        Ok(c_int::from(cman.sees(Subject::Quorum, quorate)))
    })
}

/// Returns the number of rows in the node table, including the quorum device.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_get_node_count(handle: Handle) -> c_int {
    call(handle, |cman| Ok(narrow(rows(cman)?.len())))
}

/// Returns the number of connected programs.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cman_get_subsys_count(handle: Handle) -> c_int {
    call(handle, |cman| Ok(narrow(cman.ask(Connection::subsystems)?)))
}

/// Returns the versions of the protocol and of the configuration.
///
/// # Safety
/// `version` is null or valid for writing.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_get_version(handle: Handle, version: *mut Version) -> c_int {
    call(handle, |cman| {
        let config = cman.ask(Connection::status)?.config_version;
        let (major, minor, patch) = PROTOCOL;
        let config = u32::try_from(config).unwrap_or(u32::MAX);
        // SAFETY: required of the caller.
        unsafe { pointer::put(version, Version { major, minor, patch, config }) }?;
        Ok(0)
    })
}

/// Returns name and id of the cluster.
///
/// # Safety
/// `cluster` is null or valid for writing.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_get_cluster(
    handle: Handle,
    cluster: *mut ClusterInfo,
) -> c_int {
    call(handle, |cman| {
        let status = cman.ask(Connection::status)?;
        // The struct has room for 32 bits.
        let [.., a, b, c, d] = status.generation.to_be_bytes();
        let info = ClusterInfo {
            name: text(&status.cluster),
            number: status.cluster_id,
            generation: u32::from_be_bytes([a, b, c, d]),
        };
        // SAFETY: required of the caller.
        unsafe { pointer::put(cluster, info) }?;
        Ok(0)
    })
}

/// Returns the data of `cman_tool status`, followed by as many addresses as fit.
///
/// # Safety
/// `info` is null or points to `maxlen` bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_get_extra_info(
    handle: Handle,
    info: *mut ExtraInfo,
    maxlen: c_int,
) -> c_int {
    call(handle, |cman| {
        let head = size_of::<ExtraInfo>();
        let room = usize::try_from(maxlen).ok().and_then(|max| max.checked_sub(head));
        // The original struct is larger by one byte and padding.
        let room = room.filter(|room| *room >= 4 && !info.is_null()).ok_or(Errno::INVALID)?;
        let status = cman.ask(Connection::status)?;
        let (all, own) = (&status.multicast_addresses, &status.me.addresses);
        let count = own.len().min(all.len()).min(room / (2 * STORAGE));
        let addresses = all.iter().take(count).chain(own.iter().take(count));
        let extra = ExtraInfo::of(&status, narrow(count));
        // SAFETY: there is room for the struct and for this many addresses. Unaligned writes are
        // used.
        unsafe {
            info.write_unaligned(extra);
            let mut place = info.cast::<u8>().add(head).cast::<[u8; STORAGE]>();
            for address in addresses {
                place.write_unaligned(Address::of(address).stored());
                place = place.add(1);
            }
        }
        Ok(0)
    })
}

/// Returns the node table, including absent nodes, and the quorum device.
///
/// # Safety
/// `retnodes` is null or valid for writing a number; `nodes` is null or has room for `maxnodes`
/// nodes.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_get_nodes(
    handle: Handle,
    maxnodes: c_int,
    retnodes: *mut c_int,
    nodes: *mut NodeInfo,
) -> c_int {
    // SAFETY: required of the caller.
    call(handle, |cman| unsafe { fill(&rows(cman)?, maxnodes, retnodes, nodes) })
}

/// Returns the nodes that are excluded because they rejoined with state.
///
/// # Safety
/// As [`cman_get_nodes`].
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_get_disallowed_nodes(
    handle: Handle,
    maxnodes: c_int,
    retnodes: *mut c_int,
    nodes: *mut NodeInfo,
) -> c_int {
    call(handle, |cman| {
        let table = cman.table()?;
        let out = table.iter().filter(|node| node.state == NodeState::Disallowed);
        let out: Vec<NodeInfo> = out.map(NodeInfo::of).collect();
        // SAFETY: required of the caller.
        unsafe { fill(&out, maxnodes, retnodes, nodes) }
    })
}

/// Finds a node by the name in `node`, or by its id if the name is empty; id 0 is this node.
///
/// # Safety
/// `node` is null or points to a node with a terminated name.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_get_node(
    handle: Handle,
    nodeid: c_int,
    node: *mut NodeInfo,
) -> c_int {
    call(handle, |cman| {
        if node.is_null() {
            return Err(Errno::INVALID);
        }
        // SAFETY: the pointer is not null, so it is valid. Only the name is read.
        let name: [c_char; 256] = unsafe { addr_of!((*node).name).read_unaligned() };
        let name = name.map(|c| c.to_ne_bytes()[0]);
        let name = CStr::from_bytes_until_nul(&name).map_err(|_| Errno::INVALID)?;
        let info = if name.is_empty() && nodeid == DEVICE {
            let device = cman.ask(Connection::device)?.ok_or(Errno::NONE)?;
            NodeInfo::device(&device, 0)
        } else if name.is_empty() {
            NodeInfo::of(&find(cman, nodeid)?)
        } else {
            let table = cman.table()?;
            let named = table.iter().find(|node| node.name.as_bytes() == name.to_bytes());
            NodeInfo::of(named.ok_or(Errno::NONE)?)
        };
        // SAFETY: required of the caller.
        unsafe { pointer::put(node, info) }?;
        Ok(0)
    })
}

/// Returns votes and state of a node; id 0 is this node.
///
/// # Safety
/// `node` is null or valid for writing.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_get_node_extra(
    handle: Handle,
    nodeid: c_int,
    node: *mut NodeExtra,
) -> c_int {
    call(handle, |cman| {
        let extra = NodeExtra::of(&find(cman, nodeid)?);
        // SAFETY: required of the caller.
        unsafe { pointer::put(node, extra) }?;
        Ok(0)
    })
}

/// Returns the addresses of a member, as many as fit. `num_addrs` receives their total number,
/// which is 0 for an absent node.
///
/// # Safety
/// `num_addrs` is null or valid for writing a number; `addrs` is null or has room for `max_addrs`
/// addresses.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_get_node_addrs(
    handle: Handle,
    nodeid: c_int,
    max_addrs: c_int,
    num_addrs: *mut c_int,
    addrs: *mut Address,
) -> c_int {
    call(handle, |cman| {
        let node = find(cman, nodeid).map_err(|why| why.or(libc::ENOENT, libc::EINVAL))?;
        let known: Vec<Address> = match node.state {
            NodeState::Member | NodeState::Leaving => {
                node.addresses.iter().map(Address::of).collect()
            }
            NodeState::Joining | NodeState::Dead | NodeState::Disallowed => Vec::new(),
        };
        // SAFETY: required of the caller.
        unsafe { pointer::put(num_addrs, narrow(known.len())) }?;
        let room = if addrs.is_null() { 0 } else { usize::try_from(max_addrs).unwrap_or(0) };
        for (index, address) in known.iter().take(room).enumerate() {
            // SAFETY: there is room for this many addresses.
            unsafe { addrs.add(index).write_unaligned(*address) };
        }
        Ok(0)
    })
}

/// Returns the quorum device of this node.
///
/// # Safety
/// `info` is null or valid for writing.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_get_quorum_device(
    handle: Handle,
    info: *mut DeviceInfo,
) -> c_int {
    call(handle, |cman| {
        let device = cman.ask(Connection::device)?.ok_or(Errno::NONE)?;
        // SAFETY: required of the caller.
        unsafe { pointer::put(info, DeviceInfo::of(&device)) }?;
        Ok(0)
    })
}

/// Returns when and how a node was fenced. Fence managers record that themselves and no longer
/// report it, so no node ever was.
///
/// # Safety
/// Each pointer is null or valid for writing its value; `agent` has 256 bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cman_get_fenceinfo(
    handle: Handle,
    nodeid: c_int,
    fence_time: *mut u64,
    fenced: *mut c_int,
    agent: *mut c_char,
) -> c_int {
    call(handle, |cman| {
        find(cman, nodeid).map_err(|why| why.or(libc::ENOENT, libc::EINVAL))?;
        // SAFETY: required of the caller.
        unsafe {
            pointer::put_optional(fence_time, 0);
            pointer::put_optional(fenced, 0);
            pointer::put_optional(agent, 0);
        }
        Ok(0)
    })
}

/// The rows of the node table, after the quorum device.
fn rows(cman: &Cman) -> Result<Vec<NodeInfo>, Errno> {
    let (device, nodes) = (cman.ask(Connection::device)?, cman.table()?);
    let device = device.iter().map(|device| NodeInfo::device(device, 0));
    Ok(device.chain(nodes.iter().map(NodeInfo::of)).collect())
}

/// Finds a node by its id; 0 is this node.
fn find(cman: &Cman, nodeid: c_int) -> Result<Node, Errno> {
    let nodeid = u32::try_from(nodeid).map_err(|_| Errno::NONE)?;
    if nodeid == 0 {
        return Ok(cman.ask(Connection::status)?.me);
    }
    let table = cman.table()?;
    table.into_iter().find(|node| node.id == nodeid).ok_or(Errno::NONE)
}

/// Copies rows to the array of the program.
///
/// # Safety
/// As [`cman_get_nodes`].
unsafe fn fill(
    rows: &[NodeInfo],
    maxnodes: c_int,
    retnodes: *mut c_int,
    nodes: *mut NodeInfo,
) -> Result<c_int, Errno> {
    let room = usize::try_from(maxnodes).ok().filter(|room| *room > 0);
    let room = room.filter(|_| !nodes.is_null()).ok_or(Errno::INVALID)?;
    let count = rows.len().min(room);
    // SAFETY: required of the caller.
    unsafe { pointer::put(retnodes, narrow(count)) }?;
    for (index, row) in rows.iter().take(count).enumerate() {
        // SAFETY: there is room for this many rows.
        unsafe { nodes.add(index).write_unaligned(*row) };
    }
    Ok(0)
}
