//! The two connections of a handle, one for requests and one for notices.
//!
//! The lock of the first is not held while waiting on the second. Every call detects a lost daemon
//! itself. There is no reconnect.

use std::ffi::OsString;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use client::proto::{notice, reply, request};
use client::{Connection, Error, Events};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{Shutdown, shutdown};

use crate::cancel::wait_readable;
use crate::entry::catch_panic;
use crate::error::Cs;

/// Default path of the daemon's socket.
const SOCKET: &str = "/run/cluster/clusterd.sock";

/// Reply timeout. Some requests take long during a membership change.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// Client name of connections for a single request. The daemon does not count them as subsystems.
const WAIT_NAME: &str = "libcman-wait";

/// Longest wait for the first membership. The first ring takes about a quarter of a second.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for the daemon to release a session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The connections of one handle to the daemon.
#[derive(Debug)]
pub(crate) struct Session {
    name: &'static str,
    requests: Mutex<Connection>,
    notices: OnceLock<Events>,
    me: OnceLock<u32>,
}

impl Session {
    /// Connects for requests only.
    pub(crate) fn open(name: &'static str) -> Result<Self, Cs> {
        let connection = connect(name)?;
        if !connection.welcome().permitted {
            return Err(Cs::Access);
        }
        Ok(Self {
            name,
            requests: Mutex::new(connection),
            notices: OnceLock::new(),
            me: OnceLock::new(),
        })
    }

    /// Opens the notice socket.
    pub(crate) fn with_events(self) -> Result<Self, Cs> {
        self.events()?;
        Ok(self)
    }

    /// Like [`Session::open`], for Corosync's libraries. Their programs assume that the node is a
    /// member as soon as the daemon answers, so this waits for the first membership.
    pub(crate) fn open_as_member(name: &'static str) -> Result<Self, Cs> {
        static HAS_TIMED_OUT: AtomicBool = AtomicBool::new(false);
        let session = Self::open(name)?;
        // A program has several handles. It waits only once for a node that is not admitted.
        if !HAS_TIMED_OUT.load(Ordering::Relaxed) && !session.ask(has_joined)? && !await_join()? {
            HAS_TIMED_OUT.store(true, Ordering::Relaxed);
        }
        Ok(session)
    }

    /// Sends a request. Other threads of the program have to wait with theirs.
    pub(crate) fn ask<T>(
        &self,
        what: impl FnOnce(&mut Connection) -> Result<T, Error>,
    ) -> Result<T, Cs> {
        Ok(self.try_ask(what)?)
    }

    /// Like [`Session::ask`], with the original error.
    pub(crate) fn try_ask<T>(
        &self,
        what: impl FnOnce(&mut Connection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut daemon = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        what(&mut daemon)
    }

    /// Like [`Session::ask`], for requests that other nodes must agree to. It must be called
    /// outside of the panic guard, because the thread may be cancelled while it waits. The reply is
    /// lost then.
    pub(crate) fn ask_cancellable(&self, what: request::What) -> Result<reply::What, Error> {
        let mut daemon = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        request_cancellable(&mut daemon, what)
    }

    /// Like [`Session::ask_cancellable`], for requests that may block forever. They use a separate
    /// connection, so that other threads can send requests, and cancelling the thread withdraws
    /// this one.
    pub(crate) fn ask_separately(&self, what: request::What) -> Result<reply::What, Error> {
        let mut daemon = catch_panic(|| connect(WAIT_NAME)).unwrap_or(Err(Error::Lost))?;
        request_cancellable(&mut daemon, what)
    }

    /// Returns the notice socket, and opens it if necessary.
    pub(crate) fn events(&self) -> Result<&Events, Cs> {
        if let Some(events) = self.notices.get() {
            return Ok(events);
        }
        let daemon = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(events) = self.notices.get() {
            return Ok(events);
        }
        let events =
            Events::of(&daemon, &socket_path(), &client_name(self.name), Some(REPLY_TIMEOUT))?;
        Ok(self.notices.get_or_init(|| events))
    }

    /// A descriptor that is readable while a notice is pending.
    pub(crate) fn fd(&self) -> Result<RawFd, Cs> {
        Ok(self.events()?.as_fd().as_raw_fd())
    }

    /// Returns the next notice, if there is one.
    pub(crate) fn take(&self) -> Result<Option<notice::What>, Cs> {
        // Any error ends the session. The program has to connect again.
        self.events()?.here().map_err(|_| Cs::Library)
    }

    /// Returns the id of this node.
    pub(crate) fn me(&self) -> Result<u32, Cs> {
        if let Some(&me) = self.me.get() {
            return Ok(me);
        }
        let me = self.ask(|daemon| daemon.status())?.me.id;
        Ok(*self.me.get_or_init(|| me))
    }

    /// Waits until the socket `daemon` is writable. Returns false at `deadline`, or if a notice is
    /// pending: the daemon may accept nothing from a program that does not read.
    pub(crate) fn has_room(
        &self,
        daemon: BorrowedFd<'_>,
        deadline: Instant,
    ) -> Result<bool, Error> {
        let notices = self.notices.get();
        let left = deadline.saturating_duration_since(Instant::now());
        let timeout = Timespec::try_from(left).ok();
        let mut fds = vec![PollFd::from_borrowed_fd(daemon, PollFlags::OUT)];
        fds.extend(notices.map(|notices| PollFd::new(notices, PollFlags::IN)));
        match poll(&mut fds, timeout.as_ref()) {
            Ok(0) => Ok(false),
            Ok(_) => Ok(fds.first().is_some_and(|daemon| !daemon.revents().is_empty())),
            Err(rustix::io::Errno::INTR) => Ok(true),
            Err(why) => Err(std::io::Error::from(why).into()),
        }
    }

    /// Closes the session, and wakes the threads that wait in it. Returns an error if the daemon
    /// had already disconnected.
    pub(crate) fn close(&self) -> Result<(), Cs> {
        let daemon = self.requests.try_lock();
        let lost = match &daemon {
            Ok(daemon) => has_hung_up(daemon.as_fd()),
            // Another thread is sending a request, so the daemon is there.
            Err(_) => false,
        };
        if let Some(notices) = self.notices.get() {
            // An error means that the socket is closed already.
            let _ = shutdown(notices, Shutdown::Both);
        }
        if lost { Err(Cs::Library) } else { Ok(()) }
    }

    /// Like [`Session::close`], but waits until the daemon has released the session. Later actions
    /// of the program are ordered after that.
    pub(crate) fn close_and_wait(&self) -> Result<(), Cs> {
        let finished = self.ask(|daemon| daemon.finish(Some(Instant::now() + CLOSE_TIMEOUT)));
        self.close().ok();
        match finished {
            // The daemon is alive but slow.
            Ok(()) | Err(Cs::Timeout) => Ok(()),
            Err(_) => Err(Cs::Library),
        }
    }
}

fn connect(name: &str) -> Result<Connection, Error> {
    Connection::open_within(&socket_path(), &client_name(name), Some(REPLY_TIMEOUT))
}

/// Whether the node has been a member since the daemon started.
fn has_joined(daemon: &mut Connection) -> Result<bool, Error> {
    Ok(daemon.status()?.me.incarnation != 0)
}

/// Waits until the node is a member. Returns false after [`JOIN_TIMEOUT`].
fn await_join() -> Result<bool, Error> {
    let deadline = Instant::now() + JOIN_TIMEOUT;
    let mut daemon = connect(WAIT_NAME)?;
    daemon.watch(true)?;
    while !has_joined(&mut daemon)? {
        if daemon.change(Some(deadline))?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Sends a request and waits for its reply without a timeout, outside of the panic guard.
fn request_cancellable(daemon: &mut Connection, what: request::What) -> Result<reply::What, Error> {
    let id = catch_panic(|| daemon.ask(what)).unwrap_or(Err(Error::Lost))?;
    loop {
        let now = Some(Instant::now());
        match catch_panic(|| daemon.answer(id, now)).unwrap_or(Err(Error::Lost))? {
            Some(answer) => return Ok(answer),
            None => wait_readable(daemon.as_fd().as_raw_fd()),
        };
    }
}

/// Whether the peer has disconnected.
fn has_hung_up(socket: BorrowedFd<'_>) -> bool {
    let mut fds = [PollFd::from_borrowed_fd(socket, PollFlags::RDHUP)];
    let now = Timespec { tv_sec: 0, tv_nsec: 0 };
    poll(&mut fds, Some(&now)).is_ok_and(|ready| ready > 0)
}

/// Name of the client for the daemon, consisting of library and program: see `Hello` in the
/// protocol.
fn client_name(library: &str) -> String {
    let program = std::fs::read_to_string("/proc/self/comm").unwrap_or_default();
    format!("{library}:{}", program.trim_end())
}

/// Path of the daemon's socket. A setuid program ignores the environment, which its caller
/// controls.
fn socket_path() -> PathBuf {
    let is_own = || {
        // SAFETY: the call only reads data that the kernel has given to this process.
        unsafe { libc::getauxval(libc::AT_SECURE) == 0 }
    };
    let variable = |name| std::env::var_os(name).filter(|value: &OsString| !value.is_empty());
    if !is_own() {
        return PathBuf::from(SOCKET);
    }
    variable("CLUSTER_SOCKET")
        .map(PathBuf::from)
        .or_else(|| Some(PathBuf::from(variable("CLUSTER_RUN_DIR")?).join("clusterd.sock")))
        .unwrap_or_else(|| PathBuf::from(SOCKET))
}
