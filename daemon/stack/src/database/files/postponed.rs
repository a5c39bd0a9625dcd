//! Reloads that wait for a node. `pvecm add` reloads before it starts the new node, without which
//! the members may lose their quorum. `pvecm delnode` reloads before it stops the removed one.
//!
//! All members with that file remember it, and propose it again after each change of the nodes.
//! Each attempt is a survey like that of a client, but it proposes no other text. After a
//! restart with a file that adds nodes, only the restarted node remembers it.
//!
//! Another file on such a member withdraws the text, and so does a reload that finds all files
//! unchanged. Members send the withdrawal with each answer, since a node may have been cut off.
//!
//! A text that has waited applies only if all remaining members have it as their file. A node that
//! has started since has no record of the wait, and proposes the text as an ordinary reload.
//!
//! Only quorate members postpone a text or propose it again, and they never force it: an absent
//! node may only be cut off. The ordinary checks count the votes of new nodes on the ring.
//!
//! A text that adds a node and removes a running one is refused.

use std::collections::BTreeMap;

use confdb::cluster::nodes::ClusterNode;
use confdb::load::corosync::common_digest;
use confdb::replica::Rejection;
use confdb::replica::{Digest, Outcome};
use totem::NodeId;

use super::super::Database;
use super::super::waiting_clients::Requester;
use super::message::FileMessage;
use super::selection::{Objection, Summary};
use super::{CONFLICT, OLDER, OWN};
use crate::api::versions::{NotReloaded, Reloaded, Wanted};
use crate::command::{RequestId, SessionId};
use crate::effect::Report;
use crate::outbox::Outbox;

/// The request of an attempt to apply the postponed text. It has no client.
pub(super) const RESUMED: RequestId = RequestId { session: SessionId(u64::MAX - 3), number: 0 };

const ONLY_HERE: &str = "its corosync.conf removes this node, and no remaining member has that \
                         file: copy the right file to all nodes, and reload";

fn differs(node: NodeId) -> String {
    format!(
        "node {} has another corosync.conf, and a change that waits for a node must be in all \
         files: copy the right file to all nodes, and reload",
        node.get()
    )
}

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
    /// If a remaining member has another file, that becomes the reason of the refusal instead.
    pub(super) fn postpone(
        &mut self,
        outcome: &mut Outcome,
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
        } else if reason.is_about_votes() && !added.is_empty() && removed.is_empty() {
            let names = names(&added, " or ");
            format!("{names} has started: before that, the running nodes would lose their quorum")
        } else {
            return None;
        };
        if let Some(other) = self.files.differing {
            (*node, *reason) = (self.me.get(), Rejection::Unusable(differs(other)));
            outbox.report(Report::NotReloaded { why: reason.to_string(), later: false });
            // Proxmox VE reloads once, perhaps before the last node has written the file.
            self.files.postponed = Some(text);
            return None;
        }
        let why = format!("the new corosync.conf will be used when {event}");
        outbox.report(Report::NotReloaded { why: why.clone(), later: true });
        // Another member would resume the addition of a restart as a reload, with all its votes.
        if added.is_empty() || !self.proposes_for_restart() {
            self.send_about_files(&FileMessage::Remember(common_digest(&text)), outbox);
        }
        self.files.postponed = Some(text);
        Some(why)
    }

    /// Tracks the files of the nodes. The node that starts a survey does not send its own.
    pub(super) fn note_digest(&mut self, from: NodeId, message: &FileMessage) {
        if let FileMessage::Answer { file: Summary { digest: Some(digest), .. }, .. } = message {
            self.files.digests.insert(from, *digest);
        } else if matches!(message, FileMessage::Query { .. } | FileMessage::Answer { .. }) {
            self.files.digests.remove(&from);
        }
    }

    /// The members that have answered with this file.
    fn members_with(&self, digest: Digest) -> Vec<NodeId> {
        let members = self.replica.current().filter_map(NodeId::new);
        members.filter(|node| self.files.digests.get(node) == Some(&digest)).collect()
    }

    /// Refuses a text that removes this node, if no member would remain to activate it.
    pub(super) fn check_own_removal(&self, text: &[u8]) -> Result<(), NotReloaded> {
        let [_, removed] = self.added_and_removed(text);
        let is_removed = |node: NodeId| removed.iter().any(|it| it.id.get() == node.get());
        let holders = self.members_with(common_digest(text));
        if is_removed(self.me) && holders.into_iter().all(is_removed) {
            return Err(NotReloaded::Refused { node: self.me.get(), reason: ONLY_HERE.to_owned() });
        }
        Ok(())
    }

    /// Looks for a remaining member with another file than `text`, before that is proposed.
    /// An `asker` delegates only if it has another file.
    pub(super) fn note_differing(
        &mut self,
        text: &[u8],
        digests: &BTreeMap<NodeId, Digest>,
        asker: Option<NodeId>,
    ) {
        let ([_, removed], digest) = (self.added_and_removed(text), common_digest(text));
        let has_other = |node: &NodeId| {
            Some(*node) == asker || digests.get(node).is_some_and(|it| *it != digest)
        };
        let members = self.replica.current().filter_map(NodeId::new);
        let differing = members
            .filter(|node| *node != self.me && removed.iter().all(|it| it.id.get() != node.get()))
            .find(has_other);
        self.files.differing = differing;
    }

    /// Refuses and withdraws a text that has waited, if a remaining member has another file.
    pub(super) fn check_waiting_text(
        &mut self,
        text: &[u8],
        outbox: &mut Outbox,
    ) -> Result<(), NotReloaded> {
        let digest = common_digest(text);
        let known = [self.files.announced, self.files.postponed.as_deref().map(common_digest)];
        let Some(node) = self.files.differing.filter(|_| known.contains(&Some(digest))) else {
            return Ok(());
        };
        self.withdraw(digest, outbox);
        Err(NotReloaded::Refused { node: self.me.get(), reason: differs(node) })
    }

    /// Keeps the file of this node, if a member has postponed the same text.
    pub(super) fn remember(&mut self, digest: Digest) {
        let own = self.files.own.clone().filter(|own| common_digest(own) == digest);
        self.files.postponed = own.or(self.files.postponed.take());
        self.files.announced = Some(digest);
        self.files.restart.is_pending = false;
        self.files.withdrawn.take_if(|it| *it == digest);
    }

    /// Stores the file of this node. Another file withdraws a postponed one.
    pub(super) fn note_file(&mut self, text: Option<&Vec<u8>>, outbox: &mut Outbox) {
        self.files.own = text.cloned();
        let Some(own) = text.map(|text| common_digest(text)) else { return };
        self.files.withdrawn.take_if(|it| *it == own);
        let postponed = self.files.postponed.as_deref().map(common_digest);
        if let Some(digest) = postponed.filter(|it| *it != own) {
            self.files.withdrawn = Some(digest);
            self.withdraw(digest, outbox);
        }
    }

    /// Drops the postponed text, if it has this digest.
    pub(super) fn withdraw(&mut self, digest: Digest, outbox: &mut Outbox) {
        if self.files.postponed.take_if(|it| common_digest(it) == digest).is_some() {
            let why = "the waiting reload is withdrawn: a corosync.conf has changed since";
            outbox.report(Report::NotReloaded { why: why.to_owned(), later: true });
        }
    }

    pub(super) fn postponed_reply(&self, why: String) -> Reloaded {
        let (version, warnings, text) = (self.config_version(), vec![why], Vec::new());
        Reloaded { version, warnings, unwritten: None, difference: None, text }
    }

    /// Requests another attempt, because the nodes have changed.
    pub(in crate::database) const fn check_postponed(&mut self) {
        self.files.check_postponed = true;
    }

    /// Whether a text is postponed, and this node is quorate without the nodes that it removes.
    fn can_resume(&self) -> bool {
        let Some(text) = &self.files.postponed else { return false };
        self.replica.state().quorate && self.added_and_removed(text)[1].is_empty()
    }

    /// Requests a survey for the postponed text, since the files may have changed.
    pub(super) fn resume_postponed(&mut self) {
        if !self.files.check_postponed || !self.is_idle() || !self.replica.state().quorate {
            return;
        }
        self.files.check_postponed = false;
        if self.can_resume() {
            self.files.waiting.push((RESUMED, Wanted::default()));
        }
    }

    /// Proposes the postponed text, if that survey has selected the file of this node.
    pub(super) fn propose_postponed(
        &mut self,
        author: &Requester,
        selected: Result<NodeId, Objection>,
        outbox: &mut Outbox,
    ) {
        let Some(text) = self.files.postponed.clone().filter(|_| self.can_resume()) else {
            // The quorum can return without a change of the nodes.
            return self.check_postponed();
        };
        let proposed = match selected {
            Ok(node) if node == self.me => self.propose_file(&text, Wanted::default(), outbox),
            Ok(node) | Err(Objection::Conflict(node)) => {
                Err(NotReloaded::Refused { node: node.get(), reason: CONFLICT.to_owned() })
            }
            Err(Objection::Older) => {
                Err(NotReloaded::Refused { node: self.me.get(), reason: OLDER.to_owned() })
            }
        };
        if let Err(why) = proposed {
            self.refuse(author, why, outbox);
        }
    }
}
