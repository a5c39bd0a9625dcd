//! State of all network links, as each node of the ring reports it.
//!
//! Links of a node that has not reported are `None`, not assumed to work.

use crate::cman::Link;
use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
use crate::proto::{self, reply, request};

/// The links of one node to the other nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeLinks {
    /// Node id.
    pub node: u32,
    /// Release of the node's daemon, such as `1.2.3`; `None` until the node has reported it.
    pub release: Option<String>,
    /// Whether this release can report its links. While any node cannot, only the links of the
    /// answering node are available.
    pub able: bool,
    /// Links by ascending number and id of the other node; `None` until the node has reported them.
    pub links: Option<Vec<Link>>,
}

impl Connection {
    /// Returns the links of every node of the ring, by ascending id. Needs no permission.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn links(&mut self) -> Result<Vec<NodeLinks>, Error> {
        Ok(self.links_and_warnings()?.0)
    }

    /// Like [`Connection::links`], but also returns warnings about links of the answering node that
    /// can fail together, one line for each reason.
    ///
    /// # Errors
    /// As [`Connection::links`].
    pub fn links_and_warnings(&mut self) -> Result<(Vec<NodeLinks>, Vec<String>), Error> {
        let answer = self.request(request::What::Links(proto::GetLinks {}))?;
        let reply::What::Links(links) = answer else { return Err(wrong_reply("links")) };
        Ok((links.nodes.into_iter().map(NodeLinks::from).collect(), links.warnings))
    }
}

impl From<proto::NodeLinks> for NodeLinks {
    fn from(node_links: proto::NodeLinks) -> Self {
        let proto::NodeLinks { node, release, able, told, links } = node_links;
        let links = told.then(|| links.into_iter().map(Link::from).collect());
        Self { node, release: Some(release).filter(|text| !text.is_empty()), able, links }
    }
}
