//! A second client of a daemon that connects and disconnects at any time.
//!
//! It leaves cleanly, dies, or reads so slowly that the daemon disconnects it. The stack handles
//! all three cases in [`Stack::remove_session`]. While it is connected, the client must receive the
//! same notices in the same order as the first client, and nothing afterwards.
//!
//! [`Stack::remove_session`]: daemon::stack::Stack::remove_session

use std::collections::VecDeque;

use daemon::stack::command::SessionId;
use daemon::stack::effect::Notice;
use totem::{Kind, RingId};

/// Session of the permanent client.
pub const FIRST: SessionId = SessionId(1);

#[derive(Clone, Debug, Default)]
pub struct SecondClient {
    visits: u64,
    session: Option<SessionId>,
    /// Ring whose configuration must be the first notice.
    welcome: Option<RingId>,
    /// Notices that the first client has received and this one has not.
    owed: VecDeque<Notice>,
}

impl SecondClient {
    /// Connects the client while this ring is active. Returns the new session.
    pub fn come(&mut self, ring: Option<RingId>) -> SessionId {
        self.visits += 1;
        let session = SessionId(FIRST.0 + self.visits);
        self.session = Some(session);
        self.welcome = ring;
        session
    }

    /// Disconnects the client. Returns the session, if there was one.
    pub fn go(&mut self) -> Option<SessionId> {
        self.owed.clear();
        self.welcome = None;
        self.session.take()
    }

    /// The first client received this notice. Changes of keys go only to clients that track them.
    pub fn expect(&mut self, notice: &Notice) {
        if self.session.is_some() && !matches!(notice, Notice::Key(_)) {
            self.owed.push_back(notice.clone());
        }
    }

    /// A session other than that of the first client received this notice.
    ///
    /// # Errors
    /// Why this is wrong.
    pub fn on_notice(&mut self, to: SessionId, notice: &Notice) -> Result<(), String> {
        if self.session != Some(to) {
            return Err(format!("closed session {} received {notice:?}", to.0));
        }
        if let Some(ring) = self.welcome.take() {
            if let Notice::Configuration(now) = notice
                && (now.kind, now.ring) == (Kind::Regular, ring)
            {
                return Ok(());
            }
            return Err(format!("welcomed with {notice:?}, ring {ring} is in use"));
        }
        match self.owed.pop_front() {
            Some(expected) if expected == *notice => Ok(()),
            expected => Err(format!("received {notice:?}, the first client {expected:?}")),
        }
    }

    /// Checks that no notice is missing at the moment.
    ///
    /// # Errors
    /// The missing notice.
    pub fn check(&self) -> Result<(), String> {
        if let Some(ring) = self.welcome {
            return Err(format!("not informed that ring {ring} is in use"));
        }
        let missing = self.owed.front();
        missing.map_or(Ok(()), |notice| Err(format!("missed {notice:?}")))
    }
}

#[cfg(test)]
mod tests;
