//! The connection to the cluster daemon: the process group of the keepers, and the configuration.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use client::tasks::Daemon;
use client::{Change, Connection, Error, GroupEvent, Guarantee, NodeState};
use tokio::sync::mpsc::{Receiver, Sender, channel};

use crate::NAME;
use crate::config::Config;
use crate::report::Message;
use crate::server::Place;

const RECONNECT_INTERVAL: Duration = Duration::from_millis(200);

/// Capacity of the queues. Further messages to send are dropped.
const MAX_QUEUED: usize = 16;

/// The cluster as the daemon of this node sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Cluster {
    pub(crate) node: u32,
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) members: BTreeSet<u32>,
    pub(crate) config: Option<Config>,
}

pub(crate) enum Event {
    Cluster(Cluster),
    /// The nodes whose keepers are in the group. Empty without a daemon.
    Keepers(BTreeSet<u32>),
    Message(u32, Message),
}

/// Runs a task that also outlasts a restart of the daemon.
pub(crate) fn join(place: Place) -> (Sender<Message>, Receiver<Event>) {
    let ((sender, mut messages), (events, receiver)) = (channel(MAX_QUEUED), channel(MAX_QUEUED));
    tokio::spawn(async move {
        loop {
            // An error means that the daemon has ended.
            let _ = serve(&place, &mut messages, &events).await;
            if events.send(Event::Keepers(BTreeSet::new())).await.is_err() {
                return;
            }
            tokio::time::sleep(RECONNECT_INTERVAL).await;
            while messages.try_recv().is_ok() {}
        }
    });
    (sender, receiver)
}

async fn serve(
    place: &Place,
    messages: &mut Receiver<Message>,
    events: &Sender<Event>,
) -> Result<(), Error> {
    let (daemon, group) = (Daemon::open(&place.paths.socket, NAME).await?, place.instance.key());
    daemon.ask(|it| it.watch(true)).await?;
    daemon.ask(move |it| it.join_group(group.as_bytes(), std::process::id(), false)).await?;
    let mut event = Some(read(&daemon, place).await?);
    loop {
        if let Some(event) = event.take() {
            events.send(event).await.map_err(|_| Error::Lost)?;
        }
        event = tokio::select! {
            change = daemon.change() => match change? {
                Change::Quorum(_) | Change::TryShutdown(_) => None,
                Change::Membership(_) | Change::State(_) | Change::ConfigUpdate(_) => {
                    Some(read(&daemon, place).await?)
                }
            },
            event = daemon.group_event() => translate(event?),
            Some(message) = messages.recv() => {
                let payload = serde_json::to_vec(&message).map_err(std::io::Error::from)?;
                match daemon.ask(move |it| it.group_send(Guarantee::Agreed, &payload)).await {
                    Ok(()) | Err(Error::Refused { .. }) => None,
                    Err(why) => return Err(why),
                }
            }
        };
    }
}

/// A message of a later release that this one cannot read is ignored.
fn translate(event: GroupEvent) -> Option<Event> {
    match event {
        GroupEvent::View(it) => Some(Event::Keepers(it.members.iter().map(|it| it.node).collect())),
        GroupEvent::Message(it) => {
            Some(Event::Message(it.from.node, serde_json::from_slice(&it.payload).ok()?))
        }
        GroupEvent::Ring(_) => None,
    }
}

async fn read(daemon: &Daemon, place: &Place) -> Result<Event, Error> {
    let instance = place.instance.clone();
    Ok(Event::Cluster(daemon.ask(move |it| Cluster::read(it, &instance)).await?))
}

impl Cluster {
    pub(crate) fn read(
        daemon: &mut Connection,
        instance: &postgresql::Instance,
    ) -> Result<Self, Error> {
        let (me, nodes) = (daemon.status()?.me, daemon.nodes()?);
        let conf = confdb::load::configuration("cluster.conf", &daemon.running()?.text)
            .map_err(|_| Error::Protocol("the running configuration is invalid".to_owned()))?;
        let members = nodes.iter().filter(|it| it.state == NodeState::Member).map(|it| it.id);
        let (members, config) = (members.collect(), Config::read(&conf, instance));
        Ok(Self { node: me.id, addresses: me.addresses, members, config })
    }
}
