//! Behaviour that the tools for Corosync expect of a node with a `corosync.conf`.
//!
//! **A new key at a reload.** Each node accepts the new key before it accepts the version, and
//! encrypts with it when the version is committed. So all members can decrypt it by then.
//!
//! **A file that was edited before a start**, as by Puppet or Ansible. The node joins with the text
//! of the cluster, keeps its file, and proposes it like a reload. If the cluster has changed its
//! text since this node shared it, the edit is outdated, unless its `config_version` is higher. As
//! in Corosync, votes that the file adds are expected only when they are present: otherwise the
//! restart of the next node could cost the quorum.

use std::path::PathBuf;
use std::sync::Arc;

use confdb::load::corosync::{Details, common_digest, is_corosync};
use confdb::replica::version::number;
use confdb::replica::{Digest, Ticket};
use quorum::Votes;
use totem::Instant;
use totem::seal::ClusterKey;
use tracing::{error, info, warn};

use super::reload::{Text, revision};
use super::start::evaluate::Evaluation;
use super::{OWN, Shell};
use crate::options::Options;
use crate::settings::Settings;
use crate::stack::command::{Command, RequestId, Wanted};
use crate::stack::effect::{NotReloaded, Reply};

/// The request that proposes an edited file.
pub(super) const PROPOSAL: RequestId = RequestId { session: OWN, number: u64::MAX };

/// State that only a node with a `corosync.conf` has.
#[derive(Debug, Default)]
pub(super) struct Corosync {
    /// Settings of the file at the start.
    details: Option<Details>,
    /// Name of the cluster at the start.
    name: String,
    edit: Option<Edit>,
    /// Votes that the members expected when the edited file was proposed.
    former_expected: Votes,
    /// The proposal whose key this node accepts already.
    new_key: Option<Ticket>,
}

/// A file that was edited since this node last shared a text with its cluster.
#[derive(Debug)]
struct Edit {
    /// Digests of that text and of the file.
    base: Digest,
    own: Digest,
    /// `config_version` of the file.
    number: u64,
    lib_dir: PathBuf,
    step: Step,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    /// This node uses its file.
    Started,
    /// This node uses the text of the cluster, and will propose its file as a member.
    Deferred,
    /// The proposal is in progress, or was refused.
    Proposed,
}

impl Corosync {
    /// The state of a node that starts with this text.
    pub(super) fn new(options: &Options, settings: &Settings, text: &[u8]) -> Self {
        if options.no_config || !is_corosync("", text) {
            return Self::default();
        }
        let read = confdb::load::configuration("", text).ok();
        let (own, number) = (common_digest(text), settings.cluster.config_version.into());
        let lib_dir = options.lib_dir.clone();
        let base = revision::base(&lib_dir).filter(|base| *base != own);
        Self {
            details: read.and_then(|read| Details::of(&read.tree, &read.cluster)),
            edit: base.map(|base| Edit { base, own, number, lib_dir, step: Step::Started }),
            name: settings.cluster.name.clone(),
            ..Self::default()
        }
    }
}

impl Shell {
    /// Applies the settings of a `corosync.conf` before the first packet.
    pub(super) fn start_corosync(&mut self) {
        if let Some(details) = self.corosync.details.take() {
            self.sources.net.set_dscp(details.dscp);
            self.sources.net.follow_renamed_cluster();
            self.reporter.set_corosync();
        }
    }

    // -- keys -----------------------------------------------------------------------------------

    /// Compares the key file with the key in use. An unreadable file counts as changed, so that the
    /// reload fails with the reason.
    pub(super) fn on_key_read(&mut self, key: Option<&ClusterKey>) {
        self.stack.set_new_key(key != Some(self.sources.net.keys().current()));
    }

    /// Accepts packets with the key of a proposed `corosync.conf`.
    pub(super) fn accept_key(
        &mut self,
        ticket: Ticket,
        new: Box<Evaluation>,
    ) -> Result<Box<Evaluation>, String> {
        let is_proposed = self.sources.reload.text(ticket).is_some_and(|text| !text.in_use);
        let current = self.sources.net.keys().current().clone();
        // The admission by address recognizes only the public key of the name at the start.
        let is_known =
            new.settings.key.is_secret() || new.settings.cluster.name == self.corosync.name;
        if new.details.is_some() && is_proposed && is_known && new.keys.current != current {
            let next = Some(new.keys.current.clone());
            let accepted = self.sources.net.apply_configured_keys(&current, next);
            accepted.map_err(|why| format!("the new key cannot be used: {why}"))?;
            self.corosync.new_key = Some(ticket);
        }
        Ok(new)
    }

    /// Stops accepting the key of a proposal that has failed.
    pub(super) fn forget_key(&mut self, ticket: Ticket) {
        if self.corosync.new_key.take_if(|it| *it == ticket).is_some() {
            let current = self.sources.net.keys().current().clone();
            // Keeping the key in use cannot fail.
            let _ = self.sources.net.apply_configured_keys(&current, None);
        }
    }

    // -- edited files ---------------------------------------------------------------------------

    /// Describes a text for the jobs on the file.
    pub(super) fn text(&self, ticket: Ticket, version: u64, text: Arc<[u8]>, in_use: bool) -> Text {
        let is_newer =
            |edit: &Edit| common_digest(&text) == edit.base || edit.number > number(version);
        let keeps_file = in_use && self.corosync.edit.as_ref().is_some_and(is_newer);
        Text { ticket, version, text, in_use, keeps_file }
    }

    /// Handles the switch to a text. Returns whether the file and the links stay as they are.
    pub(super) fn defers_edit(&mut self, ticket: Ticket) -> bool {
        let Some(Text { text, keeps_file, .. }) = self.sources.reload.text(ticket) else {
            return false;
        };
        let Some(edit) = &mut self.corosync.edit else { return false };
        if *keeps_file {
            edit.step = Step::Deferred;
            return true;
        }
        if common_digest(text) != edit.own {
            warn!(
                target: "confdb",
                "corosync.conf was edited here, but the cluster has changed its text as well: \
                 using that of the cluster; repeat the edit, and run corosync-cfgtool -R"
            );
        }
        self.corosync.edit = None;
        false
    }

    /// Takes the next step with an edited file.
    pub(super) fn follow_edit(&mut self, now: Instant) {
        let Some(edit) = &mut self.corosync.edit else { return };
        match edit.step {
            Step::Started if self.stack.is_quorate() => {
                let (lib_dir, own) = (edit.lib_dir.clone(), edit.own);
                self.corosync.edit = None;
                tokio::task::spawn_blocking(move || {
                    if let Err(why) = revision::store_base(&lib_dir, own) {
                        warn!(target: "confdb", "cannot store the version of the file: {why}");
                    }
                });
            }
            Step::Started => self.stack.defer_to_cluster(now),
            Step::Deferred if self.stack.is_member() => {
                edit.step = Step::Proposed;
                self.corosync.former_expected = self.stack.expected_votes();
                info!(target: "confdb", "corosync.conf was edited here: proposing it to all nodes");
                self.stack.command(now, PROPOSAL, Command::Reload(Wanted::default()));
            }
            Step::Deferred | Step::Proposed => {}
        }
    }

    /// Handles the result of proposing the edited file.
    pub(super) fn on_edit_proposed(&mut self, now: Instant, reply: &Reply) {
        if matches!(reply, Reply::Reload(Ok(_))) {
            self.stack.restore_expected_votes(now, self.corosync.former_expected);
        }
        let (Some(edit), Reply::Reload(Err(why))) = (&mut self.corosync.edit, reply) else {
            return;
        };
        if matches!(why, NotReloaded::Interrupted | NotReloaded::NotCurrent) {
            edit.step = Step::Deferred;
            return;
        }
        let why = why.to_string().replace('\n', "; ");
        error!(
            target: "confdb",
            "the edited corosync.conf is kept, but not in use: {why}; correct it, and run \
             corosync-cfgtool -R"
        );
    }
}
