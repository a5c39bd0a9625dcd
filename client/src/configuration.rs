//! The configuration in use, and activating a new version on all nodes.
//!
//! The client never reads the configuration file. The daemon reads it from its configured source.

use bytes::Bytes;

use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
use crate::proto::{self, reply, request};

/// The configuration that a node uses, independent of its file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Running {
    /// Version of the configuration.
    pub version: u64,
    /// Text that all nodes share; empty if the node was started without a configuration.
    pub text: Bytes,
    /// Name of the answering node.
    pub node: String,
    /// Id of the cluster.
    pub cluster_id: u16,
}

/// Result of a reload or of a dry run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reloaded {
    /// Version that all nodes use now, or would use.
    pub version: u64,
    /// Probable mistakes in the configuration, one line each.
    pub warnings: Vec<String>,
    /// Why the file of this node is not up to date yet.
    pub unwritten: Option<String>,
    /// Differences to the present configuration; only for a dry run.
    pub difference: Option<Difference>,
}

/// Differences between two configurations.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Difference {
    /// Text for people.
    pub text: String,
    /// The same as a JSON object.
    pub json: String,
}

impl Connection {
    /// Returns the configuration that the daemon uses.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission, because the text may contain
    /// passwords.
    pub fn running(&mut self) -> Result<Running, Error> {
        let answer = self.request(request::What::Configuration(proto::GetConfiguration {}))?;
        let reply::What::Running(running) = answer else {
            return Err(wrong_reply("configuration"));
        };
        let proto::Running { version, text, node, cluster_id } = running;
        let cluster_id = crate::cman::cluster_id(cluster_id)?;
        Ok(Running { version, text, node, cluster_id })
    }

    /// Activates the configuration that this node can read on all nodes, if its version is at least
    /// `least` and newer than the one in use. Returns when all nodes use it and the file of this
    /// node is up to date. With `dry_run` nothing is changed, and the result shows the differences.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission, for an invalid configuration
    /// (`Reason::InvalidConfiguration`), when the nodes cannot or must not use it
    /// (`Reason::NotReloaded`), and during another change (`Reason::TryAgain`). Nothing was changed
    /// then.
    pub fn reload(&mut self, least: u64, dry_run: bool) -> Result<Reloaded, Error> {
        Ok(self.ask_to_reload(proto::Reload { least, dry_run, force: false })?.into())
    }

    /// Like [`Connection::reload`], even if the nodes have no quorum or lose it by the change. Only
    /// for operators who have checked that no other node of the cluster is running.
    ///
    /// # Errors
    /// As [`Connection::reload`].
    pub fn force_reload(&mut self, least: u64) -> Result<Reloaded, Error> {
        Ok(self.ask_to_reload(proto::Reload { least, dry_run: false, force: true })?.into())
    }

    /// Like [`Connection::reload`] with `dry_run`, but also returns the text that would be in use.
    ///
    /// # Errors
    /// As [`Connection::reload`].
    pub fn preview(&mut self, least: u64) -> Result<(Reloaded, Bytes), Error> {
        self.preview_of(proto::Reload { least, dry_run: true, force: false })
    }

    /// Like [`Connection::preview`], for [`Connection::force_reload`].
    ///
    /// # Errors
    /// As [`Connection::reload`].
    pub fn preview_forced(&mut self, least: u64) -> Result<(Reloaded, Bytes), Error> {
        self.preview_of(proto::Reload { least, dry_run: true, force: true })
    }

    fn preview_of(&mut self, what: proto::Reload) -> Result<(Reloaded, Bytes), Error> {
        let mut reloaded = self.ask_to_reload(what)?;
        let text = std::mem::take(&mut reloaded.text);
        Ok((reloaded.into(), text))
    }

    fn ask_to_reload(&mut self, what: proto::Reload) -> Result<proto::Reloaded, Error> {
        let answer = self.request(request::What::Reload(what))?;
        let reply::What::Reloaded(reloaded) = answer else { return Err(wrong_reply("reload")) };
        Ok(reloaded)
    }
}

impl From<proto::Reloaded> for Reloaded {
    fn from(received: proto::Reloaded) -> Self {
        let proto::Reloaded { version, warnings, unwritten, difference, text: _ } = received;
        let unwritten = Some(unwritten).filter(|why| !why.is_empty());
        let shown = |proto::Difference { text, json }| Difference { text, json };
        Self { version, warnings, unwritten, difference: difference.map(shown) }
    }
}
