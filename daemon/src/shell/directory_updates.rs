//! Connects the shell to the LDAP directory that the configuration comes from: sends the queries,
//! and proposes newer versions to the cluster.
//!
//! An unreachable directory or an invalid configuration in it is logged once and changes nothing.
//! The node keeps its running configuration.

use confdb::cluster::ldap_watch::LdapWatch;
use confdb::replica::{Digest, Edition};
use tracing::debug;

use super::directory::{DirectoryEvent, SOURCE};
use super::{OWN, Shell, log};
use crate::directory::child::FetchError;
use crate::stack::command::{Command, RequestId, Wanted};
use crate::stack::effect::Reply;

/// Request number of the shell's own proposals. At most one is pending.
const PROPOSAL: u64 = 1;

impl Shell {
    /// Fetches the candidate for the next configuration version. The request comes from a client,
    /// or from the shell itself (`OWN`), for the directory or an edited file.
    pub(super) fn fetch(&mut self, request: RequestId) {
        let is_from_directory = request.session == OWN && request != super::corosync::PROPOSAL;
        let refused = match (is_from_directory, self.sources.directory.is_there()) {
            (true, _) => {
                let text =
                    self.proposed.as_ref().map(|(_, text)| (SOURCE.to_owned(), text.clone()));
                let found = text.ok_or_else(|| "nothing was found".to_owned());
                let now = self.clock.now();
                return self.stack.fetched(now, request, found);
            }
            (false, true) => self.sources.directory.fetch(request),
            (false, false) => return self.sources.reload.fetch(request),
        };
        if let Err(why) = refused {
            let now = self.clock.now();
            self.stack.fetched(now, request, Err(why.to_string()));
        }
    }

    /// Handles an event of the directory: the result of a query, or the end of the polling
    /// interval.
    pub(super) fn on_directory_event(&mut self, looked: DirectoryEvent) {
        let (requests, answer) = match looked {
            DirectoryEvent::PollDue => {
                if self.follower.asks(self.stack.polls_directory()) {
                    self.sources.directory.query();
                }
                return;
            }
            DirectoryEvent::Answered(requests, answer) => (requests, answer),
        };
        let now = self.clock.now();
        for request in &requests {
            let answer = answer.clone().map(|text| (SOURCE.to_owned(), text));
            self.stack.fetched(now, *request, answer.map_err(|why| why.to_string()));
        }
        self.drain(now);
        match answer {
            Ok(text) => self.weigh(text, requests.is_empty()),
            // A client that requested the query receives the error. Nothing is logged then.
            Err(why) if requests.is_empty() => {
                let reached = matches!(why, FetchError::Wrong(_));
                self.follower.failed(&why.to_string(), reached).iter().for_each(log);
            }
            Err(_) => {}
        }
        self.stack.set_directory_readable(now, self.follower.is_readable());
        self.drain(now);
    }

    /// Compares the text from the directory with the running version, and proposes it if it is
    /// newer. If a client requested the query (`unasked` is false), the proposal is left to that
    /// client.
    fn weigh(&mut self, text: Vec<u8>, unasked: bool) {
        let Some(found) = edition(&text) else { return };
        let speaks = self.stack.polls_directory() && unasked;
        let verdict = self.follower.found(found, self.stack.edition(), speaks);
        // A client that requested the query receives the answer. Nothing is logged then.
        verdict.line.iter().filter(|_| unasked).for_each(log);
        if self.follower.listens(self.stack.polls_directory()) {
            self.sources.directory.listen(found.version);
        }
        if verdict.propose {
            self.proposed = Some((found, text));
            let request = RequestId { session: OWN, number: PROPOSAL };
            let now = self.clock.now();
            self.stack.command(now, request, Command::Reload(Wanted::default()));
            self.drain(now);
        }
    }

    /// Handles the reply of the stack to the shell's own proposal.
    pub(super) fn answered(&mut self, reply: &Reply) {
        debug!(target: "MAIN", "own request: {reply:?}");
        let Reply::Reload(result) = reply else {
            if let Reply::Refused(_) = reply {
                // This node is leaving the cluster, so the proposal is dropped.
                self.proposed = None;
            }
            return;
        };
        let Some((edition, _)) = self.proposed.take() else { return };
        match result {
            Ok(_) => self.follower.taken(),
            Err(why) => self.follower.refused(edition, &why.to_string()).iter().for_each(log),
        }
    }

    /// Applies new settings for following the directory.
    pub(super) fn follow(&mut self, following: LdapWatch) {
        self.follower.set(following);
        self.sources.directory.set_pace(Some(self.follower.pace()));
    }
}

/// Version and digest of a configuration text, if it is valid.
fn edition(text: &[u8]) -> Option<Edition> {
    let read = confdb::load::configuration(SOURCE, text).ok()?;
    Some(Edition { version: read.cluster.config_version.into(), digest: Digest::of(text) })
}
