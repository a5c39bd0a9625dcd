//! A module for PostgreSQL 15 to 17 that closes the connection if the wait of a commit for its
//! standby is cancelled.
//!
//! The server would report success with a warning, although a failover can lose that commit. There
//! is no hook in the wait, so this module reacts to the warning. It then does what the server does
//! for a terminated wait. The client gets an error, and has to treat the result as unknown.
//!
//! The server only passes on the messages that it logs. So the module lowers `log_min_messages` to
//! `warning` before each commit, also if a session or a role has raised it.
//!
//! The module also refuses new tablespaces, whose replay would end the standbys.
//!
//! The declarations are those of `fmgr.h`, `miscadmin.h`, `access/xact.h`, `utils/{elog,guc}.h`,
//! `tcop/{tcopprot,utility}.h` and `catalog/objectaccess.h`. They are equal in these versions, and
//! the server refuses the module in any other one.

#![expect(unsafe_code, reason = "the interface of a module is C")]

use std::ffi::{CStr, c_char, c_int, c_void};
use std::sync::OnceLock;

/// The function that waits. All its messages are warnings that the wait has ended early.
const WAIT: &CStr = c"SyncRepWaitForLSN";

/// `DestNone` of `enum CommandDest`.
const NOWHERE: c_int = 0;

/// `Pg_magic_struct`: the properties of the build that the server requires.
#[repr(C)]
pub struct Magic {
    len: c_int,
    version: c_int,
    max_function_arguments: c_int,
    max_index_keys: c_int,
    name_len: c_int,
    float8_by_value: c_int,
    vendor: [u8; 32],
}

/// The first fields of `ErrorData`.
#[repr(C)]
struct Message {
    level: c_int,
    flags: [bool; 4],
    file: *const c_char,
    line: c_int,
    function: *const c_char,
}

type Hook = Option<unsafe extern "C" fn(*mut Message)>;

type AccessHook = Option<unsafe extern "C" fn(c_int, u32, u32, c_int, *mut c_void)>;

/// A pointer that the module only passes on.
type Opaque = *mut c_void;

type Utility = unsafe extern "C" fn(Opaque, Opaque, bool, c_int, Opaque, Opaque, Opaque, Opaque);

/// The levels of messages in these versions. As a minimum, `LOG` ranks above `ERROR`.
const LOG: c_int = 15;
const WARNING: c_int = 19;
const ERROR: c_int = 21;

/// `OAT_POST_CREATE`, and the object id of `pg_tablespace`.
const NEW_TABLESPACE: (c_int, u32) = (0, 1213);

unsafe extern "C" {
    static mut emit_log_hook: Hook;
    static mut object_access_hook: AccessHook;
    static mut ProcessUtility_hook: Option<Utility>;
    static mut log_min_messages: c_int;
    static mut whereToSendOutput: c_int;
    static mut ProcDiePending: c_int;
    static mut InterruptPending: c_int;

    fn GetConfigOption(name: *const c_char, missing_ok: bool, restrict: bool) -> *const c_char;
    fn RegisterXactCallback(callback: unsafe extern "C" fn(c_int, Opaque), argument: Opaque);
    fn standard_ProcessUtility(
        statement: Opaque,
        text: Opaque,
        is_read_only: bool,
        context: c_int,
        parameters: Opaque,
        environment: Opaque,
        receiver: Opaque,
        completion: Opaque,
    );
    fn errstart(level: c_int, domain: *const c_char) -> bool;
    fn errmsg_internal(format: *const c_char, ...) -> c_int;
    fn errfinish(file: *const c_char, line: c_int, function: *const c_char);
}

static PREVIOUS_HOOK: OnceLock<Hook> = OnceLock::new();
static PREVIOUS_ACCESS_HOOK: OnceLock<AccessHook> = OnceLock::new();
static NEXT_UTILITY: OnceLock<Utility> = OnceLock::new();

/// # Safety
/// Only the server may call this.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn Pg_magic_func() -> *const Magic {
    static MAGIC: OnceLock<Magic> = OnceLock::new();
    // SAFETY: the setting always exists, and its value is a string in a static buffer.
    let number =
        unsafe { CStr::from_ptr(GetConfigOption(c"server_version_num".as_ptr(), false, false)) };
    let number: c_int = number.to_str().ok().and_then(|it| it.parse().ok()).unwrap_or_default();
    let mut vendor = [0; 32];
    vendor[..10].copy_from_slice(b"PostgreSQL");
    MAGIC.get_or_init(|| Magic {
        len: c_int::try_from(size_of::<Magic>()).unwrap_or_default(),
        version: (number / 10_000).clamp(15, 17) * 100,
        max_function_arguments: 100,
        max_index_keys: 32,
        name_len: 64,
        float8_by_value: c_int::from(size_of::<usize>() == 8),
        vendor,
    })
}

/// # Safety
/// Only the server may call this.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn _PG_init() {
    // SAFETY: a process of the server has one thread.
    unsafe {
        if PREVIOUS_HOOK.set(emit_log_hook).is_ok() {
            emit_log_hook = Some(on_message);
        }
        if PREVIOUS_ACCESS_HOOK.set(object_access_hook).is_ok() {
            object_access_hook = Some(on_access);
        }
        if NEXT_UTILITY.set(ProcessUtility_hook.unwrap_or(standard_ProcessUtility)).is_ok() {
            ProcessUtility_hook = Some(on_utility);
            RegisterXactCallback(on_transaction, std::ptr::null_mut());
        }
    }
}

fn log_warnings() {
    // SAFETY: a process of the server has one thread.
    unsafe {
        if log_min_messages == LOG || log_min_messages > WARNING {
            log_min_messages = WARNING;
        }
    }
}

/// The server calls this before it commits or prepares a transaction.
extern "C" fn on_transaction(_event: c_int, _argument: Opaque) {
    log_warnings();
}

/// `COMMIT PREPARED` and `ROLLBACK PREPARED` wait inside of their statements.
unsafe extern "C" fn on_utility(
    statement: Opaque,
    text: Opaque,
    is_read_only: bool,
    context: c_int,
    parameters: Opaque,
    environment: Opaque,
    receiver: Opaque,
    completion: Opaque,
) {
    log_warnings();
    let next = NEXT_UTILITY.get().copied().unwrap_or(standard_ProcessUtility);
    // SAFETY: the arguments are the server's. An error jumps out of this frame, which has nothing
    // to drop.
    unsafe {
        next(statement, text, is_read_only, context, parameters, environment, receiver, completion);
    }
}

unsafe extern "C" fn on_message(message: *mut Message) {
    // SAFETY: the server passes a valid message, whose function is null or a static string. Signal
    // handlers also write the two flags, so the writes are volatile.
    unsafe {
        let (level, function) = ((*message).level, (*message).function);
        if level == WARNING && !function.is_null() && CStr::from_ptr(function) == WAIT {
            whereToSendOutput = NOWHERE;
            (&raw mut ProcDiePending).write_volatile(1);
            (&raw mut InterruptPending).write_volatile(1);
        }
        if let Some(Some(previous)) = PREVIOUS_HOOK.get() {
            previous(message);
        }
    }
}

/// The server calls this before it makes the directory of a tablespace, or writes that to its WAL.
unsafe extern "C" fn on_access(kind: c_int, class: u32, id: u32, part: c_int, more: *mut c_void) {
    let refusal = c"a database that fails over cannot have tablespaces";
    // SAFETY: the strings are static. An error jumps out of this frame, which has nothing to drop.
    unsafe {
        if (kind, class) == NEW_TABLESPACE && errstart(ERROR, std::ptr::null()) {
            errmsg_internal(refusal.as_ptr());
            errfinish(c"cluster_commit".as_ptr(), 0, c"on_access".as_ptr());
        }
        if let Some(Some(previous)) = PREVIOUS_ACCESS_HOOK.get() {
            previous(kind, class, id, part, more);
        }
    }
}
