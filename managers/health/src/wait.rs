//! The event that a service waits for, and the command that causes it.

use std::fmt;

use crate::fencing::MADE_SURE;
use crate::remedy::Remedy;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Wait {
    /// Follows "waits for"; empty if the service does not wait.
    pub event: String,
    pub precondition: Option<Precondition>,
    pub remedy: Option<Remedy>,
}

/// A judgement that an operator has to make before the next command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Precondition {
    NodeIsOff,
    LossIsAccepted,
}

impl fmt::Display for Precondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NodeIsOff => MADE_SURE,
            Self::LossIsAccepted => "if you accept that newer writes are lost",
        })
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.event)?;
        self.precondition.map_or(Ok(()), |it| write!(f, "; {it}"))
    }
}

impl Wait {
    #[must_use]
    pub fn new(event: impl Into<String>, remedy: Option<Remedy>) -> Self {
        Self { event: event.into(), precondition: None, remedy }
    }
}
