//! Read access for clients to the state of this node: the key-value maps, the object database, and
//! statistics.
//!
//! The values are updated after a change of the membership, of the votes or of the configuration,
//! and not with every message, so that they cost the ring nothing.

use std::time::Duration;

use totem::{Instant, Ring};

use super::api::links::LinkTraffic;
use super::command::{DeviceCommand, MapCommand, SessionId, VoteCommand};
use super::connections::Connections;
use super::database::waiting_clients::{ReplyKind, Requester};
use super::effect::{LinkReport, Reloaded, Reply};
use super::map::name::{self, VoteEffect};
use super::map::running::{self, ClusterState, Joins};
use super::map::{Found, Maps, Owner, Which, statistics};
use super::members::Members;
use super::objects::{Answer, Objects, ObjectsFound, TreeCommand};
use super::outbox::Outbox;
use super::reconfigure::Reconfiguration;
pub use super::reconfigure::Shown;
use super::service::{Context, RequestContext, Service};
use super::silence::{self, Silence};

/// Interval between two checks of the statistics for changes, while a client has subscribed to
/// them.
const STATISTICS_INTERVAL: Duration = Duration::from_secs(1);

/// State of everything that clients can look up.
#[derive(Debug, Default)]
pub(super) struct Lookup {
    maps: Maps,
    objects: Objects,
    joins: Joins,
    /// Connected clients, from the last snapshot of the shell.
    connections: Connections,
    /// Link status of this node.
    links: Vec<LinkReport>,
    traffic: Vec<LinkTraffic>,
    /// Revision of the members and number of expected votes at the last update.
    shown: Option<(u64, u32)>,
    /// Next check of the statistics; `None` while no client has subscribed to them.
    count_at: Option<Instant>,
    pub(super) silence: Silence,
}

impl Service for Lookup {
    fn on_reconfigured(&mut self, new: &Reconfiguration, context: &mut Context<'_>) {
        self.show_configuration(new.shown.clone(), context.outbox);
    }

    fn deadline(&self) -> Option<Instant> {
        self.count_at
    }

    /// Notifies subscribers about statistics that have changed since the last check.
    fn on_time(&mut self, context: &mut Context<'_>) {
        let tracked = self.maps.statistics_tracked();
        self.count_at = tracked.then_some(context.now + STATISTICS_INTERVAL);
        self.count(context.ring, context.outbox);
    }

    fn on_disconnected(&mut self, session: SessionId, context: &mut Context<'_>) {
        self.maps.remove_session(session);
        self.objects.remove_session(session);
        self.connections.remove_session(session);
        if self.count_at.is_some() {
            self.count(context.ring, context.outbox);
        }
    }

    /// Updates the values after a change.
    fn on_idle(&mut self, context: &mut Context<'_>) {
        let Context { ring, members, outbox, .. } = context;
        // Expected votes can change without an event, after a timeout.
        let expected = members.voting.quorum().verdict().expected.get();
        let now = Some((members.revision(), expected));
        if members.has_left() || self.shown == now {
            return;
        }
        self.shown = now;
        let keys = running::keys(&picture(members), &mut self.joins);
        self.maps.show(Owner::Running, keys.into_iter().chain(self.silence.keys()), outbox);
        if self.objects.are_watched() {
            self.show_running(ring, members, outbox);
        }
    }
}

impl Lookup {
    /// Nodes that were reported to be off, without the `members` of a new ring.
    pub(super) fn powered_off(&mut self, members: &totem::NodeSet) -> totem::NodeSet {
        self.silence.off.retain(|node| !members.contains(node));
        self.silence.off.clone()
    }

    /// Executes a request about a key-value map.
    pub(super) fn look_up(&mut self, command: MapCommand, context: &mut RequestContext<'_>) {
        if let MapCommand::Set { map: Which::Keys, key, value } = &command
            && let Some(effect) = name::vote_effect(key, value)
        {
            return on_vote_effect(effect, context);
        }
        if let MapCommand::Set { map: Which::Keys, key, value } = &command
            && let Some(id) = key.strip_prefix(silence::OFF)
        {
            let reported = self.silence.report_off(context.now, context.ring, id, value);
            return context.reply(Reply::Map(reported.map(|()| Found::Done)));
        }
        if command.is_about_statistics() {
            self.count(context.ring, context.outbox);
        }
        let found = self.maps.command(context.request.session, command, context.outbox);
        context.reply(Reply::Map(found));
        if self.maps.statistics_tracked() {
            self.count_at.get_or_insert(context.now + STATISTICS_INTERVAL);
        }
        if self.maps.is_prefix_tracked(silence::SILENT) {
            self.silence.due.get_or_insert(context.now);
        }
    }

    /// Updates the keys of silent members, if that is due.
    pub(super) fn probe_for_silence(&mut self, now: Instant, ring: &mut Ring) {
        if self.silence.due.is_some_and(|due| due <= now)
            && self.silence.probe(now, ring, self.maps.is_prefix_tracked(silence::SILENT))
        {
            self.shown = None;
        }
    }

    /// Executes a request about the object database.
    pub(super) fn browse(&mut self, command: TreeCommand, context: &mut RequestContext<'_>) {
        self.show_running(context.ring, context.members, context.outbox);
        match self.objects.command(context.request.session, command, context.outbox) {
            Ok(Answer::Found(found)) => context.reply(Reply::Objects(Ok(found))),
            Ok(Answer::Written(edit)) => {
                context.members.write(context.request, edit, context.outbox);
            }
            Err(why) => context.reply(Reply::Objects(Err(why))),
        }
    }

    /// Replies to a client whose configuration change is active on all nodes.
    pub(super) fn written(&self, author: Requester, reloaded: Reloaded, outbox: &mut Outbox) {
        let created = match &author.confirmation {
            ReplyKind::Object(path) => self.objects.first(path),
            ReplyKind::Version | ReplyKind::Done => None,
        };
        match created {
            Some(object) => {
                outbox.reply(author.request, Reply::Objects(Ok(ObjectsFound::Object(object))));
            }
            None => author.reply(reloaded, outbox),
        }
    }

    /// Stores a snapshot of the connected clients.
    pub(super) fn connected(&mut self, connections: Connections, ring: &Ring, outbox: &mut Outbox) {
        self.connections = connections;
        if self.count_at.is_some() {
            self.count(ring, outbox);
        }
    }

    /// Stores the link status of this node.
    pub(super) fn update_links(&mut self, links: Vec<LinkReport>) {
        self.links = links;
    }

    /// Stores the traffic on the links of this node.
    pub(super) fn update_traffic(&mut self, traffic: Vec<LinkTraffic>) {
        self.traffic = traffic;
    }

    /// Whether the shell must send a new snapshot of the clients: a client has subscribed to the
    /// statistics, and this session is not listed yet.
    pub(super) fn lacks_session(&self, session: SessionId) -> bool {
        let known = || self.connections.active.iter().any(|known| known.session == session);
        self.count_at.is_some() && !known()
    }

    /// Whether the statistics are due for a check at `now`.
    pub(super) fn statistics_due(&self, now: Instant) -> bool {
        self.count_at.is_some_and(|at| at <= now)
    }

    fn count(&mut self, ring: &Ring, outbox: &mut Outbox) {
        let mut stats = statistics::keys(&ring.stats(), &ring.gauges());
        stats.extend(statistics::silences(ring));
        stats.extend(self.connections.keys());
        stats.extend(statistics::links(&self.links));
        stats.extend(self.traffic.iter().flat_map(statistics::traffic));
        self.maps.count(stats, outbox);
    }

    /// Applies a new configuration.
    pub(super) fn show_configuration(&mut self, shown: Shown, outbox: &mut Outbox) {
        self.shown = None;
        self.maps.reload(shown.keys, outbox);
        self.objects.show_configuration(&shown.objects, outbox);
    }

    fn show_running(&mut self, ring: &Ring, members: &Members, outbox: &mut Outbox) {
        let (joins, connections) = (&self.joins, &self.connections);
        let (stats, gauges) = (ring.stats(), ring.gauges());
        let state = picture(members);
        let objects = super::objects::running::objects(&state, joins, &stats, &gauges, connections);
        self.objects.show_running(&objects, outbox);
    }
}

/// Executes a change of a key with a side effect on the vote counter.
fn on_vote_effect(effect: VoteEffect, context: &mut RequestContext<'_>) {
    match effect {
        VoteEffect::Unblock(now) => {
            if now {
                context.members.voting.cancel_waiting(context.outbox);
            }
            context.reply(Reply::Map(Ok(Found::Done)));
        }
        VoteEffect::Fenced { node, generation } => {
            context.members.voting.on_fenced(node, generation, context.outbox);
            context.reply(Reply::Map(Ok(Found::Done)));
        }
        VoteEffect::DeviceWins(wins) => {
            let wins = VoteCommand::Device(DeviceCommand::Win(wins));
            context.members.vote(context.now, context.request, wins, context.outbox);
        }
    }
}

fn picture(members: &Members) -> ClusterState {
    let quorum = members.voting.quorum();
    ClusterState {
        me: members.nodes.me(),
        version: members.nodes.cluster().config_version,
        nodes: members.rows(),
        expected: quorum.verdict().expected.get(),
        two_node: quorum.two_node(),
        waits_for_all: quorum.wait_for_all_status(),
        device_wins: quorum.device().map(|device| device.master_wins),
    }
}
