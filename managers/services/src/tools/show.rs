//! Text and JSON output of `clustat`.

use std::fmt::Write;
use std::time::Duration;

use client::{Node, NodeState, Status};
use jiff::Zoned;
use serde_json::{Value, json};

use super::clones::selects;
use super::{date, node, owner};
use crate::shell::control::ServiceView;

/// Content and format of the output.
#[derive(Debug, Default)]
pub(super) struct Options {
    pub(super) long: bool,
    pub(super) member: Option<String>,
    pub(super) service: Option<String>,
    pub(super) xml: bool,
    pub(super) json: bool,
    pub(super) events: bool,
    pub(super) interval: Option<Duration>,
    pub(super) word: Option<char>,
}

/// State of the cluster as this node sees it.
pub(super) struct ClusterView {
    pub(super) status: Status,
    pub(super) nodes: Vec<Node>,
    /// Name of the quorum device, and whether its votes count.
    pub(super) device: Option<(String, bool)>,
    /// `None` if `rgmanager` is not running on this node.
    pub(super) view: Option<ServiceView>,
    /// Those of `cluster status --json`. `None` if they are unknown.
    pub(super) problems: Option<Vec<Value>>,
}

/// Default width without a terminal.
const COLUMNS: usize = 80;

/// Whether the node is a cluster member.
pub(super) fn is_online(node: &Node) -> bool {
    matches!(node.state, NodeState::Member | NodeState::Leaving)
}

fn columns() -> usize {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok();
    size.map(|size| usize::from(size.ws_col)).filter(|width| *width > 0).unwrap_or(COLUMNS)
}

/// Prints all tables, or only the selected one.
pub(super) fn table(options: &Options, sight: &ClusterView) -> String {
    let mut text = String::new();
    let columns = columns();
    let all = options.member.is_none() && options.service.is_none();
    if all {
        let quorum = if sight.status.quorum.quorate { "Quorate" } else { "Inquorate" };
        let now = Zoned::now().strftime("%a %b %e %H:%M:%S %Y");
        let cluster = &sight.status.cluster;
        let _ = writeln!(text, "Cluster Status for {cluster} @ {now}\nMember Status: {quorum}");
        if sight.view.as_ref().is_some_and(|view| view.services.policies().maintenance) {
            text.push_str("Maintenance Mode: on\n");
        }
        text.push('\n');
    }
    if options.service.is_none() {
        members(&mut text, options, sight, columns / 2);
        text.push_str(if all { "\n" } else { "" });
    }
    if let Some(view) = sight.view.as_ref().filter(|_| options.member.is_none()) {
        let wanted = |name: &&String| selects(&view.services, options.service.as_deref(), name);
        let names: Vec<&String> = view.services.services().keys().filter(wanted).collect();
        match (names.is_empty(), options.long) {
            (true, _) => {}
            (false, true) => long(&mut text, view, &names),
            (false, false) => short(&mut text, view, &names, columns),
        }
    }
    text
}

fn members(text: &mut String, options: &Options, sight: &ClusterView, width: usize) {
    let wanted = |node: &&Node| {
        options.member.as_ref().is_none_or(|name| node.name.eq_ignore_ascii_case(name))
    };
    let mut rows = sight.nodes.iter().filter(wanted).peekable();
    if rows.peek().is_none() {
        return;
    }
    let _ = writeln!(text, " {:<width$}ID   Status", "Member Name");
    let _ = writeln!(text, " {:<width$}---- ------", "------ ----");
    for node in rows {
        let mut status = if is_online(node) { "Online" } else { "Offline" }.to_owned();
        if node.id == sight.status.me.id {
            status.push_str(", Local");
        }
        if options.member.is_none() && manages(sight, node.id) {
            status.push_str(", rgmanager");
        }
        if options.member.is_none() && is_standby(sight, node.id) {
            status.push_str(", standby");
        }
        let _ = writeln!(text, " {:<width$} {:>4} {status}", node.name, node.id);
    }
    if let Some((name, counts)) = sight.device.as_ref().filter(|_| options.member.is_none()) {
        let status = if *counts { "Online" } else { "Offline" };
        let _ = writeln!(text, " {name:<width$} {:>4} {status}, Quorum Disk", 0);
    }
}

/// Whether the service manager of the node is in the group.
pub(super) fn manages(sight: &ClusterView, id: u32) -> bool {
    sight.view.as_ref().is_some_and(|view| view.services.present().any(|node| node == id))
}

/// Whether the node is in standby.
pub(super) fn is_standby(sight: &ClusterView, id: u32) -> bool {
    sight.view.as_ref().is_some_and(|view| view.services.policies().is_standby(id))
}

fn short(text: &mut String, view: &ServiceView, names: &[&String], columns: usize) {
    let width = columns.saturating_sub(20) / 2;
    let mut row = |name: &str, owner: &str, state: &str| {
        let cut = |it: &str| text::printable(it).chars().take(width).collect::<String>();
        let state: String = state.chars().take(14).collect();
        let _ = writeln!(text, " {:<width$} {:<width$} {state:<14}", cut(name), cut(owner));
    };
    row("Service Name", "Owner (Last)", "State");
    row("------- ----", "----- ------", "-----");
    for name in names {
        let shown = view.condition(name);
        row(name, &owner(&view.services, &shown), shown.state);
    }
}

fn long(text: &mut String, view: &ServiceView, names: &[&String]) {
    let services = &view.services;
    text.push_str("Service Information\n------- -----------\n\n");
    for name in names {
        let service = &services.services()[*name];
        let (shown, explained) = (view.condition(name), view.explain(name));
        let (state, number) = (shown.state, shown.number);
        let _ = writeln!(text, "Service Name      : {}", text::printable(name));
        let mut line = |what: &str, value: &str| {
            if !value.is_empty() {
                let _ = writeln!(text, "  {what:<15} : {}", value.replace('\n', "; "));
            }
        };
        line("Current State", &format!("{state} ({number})"));
        line("Owner", &node(services, shown.owner));
        line("Last Owner", &node(services, shown.last_owner));
        line("Last Transition", &date(service.since));
        // The lines below do not exist in rgmanager.
        line("Reason", &shown.why);
        let failed = if services.policies().maintenance { "Check Failed" } else { "Not Checked" };
        line(failed, &service.unanswered);
        line("Lease", &services.describe_lease(name).unwrap_or_default());
        line("Waits For", &explained.waits);
        for (node, why) in &explained.nodes {
            line("May Run On", &if why.is_empty() { node.clone() } else { String::new() });
            line("Not On", &if why.is_empty() { String::new() } else { format!("{node}: {why}") });
        }
        line("To Go On", &explained.next);
        text.push('\n');
    }
}

/// Hints for operators, printed even without `-l`: one line for each service that needs an action.
pub(super) fn hints(sight: &ClusterView) -> Vec<String> {
    let Some(view) = &sight.view else { return Vec::new() };
    let mut hints = Vec::new();
    if !view.acting {
        hints.push("this is how services were when the cluster could last act here".to_owned());
    }
    hints.extend(view.hints());
    hints
}

/// Complete state for programs.
pub(super) fn json(sight: &ClusterView) -> Value {
    let member = |it: &Node| {
        json!({
            "name": it.name, "id": it.id, "online": is_online(it),
            "local": it.id == sight.status.me.id, "rgmanager": manages(sight, it.id),
            "standby": is_standby(sight, it.id),
        })
    };
    let service = |view: &ServiceView, facts: health::Service| {
        let name = &facts.name;
        let nodes = view.explain(name).nodes;
        let nodes = nodes.iter().map(|(node, why)| json!({ "name": node, "refuses": why }));
        let mut object = serde_json::to_value(&facts).unwrap_or_default();
        object["state_number"] = view.condition(name).number.into();
        object["restarts"] = view.services.services()[name].count.into();
        object["nodes"] = nodes.collect();
        object
    };
    let list = sight
        .view
        .as_ref()
        .map(|view| view.facts().into_iter().map(|facts| service(view, facts)).collect::<Vec<_>>());
    json!({
        "cluster": sight.status.cluster, "quorate": sight.status.quorum.quorate,
        "acting": sight.view.as_ref().is_some_and(|view| view.acting),
        "maintenance": sight.view.as_ref().is_some_and(|view| view.services.policies().maintenance),
        "config_version": sight.view.as_ref().map(|view| view.services.policies().version),
        "members": sight.nodes.iter().map(member).collect::<Vec<_>>(), "services": list,
        "problems": sight.problems,
    })
}
