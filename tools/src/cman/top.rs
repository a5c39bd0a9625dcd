//! `cman_tool top`: status, nodes and services on one screen.
//!
//! The live display is a separate program, `cman_top`, because it needs a terminal library.
//! `--once`, and output that is not a terminal, print the same lines once. Control characters in
//! names are replaced, so that no name can inject escape sequences into the terminal.

use std::io::{self, IsTerminal, Write};
use std::os::unix::process::CommandExt;
use std::process::Command;

use client::{Node, NodeState};
use health::picture::{Picture, is_there};
use health::{Problem, Service, Severity};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::cluster_view::{ClusterView, problem_lines};
use super::failure::Failure;
pub use super::line::Line;
use super::managers::FenceRecord;
use super::options::Options;
use super::status::condition;
use super::{Context, find_program, nodes, print_json, status};
use crate::columns::align;

/// Program of the live display.
const PROGRAM: &str = "cman_top";

const NODES: [&str; 7] = ["ID", "NODE", "STATE", "VOTES", "MEMBER SINCE", "PACKETS", "ADDRESS"];
const SERVICES: [&str; 5] = ["SERVICE", "STATE", "NODE", "SINCE", "WHY"];

pub(super) fn run(
    options: &Options,
    context: &Context,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    if !options.json && !options.once && io::stdout().is_terminal() {
        return Err(exec_cman_top(context));
    }
    let view = match context.connect() {
        Ok(mut daemon) => ClusterView::query(&mut daemon, &context.socket)?,
        Err(why) => ClusterView::corosync().ok_or(why)?,
    };
    if options.json {
        return Ok(print_json(out, &object(&view, &view.problems))?);
    }
    let shown = lines(&view, &context.zone, Timestamp::now().as_second());
    Ok(shown.iter().try_for_each(|line| writeln!(out, "{}", line.text))?)
}

/// Replaces this process with `cman_top`. Returns only on failure.
fn exec_cman_top(context: &Context) -> Failure {
    let program = find_program(context.environment.program_dir.as_deref(), PROGRAM);
    let why = Command::new(&program).env("CLUSTER_SOCKET", &context.socket).exec();
    Failure::Message(format!("cannot start {}: {why}; --once does not need it", program.display()))
}

pub(crate) fn object(view: &ClusterView, problems: &[Problem]) -> Value {
    let ClusterView { picture, managers, .. } = view;
    let path = |path: &client::PeerPath| {
        json!({
            "id": path.node, "answers": path.answers, "copies": path.copies,
            "unheard": path.unheard, "largest_packet": path.fits,
        })
    };
    let adapt =
        |it| if view.witness.is_some() { condition::with_refusal(it, problems) } else { it };
    let state = picture.condition().map(adapt);
    json!({
        "status": status::object(&picture.status),
        "condition": state.as_ref().map(condition::object),
        "nodes": picture.nodes.iter().map(nodes::object).collect::<Vec<_>>(),
        "ways": picture.status.ways.iter().map(path).collect::<Vec<_>>(),
        "fencing": managers.warnings,
        "last_fencing": managers.last_fencing,
        "services": managers.services.as_deref().unwrap_or_default(),
        "standby": managers.modes.standby,
        "maintenance": managers.modes.maintenance,
        "problems": problems,
    })
}

/// All lines of the screen, with times in this zone. `now` is the Unix time.
#[must_use]
pub fn lines(view: &ClusterView, zone: &TimeZone, now: i64) -> Vec<Line> {
    let ClusterView { picture, managers, problems, .. } = view;
    let quorum = &picture.status.quorum;
    let headline = health::headline(&view.facts(), problems);
    let text = format!("{}: {}", picture.status.cluster, headline.text(now));
    let mut shown = vec![Line::new(&text, headline.severity != Severity::Good)];
    shown.extend(problems.iter().flat_map(|problem| problem_lines(problem, now)));
    // The warnings of a `fenced` that does not reply are still in the map of the daemon.
    let warnings = managers.warnings.iter().filter(|_| managers.fencing.is_none());
    shown.extend(warnings.map(|it| Line::new(&format!("Fencing: {it}"), true)));
    let votes = format!(
        "Votes: {} here, {} needed, {} expected ({})",
        quorum.present, quorum.needed, quorum.expected, quorum.why
    );
    shown.extend([votes, ring(picture)].map(|text| Line::new(&text, false)));
    shown.extend(managers.last_fencing.iter().map(|last| fencing(last, picture, zone)));
    shown.push(Line::new("", false));
    let nodes = picture.nodes.iter().map(|node| (row(node, picture, zone), !is_there(node)));
    shown.extend(table(NODES, nodes));
    let services = managers.services.as_deref().unwrap_or_default();
    if !services.is_empty() {
        shown.push(Line::new("", false));
        shown.extend(table(SERVICES, services.iter().map(|it| service(it, zone))));
    }
    shown
}

fn fencing(last: &FenceRecord, picture: &Picture, zone: &TimeZone) -> Line {
    let FenceRecord { name, by, stopped, method, at } = last;
    let by = picture.nodes.iter().find(|node| node.id == *by);
    let by = by.map_or("?", |node| node.name.as_str());
    let result = if *stopped { "stopped" } else { "NOT stopped" };
    let at = nodes::local_time(*at, zone);
    let text = format!("Last fencing: {at} {name} was {result} by {by}, method {method}");
    Line::new(&text, !stopped)
}

fn service(service: &Service, zone: &TimeZone) -> ([String; 5], bool) {
    let Service { name, state, owner, since, reason, waits_for, summary, .. } = service;
    let why = match (summary.as_str(), waits_for.as_str()) {
        ("", "") => reason.clone(),
        ("", waits_for) => format!("waits for {waits_for}"),
        (summary, _) => summary.to_owned(),
    };
    let owner = owner.clone().unwrap_or_default();
    let trouble = service.severity() < Severity::Note;
    let since = nodes::local_time(*since, zone);
    ([name.clone(), state.clone(), owner, since, why], trouble)
}

fn ring(picture: &Picture) -> String {
    let status = &picture.status;
    let count = |name| picture.counter(name).unwrap_or_default();
    let round = count("rotation_nanos") / 1000;
    format!(
        "Ring: {}, {}, a round takes {}.{:03} ms; {} messages, {} frames resent, {} tokens lost",
        status.generation,
        status.phase,
        round / 1000,
        round % 1000,
        count("messages_delivered"),
        count("frames_resent"),
        count("tokens_lost"),
    )
}

/// Formats rows below their titles. The flag of a row marks a problem.
fn table<const N: usize>(
    titles: [&str; N],
    rows: impl Iterator<Item = ([String; N], bool)>,
) -> Vec<Line> {
    let titles = (titles.map(str::to_owned), false);
    let (rows, troubles): (Vec<_>, Vec<bool>) = [titles].into_iter().chain(rows).unzip();
    let lines = align(&rows, [false; N]).into_iter().zip(troubles);
    lines.map(|(text, trouble)| Line::new(&text, trouble)).collect()
}

fn row(node: &Node, picture: &Picture, zone: &TimeZone) -> [String; 7] {
    let joined = node.joined.map(|seconds| nodes::local_time(seconds, zone));
    let state = match node.state {
        NodeState::Member => "member",
        NodeState::Joining => "joining",
        NodeState::Leaving => "leaving",
        NodeState::Disallowed => "KEPT OUT",
        NodeState::Dead => "MISSING",
    };
    let addresses: Vec<String> = node.addresses.iter().map(ToString::to_string).collect();
    [
        node.id.to_string(),
        node.name.clone(),
        state.to_owned(),
        node.votes.to_string(),
        joined.unwrap_or_default(),
        path(node, picture).to_owned(),
        addresses.join(" "),
    ]
}

fn path(node: &Node, picture: &Picture) -> &'static str {
    match picture.way(node.id).filter(|_| is_there(node)) {
        None => "",
        Some(path) if path.copies || path.unheard => "by copies",
        Some(path) if !path.answers => "no answer",
        Some(_) => "direct",
    }
}

#[cfg(test)]
mod tests;
