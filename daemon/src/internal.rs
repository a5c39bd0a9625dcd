//! Items for other crates of this project. They may change with every release.

use client::proto;

use crate::stack::effect::Notice;

/// A notice of the stack as a client receives it.
#[must_use]
pub fn notice(notice: &Notice) -> proto::notice::What {
    crate::ipc::translate::notice(notice)
}
