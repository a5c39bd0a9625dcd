//! Reloads that wait for a node. `pvecm add` reloads before it starts the new node, without which
//! the members may lose their quorum. `pvecm delnode` reloads before it stops the removed one.
//!
//! All members with that file remember it, and propose it again after each change of the nodes.
//!
//! Only quorate members postpone a text or propose it again, and they never force it: an absent
//! node may only be cut off. The ordinary checks count the votes of new nodes on the ring.
//!
//! A text that adds a node and removes a running one is refused.

use confdb::cluster::nodes::ClusterNode;
use confdb::load::corosync::common_digest;
use confdb::replica::{Digest, Outcome};

use super::super::{Database, quorum_check};
use super::OWN;
use super::message::FileMessage;
use crate::api::versions::{Reloaded, Wanted};
use crate::effect::Report;
use crate::outbox::Outbox;

impl Database {
    /// The nodes that a text adds, and the members that it removes.
    fn added_and_removed(&self, text: &[u8]) -> [Vec<ClusterNode>; 2] {
        let [new, old] = [text, &self.text()[..]].map(|text| {
            confdb::load::configuration(OWN, text).map(|it| it.cluster.nodes).unwrap_or_default()
        });
        let only = |these: &[ClusterNode], others: &[ClusterNode]| -> Vec<ClusterNode> {
            these.iter().filter(|node| others.iter().all(|it| it.id != node.id)).cloned().collect()
        };
        let mut removed = only(&old, &new);
        removed.retain(|node| self.replica.current().any(|id| id == node.id.get()));
        [only(&new, &old), removed]
    }

    /// Keeps a text that was refused because of such a node. Returns the message for the client.
    pub(super) fn postpone(
        &mut self,
        outcome: &Outcome,
        text: Vec<u8>,
        outbox: &mut Outbox,
    ) -> Option<String> {
        let Outcome::Refused { node, reason } = outcome else { return None };
        if !self.replica.state().quorate {
            return None;
        }
        let [added, removed] = self.added_and_removed(&text);
        let names = |nodes: &[ClusterNode], word: &str| {
            nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(word)
        };
        let event = if added.is_empty() && removed.iter().any(|it| it.id.get() == *node) {
            let names = names(&removed, " and ");
            format!("{names} has stopped, if the other nodes keep their quorum")
        } else if quorum_check::is_about_votes(reason) && !added.is_empty() && removed.is_empty() {
            let names = names(&added, " or ");
            format!("{names} has started: before that, the running nodes would lose their quorum")
        } else {
            return None;
        };
        let why = format!("the new corosync.conf will be used when {event}");
        outbox.report(Report::NotReloaded { why: why.clone(), later: true });
        if self.compares_files {
            self.send_about_files(&FileMessage::Remember(common_digest(&text)), outbox);
        }
        self.files.postponed = Some(text);
        Some(why)
    }

    /// Keeps the file of this node, if another node has postponed the same text.
    pub(super) fn remember(&mut self, digest: Digest) {
        let own = self.files.own.clone().filter(|own| common_digest(own) == digest);
        self.files.postponed = own.or(self.files.postponed.take());
    }

    pub(super) fn postponed_reply(&self, why: String) -> Reloaded {
        let (version, warnings, text) = (self.config_version(), vec![why], Vec::new());
        Reloaded { version, warnings, unwritten: None, difference: None, text }
    }

    /// Requests another attempt, because the nodes have changed.
    pub(in crate::database) const fn check_postponed(&mut self) {
        self.files.check_postponed = true;
    }

    /// Proposes the postponed text, unless a node that it removes is still a member.
    pub(super) fn resume_postponed(&mut self) {
        if !self.files.check_postponed || !self.is_idle() || !self.replica.state().quorate {
            return;
        }
        self.files.check_postponed = false;
        let Some(text) = self.files.postponed.clone() else { return };
        let [_, removed] = self.added_and_removed(&text);
        if removed.is_empty() {
            // If it is refused, the log has the reason.
            let _ = self.propose_file(&text, Wanted::default());
        }
    }
}
