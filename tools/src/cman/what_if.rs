//! `cman_tool what-if`: which nodes may fail without loss of quorum, and the quorum after a
//! sequence of steps.
//!
//! The daemon simulates the steps on a copy of its quorum state. Each step has one argument:
//!
//! | step | effect |
//! |---|---|
//! | `fail a,b` | these nodes fail at the same time |
//! | `leave a,b` | these nodes leave cleanly |
//! | `join a,b` | these nodes join |
//! | `votes a=3` | sets the votes of a node |
//! | `expected 4` | sets the expected votes |
//!
//! Nodes are given by name or id. No time passes between two steps, so timeouts such as that of
//! last man standing do not expire. `--json` prints `now`, `may_fail` and `each` for the current
//! state, and `steps`: `step`, and the quorum after it. Problems of the witness follow the table,
//! or are in `witness_problems`.

mod witness;

use std::fmt::Write as _;
use std::io::Write;
use std::path::Path;

use client::{Connection, Node, Step, Trial, Verdict};
use control::{Managers, Witness};
use health::picture::Picture;
use serde_json::{Value, json};

use super::failure::Failure;
use super::options::Options;
use super::print_json;

pub(super) fn run(
    options: &Options,
    socket: &Path,
    daemon: &mut Connection,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let nodes = daemon.nodes()?;
    let steps = steps(&options.steps, &nodes)?;
    let mut trial = daemon.what_if(&steps)?;
    let mut problems = Vec::new();
    if let Some(state) = Witness::query(daemon, &Managers::beside(socket))? {
        let picture = Picture::take(daemon)?;
        let members: Vec<u32> = trial.each.iter().map(|(id, _)| *id).collect();
        witness::correct(&mut trial, &steps, &members, &state.unable_members(&picture));
        problems = state.problems(&picture);
    }
    if options.json {
        let mut object = object(&trial, &steps, &nodes);
        if !problems.is_empty() {
            object["witness_problems"] = json!(problems);
        }
        print_json(out, &object)?;
        return Ok(());
    }
    if steps.is_empty() {
        out.write_all(failure_table(&trial, &nodes).as_bytes())?;
    } else {
        out.write_all(step_table(&trial, &steps, &nodes).as_bytes())?;
    }
    problems.iter().try_for_each(|it| writeln!(out, "Witness: {}: {}", it.what, it.why))?;
    Ok(())
}

fn steps(words: &[String], nodes: &[Node]) -> Result<Vec<Step>, Failure> {
    let mut steps = Vec::new();
    for pair in words.chunks(2) {
        let [word, object] = pair else {
            return Err(failure(format!("what-if: {} needs an argument", pair.concat())));
        };
        steps.push(match word.as_str() {
            "fail" => Step::Fail(ids(object, nodes)?),
            "leave" => Step::Leave(ids(object, nodes)?),
            "join" => Step::Join(ids(object, nodes)?),
            "expected" => Step::Expected(number(object)?),
            "votes" => {
                let sides = object.split_once('=');
                let (name, votes) = sides
                    .ok_or_else(|| failure(format!("what-if: votes {object} is not name=votes")))?;
                Step::Votes { node: id(name, nodes)?, votes: number(votes)? }
            }
            other => {
                return Err(failure(format!("what-if: unknown step {other}")));
            }
        });
    }
    Ok(steps)
}

fn ids(names: &str, nodes: &[Node]) -> Result<Vec<u32>, Failure> {
    names.split(',').map(|name| id(name, nodes)).collect()
}

fn id(name: &str, nodes: &[Node]) -> Result<u32, Failure> {
    let called = |node: &&Node| node.name == name || node.id.to_string() == name;
    let found = nodes.iter().find(called).map(|node| node.id);
    found.ok_or_else(|| failure(format!("what-if: unknown node {name}")))
}

fn number(text: &str) -> Result<u32, Failure> {
    text.parse().map_err(|_| failure(format!("what-if: {text} is not a number of votes")))
}

fn failure(text: String) -> Failure {
    Failure::Message(text)
}

fn name(id: u32, nodes: &[Node]) -> String {
    let known = nodes.iter().find(|node| node.id == id);
    known.map_or_else(|| id.to_string(), |node| node.name.clone())
}

fn step_text(step: &Step, nodes: &[Node]) -> String {
    let names = |ids: &[u32]| {
        let names: Vec<String> = ids.iter().map(|&id| name(id, nodes)).collect();
        names.join(",")
    };
    match step {
        Step::Fail(ids) => format!("fail {}", names(ids)),
        Step::Leave(ids) => format!("leave {}", names(ids)),
        Step::Join(ids) => format!("join {}", names(ids)),
        Step::Votes { node, votes } => format!("votes {}={votes}", name(*node, nodes)),
        Step::Expected(votes) => format!("expected {votes}"),
    }
}

/// Quorum after the failure of each single node.
fn failure_table(trial: &Trial, nodes: &[Node]) -> String {
    let rows = trial.each.iter().map(|(id, verdict)| (name(*id, nodes), verdict));
    let mut text = match (trial.now.quorate, trial.any) {
        (false, _) => "Not quorate now.\n".to_owned(),
        (true, 0) => "Not every node may fail.\n".to_owned(),
        (true, 1) => "Any one node may fail.\n".to_owned(),
        (true, any) => format!("Any {any} nodes may fail one after another.\n"),
    };
    let now = [("now".to_owned(), &trial.now)];
    text.push_str(&table("If this one fails", now.into_iter().chain(rows)));
    text
}

/// Quorum after each step.
fn step_table(trial: &Trial, steps: &[Step], nodes: &[Node]) -> String {
    let rows = steps.iter().zip(&trial.steps).map(|(step, it)| (step_text(step, nodes), it));
    table("Step", [("now".to_owned(), &trial.now)].into_iter().chain(rows))
}

fn table<'a>(title: &str, rows: impl Iterator<Item = (String, &'a Verdict)>) -> String {
    let rows: Vec<(String, &Verdict)> = rows.collect();
    let longest = rows.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
    let width = longest.max(title.len());
    let mut text = format!("{title:width$}  Votes  Expected  Needed  Quorate  Why\n");
    for (name, verdict) in rows {
        let Verdict { quorate, present, needed, expected, device: _, why } = verdict;
        let quorate = if *quorate { "yes" } else { "no" };
        writeln!(text, "{name:width$}  {present:5}  {expected:8}  {needed:6}  {quorate:7}  {why}")
            .expect("writing to a string cannot fail");
    }
    text
}

fn object(trial: &Trial, steps: &[Step], nodes: &[Node]) -> Value {
    let each = trial
        .each
        .iter()
        .map(|(id, it)| json!({ "id": id, "name": name(*id, nodes), "if_it_fails": verdict(it) }));
    let steps = steps
        .iter()
        .zip(&trial.steps)
        .map(|(step, it)| json!({ "step": step_text(step, nodes), "quorum": verdict(it) }));
    json!({
        "now": verdict(&trial.now),
        "may_fail": trial.any,
        "each": each.collect::<Vec<Value>>(),
        "steps": steps.collect::<Vec<Value>>(),
    })
}

fn verdict(verdict: &Verdict) -> Value {
    let Verdict { quorate, present, needed, expected, device, why } = verdict;
    json!({
        "quorate": quorate,
        "votes": present,
        "needed": needed,
        "expected_votes": expected,
        "quorum_device_votes": device,
        "why": why,
    })
}
