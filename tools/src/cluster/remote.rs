//! Runs shell commands on hosts with the system's `ssh`, and on this host directly. A host that
//! joins with `cluster join` is connected already.
//!
//! Every command has a timeout, and `ssh` detects dead connections. `BatchMode` makes it fail
//! instead of asking for a password, because several hosts are connected in parallel. File contents
//! are passed through stdin, never on a command line, where other users could read them.

mod conversation;
pub(super) mod guest;
pub(super) mod link;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};

use client::names::addresses;
use confdb::cluster::nodes::ClusterNode;

pub(super) use self::conversation::Conversation;
use self::guest::Guest;
use super::finding::Finding;
use crate::loader::interfaces;

/// The private key of this node. It never leaves the host.
pub(super) const IDENTITY: &str = "/etc/cluster/ssh_key";

/// Adds the directories of administration tools, which `PATH` of an ordinary user may lack.
const PATH_PREFIX: &str = "PATH=/usr/local/sbin:/usr/sbin:/sbin:$PATH";

const SSH_OPTIONS: [&str; 10] = [
    "-T",
    "-o",
    "BatchMode=yes",
    "-o",
    "ConnectTimeout=10",
    "-o",
    "ServerAliveInterval=5",
    "-o",
    "ServerAliveCountMax=3",
    "--",
];

const DEFAULT_KEYS: [&str; 5] =
    ["id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk"];

/// Parts of the messages of `ssh`, which has one exit status for all its errors.
const HOST_KEY_CHANGED: &str = "IDENTIFICATION HAS CHANGED";
const HOST_KEY_UNKNOWN: &str = "Host key verification failed";
const KEY_REFUSED: &str = "Permission denied";

/// Option of `ssh` for a host that is about to get other keys. Without it, `ssh` removes those from
/// the known ones.
pub(super) const KEEP_HOST_KEYS: &str = "-o UpdateHostKeys=no";

/// Printed before the output of a command. Everything before it comes from the login shell.
const OUTPUT_START: u8 = 0o36;

/// The reply to a node that may only read the access list.
pub(super) const KEY_SUSPENDED: &str = "the ssh key of the caller is suspended";

/// Exit statuses of `ssh` for a failed connection, and of `timeout`.
pub(super) const SSH_FAILED: i32 = 255;
const TIMED_OUT: i32 = 124;

/// Exit statuses of `cluster` for an unknown subcommand, and of the shell for an unknown command.
pub(super) const USAGE_ERROR: i32 = 2;
pub(super) const NOT_FOUND: i32 = 127;

/// Stands for the unknown exit status of a command whose connection ended before it.
pub(super) const CONNECTION_LOST: i32 = -2;

#[derive(Clone, Debug)]
pub(super) struct Remote {
    /// The `ssh` command with its options.
    pub(super) ssh: Vec<String>,
    /// Log in as an ordinary user and become root with `sudo`.
    pub(super) sudo: bool,
    /// Names of this host. Commands for them run without `ssh`.
    own: BTreeSet<String>,
    /// Addresses of hosts whose names do not resolve.
    addresses: BTreeMap<String, String>,
    /// The host that is joining without `ssh`.
    guest: Option<Guest>,
    login: Login,
}

/// The keys with which `ssh` logs in. At the witness, that of this node runs a forced command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Login {
    /// The key of this node first, and then those of the administrator.
    Any,
    /// The same, but a forced command does not count.
    Shell,
    Administrator,
}

/// The hosts on which fence devices and alerts are tested.
#[derive(Clone, Copy)]
pub(super) struct Testers<'a> {
    pub(super) remote: &'a Remote,
    pub(super) here: &'a String,
    /// The nodes that are known to run.
    pub(super) members: &'a [String],
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum RemoteError {
    /// `ssh` failed; its error message.
    Unreachable(String),
    /// Exit status and output of the command.
    Failed(i32, String),
}

impl RemoteError {
    /// A failure without an exit status.
    pub(super) fn other(why: impl std::fmt::Display) -> Self {
        Self::Failed(-1, why.to_string())
    }

    pub(super) fn output(&self) -> &str {
        let (Self::Unreachable(output) | Self::Failed(_, output)) = self;
        output
    }

    /// The cause in one line. The last line of `ssh` is the same for an unknown host key and for a
    /// changed one.
    pub(super) fn cause(&self) -> &str {
        if self.output().contains(HOST_KEY_CHANGED) {
            return "its host key has changed";
        }
        self.output().lines().last().unwrap_or_default()
    }

    /// Whether the host has replied, and the log-in needs keys that were never exchanged.
    pub(super) fn is_denied(&self) -> bool {
        let Self::Unreachable(output) = self else { return false };
        let has = |text: &str| output.contains(text);
        (has(HOST_KEY_UNKNOWN) || has(KEY_REFUSED)) && !has(HOST_KEY_CHANGED)
    }

    /// The problem of a host, with the cause after `what`.
    pub(super) fn finding(&self, host: &str, what: &str) -> Finding {
        Finding::problem([host], format!("{what}: {}", self.cause()), remedy(host, self.output()))
    }
}

impl Remote {
    /// Finds out which of these hosts is the local one.
    pub(super) fn new<'h>(
        ssh: &str,
        sudo: bool,
        hosts: impl IntoIterator<Item = &'h String>,
    ) -> Self {
        let hostname = hostname();
        let is_own = |name: &&String| **name == hostname || is_local(&addresses(name));
        let own = hosts.into_iter().filter(is_own).cloned().collect();
        let ssh = ssh.split_whitespace().map(str::to_owned).collect();
        Self { ssh, sudo, own, addresses: BTreeMap::new(), guest: None, login: Login::Any }
    }

    /// Reaches only this host, under the name `here`.
    pub(super) fn local(here: &str) -> Self {
        Self::new("false", false, []).with_own(here)
    }

    /// Sets a name of this host, which need not resolve.
    pub(super) fn with_own(mut self, name: &str) -> Self {
        self.own.insert(name.to_owned());
        self
    }

    /// Uses the connection of a joining host.
    pub(super) fn with_guest(self, guest: Option<Guest>) -> Self {
        Self { guest, ..self }
    }

    /// Accepts no forced command in the place of the requested one.
    pub(super) fn with_shell(self) -> Self {
        Self { login: Login::Shell, ..self }
    }

    fn guest(&self, host: &str) -> Option<&Guest> {
        self.guest.as_ref().filter(|guest| guest.name == host)
    }

    /// The hosts that can be queried. While a host joins without `ssh`, these are that host and the
    /// local one.
    pub(super) fn reachable(&self, mut hosts: Vec<String>) -> Vec<String> {
        hosts.retain(|host| {
            self.guest.is_none() || self.own.contains(host) || self.guest(host).is_some()
        });
        hosts
    }

    /// Uses the addresses in a `corosync.conf` for nodes whose names do not resolve.
    pub(super) fn with_addresses(self, nodes: &[ClusterNode]) -> Self {
        self.resolving(nodes, addresses)
    }

    fn resolving(mut self, nodes: &[ClusterNode], resolve: impl Fn(&str) -> Vec<IpAddr>) -> Self {
        for node in nodes.iter().filter(|node| node.address.is_some()) {
            if self.own.contains(&node.name) || !resolve(&node.name).is_empty() {
                continue;
            }
            if is_local(&resolve(node.host())) {
                self.own.insert(node.name.clone());
            } else {
                self.addresses.insert(node.name.clone(), node.host().to_owned());
            }
        }
        self
    }

    /// The name or address that `ssh` connects to for a host.
    pub(super) fn destination<'h>(&'h self, host: &'h str) -> &'h str {
        self.addresses.get(host).map_or(host, String::as_str)
    }

    /// The first of the names that belongs to this host.
    pub(super) fn own(&self) -> Option<&String> {
        self.own.first()
    }

    /// Whether a name belongs to this host.
    pub(super) fn is_own(&self, host: &str) -> bool {
        self.own.contains(host)
    }

    /// Whether this process can act for a host. It must find the administration tools, which `PATH`
    /// lacks under cron, for example.
    pub(super) fn is_this_process(&self, host: &str) -> bool {
        let path = std::env::var("PATH").unwrap_or_default();
        self.own.contains(host)
            && self.guest(host).is_none()
            && path.split(':').any(|it| it == "/usr/sbin")
    }

    /// Runs a shell command and returns its stdout. The timeout is in seconds.
    pub(super) fn run(
        &self,
        host: &str,
        line: &str,
        input: &[u8],
        seconds: u32,
    ) -> Result<Vec<u8>, RemoteError> {
        let line = format!("printf '\\{OUTPUT_START:03o}'; {line}");
        if let Some(guest) = self.guest(host) {
            let ended = guest.run(&line, input, seconds);
            let lost = |why| RemoteError::other(format!("the connection was lost: {why}"));
            return self.output(host, ended.map_err(lost)?, seconds);
        }
        let mut ended = self.complete(host, &line, input, seconds)?;
        let has_begun = |it: &Output| it.stdout.contains(&OUTPUT_START);
        let is_forced = !has_begun(&ended) && ended.status.code() != Some(SSH_FAILED);
        if is_forced && self.login == Login::Shell && !identities().is_empty() {
            let other = Self { login: Login::Administrator, ..self.clone() };
            let again = other.complete(host, &line, input, seconds)?;
            // A forced command that has failed gives a better reason than a refused log-in.
            if has_begun(&again) || ended.status.success() {
                ended = again;
            }
            if !has_begun(&ended) && ended.status.success() {
                return Err(RemoteError::other("ssh has run a forced command, and gives no shell"));
            }
        }
        self.output(host, ended, seconds)
    }

    fn complete(
        &self,
        host: &str,
        line: &str,
        input: &[u8],
        seconds: u32,
    ) -> Result<Output, RemoteError> {
        let mut child = self.start(host, line, seconds)?;
        if let Some(mut stdin) = child.stdin.take() {
            // A command that does not read its input reports the reason with its exit status.
            let _ = stdin.write_all(input);
        }
        child.wait_with_output().map_err(|why| RemoteError::Unreachable(why.to_string()))
    }

    /// Runs a shell command without input. A lost connection says nothing about its command, which
    /// may have ended or still be running, so the command runs again over a new one.
    pub(super) fn run_idempotent(
        &self,
        host: &str,
        line: &str,
        seconds: u32,
    ) -> Result<String, RemoteError> {
        let mut ran = self.run(host, line, &[], seconds);
        if matches!(ran, Err(RemoteError::Failed(CONNECTION_LOST, _))) {
            ran = self.run(host, line, &[], seconds);
        }
        ran.map(|output| String::from_utf8_lossy(&output).into_owned())
    }

    /// Starts a shell command that gets input while it runs; `None` if it does not start.
    pub(super) fn converse(&self, host: &str, line: &str, seconds: u32) -> Option<Conversation> {
        match self.guest(host) {
            Some(guest) => guest.start(line, seconds).ok(),
            None => Conversation::with(self.start(host, line, seconds).ok()?),
        }
    }

    /// Starts a shell command with pipes for stdin, stdout and stderr.
    pub(super) fn start(&self, host: &str, line: &str, seconds: u32) -> Result<Child, RemoteError> {
        let mut command = self.command(host, line, seconds);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let program = command.get_program().display().to_string();
        command.spawn().map_err(|why| RemoteError::Unreachable(format!("{program}: {why}")))
    }

    fn command(&self, host: &str, line: &str, seconds: u32) -> Command {
        let script = format!("{PATH_PREFIX}; {line}");
        let seconds = seconds.to_string();
        let bounded = ["timeout", &seconds, "sh", "-c", &script];
        if self.own.contains(host) {
            let mut command = Command::new("timeout");
            command.args(bounded.iter().skip(1));
            return command;
        }
        let sudo: &[&str] = if self.sudo { &["sudo", "-n"] } else { &[] };
        let words = sudo.iter().chain(&bounded).map(|word| text::quote_for_script(word));
        let mut ssh = self.ssh.iter();
        let mut command = Command::new(ssh.next().map_or("ssh", String::as_str));
        let host = self.destination(host);
        let keys = match self.login {
            // A shared connection may have logged in with the key of this node.
            Login::Administrator => vec!["-oControlPath=none".into()],
            Login::Any | Login::Shell => identities(),
        };
        command.args(ssh).args(keys).args(SSH_OPTIONS).arg(host);
        command.arg(words.collect::<Vec<_>>().join(" "));
        command
    }

    fn output(&self, host: &str, ended: Output, seconds: u32) -> Result<Vec<u8>, RemoteError> {
        let Output { status, mut stdout, stderr } = ended;
        let begin = stdout.iter().position(|byte| *byte == OUTPUT_START).map(|mark| mark + 1);
        stdout.drain(..begin.unwrap_or_default());
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        match status.code() {
            Some(0) => Ok(stdout),
            // The command was running when the connection ended.
            Some(SSH_FAILED) if !self.own.contains(host) && begin.is_some() => {
                Err(RemoteError::Failed(CONNECTION_LOST, text(&stderr)))
            }
            Some(SSH_FAILED) if !self.own.contains(host) => {
                Err(RemoteError::Unreachable(text(&stderr)))
            }
            Some(TIMED_OUT) => {
                let output = format!("timed out after {seconds} s {}", text(&stderr));
                Err(RemoteError::Failed(TIMED_OUT, output.trim().to_owned()))
            }
            code => {
                let output = [text(&stdout), text(&stderr)].join("\n").trim().to_owned();
                Err(RemoteError::Failed(code.unwrap_or(-1), output))
            }
        }
    }
}

/// The options that make `ssh` try the key of this node first. They turn off its default keys, so
/// these follow.
fn identities() -> Vec<OsString> {
    if File::open(IDENTITY).is_err() {
        return Vec::new();
    }
    let user = nix::unistd::User::from_uid(nix::unistd::getuid()).ok().flatten();
    let personal = user.iter().flat_map(|it| DEFAULT_KEYS.map(|key| it.dir.join(".ssh").join(key)));
    let files = [PathBuf::from(IDENTITY)].into_iter().chain(personal.filter(|it| it.exists()));
    files.flat_map(|file| ["-i".into(), file.into()]).collect()
}

/// Whether one of the addresses belongs to this host.
fn is_local(addresses: &[IpAddr]) -> bool {
    interfaces().iter().any(|interface| addresses.contains(&interface.address))
}

/// Runs `work` for all hosts in parallel, one thread each.
pub(super) fn in_parallel<H: Sync, T: Send>(hosts: &[H], work: impl Fn(&H) -> T + Sync) -> Vec<T> {
    let work = &work;
    std::thread::scope(|scope| {
        let begun: Vec<_> = hosts.iter().map(|host| scope.spawn(move || work(host))).collect();
        let ended = begun.into_iter().map(|thread| match thread.join() {
            Ok(result) => result,
            Err(panicked) => std::panic::resume_unwind(panicked),
        });
        ended.collect()
    })
}

/// The remedy for an error message of `ssh`.
pub(super) fn remedy(host: &str, output: &str) -> String {
    let host = text::quote(host);
    let has = |text: &str| output.contains(text);
    if has(HOST_KEY_CHANGED) {
        format!("if it is a new machine: ssh-keygen -R {host}; then ssh {host} once")
    } else if has(HOST_KEY_UNKNOWN) {
        format!("run ssh {host} once and verify the host key")
    } else if has(KEY_REFUSED) {
        format!(
            "add /root/.ssh/id_*.pub of this host to /root/.ssh/authorized_keys on {host}; or log \
             in as another user, with --sudo"
        )
    } else if has(KEY_SUSPENDED) {
        format!("this node has missed a lock-out; on {host}: cluster replace {}", hostname())
    } else if has("Could not resolve") {
        format!("add a line \"ADDRESS {host}\" to /etc/hosts here")
    } else {
        "check that it is on and connected, and that sshd is running".to_owned()
    }
}

pub(super) fn hostname() -> String {
    nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
pub(super) mod tests;
