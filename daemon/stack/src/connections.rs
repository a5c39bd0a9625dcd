//! Statistics of the connected clients, under the names that Corosync and CMAN use.
//!
//! The shell sends a new snapshot when a client asks for it, so the values are not updated
//! otherwise. Statistics of CMAN without a counterpart here are left out, such as the service id
//! and the number of retries.

use confdb::Value;
use confdb::path::is_name;

use super::command::SessionId;

/// Maximum length of the program name that is shown, characters.
const NAME: usize = 64;

/// One connected client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Connection {
    pub session: SessionId,
    /// Name from the greeting; empty until the client has sent it.
    pub name: String,
    /// Process id, as reported by the kernel.
    pub pid: u32,
    /// Requests received.
    pub requests: u64,
    /// Replies sent.
    pub responses: u64,
    /// Notifications sent.
    pub dispatched: u64,
    /// Length of the queue to the client.
    pub queued: u32,
    /// The client is blocked by flow control until the ring has room.
    pub held: bool,
    /// Number of times that flow control has blocked the client.
    pub holds: u64,
}

/// Snapshot of all connected clients.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Connections {
    /// Current connections, the oldest first.
    pub active: Vec<Connection>,
    /// Number of closed connections.
    pub closed: u64,
}

impl Connections {
    /// Removes a client that has disconnected.
    pub(super) fn remove_session(&mut self, session: SessionId) {
        self.active.retain(|connection| connection.session != session);
        self.closed += 1;
    }

    pub(super) fn count(&self) -> u64 {
        u64::try_from(self.active.len()).unwrap_or(u64::MAX)
    }

    /// Keys for the statistics map, with the names of Corosync. All connections belong to service
    /// 0.
    pub(super) fn keys(&self) -> Vec<(String, Value)> {
        let global = [("active", self.count()), ("closed", self.closed)];
        let global =
            global.map(|(name, count)| (format!("stats.ipcs.global.{name}"), Value::U64(count)));
        let mut keys = global.to_vec();
        for connection in &self.active {
            let (pid, number) = (connection.pid, connection.session.0);
            let key = |name: &str| format!("stats.ipcs.service0.{pid}.{number:#x}.{name}");
            keys.extend([
                (key("procname"), Value::from(connection.shown_name())),
                (key("requests"), Value::U64(connection.requests)),
                (key("responses"), Value::U64(connection.responses)),
                (key("dispatched"), Value::U64(connection.dispatched)),
                (key("queued"), Value::U32(connection.queued)),
                (key("flow_control"), Value::U32(connection.held.into())),
                (key("flow_control_count"), Value::U64(connection.holds)),
            ]);
        }
        keys
    }
}

impl Connection {
    /// Name of the object for this connection: program, process id and session id.
    pub(super) fn object(&self) -> String {
        format!("{}:{}:{}", self.shown_name(), self.pid, self.session.0)
    }

    /// Keys of the object for this connection.
    pub(super) fn keys(&self) -> [(&'static str, Value); 7] {
        use confdb::Value;
        [
            ("client_pid", Value::U32(self.pid)),
            ("responses", Value::U64(self.responses)),
            ("dispatched", Value::U64(self.dispatched)),
            ("requests", Value::U64(self.requests)),
            ("flow_control", Value::U32(self.held.into())),
            ("flow_control_count", Value::U64(self.holds)),
            ("queue_size", Value::U32(self.queued)),
        ]
    }

    /// The program name, shortened and limited to characters that are valid in an object name.
    fn shown_name(&self) -> String {
        // Each character is checked alone. That excludes the dot, which is valid only inside a
        // name.
        let fits = |c: char| if is_name(c.encode_utf8(&mut [0; 4])) { c } else { '_' };
        let name: String = self.name.chars().take(NAME).map(fits).collect();
        if name.is_empty() { "unknown".to_owned() } else { name }
    }
}

#[cfg(test)]
mod tests;
