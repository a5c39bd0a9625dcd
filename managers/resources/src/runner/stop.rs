//! Stops a resource. The status decides whether that succeeded, not the exit status of the stop:
//! many init scripts fail if the service is not running, and some return before the process has
//! exited.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::job::{Answer, Job, JobAction};
use super::{Runner, check_script, mount, mount_users, script, trigger, unit_of};
use crate::backend::ResourceBackend;
use crate::plan::Resource;

/// Maximum number of stop attempts. The last one starts before the timeout of the stop.
pub(super) const MAX_TRIES: u32 = 3;

/// Delay between two attempts. The usual reason of a failure is a process that is still exiting.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Interval of the status checks while a process is exiting.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Depth of the check that reads the device of a file system.
const READ_DEPTH: u32 = 10;

/// Error for a stop that succeeded without effect.
pub(super) const STILL_RUNNING: &str = "its agent said that it stopped, and it still runs";

impl Runner {
    /// Stops a resource. `ran` is whether it may have been started on this node.
    pub(super) async fn halt(&self, resource: &Resource, ran: bool) -> Answer {
        if self.only_checks(resource) {
            return Answer::Done;
        }
        let id = resource.id();
        let until = Instant::now() + resource.limit("stop");
        for tries in 1.. {
            let reason = match self.job(resource, JobAction::Stop).run().await {
                Answer::Done if self.has_ended(resource, until).await => {
                    self.hold_mount(resource).await;
                    return Answer::Done;
                }
                Answer::Done => STILL_RUNNING.to_owned(),
                Answer::Stopped => return Answer::Done,
                Answer::Absent(why) if !ran => return Answer::Absent(why),
                Answer::Absent(why) | Answer::Failed(why) | Answer::Unknown(why) => why,
            };
            if self.observe(resource).await == Answer::Stopped && self.stays_stopped(resource).await
            {
                (self.log)(&format!("{id} has stopped, although its agent failed: {reason}"));
                return Answer::Done;
            }
            if tries == MAX_TRIES || Instant::now() + RETRY_DELAY >= until {
                return Answer::Failed(match mount_users::of(resource).await {
                    Some(users) => format!("{users} ({reason})"),
                    None => reason,
                });
            }
            (self.log)(&format!("{id} did not stop, trying again: {reason}"));
            sleep(RETRY_DELAY).await;
        }
        unreachable!("the last try returns")
    }

    /// Starts a resource. An init script may fail because the service is already running, which
    /// counts as success.
    pub(super) async fn raise(&self, resource: &Resource) -> Answer {
        let until = Instant::now() + resource.limit("start");
        let answer = self.job(resource, JobAction::Start).run().await;
        if answer == Answer::Done && resource.kind == "clusterfs" {
            return self.read_disk(resource).await;
        }
        let Answer::Failed(reason) = &answer else { return answer };
        let runs = Instant::now() < until
            && self.has_reliable_status(resource)
            && self.observe(resource).await == Answer::Done;
        if runs {
            (self.log)(&format!("{} runs, although its start failed: {reason}", resource.id()));
            return Answer::Done;
        }
        answer
    }

    /// Runs the read check of a cluster file system, if it has one. Its start finds it mounted even
    /// if the node has lost the disk, so its service would stay here in a restart loop.
    async fn read_disk(&self, resource: &Resource) -> Answer {
        let mut checks = resource.actions.iter().filter(|it| it.name == "status");
        let Some(check) = checks.find(|it| it.depth == READ_DEPTH && !it.interval.is_zero()) else {
            return Answer::Done;
        };
        let read = JobAction::Status { depth: READ_DEPTH, interval: check.interval };
        let answer = self.job(resource, read).run().await;
        // A storage array that stalls would fail the start on all nodes. The check is repeated.
        if matches!(answer, Answer::Unknown(_)) { Answer::Done } else { answer }
    }

    pub(super) fn job(&self, resource: &Resource, does: JobAction) -> Job {
        Job::new(resource, does, self)
    }

    /// Current status of a resource.
    pub(super) async fn observe(&self, resource: &Resource) -> Answer {
        self.job(resource, JobAction::Status { depth: 0, interval: Duration::ZERO }).run().await
    }

    /// Whether nothing can start a stopped resource again. A client that connects to its socket
    /// would start a systemd unit.
    async fn stays_stopped(&self, resource: &Resource) -> bool {
        match unit_of(resource, &self.host) {
            Some(unit) => trigger::hold(&self.host, &unit).await.is_ok(),
            None => true,
        }
    }

    /// Prevents that systemd mounts a file system again when somebody opens its directory.
    async fn hold_mount(&self, resource: &Resource) {
        if let Some(unit) = mount::unit_of_mount(resource, &self.host)
            && let Err(why) = trigger::hold(&self.host, &unit).await
        {
            (self.log)(&format!("{}: {why}", resource.id()));
        }
    }

    /// Waits until the process has exited, if the script has only sent it a signal.
    async fn has_ended(&self, resource: &Resource, until: Instant) -> bool {
        while self.has_reliable_status(resource) && self.observe(resource).await == Answer::Done {
            if Instant::now() >= until {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    }

    /// Whether the status of an init script is meaningful, because it has once reported "stopped".
    /// Many scripts always report a running service. The status of a script that only checks never
    /// tells whether something runs here.
    pub(super) fn has_reliable_status(&self, resource: &Resource) -> bool {
        let has_stopped = self.memory().truthful.contains(&resource.id());
        has_stopped
            && matches!(resource.means, ResourceBackend::Script(_))
            && !self.only_checks(resource)
    }

    /// Whether a resource is a script that owns nothing, so that there is nothing to stop.
    pub(super) fn only_checks(&self, resource: &Resource) -> bool {
        let ResourceBackend::Script(file) = &resource.means else { return false };
        match script::find(file, &self.host) {
            Ok(script::Found::File(file)) => check_script::is_check(&file),
            Ok(script::Found::Unit(_)) | Err(_) => false,
        }
    }
}
