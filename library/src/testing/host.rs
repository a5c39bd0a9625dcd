//! The host of a simulated node: its view of the world from one start to the next crash.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::process::Process;
use super::world::{Shared, connections};
use crate::configuration::{Configuration, InUse};
use crate::host::pipe::{Ends, Pipe};
use crate::host::{Host, LINK_QUEUE, Link, Storage, Task};
use crate::replication::wire::{Claim, Snapshot, Ticket};
use crate::replication::{Limits, Stored, Write};
use crate::view::Publisher;
use crate::{Error, Member};

/// Time until a direct connection to an unreachable node fails.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(super) struct SimulatedHost {
    shared: Arc<Shared>,
    id: u32,
    process: Arc<Process>,
    views: Arc<Publisher>,
    is_guest: bool,
}

impl SimulatedHost {
    pub(super) fn boot(shared: &Arc<Shared>, id: u32) -> Self {
        let (process, views) = (Process::new(&shared.panicked), Arc::new(Publisher::new()));
        shared.world().boot(id, Arc::clone(&process), Arc::clone(&views));
        Self { shared: Arc::clone(shared), id, process, views, is_guest: false }
    }

    pub(super) fn boot_guest(shared: &Arc<Shared>, id: u32) -> Self {
        let process = Process::new(&shared.panicked);
        let views = shared.world().boot_guest(id, Arc::clone(&process));
        Self { shared: Arc::clone(shared), id, process, views, is_guest: true }
    }

    /// Fails unless the protocol stack of this node runs.
    fn check(&self) -> Result<(), Error> {
        if self.process.is_dead() || self.is_guest { Err(Error::Stopped) } else { Ok(()) }
    }
}

impl Host for SimulatedHost {
    fn now(&self) -> Duration {
        self.shared.peek().local_time(self.id)
    }

    fn wall(&self) -> Duration {
        self.shared.peek().wall(self.id)
    }

    fn instant(&self, at: Duration) -> Instant {
        self.shared.peek().instant(self.id, at)
    }

    fn random(&self) -> Result<u64, Error> {
        Ok(self.shared.peek().random.u64(..))
    }

    fn spawn(&self, task: Task<'static, ()>) {
        self.process.spawn(task);
    }

    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Task<'static, ()> {
        let time = self.shared.peek().faults(self.id).snapshot_time;
        Box::pin(async move {
            if !time.is_zero() {
                sleep(time).await;
            }
            work();
        })
    }

    fn views(&self) -> &Publisher {
        &self.views
    }

    fn join(&self, group: &str) -> Link {
        let (messages, mut outgoing) = mpsc::channel::<Bytes>(LINK_QUEUE);
        let (incoming, events) = mpsc::channel(LINK_QUEUE);
        if self.check().is_ok() {
            let session = self.shared.world().on_node(self.id, |node| node.join(group, incoming));
            let Self { shared, id, .. } = self.clone();
            self.spawn(Box::pin(async move {
                while let Some(message) = outgoing.recv().await {
                    shared.world().on_node(id, |node| node.multicast(session, &message));
                }
                shared.world().on_node(id, |node| node.close(session));
            }));
        }
        Link { messages, events }
    }

    fn deposit(&self, group: &str, to: u32, part: &Bytes) -> io::Result<Ticket> {
        let mut world = self.shared.peek();
        let id = world.random.u64(..).to_be_bytes().to_vec();
        world.parts.insert((self.id, group.to_owned(), to), (id.clone(), part.clone()));
        Ok(Ticket { id, ..Ticket::default() })
    }

    fn collect(&self, ticket: Ticket) -> Task<'static, io::Result<Bytes>> {
        let Self { shared, id, .. } = self.clone();
        Box::pin(async move {
            let transfer = shared.peek().transfer(&ticket.id, id);
            let Some((arrival, part)) = transfer else {
                sleep(CONNECT_TIMEOUT).await;
                return Err(io::ErrorKind::TimedOut.into());
            };
            sleep_until(arrival).await;
            Ok(part)
        })
    }

    fn ticket(&self) -> io::Result<Ticket> {
        let id = self.shared.peek().random.u64(..).to_be_bytes().to_vec();
        Ok(Ticket { address: self.id.to_string(), id, ..Ticket::default() })
    }

    fn open_pipe<'a>(&'a self, ends: &'a Ends) -> Task<'a, io::Result<Pipe>> {
        Box::pin(connections::open(Arc::clone(&self.shared), self.id, ends))
    }

    fn dial_voter<'a>(&'a self, voter: &'a Member) -> Task<'a, io::Result<Pipe>> {
        Box::pin(connections::guests::dial(Arc::clone(&self.shared), self.id, voter.id))
    }

    fn listen_for_guests(&self) -> Option<mpsc::Receiver<Pipe>> {
        Some(self.shared.peek().listen_for_guests(self.id))
    }

    fn storage(&self, group: &str) -> Option<Arc<dyn Storage>> {
        let is_durable = self.shared.peek().settings.is_durable;
        let disk = Disk { host: self.clone(), group: group.to_owned() };
        if is_durable { Some(Arc::new(disk)) } else { None }
    }

    fn stored_groups(&self) -> Task<'_, Result<Vec<String>, Error>> {
        let mut replicas = self.shared.peek().disk(self.id).replicas.clone();
        replicas.retain(|_, it| it.snapshot.is_some() || !it.entries.is_empty());
        Box::pin(std::future::ready(Ok(replicas.into_keys().collect())))
    }

    fn configuration(&self) -> Task<'_, Result<InUse, Error>> {
        Box::pin(async {
            self.check()?;
            Ok(self.shared.world().on_node(self.id, |node| InUse::read(&node.text())))
        })
    }

    fn reconfigure(&self, configuration: Configuration) -> Task<'_, Result<(), Error>> {
        Box::pin(async move {
            self.check()?;
            let result = self.shared.world().on_node(self.id, |node| node.propose(&configuration));
            result.await.unwrap_or(Err(Error::OutcomeUnknown))
        })
    }

    fn claim(&self, claim: Claim) {
        if self.check().is_ok() {
            self.shared.world().on_node(self.id, |node| node.claim(&claim));
        }
    }

    fn stop(&self) -> Task<'_, ()> {
        Box::pin(async {
            if self.check().is_ok() {
                self.shared.world().on_node(self.id, |node| node.leave());
            }
        })
    }

    fn has_daemons(&self) -> bool {
        self.shared.peek().settings.has_daemons
    }

    fn limits(&self) -> Limits {
        self.shared.peek().settings.limits
    }

    fn loses_reply(&self) -> bool {
        let mut world = self.shared.peek();
        let share = world.faults(self.id).reply_loss;
        share > 0.0 && world.random.f64() < share
    }
}

#[derive(Clone)]
struct Disk {
    host: SimulatedHost,
    group: String,
}

impl Storage for Disk {
    fn load(&self) -> Task<'static, Result<Stored, Error>> {
        let mut world = self.host.shared.peek();
        let disk = world.disk(self.host.id);
        let stored = disk.replicas.get(&self.group).cloned().unwrap_or_default();
        Box::pin(std::future::ready(Ok(Stored { is_damaged: disk.is_damaged, ..stored })))
    }

    fn stage(&self, snapshot: Snapshot) -> Task<'static, Result<Snapshot, Error>> {
        Box::pin(std::future::ready(Ok(snapshot)))
    }

    fn set_aside(&self, commands: Vec<Bytes>) -> Task<'static, Result<(), Error>> {
        let host = self.host.clone();
        Box::pin(async move {
            host.check()?;
            host.shared.peek().write(host.id)?.discarded.extend(commands);
            Ok(())
        })
    }

    /// The data reaches the disk at some time during the write. One write in twenty is slow.
    fn write(&self, write: Write) -> Task<'static, Result<(), Error>> {
        let Self { host, group } = self.clone();
        let (before, after) = {
            let random = &mut host.shared.peek().random;
            let longest = if random.u8(..20) == 0 { 100 } else { 3 };
            (random.u64(..=longest), random.u64(..=1))
        };
        let delay = host.shared.peek().faults(host.id).disk_delay;
        Box::pin(async move {
            sleep(delay + Duration::from_millis(before)).await;
            host.check()?;
            host.shared.peek().write(host.id)?.replicas.entry(group).or_default().apply(write);
            sleep(Duration::from_millis(after)).await;
            Ok(())
        })
    }
}

impl Stored {
    pub(crate) fn apply(&mut self, write: Write) {
        let covered = |it: &Self| it.snapshot.as_ref().map_or(0, |it| it.position.index);
        let first = covered(self) + 1;
        self.meta = Some(write.meta);
        self.snapshot = write.snapshot.or(self.snapshot.take());
        let (kept, mut indexes) = (covered(self) + 1..write.from, first..);
        self.entries.retain(|_| indexes.next().is_some_and(|index| kept.contains(&index)));
        assert_eq!(self.entries.len(), kept.count(), "a write leaves a gap in the log");
        self.entries.extend(write.entries);
    }
}
