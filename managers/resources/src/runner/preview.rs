//! Dry run of a start: finds resources that could not start on this node, without starting any.

use std::path::Path;
use std::time::Duration;

use super::job::{Answer, JobAction};
use super::{Failure, Runner};
use crate::check::Check;
use crate::order::Layout;
use crate::plan::{Resource, Service};

/// Resource types that provide data for the resources after them.
pub(super) const DATA_TYPES: [&str; 6] = ["lvm", "fs", "clusterfs", "netfs", "bind-mount", "drbd"];

/// Timeout for the validation by an agent.
const VALIDATION_TIMEOUT: Duration = Duration::from_secs(20);

/// Expected result of a start.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Preview {
    /// Critical resources that cannot start, and so prevent the start of the service.
    pub obstacles: Vec<Failure>,
    /// Non-critical resources that cannot start.
    pub spared: Vec<Failure>,
}

/// Returns an error if the device of a file system does not exist. Its agent only checks that when
/// it mounts.
fn lost(resource: &Resource) -> Option<String> {
    let device = resource.attributes.get("device").filter(|_| resource.kind == "fs")?;
    let missing = device.starts_with('/') && !Path::new(device).exists();
    missing.then(|| format!("there is no {device}"))
}

impl Runner {
    /// Checks which resources could not start here now.
    pub async fn preview(&self, service: &Service) -> Preview {
        let layout = Layout::new(&service.root);
        let mut preview = Preview::default();
        let mut disks = false;
        for place in 0..layout.count() {
            let resource = layout.resource(place);
            // Data on a disk that is not mounted yet cannot be validated.
            let thorough = !disks;
            disks |= DATA_TYPES.contains(&resource.kind.as_str());
            let job =
                self.job(resource, JobAction::Validate { thorough }).within(VALIDATION_TIMEOUT);
            let reason = match job.run().await {
                Answer::Absent(reason) | Answer::Failed(reason) => Some(reason),
                Answer::Done | Answer::Stopped | Answer::Unknown(_) => None,
            };
            let unusable = || {
                Check::of(resource)?
                    .map_or_else(|why| Some(why.to_string()), |it| it.obstacle(thorough))
            };
            let reason = reason.or_else(unusable);
            let Some(reason) = reason.or_else(|| lost(resource).filter(|_| thorough)) else {
                continue;
            };
            let failure = Failure { resource: resource.id(), reason };
            let spared = layout.spare(place).is_some();
            let list = if spared { &mut preview.spared } else { &mut preview.obstacles };
            list.push(failure);
        }
        preview.obstacles.extend(super::provider::obstacle(service, !disks));
        preview
    }
}
