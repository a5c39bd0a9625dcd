//! The limits of a successful request: absent nodes that are not fenced, and copies of a service.

use std::fmt;

use super::{LocalState, Operation, Services};

/// Why a request counts as failed, and has to be repeated. Each variant has the name of that node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Caveat {
    /// Nothing proves that the service has stopped there.
    MayRun(String),
    /// A copy has failed to stop there. The node probes it every minute.
    NotStopped(String),
    /// A probe has found the whole service there, and the cluster leaves that copy alone.
    Runs(String),
    /// In two-node mode a lost node is quorate too, and its state may replace this one.
    Apart(String),
}

impl Caveat {
    /// The advice for the operator.
    #[must_use]
    pub fn remedy(&self) -> String {
        match self {
            Self::NotStopped(_) => "stop it by hand, wait a minute, and run this again; \
                or repair its stop, and enable and disable the service"
                .to_owned(),
            Self::Runs(_) => {
                "to stop that copy, enable the service and disable it again".to_owned()
            }
            Self::MayRun(node) | Self::Apart(node) => {
                format!("run this again when {node} is fenced, or its rgmanager is back")
            }
        }
    }
}

impl fmt::Display for Caveat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MayRun(node) => {
                write!(f, "nothing proves that the service has stopped on {node}")
            }
            Self::NotStopped(node) => {
                write!(f, "a copy of the service could not be stopped on {node}")
            }
            Self::Runs(node) => write!(f, "the last probe has found the service running on {node}"),
            Self::Apart(node) => {
                write!(f, "{node} is not fenced, so its return can undo this change")
            }
        }
    }
}

impl Services {
    /// The most serious caveat of `operation` on the services `names`. `members` are the ids of the
    /// cluster members.
    pub(crate) fn caveat(
        &self,
        names: &[String],
        operation: Operation,
        members: &[u32],
    ) -> Option<Caveat> {
        let is_absent = |id: &&u32| {
            let is_off = self.nodes.get(id).is_some_and(|node| node.off.is_some());
            !is_off && !self.present.contains_key(id)
        };
        let stops = matches!(operation, Operation::Disable | Operation::Stop);
        let is_lasting = !matches!(operation, Operation::Restart | Operation::Repair);
        let caveat = |id: &u32| {
            let mut services = names.iter().filter_map(|name| self.services.get(name));
            if stops && services.any(|it| it.local_states.get(id) != Some(&LocalState::Clean)) {
                return Some(Caveat::MayRun(self.policies.name(*id)));
            }
            let is_rival = is_lasting && self.policies.contest && !members.contains(id);
            is_rival.then(|| Caveat::Apart(self.policies.name(*id)))
        };
        let copies = names.iter().filter(|_| stops).filter_map(|name| self.caveat_of_copies(name));
        self.policies.nodes.keys().filter(is_absent).filter_map(caveat).chain(copies).min()
    }

    /// The most serious copy of a service that should have stopped.
    #[must_use]
    pub fn caveat_of_copies(&self, name: &str) -> Option<Caveat> {
        let service = self.services.get(name)?;
        let caveat = |id: &u32| {
            let state = service.local_states.get(id);
            if self.has_failed_stop(name, *id) || matches!(state, Some(LocalState::Stuck(_))) {
                return Some(Caveat::NotStopped(self.policies.name(*id)));
            }
            (state == Some(&LocalState::Runs)).then(|| Caveat::Runs(self.policies.name(*id)))
        };
        self.policies.nodes.keys().filter(|id| service.owner != Some(**id)).filter_map(caveat).min()
    }
}
