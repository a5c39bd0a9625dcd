//! Requests to the register, and its replies. `register.rs` serves them.

use quorum::register::{Evidence, Swap, View};

/// A request to the register.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RegisterCommand {
    /// Read the view.
    Read {
        /// Show the entries whose keys begin with this; `None` shows none.
        prefix: Option<String>,
        /// Reply when the view has another serial, or after a while.
        after: Option<u64>,
    },
    Swap(Swap),
    /// A node was stopped by an attempt that began on the ring with this sequence.
    Stopped {
        node: u32,
        ring: u64,
    },
    Evidence(Evidence),
    /// Name the armed watchdog of this host.
    Watchdog(Option<u64>),
    /// Ask for the first record.
    Found,
    /// Accept the loss that a view has named.
    Consent(u64),
}

impl RegisterCommand {
    /// Whether the client needs permission.
    #[must_use]
    pub const fn needs_permission(&self) -> bool {
        !matches!(self, Self::Read { prefix: None, .. })
    }
}

/// The reply to [`RegisterCommand::Read`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RegisterView {
    /// Rises with each change, from 1.
    pub serial: u64,
    /// Sequence of the present ring.
    pub ring: u64,
    /// As in the request.
    pub prefix: Option<String>,
    pub view: View,
}
