//! Interface of the stack to the shell, apart from packets: getters for the state of the stack, and
//! results of jobs that the shell ran for it, such as reading a configuration file.
//!
//! Results that arrive after this node has left the ring change nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use confdb::replica::Rejection;
use confdb::replica::{Edition, Ticket};
use totem::links::RelayPeers;
use totem::{ConfigError, Features, Instant, Lane, NodeId, NodeSet, Release};

use super::api::links::LinkTraffic;
use super::command::{Command, NodeEntry, RequestId, SessionId, Wanted};
use super::connections::Connections;
use super::database::arbiter::Arbiter;
use super::effect::{LinkReport, Node};
use super::reconfigure::{Reconfiguration, Reconfigured};
use super::wire::HEADER;
use super::{HostId, Stack, Unproven};

/// State of the ring.
impl Stack {
    /// Whether the token socket should be drained before the data socket (priority rule of the
    /// accelerated ring). This is an optimization only.
    #[must_use]
    pub fn token_first(&self) -> bool {
        self.ring.token_first()
    }

    /// How long client requests may still be delayed: queued messages have to wait for the token
    /// anyway. This is an optimization only.
    #[must_use]
    pub fn token_delay(&self) -> Option<Duration> {
        self.ring.token_delay()
    }

    /// Whether no node has sent anything for a while. This is an optimization only.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.ring.is_idle()
    }

    /// Number of messages that the ring has delivered since the start.
    #[must_use]
    pub const fn delivered(&self) -> u64 {
        self.ring.stats().messages_delivered
    }

    /// Sets the path MTU: the largest packet, in bytes before encryption, that reaches all nodes
    /// unfragmented. Frames are sized to fit.
    pub const fn set_path_mtu(&mut self, packet: usize) {
        self.ring.set_mtu(packet);
    }

    /// Makes the members form a new ring.
    pub fn force_gather(&mut self, now: Instant) {
        if !self.members.has_left() {
            self.ring.gather(now);
            self.settle(now);
        }
    }

    /// Size of the largest message that clients may send now, bytes.
    #[must_use]
    pub fn max_message_size(&self) -> usize {
        self.ring.room(Lane::Data).saturating_sub(HEADER)
    }

    /// Members of the current ring; empty during a membership change.
    #[must_use]
    pub fn ring_members(&self) -> NodeSet {
        self.ring.status().members
    }

    /// Must be called if the shell relays packets between nodes that cannot reach each other.
    pub const fn expect_relays(&mut self) {
        self.ring.expect_relays();
    }

    /// Nodes that relay packets for each other.
    #[must_use]
    pub fn relay_peers(&self, now: Instant) -> RelayPeers {
        self.ring.relay_peers(now)
    }

    /// Software releases of the members of the current ring. Members that have not announced theirs
    /// yet are missing.
    #[must_use]
    pub fn releases(&self) -> BTreeMap<NodeId, Release> {
        let software = self.ring.status().software.into_iter();
        software.map(|(node, software)| (node, software.release)).collect()
    }

    /// Features that all members of the current ring support. Services use no other optional
    /// formats, and encode a message only when the ring accepts it: a node that joins later may
    /// support fewer features.
    #[must_use]
    pub fn common(&self) -> Features {
        self.ring.common_features()
    }

    /// Continues with a new boot id, as if this node had rebooted: see [`totem::Ring::restart`].
    pub fn restart_ring(&mut self, now: Instant, boot: u64) {
        if !self.members.has_left() {
            self.ring.restart(now, boot);
            self.settle(now);
        }
    }

    /// Probes every member. The replies show which key the members encrypt with.
    pub fn probe_members(&mut self, now: Instant) {
        if !self.members.has_left() {
            self.ring.probe_members();
            self.settle(now);
        }
    }
}

/// State of the links.
impl Stack {
    /// Updates the state of this node's links to the others. Call this whenever a probe round on a
    /// link has ended.
    pub fn update_links(&mut self, now: Instant, links: Vec<LinkReport>) {
        if !self.members.has_left() {
            self.services.lookup.update_links(links.clone());
            self.services.links.update(now, links, &self.ring, &mut self.outbox);
            self.settle(now);
        }
    }
}

/// Local faults.
impl Stack {
    /// Whether the votes of the quorum device come only from other members.
    #[must_use]
    pub fn lacks_device_vote(&self) -> bool {
        let quorum = self.members.voting.quorum();
        let own = quorum.voter(self.members.nodes.me()).device;
        self.is_member() && quorum.verdict().device.get() > 0 && own.get() == 0
    }

    /// Sets the identity of this node's host. A shell calls this before its first poll.
    pub const fn set_host(&mut self, host: HostId) {
        self.members.nodes.set_host(host);
    }

    /// Replaces the nodes whose ids no other host may take.
    pub fn set_unproven(&mut self, unproven: Unproven) {
        self.members.nodes.set_unproven(unproven);
    }

    /// Replaces the faults of the daemon itself. No report is sent before the first call.
    pub fn set_faults(&mut self, now: Instant, list: bytes::Bytes) {
        if !self.members.has_left() && self.services.faults.set_own(list) {
            self.settle(now);
        }
    }
}

/// Clusters with a `corosync.conf`.
impl Stack {
    /// Updates the traffic counters of this node's links, for the statistics map.
    pub fn update_traffic(&mut self, traffic: Vec<LinkTraffic>) {
        self.services.lookup.update_traffic(traffic);
    }

    /// Whether this node is a member of the cluster, and not only of the ring.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.members.nodes.is_admitted(self.members.nodes.me()) && self.members.sync.is_done()
    }

    /// The node table, by ascending id.
    #[must_use]
    pub fn nodes(&self) -> Vec<Node> {
        self.members.rows()
    }

    /// Whether this node is a member of a quorate cluster.
    #[must_use]
    pub fn is_quorate(&self) -> bool {
        self.members.is_quorate()
    }

    /// The number of votes that the members expect.
    #[must_use]
    pub const fn expected_votes(&self) -> quorum::Votes {
        self.members.voting.quorum().verdict().expected
    }

    /// Asks the members to expect no more than `former` votes or those present, after they have
    /// switched to a `corosync.conf` that this node was restarted with.
    pub fn restore_expected_votes(&mut self, now: Instant, former: quorum::Votes) {
        self.members.voting.restore_expected(former, &mut self.outbox);
        self.settle(now);
    }

    /// Sets whether the key file differs from the key in use. Call this before [`Stack::fetched`].
    pub const fn set_new_key(&mut self, has_new_key: bool) {
        self.members.database.set_new_key(has_new_key);
    }

    /// Fetches the configuration of the cluster if that of this node is ahead of it, so that this
    /// node becomes a member.
    pub fn defer_to_cluster(&mut self, now: Instant) {
        if !self.members.has_left() {
            self.members.database.defer_to_cluster();
            self.settle(now);
        }
    }
}

/// Versions of the configuration.
impl Stack {
    /// Result of `FileJob::Fetch`: the configuration that a client waits for, with the name of its
    /// source, or the error.
    pub fn fetched(
        &mut self,
        now: Instant,
        request: RequestId,
        fetched: Result<(String, Vec<u8>), String>,
    ) {
        if !self.members.has_left() {
            self.members.database.fetched(request, fetched, &mut self.outbox);
            self.settle(now);
        }
    }

    /// Result of `FileJob::Try`: the settings that this node would use with a text, or why it
    /// cannot use the text.
    pub fn tried(
        &mut self,
        now: Instant,
        request: RequestId,
        result: Result<Box<Reconfiguration>, String>,
    ) {
        if !self.members.has_left() {
            let result = self.acceptable(result);
            self.members.tried(request, result, &mut self.outbox);
            self.settle(now);
        }
    }

    /// Result of `FileJob::Stage`: the settings from a text that is on stable storage now, or why
    /// this node cannot use the text.
    pub fn staged(
        &mut self,
        now: Instant,
        ticket: Ticket,
        result: Result<Box<Reconfiguration>, String>,
    ) {
        if !self.members.has_left() {
            let result = self.acceptable(result);
            self.members.staged(ticket, result, &mut self.outbox);
            self.settle(now);
        }
    }

    /// Rejects settings that the ring cannot apply.
    fn acceptable(
        &self,
        result: Result<Box<Reconfiguration>, String>,
    ) -> Result<Box<Reconfiguration>, Rejection> {
        let new = result.map_err(Rejection::Unusable)?;
        let tuned = self.ring.accepts(new.tuning);
        tuned.map_err(|why| Rejection::Unusable(format!("totem: {why}")))?;
        Ok(new)
    }

    /// Result of `FileJob::Activate`: the text in use is now the configuration file of this node,
    /// or why it is not yet.
    pub fn activated(&mut self, now: Instant, ticket: Ticket, result: Result<(), String>) {
        if !self.members.has_left() {
            if let Some((author, reloaded)) = self.members.database.activated(ticket, result) {
                self.services.lookup.written(author, reloaded, &mut self.outbox);
            }
            self.settle(now);
        }
    }

    /// Applies another version of the configuration.
    ///
    /// # Errors
    /// The ring cannot work with the new settings. Nothing was changed then.
    pub fn reconfigure(
        &mut self,
        now: Instant,
        new: &Reconfiguration,
    ) -> Result<Reconfigured, ConfigError> {
        self.ring.accepts(new.tuning)?;
        let done = self.adopt(now, new);
        self.settle(now);
        Ok(done)
    }

    /// Stores the addresses of configured nodes whose names could not be resolved before.
    pub fn locate(&mut self, nodes: &[NodeEntry]) {
        self.members.nodes.locate(nodes);
    }

    /// Whether this node polls the LDAP directory for new versions on behalf of the cluster. This
    /// is the member with the lowest id that has not reported the directory as unreadable, and only
    /// while the cluster can accept a new version.
    #[must_use]
    pub fn polls_directory(&self) -> bool {
        self.members.polls_directory()
    }

    /// Stores whether this node could read the directory. After several failed attempts, `sees` is
    /// `false` and another member takes over the polling.
    pub fn set_directory_readable(&mut self, now: Instant, sees: bool) {
        if !self.members.has_left() {
            self.members.database.set_directory_readable(sees, &mut self.outbox);
            self.settle(now);
        }
    }

    /// Version of the configuration that this node uses.
    #[must_use]
    pub const fn edition(&self) -> Edition {
        self.members.database.edition()
    }

    /// Text of the configuration that this node uses.
    #[must_use]
    pub fn text(&self) -> &[u8] {
        self.members.database.text()
    }
}

/// Client connections and statistics.
impl Stack {
    /// Updates the list of client connections. Call this before a client lists them (see
    /// [`Command::shows_connections`](super::command::Command::shows_connections)), and whenever
    /// [`Stack::lacks_session`] or [`Stack::statistics_due`] returns `true`.
    pub fn connected(&mut self, connections: Connections) {
        self.services.lookup.connected(connections, &self.ring, &mut self.outbox);
    }

    /// Whether a client tracks the statistics and this session is still missing in them.
    #[must_use]
    pub fn lacks_session(&self, session: SessionId) -> bool {
        self.services.lookup.lacks_session(session)
    }

    /// Whether the statistics are due for an update because a client tracks them.
    #[must_use]
    pub fn statistics_due(&self, now: Instant) -> bool {
        self.services.lookup.statistics_due(now)
    }
}

#[cfg(test)]
mod tests;

/// The configuration in use, and the files that the shell has read.
impl Stack {
    /// Sets the arbiter for the next rings.
    pub fn set_arbiter(&mut self, arbiter: Arbiter) {
        self.members.database.arbitration.arbiter = Some(arbiter);
    }

    /// Sets whether this node's `corosync.conf` is an unedited predecessor of the text in use. Call
    /// this before [`Stack::fetched`].
    pub const fn set_outdated_file(&mut self, is_outdated: bool) {
        self.members.database.set_outdated_file(is_outdated);
    }

    /// Sets the highest version that this node has used before it started with a lower
    /// `config_version`. The next text that it proposes ranks above that one.
    pub const fn set_version_before_restore(&mut self, version: Option<u64>) {
        self.members.database.set_version_before_restore(version);
    }

    /// Stores that the `corosync.conf` of this node is newer than the text that it has just
    /// fetched.
    pub fn note_newer_file(&mut self) {
        self.members.database.note_newer_file();
    }

    /// Requests a reload for the newer `corosync.conf` that this node was restarted with. Votes
    /// that the file adds are expected only when they are present. If the cluster has replaced the
    /// text of [`Stack::note_newer_file`], the reply is `Unchanged`, unless the file has a higher
    /// `config_version`.
    pub fn reload_after_restart(&mut self, now: Instant, request: RequestId) {
        self.members.database.set_restart_request(request);
        self.command(now, request, Command::Reload(Wanted::default()));
    }

    /// Whether the running configuration has a witness.
    #[must_use]
    pub fn has_witness(&self) -> bool {
        self.members.voting.quorum().config().witness().is_some()
    }

    /// Describes the votes of the members that differ from those of the file with these nodes.
    #[must_use]
    pub fn vote_differences(&self, nodes: &[NodeEntry]) -> Vec<String> {
        if self.is_member() { self.members.voting.differences(nodes) } else { Vec::new() }
    }

    /// The `config_version` of the text in use.
    #[must_use]
    pub const fn config_version(&self) -> u64 {
        self.members.nodes.cluster().config_version
    }

    /// The version that the cluster uses. This node may have the same text with a later revision.
    #[must_use]
    pub fn cluster_version(&self) -> u64 {
        let database = &self.members.database;
        database.target().unwrap_or(database.edition()).version
    }

    /// Whether a reload has found all files unchanged since the last call. The other inputs that
    /// this node has read for that reload apply then.
    pub fn take_unchanged_reload(&mut self) -> bool {
        self.members.database.take_unchanged_reload()
    }
}
