//! Connects the state machine of the services to the process group of the managers.

use std::ops::Deref;
use std::time::Duration;

use runtime::replica::{HANG_TIMEOUT, Shared};
use serde::{Deserialize, Serialize};

use crate::machine::promotion::Message;
use crate::machine::{Command, RULES, RULES_3, Services};

/// A step of the main loop reads all services. Results of jobs are collected for this time per
/// service, so that their cost does not grow with the number of services.
const BATCH_TIME: Duration = Duration::from_micros(200);

/// Maximum time for which results of jobs are collected.
const MAX_BATCH_TIME: Duration = Duration::from_millis(250);

/// A replica that knows only [`Command`], as in release 0.4.
impl Shared for Services {
    type Command = Command;
    const RULES: u32 = RULES_3;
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

    fn on_command(&mut self, from: u32, command: Command) {
        Self::on_command(self, from, command);
    }

    fn snapshot_interval(&self) -> Duration {
        let count = u32::try_from(self.services().len()).unwrap_or(u32::MAX);
        BATCH_TIME.saturating_mul(count).min(MAX_BATCH_TIME)
    }
}

/// The replica of `rgmanager`, which applies every [`Message`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Replicated(Services);

impl Deref for Replicated {
    type Target = Services;

    fn deref(&self) -> &Services {
        &self.0
    }
}

impl Shared for Replicated {
    type Command = Message;
    const RULES: u32 = RULES;
    const FLUSH_TIMEOUT: Option<Duration> = Services::FLUSH_TIMEOUT;
    const HAS_HEARTBEAT: bool = Services::HAS_HEARTBEAT;

    fn show_unresponsive(&mut self, nodes: Vec<u32>) {
        self.0.show_unresponsive(nodes);
    }

    fn on_rules(&mut self, rules: u32) {
        self.0.on_rules(rules);
    }

    fn on_view(&mut self, members: impl Iterator<Item = (u32, u32)>) {
        self.0.on_view(members);
    }

    fn on_command(&mut self, from: u32, message: Message) {
        self.0.on_message(from, message);
    }

    fn snapshot_interval(&self) -> Duration {
        self.0.snapshot_interval()
    }
}
