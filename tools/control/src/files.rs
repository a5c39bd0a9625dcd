//! The problems that `cluster-files` reports.

use health::{Code, CodedProblem, Kind, Problem, Severity};
use runtime::files::{GroupSummary, Reply, Summary};
use text::printable;

fn problem(severity: Severity, node: &str, what: &str, why: &str) -> Problem {
    let [what, why] = [what, why].map(|text| printable(text).into_owned());
    let (names, remedy) = (vec![node.to_owned()], "cluster files status".to_owned());
    Problem { kind: Kind::Waiting, severity, names, what, why, remedy, since: None }
}

/// Adds the code to a problem of this module. The released [`crate::Sources`] cannot carry it.
pub(crate) fn with_code(problem: &Problem) -> CodedProblem {
    let code = if problem.names.is_empty() {
        Code::FilesUnknown
    } else if problem.severity == Severity::Note {
        Code::FilesEdited
    } else {
        Code::FilesFailed
    };
    CodedProblem { code, problem: problem.clone() }
}

/// The problems in the result of a query.
pub(crate) fn judge(reply: Result<Reply, crate::Unknown>) -> Vec<Problem> {
    match reply {
        Ok(Reply::Summary(groups)) => problems(&groups),
        // The package is optional.
        Err(crate::Unknown::NotRunning) => Vec::new(),
        Ok(Reply::Refused(why)) => unknown(&why),
        Err(why) => unknown(&why.to_string()),
    }
}

/// A warning for each failure of a node, and a note for each node with edits.
#[must_use]
pub fn problems(groups: &Summary) -> Vec<Problem> {
    let mut found = Vec::new();
    for (name, GroupSummary { problems, edits, .. }) in groups {
        for (node, why) in problems {
            let what = format!("the files of the group {name} need attention on {node}");
            found.push(problem(Severity::Warning, node, &what, &format!("{node} {why}")));
        }
        for (node, count) in edits {
            let what = format!("{node} has {count} undistributed changes in the group {name}");
            found.push(problem(Severity::Note, node, &what, ""));
        }
    }
    found
}

fn unknown(why: &str) -> Vec<Problem> {
    let (what, why) = ("the state of the files is unknown", format!("cluster-files {why}"));
    vec![Problem { names: Vec::new(), ..problem(Severity::Warning, "", what, &why) }]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_of_a_node_is_a_warning_and_an_edit_is_a_note() {
        let line = r#"{"summary":{"web":{"edited":0,"is_current":true,
            "problems":[["two","failed to run x"]],"edits":{"one":2}}}}"#;
        let found = judge(Ok(serde_json::from_str(line).unwrap()));
        let found: Vec<_> = found.iter().map(|it| (it.severity, &it.why[..])).collect();
        assert_eq!(found, [(Severity::Warning, "two failed to run x"), (Severity::Note, "")]);
        assert!(judge(Err(crate::Unknown::NotRunning)).is_empty());
    }
}
