//! A simulated host with its own process, mount and network namespaces, which can be switched off
//! and on.
//!
//! Programs on the host do not see cluster files of the real machine, and can only kill processes
//! of their own host.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use testbed::process::Process;

use super::Setup;
use crate::COMMAND_TIMEOUT;
use crate::host::{Host, append_output};

/// Script of the host's first process.
const BOOT: &str = include_str!("machine/boot.sh");

/// Directory of libraries that are not installed like a package.
const LIBRARIES: &str = "/run/lib";

#[derive(Debug)]
pub struct VirtualHost {
    pub(super) host: Host,
    /// Whether programs need `LD_LIBRARY_PATH` to find the libraries.
    libraries: bool,
}

/// Result of a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ran {
    /// Exit status; `None` after a signal.
    pub code: Option<i32>,
    /// Standard output, followed by standard error.
    pub output: String,
    pub stdout: String,
}

impl Ran {
    /// Whether the exit status is 0.
    #[must_use]
    pub fn fine(&self) -> bool {
        self.code == Some(0)
    }

    /// Whether the output contains this text.
    #[must_use]
    pub fn contains(&self, text: &str) -> bool {
        self.output.contains(text)
    }
}

impl VirtualHost {
    /// Writes the files of a host that is switched off. The paths in `files` begin with `etc/`, or
    /// with `lib/` for `/var/lib`.
    ///
    /// # Errors
    /// A file cannot be written.
    pub(super) fn new(host: Host, files: &[(String, Vec<u8>)]) -> Result<Self, String> {
        for (path, content) in files {
            let path = host.dir.join("files").join(path);
            let write = || {
                path.parent().map_or(Ok(()), fs::create_dir_all)?;
                fs::write(&path, content)
            };
            write().map_err(|error| format!("{}: {error}", path.display()))?;
        }
        Ok(Self { host, libraries: false })
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.host.name
    }

    /// Node id in the cluster.
    #[must_use]
    pub const fn id(&self) -> usize {
        self.host.index + 1
    }

    /// Command that enters the host's namespaces.
    ///
    /// # Errors
    /// The host is off.
    pub fn entrance(&self) -> Result<String, String> {
        let first = self.host.init_pid()?;
        let libraries =
            if self.libraries { format!("LD_LIBRARY_PATH={LIBRARIES} ") } else { String::new() };
        Ok(format!("{libraries}nsenter --target {first} --mount --pid --ipc --net --uts"))
    }

    /// Its `/var/log`.
    #[must_use]
    pub fn logs(&self) -> PathBuf {
        self.host.dir.join("log")
    }

    /// Switches the host on.
    ///
    /// # Errors
    /// The kernel refuses.
    pub(super) fn boot(&mut self, setup: &Setup) -> Result<(), String> {
        let none = Path::new("");
        let script = self.host.dir.join("boot.sh");
        fs::write(&script, BOOT).map_err(|error| format!("{}: {error}", script.display()))?;
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--pid", "--ipc", "--fork", "--kill-child", "bash"])
            .arg(&script)
            .arg(&self.host.dir)
            .arg(setup.libraries.as_deref().unwrap_or(none))
            .arg(if setup.package { "package" } else { "path" })
            .env("PATH", path())
            .current_dir("/")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0);
        // Errors during a crash are expected, so they are shown only if the boot fails.
        let log = self.host.dir.join("boot.log");
        let file = fs::File::create(&log).map_err(|error| format!("{}: {error}", log.display()))?;
        command.stderr(file);
        let booted = self.host.boot(&mut command, |process| {
            let pipe = process.take_stdout().ok_or("the script has no output")?;
            let mut line = String::new();
            BufReader::new(pipe).read_line(&mut line).map_err(|error| error.to_string())?;
            line.trim().parse().map_err(|_| format!("unexpected output {line:?}"))
        });
        let errors = || fs::read_to_string(&log).unwrap_or_else(|error| error.to_string());
        booted.map_err(|why| format!("{} does not boot: {why}\n{}", self.name(), errors()))?;
        // Installed libraries are found without `LD_LIBRARY_PATH`.
        self.libraries = setup.libraries.is_some() && !setup.package;
        Ok(())
    }

    /// Kills all programs on the host, but not the host. Returns the time before that.
    ///
    /// # Errors
    /// The host is off.
    pub fn kill_all(&self) -> Result<Instant, String> {
        let before = Instant::now();
        // `kill -1` inside the namespace reaches all its processes except the first one and the
        // sender.
        self.run("kill -9 -1")?;
        Ok(before)
    }

    /// Stops all programs on the host, like a virtual machine that is migrated.
    ///
    /// # Errors
    /// The host is off.
    pub fn pause(&self) -> Result<(), String> {
        // The parent of the shell is `timeout`, which has to end.
        self.run("kill -STOP -1; kill -CONT $PPID").map(drop)
    }

    /// Ends a pause.
    ///
    /// # Errors
    /// The host is off.
    pub fn resume(&self) -> Result<(), String> {
        self.run("kill -CONT -1").map(drop)
    }

    /// Runs a shell command on the host.
    ///
    /// # Errors
    /// The host is off.
    pub fn run(&self, line: &str) -> Result<Ran, String> {
        let mut command = Command::new("timeout");
        command.args([&COMMAND_TIMEOUT.as_secs().to_string(), "bash", "-c", line]);
        self.set_environment(&mut command);
        let crate::Ran { code, stdout, stderr } = self.host.run(&mut command, None)?;
        Ok(Ran { code, output: format!("{stdout}{stderr}"), stdout })
    }

    /// Starts a shell command on the host without waiting for its end. The output goes to
    /// `/var/log/<name>.out`.
    ///
    /// # Errors
    /// The host is off.
    pub fn start(&self, name: &str, line: &str) -> Result<Process, String> {
        let mut command = Command::new("bash");
        command.args(["-c", line]).process_group(0);
        append_output(&mut command, &self.logs().join(format!("{name}.out")))?;
        self.spawn(&mut command)
    }

    /// Output of the program that was started with this name.
    #[must_use]
    pub fn printed(&self, name: &str) -> String {
        let bytes = fs::read(self.logs().join(format!("{name}.out"))).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Starts a program on the host.
    ///
    /// # Errors
    /// The host is off, or the program does not exist.
    pub fn spawn(&self, command: &mut Command) -> Result<Process, String> {
        self.set_environment(command);
        self.host.spawn(command)
    }

    fn set_environment(&self, command: &mut Command) {
        command.env("PATH", path()).env("LC_ALL", "C").current_dir("/");
        for name in std::env::vars_os().map(|(name, _)| name) {
            if name.to_string_lossy().starts_with("CLUSTER") {
                command.env_remove(name);
            }
        }
        if self.libraries {
            command.env("LD_LIBRARY_PATH", LIBRARIES);
        }
        command.stdin(Stdio::null());
    }
}

/// `PATH` with the directories for administrators, which an ordinary user's path may lack.
fn path() -> String {
    let own = std::env::var("PATH").unwrap_or_default();
    format!("{own}:/usr/local/sbin:/usr/sbin:/sbin:/usr/bin:/bin")
}
