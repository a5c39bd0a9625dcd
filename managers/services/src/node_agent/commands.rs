//! The commands that a node sends to the replicated state.

use std::time::Duration;

use runtime::now::Now;
use runtime::planted;

use super::{Action, NodeAgent, Proof};
use crate::machine::{Command, Done, Job, Services};
use crate::policy::ClusterPolicy;

impl NodeAgent {
    /// Sends the commands whose effect is not yet visible in the replicated state.
    pub(super) fn send_commands(
        &mut self,
        now: Now,
        services: &Services,
        actions: &mut Vec<Action>,
    ) {
        self.requests.retain(|request| services.reply(request.ticket).is_none());
        let wanted = self.wanted(now.elapsed, services);
        let service = |command: &Command| command.service().map(str::to_owned);
        let due = self.outbox.due_by_key(now.elapsed, wanted, service, Command::eq);
        actions.extend(due.into_iter().map(|command| Action::Send(command.at(now.unix))));
    }

    /// Whether the replicated state contains the current membership of this node.
    pub(super) fn has_joined(&self, services: &Services) -> bool {
        services
            .nodes()
            .get(&self.me)
            .is_some_and(|node| node.here && node.arrival == self.arrival && node.boot == self.boot)
    }

    /// The claims, freezes, lost nodes and guarded services of this node, if the state lacks them.
    fn reports(&self, services: &Services) -> Vec<Command> {
        let freezes =
            services.lacks_freezes(&self.freezes).then(|| Command::Frozen(self.freezes.clone()));
        let lost = Some(services.missing_lost(&self.stored_lost)).filter(|it| !it.is_empty());
        let reports = [
            self.report_claims(services),
            freezes,
            lost.map(Command::Lost),
            self.report_guarded(services),
        ];
        reports.into_iter().flatten().collect()
    }

    /// Commands to send, with the time 0.
    fn wanted(&mut self, now: Duration, services: &Services) -> Vec<Command> {
        let mut wanted = Vec::new();
        let at = 0;
        let first = services.present().next() == Some(self.me);
        let newer = self.policies.version >= services.policies().version;
        let differs = |policies: &ClusterPolicy| policies != services.policies();
        if first
            && newer
            && (self.reads == 0 || planted!(ProposedDuringRead))
            && differs(&self.policies)
            && differs(&services.accept(self.policies.clone()))
        {
            wanted.push(Command::Configure(Box::new(self.policies.clone()), at));
        }
        if !self.has_joined(services) {
            let (boot, arrival, first) = (self.boot.clone(), self.arrival, self.first);
            wanted.push(Command::Arrive { boot, arrival, first, at });
            return wanted;
        }
        if self.leaving && services.nodes().get(&self.me).is_some_and(|node| !node.leaving) {
            wanted.push(Command::Leave { at });
        }
        for Proof { node, boot, how } in &self.proofs {
            let known = services.nodes().get(node);
            let of_it = known.map_or("", |it| it.boot.as_str()) == boot;
            let off = known.is_some_and(|it| it.off.is_some());
            let present = services.present().any(|id| id == *node);
            if of_it && !off && !present {
                let (node, boot, how) = (*node, boot.clone(), how.clone());
                wanted.push(Command::Off { node, boot, how, at });
            }
        }
        // The result of a probe tells the state that it has all reports of this node.
        let reports = self.reports(services);
        let has_reported = reports.is_empty();
        wanted.extend(reports);
        for (service, work) in
            self.jobs.iter().filter(|it| has_reported || it.1.task.job != Job::Look)
        {
            if let Some(outcome) = &work.outcome {
                let (service, result) = (service.clone(), outcome.clone());
                wanted.push(Command::Done(Done {
                    service,
                    generation: work.task.generation,
                    result,
                    at,
                }));
            }
        }
        wanted.extend(self.fencing.wanted());
        wanted.extend(self.report_lapses(services));
        wanted.extend(self.doubts(services));
        let unknown = self.requests.iter().filter(|request| !services.knows(request.ticket));
        wanted.extend(unknown.cloned().map(Command::Ask));
        wanted.extend(self.retries(services));
        if first {
            wanted.extend(self.rested(now, services));
        } else {
            self.resting.clear();
        }
        wanted
    }
}
