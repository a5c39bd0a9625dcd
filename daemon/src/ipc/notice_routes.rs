//! Routes of notices: a client may receive its notices on a second connection, so that replies are
//! not queued behind them.
//!
//! The second connection has to present the key of the first one, and must belong to the same user.
//! It cannot have such a connection itself.

use std::collections::BTreeMap;

use super::session::Key;
use crate::stack::command::SessionId;

/// Connections by key, and the pairs that they form.
#[derive(Debug, Default)]
pub(super) struct NoticeRoutes {
    keys: BTreeMap<Key, SessionId>,
    sessions: BTreeMap<SessionId, Connection>,
}

/// A connection.
#[derive(Debug)]
struct Connection {
    key: Key,
    uid: u32,
    /// The other connection of the pair, and the role of this one.
    pair: Option<(SessionId, Role)>,
}

/// Role of a connection in a pair.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    /// Sends requests and receives replies.
    Requests,
    /// Receives the notices.
    Notices,
}

/// Why two connections cannot form a pair.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum PairError {
    /// Also for the key of another user, so that the message does not help to guess a key.
    #[error("this user has no connection with this key")]
    UnknownKey,
    #[error("a connection cannot receive its own notices separately")]
    SameConnection,
    #[error("another connection already receives its notices")]
    HasReceiver,
    #[error("it receives the notices of another connection")]
    IsReceiver,
}

impl NoticeRoutes {
    /// Adds a connection.
    pub(super) fn arrived(&mut self, session: SessionId, key: Key, uid: u32) {
        self.keys.insert(key, session);
        self.sessions.insert(session, Connection { key, uid, pair: None });
    }

    /// Removes a connection. Returns the other one of the pair, which must be closed too.
    pub(super) fn remove_session(&mut self, session: SessionId) -> Option<SessionId> {
        let connection = self.sessions.remove(&session)?;
        self.keys.remove(&connection.key);
        let (other, _) = connection.pair?;
        // When the other one is closed later, there is no pair any more.
        if let Some(other) = self.sessions.get_mut(&other) {
            other.pair = None;
        }
        Some(other)
    }

    /// Sends the notices of the connection with this key to `notices` instead.
    pub(super) fn listen(&mut self, notices: SessionId, key: &[u8]) -> Result<(), PairError> {
        let requests = Key::try_from(key).ok().and_then(|key| self.keys.get(&key).copied());
        let requests = requests.ok_or(PairError::UnknownKey)?;
        let uid = |session| self.sessions.get(session).map(|connection| connection.uid);
        if uid(&requests) != uid(&notices) {
            return Err(PairError::UnknownKey);
        }
        if requests == notices {
            return Err(PairError::SameConnection);
        }
        for session in [requests, notices] {
            match self.sessions.get(&session).and_then(|connection| connection.pair) {
                None => {}
                Some((_, Role::Requests)) => return Err(PairError::HasReceiver),
                Some((_, Role::Notices)) => return Err(PairError::IsReceiver),
            }
        }
        for (session, pair) in
            [(requests, (notices, Role::Requests)), (notices, (requests, Role::Notices))]
        {
            if let Some(connection) = self.sessions.get_mut(&session) {
                connection.pair = Some(pair);
            }
        }
        Ok(())
    }

    /// The connection that receives the notices of this one, which may be itself.
    pub(super) fn receiver(&self, session: SessionId) -> SessionId {
        match self.sessions.get(&session).and_then(|connection| connection.pair) {
            Some((other, Role::Requests)) => other,
            Some((_, Role::Notices)) | None => session,
        }
    }

    /// The other connection of the pair.
    pub(super) fn other(&self, session: SessionId) -> Option<SessionId> {
        self.sessions.get(&session)?.pair.map(|(other, _)| other)
    }
}

#[cfg(test)]
mod tests;
