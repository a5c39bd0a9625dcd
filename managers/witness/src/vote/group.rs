//! Exchanges [`Hello`] in a process group.
//!
//! It has a connection of its own: while the daemon waits for the vote, it sends no messages, and
//! the requests behind a message would wait too.

use std::path::{Path, PathBuf};

use client::tasks::Daemon;
use client::{Error, GroupEvent, Guarantee};
use tokio::sync::{mpsc, watch};

use super::RETRY_DELAY;
use super::policy::Hello;

const GROUP: &[u8] = b"cluster-witness";

/// Sends the latest state to all members, and passes on theirs with the node ids. `present` gets
/// the nodes on which the program runs.
pub(super) async fn run(
    socket: PathBuf,
    mut own: watch::Receiver<Option<Hello>>,
    received: mpsc::Sender<(u32, Hello)>,
    present: watch::Sender<Vec<u32>>,
) {
    loop {
        // The main connection reports the loss of the daemon.
        let _ = exchange(&socket, &mut own, &received, &present).await;
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn exchange(
    socket: &Path,
    own: &mut watch::Receiver<Option<Hello>>,
    received: &mpsc::Sender<(u32, Hello)>,
    present: &watch::Sender<Vec<u32>>,
) -> Result<(), Error> {
    let daemon = Daemon::open(socket, "cluster-witness").await?;
    daemon.ask(|it| it.watch_ring(true)).await?;
    daemon.ask(|it| it.join_group(GROUP, std::process::id(), true)).await?;
    let mut generation = 0;
    loop {
        tokio::select! {
            Ok(()) = own.changed() => {}
            event = daemon.group_event() => match event? {
                GroupEvent::View(view) => {
                    generation = view.generation;
                    present.send_replace(view.members.iter().map(|it| it.node).collect());
                }
                GroupEvent::Ring(ring) => generation = ring.generation,
                GroupEvent::Message(message) => {
                    let hello = serde_json::from_slice::<Hello>(&message.payload).ok();
                    let hello = hello.filter(|it| it.generation == generation);
                    if let Some(hello) = hello.filter(|_| !message.transitional) {
                        // Fails only if the program ends.
                        let _ = received.send((message.from.node, hello)).await;
                    }
                    continue;
                }
            },
        }
        let hello = own.borrow_and_update().clone().filter(|it| it.generation == generation);
        if let Some(hello) = hello {
            let payload = serde_json::to_vec(&hello).expect("it has only numbers");
            daemon.ask(move |it| it.group_post(Guarantee::Safe, &payload)).await?;
        }
    }
}
