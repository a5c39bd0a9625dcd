//! Log lines about members that paused or did not respond. They recommend a `pause_grace` only if
//! the configuration accepts that value.

use std::time::Duration;

use totem::{NodeSet, PauseEvent};

use super::{Line, Reporter, info};

/// Maximum value of `pause_grace`, seconds.
const MAX_PAUSE_GRACE: u64 = 300;

/// Log line for one pause event.
pub(super) fn line(reporter: &Reporter, silence: &PauseEvent) -> Line {
    let names = |nodes: &NodeSet| -> String {
        let names: Vec<String> = nodes.iter().map(|&node| reporter.name(node)).collect();
        names.join(", ")
    };
    let text = match silence {
        PauseEvent::Waiting { nodes, left } => format!(
            "no response from {}: waiting up to {} (pause_grace), message delivery is \
             suspended",
            names(nodes),
            seconds(*left)
        ),
        PauseEvent::Resumed { nodes, span } => {
            format!("ring resumed after {}: {} responded in time", seconds(*span), names(nodes))
        }
        PauseEvent::Bypassed { node } => {
            format!("no response from {}: the token bypasses it", reporter.name(*node))
        }
        PauseEvent::Returned { node, span } => {
            format!("{} is back after a bypass of {}", reporter.name(*node), seconds(*span))
        }
        PauseEvent::Paused { node, span, timeout } => {
            let itself = *node == reporter.me;
            let name = if itself { "this node".to_owned() } else { reporter.name(*node) };
            let (paused, timeout) = (seconds(*span), seconds(*timeout));
            let advice = advice(*span, reporter.is_corosync);
            format!("{name} was paused for {paused} and left out after {timeout}{advice}")
        }
    };
    let line = info("TOTEM", text);
    match silence {
        PauseEvent::Paused { node, .. }
        | PauseEvent::Bypassed { node }
        | PauseEvent::Returned { node, .. } => line.about_node(*node),
        PauseEvent::Waiting { .. } | PauseEvent::Resumed { .. } => line,
    }
}

fn advice(span: Duration, is_corosync: bool) -> String {
    let enough = span.as_secs() + 2;
    if is_corosync {
        // With the default of `consensus`, the tolerance is 2.2 times the token timeout.
        let token = (enough * 10).div_ceil(22) * 1000;
        return format!("; token: {token}, without consensus, would have kept its place");
    }
    if enough > MAX_PAUSE_GRACE {
        return String::new();
    }
    format!("; <cman pause_grace=\"{enough}\"/> would have kept its place")
}

fn seconds(span: Duration) -> String {
    format!("{:.1} s", span.as_secs_f64())
}
