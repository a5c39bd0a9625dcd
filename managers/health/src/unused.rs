//! Differences between the `corosync.conf` of a node and the settings in use.

/// A reload alone is not sufficient: Corosync copies no file, and `clusterd` no edited one.
pub const RELOAD: &str = "copy the right file to all nodes, then run corosync-cfgtool -R on one";

const RESTART: &str =
    "restart the whole cluster: pcs cluster stop --all && pcs cluster start --all";

const VOTES: &str = "set the numbers of the file with corosync-quorumtool -v and -e, or put the \
                     new ones into the file and reload";

/// The differences in a value of [`client::map::UNUSED`], with their remedies.
#[must_use]
pub fn differences(value: &str) -> Vec<(String, &'static str)> {
    let kinds = [
        ("a file differs from the configuration in use", RELOAD),
        ("a setting waits for a restart", RESTART),
        ("the votes differ from corosync.conf", VOTES),
    ];
    let lines = value.lines().zip(kinds).filter(|(line, _)| !line.is_empty());
    lines.map(|(line, (what, remedy))| (format!("{what}: {line}"), remedy)).collect()
}
