//! Items for other crates of this project. They may change with every release.

use totem::Instant;

use crate::Stack;
use crate::command::{Command, NodeEntry, RequestId, Wanted};
pub use crate::database::arbiter::{Arbiter, Candidate, Verdict};
pub use crate::linked::{Adapter, Inbound, LinkedStack, SealedPacket};

/// Sets the arbiter for the next rings.
pub fn set_arbiter(stack: &mut Stack, arbiter: Arbiter) {
    stack.members.database.arbitration.arbiter = Some(arbiter);
}

/// Sets whether this node's `corosync.conf` is an unedited predecessor of the text in use. Call
/// this before [`Stack::fetched`].
pub const fn set_outdated_file(stack: &mut Stack, is_outdated: bool) {
    stack.members.database.set_outdated_file(is_outdated);
}

/// Sets the highest version that this node has used before it started with a lower
/// `config_version`. The next text that it proposes ranks above that one.
pub const fn set_version_before_restore(stack: &mut Stack, version: Option<u64>) {
    stack.members.database.set_version_before_restore(version);
}

/// Stores that the `corosync.conf` of this node is newer than the text that it has just fetched.
pub fn note_newer_file(stack: &mut Stack) {
    stack.members.database.note_newer_file();
}

/// Requests a reload for the newer `corosync.conf` that this node was restarted with. Votes that
/// the file adds are expected only when they are present. If the cluster has replaced the text of
/// [`note_newer_file`], the reply is `Unchanged`, unless the file has a higher `config_version`.
pub fn reload_after_restart(stack: &mut Stack, now: Instant, request: RequestId) {
    stack.members.database.set_restart_request(request);
    stack.command(now, request, Command::Reload(Wanted::default()));
}

/// Whether the running configuration has a witness.
#[must_use]
pub fn has_witness(stack: &Stack) -> bool {
    stack.members.voting.quorum().config().witness().is_some()
}

/// Makes the members form a new ring.
pub fn force_gather(stack: &mut Stack, now: Instant) {
    if !stack.members.has_left() {
        stack.ring.gather(now);
        stack.settle(now);
    }
}

/// Describes the votes of the members that differ from those of the file with these nodes.
#[must_use]
pub fn vote_differences(stack: &Stack, nodes: &[NodeEntry]) -> Vec<String> {
    if stack.is_member() { stack.members.voting.differences(nodes) } else { Vec::new() }
}

/// The `config_version` of the text in use.
#[must_use]
pub const fn config_version(stack: &Stack) -> u64 {
    stack.members.nodes.cluster().config_version
}

/// The version that the cluster uses. This node may have the same text with a later revision.
#[must_use]
pub fn cluster_version(stack: &Stack) -> u64 {
    let database = &stack.members.database;
    database.target().unwrap_or(database.edition()).version
}

/// Whether a reload has found all files unchanged since the last call. The other inputs that this
/// node has read for that reload apply then.
pub fn take_unchanged_reload(stack: &mut Stack) -> bool {
    stack.members.database.take_unchanged_reload()
}
