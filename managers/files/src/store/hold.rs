//! The reasons for which an installation leaves a file as it is.

use std::fmt;

/// Why a file keeps its present version. The journal stores the text, which is only displayed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Hold {
    /// The file has a local edit, which becomes a conflict.
    Edited,
    /// The content differs from its entry, for example because a program writes to it all the time.
    Changed,
    /// Any other reason, as a text for the user.
    Obstacle(String),
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Edited => "it was edited on this node",
            Self::Changed => "it has changed while it was being copied",
            Self::Obstacle(why) => why.as_str(),
        })
    }
}
