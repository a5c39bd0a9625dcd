//! Problems of `cluster-files`. Its crate depends on the tools, so this module reads only the
//! fields of its summary that it needs.

use std::collections::BTreeMap;

use common::control::{Answer, Question};
use health::{Kind, Problem, Severity};
use serde::{Deserialize, Serialize};
use text::printable;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    Follow,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    /// By the name of the group.
    Summary(BTreeMap<String, Group>),
    Refused(String),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Group {
    /// Names of nodes, each with a text that follows the name.
    problems: Vec<(String, String)>,
    /// Number of edited files by the name of the node.
    edits: BTreeMap<String, usize>,
}

impl Question for Request {
    type Answer = Reply;
    const DAEMON: &'static str = "cluster-files";
    const SOCKET: &'static str = "files.sock";
}

impl Answer for Reply {
    type View = Self;

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view(view: Self) -> Self {
        view
    }

    fn followed(self) -> Result<tokio::sync::watch::Receiver<Self>, Self> {
        Err(self)
    }
}

fn problem(severity: Severity, node: &str, what: &str, why: &str) -> Problem {
    let [what, why] = [what, why].map(|text| printable(text).into_owned());
    let (names, remedy) = (vec![node.to_owned()], "cluster files status".to_owned());
    Problem { kind: Kind::Waiting, severity, names, what, why, remedy, since: None }
}

/// A warning for each failure of a node, and a note for each node with edits.
pub(crate) fn problems(reply: Result<Reply, crate::Unknown>) -> Vec<Problem> {
    let groups = match reply {
        Ok(Reply::Summary(groups)) => groups,
        // The package is optional.
        Err(crate::Unknown::NotRunning) => return Vec::new(),
        Ok(Reply::Refused(why)) => return unknown(&why),
        Err(why) => return unknown(&why.to_string()),
    };
    let mut found = Vec::new();
    for (name, Group { problems, edits }) in groups {
        for (node, why) in problems {
            let what = format!("the files of the group {name} need attention on {node}");
            found.push(problem(Severity::Warning, &node, &what, &format!("{node} {why}")));
        }
        for (node, count) in edits {
            let what = format!("{node} has {count} undistributed changes in the group {name}");
            found.push(problem(Severity::Note, &node, &what, ""));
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
        let found = problems(Ok(serde_json::from_str(line).unwrap()));
        let found: Vec<_> = found.iter().map(|it| (it.severity, &it.why[..])).collect();
        assert_eq!(found, [(Severity::Warning, "two failed to run x"), (Severity::Note, "")]);
        assert!(problems(Err(crate::Unknown::NotRunning)).is_empty());
    }
}
