//! Items for other crates of this project. They may change with every release.

use client::proto;
use tokio::sync::watch;

use crate::shell::Shell;
use crate::stack::effect::Notice;
use crate::stack::internal::Arbiter;

/// A notice of the stack as a client receives it.
#[must_use]
pub fn notice(notice: &Notice) -> proto::notice::What {
    crate::ipc::translate::notice(notice)
}

/// Makes an embedded node use the latest arbiter of its program on each new ring.
pub fn follow_arbiter(shell: &mut Shell, mut arbiter: watch::Receiver<Option<Arbiter>>) {
    arbiter.mark_changed();
    shell.arbiter = Some(arbiter);
}

/// Subscribes to the text of each later version of the configuration. The value changes before a
/// client receives any message or reply that follows the switch. The channel ends with the shell.
pub fn watch_configuration(shell: &mut Shell) -> watch::Receiver<Vec<u8>> {
    shell.activated.get_or_insert_default().subscribe()
}
