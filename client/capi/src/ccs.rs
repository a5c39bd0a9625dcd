//! `libccs.so.3`: queries to the configuration in use on this node.
//!
//! Every query checks the version of the daemon's configuration, and loads the text again if it has
//! changed. The file is never read, because its content may not be in use yet.
//!
//! Queries have the subset of XPath that the original library supports without `fullxpath`. As
//! there, `/cluster/cman` includes the name of this node and the id of the cluster.

mod logging;
mod lookup;

use std::ffi::{c_char, c_int};
use std::ptr;
use std::sync::atomic::AtomicI32;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use client::{Connection, Running};
use confdb::load;
use confdb::xpath::Query;
use confdb::{Handle, Tree};

use crate::cancel;
use crate::errno::{Errno, guarded, set_errno};
use crate::pointer;
use crate::session::Session;

/// Programs set this to request a full XPath engine. It has no effect here.
#[unsafe(no_mangle)]
pub static fullxpath: AtomicI32 = AtomicI32::new(0);

/// Maximum number of connections of one process.
const MAX_CONNECTIONS: usize = 1024;

/// Interval between attempts of a blocking connect.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// All connections. Their descriptors are indexes, starting at 1.
static CONNECTIONS: Mutex<Connections> = Mutex::new(Vec::new());

/// Each connection has its own lock, so that a query does not block others.
type Connections = Vec<Option<Arc<Mutex<Ccs>>>>;

/// A connection to the daemon.
#[derive(Debug)]
struct Ccs {
    session: Session,
    loaded: Option<LoadedConfig>,
    /// The current list query and the number of results returned so far.
    list: Option<(String, usize)>,
}

/// The last configuration received from the daemon.
#[derive(Debug)]
struct LoadedConfig {
    version: u64,
    tree: Tree,
}

impl Ccs {
    fn open() -> Result<Self, Errno> {
        let session = Session::open("libccs")
            .map_err(|why| Errno::from(why).or(libc::EHOSTDOWN, libc::ECONNREFUSED))?;
        let mut ccs = Self { session, loaded: None, list: None };
        ccs.tree()?;
        Ok(ccs)
    }

    /// Returns the configuration that the daemon uses now.
    fn tree(&mut self) -> Result<&Tree, Errno> {
        let running = self.session.try_ask(Connection::running)?;
        let known = self.loaded.as_ref().is_some_and(|loaded| loaded.version == running.version);
        if !known {
            self.loaded = Some(LoadedConfig { version: running.version, tree: load(running)? });
        }
        self.loaded.as_ref().map(|loaded| &loaded.tree).ok_or(Errno(libc::EIO))
    }

    fn answers(&mut self, question: &str) -> Result<Vec<String>, Errno> {
        let query: Query = question.parse().map_err(|_| Errno::INVALID)?;
        Ok(query.evaluate(self.tree()?))
    }

    /// Returns the first result of a query.
    fn first(&mut self, question: &str) -> Result<String, Errno> {
        self.answers(question)?.into_iter().next().ok_or(Errno(libc::ENODATA))
    }

    /// Returns the next result of a repeated query. After the last one, it fails once with
    /// `ENODATA`.
    fn next(&mut self, question: &str) -> Result<String, Errno> {
        let given = match self.list.take() {
            Some((asked, given)) if asked == question => given,
            Some(_) | None => 0,
        };
        let answer = self.answers(question)?.into_iter().nth(given);
        let answer = answer.ok_or(Errno(libc::ENODATA))?;
        self.list = Some((question.to_owned(), given + 1));
        Ok(answer)
    }
}

fn load(running: Running) -> Result<Tree, Errno> {
    let Running { version: _, text, node, cluster_id } = running;
    if text.is_empty() {
        return Err(Errno::NONE);
    }
    let mut tree = load::parse("running", &text).tree;
    let cluster = tree.children_named(Handle::ROOT, "cluster").next().ok_or(Errno::NONE)?;
    let cman = tree.children_named(cluster, "cman").next();
    let cman = cman.map_or_else(|| tree.create(cluster, "cman"), Ok);
    // If the tree has reached its maximum size, these two keys are missing.
    if let Ok(cman) = cman {
        for (key, value) in [("nodename", node), ("cluster_id", cluster_id.to_string())] {
            let _ = tree.set(cman, key, value.into());
        }
    }
    Ok(tree)
}

fn connections() -> MutexGuard<'static, Connections> {
    CONNECTIONS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn insert(ccs: Ccs) -> Result<c_int, Errno> {
    let mut all = connections();
    let place = all.iter().position(Option::is_none).unwrap_or(all.len());
    if place >= MAX_CONNECTIONS {
        return Err(Errno(libc::ENOMEM));
    }
    if place == all.len() {
        all.push(None);
    }
    if let Some(free) = all.get_mut(place) {
        *free = Some(Arc::new(Mutex::new(ccs)));
    }
    c_int::try_from(place + 1).map_err(|_| Errno(libc::ENOMEM))
}

fn place(desc: c_int) -> Result<usize, Errno> {
    usize::try_from(desc).ok().and_then(|desc| desc.checked_sub(1)).ok_or(Errno::INVALID)
}

/// Calls a function with exclusive access to a connection.
fn with<T>(desc: c_int, what: impl FnOnce(&mut Ccs) -> Result<T, Errno>) -> Result<T, Errno> {
    let place = place(desc)?;
    let ccs = connections().get(place).cloned().flatten().ok_or(Errno::INVALID)?;
    let mut ccs = ccs.lock().unwrap_or_else(PoisonError::into_inner);
    what(&mut ccs)
}

/// Runs an entry point. Returns its result, or the negated error, which is also in `errno`.
fn negated(body: impl FnOnce() -> Result<c_int, Errno>) -> c_int {
    guarded(body).unwrap_or_else(|why| {
        set_errno(why);
        -why.0
    })
}

/// Connects to the daemon. Returns a descriptor above 0, or a negated error.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn ccs_connect() -> c_int {
    negated(|| insert(Ccs::open()?))
}

/// Like [`ccs_connect`]. With `blocking`, it tries again every second until it succeeds. Fails if a
/// cluster name is given and differs from the configured one.
///
/// # Safety
/// `cluster_name` is null or a terminated string.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn ccs_force_connect(
    cluster_name: *const c_char,
    blocking: c_int,
) -> c_int {
    let opened = loop {
        match guarded(Ccs::open) {
            // Outside of the panic guard, because the thread may be cancelled here.
            Err(_) if blocking != 0 => cancel::sleep(RETRY_DELAY),
            opened => break opened,
        }
    };
    negated(|| {
        let mut ccs = opened?;
        if !cluster_name.is_null() {
            // SAFETY: required of the caller.
            let wanted = unsafe { pointer::text(cluster_name) }?;
            let name = ccs.first("/cluster/@name")?;
            if name.as_bytes() != wanted.to_bytes() {
                return Err(Errno::INVALID);
            }
        }
        insert(ccs)
    })
}

/// Closes a connection.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn ccs_disconnect(desc: c_int) -> c_int {
    negated(|| {
        let place = place(desc)?;
        let taken = connections().get_mut(place).and_then(Option::take);
        taken.map(|_| 0).ok_or(Errno::INVALID)
    })
}

/// Returns the first result of a query. The caller must free it.
///
/// # Safety
/// `query` is null or a terminated string; `rtn` is null or valid for writing a pointer.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn ccs_get(
    desc: c_int,
    query: *const c_char,
    rtn: *mut *mut c_char,
) -> c_int {
    // SAFETY: required of the caller.
    unsafe { answer(desc, query, rtn, Ccs::first) }
}

/// Returns the next result of a repeated query, or `ENODATA` after the last one; then the list
/// starts again. The caller must free each result.
///
/// # Safety
/// As [`ccs_get`].
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn ccs_get_list(
    desc: c_int,
    query: *const c_char,
    rtn: *mut *mut c_char,
) -> c_int {
    // SAFETY: required of the caller.
    unsafe { answer(desc, query, rtn, Ccs::next) }
}

/// Not supported: the configuration changes only as a whole, by a new version.
#[unsafe(no_mangle)]
pub extern "C-unwind" fn ccs_set(_desc: c_int, _path: *const c_char, _val: *mut c_char) -> c_int {
    negated(|| Err(Errno(libc::ENOSYS)))
}

/// Finds the configured name of a node, given its full name, its short name, or a name with the
/// same address. The caller must free the result.
///
/// # Safety
/// `nodename` is null or a terminated string; `rtn` is null or valid for writing a pointer.
#[unsafe(no_mangle)]
pub unsafe extern "C-unwind" fn ccs_lookup_nodename(
    desc: c_int,
    nodename: *const c_char,
    rtn: *mut *mut c_char,
) -> c_int {
    // SAFETY: required of the caller.
    unsafe { answer(desc, nodename, rtn, |ccs, name| lookup::find(ccs.tree()?, name)) }
}

/// Runs a query and returns the result in memory from `malloc`.
///
/// # Safety
/// `text` is null or a terminated string; `rtn` is null or valid for writing a pointer.
unsafe fn answer(
    desc: c_int,
    text: *const c_char,
    rtn: *mut *mut c_char,
    what: impl FnOnce(&mut Ccs, &str) -> Result<String, Errno>,
) -> c_int {
    negated(|| {
        // SAFETY: required of the caller.
        unsafe { pointer::put(rtn, ptr::null_mut()) }?;
        // SAFETY: required of the caller.
        let text = unsafe { pointer::text(text) }?.to_str().map_err(|_| Errno::INVALID)?;
        let answer = with(desc, |ccs| what(ccs, text))?;
        let answer = pointer::allocate(answer.as_bytes())?;
        // SAFETY: required of the caller.
        unsafe { pointer::put(rtn, answer) }?;
        Ok(0)
    })
}
