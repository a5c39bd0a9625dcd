//! Problems in a configuration, with file, line, path, value and expected value.
//!
//! A message always contains the invalid value, escaped and truncated, since a configuration can be
//! hostile. A [`Problem`] is the fault of the author of a file, a [`TreeError`] that of the calling
//! program.

use core::fmt;

use serde::Serialize;

use crate::hazard::Hazard;
use crate::position::Position;
pub use crate::tree::error::TreeError;

/// Maximum number of problems per severity. Further ones are only counted, except for unsafe
/// settings: a hidden one would not be refused.
pub const MAX_PROBLEMS: usize = 256;

/// Maximum length of a quoted value in characters.
const MAX_QUOTE_LEN: usize = 64;

/// Severity of a problem.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The configuration cannot be used.
    Error,
    /// The configuration can be used, but a version that adds this problem is refused: see
    /// [`Hazard`].
    Unsafe,
    /// The configuration can be used, but violates the schema, so `ccs_config_validate` fails.
    Schema,
    /// The configuration is valid, but probably not as intended.
    Warning,
}

/// A problem in a configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Problem {
    /// Severity of the problem.
    pub severity: Severity,
    /// File name, or another name of the source.
    pub source: String,
    /// Line number, from 1; `None` if the source has no lines.
    pub line: Option<u32>,
    /// Column in characters, from 1.
    pub column: Option<u32>,
    /// Path of the object or key, such as `cluster.clusternodes.clusternode[2].votes`; empty if the
    /// XML is invalid.
    pub path: String,
    /// Description of the problem, with the invalid value.
    pub what: String,
    /// Valid values or a suggestion, if any.
    pub expected: Option<String>,
    /// Whether an attribute is misspelled, and `expected` is the intended name.
    #[serde(skip)]
    pub misspelled: bool,
    /// Set if and only if the severity is [`Severity::Unsafe`].
    #[serde(skip)]
    pub hazard: Option<Hazard>,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source)?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        f.write_str(": ")?;
        match self.severity {
            Severity::Error => {}
            Severity::Unsafe => f.write_str("unsafe: ")?,
            // A node starts despite schema violations, so they are shown as warnings.
            Severity::Schema | Severity::Warning => f.write_str("warning: ")?,
        }
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.what)
    }
}

/// Quotes a value for a message: escaped, and truncated after 64 characters.
#[must_use]
pub fn quoted(value: &str) -> String {
    let mut characters = value.chars();
    let start: String = characters.by_ref().take(MAX_QUOTE_LEN).collect();
    if characters.next().is_some() { format!("{start:?}...") } else { format!("{start:?}") }
}

/// Collects the problems of a configuration.
#[derive(Clone, Debug)]
pub(crate) struct Problems {
    source: String,
    list: Vec<Problem>,
    errors: usize,
    hazards: usize,
    schema: usize,
    warnings: usize,
}

impl Problems {
    pub(crate) fn new(source: &str) -> Self {
        let (source, list) = (source.to_owned(), Vec::new());
        Self { source, list, errors: 0, hazards: 0, schema: 0, warnings: 0 }
    }

    /// Adds a problem. The limit applies to each severity, so that many warnings cannot hide an
    /// error.
    pub(crate) fn add(&mut self, severity: Severity, location: Location, fault: Fault) {
        self.add_from(None, severity, location, fault);
    }

    /// Adds a problem from another file, if `source` is set.
    pub(crate) fn add_from(
        &mut self,
        source: Option<String>,
        severity: Severity,
        location: Location,
        fault: Fault,
    ) {
        let count = match severity {
            Severity::Error => &mut self.errors,
            Severity::Unsafe => &mut self.hazards,
            Severity::Schema => &mut self.schema,
            Severity::Warning => &mut self.warnings,
        };
        *count = count.saturating_add(1);
        if *count > MAX_PROBLEMS && severity != Severity::Unsafe {
            return;
        }
        self.list.push(Problem {
            severity,
            source: source.unwrap_or_else(|| self.source.clone()),
            line: location.position.map(|position| position.line),
            column: location.position.map(|position| position.column),
            path: location.path,
            what: fault.what,
            expected: fault.expected,
            misspelled: fault.misspelled,
            hazard: fault.hazard,
        });
    }

    /// Whether the next problem with this severity is within the limit.
    pub(crate) const fn has_room(&self, severity: Severity) -> bool {
        let count = match severity {
            Severity::Error => self.errors,
            Severity::Unsafe => self.hazards,
            Severity::Schema => self.schema,
            Severity::Warning => self.warnings,
        };
        count < MAX_PROBLEMS
    }

    pub(crate) const fn has_errors(&self) -> bool {
        self.errors > 0
    }

    /// All problems sorted by line. Those without a line follow at the end.
    pub(crate) fn finish(mut self) -> Vec<Problem> {
        let own = self.source.clone();
        self.list.sort_by_key(|problem| {
            let elsewhere = problem.source != own;
            (problem.line.is_none(), elsewhere, problem.line, problem.column, problem.severity)
        });
        for (severity, count, word) in [
            (Severity::Error, self.errors, "errors"),
            (Severity::Schema, self.schema, "schema violations"),
            (Severity::Warning, self.warnings, "warnings"),
        ] {
            let more = count.saturating_sub(MAX_PROBLEMS);
            if more > 0 {
                self.list.push(Problem {
                    severity,
                    source: self.source.clone(),
                    line: None,
                    column: None,
                    path: String::new(),
                    what: format!("{more} more {word} are not shown"),
                    expected: None,
                    misspelled: false,
                    hazard: None,
                });
            }
        }
        self.list
    }
}

/// Location of a problem: line and column, and path in the tree.
#[derive(Clone, Debug, Default)]
pub(crate) struct Location {
    pub(crate) position: Option<Position>,
    pub(crate) path: String,
}

impl Location {
    pub(crate) const fn at(position: Position) -> Self {
        Self { position: Some(position), path: String::new() }
    }
}

/// Description of a problem, with the expected value.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    what: String,
    expected: Option<String>,
    misspelled: bool,
    hazard: Option<Hazard>,
}

impl Fault {
    /// A problem without an expected value.
    pub(crate) fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), expected: None, misspelled: false, hazard: None }
    }

    /// An invalid value, with a description of the valid ones.
    pub(crate) fn value(value: &str, expected: impl Into<String>) -> Self {
        let expected = expected.into();
        Self::new(format!("{} is not {expected}", quoted(value))).expected(expected)
    }

    /// Marks a misspelled attribute, with the intended name.
    pub(crate) fn meant(self, name: &str) -> Self {
        Self { misspelled: true, ..self.expected(name) }
    }

    /// Marks an unsafe setting.
    pub(crate) fn risking(self, hazard: Hazard) -> Self {
        Self { hazard: Some(hazard), ..self }
    }

    /// Adds the expected value.
    pub(crate) fn expected(mut self, expected: impl Into<String>) -> Self {
        self.expected = Some(expected.into());
        self
    }
}

/// Maximum length of an object or key name in bytes.
pub const MAX_NAME_LEN: usize = 255;
/// Maximum length of a value in bytes.
pub const MAX_VALUE_LEN: usize = 64 << 10;

#[cfg(test)]
mod tests;
