//! Decides whether `dlm_controld` may recover the locks of a lost node, so that a cluster file
//! system (GFS2) continues.
//!
//! The kernel of a lost node may still write with the locks that it held. So success needs a proof
//! of the fence domain that the node has stopped. This proof must cover the node's boot at the time
//! of the loss:
//!
//! - A node that returns after a reboot has another boot id.
//! - A proof from before the node's last return is obsolete, even if the replica of this node has
//!   not noticed the return yet.
//! - A clean departure from the fence domain counts only for nodes that were away before the lock
//!   manager started here (startup fencing). A node that was lost with file systems mounted has not
//!   left them, whatever its daemons did.
//!
//! `dlm_controld` itself withdraws a request when the node rejoins its group without old locks.

use crate::domain::{Domain, Evidence, Node, Proof};
use crate::shell::control::View;

/// Maximum difference between the clocks of two nodes, in seconds.
const CLOCK_SKEW: i64 = 60;

/// Time in seconds between the loss of a node by the cluster and its detection by `dlm_controld`.
const DETECTION: i64 = 60;

/// A node that `dlm_controld` has lost.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lost {
    /// Node id.
    pub node: u32,
    /// Unix time of the loss by the clock of this host.
    pub fail_time: i64,
    /// Boot of the node at the time of the loss, once the domain has been seen.
    boot: Option<String>,
}

/// Membership of the node, as the cluster daemon of this host reports it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Membership {
    /// The node is in the ring.
    pub member: bool,
    /// Unix time when the node last joined; `None` if that is not in the history.
    pub joined: Option<i64>,
    /// Unix time when the node last left; `None` if that is not in the history.
    pub left: Option<i64>,
}

/// Next step of `dlm_fenced`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NextStep {
    /// The node has stopped, for this reason.
    Stopped(String),
    /// There is no proof yet, for this reason.
    Wait(String),
    /// The domain waits for a restart of the cluster daemon on the node, as this text says. If that
    /// node has locks, it cannot return, and the domain has to be told.
    Return(String),
    /// The domain does not fence the node by itself, and has to be asked. The boot id may be empty.
    Fence { boot: String, why: String },
}

/// Invalid input from `dlm_controld`.
#[derive(Debug, thiserror::Error)]
pub enum InputError {
    #[error(
        "action {0:?} is not supported: remove unfence_all from dlm.conf, fenced restores the \
         access of this node itself"
    )]
    Action(String),
    #[error("the input has no line {0}")]
    Missing(&'static str),
    #[error("{0:?} is not a node id")]
    Node(String),
    #[error("{0:?} is not a Unix time")]
    Time(String),
}

impl Lost {
    /// Parses the input of a fence agent. Unknown lines are ignored.
    ///
    /// # Errors
    /// A value is missing or invalid, or something else than fencing is requested.
    pub fn parse(input: &str) -> Result<Self, InputError> {
        let value = |name: &str| {
            let values = input.lines().filter_map(|line| line.trim().split_once('='));
            values.filter(|(key, _)| key.trim() == name).map(|(_, value)| value.trim()).next_back()
        };
        if let Some(action) = value("action").filter(|it| !["off", "reboot"].contains(it)) {
            return Err(InputError::Action(action.to_owned()));
        }
        let node = value("node").ok_or(InputError::Missing("node=ID"))?;
        let node = node.parse().map_err(|_| InputError::Node(node.to_owned()))?;
        let time = value("fail_time").ok_or(InputError::Missing("fail_time=SECONDS"))?;
        let fail_time = time.parse().map_err(|_| InputError::Time(time.to_owned()))?;
        Ok(Self { node, fail_time, boot: None })
    }

    /// Judges a state of the fence domain.
    pub fn judge(&mut self, view: &View, membership: Membership) -> NextStep {
        let wait = |why: &str| NextStep::Wait(why.to_owned());
        if !view.joined {
            return wait("this node is not in the fence domain: fence_tool join");
        }
        if !view.acting {
            return wait("this node has no quorum");
        }
        let Some(node) = view.domain.nodes().get(&self.node) else {
            return wait("the fence domain does not know the node yet");
        };
        if node.member != membership.member {
            return wait("the fence domain is about to notice a change of the members");
        }
        let boot = self.boot.get_or_insert_with(|| node.boot.clone()).clone();
        if let Some(proof) = self.proof(&view.domain, node, &boot, membership) {
            return NextStep::Stopped(proof);
        }
        let Node { name, victim, .. } = node;
        let quoted = text::operand(name);
        if let Some(victim) = victim {
            if victim.attempt == 0 && node.restart_grace > 0 {
                return NextStep::Return(format!("{name} may return after a restart of clusterd"));
            }
            let failed =
                if victim.attempt > 0 { "could not be fenced yet" } else { "is being fenced" };
            return NextStep::Wait(format!(
                "{name} {failed}; if you have made sure that it is off: \
                 cluster fence confirm {quoted}"
            ));
        }
        if membership.member {
            return NextStep::Wait(format!(
                "{name} is a member of the cluster without dlm_controld; on {name}: systemctl \
                 start dlm; or fence it: fence_node {quoted}"
            ));
        }
        let why = format!(
            "the fence domain is asked to fence {name}; if you have made sure that it is off: \
             cluster fence confirm {quoted}"
        );
        NextStep::Fence { boot, why }
    }

    /// Returns the proof that the node has stopped since it was lost, if there is one.
    fn proof(
        &self,
        domain: &Domain,
        node: &Node,
        boot: &str,
        membership: Membership,
    ) -> Option<String> {
        let name = &node.name;
        let in_boot = || domain.evidence(self.node, boot, true).filter(|_| !boot.is_empty());
        if membership.member {
            // The node has returned. Only the end of its boot at the time of the loss counts.
            return in_boot().map(|_| format!("{name} has rebooted since"));
        }
        let evidence = in_boot().or_else(|| domain.evidence(self.node, "", true));
        let proven = node.safe.as_ref().map(|safe| i64::try_from(safe.at).unwrap_or(0));
        let is_new =
            proven.zip(membership.joined).is_none_or(|(at, joined)| at + CLOCK_SKEW >= joined);
        match evidence {
            Some(Evidence::Fenced(by)) if is_new => {
                let by = domain.nodes().get(&by).map_or("another node", |node| &*node.name);
                return Some(format!("{name} was fenced by {by}"));
            }
            Some(Evidence::Acknowledged) if is_new => {
                return Some(format!("an operator has confirmed that {name} is off"));
            }
            Some(Evidence::Rebooted) if is_new => return Some(format!("{name} has rebooted")),
            Some(_) | None => {}
        }
        let took_part = membership.left.is_some_and(|left| left >= self.fail_time - DETECTION);
        let left = node.safe.as_ref().is_some_and(|safe| safe.proof == Proof::Left);
        let away = left && node.is_safe() || evidence == Some(Evidence::Away);
        (away && !took_part).then(|| format!("{name} had left before the lock manager started"))
    }
}

#[cfg(test)]
mod tests;
