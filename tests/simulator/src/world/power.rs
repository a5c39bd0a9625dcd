//! The client that requests the power state of silent members from their fence devices, and reports
//! them as off.

use confdb::Value;
use daemon::stack::command::{Command, MapCommand, RequestId, SessionId};
use daemon::stack::effect::{Effect, Reply};
use daemon::stack::map::{Found, TrackFilter, Which};

use super::World;

impl World {
    /// Subscribes to the silent members of a running daemon.
    pub fn track_silence(&mut self, node: usize) {
        let (map, key) = (Which::Keys, "runtime.silent.".to_owned());
        let filter =
            TrackFilter { map, key, prefix: true, added: true, changed: true, deleted: true };
        self.use_map(node, MapCommand::Track { track: 1, filter });
    }

    /// The number of the current silence of `about`, as the daemon of `node` shows it.
    pub fn silence(&mut self, node: usize, about: usize) -> Option<Value> {
        if !self.nodes[node].is_up() || self.nodes[node].is_paused() {
            return None;
        }
        let key = format!("runtime.silent.{}", self.nodes[about].id());
        let get = Command::Map(MapCommand::Get { map: Which::Keys, key });
        self.nodes[node].request(self.now, RequestId { session: SessionId(0), number: 0 }, get);
        let mut effects = Vec::new();
        self.nodes[node].drain(self.now, &mut effects).ok()?;
        effects.into_iter().find_map(|(effect, _)| {
            let Effect::Reply { reply: Reply::Map(Ok(Found::Value(value))), .. } = effect else {
                return None;
            };
            Some(value)
        })
    }

    /// Reports to the daemon of `node` that `about` was off during this silence.
    pub fn report_off(&mut self, node: usize, about: usize, silence: Value) {
        let key = format!("runtime.off.{}", self.nodes[about].id());
        self.trace.story(self.now, Some(node), || format!("sets {key}"));
        if self.nodes[about].is_up() {
            // A wrong report may cost a running node its membership.
            self.disturb();
            self.excuse();
            self.note_absence(about);
        }
        self.use_map(node, MapCommand::Set { map: Which::Keys, key, value: silence });
    }

    fn use_map(&mut self, node: usize, command: MapCommand) {
        if self.nodes[node].is_up() && !self.nodes[node].is_paused() {
            self.nodes[node].command(self.now, Command::Map(command));
            self.settle(node);
        }
    }
}
