//! Further reports of the node agent: health checks without a result, and services whose backoff
//! has ended.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{NodeAgent, START_BACKOFF, Work};
use crate::machine::{CheckReport, Command, Job, Phase, Services, shorten};

impl NodeAgent {
    /// Reports health checks without a result that the replicated state does not contain yet.
    pub(super) fn doubts(&mut self, services: &Services) -> Vec<Command> {
        let watched = |name: &String| {
            let looks = |work: &&Work| matches!(work.task.job, Job::Look | Job::Watch);
            let work = self.jobs.get(name).filter(looks);
            work.map(|work| work.task.generation)
        };
        self.unanswered.retain(|name, _| watched(name).is_some());
        let news = |(name, report): (&String, &CheckReport)| {
            let known = services.services().get(name)?;
            let (service, generation) = (name.clone(), watched(name)?);
            let CheckReport { words, stopped } = report.clone();
            // The replicated state stores only the end of a long reason.
            let words = shorten(words);
            let is_known = known.unanswered == words && known.stopped == stopped;
            let command = Command::Unanswered { service, generation, words, stopped, at: 0 };
            (!is_known).then_some(command)
        };
        self.unanswered.iter().filter_map(news).collect()
    }

    /// Ends the backoff of services whose definition has changed, once for each change. Every node
    /// does that: the others may try before this one has read the new definition.
    pub(super) fn retries(&mut self, services: &Services) -> Vec<Command> {
        if services.policies().version < self.policies.version {
            return Vec::new();
        }
        let mut commands = Vec::new();
        self.redefined.retain(|name, ended| {
            let Some(generation) = services.rests(name) else {
                let phase = services.services().get(name).map(|service| service.phase);
                return ended.is_none() && phase.is_some_and(|phase| phase != Phase::Started);
            };
            let is_due = *ended.get_or_insert(generation) == generation;
            let service = name.clone();
            commands.extend(is_due.then_some(Command::Again { service, generation, at: 0 }));
            is_due
        });
        commands
    }

    /// Ends the backoff of services that failed to start on every node.
    pub(super) fn rested(&mut self, now: Duration, services: &Services) -> Vec<Command> {
        let names = services.services().keys();
        let rests = |name: &String| Some((name.clone(), services.rests(name)?));
        let rests: BTreeMap<String, u64> = names.filter_map(rests).collect();
        self.resting.retain(|name, (generation, _)| rests.get(name) == Some(generation));
        for (name, generation) in rests {
            self.resting.entry(name).or_insert((generation, now + START_BACKOFF));
        }
        let over = self.resting.iter().filter(|(_, (_, until))| *until <= now);
        let again = |(service, (generation, _)): (&String, &(u64, Duration))| {
            let (service, generation) = (service.clone(), *generation);
            Command::Again { service, generation, at: 0 }
        };
        over.map(again).collect()
    }
}
