//! The event sources of the main loop, and the only place where the ring's thread blocks.
//!
//! `select!` polls the sources in random order, so no source can starve another. All futures used
//! here are cancel safe, so no event is lost when another source wins. Only
//! [`Sources::wait_for_packets`] waits for the network alone, and its caller limits the time.

use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::alarm::Alarm;
use super::consent::ConsentStore;
use super::directory::Directory;
use super::disk::Disk;
use super::event::LoopEvent;
use super::keys::files::KeyFiles;
use super::lookup::Lookup;
use super::register::RegisterStore;
use super::reload::Reload;
use super::signals::Signals;
use crate::ipc::{Incoming, Ipc};
use crate::net::Net;

/// Turns of the runtime until the client sessions have read their sockets: it polls for readiness
/// in the first one, and the sessions read in the second.
const TURNS_TO_READ: usize = 2;

/// Everything that can wake the main loop.
#[derive(Debug)]
pub(super) struct Sources {
    /// Packets of other nodes.
    pub net: Net,
    /// Requests of local clients.
    pub ipc: Ipc,
    /// Completed disk writes.
    pub disk: Disk,
    /// The file of the register; `None` in an embedded node, and without a configuration.
    pub register: Option<RegisterStore>,
    /// The file of the last consent; `None` like the register, and with an LDAP directory.
    pub consent: Option<ConsentStore>,
    /// Changes of the configuration file.
    pub reload: Reload,
    /// The files about the key.
    pub key_files: KeyFiles,
    /// Name resolution for nodes whose names do not resolve yet.
    pub names: Lookup,
    /// The LDAP directory, if the configuration comes from one.
    pub directory: Directory,
    /// Signals from the operator or the service manager.
    pub signals: Signals,
    /// The next protocol deadline.
    pub alarm: Alarm,
    /// Watchdog interval of the service manager.
    pub pulse: WatchdogTimer,
}

/// A periodic timer, or one that never fires.
#[derive(Debug)]
pub(super) struct WatchdogTimer(Option<Interval>);

impl WatchdogTimer {
    /// A timer with this interval; `None` or zero disables it. Must be called inside a tokio
    /// runtime.
    #[must_use]
    pub(super) fn new(every: Option<Duration>) -> Self {
        Self(every.filter(|every| !every.is_zero()).map(|every| {
            let mut interval = interval(every);
            interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
            interval
        }))
    }

    async fn tick(&mut self) {
        match &mut self.0 {
            Some(interval) => drop(interval.tick().await),
            None => std::future::pending().await,
        }
    }
}

impl Sources {
    /// Waits for the next event of any source.
    pub(super) async fn next(&mut self) -> LoopEvent {
        tokio::select! {
            () = self.net.ready() => LoopEvent::Network,
            () = self.alarm.due() => LoopEvent::Deadline,
            incoming = self.ipc.next() => LoopEvent::Client(incoming),
            stored = self.disk.stored() => LoopEvent::Stored(stored),
            done = RegisterStore::next(self.register.as_mut()) => LoopEvent::Register(done),
            done = ConsentStore::next(self.consent.as_mut()) => LoopEvent::Consent(done),
            done = self.reload.next() => LoopEvent::Reload(done),
            done = self.key_files.next() => LoopEvent::KeyFiles(done),
            found = self.names.found() => LoopEvent::Names(found),
            looked = self.directory.next() => LoopEvent::Directory(looked),
            request = self.signals.next() => LoopEvent::Signal(request),
            () = self.pulse.tick() => LoopEvent::WatchdogTimer,
        }
    }

    /// Lets the client sessions read their sockets, unless a request is already pending.
    pub(super) async fn read_requests(&self) {
        read_requests(&self.ipc).await;
    }

    /// Sends pending replies, and waits for packets only, for at most `span`. This batches
    /// requests: a client that sends one message after the other would otherwise wake this thread
    /// for each. Requests that arrive in the meantime are available afterwards.
    pub(super) async fn wait_for_packets(&mut self, span: Duration) {
        wait_for_packets(&self.net, span).await;
    }

    /// Returns a client request if one is already pending.
    pub(super) async fn client(&mut self) -> Option<Incoming> {
        tokio::select! {
            biased;
            incoming = self.ipc.next() => Some(incoming),
            () = std::future::ready(()) => None,
        }
    }
}

/// Implementation of [`Sources::wait_for_packets`].
async fn wait_for_packets(net: &Net, span: Duration) {
    yield_now().await;
    net.wait(span);
    // A pending request does not show that the sessions have read the later ones.
    for _ in 0..TURNS_TO_READ {
        yield_now().await;
    }
}

/// Implementation of [`Sources::read_requests`].
async fn read_requests(ipc: &Ipc) {
    for _ in 0..TURNS_TO_READ {
        if ipc.is_idle() {
            yield_now().await;
        }
    }
}

#[cfg(test)]
mod tests;
