//! The connection to the cluster daemon: the ring, and the quorum device.

use std::path::Path;
use std::time::Duration;

use client::manager::ViewParts;
use client::tasks::Daemon;
use client::{ClusterView, Connection, Error, NodeState};
use rustix::time::{ClockId, clock_gettime};
use tracing::warn;

use super::policy::Ring;
use super::settings::Settings;

pub(super) struct Device {
    pub(super) daemon: Daemon,
    pub(super) me: u32,
    view: Option<ClusterView>,
    /// The name under which this connection has registered the device.
    name: Option<String>,
    /// The refusal of the registration that was logged last.
    refusal: Option<String>,
}

impl Device {
    pub(super) async fn open(socket: &Path) -> Result<Self, Error> {
        let daemon = Daemon::open(socket, "cluster-witness").await?;
        let subscribe = |it: &mut Connection| {
            it.watch(true)?;
            it.track_views(ViewParts::Votes, true, true)?;
            Ok(it.status()?.me.id)
        };
        let me = daemon.ask(subscribe).await?;
        Ok(Self { daemon, me, view: None, name: None, refusal: None })
    }

    pub(super) fn on_view(&mut self, view: ClusterView) {
        // A notice of the previous ring may arrive after the announcement of the next one.
        if self.view.as_ref().is_none_or(|last| last.generation <= view.generation) {
            self.view = Some(view);
        }
    }

    /// The latest ring. While the daemon waits for the vote, it shows the status of the last one.
    pub(super) async fn ring(&self, settings: &Settings) -> Result<Option<Ring>, Error> {
        let Some(view) = &self.view else { return Ok(None) };
        let (status, table) = self.daemon.ask(|it| Ok((it.status()?, it.nodes()?))).await?;
        // An operator can change the votes of members.
        let votes = |node: &u32| {
            let row = table.iter().find(|it| it.id == *node && it.state == NodeState::Member);
            row.map(|it| it.votes).or(settings.nodes.get(node).map(|it| it.1)).unwrap_or(0)
        };
        let members = table.iter().filter(|it| it.state == NodeState::Member);
        let admitted = members.filter(|it| view.members.contains(&it.id)).map(|it| it.votes);
        let counted = status.quorum.present.saturating_sub(status.quorum.device);
        let is_admitted = status.me.state == NodeState::Member && status.synchronized;
        let is_stored = settings.is_stored && settings.running.version == status.config_version;
        Ok(Some(Ring {
            generation: view.generation,
            representative: view.representative,
            members: view.members.iter().copied().collect(),
            left: view.left.clone(),
            votes: view.members.iter().map(votes).fold(0, u32::saturating_add),
            admitted: admitted.fold(0, u32::saturating_add).min(counted),
            total: settings.nodes.keys().map(votes).fold(0, u32::saturating_add),
            needed: status.quorum.needed,
            is_unstored: !settings.is_stored,
            is_ready: is_admitted && is_stored && status.generation == view.generation,
        }))
    }

    /// Registers the device for these settings, or unregisters it. A refusal is logged.
    pub(super) async fn register(&mut self, settings: Option<&Settings>) -> Result<(), Error> {
        let name = settings.map(|it| it.address.url.as_str());
        if self.name.as_deref() == name {
            return Ok(());
        }
        let (is_owner, wanted) = (self.name.take().is_some(), name.map(str::to_owned));
        let change = move |daemon: &mut Connection| {
            // The daemon has done this itself if the witness has changed.
            if is_owner && daemon.poll_device(false).is_ok() {
                daemon.unregister_device()?;
            }
            wanted.map_or(Ok(()), |name| register(daemon, &name))?;
            daemon.running()
        };
        match self.daemon.ask(change).await {
            // A newer version may have another endpoint for the same URL.
            Ok(running) if settings.is_some_and(|it| it.running.text != running.text) => {}
            Ok(_) => (self.name, self.refusal) = (name.map(str::to_owned), None),
            Err(Error::Refused { text, .. }) => {
                if self.refusal.as_ref() != Some(&text) {
                    warn!(error = text, "waiting to register the witness: {text}");
                }
                self.refusal = Some(text);
            }
            Err(why) => return Err(why),
        }
        Ok(())
    }

    /// Votes on a ring. A yes outlives this connection until the timeout of the device. Returns
    /// whether the daemon has accepted the vote.
    pub(super) async fn vote(&mut self, ring: &Ring, yes: bool) -> Result<bool, Error> {
        if self.name.is_none() {
            return Ok(false);
        }
        let Ring { generation, representative, .. } = *ring;
        let uptime = Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default();
        // The daemon shortens this to the timeout.
        let until = uptime + Duration::from_secs(3600);
        let vote = move |daemon: &mut Connection| {
            if yes {
                daemon.poll_device_until(until, generation, representative)
            } else {
                daemon.poll_device_on(false, generation, representative)
            }
        };
        match self.daemon.ask(vote).await {
            Ok(()) => Ok(true),
            Err(Error::Refused { reason, .. }) => {
                // Otherwise a new configuration has unregistered the device.
                self.name.take_if(|_| reason != client::proto::Reason::OtherRing);
                Ok(false)
            }
            Err(why) => Err(why),
        }
    }
}

fn register(daemon: &mut Connection, name: &str) -> Result<(), Error> {
    match daemon.device()? {
        // Continues the vote of the previous process, unless it has expired.
        Some(it) if it.name == name && daemon.update_device(name, 1).is_ok() => return Ok(()),
        // Removes the device that another program has left. Refused while that program votes.
        Some(it) if it.name != name => {
            daemon.register_device(&it.name, 1)?;
            daemon.unregister_device()?;
        }
        Some(_) | None => {}
    }
    daemon.register_device(name, 1)
}
