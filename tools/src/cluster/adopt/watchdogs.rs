//! Compares the time for which a crashed node blocks the cluster with the watchdogs of the others.

use std::time::Duration;

use confdb::cluster::ring::Timers;

use crate::cluster::finding::Finding;
use crate::cluster::host_report::{EngineReport, Host};

/// The HA manager of Proxmox VE resets a host 60 s after its last write, which it renews every
/// 10 s. The new membership needs a few seconds, too.
const PROXMOX_LIMIT: Duration = Duration::from_secs(45);

/// Warns of timeouts in a `corosync.conf` that exceed a watchdog. The defaults do not count: sbd
/// and Proxmox VE were made for them.
pub(super) fn findings(hosts: &[Host], timers: &Timers) -> Vec<Finding> {
    let blocked = timers.token.max(timers.grace);
    let finding = |name: &str, limit: fn(&EngineReport) -> Option<Duration>| {
        let exceeded = hosts.iter().filter_map(|host| {
            let engine = host.report.engine.as_ref()?;
            let is_set = !engine.has_cluster_conf && sets_timeouts(engine.conf.as_ref()?);
            Some((&host.name, limit(engine).filter(|limit| is_set && blocked > *limit)?))
        });
        let (nodes, limits): (Vec<_>, Vec<_>) = exceeded.unzip();
        let (blocked, limit) = (blocked.as_secs_f32(), limits.into_iter().min()?.as_secs());
        Some(Finding::warning(
            nodes,
            format!(
                "a crashed node blocks all writes for {blocked:.1} s, but the watchdog of {name} \
                 allows {limit} s"
            ),
            format!("lower token and consensus in corosync.conf to {limit} s together"),
        ))
    };
    let proxmox = finding("Proxmox VE", |it| it.proxmox_ha.then_some(PROXMOX_LIMIT));
    let sbd = finding("sbd", |it| it.sbd_timeout.map(Duration::from_secs)).map(|mut it| {
        it.remedy.push_str(", or raise the watchdog timeout of sbd");
        it
    });
    proxmox.into_iter().chain(sbd).collect()
}

fn sets_timeouts(conf: &str) -> bool {
    let mut keys = conf.lines().filter_map(|line| Some(line.split_once(':')?.0.trim()));
    keys.any(|key| ["token", "token_coefficient", "consensus"].contains(&key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host_report::HostReport;

    fn warnings(totem: &str, engine: EngineReport) -> Vec<String> {
        let text = format!(
            "totem {{\nversion: 2\ncluster_name: c\n{totem}\n}}\nnodelist {{\nnode {{\n\
             nodeid: 1\nname: a\nring0_addr: a\n}}\n}}\n"
        );
        let conf = confdb::load::configuration("corosync.conf", text.as_bytes()).unwrap();
        let engine = Some(EngineReport { conf: Some(text), ..engine });
        let host =
            Host { report: HostReport { engine, ..HostReport::default() }, ..Host::default() };
        findings(&[host], &conf.cluster.ring.timers).into_iter().map(|it| it.what).collect()
    }

    #[test]
    fn only_timeouts_that_exceed_a_running_watchdog_are_reported() {
        let sbd = |seconds| EngineReport { sbd_timeout: Some(seconds), ..EngineReport::default() };
        let proxmox = || EngineReport { proxmox_ha: true, ..EngineReport::default() };
        let short = "token: 3000\nconsensus: 4000";
        let expected =
            "a crashed node blocks all writes for 7.0 s, but the watchdog of sbd allows 5 s";
        assert_eq!(warnings(short, sbd(5)), [expected]);
        assert!(warnings("token: 50000", proxmox()).concat().contains("Proxmox VE allows 45 s"));
        for (totem, engine) in [
            (short, sbd(7)),
            (short, proxmox()),
            ("", sbd(5)),
            ("token: 50000", EngineReport::default()),
        ] {
            assert!(warnings(totem, engine).is_empty(), "{totem}");
        }
    }
}
