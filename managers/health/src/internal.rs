//! Items for the other crates of this project. They may change in any release.

use std::collections::BTreeMap;

pub use crate::code::{Code, CodedProblem, without_codes};
pub use crate::wait::{Precondition, Wait};
use crate::{Facts, Headline, Severity};

/// Further facts, for which [`Facts`] has no fields.
#[derive(Clone, Debug, Default)]
pub struct MoreFacts {
    /// The waits of the services, by name.
    pub waits: BTreeMap<String, Wait>,
    /// Names of the nodes that the fence domain has switched off, or an operator has confirmed.
    pub fenced: Vec<String>,
    /// The cluster has a witness, which fewer expected votes would bypass.
    pub has_witness: bool,
}

/// Like [`crate::problems`], with codes.
#[must_use]
pub fn problems(facts: &Facts<'_>, more: &MoreFacts) -> Vec<CodedProblem> {
    crate::coded_problems(facts, more)
}

/// Like [`crate::headline`], which would be OK for only a part of the resources.
#[must_use]
pub fn headline(facts: &Facts<'_>, problems: &[CodedProblem]) -> Headline {
    let first = problems.first().map(|it| std::slice::from_ref(&it.problem));
    let mut headline = crate::headline(facts, first.unwrap_or_default());
    let is_partial = problems.iter().any(|it| it.code == Code::PacemakerUnchecked);
    if is_partial && headline.severity == Severity::Good {
        headline.severity = Severity::Note;
        headline.text.push_str("; the resources of Pacemaker are not checked");
    }
    headline
}

/// Like [`crate::nodes::state`], and tells a node that was fenced from one that was never seen.
#[must_use]
pub fn node_state(node: &client::Node, problems: &[CodedProblem]) -> (Severity, &'static str) {
    let is_fenced =
        |it: &CodedProblem| it.code == Code::NodeFenced && it.names.contains(&node.name);
    if node.incarnation == 0 && problems.iter().any(is_fenced) {
        return (Severity::Warning, "missing: it is off");
    }
    crate::nodes::state(node)
}

/// The command that ends a manager that hangs. `systemctl restart` would wait for it. Systemd then
/// starts it again, and services keep running.
#[must_use]
pub fn hang_remedy(program: &str, node: &str) -> String {
    let node = text::quote(node);
    format!("on {node}: systemctl kill -s KILL --kill-who=main {program}")
}
