//! Resource types of health checks: HTTP, TCP, gateway and command.
//!
//! A check has no start and no stop, so its backend is [`Backend::Group`]. The service manager runs
//! it beside the agents.

use super::{Attribute, Backend, NAME, ResourceType, kind, manager};

const INTERVAL: Attribute = manager("interval").default("1");
const TIMEOUT: Attribute = manager("timeout").default("2");
const FAILURES: Attribute = manager("failures").default("3");
const GRACE: Attribute = manager("grace").default("30");

const fn check(name: &'static str, attributes: &'static [Attribute]) -> ResourceType {
    ResourceType { checks: &[], ..kind(name, Backend::Group, attributes) }
}

pub(super) const TYPES: &[ResourceType] = &[
    ResourceType {
        packages: "curl",
        notes: "a [health check](services.md#health-checks) that requests `url`. The response must \
                have a `status` in a list such as `200,300-399`, and contain `text`",
        ..check(
            "check_http",
            &[
                NAME,
                manager("url").flags("e"),
                manager("status").default("200-399"),
                manager("text"),
                INTERVAL,
                TIMEOUT,
                FAILURES,
                GRACE,
            ],
        )
    },
    ResourceType {
        notes: "a [health check](services.md#health-checks) that connects to `address`, which is \
                `HOST:PORT`. With `text`, the server must send that in its greeting",
        ..check(
            "check_tcp",
            &[
                NAME,
                manager("address").flags("e"),
                manager("text"),
                INTERVAL,
                TIMEOUT,
                FAILURES,
                GRACE,
            ],
        )
    },
    ResourceType {
        packages: "iputils-ping",
        notes: "a [health check](services.md#health-checks) that pings `address` from every node",
        ..check(
            "check_gateway",
            &[NAME, manager("address").flags("e"), INTERVAL, TIMEOUT, FAILURES],
        )
    },
    ResourceType {
        notes: "a [health check](services.md#health-checks) that runs `command` in a shell as \
                root, and passes with exit status 0",
        ..check(
            "check_command",
            &[NAME, manager("command").flags("e"), INTERVAL, TIMEOUT, FAILURES, GRACE],
        )
    },
];

/// Whether a resource type is a health check.
#[must_use]
pub fn is_check(kind: &str) -> bool {
    TYPES.iter().any(|it| it.name == kind)
}
