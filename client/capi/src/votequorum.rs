//! `libvotequorum`: vote settings, and quorum devices.
//!
//! All numbers come from the daemon; this library does not count votes.

use std::ffi::{CStr, c_char, c_int, c_uint, c_void};
use std::ptr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use client::manager::{ViewPart, ViewParts};
use client::proto::notice;
use client::{ClusterView, Map, NodeState, StateChange, Value};

use crate::dispatch::{self};
use crate::entry::entry;
use crate::error::Cs;
use crate::handles::Handles;
use crate::instance::{self, Base, Instance};
use crate::pointer::{put, read, text};
use crate::quorum::{RingId, track, untrack};
use crate::session::Session;

mod info;

pub use self::info::Info;

/// Size in bytes of the name of a device, including the terminator.
const NAME: usize = 255;

/// `votequorum_node_t`.
#[repr(C)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Node {
    nodeid: u32,
    state: u32,
}

/// `votequorum_quorum_notification_fn_t`.
type NotifyQuorum = unsafe extern "C-unwind" fn(u64, u64, u32, u32, *mut Node);
/// `votequorum_expectedvotes_notification_fn_t`.
type NotifyExpected = unsafe extern "C-unwind" fn(u64, u64, u32);
/// `votequorum_nodelist_notification_fn_t`.
type NotifyNodes = unsafe extern "C-unwind" fn(u64, u64, RingId, u32, *mut u32);

/// `votequorum_callbacks_t`.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Callbacks {
    quorum: Option<NotifyQuorum>,
    expected: Option<NotifyExpected>,
    nodes: Option<NotifyNodes>,
}

/// `votequorum_model_v1_data_t`.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct Model {
    version: c_uint,
    callbacks: Callbacks,
    /// The callback for data of quorum devices, which is never called.
    extra_info: *const c_void,
}

#[derive(Debug)]
struct VoteQuorum {
    base: Base,
    callbacks: Callbacks,
    tracking: AtomicBool,
    /// Value of the program that each event returns.
    tag: AtomicU64,
    /// Name of the device registered with this handle.
    device: Mutex<Option<String>>,
}

/// A callback with its arguments.
enum Call {
    Quorum(bool, Vec<Node>),
    Expected(u32),
    Nodes(RingId, Vec<u32>),
}

static HANDLES: Handles<VoteQuorum> = Handles::new();

impl Instance for VoteQuorum {
    type Call = Call;

    fn base(&self) -> &Base {
        &self.base
    }

    fn calls(&self, what: notice::What) -> Result<Vec<Call>, Cs> {
        let notice::What::View(view) = what else { return Err(Cs::Library) };
        let view = ClusterView::try_from(view)?;
        Ok(vec![match view.part {
            ViewPart::Members => {
                let ring = RingId { nodeid: view.representative, seq: view.generation };
                Call::Nodes(ring, view.members)
            }
            ViewPart::Verdict => {
                let node = |of: &StateChange| Node { nodeid: of.node, state: state(of.state) };
                Call::Quorum(view.quorate, view.nodes.iter().map(node).collect())
            }
            ViewPart::Expected => Call::Expected(view.expected),
            ViewPart::Whole => return Err(Cs::Library),
        }])
    }

    fn call(&self, handle: u64, call: &mut Call) {
        let (callbacks, tag) = (&self.callbacks, self.tag.load(Ordering::Acquire));
        match call {
            Call::Quorum(quorate, nodes) => {
                let Some(notify) = callbacks.quorum else { return };
                let mut nodes = nodes.clone();
                let count = u32::try_from(nodes.len()).unwrap_or(u32::MAX);
                // SAFETY: a callback of the program, called with the arguments of its type.
                unsafe { notify(handle, tag, (*quorate).into(), count, nodes.as_mut_ptr()) };
            }
            Call::Expected(votes) => {
                let Some(notify) = callbacks.expected else { return };
                // SAFETY: as before.
                unsafe { notify(handle, tag, *votes) };
            }
            Call::Nodes(ring, members) => {
                let Some(notify) = callbacks.nodes else { return };
                let mut members = members.clone();
                let count = u32::try_from(members.len()).unwrap_or(u32::MAX);
                // SAFETY: as before.
                unsafe { notify(handle, tag, *ring, count, members.as_mut_ptr()) };
            }
        }
    }
}

/// Number of a state in the header.
const fn state(state: NodeState) -> u32 {
    match state {
        NodeState::Member => 1,
        NodeState::Joining | NodeState::Dead | NodeState::Disallowed => 2,
        NodeState::Leaving => 3,
    }
}

fn lock<T>(what: &Mutex<T>) -> MutexGuard<'_, T> {
    what.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads the name of a device.
///
/// # Safety
/// As [`text`].
unsafe fn name(at: *const c_char) -> Result<String, Cs> {
    // SAFETY: required of the caller.
    let name = unsafe { text(at) }.map(CStr::to_bytes)?;
    if name.is_empty() || name.len() >= NAME {
        return Err(Cs::InvalidParam);
    }
    String::from_utf8(name.to_vec()).map_err(|_| Cs::InvalidParam)
}

impl VoteQuorum {
    /// Checks that this is the name of the device registered with this handle.
    fn check_device_name(&self, name: &str) -> Result<(), Cs> {
        match &*lock(&self.device) {
            None => Err(Cs::NotExist),
            Some(device) if device == name => Ok(()),
            Some(_) => Err(Cs::InvalidParam),
        }
    }
}

/// Connects to the daemon.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_initialize(
    handle: *mut u64,
    callbacks: *const Callbacks,
) -> c_int {
    entry(|| {
        // SAFETY: each pointer is null or valid as the header specifies.
        unsafe {
            let callbacks = read(callbacks).unwrap_or_default();
            instance::begin(&HANDLES, handle, || {
                let session = Session::open_as_member("libvotequorum")?.with_events()?;
                Ok(VoteQuorum {
                    base: Base::new(session, ptr::null_mut()),
                    callbacks,
                    tracking: AtomicBool::new(false),
                    tag: AtomicU64::new(0),
                    device: Mutex::new(None),
                })
            })
        }
    })
}

/// Like [`votequorum_initialize`], with the callbacks in a model.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_model_initialize(
    handle: *mut u64,
    model: *const Model,
) -> c_int {
    // SAFETY: null or valid as the header specifies.
    match unsafe { read(model) } {
        // SAFETY: the handle is null or valid, and the callbacks are a local value.
        Some(Model { version: 1, callbacks, .. }) => unsafe {
            votequorum_initialize(handle, &raw const callbacks)
        },
        // SAFETY: the handle is null or valid.
        None => unsafe { votequorum_initialize(handle, ptr::null()) },
        Some(_) => entry(|| Err(Cs::InvalidParam)),
    }
}

/// Returns the data that the quorum device of a node has attached. Its size is always 0.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_get_qdevice_extra_info(
    handle: u64,
    nodeid: c_uint,
    size: *mut u32,
    _data: *mut c_void,
) -> c_int {
    entry(|| {
        info::of(&HANDLES.get(handle)?.base.session, nodeid)?;
        // SAFETY: null or valid for writing a number.
        unsafe { put(size, 0) }
    })
}

/// Refuses data of a quorum device for the other nodes: the daemon does not distribute it.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn votequorum_set_qdevice_extra_info(
    handle: u64,
    size: u32,
    _data: *const c_void,
) -> c_int {
    entry(|| HANDLES.get(handle).and(if size == 0 { Ok(()) } else { Err(Cs::NotSupported) }))
}

/// Closes the connection. A device registered with it loses its votes.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn votequorum_finalize(handle: u64) -> c_int {
    entry(|| instance::end(&HANDLES, handle))
}

/// Dispatches events.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn votequorum_dispatch(handle: u64, flags: c_int) -> c_int {
    dispatch::dispatch(&HANDLES, handle, flags)
}

/// Returns the descriptor to poll.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_fd_get(handle: u64, fd: *mut c_int) -> c_int {
    // SAFETY: null or valid for writing a descriptor.
    entry(|| unsafe { instance::fd(&HANDLES, handle, fd) })
}

/// Returns the vote settings of a node; id 0 is this node.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_getinfo(
    handle: u64,
    nodeid: c_uint,
    info: *mut Info,
) -> c_int {
    entry(|| {
        let found = info::of(&HANDLES.get(handle)?.base.session, nodeid)?;
        // SAFETY: null or valid for writing.
        unsafe { put(info, found) }
    })
}

/// Sets the expected votes on all members. Like in Corosync, it is refused if more votes are
/// present, or if the members would lose quorum.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn votequorum_setexpected(handle: u64, expected_votes: c_uint) -> c_int {
    entry(|| {
        let session = &HANDLES.get(handle)?.base.session;
        if expected_votes < session.ask(|daemon| daemon.status())?.quorum.present {
            return Err(Cs::InvalidParam);
        }
        session.ask(|daemon| daemon.set_expected(expected_votes))
    })
}

/// Sets the votes of a node on all members; id 0 is the quorum device.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn votequorum_setvotes(handle: u64, nodeid: c_uint, votes: c_uint) -> c_int {
    entry(|| {
        let instance = HANDLES.get(handle)?;
        instance.base.session.ask(|daemon| match nodeid {
            0 => daemon.set_device_votes(votes),
            _ => daemon.set_votes(nodeid, votes),
        })
    })
}

/// Subscribes to changes, according to `flags`. Each event returns `context`.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn votequorum_trackstart(handle: u64, context: u64, flags: c_uint) -> c_int {
    entry(|| {
        let votequorum = HANDLES.get(handle)?;
        votequorum.tag.store(context, Ordering::Release);
        let parts = ViewParts::Votes;
        track(&votequorum.base.session, &votequorum.tracking, parts, flags)
    })
}

/// Unsubscribes from changes.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn votequorum_trackstop(handle: u64) -> c_int {
    entry(|| {
        let votequorum = HANDLES.get(handle)?;
        untrack(&votequorum.base.session, &votequorum.tracking)
    })
}

/// Returns the stored pointer of the program.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_context_get(
    handle: u64,
    context: *mut *mut c_void,
) -> c_int {
    // SAFETY: null or valid for writing a pointer.
    entry(|| unsafe { instance::context(&HANDLES, handle, context) })
}

/// Stores a pointer for the program.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn votequorum_context_set(handle: u64, context: *const c_void) -> c_int {
    entry(|| {
        HANDLES.get(handle)?.base.set_context(context);
        Ok(())
    })
}

/// Registers the quorum device with this name.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_qdevice_register(
    handle: u64,
    device: *const c_char,
) -> c_int {
    entry(|| {
        let instance = HANDLES.get(handle)?;
        // SAFETY: null or a terminated string.
        let name = unsafe { name(device) }?;
        let votes = info::device_votes(&instance.base.session)?;
        instance.base.session.ask(|daemon| daemon.register_device(&name, votes))?;
        *lock(&instance.device) = Some(name);
        Ok(())
    })
}

/// Unregisters the quorum device.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_qdevice_unregister(
    handle: u64,
    device: *const c_char,
) -> c_int {
    entry(|| {
        let instance = HANDLES.get(handle)?;
        // SAFETY: null or a terminated string.
        let name = unsafe { name(device) }?;
        instance.check_device_name(&name)?;
        // A live device cannot be unregistered, so it is reported as not alive first.
        instance.base.session.ask(|daemon| daemon.poll_device(false))?;
        instance.base.session.ask(|daemon| daemon.unregister_device())?;
        *lock(&instance.device) = None;
        Ok(())
    })
}

/// Renames the quorum device.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_qdevice_update(
    handle: u64,
    old: *const c_char,
    new: *const c_char,
) -> c_int {
    entry(|| {
        let instance = HANDLES.get(handle)?;
        // SAFETY: each is null or a terminated string.
        let (old, new) = unsafe { (name(old)?, name(new)?) };
        instance.check_device_name(&old)?;
        let votes = info::device_votes(&instance.base.session)?;
        instance.base.session.ask(|daemon| daemon.update_device(&new, votes))?;
        *lock(&instance.device) = Some(new);
        Ok(())
    })
}

/// Sends a heartbeat of the device, with its vote for this ring.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_qdevice_poll(
    handle: u64,
    device: *const c_char,
    cast_vote: c_uint,
    ring: RingId,
) -> c_int {
    entry(|| {
        let instance = HANDLES.get(handle)?;
        // SAFETY: null or a terminated string.
        let name = unsafe { name(device) }?;
        instance.check_device_name(&name)?;
        if ring.seq == 0 {
            return Err(Cs::MessageError);
        }
        let alive = cast_vote != 0;
        instance.base.session.ask(|daemon| daemon.poll_device_on(alive, ring.seq, ring.nodeid))
    })
}

/// Sets `master_wins`: the side of the device is quorate regardless of its number of nodes.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn votequorum_qdevice_master_wins(
    handle: u64,
    device: *const c_char,
    allow: c_uint,
) -> c_int {
    entry(|| {
        let instance = HANDLES.get(handle)?;
        // SAFETY: null or a terminated string.
        let name = unsafe { name(device) }?;
        instance.check_device_name(&name)?;
        let wins = match allow {
            0 => Value::U8(0),
            1 => Value::U8(1),
            _ => return Err(Cs::InvalidParam),
        };
        instance.base.session.ask(|daemon| daemon.map_set(Map::Keys, info::DEVICE_WINS, wins))
    })
}

#[cfg(test)]
mod tests;
