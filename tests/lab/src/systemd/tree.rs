//! Root file systems of the hosts, built with the Debian release of this machine, because the
//! programs under test were built here. `CLUSTER_DEBIAN` names a later one, such as `trixie`.
//!
//! A tree is built under a temporary name and renamed when it is complete. It is kept below the
//! `target` directory and built again after `cargo clean`.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::fs::{FlockOperation, flock};

use super::Image;

/// Packages of a small server.
const PLAIN: &str = "systemd systemd-sysv dbus iproute2 procps netbase logrotate";

/// Packages that were written for Corosync, and remote access.
const MANAGERS: &str = "pacemaker pacemaker-cli-utils corosync-qdevice corosync-notifyd \
                        dlm-controld openssh-server";

/// Packages that administrators use to set up Corosync clusters and quorum devices.
const ADMINISTRATION: &str = "pcs crmsh csync2 corosync-qnetd";

/// Packages that install and check RPM packages.
const RPM: &str = "rpm dnf secilc";

/// Packages that the tutorial installs, and a web client.
const TUTORIAL: &str = "corosync-qnetd fence-agents ipmitool iputils-arping nginx curl";

/// Packages of the section about PostgreSQL in `docs/pacemaker.md`.
const POSTGRESQL: &str = "crmsh postgresql resource-agents-paf";

/// Packages of `docs/postgresql.md`, and the tools that make faults.
const DATABASE: &str =
    "postgresql openssh-server iputils-arping iputils-ping nftables xfsprogs curl";

/// Packages that distribute a configuration.
const PROVISIONING: &str = "slapd ldap-utils ansible-core";

/// Script that builds a tree, or an additional layer on top of one.
const MAKE: &str = include_str!("make.sh");

/// Two servers that tests install. The second one has a user of its own.
const SERVERS: &str = "nginx memcached";

/// Script that makes a repository with packages for the hosts of a tree.
const REPOSITORY: &str = include_str!("repository.sh");

/// Script that removes the control groups of hosts.
const FORGET: &str = "mount --make-rprivate / && mount -t cgroup2 cgroup2 /sys/fs/cgroup && \
                      cd /sys/fs/cgroup && for name; do test ! -d \"$name\" || \
                      find \"$name\" -depth -type d -exec rmdir {} +; done";

/// Layers of an overlay file system.
#[derive(Debug)]
pub(super) struct Trees {
    /// The uppermost layer comes first.
    layers: Vec<PathBuf>,
}

impl Trees {
    /// Finds existing trees or builds new ones.
    pub(super) fn find(image: &Image) -> Result<Self, String> {
        let own_release = release()?;
        let release = std::env::var("CLUSTER_DEBIAN").unwrap_or_else(|_| own_release.clone());
        let own = std::env::current_exe().map_err(|why| why.to_string())?;
        // `target/debug/deps/it-0123456789abcdef`
        let target = own.ancestors().nth(3).ok_or("a test runs below the target folder")?;
        let dir = target.join("hosts");
        fs::create_dir_all(&dir).map_err(|why| format!("{}: {why}", dir.display()))?;
        let lock = File::create(dir.join("lock")).map_err(|why| why.to_string())?;
        flock(&lock, FlockOperation::LockExclusive).map_err(|why| why.to_string())?;
        let mirror = mirror(&own_release).unwrap_or_default();
        let make = |layer: &Path, tree: &Path, packages: &str| {
            let mut command = script(MAKE);
            command.args([layer, tree]).args([&release, &mirror]).arg(packages);
            run(&mut command)
        };
        let plain = dir.join(&release);
        whole(&plain, |part| make(part, Path::new(""), PLAIN))?;
        let mut layers = vec![plain.join("own")];
        let &Image { managers, administration, repository, sbd, rpm, tutorial, .. } = image;
        let more = [
            (
                managers || administration || repository || sbd || rpm || tutorial,
                "corosync",
                MANAGERS,
            ),
            (administration || sbd, "pcs", ADMINISTRATION),
            (sbd, "sbd", "sbd"),
            (rpm, "rpm", RPM),
            (tutorial, "tutorial", TUTORIAL),
            (tutorial && image.postgresql, "postgresql", POSTGRESQL),
            (tutorial && image.provisioning, "provisioning", PROVISIONING),
            (image.database, "database", DATABASE),
            (image.database && image.patroni, "patroni", "patroni python3-etcd etcd-server"),
            (tutorial && image.keepalived, "keepalived", "keepalived nftables"),
        ];
        for (_, name, packages) in more.into_iter().filter(|(is_wanted, ..)| *is_wanted) {
            let layer = dir.join(format!("{release}-{name}"));
            let below = joined(&layers);
            whole(&layer, |part| make(part, Path::new(&below), packages))?;
            layers.insert(0, layer.join("own"));
        }
        if repository {
            let layer = dir.join(format!("{release}-repository"));
            let below = joined(&layers);
            whole(&layer, |part| run(script(REPOSITORY).arg(part).args([&below, SERVERS])))?;
            layers.insert(0, layer.join("own"));
        }
        Ok(Self { layers })
    }

    /// Tests once whether a host boots from these trees. `boots` does this.
    pub(super) fn proven(self, boots: fn(&Self) -> Result<(), String>) -> Result<Self, String> {
        let plain = self.layers.last().ok_or("there is no tree")?;
        let proof = plain.with_file_name("boots");
        if !proof.exists() {
            boots(&self)?;
            File::create(&proof).map_err(|why| why.to_string())?;
        }
        Ok(self)
    }

    /// The layers in the syntax of the overlay mount option.
    pub(super) fn layers(&self) -> String {
        joined(&self.layers)
    }
}

fn joined(layers: &[PathBuf]) -> String {
    let layers: Vec<String> = layers.iter().map(|it| it.display().to_string()).collect();
    layers.join(":")
}

/// A shell script in its own mount namespace. The caller adds its arguments.
pub(super) fn script(text: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", text, "sh"]);
    command
}

/// Removes the control groups of hosts that are off.
pub(super) fn forget(names: &[String]) {
    let mut command = script(FORGET);
    // Remaining groups are empty, and disappear at the next reboot of the machine.
    let _ = command.args(names).stdin(Stdio::null()).output();
}

/// Lets `make` create a directory, unless it already exists.
fn whole(dir: &Path, make: impl FnOnce(&Path) -> Result<(), String>) -> Result<(), String> {
    if dir.is_dir() {
        return Ok(());
    }
    let part = dir.with_extension("part");
    let failed = |why: io::Error| format!("{}: {why}", part.display());
    if part.exists() {
        fs::remove_dir_all(&part).map_err(failed)?;
    }
    make(&part)?;
    fs::rename(&part, dir).map_err(failed)
}

fn release() -> Result<String, String> {
    let text = fs::read_to_string("/etc/os-release").map_err(|why| why.to_string())?;
    let name = text.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    name.map(str::to_owned).ok_or_else(|| "this is no Debian".to_owned())
}

/// The package mirror that this machine uses.
fn mirror(release: &str) -> Option<String> {
    let format = ["indextargets", "--format", "$(RELEASE) $(REPO_URI)", "Created-By: Packages"];
    let ran = Command::new("apt-get").args(format).output().ok()?;
    let lines = String::from_utf8(ran.stdout).ok()?;
    lines.lines().find_map(|line| line.strip_prefix(release)?.strip_prefix(' ').map(str::to_owned))
}

pub(super) fn run(command: &mut Command) -> Result<(), String> {
    let program = command.get_program().to_owned();
    let ran = command.stdin(Stdio::null()).output();
    let name = program.display();
    let ran = ran.map_err(|why| format!("{name}: {why}"))?;
    if ran.status.success() {
        return Ok(());
    }
    let output = [&ran.stdout[..], &ran.stderr[..]].concat();
    let output = String::from_utf8_lossy(&output);
    let last: Vec<&str> = output.lines().rev().take(5).collect();
    Err(format!("{name}: {}", last.into_iter().rev().collect::<Vec<_>>().join("; ")))
}
