//! Resource types `service`, `clone` and `vm`, which are direct children of `rm`: rows of the table
//! in [`crate::resources`].

use super::{
    Attribute, Backend, Parameters, ResourceType, ignored, kind, manager, passed, renamed,
};

const MIGRATION: &str = "virtual machines are restarted instead of migrated";

/// By default, each status check would store the utilization of the virtual machine with
/// Pacemaker's tools, which do not exist here.
const ALONE: Parameters = &[
    ("autoset_utilization_cpu", "false"),
    ("autoset_utilization_host_memory", "false"),
    ("autoset_utilization_hv_memory", "false"),
];

/// A placement or recovery policy, which `plan/policy.rs` of the resource manager reads.
const fn policy(name: &'static str, default: &'static str) -> Attribute {
    manager(name).default(default).flags("c")
}

pub(super) const TYPES: &[ResourceType] = &[
    ResourceType {
        timeouts: (5, 5),
        checks: &[],
        max_uses: Some(1),
        notes: "a group of resources that run on the same node",
        ..kind(
            "service",
            Backend::Group,
            &[
                manager("name").flags("pue"),
                policy("domain", ""),
                policy("autostart", "1"),
                policy("hardrecovery", ""),
                policy("exclusive", "0"),
                ignored(
                    "nfslock",
                    "0",
                    "NFSv3 clients lose their locks when the service relocates; use NFSv4",
                )
                .default("0"),
                ignored("nfs_client_cache", "0 1", "exports are not cached").default("0"),
                policy("recovery", "restart"),
                policy("depend", ""),
                policy("depend_mode", "hard"),
                policy("with", ""),
                policy("apart_from", ""),
                policy("max_restarts", "0"),
                policy("restart_expire_time", "0"),
                policy("priority", "0"),
                policy("takeover", ""),
                policy("claim", ""),
                policy("claimed", ""),
                policy("ready", ""),
            ],
        )
    },
    ResourceType {
        timeouts: (5, 5),
        checks: &[],
        max_uses: Some(1),
        notes: "a group of resources that run on all nodes at the same time",
        ..kind(
            "clone",
            Backend::Group,
            &[
                manager("name").flags("pue"),
                policy("promotable", "0"),
                policy("domain", ""),
                policy("autostart", "1"),
                policy("hardrecovery", ""),
                policy("recovery", "restart"),
                policy("depend", ""),
                policy("depend_mode", "hard"),
                policy("with", ""),
                policy("max_restarts", "0"),
                policy("restart_expire_time", "0"),
                policy("ready", ""),
            ],
        )
    },
    ResourceType {
        timeouts: (90, 120),
        max_uses: Some(1),
        packages: "libvirt-daemon-system",
        notes: "a direct child of `rm`, like `service`. Without `xmlfile`, the definition is \
                `NAME.xml` or `NAME` in a directory of `path`, or else the domain of that name in \
                libvirt, which no longer starts it at boot",
        ..kind(
            "vm",
            Backend::Agent("heartbeat:VirtualDomain", ALONE),
            &[
                manager("name").flags("pue"),
                policy("domain", ""),
                policy("autostart", "1"),
                policy("hardrecovery", ""),
                policy("exclusive", "0"),
                policy("recovery", "restart"),
                ignored("migration_mapping", "", MIGRATION).flags("c"),
                ignored("use_virsh", "1", "virsh is always used").default("1"),
                manager("xmlfile"),
                ignored("migrate", "live pause", MIGRATION).default("live").flags("c"),
                manager("path"),
                passed("snapshot"),
                policy("depend", ""),
                policy("depend_mode", "hard"),
                policy("with", ""),
                policy("apart_from", ""),
                policy("max_restarts", "0"),
                policy("restart_expire_time", "0"),
                policy("priority", "0"),
                policy("ready", ""),
                renamed("status_program", "monitor_scripts"),
                manager("hypervisor").default("auto"),
                manager("hypervisor_uri").default("auto"),
                ignored("migration_uri", "auto", MIGRATION).default("auto").flags("c"),
                ignored("migrate_options", "", MIGRATION),
                ignored("tunnelled", "0", MIGRATION),
                ignored(
                    "no_kill",
                    "0",
                    "a virtual machine that does not shut down in time is destroyed",
                ),
            ],
        )
    },
];
