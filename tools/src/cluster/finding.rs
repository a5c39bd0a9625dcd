//! Problems and warnings about hosts. Each finding has a remedy, preferably a command.

use std::io::{self, Write};

use serde::Serialize;
use text::printable;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Level {
    /// The cluster does not work, or would not.
    Problem,
    /// The cluster works until something else fails.
    Warning,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(super) struct Finding {
    pub(super) level: Level,
    /// Hosts that have the problem.
    pub(super) nodes: Vec<String>,
    pub(super) what: String,
    pub(super) remedy: String,
}

impl Finding {
    pub(super) fn problem<N: ToString>(
        nodes: impl IntoIterator<Item = N>,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        let nodes = nodes.into_iter().map(|node| node.to_string()).collect();
        let remedy = text::for_this_system(&remedy.into());
        Self { level: Level::Problem, nodes, what: what.into(), remedy }
    }

    /// A problem with the request itself. [`Finding::at`] adds the host before it is printed.
    pub(super) fn new(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::problem([""; 0], what, remedy)
    }

    /// A name that is not among the `known` ones of its kind. `if_none` is the remedy without any.
    pub(super) fn no_such(
        kind: &str,
        name: &str,
        known: &[impl AsRef<str>],
        if_none: &str,
    ) -> Self {
        let plural = kind.rsplit(' ').next().unwrap_or(kind);
        let all = if known.is_empty() {
            if_none.to_owned()
        } else {
            format!("the {plural}s are {}", list(known))
        };
        Self::new(
            format!("there is no {kind} {name}"),
            suggest(name, known.iter().map(AsRef::as_ref), all),
        )
    }

    /// Names the host, unless the finding has one.
    pub(super) fn at(mut self, host: &str) -> Self {
        if self.nodes.is_empty() {
            self.nodes.push(host.to_owned());
        }
        self
    }

    pub(super) fn into_warning(self) -> Self {
        Self { level: Level::Warning, ..self }
    }

    pub(super) fn warning<N: ToString>(
        nodes: impl IntoIterator<Item = N>,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self::problem(nodes, what, remedy).into_warning()
    }

    pub(super) fn is_about(&self, node: &str) -> bool {
        self.nodes.iter().any(|about| about == node)
    }
}

/// A result, or the problems that refuse the command.
pub(super) type Checked<T> = Result<T, Vec<Finding>>;

impl From<Finding> for Vec<Finding> {
    fn from(problem: Finding) -> Self {
        vec![problem]
    }
}

pub(super) fn any_problem(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.level == Level::Problem)
}

/// Prints findings, problems first, each with its remedy on the next line.
pub(super) fn print(findings: &[Finding], out: &mut dyn Write) -> io::Result<()> {
    let mut sorted: Vec<&Finding> = findings.iter().collect();
    sorted.sort_by_key(|finding| finding.level);
    for Finding { level, nodes, what, remedy } in sorted {
        let mark = if *level == Level::Problem { "PROBLEM" } else { "WARNING" };
        writeln!(out, "{mark} {}: {}", printable(&nodes.join(" ")), printable(what))?;
        writeln!(out, "        {}", printable(remedy))?;
    }
    Ok(())
}

/// Joins names to "a, b and c".
pub(super) fn list<N: AsRef<str>>(names: &[N]) -> String {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    match &names[..] {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// The output of a check, as it arrives.
pub(super) enum News<'a> {
    /// A check that takes a while has started.
    Progress(&'a str),
    Findings(&'a [Finding]),
    Register(&'a super::diagnosis::register::Copies),
    Silences(&'a super::diagnosis::silence::Silences),
}

/// The remedy for an unknown name: a similar one, or else `otherwise`.
pub(super) fn suggest<'k>(
    name: &str,
    known: impl IntoIterator<Item = &'k str>,
    otherwise: String,
) -> String {
    confdb::spelling::nearest(name, known)
        .map_or(otherwise, |meant| format!("did you mean {meant}?"))
}
