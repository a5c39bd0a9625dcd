//! Predicts which services move because a new configuration forbids their node. `rg_test` does not
//! know where they run, so each line contains the condition.

use crate::plan::{Plan, Service};

/// Describes when a running service moves. `None` if the new configuration allows all nodes that
/// the old one allowed.
pub(super) fn describe(
    old: &Plan,
    new: &Plan,
    before: &Service,
    after: &Service,
) -> Option<String> {
    let name = &before.name;
    let allowed = allowed(new, after);
    let is_narrower = allowed.as_ref().is_some_and(|now| {
        let then = self::allowed(old, before);
        then.is_none_or(|then| then.iter().any(|node| !now.contains(node)))
    });
    if after.is_clone() {
        let nodes = allowed.filter(|_| is_narrower)?;
        return Some(format!("{name} stops on all nodes except {}", nodes.join(", ")));
    }
    let mut reasons = Vec::new();
    if let Some(nodes) = allowed.filter(|_| is_narrower) {
        reasons.push(format!("unless it runs on {}", nodes.join(" or ")));
    }
    if after.policy.exclusive && !before.policy.exclusive {
        reasons.push("if another service runs on its node".to_owned());
    }
    if let Some(leader) =
        after.policy.with.as_ref().filter(|_| after.policy.with != before.policy.with)
    {
        reasons.push(if leader.starts_with("clone:") {
            format!("if {leader} does not run on its node")
        } else {
            format!("if {leader} runs on another node")
        });
    }
    let is_new = |other: &&String| !before.policy.apart_from.contains(other);
    let others: Vec<&str> =
        after.policy.apart_from.iter().filter(is_new).map(String::as_str).collect();
    if !others.is_empty() {
        reasons.push(format!("if {} runs on its node", others.join(" or ")));
    }
    (!reasons.is_empty()).then(|| format!("{name} moves {}", reasons.join(", and ")))
}

/// Nodes of a restricted failover domain; `None` if the service may run on all nodes.
fn allowed(plan: &Plan, service: &Service) -> Option<Vec<String>> {
    let domain = plan.domain(&service.policy).filter(|domain| domain.restricted)?;
    Some(domain.nodes.iter().map(|(name, _)| name.clone()).collect())
}
