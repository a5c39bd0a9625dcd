//! The problems of the cluster in `clustat`. They concern all managers, which this crate cannot
//! query, so they come from `cluster status --json`.

use std::process::{Command, Stdio};

use health::{Code, Severity};
use serde::Deserialize;
use serde_json::Value;

/// The tables or the hints of `clustat` show these problems.
const SHOWN: [Code; 12] = [
    Code::NotQuorate,
    Code::NodeMissing,
    Code::NodeLeft,
    Code::NodeFenced,
    Code::ServiceFailed,
    Code::ServiceDown,
    Code::ServiceUnchecked,
    Code::ServiceUnwatched,
    Code::ServiceUnrecovered,
    Code::ServiceMisplaced,
    Code::ServiceChanging,
    Code::NoServiceRuns,
];

#[derive(Deserialize)]
struct Status {
    problems: Vec<Value>,
}

#[derive(Deserialize)]
struct Problem {
    code: String,
    severity: Severity,
    what: String,
    why: String,
    remedy: String,
}

/// The entries of `problems` in the status. `None` if `cluster` is missing, or prints no status.
pub(super) fn query() -> Option<Vec<Value>> {
    let program = std::env::current_exe().ok().map(|own| own.with_file_name("cluster"));
    let program = program.filter(|it| it.is_file()).unwrap_or_else(|| "cluster".into());
    // `cluster status` has a timeout for each of its queries.
    let ran = Command::new(program).args(["status", "--json"]).stdin(Stdio::null()).output();
    Some(serde_json::from_slice::<Status>(&ran.ok()?.stdout).ok()?.problems)
}

/// One line for each other problem that is more than a note. A cluster may lack fence methods on
/// purpose, so scripts get no line for that.
pub(super) fn lines(problems: Option<&[Value]>, is_terminal: bool) -> Vec<String> {
    let Some(problems) = problems else {
        let unknown = "further problems are unknown, because cluster status does not work";
        return Vec::from_iter(is_terminal.then(|| unknown.to_owned()));
    };
    let hidden = SHOWN.into_iter().chain((!is_terminal).then_some(Code::NoFenceMethod));
    let hidden: Vec<&str> = hidden.map(Code::name).collect();
    let all = problems.iter().filter_map(|it| Problem::deserialize(it).ok());
    let others = all.filter(|it| it.severity < Severity::Note && !hidden.contains(&&*it.code));
    let line = |Problem { what, why, remedy, .. }: Problem| {
        let parts = [("", what), (": ", why), ("; to do: ", remedy)];
        let parts = parts.iter().filter(|(_, text)| !text.is_empty());
        parts.flat_map(|(separator, text)| [*separator, text.as_str()]).collect::<String>()
    };
    others.map(line).collect()
}
