//! Finds the scripts, units and agents that a standby lacks, without running any of them, and
//! runs the `ready` command of a service.
//!
//! A script may be on a file system that only the start of a service mounts. It does not count as
//! missing if that can explain its absence.

use std::fs;
use std::path::Path;
use std::time::Duration;

use agents::{Call, Ended, run};

use super::Runner;
use super::job::{Answer, JobAction};
use super::preview::DATA_TYPES;
use crate::backend::ResourceBackend;
use crate::order::Layout;
use crate::plan::{Resource, Service};

/// Timeout of a `ready` command.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

impl Service {
    /// The shell command that tests whether a standby could run the service.
    #[must_use]
    pub fn ready_command(&self) -> Option<&str> {
        self.root.attributes.get("ready").filter(|it| !it.is_empty())
    }
}

impl Runner {
    /// Runs the `ready` command of a service, and returns the reason of a failure. That has none
    /// of the output: every user can read the reason, and the output may have a password.
    pub async fn run_ready_command(&self, service: &Service) -> Option<String> {
        let arguments = vec!["-c".into(), service.ready_command()?.into()];
        let call = Call { arguments, limit: READY_TIMEOUT, ..Call::new("/bin/sh") };
        let why = match run(&call).await.ended {
            Ended::Exited(0) => return None,
            Ended::Exited(status) => format!("exits with {status}"),
            Ended::Killed(signal) => format!("was ended by signal {signal}"),
            Ended::Overdue => format!("takes longer than {} s", READY_TIMEOUT.as_secs()),
            Ended::Impossible(why) => format!("cannot be run: {why}"),
        };
        Some(format!("its ready command {why}"))
    }

    /// Why the service could not start here: the first critical resource without its program.
    pub async fn find_obstacle(&self, service: &Service) -> Option<String> {
        let layout = Layout::new(&service.root);
        let mut may_mount = follows_another(service);
        for place in 0..layout.count() {
            let resource = layout.resource(place);
            let is_hidden = may_mount && self.may_be_unmounted(resource, service);
            may_mount |= resource.kind != "ip" && resource.means != ResourceBackend::Nothing;
            if is_hidden || layout.spare(place).is_some() {
                continue;
            }
            let answer = self.job(resource, JobAction::Validate { thorough: false }).run().await;
            if let Answer::Absent(why) | Answer::Failed(why) = answer {
                return Some(format!("{}: {why}", resource.id()));
            }
        }
        let has_disk = service.root.all().iter().any(|it| DATA_TYPES.contains(&it.kind.as_str()));
        let found = super::provider::obstacle(service, !has_disk && !follows_another(service))?;
        Some(format!("{}: {}", found.resource, found.reason))
    }

    /// Whether the program of a resource may appear with a mount.
    fn may_be_unmounted(&self, resource: &Resource, service: &Service) -> bool {
        let is_dangling = |file: &Path| file.is_symlink() && !file.exists();
        match &resource.means {
            ResourceBackend::Script(file) => {
                let all = service.root.all();
                let mut points = all.iter().filter_map(|it| it.attributes.get("mountpoint"));
                let has_entries =
                    |dir: &Path| fs::read_dir(dir).is_ok_and(|mut it| it.next().is_some());
                // Agents, scripts and other services mount at places that are unknown here.
                follows_another(service)
                    || points.any(|point| file.starts_with(point))
                    || is_dangling(file)
                    || !file.parent().is_some_and(has_entries)
            }
            ResourceBackend::Unit(name) => is_dangling(&self.host.units.join(name)),
            ResourceBackend::Nothing
            | ResourceBackend::Ocf { .. }
            | ResourceBackend::Database(_)
            | ResourceBackend::Own(_)
            | ResourceBackend::Missing(_) => false,
        }
    }
}

/// Whether another service starts on the same node first.
const fn follows_another(service: &Service) -> bool {
    service.policy.with.is_some()
}
