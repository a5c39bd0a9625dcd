//! Runs an external program with a timeout, captures its output, and kills its process group.

use std::ffi::OsString;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::capture::Capture;
use crate::leftovers::note;
use crate::output::{Output, reason};
use crate::secrets::Secrets;

/// Time between SIGTERM and SIGKILL after a timeout.
const KILL_DELAY: Duration = Duration::from_secs(2);

/// Read buffer size, in bytes.
const CHUNK: usize = 4096;

/// Command line, environment and limits of a program.
#[derive(Clone, Debug)]
pub struct Call {
    /// Path, or a name that is searched in `PATH`.
    pub program: PathBuf,
    pub arguments: Vec<OsString>,
    /// Environment variables in addition to those of this process.
    pub variables: Vec<(String, String)>,
    /// Clears the inherited environment, so that only `variables` remain.
    pub bare: bool,
    /// Data for its standard input.
    pub input: Vec<u8>,
    /// Timeout after which the program is killed.
    pub limit: Duration,
    /// Maximum number of bytes kept of each output stream.
    pub keep: usize,
    pub children: Children,
    /// The user that runs the program; `None` for that of this process, which must be root
    /// otherwise.
    pub user: Option<User>,
    /// Directory for a pid file that exists while the program runs, for [`crate::end_leftovers`].
    pub noted: Option<PathBuf>,
}

/// A user with its primary group. The program gets no other groups.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct User {
    pub uid: u32,
    pub gid: u32,
}

/// Treatment of processes that a program leaves in its process group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Children {
    /// The processes keep running, even when this one exits: a resource agent starts the service
    /// itself as its child. The file receives their output, and [`crate::tidy_outputs`] removes it
    /// after they have exited.
    Stay(PathBuf),
    /// The processes are killed when the program exits.
    End,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ended {
    /// Exit status.
    Exited(i32),
    /// Killed by this signal, which this process did not send.
    Killed(i32),
    /// Killed after the timeout.
    Overdue,
    /// The program could not be started or waited for; with the error text of the system.
    Impossible(String),
}

/// Result of a program: exit, output and duration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    pub ended: Ended,
    pub stdout: Output,
    /// Standard error. With [`Children::Stay`] it contains both streams, in the order of the
    /// writes.
    pub stderr: Output,
    pub took: Duration,
}

impl Call {
    /// A call of `program` with a timeout of 60 s, whose child processes are killed when it exits.
    #[must_use]
    pub fn new(program: impl Into<PathBuf>) -> Self {
        Self {
            program: program.into(),
            arguments: Vec::new(),
            variables: Vec::new(),
            bare: false,
            input: Vec::new(),
            limit: Duration::from_secs(60),
            keep: 64 << 10,
            children: Children::End,
            user: None,
            noted: None,
        }
    }
}

impl Outcome {
    /// Whether the program exited with status 0.
    #[must_use]
    pub fn is_success(&self) -> bool {
        self.ended == Ended::Exited(0)
    }

    /// Cause of a failure in one line, for logs and status displays.
    #[must_use]
    pub fn reason(&self) -> String {
        let mut reason = reason(&self.printable_output());
        if reason.is_empty() || matches!(self.ended, Ended::Impossible(_)) {
            return self.full_output();
        }
        if self.ended == Ended::Overdue {
            reason.push_str(&format!("; ended after {} s", self.took.as_secs()));
        }
        reason
    }

    /// Complete output. If there is none, the exit status or signal; after a timeout, both.
    #[must_use]
    pub fn full_output(&self) -> String {
        let output = self.printable_output().trim().to_owned();
        match &self.ended {
            Ended::Overdue => {
                format!("{output}\nended after {} s", self.took.as_secs()).trim().to_owned()
            }
            Ended::Impossible(why) => why.clone(),
            Ended::Killed(signal) if output.is_empty() => format!("ended by signal {signal}"),
            Ended::Exited(code) if output.is_empty() && *code != 0 => format!("exit status {code}"),
            Ended::Exited(_) | Ended::Killed(_) => output,
        }
    }

    fn printable_output(&self) -> String {
        let output = [self.stderr.text(), self.stdout.text()].join("\n").replace("\r\n", "\n");
        text::printable_lines(&output).into_owned()
    }
}

/// Runs a program. Dropping the future kills it with its process group.
///
/// Passwords among its variables, and among the `name=value` lines of its input, are replaced by
/// `(hidden)` in its output ([`crate::is_secret`]).
pub async fn run(call: &Call) -> Outcome {
    let started = Instant::now();
    let (mut stdout, mut stderr) = (Output::new(call.keep), Output::new(call.keep));
    let ended = match &call.children {
        Children::End => {
            let pipes = [Stdio::piped(), Stdio::piped()];
            attended(call, pipes, [&mut stdout, &mut stderr]).await
        }
        Children::Stay(file) => captured(call, file, &mut stderr).await,
    };
    let secrets = Secrets::of(call, &stderr.raw_text());
    stdout.hide(&secrets);
    stderr.hide(&secrets);
    Outcome { ended, stdout, stderr, took: started.elapsed() }
}

/// Runs a program whose child processes may keep running, with a file for their output.
async fn captured(call: &Call, file: &Path, output: &mut Output) -> Ended {
    let mut none = Output::new(0);
    let capture = Capture::create(file);
    let writers = capture.as_ref().ok().and_then(|it| Some([it.writer().ok()?, it.writer().ok()?]));
    let (Ok(capture), Some(writers)) = (capture, writers) else {
        // Starting the service is more important than its output.
        let nowhere = [Stdio::null(), Stdio::null()];
        return attended(call, nowhere, [&mut none, output]).await;
    };
    let mut rest = Output::new(0);
    let ended = tokio::select! {
        ended = attended(call, writers, [&mut none, &mut rest]) => ended,
        never = capture.bound(output) => match never {},
    };
    capture.finish(output);
    ended
}

async fn attended(call: &Call, [out, err]: [Stdio; 2], outputs: [&mut Output; 2]) -> Ended {
    let mut command = Command::new(&call.program);
    if call.bare {
        command.env_clear();
    }
    // The socket of `sd_notify(3)` is for this process. Systemd warns about messages from others.
    command.env_remove("NOTIFY_SOCKET");
    if call.children != Children::End {
        // A service must not block unmounting the initial working directory of this process.
        command.current_dir("/");
    }
    command
        .args(&call.arguments)
        .envs(call.variables.iter().map(|(name, value)| (name, value)))
        .stdin(if call.input.is_empty() { Stdio::null() } else { Stdio::piped() })
        .stdout(out)
        .stderr(err)
        .process_group(0);
    if let Some(User { uid, gid }) = call.user {
        command.uid(uid).gid(gid);
    }
    let spawned = command.spawn();
    // `Command` holds copies of the output descriptors, which would count as a writer.
    drop(command);
    let mut running = match spawned {
        Ok(child) => Running::new(child),
        Err(why) => return Ended::Impossible(why.to_string()),
    };
    let [stdout, stderr] = outputs;
    let _note = call.noted.as_deref().zip(running.group.0).map(|(in_, it)| note(in_, it));
    let ended = running.wait_with_timeout(call, [&mut *stdout, &mut *stderr]).await;
    running.read_rest([stdout, stderr]);
    ended
}

/// Started program with its process group and pipes.
struct Running {
    child: Child,
    group: Group,
    stdin: Option<ChildStdin>,
    stdout: Option<ChildStdout>,
    stderr: Option<ChildStderr>,
}

impl Running {
    fn new(mut child: Child) -> Self {
        let leader = child.id().and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw);
        let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
        let stderr = child.stderr.take();
        Self { child, group: Group(leader), stdin, stdout, stderr }
    }

    async fn wait_with_timeout(
        &mut self,
        call: &Call,
        [stdout, stderr]: [&mut Output; 2],
    ) -> Ended {
        let waited = timeout(call.limit, self.attend(&call.input, [&mut *stdout, &mut *stderr]));
        match waited.await {
            Ok(status) => {
                if call.children != Children::End {
                    self.group.0 = None;
                }
                status.map_or_else(|why| Ended::Impossible(why.to_string()), ended)
            }
            Err(_elapsed) => {
                self.group.signal(Signal::TERM);
                // Without effect on the result: SIGKILL to the process group follows.
                let _ = timeout(KILL_DELAY, self.attend(&[], [stdout, stderr])).await;
                Ended::Overdue
            }
        }
    }

    /// Writes the input and reads the output until the program exits. It does not wait for the end
    /// of the pipes, because child processes may keep them open.
    async fn attend(
        &mut self,
        input: &[u8],
        [stdout, stderr]: [&mut Output; 2],
    ) -> io::Result<ExitStatus> {
        let mut stdin = self.stdin.take();
        let feed = async {
            if let Some(stdin) = &mut stdin {
                // A program may ignore its input.
                let _ = stdin.write_all(input).await;
            }
            drop(stdin);
        };
        tokio::pin!(feed);
        let mut fed = false;
        loop {
            tokio::select! {
                status = self.child.wait() => return status,
                () = &mut feed, if !fed => fed = true,
                () = listen(&mut self.stdout, stdout), if self.stdout.is_some() => {}
                () = listen(&mut self.stderr, stderr), if self.stderr.is_some() => {}
            }
        }
    }

    /// Reads output that was still in the pipes when the program exited.
    fn read_rest(&mut self, [stdout, stderr]: [&mut Output; 2]) {
        let pipes = [
            (self.stdout.take().map(ChildStdout::into_owned_fd), stdout),
            (self.stderr.take().map(ChildStderr::into_owned_fd), stderr),
        ];
        for (pipe, output) in pipes {
            if let Some(Ok(pipe)) = pipe {
                drain(&pipe, output);
            }
        }
    }
}

/// Reads one chunk. Drops the pipe at end of file.
async fn listen(pipe: &mut Option<impl AsyncRead + Unpin>, output: &mut Output) {
    let Some(open) = pipe else { return };
    let mut chunk = [0; CHUNK];
    match open.read(&mut chunk).await {
        Ok(0) | Err(_) => *pipe = None,
        Ok(size) => output.push(&chunk[..size]),
    }
}

/// Reads buffered data without blocking, up to the capacity of a pipe. Child processes may still be
/// writing.
fn drain(pipe: &OwnedFd, output: &mut Output) {
    const PIPES: usize = (1 << 20) / CHUNK;
    if rustix::io::ioctl_fionbio(pipe, true).is_err() {
        return;
    }
    let mut chunk = [0; CHUNK];
    for _ in 0..PIPES {
        match rustix::io::read(pipe, &mut chunk) {
            Ok(0) | Err(_) => return,
            Ok(size) => output.push(&chunk[..size]),
        }
    }
}

/// Process group that is killed when this is dropped.
struct Group(Option<Pid>);

impl Group {
    fn signal(&self, signal: Signal) {
        if let Some(group) = self.0 {
            // Fails if the group is already empty.
            let _ = kill_process_group(group, signal);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}

fn ended(status: ExitStatus) -> Ended {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => Ended::Exited(code),
        (None, signal) => Ended::Killed(signal.unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests;
