//! Connects the state machine of the services to the process group of the managers.

use std::time::Duration;

use runtime::replica::{HANG_TIMEOUT, Shared};

use crate::machine::promotion::Message;
use crate::machine::{RULES, Services};

/// A step of the main loop reads all services. Results of jobs are collected for this time per
/// service, so that their cost does not grow with the number of services.
const BATCH_TIME: Duration = Duration::from_micros(200);

/// Maximum time for which results of jobs are collected.
const MAX_BATCH_TIME: Duration = Duration::from_millis(250);

impl Shared for Services {
    type Command = Message;
    const RULES: u32 = RULES;
    const MIN_RULES: u32 = 4;
    /// The services of an absent manager start elsewhere only with a proof of the fence domain.
    const FLUSH_TIMEOUT: Option<Duration> = Some(HANG_TIMEOUT);
    const HAS_HEARTBEAT: bool = true;

    fn show_unresponsive(&mut self, nodes: Vec<u32>) {
        self.unresponsive = nodes;
    }

    fn on_rules(&mut self, rules: u32) {
        Self::on_rules(self, rules);
    }

    fn on_view(&mut self, members: impl Iterator<Item = (u32, u32)>) {
        Self::on_view(self, members);
    }

    fn on_command(&mut self, from: u32, message: Message) {
        self.on_message(from, message);
    }

    fn snapshot_interval(&self) -> Duration {
        let count = u32::try_from(self.services().len()).unwrap_or(u32::MAX);
        BATCH_TIME.saturating_mul(count).min(MAX_BATCH_TIME)
    }
}
