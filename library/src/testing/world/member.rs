//! A shell around the protocol stack of one simulated node: it turns the effects of the stack into
//! group events and views, as the shell of the daemon and the client socket do.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use confdb::cluster::local::LocalNode;
use daemon::configuration::SOURCE;
use daemon::settings::{Overrides, Settings, settings};
use daemon::stack::command::{
    Command, GroupCommand, ManageCommand, RequestId, SessionId, ViewParts, Wanted,
};
use daemon::stack::effect::{Effect, FileJob, NotReloaded, Notice, Refusal, Reply};
use daemon::stack::{self, Adapter, Inbound, LinkedStack, StoredConfiguration};
use daemon::{group_notice, refusal_for_program};
use tokio::sync::{mpsc, oneshot};
use totem::{Guarantee, Input, Instant, RingSeq};

use super::CLUSTER;
use super::adapter::{Datagram, SimulatedAdapter};
use crate::configuration::Configuration;
use crate::host::{Event, socket};
use crate::replication::wire::Claim;
use crate::testing::process::Process;
use crate::view::Publisher;
use crate::voter_list::VoterList;
use crate::{Error, Member, View, Wait};

/// The session for views and for changes of the configuration.
const OWN: SessionId = SessionId(0);

/// Request number of multicasts.
const MULTICAST: u64 = 1;

/// Evaluates a configuration for node `id`. Names need no addresses here.
fn evaluate(id: u32, text: &[u8]) -> Result<Settings, String> {
    let loaded = confdb::load::configuration(SOURCE, text);
    let cluster = loaded.map_err(|problems| format!("{problems:?}"))?.cluster;
    let node = cluster.nodes.iter().find(|node| node.id.get() == id);
    let node = node.ok_or_else(|| format!("node {id} is running, and is not in this version"))?;
    let address = IpAddr::V4(Ipv4Addr::from_bits(0x0a00_0000 + id));
    let me = LocalNode { id: node.id, name: node.name.clone(), address };
    settings(&cluster, &me, &BTreeMap::new(), &Overrides::embedded()).map_err(|why| why.to_string())
}

/// The settings of an embedded node, with the list of its program or a `stored` one.
pub(super) fn first_text(
    node: u32,
    voters: &[u32],
    stored: Option<VoterList>,
    failure_timeout: Duration,
) -> Vec<u8> {
    let voters = voters.iter().map(|id| (*id, format!("node{id}"))).collect();
    let mut own = Configuration { voters, failure_timeout, ..Configuration::new(CLUSTER) };
    if let Some(list) = stored {
        list.update(node, &mut own);
    }
    own.text().expect("the names are plain").into_bytes()
}

pub(super) fn config(
    id: u32,
    text: Vec<u8>,
    boot: u64,
    seed: u64,
    last: RingSeq,
) -> (SimulatedAdapter, stack::Config) {
    let settings = evaluate(id, &text).unwrap_or_else(|why| panic!("node {id}: {why}"));
    let held = StoredConfiguration { text: text.into(), ..StoredConfiguration::default() };
    let config = settings.stack(boot, seed, last, held).expect("the settings are checked");
    (SimulatedAdapter::new(settings.me, &config, boot, seed), config)
}

/// A member of a group.
struct Session {
    events: mpsc::Sender<Event>,
    prefix: Bytes,
    /// Messages that the ring has not accepted yet.
    unsent: VecDeque<Bytes>,
}

pub(in crate::testing) struct Running {
    pub(super) process: Arc<Process>,
    pub(super) views: Arc<Publisher>,
    /// Whether a bit changes in the next large group message that is delivered here.
    pub(in crate::testing) garbles: bool,
    /// A text that this node refuses in a list of voters, as if it had a wrong name server.
    pub(in crate::testing) refused_host: Option<String>,
    /// The stored ring sequence.
    pub(super) ring: RingSeq,
    pub(super) deadline: Option<Duration>,
    stack: LinkedStack,
    adapter: SimulatedAdapter,
    now: Instant,
    sessions: BTreeMap<SessionId, Session>,
    last_session: u64,
    /// Members and quorum state of the last view.
    members: (Vec<u32>, bool),
    proposal: Option<(String, oneshot::Sender<Result<(), Error>>)>,
}

impl Running {
    pub(super) fn new(
        adapter: SimulatedAdapter,
        config: stack::Config,
        now: Duration,
        process: Arc<Process>,
        views: Arc<Publisher>,
    ) -> Self {
        let mut node = Self {
            process,
            views,
            garbles: false,
            refused_host: None,
            ring: config.last,
            deadline: None,
            stack: LinkedStack::new(config, instant(now)),
            adapter,
            now: instant(now),
            sessions: BTreeMap::new(),
            last_session: 0,
            members: (Vec::new(), false),
            proposal: None,
        };
        node.command(OWN, Command::Watch { on: true, objects: false });
        let track = ManageCommand::Track { on: true, current: true, parts: ViewParts::One };
        node.command(OWN, Command::Manage(track));
        node
    }

    pub(super) fn set_time(&mut self, now: Duration) {
        self.now = instant(now).max(self.now + Duration::from_nanos(1));
    }

    pub(super) fn receive(&mut self, datagram: Datagram) {
        self.adapter.arrived = Some(datagram);
        while let Some(inbound) = self.adapter.next_packet(self.now) {
            match inbound {
                Inbound::Packet { from, bytes } => self.handle(Input::Packet { from, bytes }),
                Inbound::Outdated(above) => {
                    let boot = self.adapter.epoch_above(above);
                    self.stack.restart(self.now, boot, boot, &mut self.adapter);
                }
            }
        }
    }

    pub(super) fn handle(&mut self, input: Input) {
        // The daemon ignores an invalid packet, too.
        let _ = self.stack.handle(self.now, input);
    }

    fn command(&mut self, session: SessionId, command: Command) {
        self.stack.command(self.now, RequestId { session, number: 0 }, command);
    }

    pub(in crate::testing) fn join(
        &mut self,
        group: &str,
        events: mpsc::Sender<Event>,
    ) -> SessionId {
        self.last_session += 1;
        let session = SessionId(self.last_session);
        let member = Session { events, prefix: Bytes::new(), unsent: VecDeque::new() };
        self.sessions.insert(session, member);
        self.command(session, Command::Watch { on: true, objects: false });
        self.command(session, Command::Group(GroupCommand::WatchRing(true)));
        let group = Bytes::copy_from_slice(group.as_bytes());
        self.command(session, Command::Group(GroupCommand::Join { group, pid: 0, ring: false }));
        session
    }

    pub(in crate::testing) fn multicast(&mut self, session: SessionId, payload: &[u8]) {
        if let Some(member) = self.sessions.get_mut(&session) {
            member
                .unsent
                .push_back([&member.prefix, &[crate::host::WHOLE][..], payload].concat().into());
        }
    }

    pub(in crate::testing) fn close(&mut self, session: SessionId) {
        if self.sessions.remove(&session).is_some() {
            self.stack.remove_session(self.now, session);
        }
    }

    #[cfg(test)]
    pub(in crate::testing) fn close_all(&mut self) {
        self.sessions.keys().copied().collect::<Vec<_>>().into_iter().for_each(|it| self.close(it));
    }

    pub(in crate::testing) fn leave(&mut self) {
        self.command(OWN, Command::Stop);
    }

    pub(in crate::testing) fn claim(&mut self, claim: &Claim) {
        self.stack.set_arbiter(claim.arbiter());
    }

    pub(in crate::testing) fn text(&self) -> Vec<u8> {
        self.stack.text().to_vec()
    }

    pub(in crate::testing) fn propose(
        &mut self,
        configuration: &Configuration,
    ) -> oneshot::Receiver<Result<(), Error>> {
        let (sender, result) = oneshot::channel();
        let text = configuration.text().expect("the library has checked the names");
        self.proposal = Some((text, sender));
        self.command(OWN, Command::Reload(Wanted { force: true, ..Wanted::default() }));
        result
    }

    /// Executes all effects, sends the messages that the ring accepts, and returns the datagrams.
    pub(super) fn drain(&mut self) -> Vec<Datagram> {
        self.execute();
        let waiting = self.sessions.iter().filter(|(_, member)| !member.unsent.is_empty());
        for session in waiting.map(|(session, _)| *session).collect::<Vec<_>>() {
            while let Some(message) = self.sessions.get(&session).and_then(|it| it.unsent.front()) {
                let (guarantee, message) = (Guarantee::Agreed, message.clone());
                let command = Command::Group(GroupCommand::Multicast { guarantee, message });
                self.stack.command(self.now, RequestId { session, number: MULTICAST }, command);
                if !self.execute() {
                    break;
                }
            }
        }
        self.adapter.take_outgoing()
    }

    /// Returns `false` if the ring had no room for a message.
    fn execute(&mut self) -> bool {
        let mut has_room = true;
        loop {
            match self.stack.poll(self.now, &mut self.adapter) {
                Effect::Store(ring) => {
                    self.ring = ring;
                    self.handle(Input::Stored(ring));
                }
                Effect::Reply { to, reply } if to.number == MULTICAST => {
                    has_room = reply != Reply::Refused(Refusal::TryAgain);
                    let member = self.sessions.get_mut(&to.session).filter(|_| has_room);
                    member.map(|member| member.unsent.pop_front());
                }
                Effect::Reply { to, reply } => self.on_reply(to.session, reply),
                Effect::Notify { to, notice } => self.on_notice(to, &notice),
                Effect::NotifyAll { to, notice } => {
                    to.iter().for_each(|session| self.on_notice(*session, &notice));
                }
                Effect::File(job) => self.on_file_job(job),
                Effect::Exit(_) => {
                    self.adapter.has_left = true;
                    self.views.close();
                }
                Effect::Send { .. }
                | Effect::Report(_)
                | Effect::StoreQuorum(_)
                | Effect::Debug(_)
                | Effect::Key(_)
                | Effect::Admit(_) => {}
                Effect::Wait(deadline) => {
                    self.deadline = deadline.map(|it| Duration::from_nanos(it.at.as_nanos()));
                    return has_room;
                }
            }
        }
    }

    fn on_reply(&mut self, session: SessionId, reply: Reply) {
        if let Reply::JoinedGroup(prefix) = reply {
            self.sessions.entry(session).and_modify(|member| member.prefix = prefix);
        } else if let Reply::Nodes(nodes) = reply {
            let row =
                |it: stack::effect::Node| (Member { id: it.id.get(), name: it.name }, it.votes > 0);
            let table: Vec<_> = nodes.into_iter().map(row).collect();
            self.views.publish(View::new(&table, &self.members.0, self.members.1));
        } else if let Reply::Reload(result) = reply {
            let result = result.map(drop).map_err(|why| {
                if matches!(why, NotReloaded::Busy { .. } | NotReloaded::Interrupted) {
                    return Error::Unavailable(Wait::Change);
                }
                Error::Invalid(refusal_for_program(&why).map_or(why.to_string(), str::to_owned))
            });
            self.proposal.take().map(|(_, caller)| caller.send(result));
        } else if let Reply::Refused(_) = reply {
            self.close(session);
        }
    }

    fn on_notice(&mut self, session: SessionId, notice: &Notice) {
        if let Notice::View(view) = notice {
            self.members = (view.members.iter().map(|node| node.get()).collect(), view.quorate);
        }
        if session == OWN && matches!(notice, Notice::View(_) | Notice::ConfigUpdate { .. }) {
            self.command(OWN, Command::Nodes);
        }
        let event = if let Notice::Group(notice) = notice {
            socket::event(group_notice(notice))
        } else {
            matches!(notice, Notice::ConfigUpdate { .. }).then_some(Event::Reconfigured)
        };
        let Some(mut event) = event else { return };
        if let Event::Message { payload, .. } = &mut event {
            self.garble(payload);
        }
        // The daemon disconnects a program that does not read, too.
        if self.sessions.get(&session).is_some_and(|it| it.events.try_send(event).is_err()) {
            self.close(session);
        }
    }

    pub(super) fn garble(&mut self, payload: &mut Bytes) {
        if payload.len() > 500 && std::mem::take(&mut self.garbles) {
            *payload = [&payload[..500], &[payload[500] ^ 1], &payload[501..]].concat().into();
        }
    }

    fn on_file_job(&mut self, job: FileJob) {
        let (id, now) = (self.adapter.me.get(), self.now);
        let refused = self.refused_host.clone();
        let check = |text: &[u8]| match &refused {
            Some(host) if String::from_utf8_lossy(text).contains(host) => {
                Err(format!("{host} is unusable"))
            }
            _ => evaluate(id, text).map(|new| Box::new(new.reconfiguration(0))),
        };
        match job {
            FileJob::Fetch(request) => {
                let text = self.proposal.as_ref().map(|(text, _)| text.clone().into_bytes());
                self.stack.fetched(now, request, Ok((SOURCE.to_owned(), text.unwrap_or_default())));
            }
            FileJob::Try { request, text } => self.stack.tried(now, request, check(&text)),
            FileJob::Stage { ticket, text, .. } => self.stack.staged(now, ticket, check(&text)),
            FileJob::Unstage(_) => {}
            FileJob::Activate { ticket, .. } => self.stack.activated(now, ticket, Ok(())),
        }
    }
}

fn instant(time: Duration) -> Instant {
    Instant::from_nanos(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX))
}
