//! Promotes and demotes the instance of a promotable clone (OCF actions `promote` and `demote`).
//!
//! Only the action `monitor` proves the role: exit status 8 is promoted, 0 is not promoted, and 7
//! is stopped. 190 is an instance that runs, and must not be promoted. An instance that cannot be
//! demoted is stopped, because another node waits for it.

use tokio::time::Instant;

use super::Runner;
use super::job::{Answer, JobAction};
use super::stop::STILL_RUNNING;
use crate::plan::{Resource, Role};

/// Stands for the action `promote` in the record of started resources, until it is complete or
/// undone. The server may complete the request of a killed agent, also under the next manager.
const PROMOTION: &str = "promotion";

const UNFINISHED: &str = "has not finished its promotion";

impl Runner {
    /// Starts an instance. One that comes up promoted, for example after a crash of its host, is
    /// demoted: the primary may be on another node by now.
    pub(super) async fn start_secondary(&self, instance: &Resource) -> Answer {
        // A running instance keeps its role.
        if self.observe(instance).await == Answer::Done {
            return Answer::Done;
        }
        let started = self.raise(instance).await;
        if matches!(started, Answer::Absent(_)) {
            return started;
        }
        let primary = Resource { role: Role::Primary, ..instance.clone() };
        let demoted = self.demote(&primary, true).await;
        if demoted != Answer::Done {
            return demoted;
        }
        // Some agents refuse to start an instance whose stored role is the primary.
        if self.observe(instance).await == Answer::Done { Answer::Done } else { failure(started) }
    }

    pub(super) async fn promote(&self, primary: &Resource) -> Answer {
        if self.observe(primary).await == Answer::Done {
            return Answer::Done;
        }
        // An instance that has died since its last check may have missed writes.
        match self.observe(&Resource { role: Role::Instance, ..primary.clone() }).await {
            Answer::Done => {}
            Answer::Stopped => return Answer::Failed("its instance does not run".to_owned()),
            other @ (Answer::Absent(_) | Answer::Failed(_) | Answer::Unknown(_)) => return other,
        }
        let clone = primary.clone_name().unwrap_or_default();
        if let Some(reason) = self.shared.veto(clone) {
            return Answer::Failed(format!("its agent forbids a promotion: {reason}"));
        }
        self.set_ran(clone, PROMOTION, true);
        let (answer, is_settled) = self.try_promotion(primary).await;
        self.set_ran(clone, PROMOTION, !is_settled);
        answer
    }

    /// Also returns whether the promotion is either complete or undone.
    async fn try_promotion(&self, primary: &Resource) -> (Answer, bool) {
        let until = Instant::now() + primary.limit("promote");
        let answer = match self.job(primary, JobAction::Other("promote")).run().await {
            Answer::Done if self.observe(primary).await == Answer::Done => {
                return (Answer::Done, true);
            }
            Answer::Done => Answer::Failed("its monitor does not report the promotion".to_owned()),
            Answer::Absent(why) => return (Answer::Absent(why), true),
            failed @ (Answer::Stopped | Answer::Failed(_) | Answer::Unknown(_)) => failed,
        };
        if Instant::now() >= until {
            return (answer, false);
        }
        // The promotion may be half done, in a way that the monitor does not report.
        let is_undone = self.job(primary, JobAction::Other("demote")).run().await == Answer::Done
            || self.stop_instance(primary, "was not demoted").await == Answer::Done;
        (answer, is_undone)
    }

    /// Corrects the answer of a probe: an unfinished promotion is not a stopped primary.
    pub(super) fn with_promotion(&self, resource: &Resource, answer: Answer) -> Answer {
        let clone = resource.clone_name().unwrap_or_default();
        if resource.role != Role::Primary || !self.has_run(clone, PROMOTION) {
            return answer;
        }
        self.set_ran(clone, PROMOTION, answer != Answer::Done);
        if answer == Answer::Stopped { Answer::Failed(format!("it {UNFINISHED}")) } else { answer }
    }

    /// Makes sure that the instance is not promoted. `ran` is whether it may have been promoted.
    pub(super) async fn demote(&self, primary: &Resource, ran: bool) -> Answer {
        let clone = primary.clone_name().unwrap_or_default();
        if self.has_run(clone, PROMOTION) {
            let stopped = self.stop_instance(primary, UNFINISHED).await;
            self.set_ran(clone, PROMOTION, stopped != Answer::Done);
            return stopped;
        }
        match self.observe(primary).await {
            Answer::Stopped => return Answer::Done,
            Answer::Absent(why) if !ran => return Answer::Absent(why),
            Answer::Done | Answer::Absent(_) | Answer::Failed(_) | Answer::Unknown(_) => {}
        }
        self.job(primary, JobAction::Other("demote")).run().await;
        if self.observe(primary).await == Answer::Stopped {
            return Answer::Done;
        }
        self.stop_instance(primary, "was not demoted").await
    }

    async fn stop_instance(&self, primary: &Resource, why: &str) -> Answer {
        (self.log)(&format!("{} {why}, stopping its instance", primary.id()));
        let stopped = self.halt(&Resource { role: Role::Instance, ..primary.clone() }, true).await;
        if stopped == Answer::Done && self.observe(primary).await == Answer::Done {
            return Answer::Failed(STILL_RUNNING.to_owned());
        }
        stopped
    }
}

/// The result of a start after which the instance does not run.
fn failure(started: Answer) -> Answer {
    if started == Answer::Done { Answer::Stopped } else { started }
}
