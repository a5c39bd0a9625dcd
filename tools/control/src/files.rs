//! The problems that `cluster-files` reports.

use std::collections::BTreeMap;

use client::faults::{FaultKind, NodeFaults};
use health::picture::Picture;
use health::{Code, Problem};
use runtime::files::{GroupSummary, Reply, Summary};

fn problem(code: Code, names: Vec<String>, what: String, why: String) -> Problem {
    Problem::new(code, names, [what, why, "cluster files status".to_owned()])
}

/// The problems in the result of a query.
pub(crate) fn judge(reply: Result<Reply, crate::Unknown>) -> Vec<Problem> {
    match reply {
        Ok(Reply::Summary(groups)) => problems(&groups),
        // The package is optional. The report of the daemon shows whether this node needs it.
        Err(crate::Unknown::NotRunning) => Vec::new(),
        Ok(Reply::Refused(why)) => unknown(&why),
        Ok(Reply::Kept(_) | Reply::Done) => unknown("has sent a wrong reply"),
        Err(why) => unknown(&why.to_string()),
    }
}

/// A warning for each failure of a node, and a note for each node with edits.
#[must_use]
pub(crate) fn problems(groups: &Summary) -> Vec<Problem> {
    let mut found = Vec::new();
    for (name, GroupSummary { problems, edits, .. }) in groups {
        let mut reasons: BTreeMap<&String, Vec<String>> = BTreeMap::new();
        for (node, why) in problems {
            reasons.entry(node).or_default().push(format!("{node} {why}"));
        }
        for (node, reasons) in reasons {
            let what = format!("the files of the group {name} need attention on {node}");
            found.push(problem(Code::FilesFailed, vec![node.clone()], what, reasons.join("; ")));
        }
        for (node, count) in edits {
            let what = format!("{node} has {count} undistributed changes in the group {name}");
            found.push(problem(Code::FilesEdited, vec![node.clone()], what, String::new()));
        }
    }
    found
}

/// The failures that other nodes report, unless the program of this node has `known` them.
pub(crate) fn of_others(known: &[Problem], picture: &Picture, all: &[NodeFaults]) -> Vec<Problem> {
    let mut found = Vec::new();
    for (report, node) in all.iter().filter_map(|it| Some((it, &picture.node(it.node)?.name))) {
        if known.iter().all(|it| it.code != Code::FilesFailed || !it.names.contains(node)) {
            found.extend(report.of_kind(FaultKind::Files).map(|fault| {
                let what = format!("files need attention on {node}");
                problem(Code::FilesFailed, vec![node.clone()], what, fault.detail.clone())
            }));
        }
    }
    found
}

fn unknown(why: &str) -> Vec<Problem> {
    let (what, why) = ("the state of the files is unknown", format!("cluster-files {why}"));
    vec![problem(Code::FilesUnknown, Vec::new(), what.to_owned(), why)]
}

#[cfg(test)]
mod tests {
    use health::Severity;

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
