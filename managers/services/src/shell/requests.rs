//! Requests of tools until they have a result.
//!
//! No request waits forever. Agents have time limits, but a check may never have an answer, and a
//! manager on another node may hang. A request whose service makes no progress gets "try again".

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::control::Answer;
use crate::machine::promotion::Consent;
use crate::machine::{Code, Operation, Phase, Request, Services, Ticket};

/// Time for everything that is no agent's work: messages, checks, and proofs that a node has
/// stopped.
const MARGIN: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Requests {
    waiting: BTreeMap<Ticket, Waiting>,
    /// Whether this node has yet to store the last freeze or its end, which delays the reply.
    pub(super) awaits_disk: bool,
}

struct Waiting {
    tool: oneshot::Sender<Answer>,
    service: String,
    /// The state machine accepts a consent, but replies that there is no such service.
    is_consent: bool,
    is_freeze: bool,
    /// Generation of the service, and start of the wait for it.
    generation: u64,
    since: Instant,
    /// When the request gets an answer in any case.
    until: Instant,
}

impl Requests {
    pub(super) fn add(&mut self, request: &Request, tool: oneshot::Sender<Answer>) {
        let (now, service) = (Instant::now(), request.service.clone());
        let is_consent = Consent::decode(&service, request.wish).is_some();
        let is_freeze = matches!(request.wish, Operation::Freeze | Operation::Thaw);
        let until = now + MARGIN;
        let waiting =
            Waiting { tool, service, is_consent, is_freeze, generation: 0, since: now, until };
        self.waiting.insert(request.ticket, waiting);
    }

    /// When to look again although nothing has changed.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.waiting.values().map(|waiting| waiting.until).min()
    }

    /// Answers the requests that have a result, or have waited too long. `lost`: the cluster may
    /// not act here. `limit` is how long a start or a stop of a service may take.
    pub(super) fn answer(
        &mut self,
        services: &Services,
        now: Instant,
        lost: bool,
        limit: impl Fn(&str, Phase) -> Duration,
    ) {
        for (ticket, mut waiting) in std::mem::take(&mut self.waiting) {
            let is_delayed = waiting.is_freeze && self.awaits_disk;
            let reply = services.reply(ticket).filter(|_| !is_delayed);
            if let Some(service) = services.services().get(&waiting.service) {
                if waiting.generation != service.generation {
                    (waiting.generation, waiting.since) = (service.generation, now);
                }
                waiting.until = waiting.since + limit(&waiting.service, service.phase) + MARGIN;
            }
            if reply.is_none() && !lost && now < waiting.until {
                self.waiting.insert(ticket, waiting);
                continue;
            }
            let without = if lost { Code::Quorum } else { Code::Again };
            let code = reply
                .map_or(without, |it| if waiting.is_consent { Code::Success } else { it.code });
            let node = reply.and_then(|reply| reply.node);
            let node = node.map_or_else(String::new, |node| services.policies().name(node));
            // The tool may have closed the connection.
            let _ = waiting.tool.send(Answer::Done { code, node });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::Command;

    #[test]
    fn a_request_without_progress_is_answered() {
        let (tool, mut answer) = oneshot::channel();
        let mut requests = Requests::default();
        let (ticket, service) = (Ticket { node: 1, number: 1 }, "service:www".to_owned());
        requests.add(&Request { ticket, service, wish: Operation::Disable, at: 0 }, tool);
        let (began, services) = (Instant::now(), Services::default());
        let limit = |_: &str, _| Duration::ZERO;
        requests.answer(&services, began, false, limit);
        assert!(answer.try_recv().is_err() && requests.deadline() > Some(began));
        requests.answer(&services, began + MARGIN + MARGIN, false, limit);
        let answer = answer.try_recv();
        assert!(matches!(answer, Ok(Answer::Done { code: Code::Again, .. })), "{answer:?}");
        assert_eq!(requests.deadline(), None);
    }

    #[test]
    fn the_reply_to_a_freeze_waits_for_the_disk() {
        let (tool, mut answer) = oneshot::channel();
        let (mut requests, mut services) = (Requests::default(), Services::default());
        let (ticket, service) = (Ticket { node: 1, number: 1 }, "service:www".to_owned());
        let request = Request { ticket, service, wish: Operation::Freeze, at: 0 };
        requests.add(&request, tool);
        services.on_command(1, Command::Ask(request));
        for awaits_disk in [true, false] {
            requests.awaits_disk = awaits_disk;
            requests.answer(&services, Instant::now(), false, |_, _| Duration::ZERO);
            assert_eq!(answer.try_recv().is_err(), awaits_disk);
        }
    }
}
