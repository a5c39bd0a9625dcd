//! Control protocol of `rgmanager`: requests of the command-line tools, and the replies.
//!
//! Queries for the state are answered from memory, even without quorum.

use health::picture::is_there;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::machine::caveats::Caveat;
use crate::machine::readiness::Readiness;
use crate::machine::{Code, Condition, Explanation, Operation, Services};

/// Request to `rgmanager`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ControlRequest {
    /// Query the state of the services.
    Services,
    /// Subscribe to the state of the services: the current one and all changes, until the
    /// connection is closed.
    Follow,
    /// Change a service. The reply follows after the operation has finished.
    Do {
        /// Full name of the service. Empty for requests that concern a node.
        service: String,
        wish: Operation,
    },
}

/// Reply of `rgmanager`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// State of the services.
    Services(Box<ServiceView>),
    /// Result of an operation.
    Done {
        code: Code,
        /// Name of the node where the service is running. Empty if it is stopped.
        node: String,
    },
    /// The request was refused, for this reason.
    Refused(String),
    /// Subscription inside of the daemon. It is never serialised.
    #[serde(skip)]
    Follow(watch::Receiver<ServiceView>),
}

/// State of the services as this node sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceView {
    /// Id of this node.
    pub me: u32,
    /// Ids of the cluster members, as reported by the fence domain.
    pub members: Vec<u32>,
    /// Whether the cluster is quorate. If not, this is the last state before quorum was lost.
    pub acting: bool,
    /// Replicated state.
    pub services: Services,
}

impl ServiceView {
    /// Replaces the members with those of the cluster daemon, which are more recent, and also
    /// available without quorum.
    pub fn see(&mut self, nodes: &[client::Node]) {
        self.members = nodes.iter().filter(|it| is_there(it)).map(|it| it.id).collect();
        self.services.keep_members(&self.members);
    }

    /// State of a service for display.
    #[must_use]
    pub fn condition(&self, name: &str) -> Condition {
        self.services.condition(name, &self.members, self.acting)
    }

    /// The services as [`health`] judges them.
    #[must_use]
    pub fn facts(&self) -> Vec<health::Service> {
        self.services.facts(&self.members, self.acting)
    }

    /// Like [`ServiceView::facts`], with commands of `cluster` as the remedies.
    #[must_use]
    pub fn service_facts(&self) -> Vec<health::Service> {
        self.services.facts_in(&self.members, self.acting, ToString::to_string)
    }

    /// The most serious caveat of a successful `operation` on these services.
    #[must_use]
    pub fn caveat(&self, names: &[String], operation: Operation) -> Option<Caveat> {
        self.services.caveat(names, operation, &self.members)
    }

    /// The readiness of the standby nodes of a service, by their names. Without quorum, and of a
    /// lost node, nothing is known.
    #[must_use]
    pub fn readiness(&self, name: &str) -> Vec<(String, Readiness)> {
        let named = |(id, readiness)| {
            let is_known = self.acting && self.members.contains(&id);
            (
                self.services.policies().name(id),
                if is_known { readiness } else { Readiness::Unknown },
            )
        };
        self.services.readiness(name).into_iter().map(named).collect()
    }

    /// The event that a service waits for.
    #[must_use]
    pub fn wait(&self, name: &str) -> health::Wait {
        self.services.wait(name, &self.members)
    }

    /// Summary of a service in one line. See [`Services::summary`].
    #[must_use]
    pub fn summary(&self, name: &str) -> String {
        self.services.summary(name, &self.members, self.acting)
    }

    /// Explains where a service may run, what it is waiting for, and what an operator can do.
    #[must_use]
    pub fn explain(&self, name: &str) -> Explanation {
        self.services.explain(name, &self.members)
    }

    /// Lists the services that need an operator, one line each.
    #[must_use]
    pub fn hints(&self) -> Vec<String> {
        self.services.hints(&self.members, self.acting)
    }
}

/// Request with its reply channel.
pub type PendingRequest = runtime::control::PendingRequest<ControlRequest>;

/// Client connection to `rgmanager`.
pub type Asker = runtime::control::Asker<ControlRequest>;

/// File name of the socket in the run directory of the cluster daemon.
pub const SOCKET: &str = "rgmanager.sock";

impl runtime::control::Question for ControlRequest {
    type Answer = Answer;
    const DAEMON: &'static str = "rgmanager";
    const SOCKET: &'static str = SOCKET;
}

impl runtime::control::Answer for Answer {
    type View = ServiceView;

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view(view: ServiceView) -> Self {
        Self::Services(Box::new(view))
    }

    fn followed(self) -> Result<watch::Receiver<ServiceView>, Self> {
        if let Self::Follow(views) = self { Ok(views) } else { Err(self) }
    }
}
