//! Client requests to change the configuration: selects the file to read, and rejects unusable
//! texts before they are sent to other nodes.

use confdb::edit::batch;
use confdb::load::normalize::normalize;
use confdb::replica::Rejection;
use confdb::replica::version::number;
use confdb::replica::{Digest, Edition, ProposalError, ProposalOptions};
use confdb::{Configuration, Problem};
use totem::NodeId;

use super::waiting_clients::{PendingChange, ReplyKind, Requester, Written};
use super::{Database, RUNNING, WRITTEN, refused, review};
use crate::api::objects::ObjectRefused;
use crate::api::versions::{NotReloaded, Reloaded, Wanted};
use crate::command::{RequestId, SessionId};
use crate::effect::{Effect, FileJob};
use crate::outbox::Outbox;

impl Database {
    /// Starts a reload on all nodes, with the configuration that this node can read.
    pub(crate) fn reload(&mut self, request: RequestId, wanted: Wanted, outbox: &mut Outbox) {
        self.fetching.insert(request, (wanted, self.replica.edition().digest));
        outbox.push(Effect::File(FileJob::Fetch(request)));
    }

    /// Drops the requests of a client that has disconnected.
    pub(crate) fn remove_session(&mut self, session: SessionId) {
        self.forget_surveys(session);
        self.fetching.retain(|request, _| request.session != session);
        self.trying.retain(|request, _| request.session != session);
        self.pending.take_if(|pending| pending.author.request.session == session);
        if let Some((_, waiting)) = &mut self.switched {
            waiting.take_if(|pending| pending.author.request.session == session);
        }
    }

    /// Applies the edits of a client to the configuration in use, and proposes the result to all
    /// nodes.
    pub(crate) fn write(
        &mut self,
        request: RequestId,
        edit: Written,
        outbox: &mut Outbox,
    ) -> Result<(), ObjectRefused> {
        let Written { steps, about, confirmation } = edit;
        if self.copied {
            return Err(ObjectRefused::Directory(about));
        }
        if self.replica.text().is_empty() {
            return Err(ObjectRefused::Unconfigured);
        }
        if self.is_corosync() {
            return Err(ObjectRefused::Corosync(about));
        }
        let text = batch::apply(WRITTEN, self.replica.text(), &steps)?.into_bytes();
        let author = Requester { request, confirmation };
        let proposed = self
            .read(Wanted::default(), WRITTEN, &text)
            .and_then(|new| self.propose(&new, &text, false));
        match proposed {
            Ok(warnings) => self.pending = Some(PendingChange { author, warnings }),
            Err(why) => author.refuse(why, outbox),
        }
        Ok(())
    }

    /// Handles the configuration file that a client waits for, or the error of reading it.
    pub(crate) fn fetched(
        &mut self,
        request: RequestId,
        fetched: Result<(String, Vec<u8>), String>,
        outbox: &mut Outbox,
    ) {
        if self.read_for_peer(request, &fetched, outbox) {
            return;
        }
        let Some(&(wanted, _)) = self.fetching.get(&request) else { return };
        let read = fetched
            .map_err(NotReloaded::Unreadable)
            .and_then(|(source, text)| Ok((self.read(wanted, &source, &text)?, text)));
        if self.is_corosync() && !wanted.dry_run {
            return self.survey(request, read.map(|(_, text)| text), outbox);
        }
        self.fetching.remove(&request);
        let author = Requester { request, confirmation: ReplyKind::Version };
        let result = read.and_then(|(new, text)| {
            if self.is_corosync() && self.is_in_use(&text) {
                return Err(NotReloaded::Unchanged);
            }
            // All nodes compare and store the normalized text.
            let text = normalize(&text);
            if wanted.dry_run {
                self.attempt(request, &new, &text, wanted.force)?;
                outbox.push(Effect::File(FileJob::Try { request, text: text.into() }));
                return Ok(());
            }
            let warnings = self.propose(&new, &text, wanted.force)?;
            self.pending = Some(PendingChange { author: author.clone(), warnings });
            Ok(())
        });
        if let Err(why) = result {
            author.refuse(why, outbox);
        }
    }

    /// Dry run: checks whether all nodes could apply a text, as far as one node can find out.
    /// Nothing is sent on the ring.
    fn attempt(
        &mut self,
        request: RequestId,
        new: &Configuration,
        text: &[u8],
        force: bool,
    ) -> Result<(), NotReloaded> {
        let running = self.running();
        let nodes = running.iter().flat_map(|running| &running.cluster.nodes);
        let ids = nodes.filter_map(|node| NodeId::new(node.id.get()));
        // A proposal would be sent to all nodes present, and each of them could refuse it.
        let there: Vec<NodeId> = ids.filter(|id| self.replica.status(id.get()).is_some()).collect();
        let terms = self.terms(running.as_ref(), new, force);
        self.check_change(running.as_ref(), new, there, terms)?;
        let edition = self.check_proposal(new, text, terms)?;
        let terms = self.terms_for(terms, &edition);
        self.trying.insert(request, (difference(running.as_ref(), new, text), terms));
        Ok(())
    }

    /// Handles the result of a dry run: whether this node could use the text.
    pub(crate) fn tried(
        &mut self,
        request: RequestId,
        result: Result<(), Rejection>,
        outbox: &mut Outbox,
    ) {
        let Some((difference, _)) = self.trying.remove(&request) else { return };
        let author = Requester { request, confirmation: ReplyKind::Version };
        match result {
            Ok(()) => author.reply(difference, outbox),
            Err(reason) => author.refuse(refused(self.me.get(), reason), outbox),
        }
    }

    /// Parses a text and checks that all nodes could use it, as far as this node can find out.
    pub(super) fn read(
        &self,
        wanted: Wanted,
        source: &str,
        text: &[u8],
    ) -> Result<Configuration, NotReloaded> {
        let new = confdb::load::configuration(source, text).map_err(NotReloaded::Invalid)?;
        let running = number(self.replica.edition().version);
        let version = u64::from(new.cluster.config_version);
        if version < wanted.least {
            return Err(NotReloaded::NotYet { found: version, wanted: wanted.least });
        }
        if new.tree.original().is_some() != self.is_corosync() && !self.text().is_empty() {
            let what = "the nodes use a cluster.conf, and this is a corosync.conf, or the reverse: \
                        stop the cluster on all nodes to change from one to the other";
            return Err(NotReloaded::Restart(what.to_owned()));
        }
        // The survey of all files decides on the number of a corosync.conf.
        if version <= running && !self.is_corosync() {
            return Err(NotReloaded::NotNewer { found: version, running });
        }
        Ok(new)
    }

    pub(super) fn propose(
        &mut self,
        new: &Configuration,
        text: &[u8],
        force: bool,
    ) -> Result<Vec<String>, NotReloaded> {
        let running = self.running();
        let terms = self.terms(running.as_ref(), new, force);
        self.check_change(running.as_ref(), new, [self.me], terms)?;
        let edition = self.check_proposal(new, text, terms)?;
        self.replica.propose(edition, text, terms).map_err(not_proposed)?;
        Ok(warnings(new))
    }

    /// Parses the configuration in use. This takes a while if it is large.
    pub(super) fn running(&self) -> Option<Configuration> {
        confdb::load::configuration(RUNNING, self.replica.text()).ok()
    }

    fn terms(
        &self,
        running: Option<&Configuration>,
        new: &Configuration,
        forced: bool,
    ) -> ProposalOptions {
        let witness = confdb::witness::of;
        let same = running.is_some_and(|it| {
            it.cluster.counts_votes_like(&new.cluster) && witness(&it.tree) == witness(&new.tree)
        });
        ProposalOptions { forced, guarded: true, keeps_votes: same }
    }

    /// Rejects a configuration if this side has no quorum, if it adds unsafe settings, or if the
    /// given nodes would have to restart to use it. Every proposal passes here, whatever its
    /// source.
    fn check_change(
        &self,
        running: Option<&Configuration>,
        new: &Configuration,
        nodes: impl IntoIterator<Item = NodeId>,
        terms: ProposalOptions,
    ) -> Result<(), NotReloaded> {
        // Without quorum, a corosync.conf can be changed as with Corosync: there is none to lose.
        // The members check that the change does not make a second partition quorate.
        if !self.may_propose && !terms.forced && !self.is_corosync() {
            return Err(NotReloaded::NotQuorate);
        }
        // Tools such as `pvecm` distribute a corosync.conf before they reload it. After a refusal,
        // the nodes would only take it one by one, as they restart.
        let before = running.filter(|_| !terms.forced && !self.is_corosync());
        let added = before.map(|before| new.hazards_since(before)).unwrap_or_default();
        if !added.is_empty() {
            return Err(NotReloaded::Unsafe(added));
        }
        review::check(running, new, nodes).map_err(|why| NotReloaded::Restart(why.to_string()))
    }

    /// Rejects a text that cannot be proposed now. Returns its edition.
    fn check_proposal(
        &self,
        new: &Configuration,
        text: &[u8],
        terms: ProposalOptions,
    ) -> Result<Edition, NotReloaded> {
        // The ring may have changed while the file was read. The client then tries again.
        if self.target().is_none() {
            return Err(NotReloaded::Interrupted);
        }
        let edition = Edition { version: self.version_of(new), digest: Digest::of(text) };
        self.replica.check_proposal(edition, text, terms).map_err(not_proposed)?;
        Ok(edition)
    }
}

fn difference(running: Option<&Configuration>, new: &Configuration, text: &[u8]) -> Reloaded {
    let difference = running.map(|running| confdb::diff::between(running, new));
    Reloaded {
        version: new.cluster.config_version.into(),
        warnings: warnings(new),
        unwritten: None,
        difference: difference.map(Box::new),
        text: text.to_vec(),
    }
}

fn not_proposed(why: ProposalError) -> NotReloaded {
    match why {
        ProposalError::NotCurrent => NotReloaded::NotCurrent,
        ProposalError::Busy { version, by } => NotReloaded::Busy { version, by },
        ProposalError::Conflicts(version) => NotReloaded::Contradicts(version),
        ProposalError::Size { size, max } => NotReloaded::Size { size, most: max },
    }
}

/// Warnings about probable mistakes in a configuration.
fn warnings(new: &Configuration) -> Vec<String> {
    new.warnings.iter().map(Problem::to_string).collect()
}
