//! Keeps a manager out of its group while a member has rules that it does not support.
//!
//! The manager leaves the group. As a member without the state, it could be chosen to send the
//! state to others. To the remaining members it has crashed on a running host, which proves
//! nothing: its services and locks stay there. It stops nothing for the refusal, but still reports
//! the loss of quorum. When the old member has gone, it joins again like a manager that has
//! started.

use std::fmt;
use std::time::{Duration, Instant};

use client::faults::{Fault, FaultKind};
use client::{Connection, Error, Member};

use super::{Shared, Standing, common_rules};

/// Interval for querying the members of the group. Only a member is notified of their changes.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A member of the group whose rules are older than [`Shared::MIN_RULES`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OldManager {
    pub node: u32,
}

impl OldManager {
    pub(super) fn among<S: Shared>(members: &[Member]) -> Option<Self> {
        let old = members.iter().find(|member| common_rules([member.pid]) < S::MIN_RULES)?;
        Some(Self { node: old.node })
    }
}

impl fmt::Display for OldManager {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            to,
            "the manager on node {} is older than release 0.5: upgrade it to 0.5 first, or stop \
             the cluster and upgrade all nodes",
            self.node
        )
    }
}

/// A manager outside of its group.
pub(super) struct Refusal<'g> {
    connection: Connection,
    group: &'g [u8],
    /// Name of the manager.
    name: &'g str,
    me: Member,
}

impl<'g> Refusal<'g> {
    pub(super) fn new(
        mut connection: Connection,
        group: &'g [u8],
        name: &'g str,
        me: Member,
    ) -> Result<Self, Error> {
        connection.watch(true)?;
        Ok(Self { connection, group, name, me })
    }

    /// The standing of the manager; `None` if it may join again.
    pub(super) fn standing<S: Shared>(&mut self) -> Result<Option<Standing>, Error> {
        if !self.connection.status()?.quorum.quorate {
            return Ok(Some(Standing::Lost));
        }
        let members = self.connection.group_members(self.group)?;
        Ok(match OldManager::among::<S>(&members) {
            Some(old) => {
                self.report(old)?;
                Some(Standing::Refusing(old))
            }
            // The daemon has not yet removed the last connection of this manager.
            None if members.contains(&self.me) => Some(Standing::Outside),
            None => None,
        })
    }

    /// Shows the refusal in the status of all nodes, until the connection is closed.
    fn report(&mut self, old: OldManager) -> Result<(), Error> {
        let fault = Fault::new(FaultKind::OldManager, "").about(old.node);
        match self.connection.report_faults(self.name, vec![fault]) {
            Err(why) if !why.is_harmless() => Err(why),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Waits until the next query is due, or the membership or the quorum changes.
    pub(super) fn wait(&mut self) -> Result<(), Error> {
        self.connection.notice(Some(Instant::now() + POLL_INTERVAL)).map(drop)
    }
}
