//! The simulated witness: a register with compare-and-swap, and its faults.

use std::collections::BTreeSet;
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use witness::register::{Register, StoreError, Version};
use witness::seal::Key;
use witness::session::{Environment, Session};

use super::world::{CLUSTER, Shared};
use crate::host::Host;
use crate::witness::{Access, serve};

/// Round-trip time at the start.
const ROUND_TRIP: Duration = Duration::from_millis(50);

/// Maximum delay of a write that arrives after its request has failed, milliseconds.
const MAX_LATE: u64 = 8000;

#[derive(Debug)]
pub(super) struct Store {
    pub(super) content: Option<(Vec<u8>, Version)>,
    pub(super) round_trip: Duration,
    pub(super) loss: f64,
    /// If set, each write fails, and arrives after this time.
    pub(super) write_delay: Option<Duration>,
    /// The hosts that cannot reach the witness.
    pub(super) cut: BTreeSet<u32>,
    pub(super) requests: u64,
    writes: u64,
    /// Writes in transit, with their time of arrival and the version that they replace.
    late: Vec<(Instant, Vec<u8>, Option<Version>)>,
}

impl Store {
    pub(super) fn new() -> Self {
        Self {
            content: None,
            round_trip: ROUND_TRIP,
            loss: 0.0,
            write_delay: None,
            cut: BTreeSet::new(),
            requests: 0,
            writes: 0,
            late: Vec::new(),
        }
    }

    fn swap(&mut self, content: Vec<u8>, replaces: Option<&Version>) -> Result<(), StoreError> {
        if self.content.as_ref().map(|(_, version)| version) != replaces {
            return Err(StoreError::Conflict);
        }
        self.writes += 1;
        let version = Version { etag: Some(self.writes.to_string()), generation: None };
        self.content = Some((content, version));
        Ok(())
    }

    fn receive_late_writes(&mut self) {
        self.late.sort_by_key(|(at, ..)| *at);
        let due = self.late.partition_point(|(at, ..)| *at <= Instant::now());
        for (_, content, replaces) in self.late.drain(..due).collect::<Vec<_>>() {
            // The sender no longer waits for the result.
            let _ = self.swap(content, replaces.as_ref());
        }
    }

    /// Deletes the record. The rule does not allow a creation that is still in transit then.
    pub(super) fn empty(&mut self) {
        self.content = None;
        self.late.clear();
    }
}

/// The connection of one host to the witness, and its disk.
#[derive(Clone)]
struct Client {
    shared: Arc<Shared>,
    id: u32,
}

/// Starts the session of a host, if its program has a witness.
pub(super) fn start(shared: &Arc<Shared>, id: u32, host: &dyn Host) -> Option<Access> {
    let (address, node, saved, random) = {
        let mut world = shared.peek();
        let address = (*world.witness_of(id))?;
        (address, world.node_of(id), world.disk(id).witness.clone(), world.random.u64(..))
    };
    let session = Session::new(node, saved.as_deref(), Key::derive(CLUSTER, &[]), random);
    let client = Client { shared: Arc::clone(shared), id };
    host.spawn(Box::pin(serve(
        session.clone().run(client.clone(), client),
        host.views().subscribe(),
    )));
    Some(Access { session, address })
}

impl Client {
    /// Waits for one direction of a request. Returns whether the connection breaks.
    async fn travel(&self) -> bool {
        let delay = self.shared.peek().witness.round_trip / 2;
        sleep(delay).await;
        if self.shared.peek().witness.cut.contains(&self.id) {
            return pending().await;
        }
        let mut world = self.shared.peek();
        world.witness.receive_late_writes();
        world.witness.loss > 0.0 && world.random.f64() < world.witness.loss / 2.0
    }
}

fn broken<T>() -> Result<T, StoreError> {
    Err(StoreError::Unavailable("the connection was reset".to_owned()))
}

impl Register for Client {
    async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
        self.shared.peek().witness.requests += 1;
        let is_lost = self.travel().await;
        let content = self.shared.peek().witness.content.clone();
        if self.travel().await || is_lost { broken() } else { Ok(content) }
    }

    async fn write(&self, content: Vec<u8>, replaces: Option<Version>) -> Result<(), StoreError> {
        self.shared.peek().witness.requests += 1;
        let delay = self.shared.peek().witness.write_delay;
        if self.travel().await || delay.is_some() {
            let mut world = self.shared.peek();
            let random = Duration::from_millis(world.random.u64(..MAX_LATE));
            let at = Instant::now() + delay.unwrap_or(random);
            world.witness.late.push((at, content, replaces));
            return broken();
        }
        let result = self.shared.peek().witness.swap(content, replaces.as_ref());
        if self.travel().await { broken() } else { result }
    }
}

impl Environment for Client {
    fn random(&self) -> u64 {
        self.shared.peek().random.u64(..)
    }

    async fn save(&self, state: Vec<u8>) -> io::Result<()> {
        let delay = self.shared.peek().faults(self.id).disk_delay;
        sleep(delay).await;
        let mut world = self.shared.peek();
        if world.faults(self.id).is_disk_full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        world.disk(self.id).witness = Some(state);
        Ok(())
    }
}
