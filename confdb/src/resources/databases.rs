//! Resource types of databases that are part of Debian: MariaDB and PostgreSQL.

use super::{Backend, NAME, ResourceType, SERVICE_NAME, kind, manager, renamed, several, timeout};

pub(super) const TYPES: &[ResourceType] = &[
    ResourceType {
        server: several("mariadb", &["config_file"], &["/etc/my.cnf", "/etc/mysql/my.cnf"]),
        packages: "mariadb-server",
        notes: "runs as `mysql`. For a separate server, set `datadir`, `socket` and `port` in a \
                separate `config_file`",
        ..kind(
            "mysql",
            // `mysqld_safe` would restart a crashed server, in conflict with the resource manager.
            Backend::Agent("heartbeat:mysql", &[("binary", "/usr/sbin/mysqld")]),
            &[
                NAME,
                renamed("config_file", "config"),
                manager("listen_address"),
                manager("mysqld_options"),
                timeout("startup_wait", "start"),
                timeout("shutdown_wait", "stop"),
                SERVICE_NAME,
            ],
        )
    },
    ResourceType {
        // A start includes the replay of the log.
        timeouts: (86_400, 180),
        checks: &[(0, 1)],
        max_uses: Some(1),
        levels: Some((6, 1)),
        packages: "postgresql",
        notes: "`name=\"15/main\"`. Each node has a copy, and no commit is lost: see \
                [PostgreSQL](postgresql.md)",
        ..kind("postgresql", Backend::Keeper, &[NAME, manager("min_copies").flags("c")])
    },
    ResourceType {
        server: several("postgresql", &["config_file"], &["/var/lib/pgsql/data/postgresql.conf"]),
        packages: "postgresql",
        notes: "`config_file=\"/etc/postgresql/15/main/postgresql.conf\"`, or the file in a data \
                directory. The default is Debian's server",
        ..kind(
            "postgres-8",
            Backend::Agent("heartbeat:pgsql", &[]),
            &[
                NAME,
                manager("config_file"),
                renamed("postmaster_user", "pgdba").default("postgres"),
                renamed("postmaster_options", "start_opt"),
                timeout("startup_wait", "start"),
                timeout("shutdown_wait", "stop"),
                SERVICE_NAME,
            ],
        )
    },
];
