//! The services of a node, and their order for ring changes, messages and requests.
//!
//! To add a service, implement [`Service`] for it and add it here. If it sends messages to its
//! peers on other nodes, it also needs a [`ServiceId`](super::wire::ServiceId).
//!
//! This is the only definition of the service order.

use totem::{Ring, Topic};

use super::command::Command;
use super::config::Config;
use super::effect::{Effect, Reply, Status};
use super::evs::Evs;
use super::faults::Faults;
use super::groups::Groups;
use super::history::History;
use super::key_agreement::KeyAgreement;
use super::links::Links;
use super::lookup::Lookup;
use super::managers::Managers;
use super::members::Members;
use super::ports::Ports;
use super::register::Register;
use super::service::{RequestContext, Service};

/// All services above the members.
#[derive(Debug)]
pub(super) struct Services {
    pub(super) evs: Evs,
    ports: Ports,
    pub(super) groups: Groups,
    pub(super) lookup: Lookup,
    pub(super) managers: Managers,
    history: History,
    pub(super) links: Links,
    pub(super) key: KeyAgreement,
    pub(super) faults: Faults,
    pub(super) register: Register,
}

impl Services {
    pub(super) fn new(config: &Config) -> Self {
        let me = config.ring.identity().me;
        Self {
            evs: Evs::default(),
            ports: Ports::new(me),
            groups: Groups::new(me, config.ring.plant()),
            lookup: Lookup::default(),
            managers: Managers::default(),
            history: History::default(),
            links: Links::new(me),
            key: KeyAgreement::new(me, &config.nodes),
            faults: Faults::new(me),
            register: Register::new(me),
        }
    }

    /// All services, in the order of event delivery.
    pub(super) fn in_order(&mut self) -> [&mut dyn Service; 10] {
        let Self { evs, ports, groups, lookup, managers, history, links, key, faults, register } =
            self;
        [evs, ports, groups, lookup, managers, history, links, key, faults, register]
    }

    /// Does what a program asks. Each request is answered once, now or later.
    pub(super) fn command(&mut self, command: Command, context: &mut RequestContext<'_>) {
        let RequestContext { now, request, .. } = *context;
        let session = request.session;
        match command {
            Command::Status => {
                let status = self.status(context.ring, context.members);
                context.reply(Reply::Status(Box::new(status)));
            }
            Command::Nodes => {
                let rows = context.members.rows();
                context.reply(Reply::Nodes(rows));
            }
            Command::History => context.reply(Reply::History(self.history.events())),
            Command::Links => {
                let reply = self.links.of_all(context.ring);
                context.reply(reply);
            }
            Command::Faults => context.reply(self.faults.of_all(context.ring)),
            Command::ReportFaults { program, list } => {
                context.reply(self.faults.report(now, session, program, list));
            }
            Command::Configuration => {
                let running = context.members.running();
                context.reply(Reply::Running(Box::new(running)));
            }
            Command::Watch { on, objects } => {
                context.outbox.watch(session, on);
                context.members.ask_before_leaving(session, on && objects);
                context.reply(Reply::Done);
            }
            Command::Debug(on) => {
                context.outbox.push(Effect::Debug(on));
                context.reply(Reply::Done);
            }
            Command::SetDirty => {
                context.members.nodes.set_dirty();
                context.reply(Reply::Done);
            }
            Command::Leave(leave) => context.members.leave(now, request, leave, context.outbox),
            Command::Stop => context.members.stop(request, context.outbox),
            Command::Agree(agrees) => context.members.agree(request, agrees, context.outbox),
            Command::Kill(node) => context.members.kill(request, node, context.outbox),
            Command::AdmitHost(node) => context.reply(self.key.admit(node)),
            Command::Reload(wanted) => context.members.reload(request, wanted, context.outbox),
            Command::Vote(command) => context.members.vote(now, request, command, context.outbox),
            Command::Attach => {
                context.reply(Reply::Done);
                self.evs.attach(session, context.outbox);
            }
            Command::Multicast { guarantee, payload } => {
                let sent =
                    context.multicast_on(Some(Topic::Evs), guarantee, Evs::message(&payload));
                context.reply(sent.map_or_else(Reply::Refused, |()| Reply::Done));
            }
            Command::Port(command) => self.ports.command(command, context),
            Command::Group(command) => self.groups.command(command, context),
            Command::Map(command) => self.lookup.look_up(command, context),
            Command::Tree(command) => self.lookup.browse(command, context),
            Command::Register(command) => self.register.command(command, context),
            Command::Manage(command) => self.managers.command(command, context),
        }
    }

    /// How this node and the cluster are.
    pub(super) fn status(&self, ring: &Ring, members: &Members) -> Status {
        let (nodes, quorum) = (&members.nodes, members.voting.quorum());
        let cluster = nodes.cluster();
        let of_ring = ring.status();
        Status {
            cluster: cluster.name.clone(),
            cluster_id: cluster.id,
            config_version: cluster.config_version,
            me: nodes.own_row(quorum),
            generation: members.generation(),
            ring_members: of_ring.members,
            phase: of_ring.phase,
            synchronized: members.sync.is_done(),
            members: nodes.member_count(),
            verdict: *quorum.verdict(),
            two_node: quorum.two_node(),
            shutdown: members.is_shutting_down(),
            disallowed: nodes.keeps_out(),
            disallowed_nodes: nodes.disallowed(),
            has_state: nodes.has_state(),
            ports: self.ports.bound(),
            stats: ring.stats(),
            pace: ring.gauges(),
        }
    }
}
