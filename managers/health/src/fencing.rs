//! Problems that `fenced` reports: nodes that could not be fenced, or whose fencing would fail.

use serde::{Deserialize, Serialize};
use text::quote;

use crate::code::Code;
use crate::problem::{Found, List};
use crate::remedy::Remedy;

/// Condition for the command that confirms that a node is off. Only an operator can verify that.
pub const MADE_SURE: &str = "once you have made sure that it is off";

/// Problem of a node without a fence method. Daemons of all releases send exactly this value, so
/// it is a constant of their protocol.
pub const NO_METHOD: &str = "no fence method: when it is lost, its services stay where they are \
                             until an operator runs 'fence_tool confirm'";

/// The way to a failover without a fence device.
pub const LEASE: &str =
    "or, for addresses and units: cluster service change SERVICE --takeover lease";

/// Command that adds a device for a node. The operator replaces the words in capital letters.
#[must_use]
pub fn command_to_add_device(node: &str, is_guest: bool) -> String {
    let (agent, port) =
        if is_guest { ("HYPERVISOR_AGENT", ":GUEST") } else { ("fence_ipmilan", "") };
    let node = quote(node);
    format!("cluster fence add NAME --agent {agent} --node {node}{port} ip=ADDRESS username=USER")
}

/// The result of a check of fence devices, without the command of CMAN's tools in [`NO_METHOD`].
#[must_use]
pub fn trouble_text(trouble: &str) -> &str {
    let no_method = "no fence method: when it is lost, its services stay where they are until an \
                     operator confirms that it is off";
    if trouble == NO_METHOD { no_method } else { trouble }
}

/// A node of the fence domain, as `fence_tool ls --json` lists it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FencedNode {
    pub name: String,
    /// The node is in the domain.
    pub joined: bool,
    /// Reason for fencing the node, as text that follows its name. Empty if it need not be fenced.
    pub lost: String,
    /// The node is being fenced. Before, the domain waits for the configured delays.
    pub begun: bool,
    /// Number of failed attempts to fence the node.
    pub failures: u32,
    /// Output of the fence agents at the last failed attempt, in one line.
    pub output: String,
    /// Seconds that the node has to rejoin, after it announced a restart of its cluster daemon.
    pub restart_grace: u32,
    /// The node runs services, and its `fenced` is not in the domain.
    pub outside: bool,
    /// Why the fence devices of the node would fail; empty if they work.
    pub trouble: String,
    /// The node is a virtual machine.
    pub guest: bool,
    /// The cluster has seen the node after its fencing, and it has not joined the domain since.
    pub heard_after_fencing: bool,
}

impl FencedNode {
    /// The same node in a cluster whose leases take the place of its fencing.
    #[must_use]
    pub fn without_fencing(self) -> Self {
        let Self { name, joined, outside, guest, .. } = self;
        Self { name, joined, outside, guest, ..Self::default() }
    }

    fn has_no_method(&self) -> bool {
        self.trouble == NO_METHOD
    }

    /// Describes how the cluster is about to fence a lost node. `None` if an operator has to help:
    /// fencing has failed, or there is no fence method.
    pub(crate) fn pending_fencing(&self) -> Option<String> {
        let Self { name, joined, lost, begun, failures, restart_grace, .. } = self;
        // The fence domain may notice the loss later than the service managers.
        if lost.is_empty() && !joined || *failures > 0 || self.has_no_method() {
            return None;
        }
        Some(match restart_grace {
            _ if *begun => format!("{name} is being fenced"),
            0 => format!("{name} will be fenced shortly"),
            grace => format!("{name} is fenced if it does not join again within {grace} s"),
        })
    }

    /// The problem and its remedy in one line, for the log and for `cman_tool status`.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let Self { name, lost, begun, output, restart_grace, trouble, .. } = self;
        if self.failures > 0 {
            return Some(format!(
                "{name} {lost} and may still run: it could not be stopped ({output}), and is tried \
                 again; if you have made sure that it is off: {}",
                Remedy::Confirm(name.clone()).for_cman()
            ));
        }
        if !lost.is_empty() {
            return (*restart_grace > 0 && !begun).then(|| {
                format!(
                    "{name} restarts its cluster daemon while its services keep running; it is \
                     fenced if it does not join again within {restart_grace} s"
                )
            });
        }
        if self.outside {
            return Some(format!(
                "{name} runs services outside of the fence domain; on {name}: systemctl restart \
                 fenced"
            ));
        }
        (self.joined && !trouble.is_empty())
            .then(|| format!("{name} could not be stopped if it were lost: {trouble}"))
    }
}

/// The problem of a node. `since` is the time when the node was lost.
pub(crate) fn problem(node: &FencedNode, since: Option<i64>) -> List {
    let FencedNode { name, lost, begun, output, restart_grace, trouble, .. } = node;
    let found = |code: Code, predicate: &str, why: String, remedy: String| {
        let (name, predicate) = (name.clone(), predicate.to_owned());
        let since = since.filter(|_| !lost.is_empty());
        vec![(code, Found { name, predicate, why, remedy, since })]
    };
    if node.failures > 0 {
        let why = format!("it {lost} and may still run; fencing is tried again: {output}");
        let remedy = format!("{MADE_SURE}: {}", Remedy::Confirm(name.clone()));
        return found(Code::FencingFailed, "could not be fenced", why, remedy);
    }
    if !lost.is_empty() && *restart_grace > 0 && !begun {
        let why = format!("it is fenced if it does not join again within {restart_grace} s");
        return found(Code::DaemonRestarting, "restarts its cluster daemon", why, String::new());
    }
    if !lost.is_empty() {
        let why = format!("it {lost}, and may still run");
        return found(Code::FencingPending, "is being fenced", why, String::new());
    }
    if node.outside {
        let why = "its fenced is not in the fence domain".to_owned();
        let remedy = format!("on {}: systemctl restart fenced", quote(name));
        return found(Code::OutsideFenceDomain, "runs services without fencing", why, remedy);
    }
    if node.joined && !trouble.is_empty() {
        let predicate = "could not be fenced if it were lost";
        if node.has_no_method() {
            let remedy = format!("{}; {LEASE}", command_to_add_device(name, node.guest));
            return found(Code::NoFenceMethod, predicate, trouble_text(trouble).to_owned(), remedy);
        }
        let remedy = "repair the device, then test it with: cluster fence check".to_owned();
        return found(Code::FenceDeviceFails, predicate, trouble.clone(), remedy);
    }
    List::new()
}
