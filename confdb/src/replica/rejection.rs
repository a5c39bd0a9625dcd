//! Why a node refuses a version of the configuration.

use std::fmt;

/// On the wire, a rejection is its text, and these prefixes mark its kind.
const COSTS_QUORUM: &str = "this change would leave the cluster without quorum: ";
const SPLITS_QUORUM: &str = "this change could make two parts of the cluster quorate: ";

/// The reason of a refusal. Each variant has details for the operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Rejection {
    /// The members would lose their quorum.
    CostsQuorum(String),
    /// Nodes that are not members could be quorate, too.
    SplitsQuorum(String),
    /// The node cannot use or store the text.
    Unusable(String),
}

impl Rejection {
    /// Decodes the text that another node has sent.
    #[must_use]
    pub fn decode(text: &str) -> Self {
        if let Some(details) = text.strip_prefix(COSTS_QUORUM) {
            Self::CostsQuorum(details.to_owned())
        } else if let Some(details) = text.strip_prefix(SPLITS_QUORUM) {
            Self::SplitsQuorum(details.to_owned())
        } else {
            Self::Unusable(text.to_owned())
        }
    }

    /// Whether other votes could end the refusal.
    #[must_use]
    pub const fn is_about_votes(&self) -> bool {
        matches!(self, Self::CostsQuorum(_) | Self::SplitsQuorum(_))
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CostsQuorum(details) => write!(f, "{COSTS_QUORUM}{details}"),
            Self::SplitsQuorum(details) => write!(f, "{SPLITS_QUORUM}{details}"),
            Self::Unusable(details) => f.write_str(details),
        }
    }
}

impl std::error::Error for Rejection {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kinds_keep_their_texts_on_the_wire() {
        let details = || "why".to_owned();
        for (text, rejection) in [
            (
                "this change would leave the cluster without quorum: why",
                Rejection::CostsQuorum(details()),
            ),
            (
                "this change could make two parts of the cluster quorate: why",
                Rejection::SplitsQuorum(details()),
            ),
            ("why", Rejection::Unusable(details())),
        ] {
            assert_eq!(rejection.to_string(), text);
            assert_eq!(Rejection::decode(text), rejection);
        }
    }
}
