//! The settings for guests, and the start of one.

use super::Builder;
use crate::configuration::check;
use crate::host::system::System;
use crate::node::Options;
use crate::{Error, Node};

impl Builder {
    /// Lets this voter serve [guests](Builder::start_guest). It then listens on the TCP port with
    /// the number of its UDP port. **Any program with the key can be a guest**, and can read, write
    /// and lead. Set this on all voters, so that a guest survives the loss of one.
    pub const fn admit_guests(mut self) -> Self {
        self.local.admits_guests = true;
        self
    }

    /// Starts a guest: a member without a vote, which is in no list. It reads, writes, watches and
    /// leads through a voter that has [`Builder::admit_guests`]. It keeps its replicas in memory
    /// and opens no port, so the settings for directories, local ports and the witness are unused.
    ///
    /// The id is only a label, for example in [`LeaderInfo`](crate::LeaderInfo). Guests can share
    /// one, and still exclude each other as leaders. The call does not wait for a voter:
    /// [`Node::ready`] does. Cancel safe.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a setting, and if the id is 0 or that of a voter. [`Error::Io`] if
    /// the system is not Linux.
    pub async fn start_guest(self, id: u32) -> Result<Node, Error> {
        self.check()?;
        let configuration = &self.configuration;
        check(configuration)?;
        if configuration.voters.is_empty() {
            return Err(Error::Invalid("a guest needs the list of the voters".to_owned()));
        } else if id == 0 || configuration.voters.contains_key(&id) {
            let text = format!("a guest needs an id from 1 that no voter has, not {id}");
            return Err(Error::Invalid(text));
        }
        let system = System::guest(configuration, &self.key, self.local.next_key.as_ref())?;
        let options = Options { is_guest: true, ..self.options };
        let node = Node::new(system.into_host(), id, &configuration.cluster, options).await?;
        Ok(node.with_admin(None).await)
    }
}
