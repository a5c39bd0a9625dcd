//! Replies of the lock service to `cluster-lock`.

use std::collections::BTreeMap;

use client::faults::{Fault, FaultKind};
use runtime::replica::Standing;
use tokio::sync::watch;

use super::Service;
use crate::domain::Domain;
use crate::locks::agent::{Agent, Status};
use crate::locks::control::{Answer, Line, List, State};
use crate::locks::record;
use crate::locks::table::{Entry, Request, Table};
use crate::shell::control::View;

/// Maximum number of requests of one node.
const MAX_REQUESTS: usize = 1000;

/// Maximum length of the name of a lock, in bytes.
const MAX_NAME_LEN: usize = 255;

/// Maximum length of a displayed command line, in characters.
pub(crate) const MAX_COMMAND_LEN: usize = 200;

/// Reason for waiting outside of the fence domain.
const NOT_IN_DOMAIN: &str = "this node is not in the fence domain: fence_tool join";

/// Reason for waiting without quorum.
const NO_QUORUM: &str = "this node has no quorum";

/// A connected `cluster-lock`.
pub(super) struct Client {
    states: watch::Sender<State>,
    /// The client was notified that it waits for a holder. Later holders are not announced: every
    /// release would wake the whole queue.
    is_queued: bool,
}

impl Service {
    /// Adds a request, or continues one after a restart of this daemon.
    pub(super) fn lock(&mut self, agent: &mut Agent, mut request: Request) -> Answer {
        if !record::is_valid(&request.id) || request.lock.is_empty() {
            return Answer::Refused("the request has no valid id or name".to_owned());
        }
        if request.lock.len() > MAX_NAME_LEN {
            return Answer::Refused(format!("the name is longer than {MAX_NAME_LEN} bytes"));
        }
        if !agent.contains(&request.id) && agent.count() >= MAX_REQUESTS {
            return Answer::Refused(format!("this node has {MAX_REQUESTS} requests already"));
        }
        request.command = request.command.chars().take(MAX_COMMAND_LEN).collect();
        let id = request.id.clone();
        agent.request(request);
        self.unattended.remove(&id);
        let (states, follower) = watch::channel(State::Pending);
        let (client, closed) = (states.clone(), self.closed.0.clone());
        self.clients.insert(id.clone(), Client { states, is_queued: false });
        tokio::spawn(async move {
            tokio::select! {
                () = client.closed() => drop(closed.send(id)),
                // The service has ended, and may start again in this process. The connection stays
                // open as long as `client` exists, so `cluster-lock` would never connect again.
                () = closed.closed() => {}
            }
        });
        Answer::Follow(follower)
    }

    /// A `cluster-lock` has closed its connection, or has ended.
    pub(super) fn disconnected(&mut self, id: &str) {
        // It may have connected again.
        if self.clients.get(id).is_some_and(|client| client.states.is_closed()) {
            self.detach(id);
        }
    }

    /// Continues a request without its `cluster-lock`, until its command has ended.
    pub(super) fn detach(&mut self, id: &str) {
        self.clients.remove(id);
        self.unattended.insert(id.to_owned());
        self.unchecked.insert(id.to_owned());
    }

    /// Sends the state of the requests to their clients.
    pub(super) fn inform(&mut self, agent: &Agent, domain: &View) {
        let (table, acts, outside) = (&self.state.shared, self.acts(), self.outside(domain));
        let own = table.entries().iter().filter(|entry| entry.node == self.me);
        let own: BTreeMap<&str, &Entry> = own.map(|entry| (&*entry.request.id, entry)).collect();
        let holders = table.entries().iter().rev().filter(|entry| entry.number > 0);
        let holders: BTreeMap<&str, &Entry> = holders.map(|it| (&*it.request.lock, it)).collect();
        let obstacle = obstacles(table, &domain.domain).next();
        for (id, client) in &mut self.clients {
            let entry = own.get(&**id).copied();
            let was_queued = std::mem::take(&mut client.is_queued);
            let state = match (agent.status_with(id, table, entry), &outside, &obstacle) {
                (Some(Status::Lost(why)), ..) => State::Lost(why),
                (_, Some(why), _) => State::Waiting(why.clone()),
                (Some(Status::Queued), _, Some(why)) => State::Waiting(why.clone()),
                (Some(Status::Queued), ..) => {
                    client.is_queued = true;
                    if was_queued {
                        continue;
                    }
                    let holder = entry.and_then(|entry| holders.get(&*entry.request.lock));
                    State::Waiting(holder.map_or_else(
                        || "other requests wait before this one".to_owned(),
                        |it| format!("{} holds it: {}", name(table, it.node), it.request.command),
                    ))
                }
                (Some(Status::Held(number)), ..) if self.recorded.contains(id) => {
                    State::Granted(number)
                }
                (Some(Status::Held(_) | Status::Pending) | None, ..) => State::Pending,
            };
            client.states.send_if_modified(|known| std::mem::replace(known, state) != *known);
        }
        for (id, answer) in std::mem::take(&mut self.releasing) {
            let reply = if agent.contains(&id) {
                Answer::Refused("processes that the command has left keep the lock".to_owned())
            } else if acts && own.contains_key(&*id) {
                self.releasing.push((id, answer));
                continue;
            } else {
                Answer::Done
            };
            // The client may have closed the connection.
            let _ = answer.send(reply);
        }
    }

    /// Why this node does not take part in the lock table.
    fn outside(&self, domain: &View) -> Option<String> {
        match self.state.standing {
            _ if !domain.joined => Some(NOT_IN_DOMAIN.to_owned()),
            Standing::Lost => Some(NO_QUORUM.to_owned()),
            Standing::Refusing(old) => Some(old.to_string()),
            Standing::Outside | Standing::Acting => None,
        }
    }

    /// Shows in the status of all nodes why no lock is granted, if this cluster uses locks.
    pub(super) fn report_obstacles(&self, domain: &View) {
        let table = &self.state.shared;
        let is_used = self.is_used || table.number() > 0;
        let blocks = (is_used && self.acts()).then(|| obstacles(table, &domain.domain));
        let fault = |why: String| Fault::new(FaultKind::LocksBlocked, &why);
        let faults: Vec<Fault> = blocks.into_iter().flatten().map(fault).collect();
        self.faults.set(Some(faults).filter(|it| !it.is_empty()));
    }

    /// Returns all holders and waiting requests. Only a `trusted` client gets the arguments of the
    /// commands, because they may contain passwords.
    pub(super) fn list(&self, domain: &View, trusted: bool) -> List {
        let table = &self.state.shared;
        let line = |entry: &Entry| Line {
            name: entry.request.lock.clone(),
            node: name(table, entry.node),
            mode: if entry.request.shared { "shared" } else { "exclusive" }.to_owned(),
            number: Some(entry.number).filter(|number| *number > 0),
            since: entry.request.at / 1000,
            command: match entry.request.command.split_once(' ') {
                Some((program, _)) if !trusted => format!("{program} ..."),
                Some(_) | None => entry.request.command.clone(),
            },
        };
        let obstacles = match self.outside(domain) {
            Some(why) => vec![why],
            None => obstacles(table, &domain.domain).collect(),
        };
        let mut locks: Vec<Line> = table.entries().iter().map(line).collect();
        locks.sort_by(|one, other| one.name.cmp(&other.name));
        List { locks, obstacles, warnings: domain.domain.warnings() }
    }
}

fn name(table: &Table, id: u32) -> String {
    let name = table.nodes().get(&id).map(|node| node.name.clone());
    name.filter(|name| !name.is_empty()).unwrap_or_else(|| format!("node {id}"))
}

/// For each node that keeps all locks from being granted: the reason, and what to do.
fn obstacles(table: &Table, domain: &Domain) -> impl Iterator<Item = String> {
    table.unproven().map(|(id, node)| {
        let name = name(table, id);
        let is_member = domain.nodes().get(&id).is_some_and(|node| node.member);
        let word =
            if node.name.is_empty() { id.to_string().into() } else { text::operand(&node.name) };
        let confirm =
            format!("once you have made sure that it is off: cluster fence confirm {word}");
        if node.daemon != 0 {
            format!("{name} has not reported yet which commands run there")
        } else if domain.present().any(|present| present == id) {
            format!("the fenced of {name} takes no part in locks: it is still starting")
        } else if is_member {
            format!(
                "{name} is a member, but outside of the fence domain; on {name}: systemctl restart \
                 fenced"
            )
        } else if node.boot.is_empty() {
            format!(
                "{name} has not reported whether commands with locks run there: start it, or \
                 {confirm}"
            )
        } else {
            // A fenced node that has returned without a reboot, and has left, is not fenced again.
            let is_awaited = domain.answers_for(id, &node.boot);
            let remedy = if is_awaited { "wait until it is fenced" } else { "start it" };
            format!("{name} was lost, and is not proven to have stopped: {remedy}, or {confirm}")
        }
    })
}

#[cfg(test)]
mod tests;
