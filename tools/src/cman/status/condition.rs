//! Condition of the cluster as text and JSON: missing quorum, missing nodes, and what the cluster
//! waits for. The texts come from [`health::picture`], so that all tools print the same ones.

use std::path::Path;

use client::Connection;
use control::{Managers, Witness};
pub(in crate::cman) use health::picture::Condition;
use health::picture::Picture;
use health::{Code, Problem};
use serde_json::{Value, json};

/// The condition, to explain a timeout. `None` if the cluster is healthy or the daemon does not
/// reply.
pub(in crate::cman) fn query(daemon: &mut Connection, socket: &Path) -> Option<Condition> {
    let condition = Picture::take(daemon).ok()?.condition()?;
    Some(with_witness(condition, daemon, socket))
}

/// Queries the witness of a node without quorum, and applies [`with_refusal`].
pub(super) fn with_witness(
    condition: Condition,
    daemon: &mut Connection,
    socket: &Path,
) -> Condition {
    if condition.quorate {
        return condition;
    }
    // After an error, there may be a witness.
    let Some(witness) = Witness::query(daemon, &Managers::beside(socket)).transpose() else {
        return condition;
    };
    let problems = witness.and_then(|it| Ok(it.problems(&Picture::take(daemon)?)));
    with_refusal(condition, &problems.unwrap_or_default())
}

/// Adapts the condition to a cluster with a witness, and adds its refusal. Fewer expected votes are
/// never advised there: they could start a node with old data.
pub(in crate::cman) fn with_refusal(mut condition: Condition, problems: &[Problem]) -> Condition {
    condition.remedy = None;
    if let Some(refusal) = problems.iter().find(|it| it.code == Code::WitnessRefuses) {
        condition
            .waits
            .push(format!("the vote of the witness: {}; {}", refusal.why, refusal.remedy));
    }
    condition
}

pub(in crate::cman) fn object(condition: &Condition) -> Value {
    let Condition { quorum, quorate, missing, waits, remedy } = condition;
    json!({
        "quorate": quorate, "text": quorum, "missing_nodes": missing, "waiting_for": waits,
        "to_continue": remedy,
    })
}

#[cfg(test)]
mod tests;
