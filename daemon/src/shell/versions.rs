//! Connects the jobs on the configuration file to the stack, and applies a new version to the
//! sockets, the names and the logs.

use std::time::Duration;

use confdb::replica::{Event, Outcome, Rejection, Ticket};
use totem::{Instant, NodeSet};
use tracing::{error, info, warn};

use super::reload::{Done, Reload, ReloadError, Text};
use super::start::evaluate::{Evaluation, first_addresses};
use super::{OWN, Shell};
use crate::configuration::InUse;
use crate::refusals::refusal_for_program;
use crate::stack::command::{Command, NodeEntry, RequestId};
use crate::stack::effect::{FileJob, NotReloaded, Report};
use crate::stack::reconfigure::Reconfiguration;

/// The new nodes of a refused version are admitted for this time, because the version may need
/// their votes.
const GUEST_TIME: Duration = Duration::from_secs(600);

impl Shell {
    /// Handles the result of a job on a text of the configuration.
    pub(super) fn reloaded(&mut self, done: Done) {
        let now = self.clock.now();
        if let Done::Staged(_, Ok(new)) = &done {
            self.expect_guests(now, new);
        }
        self.faults.protect_after(now, &done);
        self.sources.consent.iter_mut().for_each(|store| store.on_job(&done));
        match done {
            Done::Fetched(request, fetched) => self.stack.fetched(now, request, as_text(fetched)),
            Done::FileRead { text, new, is_outdated, before_restore } => {
                self.stack.set_version_before_restore(before_restore);
                self.on_file_read(text, new, is_outdated);
            }
            Done::Overridden(request, text, new) => self.on_overridden(request, &text, new),
            Done::Compared(new) => self.on_compared(new),
            Done::Matched(result) => {
                let keys = self.held_keys();
                self.corosync.on_matched(now, result, &keys);
            }
            Done::Protected(result) => self.faults.on_protected(now, result),
            Done::Tried(request, evaluation) => {
                let separates = evaluation.as_ref().ok().and_then(|new| self.objection(new));
                let result = Reload::fitting(evaluation, &self.held_keys());
                let result = result.map(|evaluation| Reload::reconfiguration(&evaluation));
                let result = result.map(|new| Box::new(Reconfiguration { separates, ..*new }));
                self.stack.tried(now, request, as_text(result));
            }
            Done::Staged(ticket, staged) => {
                let staged = staged.and_then(|new| self.accept_key(ticket, new));
                let separates = staged.as_ref().ok().and_then(|new| self.objection(new));
                let keys = self.held_keys();
                let result = self.sources.reload.keep(ticket, staged, &keys);
                let result = result.map(|new| Box::new(Reconfiguration { separates, ..*new }));
                self.stack.staged(now, ticket, as_text(result));
            }
            Done::Activated(ticket, result) => {
                let result = as_text(result);
                self.faults.unstored = result.as_ref().err().cloned();
                self.corosync.compare_soon();
                self.stack.activated(now, ticket, result);
            }
            // The managers of services may run without quorum, and stop first.
            Done::Adopted(ticket, why) if self.stack.has_group_members() => {
                let why = ReloadError::RestartPostponed(why);
                let result = self.sources.reload.keep(ticket, Err(why), self.sources.net.keys());
                self.stack.staged(now, ticket, as_text(result));
            }
            Done::Adopted(_, why) => {
                info!(target: "MAIN", "restarting to use the version of the cluster: {why}");
                self.outgrown = true;
                let request = RequestId { session: OWN, number: 0 };
                self.stack.command(now, request, Command::Stop);
            }
            Done::Evaluation(Ok(evaluation)) => self.widen(*evaluation),
            Done::Evaluation(Err(why)) => {
                warn!(target: "TOTEM", "links stay as they are: {why}");
            }
        }
        self.faults.due = now;
        self.drain(now);
    }

    /// Admits the new nodes of a staged version, unless it is refused whatever the votes are.
    fn expect_guests(&mut self, now: Instant, new: &Evaluation) {
        if !self.sources.reload.is_refused && self.objection(new).is_none() {
            self.sources.net.expect_nodes(&new.settings.nodes, now + GUEST_TIME);
            self.stack.expect_nodes(now, &Reload::reconfiguration(new), now + GUEST_TIME);
        }
    }

    /// Ends the admission of the new nodes of a version that is refused, unless it lacks votes.
    pub(super) fn dismiss_guests(&mut self, now: Instant, report: &Report) {
        if let Report::Version { event: Event::Aborted { why, .. }, .. } = report
            && let Outcome::Refused { reason, .. } = why
            && !matches!(reason, Rejection::CostsQuorum(_))
        {
            self.sources.reload.is_refused = true;
            self.sources.net.expect_nodes(&[], now);
            self.stack.dismiss_guests(now);
        }
    }

    /// Replaces advice that a program cannot follow. The result has the same kind of reply.
    pub(super) fn refusal_for_program(why: NotReloaded) -> NotReloaded {
        refusal_for_program(&why).map_or(why, |text| NotReloaded::Restart(text.to_owned()))
    }

    /// Why this node refuses another configuration, unless it is forced.
    fn objection(&mut self, new: &Evaluation) -> Option<String> {
        let unproven = self.faults.unproven.objection(&self.stack.nodes(), &new.settings.nodes);
        self.separation(new).or(unproven)
    }

    /// Why this node would lose the connection to members with another configuration.
    fn separation(&self, new: &Evaluation) -> Option<String> {
        let net = &self.sources.net;
        let lost = match new.first_link() {
            Some(first) => {
                let links = [vec![first], new.further.clone()];
                net.separated_by_links(&links.concat())
            }
            None => net.separated_by(&new.further),
        };
        let members = self.stack.ring_members();
        let lost = |node: &&NodeEntry| lost.contains(&node.id) && members.contains(&node.id);
        let names: Vec<&str> =
            new.settings.nodes.iter().filter(lost).map(|node| node.name.as_str()).collect();
        (!names.is_empty()).then(|| {
            format!(
                "this change would separate {} from {}: it removes or moves the only link that \
                 works between them. Repair another link first: cman_tool links shows all of them. \
                 To accept the separation, force the change: cman_tool version -r -f",
                new.settings.name,
                names.join(", "),
            )
        })
    }

    /// Starts a job on the configuration file.
    pub(super) fn file(&mut self, job: FileJob) {
        match job {
            FileJob::Fetch(request) => self.fetch(request),
            FileJob::Try { request, text } => self.sources.reload.try_out(request, text),
            FileJob::Stage { ticket, version, text, in_use } => {
                let is_given_up = in_use && self.stack.is_given_up();
                self.sources.reload.stage(Text { ticket, version, text, in_use, is_given_up });
            }
            FileJob::Unstage(ticket) => {
                self.forget_key(ticket);
                self.sources.reload.unstage(ticket);
            }
            FileJob::Activate { ticket, from, staying } => self.activate(ticket, from, &staying),
        }
    }

    /// Switches this node to the staged configuration.
    fn activate(&mut self, ticket: Ticket, from: u64, staying: &NodeSet) {
        if let Some(activated) = &self.activated {
            activated.send_replace(InUse::read(self.stack.text()));
        }
        let Some(evaluation) = self.sources.reload.activate(ticket, from) else { return };
        self.corosync.on_switch(&evaluation);
        if evaluation.has_newer_file {
            return self.stack.note_newer_file();
        }
        let (first, ports) = (evaluation.first_link(), evaluation.node_ports().clone());
        self.sources.names.set_ports(&ports);
        self.sources.ipc.set_origins(evaluation.origins());
        let Evaluation { settings, keys, further, names, postponed, details, .. } = *evaluation;
        for what in postponed {
            warn!(target: "confdb", "{what}: this takes effect after a restart of all nodes");
        }
        self.reporter.set_nodes(&settings.nodes);
        if first.is_some() {
            self.sources.names.set_own(settings.address);
        }
        self.apply_names(&settings, names);
        self.sources.names.review();
        if let Some(logging) = &self.logging {
            logging.apply(settings.logging.clone(), settings.subsystems.clone());
        }
        self.follow(settings.following);
        if let Some(recorder) = &mut self.recorder {
            recorder.follow_key(&keys.current);
        }
        let net = &mut self.sources.net;
        settings.further.1.iter().for_each(|why| warn!(target: "TOTEM", "{why}"));
        if let Some(first) = first {
            net.arrange(first, further, staying);
        } else {
            let addresses = net.addresses().clone().with_ports(ports);
            match addresses.changed(first_addresses(&settings), staying) {
                Ok(addresses) => net.readdress(addresses),
                Err(why) => {
                    error!(target: "TOTEM", "keeping the old addresses of the nodes: {why}");
                }
            }
            net.follow(further, staying);
        }
        net.set_dscp(details.map_or(0, |details| details.dscp));
        net.forget_expected_nodes();
        net.set_priorities(settings.link_priorities);
        if let Err(why) = self.apply_keys(keys) {
            error!(target: "TOTEM", "keeping the old key: {why}");
        }
    }
}

/// The stack only passes the reason on to clients and other nodes.
fn as_text<T>(result: Result<T, ReloadError>) -> Result<T, String> {
    result.map_err(|why| why.to_string())
}
