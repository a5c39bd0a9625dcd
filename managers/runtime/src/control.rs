//! Control socket of a manager: command-line tools and other managers send requests and receive
//! replies as JSON lines over a Unix socket in the run directory of the cluster daemon.
//!
//! Only root and the user that runs the manager may change anything, and only they are exempt from
//! the connection limit. No client can use up the open files of the manager
//! ([`crate::descriptors`]). A subscriber receives the current state and then each change. Only the
//! latest state is buffered, so a slow reader skips intermediate states. Requests of newer versions
//! with unknown kinds are refused, and unknown fields are ignored.

mod accept;

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, connect, socket_with};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot, watch};

/// Number of descriptors that the clients of [`listen`] leave free.
pub const RESERVED_DESCRIPTORS: u64 = 128;

/// Maximum length of a request in bytes, without the newline.
const MAX_REQUEST: u64 = 64 << 10;

/// Timeout for requests that the manager can answer from memory.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum time until a killed manager disappears.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Request type of a manager.
pub trait Question: Serialize + DeserializeOwned + Send + 'static {
    type Answer: Answer;
    /// Name of the manager in error messages.
    const DAEMON: &'static str;
    /// File name of the socket in the run directory of the cluster daemon.
    const SOCKET: &'static str;
}

/// Reply type of a manager.
pub trait Answer: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// State of the manager as this node sees it.
    type View: Clone + Send + Sync + 'static;

    /// Builds the reply to a refused or failed request.
    fn refused(why: String) -> Self;

    /// Builds a reply that contains the state.
    fn view(view: Self::View) -> Self;

    /// Converts the reply to a subscription into a receiver for the current state and its changes.
    ///
    /// # Errors
    /// Returns every other reply unchanged.
    fn followed(self) -> Result<watch::Receiver<Self::View>, Self>;
}

/// Request with its reply channel, on its way to the manager's main loop.
pub struct PendingRequest<Q: Question> {
    pub ask: Q,
    /// Whether the client runs as root or as the user of this daemon.
    pub trusted: bool,
    /// Process id of the client, if the kernel has reported it.
    pub pid: Option<i32>,
    pub answer: oneshot::Sender<Q::Answer>,
}

/// Accepts clients at `path` until the returned receiver is dropped.
///
/// # Errors
/// Another instance of the manager listens at `path`, or the socket cannot be created.
pub async fn listen<Q: Question>(path: PathBuf) -> io::Result<mpsc::Receiver<PendingRequest<Q>>> {
    listen_with_reserve(path, RESERVED_DESCRIPTORS).await
}

/// Like [`listen`], but refuses clients that would leave fewer than `reserve` descriptors free. A
/// larger reserve gives the other sockets of the process priority.
///
/// # Errors
/// See [`listen`].
pub async fn listen_with_reserve<Q: Question>(
    path: PathBuf,
    reserve: u64,
) -> io::Result<mpsc::Receiver<PendingRequest<Q>>> {
    if is_served(&path).await {
        return Err(io::Error::other(format!("{} is already running", Q::DAEMON)));
    }
    // A socket file without a listener is a leftover. The removal fails if there is none.
    let _ = std::fs::remove_file(&path);
    let listener = UnixListener::bind(&path)?;
    let everybody = std::os::unix::fs::PermissionsExt::from_mode(0o666);
    std::fs::set_permissions(&path, everybody)?;
    let (to, from) = mpsc::channel(16);
    tokio::spawn(accept::serve(listener, reserve, to));
    Ok(from)
}

/// Whether a manager listens at `path`. A killed one still takes connections until the kernel has
/// removed the process, and then resets them.
async fn is_served(path: &Path) -> bool {
    let Ok(mut stream) = UnixStream::connect(path).await else { return false };
    // A running manager waits for a request, or refuses the connection with a reply.
    !matches!(tokio::time::timeout(EXIT_TIMEOUT, stream.read_u8()).await, Ok(Err(_)))
}

async fn converse<Q: Question>(
    mut stream: UnixStream,
    trusted: bool,
    to: mpsc::Sender<PendingRequest<Q>>,
) -> io::Result<()> {
    let pid = stream.peer_cred().ok().and_then(|peer| peer.pid());
    let (reads, mut writes) = stream.split();
    let mut reads = BufReader::new(reads);
    let gone = || io::Error::from(io::ErrorKind::BrokenPipe);
    loop {
        let mut line = Vec::new();
        if (&mut reads).take(MAX_REQUEST + 1).read_until(b'\n', &mut line).await? == 0 {
            return Ok(());
        }
        if !line.ends_with(b"\n") && u64::try_from(line.len()).is_ok_and(|len| len > MAX_REQUEST) {
            let why = format!("the request is longer than {MAX_REQUEST} bytes");
            write(&mut writes, &Q::Answer::refused(why)).await?;
            skip_line(&mut reads).await?;
            continue;
        }
        let ask = match serde_json::from_slice(&line) {
            Ok(ask) => ask,
            Err(why) => {
                let refusal = Q::Answer::refused(format!("not understood: {why}"));
                write(&mut writes, &refusal).await?;
                continue;
            }
        };
        let (answer, answered) = oneshot::channel();
        to.send(PendingRequest { ask, trusted, pid, answer }).await.map_err(|_| gone())?;
        let mut views = match answered.await.map_err(|_| gone())?.followed() {
            Ok(views) => views,
            Err(answer) => {
                write(&mut writes, &answer).await?;
                continue;
            }
        };
        loop {
            let view = views.borrow_and_update().clone();
            write(&mut writes, &Q::Answer::view(view)).await?;
            tokio::select! {
                changed = views.changed() => changed.map_err(|_| gone())?,
                // The client has closed the connection, or sent data that no reply is defined for.
                _ = reads.fill_buf() => return Ok(()),
            }
        }
    }
}

/// Discards input up to the end of the line, without buffering it.
async fn skip_line(reads: &mut (impl AsyncBufReadExt + Unpin)) -> io::Result<()> {
    loop {
        let buffer = reads.fill_buf().await?;
        let end = buffer.iter().position(|byte| *byte == b'\n');
        let (size, done) = (end.map_or(buffer.len(), |at| at + 1), end.is_some());
        reads.consume(size);
        if done || size == 0 {
            return Ok(());
        }
    }
}

async fn write(to: &mut (impl AsyncWriteExt + Unpin), answer: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(answer)?;
    line.push(b'\n');
    to.write_all(&line).await
}

/// The replies to one request, for a client with a tokio runtime.
#[derive(Debug)]
pub struct Replies<Q> {
    lines: tokio::io::Lines<BufReader<UnixStream>>,
    questions: std::marker::PhantomData<Q>,
}

impl<Q: Question> Replies<Q> {
    /// Sends a request to the manager whose socket is in `run_dir`.
    ///
    /// # Errors
    /// The manager is not running.
    pub async fn to(run_dir: &Path, request: &Q) -> io::Result<Self> {
        let mut stream = UnixStream::connect(run_dir.join(Q::SOCKET)).await?;
        write(&mut stream, request).await?;
        Ok(Self { lines: BufReader::new(stream).lines(), questions: std::marker::PhantomData })
    }

    /// Waits for the next reply.
    ///
    /// # Errors
    /// The connection was closed.
    pub async fn next(&mut self) -> io::Result<Q::Answer> {
        let line = self.lines.next_line().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(serde_json::from_str(&line)?)
    }
}

/// Client side of the control socket, blocking.
#[derive(Debug)]
pub struct Asker<Q> {
    stream: io::BufReader<std::os::unix::net::UnixStream>,
    questions: std::marker::PhantomData<Q>,
}

impl<Q: Question> Asker<Q> {
    /// Connects to the manager of this node, whose socket is in `run_dir`.
    ///
    /// # Errors
    /// The manager is not running.
    pub fn open(run_dir: &Path) -> io::Result<Self> {
        let stream = std::os::unix::net::UnixStream::connect(run_dir.join(Q::SOCKET))?;
        Ok(Self { stream: io::BufReader::new(stream), questions: std::marker::PhantomData })
    }

    /// Like [`Asker::open`], but does not block if the manager hangs and its queue is full.
    ///
    /// # Errors
    /// The manager is not running, or its queue is full (`WouldBlock`).
    pub fn open_now(run_dir: &Path) -> io::Result<Self> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket = socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
        connect(&socket, &SocketAddrUnix::new(run_dir.join(Q::SOCKET))?)?;
        let stream = std::os::unix::net::UnixStream::from(socket);
        stream.set_nonblocking(false)?;
        Ok(Self { stream: io::BufReader::new(stream), questions: std::marker::PhantomData })
    }

    /// Like [`Asker::open`], but waits until the manager is running or `deadline` has passed.
    /// `None` waits forever.
    ///
    /// # Errors
    /// See [`Asker::open`].
    pub fn open_until(run_dir: &Path, deadline: Option<Instant>) -> io::Result<Self> {
        let news = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        // The manager sets the permissions of the socket after it has started to listen.
        inotify::add_watch(&news, run_dir, WatchFlags::CREATE | WatchFlags::ATTRIB)?;
        loop {
            let opened = Self::open(run_dir);
            let left = deadline.map(|at| at.saturating_duration_since(Instant::now()));
            if opened.is_ok() || left.is_some_and(|left| left.is_zero()) {
                return opened;
            }
            let left = left.and_then(|left| Timespec::try_from(left).ok());
            match poll(&mut [PollFd::new(&news, PollFlags::IN)], left.as_ref()) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(why) => return Err(why.into()),
            }
            while matches!(rustix::io::read(&news, &mut [0; 4096]), Ok(size) if size > 0) {}
        }
    }

    /// Sends a request and blocks until the reply arrives.
    ///
    /// # Errors
    /// The connection was closed.
    pub fn ask(&mut self, ask: &Q) -> io::Result<Q::Answer> {
        use std::io::Write;
        let mut line = serde_json::to_vec(ask)?;
        line.push(b'\n');
        match self.stream.get_mut().write_all(&line) {
            // A manager that refuses the connection has sent the reason before it closed it.
            Err(why) if why.kind() == io::ErrorKind::BrokenPipe => self.next_answer().or(Err(why)),
            Err(why) => Err(why),
            Ok(()) => self.next_answer(),
        }
    }

    /// Like [`Asker::ask`], with a timeout, for requests that the manager can answer from memory. A
    /// hanging manager does not block the caller.
    ///
    /// # Errors
    /// The connection was closed, or the timeout expired. The connection cannot be used after that.
    pub fn look(&mut self, ask: &Q) -> io::Result<Q::Answer> {
        self.set_reply_timeout(Some(REPLY_TIMEOUT))?;
        let overdue = [io::ErrorKind::WouldBlock, io::ErrorKind::TimedOut];
        let answer = self.ask(ask).map_err(|why| {
            if !overdue.contains(&why.kind()) {
                return why;
            }
            let text = format!("{} has not answered for {REPLY_TIMEOUT:?}", Q::DAEMON);
            io::Error::new(io::ErrorKind::TimedOut, text)
        })?;
        self.set_reply_timeout(None)?;
        Ok(answer)
    }

    /// Blocks until the next reply of a subscription arrives.
    ///
    /// # Errors
    /// The connection was closed, or the timeout of [`Asker::set_reply_timeout`] expired
    /// (`WouldBlock` or `TimedOut`).
    pub fn next_answer(&mut self) -> io::Result<Q::Answer> {
        use std::io::BufRead;
        let mut line = String::new();
        if self.stream.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(serde_json::from_str(&line)?)
    }

    /// Sets the read timeout of each reply. `None` waits forever.
    ///
    /// # Errors
    /// The timeout is zero.
    pub fn set_reply_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        self.stream.get_ref().set_read_timeout(timeout)
    }
}

#[cfg(test)]
mod tests;
