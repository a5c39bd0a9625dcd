//! Leader discovery: a leader announces a value such as its address, and any node follows the
//! leaders under a name.

use std::fmt;
use std::time::Duration;

use tokio::time::timeout_at;

use super::Leader;
use super::table::Table;
use crate::{Error, Replica};

/// Maximum size of an announced value, bytes.
const MAX_VALUE: usize = 1024;

/// A leader, as [`Leaders`] shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct LeaderInfo {
    pub node: u32,
    pub token: u64,
    /// The last argument of [`Leader::announce`]; `None` until this leader has called it.
    pub value: Option<String>,
}

impl Leader {
    /// Shows a value of up to 1 KiB to [`Node::leaders`](crate::Node::leaders) on all nodes, for
    /// example the address at which this leader serves. A further call replaces the value, and it
    /// ends with the leadership. Cancel safe, like a write.
    ///
    /// # Errors
    /// [`Error::Lost`] after the end of the leadership. [`Error::Invalid`] for a larger value, and
    /// with [`Safety::Fenced`](crate::Safety::Fenced). Those of [`Replica::submit`].
    pub async fn announce(&self, value: &str) -> Result<(), Error> {
        let text = "only a leader with Safety::Lease can announce a value";
        let table = self.table.as_ref().ok_or_else(|| Error::Invalid(text.to_owned()))?;
        if value.len() > MAX_VALUE {
            let size = value.len();
            let text = format!("the value has {size} bytes, at most {MAX_VALUE} are possible");
            return Err(Error::Invalid(text));
        }
        while self.is_valid() {
            let command =
                table.read_local(|it| it.announce(&self.name, table.node, self.token, value));
            // The command has no effect if another one has changed the same record first.
            if table.submit(command).await?.is_some() {
                remove_obsolete(table, &self.name).await;
                return Ok(());
            }
        }
        Err(Error::Lost)
    }
}

/// Removes replaced values, and those of earlier leaders. The next call repeats a failed attempt.
pub(super) async fn remove_obsolete(table: &Replica<Table>, name: &str) {
    for command in table.read_local(|table| table.obsolete_values(name)) {
        if table.submit(command).await.is_err() {
            return;
        }
    }
}

/// A subscription to the holders of a lease, from [`Node::leaders`](crate::Node::leaders). It keeps
/// the node running.
pub struct Leaders {
    table: Replica<Table>,
    name: String,
    /// The last result, if there was one.
    last: Option<Option<LeaderInfo>>,
}

impl Leaders {
    pub(crate) fn new(table: Replica<Table>, name: &str) -> Self {
        Self { table, name: name.to_owned(), last: None }
    }

    /// Waits until the lease table is ready, and returns the leader. Then waits until the leader or
    /// its value is another one. A slow caller skips the states in between. Cancel safe.
    ///
    /// `None` means that the name is free, or that this node has seen no renewal for 110 % of the
    /// lease: the leader has failed, or this node is cut off. The result informs, and does not
    /// exclude: a leader may have ended already.
    ///
    /// # Errors
    /// The error that has stopped the lease table.
    pub async fn next(&mut self) -> Result<Option<LeaderInfo>, Error> {
        let Self { table, name, last } = self;
        if last.is_none() {
            table.ready().await?;
        }
        loop {
            let changed = table.changed();
            table.check()?;
            let observe = |it: &Table| Some((it.leader(name), it.observe(name, Duration::ZERO)?.1));
            let Some((leader, expiry)) = table.read_local(observe) else {
                changed.await;
                continue;
            };
            let leader = leader.filter(|_| table.host.now() < expiry);
            if last.as_ref() != Some(&leader) {
                return Ok(last.insert(leader).clone());
            } else if leader.is_some() {
                // The next round reads the clock.
                let _ = timeout_at(table.host.instant(expiry), changed).await;
            } else {
                changed.await;
            }
        }
    }
}

impl fmt::Debug for Leaders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leaders").field("name", &self.name).finish_non_exhaustive()
    }
}
