//! Resources of older definitions of a service. They may still run if a change was not completed.
//! Otherwise they may belong to another service by now.

use std::sync::Arc;

use super::job::Answer;
use super::{Failure, Found, Outcome, Runner};
use crate::backend::ResourceBackend;
use crate::order::{Layout, Sequence};
use crate::plan::{Resource, Role, Service};

impl Runner {
    /// Like [`Runner::probe`], but also checks the resources that were started under the `older`
    /// definitions. If one of them runs, the service does not count as stopped.
    pub async fn probe_with(&self, service: &Service, older: &[Arc<Service>]) -> Found {
        let (name, current) = (&service.name, service.root.all());
        // This comes first, because the probe clears the record of a resource with the same id.
        let mut started = Vec::new();
        for resource in older.iter().flat_map(|it| it.root.all()) {
            let has_status = resource.means != ResourceBackend::Nothing && !resource.stays();
            if has_status && self.has_run(name, &resource.id()) && !current.contains(&resource) {
                started.push(resource);
            }
        }
        let mut found = self.probe(service).await;
        started.iter().for_each(|it| self.set_ran(name, &it.id(), true));
        for resource in &started {
            if !found.is_stopped() {
                break;
            }
            let id = resource.id();
            let is_stuck = self.memory().stuck.contains(&(name.clone(), id.clone()));
            match self.observe(resource).await {
                Answer::Done => found.running.push(id),
                Answer::Stopped => {}
                // Without a failed stop, it may have been removed because it never worked.
                Answer::Absent(reason) | Answer::Failed(reason) | Answer::Unknown(reason) => {
                    found.unsure.extend(is_stuck.then_some(Failure { resource: id, reason }));
                }
            }
        }
        if found.is_stopped() {
            started.iter().for_each(|it| self.set_ran(name, &it.id(), false));
        }
        found
    }

    /// Whether a resource of this service may have been started on this host.
    #[must_use]
    pub fn has_started(&self, service: &str) -> bool {
        self.memory().ran.has_service(service)
    }

    /// The `older` definitions that have resources which `service` lacks and which may still run,
    /// each without the agents of its other resources. An interrupted change leaves them behind.
    #[must_use]
    pub fn leftovers(&self, service: &Service, older: &[Arc<Service>]) -> Vec<Service> {
        let current: Vec<String> = service.root.all().into_iter().map(Resource::id).collect();
        let is_left = |resource: &Resource| {
            let id = resource.id();
            resource.role == Role::Plain
                && resource.means != ResourceBackend::Nothing
                && !current.contains(&id)
                && self.memory().ran.is_only_user(&service.name, &id)
        };
        let affected = older.iter().filter(|it| it.root.all().into_iter().any(is_left));
        affected.map(|it| without_agents(it, |resource| !is_left(resource))).collect()
    }

    /// Stops the [`Runner::leftovers`] of a running service.
    pub async fn stop_leftovers(&self, service: &Service, older: &[Arc<Service>]) -> Outcome {
        // A resource can be part of several definitions, and is stopped only with the newest.
        for definition in older.chunks(1) {
            let Some(left) = self.leftovers(service, definition).pop() else { continue };
            let layout = Layout::new(&left.root);
            let is_left = |at: &usize| layout.resource(*at).means != ResourceBackend::Nothing;
            let places = (0..layout.count()).filter(is_left).collect();
            let mut stops = Sequence::stop(&layout, &places);
            self.take(&service.name, &layout, &mut stops).await;
            let outcome = Outcome::of(&stops, &layout);
            if outcome != Outcome::Done {
                return outcome;
            }
        }
        Outcome::Done
    }

    /// Records that no resource of this definition runs, whatever its agents report.
    pub fn forget(&self, service: &Service) {
        self.memory().stuck.retain(|(name, _)| *name != service.name);
        service.root.all().iter().for_each(|it| self.set_ran(&service.name, &it.id(), false));
    }

    /// A definition without the agents of resources that the `configured` one lacks, and that
    /// another service has started since.
    #[must_use]
    pub fn without_passed_on(&self, older: &Service, configured: Option<&Service>) -> Service {
        let kept: Vec<_> =
            configured.iter().flat_map(|it| it.root.all()).map(Resource::id).collect();
        without_agents(older, |resource| {
            let id = resource.id();
            // An instance and its primary share their resource.
            let is_removed = resource.role == Role::Plain && !kept.contains(&id);
            is_removed && self.memory().ran.is_foreign(&older.name, &id)
        })
    }
}

fn without_agents(service: &Service, applies: impl Fn(&Resource) -> bool) -> Service {
    let mut service = service.clone();
    let mut resources = vec![&mut service.root];
    while let Some(resource) = resources.pop() {
        if applies(resource) {
            resource.means = ResourceBackend::Nothing;
        }
        resources.extend(&mut resource.children);
    }
    service
}
