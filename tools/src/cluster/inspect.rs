//! Writes the report of the local host for `cluster`. Nothing on the host is changed, and of the
//! key only a fingerprint leaves it.

pub(super) mod daemon;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use client::names::look_up;
use confdb::cluster::ring::Key;
use confdb::edit::Document;
use confdb::load::corosync;
use confdb::replica::consent;
use control::{FenceRequest, Managers, ServiceRequest};

use super::access::ring::stored_keys;
use super::diagnosis::register;
use super::host_report::{
    HostReport, KeyFile, QdeviceState, ReportRequest, Unwritable, fingerprint, key_fingerprint,
};
use super::{KEY, engine};
use crate::loader::{Environment, interfaces, read_file};

/// A file system with less free space counts as full, bytes. A new configuration must fit.
const MIN_FREE_SPACE: u64 = 1 << 20;

/// The report of this host.
pub(super) fn inspect(request: &ReportRequest, environment: &Environment) -> HostReport {
    let (path, file) = (environment.stored_file(), environment.stored_text().ok());
    let other = Some(environment.file_in_use()).filter(|other| *other != path);
    let corosync_conf = other.and_then(|path| read_file(path).ok()).map(|text| utf8(&text));
    let (daemon, running) = daemon::clusterd(&environment.socket).unzip();
    let conf_in_use = file.is_some() && file == running.flatten();
    let conf = file.map(|text| utf8(&text));
    let key_path = key_path(corosync_conf.as_deref().or(conf.as_deref()));
    let systemd = Path::new("/run/systemd/system").is_dir();
    let complaints = if daemon.is_some() { Vec::new() } else { last_warnings() };
    let managers = Managers::beside(&environment.socket);
    let stored_keys = request.stored_keys.then(|| stored_keys(path));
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
            && !(conf_in_use && is_newer(path, Path::new(&key_path))),
        conf_path: Some(path.display().to_string()),
        state_dir: super::access::inventory::moved_state_dir(),
        has_register: super::access::inventory::has_register(),
        has_history: super::access::inventory::has_history(),
        is_given_up: is_given_up(environment),
        in_directory: environment.uses_directory(),
        next_key: request.next_key.as_deref().map(|path| key_file(path).unwrap_or_default()),
        edited_keys: request.next_key.iter().chain([&key_path]).filter_map(edited_key).collect(),
        stored_keys: stored_keys.unwrap_or_default(),
        conf,
        conf_in_use,
        unused: daemon::unused(&environment.socket),
        corosync_conf,
        complaints,
        daemon,
        device: device(),
        witness: super::diagnosis::witness::report(environment, request.probe_witness),
        register: request.register.then(|| register::report(environment)).flatten(),
        fenced: managers.is_running::<FenceRequest>(),
        fenced_installed: is_installed("fenced"),
        rgmanager: engine::will_run("rgmanager.service") || managers.is_running::<ServiceRequest>(),
        rgmanager_installed: is_installed("rgmanager"),
        // Without systemd, nothing shows whether it runs.
        alerts: !systemd || engine::will_run("cluster-alerts.service"),
        alerts_installed: is_installed("cluster-monitor"),
        qdiskd_installed: is_installed("qdiskd"),
        witness_installed: is_installed("cluster-witness"),
        witness_runs: managers.is_running::<control::vote::Request>(),
        dlm_tcp: super::diagnosis::dlm::uses_tcp(),
        fencing: Vec::new(),
        memory_root: control::questions::memory_root(),
        engine: request.engine.then(|| engine::report(environment, request.keeps_engine)),
        unwritable: ["/etc/cluster", &environment.lib_dir().to_string_lossy(), "/var/log/cluster"]
            .into_iter()
            .filter_map(unwritable)
            .collect(),
        // Read last, because the other values may take a while. The clock offset is measured with
        // it.
        clock: daemon::now(),
    }
}

pub(super) fn is_disabled_at_boot() -> bool {
    is_disabled("cman.target")
}

pub(super) fn is_disabled(unit: &str) -> bool {
    let state = || run("systemctl", &["is-enabled", unit]);
    Path::new("/run/systemd/system").is_dir() && state().is_some_and(|it| it.1.trim() == "disabled")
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
    Some(KeyFile { fingerprint: key_fingerprint(&content), open: mode & 0o077 != 0 })
}

/// The fingerprints of a whole key file and of its key, if they differ.
fn edited_key(path: impl AsRef<Path>) -> Option<(String, String)> {
    let content = read_file(path.as_ref()).ok()?;
    let (file, key) = (fingerprint(&content), key_fingerprint(&content));
    (file != key).then_some((file, key))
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

fn is_given_up(environment: &Environment) -> bool {
    let record = read_file(&environment.lib_dir().join(consent::FILE)).ok();
    let text = read_file(environment.file_in_use()).ok();
    record.zip(text).is_some_and(|(record, text)| consent::has_mark(&record, &text))
}

/// Whether a program is in `PATH`.
pub(super) fn is_installed(program: &str) -> bool {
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
