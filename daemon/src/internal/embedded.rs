//! The parts of an embedded node that release 0.4 did not have.

use std::net::SocketAddr;

use tokio::sync::{oneshot, watch};

use crate::shell::Shell;
use crate::shell::start::StartError;
use crate::shell::start::embedded::{Handle, Setup, start_at};
use crate::stack::internal::Arbiter;

/// Opens the sockets of a node. `bind` is the local address for data, with a port of at least 2.
///
/// # Errors
/// The configuration is invalid, or a port or directory cannot be used.
pub async fn start(
    setup: Setup,
    bind: Option<SocketAddr>,
    stop: oneshot::Receiver<()>,
) -> Result<(Shell, Handle), StartError> {
    start_at(setup, bind, stop).await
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
