//! Finds out what of a service runs on this node, without changing anything.

use std::time::Duration;

use super::job::Answer;
use super::{Failure, Found, Runner};
use crate::order::Layout;
use crate::plan::{Resource, Role, Service};
use crate::schedule::Watch;

impl Runner {
    /// Detects which resources of a service are running, without changing any. Health checks begin
    /// if the service is up.
    pub async fn probe(&self, service: &Service) -> Found {
        let (name, layout) = (&service.name, Layout::new(&service.root));
        let answers = self.ask(&layout, 0, Duration::ZERO).await.into_iter();
        let answers: Vec<_> = answers
            .map(|(place, answer)| (place, self.with_promotion(layout.resource(place), answer)))
            .collect();
        let (mounts, own): (Vec<_>, Vec<_>) =
            answers.iter().partition(|(place, _)| layout.resource(*place).stays());
        let mut found = Found::default();
        for (place, answer) in &own {
            self.add(&mut found, name, layout.resource(*place).id(), answer.clone());
        }
        let unsure = found.unsure.iter().chain(&found.unanswered).map(|it| &it.resource);
        found.running.iter().chain(unsure).for_each(|id| self.set_ran(name, id, true));
        found.stopped.iter().for_each(|id| self.set_ran(name, id, false));
        // A mount that stays is no sign of the service, neither when it works nor when it hangs.
        // Nor may it delay the stop of a copy that somebody else has started.
        for (place, answer) in mounts.iter().filter(|(_, answer)| *answer != Answer::Done) {
            let id = layout.resource(*place).id();
            let is_here = self.has_run(name, &id) && (own.is_empty() || !found.is_stopped());
            if is_here || *answer == Answer::Stopped {
                self.add(&mut found, name, id, answer.clone());
            }
        }
        let mut critical = answers.iter().filter(|(place, _)| layout.spare(*place).is_none());
        found.is_up = critical.all(|(_, it)| *it == Answer::Done) && !found.running.is_empty();
        if found.is_up {
            for (place, _) in mounts {
                self.set_ran(name, &layout.resource(*place).id(), true);
            }
            self.watch_found(name, &layout, &answers);
            let shared = (0..layout.count()).filter(|place| layout.resource(*place).is_shared());
            shared.for_each(|place| self.uses(&layout.resource(place).id(), name));
        }
        found
    }

    /// The resources that run although this node does not run their service. Those that have never
    /// been seen stopped here do not count, nor those that another service may have started.
    pub async fn find_copies(&self, service: &Service) -> Vec<String> {
        let counts = |resource: &Resource| {
            let (id, memory) = (resource.id(), self.memory());
            memory.truthful.contains(&id) && !memory.ran.is_foreign(&service.name, &id)
        };
        let mut found = Vec::new();
        for resource in service.root.all() {
            let is_own = resource.role == Role::Plain
                && !resource.is_shared()
                && !self.only_checks(resource);
            // Another service may start the resource during its status.
            if is_own
                && counts(resource)
                && self.observe(resource).await == Answer::Done
                && counts(resource)
            {
                found.push(resource.id());
            }
        }
        found
    }

    fn add(&self, found: &mut Found, service: &str, resource: String, answer: Answer) {
        match answer {
            Answer::Done => found.running.push(resource),
            // It was started here, perhaps by an earlier service manager, and may still run.
            Answer::Absent(reason) if self.has_run(service, &resource) => {
                found.unanswered.push(Failure { resource, reason });
            }
            Answer::Stopped | Answer::Absent(_) => found.stopped.push(resource),
            Answer::Failed(reason) => found.unsure.push(Failure { resource, reason }),
            Answer::Unknown(reason) => found.unanswered.push(Failure { resource, reason }),
        }
    }

    /// Begins or continues the health checks. A non-critical subtree that runs is checked, also if
    /// it had been given up. New checks leave one out only if nothing of it needs a stop.
    fn watch_found(&self, service: &str, layout: &Layout<'_>, answers: &[(usize, Answer)]) {
        let mut memory = self.memory();
        let is_new = !memory.watches.contains_key(service);
        let new = || Watch::new(layout, self.now());
        let watch = memory.watches.entry(service.to_owned()).or_insert_with(new);
        for root in (0..layout.count()).filter(|place| layout.spare(*place) == Some(*place)) {
            let (id, subtree) = (layout.resource(root).id(), layout.subtree(root));
            let parts = || answers.iter().filter(|(place, _)| subtree.contains(place));
            let is_off = |(place, answer): &(usize, Answer)| {
                matches!(answer, Answer::Stopped | Answer::Absent(_))
                    || layout.resource(*place).stays()
            };
            let mut needed = parts().filter(|(place, _)| layout.spare(*place) == Some(root));
            if needed.all(|(_, answer)| *answer == Answer::Done) {
                watch.without.remove(&id);
            } else if is_new && parts().all(is_off) {
                watch.without.insert(id, "it does not run".to_owned());
            } else if !watch.without.contains_key(&id) {
                // If the check of a child came first, it could restart without its parent.
                watch.expire();
            }
        }
    }
}
