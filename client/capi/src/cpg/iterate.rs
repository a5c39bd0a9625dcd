//! `cpg_iteration_*`: iterates over process groups and their members.
//!
//! All data is fetched at the start, so that each group appears in one consistent state.

use std::collections::VecDeque;
use std::ffi::{c_int, c_uint};
use std::sync::{Arc, Mutex};

use client::groups::Member;

use super::{HANDLES, Name, lock};
use crate::entry::entry;
use crate::error::Cs;
use crate::handles::Handles;
use crate::pointer::{put, read};

/// Iterate over the names of all groups.
const NAMES: c_uint = 1;
/// Iterate over the members of one group.
const ONE_GROUP: c_uint = 2;
/// Iterate over all members of all groups.
const ALL: c_uint = 3;

/// `struct cpg_iteration_description_t`.
#[repr(C)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Description {
    group: Name,
    nodeid: u32,
    pid: u32,
}

/// Remaining entries of an iteration.
type Iteration = Mutex<VecDeque<Description>>;

static ITERATORS: Handles<Iteration> = Handles::new();

fn describe(group: &[u8], member: Member) -> Description {
    Description { group: Name::of(group), nodeid: member.node, pid: member.pid }
}

/// Starts an iteration.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cpg_iteration_initialize(
    handle: u64,
    iteration_type: c_uint,
    group: *const Name,
    iteration: *mut u64,
) -> c_int {
    entry(|| {
        let cpg = HANDLES.get(handle)?;
        // SAFETY: null or a valid name.
        let group = unsafe { read(group) };
        let session = &cpg.base.session;
        let entries: VecDeque<Description> = match iteration_type {
            NAMES => {
                let nobody = Member { node: 0, pid: 0 };
                let groups = session.ask(|daemon| daemon.group_list())?;
                groups.iter().map(|(name, _)| describe(name, nobody)).collect()
            }
            ONE_GROUP => {
                let group = group.ok_or(Cs::InvalidParam)?;
                let name = group.bytes()?;
                let members = session.ask(|daemon| daemon.group_members(name))?;
                members.iter().map(|&member| describe(name, member)).collect()
            }
            ALL => {
                let groups = session.ask(|daemon| daemon.group_list())?;
                let each = groups.iter().flat_map(|(name, members)| {
                    members.iter().map(|&member| describe(name, member))
                });
                each.collect()
            }
            _ => return Err(Cs::InvalidParam),
        };
        if iteration.is_null() {
            return Err(Cs::InvalidParam);
        }
        let entries = ITERATORS.insert(Arc::new(Mutex::new(entries)))?;
        // SAFETY: valid for writing a handle.
        unsafe { put(iteration, entries) }
    })
}

/// Returns the next entry.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn cpg_iteration_next(
    iteration: u64,
    description: *mut Description,
) -> c_int {
    entry(|| {
        let entries = ITERATORS.get(iteration)?;
        if description.is_null() {
            return Err(Cs::InvalidParam);
        }
        let next = lock(&entries).pop_front().ok_or(Cs::NoSections)?;
        // SAFETY: valid for writing a description.
        unsafe { put(description, next) }
    })
}

/// Ends an iteration.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn cpg_iteration_finalize(iteration: u64) -> c_int {
    entry(|| ITERATORS.remove(iteration).map(drop))
}
