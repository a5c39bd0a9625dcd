//! Items for other crates of this project. They may change with every release.

use crate::Stack;
pub use crate::database::arbiter::{Arbiter, Candidate, Verdict};

/// Sets the arbiter for the next rings.
pub fn set_arbiter(stack: &mut Stack, arbiter: Arbiter) {
    stack.members.database.arbitration.arbiter = Some(arbiter);
}
