//! `cluster status`: the state of the cluster on one screen. The most serious problem and its
//! remedy come first, then services, nodes, votes, links and fencing.
//!
//! A clone has one line. Long lists of nodes and problems are cut, and all lists begin with the
//! items that have a problem. `--json` prints everything:
//! the object of `cman_tool top --json` and `works`, `severity` and `headline`.

use std::io::{self, Write};

use client::{Connection, Error, Link};
use health::nodes::has_failed;
use health::picture::{is_there, several};
use health::{
    Code, Facts, FencedNode, Headline, Problem, Service, Severity, Times, duration, headline,
    node_state,
};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::inspect::{daemon, is_disabled_at_boot};
use super::remote::hostname;
use super::source::{no_cluster, uses_corosync_conf};
use super::{EXIT_PROBLEM, NAME, engine};
use crate::cman::cluster_view::{ClusterView, problem_lines};
use crate::cman::{Environment, local_time, top};
use crate::columns::align;
use crate::loader;

/// Problems below the first one.
const MAX_PROBLEMS: usize = 3;

/// Rows for nodes.
const MAX_ROWS: usize = 4;

const BY_PACEMAKER: &str = "not checked here; Pacemaker shows its state: crm_mon -1";

const OF_PACEMAKER: &str = "those of Pacemaker are not checked here: crm_mon -1";

/// The parts of the screen that the problems do not decide.
#[derive(Clone, Copy, Default)]
struct Screen<'a> {
    /// Whether long lists are complete.
    full: bool,
    has_pacemaker: bool,
    /// The line about the witness.
    witness: Option<&'a str>,
}

/// Prints the state. The exit status is 1 if something is wrong.
pub(super) fn run(json: bool, full: bool, out: &mut dyn Write) -> io::Result<u8> {
    let socket = Environment::from_env().socket();
    // The daemon compares its files for this request, so that its report has the latest edit.
    daemon::unused(&socket);
    let view = Connection::open(&socket, NAME)
        .and_then(|mut daemon| ClusterView::query(&mut daemon, &socket))
        .or_else(|why| corosync().ok_or(why));
    let mut problems = view.as_ref().map_or_else(without_daemon, |it| it.problems.clone());
    let view = view.ok();
    // Neither engine may run during a switch, and the switch explains all other problems.
    problems.retain(|it| it.code != Code::AdoptionUnfinished);
    problems.splice(..0, control::unfinished_adoption(&hostname()));
    if json {
        writeln!(out, "{}", object(view.as_ref(), &problems))?;
    } else {
        let (zone, now) = (TimeZone::system(), Timestamp::now().as_second());
        // Corosync does not list Pacemaker, and it may not have joined yet.
        let has_pacemaker =
            view.as_ref().is_some_and(|it| it.has_pacemaker) || engine::will_run(engine::PACEMAKER);
        let witness = view.as_ref().and_then(|it| it.witness.as_deref());
        let screen = Screen { full, has_pacemaker, witness };
        out.write_all(text(view.as_ref(), &problems, screen, &zone, now).as_bytes())?;
        if !uses_corosync_conf(&loader::Environment::from_env()) && is_disabled_at_boot() {
            writeln!(
                out,
                "Boot      the cluster does not start here; to change that: cluster enable"
            )?;
        }
    }
    Ok(if works(&problems) { 0 } else { EXIT_PROBLEM })
}

fn works(problems: &[Problem]) -> bool {
    problems.iter().all(|it| it.severity >= Severity::Note)
}

/// The state of Corosync, unless it runs the example that Debian installs, which has one node.
fn corosync() -> Option<ClusterView> {
    let is_cluster = |it: &ClusterView| {
        let status = &it.picture.status;
        status.cluster != "debian" || uses_corosync_conf(&loader::Environment::from_env())
    };
    ClusterView::corosync().filter(is_cluster)
}

fn without_daemon(why: &Error) -> Vec<Problem> {
    let (environment, why) = (loader::Environment::from_env(), why.to_string());
    let facts = Facts { away: Some((&why, None)), ..Facts::default() };
    let mut problems = health::problems(&facts);
    let is_node = environment.file().exists() || uses_corosync_conf(&environment);
    if !is_node && !environment.uses_directory() {
        problems.iter_mut().for_each(|it| it.remedy = no_cluster());
    }
    problems
}

fn object(view: Option<&ClusterView>, problems: &[Problem]) -> Value {
    let facts = view.map(ClusterView::facts).unwrap_or_default();
    let mut object = match view {
        Some(view) => top::object(view, problems),
        None => json!({ "problems": problems }),
    };
    let Headline { severity, text, .. } = headline(&facts, problems);
    object["works"] = works(problems).into();
    object["severity"] = json!(severity);
    object["headline"] = text.into();
    object
}

/// The whole screen. Without a view, it shows only the problems.
fn text(
    view: Option<&ClusterView>,
    problems: &[Problem],
    screen: Screen<'_>,
    zone: &TimeZone,
    now: i64,
) -> String {
    let facts = view.map(ClusterView::facts).unwrap_or_default();
    let headline = headline(&facts, problems);
    let (mut lines, mut more) = (Vec::new(), problems.iter().peekable());
    match more.next_if(|_| headline.severity < Severity::Note) {
        Some(first) => lines.extend(problem_lines(first, now).into_iter().map(|line| line.text)),
        None => lines.push(format!("{:<7} {}", headline.severity.word(), headline.text)),
    }
    if screen.full {
        lines.extend(more.by_ref().flat_map(|it| problem_lines(it, now)).map(|line| line.text));
    }
    for problem in more.clone().take(MAX_PROBLEMS) {
        lines.push(format!("{:<7} {}", problem.severity.word(), problem.headline(now)));
        // A service may wait for this device, and only its error message tells what to repair.
        if problem.code == Code::FencingFailed {
            lines.push(format!("        {}", problem.why));
        }
    }
    if more.len() > 0 {
        let hidden = more.len().saturating_sub(MAX_PROBLEMS);
        let hidden = if hidden > 0 { format!("{hidden} more. ") } else { String::new() };
        lines.push(format!("        {hidden}All remedies: cluster status --full"));
    }
    if let Some(view) = view {
        let (times, status) = (facts.times(), &view.picture.status);
        let cluster = format!("{}, as {} sees it", status.cluster, status.me.name);
        lines.push(String::new());
        lines.extend(section("Cluster", vec![cluster]));
        let is_beside = problems.iter().any(|it| it.code == Code::PacemakerUnchecked);
        let has_own = view.managers.services.is_some() || is_beside || !screen.has_pacemaker;
        let mut rows = if has_own { services(view, &times, now) } else { Vec::new() };
        let others = if has_own { OF_PACEMAKER } else { BY_PACEMAKER };
        rows.extend(screen.has_pacemaker.then(|| others.to_owned()));
        lines.extend(section("Services", rows));
        lines.extend(section("Nodes", nodes(view, problems, &times, now, screen.full)));
        lines.extend(section("Votes", vec![votes(view)]));
        lines.extend(section("Witness", Vec::from_iter(screen.witness.map(str::to_owned))));
        lines.extend(section("Links", vec![links(view)]));
        lines.extend(section("Fencing", fencing(view, screen, zone)));
    }
    lines.iter().map(|line| format!("{}\n", top::Line::new(line, false).text)).collect()
}

/// Puts the title in front of the first row.
fn section(title: &str, rows: Vec<String>) -> impl Iterator<Item = String> {
    let titles = std::iter::once(title.to_owned()).chain(std::iter::repeat(String::new()));
    rows.into_iter().zip(titles).map(|(row, title)| format!("{title:<9} {row}"))
}

/// Formats a table, the most serious rows first. If it is too long, the last line tells how many
/// rows are missing.
fn rows(mut rows: Vec<(Severity, [String; 4])>, max: usize) -> Vec<String> {
    rows.sort_by_key(|(severity, _)| *severity);
    let hidden = rows.len().saturating_sub(max);
    let worst = rows.get(max).map_or(Severity::Good, |(severity, _)| *severity);
    let shown: Vec<_> = rows.into_iter().take(max).map(|(_, cells)| cells).collect();
    let mut lines = align(&shown, [false; 4]);
    if hidden > 0 {
        let fine = if worst == Severity::Good { ", all fine" } else { "" };
        lines.push(format!("and {hidden} more{fine}"));
    }
    lines
}

fn services(view: &ClusterView, times: &Times, now: i64) -> Vec<String> {
    let Some(services) = &view.managers.services else {
        let state = if engine::will_run("rgmanager.service") {
            "does not answer yet"
        } else {
            "does not answer"
        };
        return vec![format!("rgmanager {state} here")];
    };
    let row = |service: &Service| {
        let last = service.last_owner.iter().map(|last| format!("({last})")).next();
        let node = service.owner.clone().or(last).unwrap_or_default();
        let lasts = duration(now - service.since(times));
        (service.severity(), [service.name.clone(), service.state.clone(), node, lasts])
    };
    if services.is_empty() {
        let is_loading = view.problems.iter().any(|it| it.code == Code::ServicesLoading);
        return vec![if is_loading { "not loaded yet" } else { "none configured" }.to_owned()];
    }
    let is_same_clone =
        |a: &Service, b: &Service| a.clone_name().is_some_and(|it| b.clone_name() == Some(it));
    let group = |parts: &[Service]| {
        let worst = parts.iter().min_by_key(|it| it.severity())?;
        let (severity, mut cells) = row(worst);
        if let Some(clone) = worst.clone_name() {
            let running: Vec<&Service> = parts.iter().filter(|it| it.is_running()).collect();
            // A clone that serves is not stopped, whatever its other instances do.
            if let Some(first) = running.first().filter(|_| !worst.is_running()) {
                if severity < Severity::Note {
                    "degraded".clone_into(&mut cells[1]);
                } else {
                    cells = row(first).1;
                }
            }
            let count = format!("{} of {} run", running.len(), parts.len());
            (cells[0], cells[2]) = (clone.to_owned(), count);
        }
        Some((severity, cells))
    };
    rows(services.chunk_by(is_same_clone).filter_map(group).collect(), usize::MAX)
}

fn nodes(
    view: &ClusterView,
    problems: &[Problem],
    times: &Times,
    now: i64,
    full: bool,
) -> Vec<String> {
    let row = |node: &client::Node| {
        let (severity, state) = node_state(node, problems);
        let since = times.member_since(node).or_else(|| times.of_node(&node.name));
        let lasts = since.map(|since| duration(now - since)).unwrap_or_default();
        (severity, [node.name.clone(), state.to_owned(), lasts, String::new()])
    };
    rows(view.picture.nodes.iter().map(row).collect(), if full { usize::MAX } else { MAX_ROWS })
}

fn votes(view: &ClusterView) -> String {
    let quorum = &view.picture.status.quorum;
    let quorate = if quorum.quorate { "quorate" } else { "NOT quorate" };
    let device = match quorum.device {
        0 => String::new(),
        votes => format!(" ({votes} of the quorum device)"),
    };
    format!(
        "{quorate}: {} here{device}, {} needed, {} expected ({})",
        quorum.present, quorum.needed, quorum.expected, quorum.why
    )
}

/// The links of this node to the other members.
fn links(view: &ClusterView) -> String {
    let picture = &view.picture;
    let member = |link: &&Link| {
        let node = picture.nodes.iter().find(|node| node.id == link.way.node);
        node.filter(|node| is_there(node) && node.id != picture.status.me.id)
    };
    let links: Vec<(&Link, &client::Node)> =
        picture.status.links.iter().filter_map(|link| Some((link, member(&link)?))).collect();
    let names = |are: fn(&Link, &client::Node) -> bool| -> Vec<String> {
        let found = links.iter().filter(|(link, node)| are(link, node));
        found.map(|(link, node)| format!("link {} to {}", link.number, node.name)).collect()
    };
    let down = names(has_failed);
    // Those of a node that has just joined.
    let unknown = names(|link, node| !link.way.answers && !has_failed(link, node));
    let all = links.len();
    let part = |names: &[String], state: &str| {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        format!("{} of {all} {state}: {}", names.len(), several(&names))
    };
    match (&down[..], &unknown[..]) {
        _ if links.is_empty() => "to no other member".to_owned(),
        ([], []) => format!("all {all} to other members work"),
        ([], unknown) => part(unknown, "have not answered yet"),
        (down, _) => part(down, "are down"),
    }
}

fn fencing(view: &ClusterView, screen: Screen<'_>, zone: &TimeZone) -> Vec<String> {
    let managers = &view.managers;
    let mut rows = Vec::new();
    match &managers.fencing {
        None if screen.has_pacemaker => rows.push(BY_PACEMAKER.to_owned()),
        None => rows.push("fenced does not answer here".to_owned()),
        Some(nodes) => {
            let joined = nodes.iter().filter(|node| node.joined).count();
            let bad: Vec<&str> = nodes
                .iter()
                .filter(|node| node.warning().is_some() || !node.lost.is_empty())
                .map(|node: &FencedNode| node.name.as_str())
                .collect();
            let nodes = if joined == 1 { "node" } else { "nodes" };
            rows.push(match &bad[..] {
                [] => format!("{joined} {nodes} in the domain, no problem known"),
                bad => format!("{joined} {nodes} in the domain; problems: {}", bad.join(", ")),
            });
        }
    }
    rows.extend(managers.last_fencing.iter().map(|last| {
        let result = if last.stopped { "stopped" } else { "NOT stopped" };
        format!("last: {} {} was {result}", local_time(last.at, zone), last.name)
    }));
    rows
}

#[cfg(test)]
mod tests;
