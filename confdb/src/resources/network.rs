//! Resource types `ip`, `script` and `systemd`: IP addresses, init scripts and systemd units.

use super::{
    Backend, NAME, NFSLOCK, Nesting, ResourceType, SERVICE_NAME, ignored, kind, manager, named_by,
    renamed,
};

pub(super) const TYPES: &[ResourceType] = &[
    ResourceType {
        timeouts: (20, 20),
        checks: &[(0, 20)],
        max_uses: Some(1),
        levels: Some((7, 2)),
        nested: &[("nfsclient", Nesting::Forbidden), ("nfsexport", Nesting::Forbidden)],
        packages: "iputils-arping",
        notes: "`address=\"ADDRESS/PREFIX\"`. Fails if the interface has no link, unless \
                `monitor_link=\"0\"`. Before the start, ARP requests check for two seconds \
                whether another host uses the address. This is skipped if the service was running \
                until now, or with `run_arping=\"0\"`",
        ..kind(
            "ip",
            Backend::Agent("heartbeat:IPaddr2", &[]),
            &[
                manager("address").flags("pu"),
                ignored("family", "ipv4 ipv6 inet inet6", "the address determines the family"),
                manager("monitor_link").default("1"),
                NFSLOCK.inherit("service%nfslock"),
                ignored("sleeptime", "0 10", "there is no delay after the address is removed"),
                renamed("prefer_interface", "nic"),
                manager("run_arping"),
                ignored("disable_rdisc", "0 1", "the router discovery daemon is not restarted"),
            ],
        )
    },
    ResourceType {
        levels: Some((9, 1)),
        server: named_by(&["file"]),
        notes: "`file` must support `start`, `stop` and `status`. Names of Red Hat's init scripts \
                are mapped to Debian's (`httpd` to `apache2`). With systemd, the unit with the \
                same name is used. A script without a unit is run directly, even if the unit that \
                systemd generates for it is masked. Status checks need the action `status`",
        ..kind("script", Backend::Script, &[NAME, manager("file").flags("ue"), SERVICE_NAME])
    },
    ResourceType {
        checks: &[(0, 10)],
        server: named_by(&["unit"]),
        notes: "the cluster starts the unit, and systemd does not restart it. The unit, and \
                sockets, timers and paths that can start it, only start on the node with the \
                service, even at boot or by `systemctl start`, until it is removed from \
                `cluster.conf`",
        ..kind(
            "systemd",
            Backend::Unit,
            &[manager("unit").flags("pue"), manager("name"), SERVICE_NAME],
        )
    },
];
