//! C libraries with the interfaces of Corosync and CMAN, on top of this cluster's daemon. One
//! shared object replaces `libcpg`, `libquorum`, `libvotequorum`, `libcmap`, `libcfg`, `libcman`
//! and `libccs`, and programs built for the original libraries run unmodified.
//!
//! Apart from three ioctls of the watchdog, all unsafe code of the workspace is here. Its rules:
//!
//! 1. *Only the ABI is trusted.* A pointer from the program is null, or valid as the header
//!    specifies for the duration of the call. A null pointer where a value is required is
//!    `CS_ERR_INVALID_PARAM`. Handles are looked up, never dereferenced.
//! 2. *Panics never reach C code.* Every entry point runs inside `entry`, which turns a panic into
//!    `CS_ERR_LIBRARY`. Waiting for events and the callbacks of the program are outside, because a
//!    thread may be cancelled there, which unwinds through these frames.
//! 3. *No threads, no signal handlers, and no global state* except the tables of handles. Programs
//!    fork, count their threads, and have their own signal handlers.
//! 4. *No lock is held during a callback or while waiting for an event.* Callbacks call the library
//!    again and may close their own handle, and other threads send in the meantime.
//! 5. *Events arrive on a separate socket*, which is readable exactly while a dispatch has
//!    something to do. They are read ahead only while a call waits for the daemon. The descriptor
//!    is the same for the life of the handle, and is a Unix socket connected to the daemon.
//! 6. *Memory that the program frees* comes from `malloc`.
//!
//! | module | purpose |
//! |---|---|
//! | `session` | the two connections of a handle |
//! | `handles` | lookup of handles |
//! | `callback` | sending from within callbacks |
//! | `cancel` | cancellation of threads in blocking calls |
//! | `dispatch` | the four modes of event dispatch |
//! | `pointer` | access to the memory of the program |
//! | `error`, `errno` | error codes |
//! | `cman`, `ccs` | the libraries of CMAN |
//! | `versions` | symbol versions |
//! | [`install`] | file names of the libraries |

mod callback;
mod cancel;
mod ccs;
mod cfg;
mod cman;
mod cmap;
mod cpg;
mod dispatch;
mod entry;
mod errno;
mod error;
mod handles;
pub mod install;
mod instance;
mod pointer;
mod quorum;
mod session;
#[cfg(test)]
mod testing;
mod versions;
mod votequorum;
