//! How serious a problem is, and how that is displayed.

use serde::{Deserialize, Serialize};

/// Severity of a problem or a service, the most serious one first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// A service is down, or will not recover.
    Critical,
    /// All services run, but another failure may interrupt them.
    Warning,
    /// Intended by an operator, or harmless.
    Note,
    /// No problem.
    Good,
}

impl Severity {
    /// Label for text output, and for readers who cannot distinguish colors.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Critical => "PROBLEM",
            Self::Warning => "WARNING",
            Self::Note => "NOTE",
            Self::Good => "OK",
        }
    }

    /// Name for a style sheet.
    #[must_use]
    pub const fn class(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Note => "note",
            Self::Good => "good",
        }
    }

    /// A symbol. The variation selector U+FE0E makes phones draw a text symbol instead of an emoji.
    #[must_use]
    pub const fn sign(self) -> &'static str {
        match self {
            Self::Critical => "\u{2716}\u{fe0e}",
            Self::Warning => "\u{25b2}\u{fe0e}",
            Self::Note => "\u{25cf}\u{fe0e}",
            Self::Good => "\u{2714}\u{fe0e}",
        }
    }
}
