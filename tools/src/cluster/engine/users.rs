//! The programs on this host that use the engine, and have to restart with it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::host::{is_active, is_enabled, property, run};
use super::{PACEMAKER, QDEVICE, QUERY_TIMEOUT, SBD};
use crate::loader::Defaults;

/// Libraries through which programs use the engine.
const LIBRARIES: [&str; 5] =
    ["/libcfg.so.7", "/libcmap.so.4", "/libcpg.so.4", "/libquorum.so.5", "/libvotequorum.so.8"];

/// Daemons that do not survive their engine, by the name of their process, with their units.
const DAEMONS: [(&str, &str); 4] = [
    ("pacemakerd", PACEMAKER),
    ("sbd", SBD),
    ("dlm_controld", "dlm.service"),
    ("corosync-qdevic", QDEVICE),
];

/// Default of `SBD_WATCHDOG_TIMEOUT`, seconds.
const SBD_TIMEOUT: u64 = 5;

/// Directories in `/proc` of the processes of this host, without those of its containers.
fn processes() -> impl Iterator<Item = std::path::PathBuf> {
    let namespace = |process: &Path| fs::read_link(process.join("ns/pid")).ok();
    let own = namespace(Path::new("/proc/self"));
    let all = fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path());
    all.filter(move |process| namespace(process) == own)
}

/// A file of a process; empty if the process has ended.
fn read(process: &Path, file: &str) -> String {
    String::from_utf8_lossy(&fs::read(process.join(file)).unwrap_or_default()).into_owned()
}

/// Active units that require `engine`, or whose main process uses one of its libraries. A tool that
/// was started from `ssh` or `cron` does not make these a user.
///
/// Omitted are units that only start and stop with the engine, such as sbd, and the units of
/// `clusterd` itself, which cannot use Corosync.
pub(super) fn units(engine: &str) -> BTreeSet<String> {
    let required = property(engine, "RequiredBy");
    let mut units: BTreeSet<String> = required.split_whitespace().map(str::to_owned).collect();
    for process in processes() {
        let maps = read(&process, "maps");
        if LIBRARIES.iter().any(|library| maps.contains(library)) {
            let is_main = |unit: &String| process.ends_with(property(unit, "MainPID"));
            units.extend(service(&read(&process, "cgroup")).filter(is_main));
        }
    }
    // It may be waiting for the engine, or have other libraries.
    units.insert(PACEMAKER.to_owned());
    let own = property("cman.target", "ConsistsOf");
    units.retain(|it| it != "cman.target" && own.split_whitespace().all(|own| own != it));
    units.retain(|it| !it.starts_with("corosync.") && !it.starts_with("clusterd."));
    units.retain(|unit| is_active(unit) && property(unit, "RefuseManualStop") != "yes");
    units
}

/// The system service of a control group.
fn service(group: &str) -> Option<String> {
    let (_, inside) = group.trim().split_once("system.slice/")?;
    inside.split(['/', '\n']).find(|part| part.ends_with(".service")).map(str::to_owned)
}

/// Reasons why a daemon would not be the same after a restart of the engine, with their remedies.
pub(super) fn obstacles() -> Vec<(String, String)> {
    let names: BTreeSet<String> = processes().map(|it| read(&it, "comm").trim().into()).collect();
    let foreign = DAEMONS.iter().filter(|(name, unit)| names.contains(*name) && !is_active(unit));
    let obstacle = |(name, unit): &(&str, &str)| {
        let what = format!("{name} was started without {unit}, so it cannot be restarted");
        // Pacemaker usually fences a node on which the resource `dlm_controld` fails.
        let remedy = "stop it through Pacemaker if it is a resource; otherwise end it, or start it \
                      by its unit";
        (what, remedy.to_owned())
    };
    let mut obstacles: Vec<_> = foreign.map(obstacle).collect();
    match (is_active(SBD), is_enabled(SBD)) {
        (true, false) => obstacles.push((
            "sbd is running but disabled, so it would not start again".to_owned(),
            "enable it: systemctl enable sbd".to_owned(),
        )),
        (false, true) => obstacles.push((
            "sbd is enabled but not running, so the switch would start it".to_owned(),
            "restart the cluster first, or disable it: systemctl disable sbd".to_owned(),
        )),
        (true, true) | (false, false) => {}
    }
    obstacles
}

/// The watchdog timeout of sbd in seconds, if it runs. That of a disk takes precedence.
pub(super) fn sbd_timeout() -> Option<u64> {
    is_active(SBD).then_some(())?;
    let files = ["/etc/sysconfig/sbd", "/etc/default/sbd"];
    let settings = files.map(|path| fs::read_to_string(path).unwrap_or_default()).join("\n");
    let settings = Defaults::parse(&settings);
    let disks = settings.get("SBD_DEVICE").unwrap_or_default();
    let of_disk = disks.split(';').find(|disk| !disk.is_empty()).and_then(|disk| {
        header_timeout(&run("sbd", &["-d", disk.trim(), "dump"], QUERY_TIMEOUT).ok()?)
    });
    let configured = || settings.get("SBD_WATCHDOG_TIMEOUT")?.trim_end_matches('s').parse().ok();
    Some(of_disk.or_else(configured).unwrap_or(SBD_TIMEOUT))
}

fn header_timeout(dump: &str) -> Option<u64> {
    let line = dump.lines().find(|line| line.starts_with("Timeout (watchdog)"))?;
    line.split_once(':')?.1.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_control_group_belongs_to_its_service() {
        let found = |group| service(group).unwrap_or_default();
        assert_eq!(found("0::/system.slice/pacemaker.service\n"), "pacemaker.service");
        assert_eq!(found("0::/system.slice/pve-cluster.service/a\n"), "pve-cluster.service");
        assert_eq!(found("0::/user.slice/user-0.slice/session-1.scope\n"), "");
    }

    #[test]
    fn the_timeout_of_sbd_is_read_from_its_disk() {
        let dump = "Sector size        : 512\nTimeout (watchdog) : 15\nTimeout (allocate) : 2\n";
        assert_eq!(header_timeout(dump), Some(15));
    }
}
