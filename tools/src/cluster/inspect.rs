//! Writes the report of the local host for `cluster`. Nothing on the host is changed, and of the
//! key only a fingerprint leaves it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use api::{FenceRequest, Managers, ServiceRequest};
use client::corosync::CorosyncState;
use client::names::look_up;
use client::picture::Picture;
use client::{Connection, Link, Node, NodeState, Way};
use confdb::cluster::ring::Key;
use confdb::edit::Document;
use confdb::load::corosync;
use sha2::{Digest, Sha256};

use super::host_report::{
    Daemon, HostReport, KeyFile, PeerPath, QdeviceState, ReportRequest, Unwritable,
};
use super::{KEY, NAME, engine, memory_root};
use crate::loader::exposure::has_readable_secrets;
use crate::loader::{Environment, interfaces, read_complete, read_file};

const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

const FINGERPRINT_BYTES: usize = 8;

/// Time that a daemon needs to test the paths to a new member, in seconds.
const PATH_TEST: i64 = 15;

/// Directories that the daemon writes: configuration, state and logs.
const DIRECTORIES: [&str; 3] = ["/etc/cluster", "/var/lib/cluster", "/var/log/cluster"];

/// A file system with less free space counts as full, bytes. A new configuration must fit.
const MIN_FREE_SPACE: u64 = 1 << 20;

/// The report of this host.
pub(super) fn inspect(request: &ReportRequest, environment: &Environment) -> HostReport {
    let file = read_complete(environment.file()).ok();
    let other = Some(environment.file_in_use()).filter(|path| *path != environment.file());
    let corosync_conf = other.and_then(|path| read_file(path).ok()).map(|text| utf8(&text));
    let (daemon, running) = daemon(&environment.socket).unzip();
    let conf_in_use = file.is_some() && file == running.flatten();
    let conf = file.map(|text| utf8(&text));
    let key_path = key_path(corosync_conf.as_deref().or(conf.as_deref()));
    let systemd = Path::new("/run/systemd/system").is_dir();
    let complaints = if daemon.is_some() { Vec::new() } else { last_warnings() };
    let managers = Managers::beside(&environment.socket);
    HostReport {
        release: env!("CARGO_PKG_VERSION").to_owned(),
        root: rustix::process::geteuid().is_root(),
        systemd,
        disabled_at_boot: conf.is_some() && is_disabled_at_boot(),
        addresses: interfaces().into_iter().map(|interface| interface.address).collect(),
        names: resolve(request),
        key: key_file(&key_path),
        // The daemon also reads the key for each new version.
        key_changed: daemon.is_some()
            && is_newer(Path::new(&key_path), &environment.socket)
            && !(conf_in_use && is_newer(environment.file(), Path::new(&key_path))),
        conf_path: Some(environment.file().display().to_string()),
        conf_exposed: conf.as_ref().is_some_and(|text| {
            has_readable_secrets(&confdb::load::parse("", text.as_bytes()).tree, environment.file())
        }),
        next_key: request.next_key.as_deref().map(|path| key_file(path).unwrap_or_default()),
        conf,
        conf_in_use,
        corosync_conf,
        complaints,
        daemon,
        device: device(),
        fenced: managers.is_running::<FenceRequest>(),
        fenced_installed: Some(installed("fenced")),
        rgmanager: engine::will_run("rgmanager.service") || managers.is_running::<ServiceRequest>(),
        rgmanager_installed: Some(installed("rgmanager")),
        // Without systemd, nothing shows whether it runs.
        alerts: !systemd || engine::will_run("cluster-alerts.service"),
        alerts_installed: Some(installed("cluster-monitor")),
        qdiskd_installed: Some(installed("qdiskd")),
        dlm_tcp: super::diagnosis::dlm::uses_tcp(),
        fencing: Vec::new(),
        memory_root: memory_root::problems(),
        engine: request.engine.then(|| engine::report(environment)),
        unwritable: DIRECTORIES.iter().filter_map(|path| unwritable(path)).collect(),
        // Read last, because the other values may take a while. The clock offset is measured with
        // it.
        clock: now(),
    }
}

pub(super) fn is_disabled_at_boot() -> bool {
    let state = || run("systemctl", &["is-enabled", "cman.target"]);
    Path::new("/run/systemd/system").is_dir() && state().is_some_and(|it| it.1.trim() == "disabled")
}

/// Unix time in milliseconds.
pub(super) fn now() -> i64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// Converts the configuration to UTF-8, as JSON requires it.
fn utf8(text: &[u8]) -> String {
    if let Some(text) = corosync::decoded(text) {
        return text;
    }
    let parsed = Document::parse("cluster.conf", text);
    parsed.map_or_else(|_| String::from_utf8_lossy(text).into_owned(), |document| document.text())
}

/// Resolves the names on this host. The list is empty for an unknown name.
fn resolve(request: &ReportRequest) -> BTreeMap<String, Vec<std::net::IpAddr>> {
    let mut found = look_up(request.names.iter().map(String::as_str));
    for name in &request.names {
        found.entry(name.clone()).or_default();
    }
    found
}

/// Path of the configured key file, else of the default one.
fn key_path(conf: Option<&str>) -> String {
    let read = conf.and_then(|text| confdb::load::configuration("", text.as_bytes()).ok());
    let path = read.and_then(|read| match read.cluster.ring.key {
        Key::File(path) => Some(path),
        Key::Name(_) | Key::Configured(_) => None,
    });
    path.unwrap_or_else(|| KEY.to_owned())
}

/// Whether a file was changed after another one.
fn is_newer(file: &Path, other: &Path) -> bool {
    let changed = |path: &Path| fs::metadata(path).and_then(|file| file.modified()).ok();
    changed(file).zip(changed(other)).is_some_and(|(file, other)| file > other)
}

/// Fingerprint and mode of a key file.
fn key_file(path: &str) -> Option<KeyFile> {
    let content = fs::read(path).ok()?;
    let mode = fs::metadata(path).ok()?.permissions().mode();
    Some(KeyFile { fingerprint: fingerprint(&content), open: mode & 0o077 != 0 })
}

/// A truncated hash of a key.
pub(super) fn fingerprint(key: &[u8]) -> String {
    let digest = Sha256::new_with_prefix("cluster key").chain_update(key).finalize();
    digest.iter().take(FINGERPRINT_BYTES).map(|byte| format!("{byte:02x}")).collect()
}

/// State of the daemon, and the configuration that it uses. Only root may read that.
fn daemon(socket: &Path) -> Option<(Daemon, Option<Vec<u8>>)> {
    let mut daemon = Connection::open_within(socket, NAME, Some(REPLY_TIMEOUT)).ok()?;
    let picture = Picture::take(&mut daemon).ok()?;
    let running = daemon.running().ok().map(|running| running.text.to_vec());
    let device_unregistered = matches!(daemon.device(), Ok(None));
    let state = state(picture, daemon.welcome().daemon.clone());
    Some((Daemon { device_unregistered, ..state }, running))
}

/// The state of a cluster that runs Corosync, as this host sees it.
pub(super) fn corosync() -> Option<Daemon> {
    let CorosyncState { mut picture, links } = CorosyncState::take().ok()?;
    // Knet does not count the headers of its packets, so its MTU cannot be compared.
    picture.status.ways.iter_mut().for_each(|path| path.fits = 0);
    Some(state(picture, links.release.unwrap_or_default()))
}

fn state(Picture { status, nodes }: Picture, release: String) -> Daemon {
    let members = nodes.iter().filter(|node| node.state == NodeState::Member);
    let foreign = status.counters.iter().find(|(name, _)| name == "foreign_packets");
    let known = |node: &Node| Some((node.name.clone(), status.releases.get(&node.id)?.clone()));
    Daemon {
        releases: nodes.iter().filter_map(known).collect(),
        release,
        members: members.map(|node| node.name.clone()).collect(),
        cluster: status.cluster,
        version: status.config_version,
        quorate: status.quorum.quorate,
        device_votes: status.quorum.device,
        device_unregistered: false,
        foreign_packets: foreign.map_or(0, |(_, packets)| *packets),
        waits: status.waits,
        paths: tested(&status.ways, &status.links, &nodes)
            .filter_map(|it| peer_path(it, &nodes))
            .collect(),
    }
}

/// The paths that the daemon has tested. No answer of a member that has just joined proves nothing.
fn tested<'w>(paths: &'w [Way], links: &[Link], nodes: &[Node]) -> impl Iterator<Item = &'w Way> {
    let now = now() / 1000;
    let is_recent = move |since: i64| now.saturating_sub(since) < PATH_TEST;
    let is_new = move |path: &Way| {
        let mut links = links.iter().filter(|link| link.way.node == path.node).peekable();
        let new = |link: &Link| link.outages == 0 && is_recent(link.since);
        // The node may have been configured, but absent, for a long time.
        let joined = nodes.iter().find(|node| node.id == path.node).and_then(|node| node.joined);
        joined.is_some_and(is_recent) || links.peek().is_some() && links.all(new)
    };
    paths.iter().filter(move |path| path.answers || path.hears || !is_new(path))
}

fn peer_path(path: &Way, nodes: &[Node]) -> Option<PeerPath> {
    let Way { node, answers, copies, unheard, fits, hears } = *path;
    let node = nodes.iter().find(|it| it.id == node)?.name.clone();
    Some(PeerPath { node, hears, answers, copies, unheard, fits })
}

/// The directory with the reason, if it is not writable.
fn unwritable(path: &str) -> Option<(String, Unwritable)> {
    let system = rustix::fs::statvfs(path).ok()?;
    let is_full = system.f_bavail.saturating_mul(system.f_frsize) < MIN_FREE_SPACE
        || (system.f_files > 0 && system.f_favail == 0);
    let why = if system.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY) {
        Unwritable::ReadOnly
    } else if is_full {
        Unwritable::Full
    } else {
        return None;
    };
    Some((path.to_owned(), why))
}

/// Whether a program is in `PATH`.
fn installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
}

/// The last warnings of a daemon that has failed. Empty if it was stopped or never started.
fn last_warnings() -> Vec<String> {
    let unit = engine::unit();
    if !run("systemctl", &["is-failed", unit]).is_some_and(|(failed, _)| failed) {
        return Vec::new();
    }
    let words = ["-q", "-u", unit, "-p", "warning", "-o", "cat", "-n", "3", "--no-pager"];
    run("journalctl", &words).map(|(_, text)| lines(&text)).unwrap_or_default()
}

fn lines(text: &str) -> Vec<String> {
    text.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned).collect()
}

fn device() -> QdeviceState {
    let database = "/etc/corosync/qdevice/net/nssdb";
    let certified = || {
        let words = ["-L", "-d", database, "-n", "Cluster Cert"];
        run("certutil", &words).is_some_and(|(success, _)| success)
    };
    if run("corosync-qdevice", &["-h"]).is_none() {
        QdeviceState::NotInstalled
    } else if !Path::new(database).join("cert9.db").exists() {
        QdeviceState::NoCa
    } else if certified() {
        QdeviceState::Certified
    } else {
        QdeviceState::HasCa
    }
}

/// Exit status (success) and stdout of a program; `None` if it is not installed.
fn run(program: &str, words: &[&str]) -> Option<(bool, String)> {
    let ran = Command::new(program).args(words).stdin(Stdio::null()).output().ok()?;
    Some((ran.status.success(), String::from_utf8_lossy(&ran.stdout).into_owned()))
}

#[cfg(test)]
mod tests;
