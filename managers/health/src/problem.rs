//! A problem as tools display it, and how equal problems of several services or nodes become one.

use crate::picture::several;
use serde::Serialize;
use text::{printable, quote};

use crate::code::{Code, Kind};
use crate::duration::with_duration;
use crate::severity::Severity;

/// A problem with its reason and its remedy. Programs decide by the code, and only print the texts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Problem {
    pub code: Code,
    pub kind: Kind,
    pub severity: Severity,
    /// Names of the affected services or nodes. Empty if the whole cluster is affected.
    pub names: Vec<String>,
    /// Summary that includes the names, such as "iscsi2 is missing".
    pub what: String,
    /// Cause; may be empty.
    pub why: String,
    /// Recommended action: a sentence, a command, or "condition: command". Empty if the cluster
    /// recovers without an operator.
    pub remedy: String,
    /// Start of the problem, Unix time; `None` if unknown.
    pub since: Option<i64>,
}

impl Problem {
    /// A problem of these services or nodes, whose start is unknown.
    #[must_use]
    pub fn new(code: Code, names: Vec<String>, texts: [String; 3]) -> Self {
        let [what, why, remedy] = texts.map(|text| visible(&text));
        let (kind, severity) = (code.kind(), code.severity());
        Self { code, kind, severity, names, what, why, remedy, since: None }
    }

    /// Summary with the duration, such as "iscsi2 is missing, for 5 min".
    #[must_use]
    pub fn headline(&self, now: i64) -> String {
        with_duration(&self.what, self.since, now)
    }
}

/// A problem of one service or node. [`merge`] combines those with the same text.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Found {
    /// Name of the service or node; empty for the whole cluster.
    pub(crate) name: String,
    /// Follows the name, for example "is missing".
    pub(crate) predicate: String,
    pub(crate) why: String,
    pub(crate) remedy: String,
    pub(crate) since: Option<i64>,
}

/// Problems in the order of detection, each with its code.
pub(crate) type List = Vec<(Code, Found)>;

/// Replaces control characters. In the name of a node or service, or in the output of an agent,
/// they could reverse or overwrite the words of a headline.
fn visible(text: &str) -> String {
    let is_mark = |letter: char| {
        letter.is_control()
            || matches!(letter, '\u{200e}' | '\u{200f}')
            || ('\u{202a}'..='\u{202e}').contains(&letter)
            || ('\u{2066}'..='\u{2069}').contains(&letter)
    };
    printable(&text.replace(is_mark, "\u{fffd}")).into_owned()
}

pub(crate) fn merge(list: List) -> Vec<Problem> {
    let mut merged: Vec<(Code, Found, Vec<String>)> = Vec::new();
    // Remedies that differ only in the name count as the same.
    let text = |it: &Found| {
        (it.predicate.clone(), it.why.clone(), it.remedy.replace(&*quote(&it.name), "{}"))
    };
    for (code, found) in list {
        let same = merged.iter_mut().find(|(other, first, names)| {
            *other == code && text(first) == text(&found) && !names.is_empty()
        });
        if let Some((_, first, names)) = same {
            first.since = first.since.into_iter().chain(found.since).min();
            names.push(found.name);
        } else {
            let names = Some(found.name.clone()).filter(|name| !name.is_empty());
            merged.push((code, found, names.into_iter().collect()));
        }
    }
    let problem = |(code, found, names): (Code, Found, Vec<String>)| {
        let shown: Vec<&str> = names.iter().map(String::as_str).collect();
        let what = match (found.predicate.strip_prefix("is "), &names[..]) {
            (_, []) => found.predicate,
            (Some(state), [_, _, ..]) => format!("{} are {state}", several(&shown)),
            (_, _) => format!("{} {}", several(&shown), found.predicate),
        };
        let Found { name, why, mut remedy, since, .. } = found;
        if names.len() > 1 && remedy.contains(&*quote(&name)) {
            remedy = format!("for each of them: {remedy}");
        }
        Problem { since, ..Problem::new(code, names, [what, why, remedy]) }
    };
    let mut problems: Vec<Problem> = merged.into_iter().map(problem).collect();
    // The sort is stable: problems of the same kind keep their order.
    problems.sort_by_key(|problem| (problem.severity, problem.kind));
    problems
}
