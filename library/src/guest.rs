//! Guests: members without a vote (learners, or remote clients), which are in no list and on no
//! ring. This file passes their connections to the replicas of a voter.
//!
//! # Protocol
//!
//! Each replica of a guest has a copy of the state, and one TCP connection to a voter of its
//! choice. The voter sends a snapshot or continues where the guest has stopped, and then sends each
//! entry that it applies. It submits the reads and commands of the guest as its own. Each result
//! follows the entries that the voter had applied by then.
//!
//! No majority depends on a guest, and the other voters only get a record for the list of the
//! members. A guest that hangs gets no further updates (credit-based flow control).
//!
//! # Safety
//!
//! **Requests** with a result have the guarantees of the voter. If the connection ends first, a
//! read is sent again, and a command has an unknown outcome. Such a command can enter the log only
//! in the epoch that the guest had seen, so a voter that returns in a later one drops it. The next
//! voter ends that epoch before it serves the guest (fencing), so the command follows no later
//! call. On one connection, the voter keeps that order itself: no call overtakes a command.
//!
//! **Leases** belong to tokens, and not to node ids. A guest sees each version later than its
//! voter, which only makes it wait longer (`leader::table`).
//!
//! **The voter** makes a linearizable read before it sends any state. A removed voter, a stranger
//! and a minority cannot, and a guest never returns to an earlier state of its history. A second
//! cluster can, so the voter also compares its history with that of the guest
//! (`replication::feed`).

pub(crate) mod wire;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;
use tracing::warn;

use self::wire::{Calls, Hello};
use crate::group::{LEASES, short_name};
use crate::host::Host;
use crate::host::pipe::{Incoming, Outbox, Pipe, Signal, queue};
use crate::overview::Overview;
use crate::{checksum, lock};

/// Maximum number of connections of guests to one voter: half of the usual limit of descriptors.
const MAX_CONNECTIONS: usize = 512;

/// A voter closes the connection of a guest that is silent for this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Number of events that wait for a replica. Further ones wait in the sockets.
pub(crate) const QUEUE: usize = 256;

/// An event of the connection with this number.
pub(crate) enum Event {
    Opened(u64, Box<Hello>, Outbox),
    Calls(u64, Calls),
}

/// The replicas of a voter, by group.
#[derive(Debug, Default)]
pub(crate) struct Relays(Mutex<BTreeMap<String, mpsc::Sender<Event>>>);

impl Relays {
    pub(crate) fn register(&self, group: &str) -> mpsc::Receiver<Event> {
        let ((sender, events), mut all) = (mpsc::channel(QUEUE), lock(&self.0));
        all.retain(|_, it| !it.is_closed());
        all.insert(group.to_owned(), sender);
        events
    }
}

/// Accepts the connections of guests, if this voter admits any.
pub(crate) async fn admit(host: Arc<dyn Host>, overview: Arc<Overview>) {
    let Some(mut pipes) = host.listen_for_guests() else { return };
    let (places, mut number, mut was_full) = (Arc::new(Semaphore::new(MAX_CONNECTIONS)), 0, false);
    while let Some(pipe) = pipes.recv().await {
        let place = Arc::clone(&places).try_acquire_owned();
        if !std::mem::replace(&mut was_full, place.is_err()) && place.is_err() {
            warn!("guests have {MAX_CONNECTIONS} connections to this voter: refusing further ones");
        }
        let Ok(place) = place else { continue };
        number += 1;
        let overview = Arc::clone(&overview);
        host.spawn(Box::pin(async move {
            serve(pipe, number, &overview).await;
            overview.guests.send_if_modified(|all| all.remove(&number).is_some());
            drop(place);
        }));
    }
}

/// Passes the frames of a guest to the replica that it names, until either side ends.
async fn serve(pipe: Pipe, number: u64, overview: &Overview) {
    let ((outbox, outgoing), (signals, mut frames)) = (queue(), mpsc::channel(1));
    let forward = async {
        let hello: Hello = receive(&mut frames).await?;
        let replica = lock(&overview.relays.0).get(&hello.group)?.clone();
        if short_name(&hello.group).starts_with(LEASES) {
            overview.guests.send_modify(|all| _ = all.insert(number, hello.id));
        }
        let mut event = Event::Opened(number, Box::new(hello), outbox);
        while replica.send(event).await.is_ok() {
            event = Event::Calls(number, receive(&mut frames).await?);
        }
        Some(())
    };
    tokio::select! {
        biased;
        _ = pipe(outgoing, Incoming { number, signals }) => {}
        _ = forward => {}
    }
}

/// Returns `None` after a timeout, and for a damaged frame.
async fn receive<T: prost::Message + Default>(
    frames: &mut mpsc::Receiver<(u64, Signal)>,
) -> Option<T> {
    loop {
        if let (_, Signal::Frame(frame)) = timeout(IDLE_TIMEOUT, frames.recv()).await.ok()?? {
            return checksum::decode(frame);
        }
    }
}
