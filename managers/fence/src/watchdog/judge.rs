//! Decides when the watchdog of another node has reset it.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::planted;

use super::limit::{Timers, is_marked};
use super::table::{Command, Node, Table};

/// Interval for repeating a command that had no effect yet.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);

/// Requests to prove that nodes were reset. Times are durations since a start chosen by the caller.
#[derive(Debug, Default)]
pub struct Judge {
    me: u32,
    timers: Timers,
    /// Last state of each node, and since when it has not changed. A running node changes it with
    /// each renewal.
    states: BTreeMap<u32, (Node, Duration)>,
    requests: Vec<Request>,
    /// Number of the last query.
    query: u64,
}

#[derive(Debug)]
struct Request {
    id: u64,
    node: u32,
    /// State of the node at the time of the request.
    first: Node,
    /// Number of the query whose answer confirms the result.
    query: Option<u64>,
    /// When the last command may be sent again.
    resend_at: Duration,
}

/// Next step for a request.
enum Step {
    Done(Result<String, NoProof>),
    Wait(Duration),
    /// Ask the node to let its watchdog expire.
    Reset,
    Query,
}

/// Why the watchdog of the node with this name proves nothing.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NoProof {
    #[error("{0} has not reported a running watchdog since the cluster was started")]
    Unreported(String),
    #[error("{0} has reported its watchdog in another boot")]
    OtherBoot(String),
    #[error("the watchdog of {0} is not known any more")]
    Forgotten(String),
    #[error("the watchdog of {0} is not running")]
    NotRunning(String),
    #[error("the watchdog of {name} is not running: {trouble}")]
    Trouble { name: String, trouble: String },
    #[error("{0} has announced no limit for its reset")]
    NoLimit(String),
    #[error("{0} has returned")]
    Returned(String),
    #[error("the watchdog of {0} has not reset it")]
    NotReset(String),
}

/// The result of a request with this id: how the node was stopped, or why that is not proven.
pub type Reply = (u64, Result<String, NoProof>);

impl Judge {
    /// Creates the judge of node `me`. `query` must be higher than that of any earlier daemon.
    #[must_use]
    pub fn new(me: u32, query: u64) -> Self {
        Self { me, query, ..Self::default() }
    }

    /// Sets the token timeout of the cluster.
    pub const fn set_token(&mut self, token: Duration) {
        self.timers.token = token;
    }

    /// Sets the `pause_grace` of the cluster.
    pub const fn set_grace(&mut self, grace: Duration) {
        self.timers.grace = grace;
    }

    /// Adds a request for a node. `boot` is its last boot id that was seen; empty if unknown.
    ///
    /// # Errors
    /// The node has no running watchdog, or none was reported in this boot.
    pub fn request(
        &mut self,
        id: u64,
        name: &str,
        boot: &str,
        table: &Table,
    ) -> Result<(), NoProof> {
        let (node, first) = find(name, table)?;
        if first.boot != boot && !boot.is_empty() && !planted!(AnyBootOfWatchdog) {
            // The node may run without a watchdog since it has rebooted.
            return Err(NoProof::OtherBoot(name.to_owned()));
        }
        let first = first.clone();
        self.requests.push(Request { id, node, first, query: None, resend_at: Duration::ZERO });
        Ok(())
    }

    /// Removes a request whose client is gone.
    pub fn cancel(&mut self, id: u64) {
        self.requests.retain(|request| request.id != id);
    }

    /// Returns the commands for the table, and the results of completed requests. `acts` is false
    /// while this node is not in the quorate partition.
    pub fn step(&mut self, now: Duration, acts: bool, table: &Table) -> (Vec<Command>, Vec<Reply>) {
        for (id, node) in table.nodes() {
            match self.states.get_mut(id) {
                // No renewal is accepted any more, even if the node is still present.
                Some((known, _)) if known.condemned && known.boot == node.boot => {
                    known.clone_from(node);
                }
                Some((known, _)) if known == node => {}
                Some(_) | None => drop(self.states.insert(*id, (node.clone(), now))),
            }
        }
        let (mut commands, mut replies) = (Vec::new(), Vec::new());
        if !acts {
            return (commands, replies);
        }
        for mut request in std::mem::take(&mut self.requests) {
            match self.next_step(now, &request, table) {
                Step::Done(result) => {
                    replies.push((request.id, result));
                    continue;
                }
                Step::Wait(until) => request.resend_at = until,
                Step::Reset if now >= request.resend_at => {
                    let boot = request.first.boot.clone();
                    commands.push(Command::Reset { node: request.node, boot });
                    request.resend_at = now + RESEND_INTERVAL;
                }
                Step::Query if now >= request.resend_at => {
                    let number = *request.query.get_or_insert_with(|| {
                        self.query += 1;
                        self.query
                    });
                    commands.push(Command::Query { number });
                    request.resend_at = now + RESEND_INTERVAL;
                }
                Step::Reset | Step::Query => {}
            }
            self.requests.push(request);
        }
        (commands, replies)
    }

    /// Time of the next step if no event arrives before.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        self.requests.iter().map(|request| request.resend_at).min()
    }

    fn next_step(&self, now: Duration, request: &Request, table: &Table) -> Step {
        let Request { node: id, first, query, .. } = request;
        let Some((node, since)) = self.states.get(id) else {
            return Step::Done(Err(NoProof::Forgotten(first.name.clone())));
        };
        let name = &node.name;
        if node.boot != first.boot {
            return Step::Done(Ok(format!("{name} has booted since")));
        }
        if let Err(why) = running(node) {
            return Step::Done(Err(why));
        }
        if node.present && !node.condemned {
            // A lost node that has returned must not be reset for its absence.
            let returned = NoProof::Returned(name.clone());
            return if first.present { Step::Reset } else { Step::Done(Err(returned)) };
        }
        let limit = if planted!(LimitIsTimeout) {
            self.timers.device_timeout(node.timeout)
        } else {
            self.timers.limit(node.timeout)
        };
        if now < *since + limit {
            return Step::Wait(*since + limit);
        }
        // This process may have been paused, and the node may have returned in the meantime.
        if query.is_none_or(|number| table.query(self.me) < number) && !planted!(NoQuery) {
            return Step::Query;
        }
        if node.present {
            return Step::Done(Err(NoProof::NotReset(name.clone())));
        }
        // A node without quorum cannot report that it has stopped its watchdog.
        Step::Done(Ok(format!("{name} was reset by its watchdog, or stopped with nothing running")))
    }
}

/// Returns the node with this name, if its watchdog is running.
///
/// # Errors
/// The reason why it is not.
pub fn find<'t>(name: &str, table: &'t Table) -> Result<(u32, &'t Node), NoProof> {
    let named = |(_, node): &(&u32, &Node)| node.name.eq_ignore_ascii_case(name);
    let Some((id, node)) = table.nodes().iter().find(named) else {
        return Err(NoProof::Unreported(name.to_owned()));
    };
    running(node).map(|()| (*id, node))
}

fn running(node: &Node) -> Result<(), NoProof> {
    let Node { name, timeout, trouble, .. } = node;
    match (timeout, trouble.as_str()) {
        (0, "") => Err(NoProof::NotRunning(name.clone())),
        (0, _) => Err(NoProof::Trouble { name: name.clone(), trouble: trouble.clone() }),
        _ if !is_marked(*timeout) => Err(NoProof::NoLimit(name.clone())),
        (..) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use runtime::planted::plant;
    use runtime::replica::Shared;

    use super::*;

    #[test]
    fn a_watchdog_of_another_boot_proves_nothing() {
        let mut table = Table::default();
        let (name, boot) = ("node2".to_owned(), "first".to_owned());
        table.on_command(2, Command::Renew { name, boot, timeout: 10_001, number: 1 });
        let accepts = |boot| Judge::new(1, 0).request(0, "node2", boot, &table).is_ok();
        assert!(accepts("first") && !accepts("second"));
        plant(Some("AnyBootOfWatchdog"));
        assert!(accepts("second"));
        plant(None);
    }

    #[test]
    fn an_unmarked_time_proves_nothing() {
        let mut table = Table::default();
        let (name, boot) = ("node2".to_owned(), "first".to_owned());
        table.on_command(2, Command::Renew { name, boot, timeout: 10_000, number: 1 });
        let refusal = Judge::new(1, 0).request(0, "node2", "first", &table);
        assert_eq!(refusal, Err(NoProof::NoLimit("node2".to_owned())));
    }
}
