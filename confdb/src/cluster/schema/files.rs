//! The attributes of `<files>`, which `cluster-files` reads.

use super::attributes::{Attribute, key};

pub(in crate::cluster) const DEFAULT_BACKUPS: &str = "/var/backups/cluster-files";
pub(in crate::cluster) const DEFAULT_GENERATIONS: u32 = 3;
pub(in crate::cluster) const DEFAULT_HISTORY: u32 = 256;
pub(in crate::cluster) const DEFAULT_PORT: u16 = 5405;

pub(in crate::cluster) const FILES: &[Attribute] = &[
    key("file", "name", "file beside cluster.conf that contains this element, such as files.conf"),
    key(
        "backup-directory",
        "path (/var/backups/cluster-files)",
        "directory for copies of replaced and removed files",
    ),
    key("backup-generations", "0 to 1000 (3)", "number of copies of each file"),
    key("backup_directory", "", "the same as backup-directory, for LDAP directories"),
    key("backup_generations", "", "the same as backup-generations, for LDAP directories"),
    key("port", "1 to 65535 (5405)", "TCP port of the transfers between nodes"),
    key("monitor", "yes or no (yes)", "report changed files within seconds"),
    key("history_size", "0 to 1000000 (256)", "space for the history of each group, in MiB"),
];

pub(in crate::cluster) const PREFIX: &[Attribute] = &[
    key("name", "text", "name of the prefix, used as %NAME% at the beginning of paths; required"),
    key("host", "pattern (*)", "names of the nodes with this path; the first match counts"),
    key("path", "path", "directory on these nodes; required"),
];

pub(in crate::cluster) const GROUP: &[Attribute] = &[
    key("name", "text", "unique name of the group; required"),
    key("nodes", "names (all nodes)", "nodes on which the files are identical"),
    key("receive_only", "names", "nodes of the group that never distribute their files"),
    key(
        "conflicts",
        "stop, first, younger, older, bigger, smaller, left or right (stop)",
        "which of two edits of a file a push keeps",
    ),
    key("auto_push", "yes or no (no)", "distribute edits without a command"),
    key("host_files", "yes or no (no)", "also distribute files that identify a host"),
];

pub(in crate::cluster) const INCLUDE: &[Attribute] =
    &[key("path", "pattern", "files of the group: paths, or names without a slash; required")];

pub(in crate::cluster) const EXCLUDE: &[Attribute] =
    &[key("path", "pattern", "files that do not belong to the group; required")];

pub(in crate::cluster) const RUN: &[Attribute] = &[
    key("command", "command", "command for sh, which runs after files have changed; required"),
    key("path", "patterns (all files)", "files that cause the command to run"),
    key("local", "yes or no (no)", "also run it on the node that distributes the files"),
];

pub(in crate::cluster) const RUN_INCLUDE: &[Attribute] =
    &[key("path", "pattern", "one more pattern of the command, which may have blanks; required")];
