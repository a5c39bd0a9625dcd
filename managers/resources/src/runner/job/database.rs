//! Runs the primary of a PostgreSQL database through its keeper, `cluster-postgresql`.
//!
//! The resource is only the role of the primary. A standby counts as stopped.

use std::path::Path;
use std::time::Duration;

use lease::resource::{Files, Resource};
use postgresql::Instance;
use postgresql::control::{Reply, Request};
use postgresql::view::Status;
use runtime::control::Replies;
use tokio::time::{sleep, timeout};

use super::{Answer, Job, JobAction};
use crate::runner::unit::{QUERY_TIMEOUT, systemctl};
use crate::runner::{Host, Runner};

/// A keeper answers a query from memory.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

const RECONNECT_INTERVAL: Duration = Duration::from_millis(250);

impl Runner {
    /// Starts the keeper of a database, unless it runs.
    pub async fn start_keeper(&self, instance: &Instance) {
        start_keeper(&self.host, instance).await;
    }
}

async fn start_keeper(host: &Host, instance: &Instance) {
    let arguments = ["start", "--no-block", "--", &instance.keeper_unit()];
    systemctl(host, &arguments, QUERY_TIMEOUT).await;
}

impl Job {
    pub(super) async fn database(&self, instance: &Instance) -> Answer {
        let lease = self.attributes.lease();
        let obstacle = if lease.is_some() { self.lease_obstacle().await } else { None };
        let has_duty = || instance.duty_file(&self.host.run_dir).exists();
        match (self.does, obstacle.or_else(|| self.missing_program(instance))) {
            (JobAction::Validate { .. } | JobAction::Start, Some(answer)) => answer,
            (JobAction::Validate { .. } | JobAction::Other(_), _) => Answer::Done,
            (JobAction::Start, None) => {
                if let Some(lease) = &lease
                    && let failed @ Answer::Failed(_) = self.start_guard(lease, None).await
                {
                    return failed;
                }
                self.ask_keeper(instance, &Request::Start, self.limit).await
            }
            (JobAction::Stop, _) => self.stop_primary(instance, lease).await,
            (JobAction::Status { .. }, _) if !has_duty() => {
                lease.map_or(Answer::Stopped, |it| self.stopped(&it))
            }
            (JobAction::Status { .. }, _) => {
                match (self.ask_keeper(instance, &Request::Status, STATUS_TIMEOUT).await, lease) {
                    (Answer::Done, Some(lease)) => self.running(&lease),
                    (answer, _) => answer,
                }
            }
        }
    }

    fn missing_program(&self, Instance { version, .. }: &Instance) -> Option<Answer> {
        let why = if self.host.unit("cluster-postgresql@").is_none() {
            "a database needs systemd, and the package rgmanager".to_owned()
        } else if !Path::new(&format!("/usr/lib/postgresql/{version}/bin/postgres")).is_file() {
            format!("its server is missing: install postgresql-{version}")
        } else if self.attributes.is_leased() && !lease::guard::can_kill_units() {
            "its lease needs Linux 5.14 and cgroup v2".to_owned()
        } else {
            return None;
        };
        Some(Answer::Absent(why))
    }

    async fn stop_primary(&self, instance: &Instance, lease: Option<Resource>) -> Answer {
        let mut answer = Answer::Done;
        if instance.duty_file(&self.host.run_dir).exists() {
            answer = self.ask_keeper(instance, &Request::Stop, self.limit).await;
        }
        // The end of a guard kills the server, which is a standby if there is none.
        match lease.filter(|it| Files::new(&self.host.run_dir).exists(&it.name())) {
            Some(lease) if answer == Answer::Done => self.stop_guard(&lease).await,
            Some(lease) => {
                self.stop_guard(&lease).await;
                answer
            }
            None => answer,
        }
    }

    /// Repeats the request if the keeper restarts.
    async fn ask_keeper(&self, instance: &Instance, request: &Request, limit: Duration) -> Answer {
        let directory = instance.directory(&self.host.run_dir);
        let ask = async {
            loop {
                if let Ok(mut replies) = Replies::to(&directory, request).await
                    && let Ok(reply) = replies.next().await
                {
                    return reply;
                }
                start_keeper(&self.host, instance).await;
                sleep(RECONNECT_INTERVAL).await;
            }
        };
        match timeout(limit, ask).await {
            Ok(Reply::Done | Reply::Status(Status::Running)) => Answer::Done,
            Ok(Reply::Status(Status::Stopped)) => Answer::Stopped,
            Ok(Reply::Refused(why) | Reply::Status(Status::Failed(why))) => Answer::Failed(why),
            Ok(Reply::Status(Status::Busy(why))) => Answer::Unknown(why),
            Ok(Reply::View(_) | Reply::Follow(_)) | Err(_) => {
                Answer::Unknown(format!("{} does not answer", instance.keeper_unit()))
            }
        }
    }
}
