//! Converts between the IPC protocol and the types of the stack.
//!
//! This module makes no decisions: every function is total and stateless. Structs of the stack are
//! destructured field by field, so that a new field cannot be forgotten here.

pub(crate) mod context;
mod faults;
mod groups;
pub(crate) mod history;
mod managers;
pub(super) mod map;
mod ports;
mod register;
mod ring;
mod tree;
mod versions;

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use client::proto::{self, NodeState as State, Reason, reply, request};
use quorum::{DeviceRefused, FaultTolerance, RegisteredDevice, Tally, Votes, WhatIfStep};
use totem::{Configuration, Evidence, Guarantee, Instant, Kind, NodeId, NodeSet};

use self::context::{KeyState, ReplyContext};
pub(crate) use self::tree::Origin;
use super::session::{Key, VERSION};
pub(super) use crate::group_notices::group_message;
use crate::group_notices::{self, guarantee, ids};
use crate::stack::command::{
    Command, DeviceCommand, GroupCommand, Leave, ManageCommand, PortCommand, VoteCommand, Wanted,
};
use crate::stack::effect::{
    Departure, KeyStatus, KillReason, Node, NodeState, Notice, Refusal, Reply, Running, Status,
};

/// State of the ring while no interface has an address of this node.
const OFFLINE: &str = "offline";

/// Maximum number of steps in one query.
const MAX_STEPS: usize = 64;

/// Requests of programs, by the component that answers them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum ClientRequest {
    /// Outcome by the session: hello.
    Hello,
    /// Outcome by the session: check that the daemon responds.
    Ping,
    /// Outcome by `Ipc`: number of sessions.
    Subsystems,
    /// Outcome by the shell: reopen the log files.
    ReopenLogs,
    /// Outcome by `Ipc`: carry the notices of the session with this key.
    Listen(Bytes),
    /// Outcome by the stack.
    Command(Command),
}

/// A request has an invalid value, which the text names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct InvalidRequest(pub(super) String);

/// Decodes a request.
pub(super) fn request(what: request::What) -> Result<ClientRequest, InvalidRequest> {
    Ok(ClientRequest::Command(match what {
        request::What::Hello(_) => return Ok(ClientRequest::Hello),
        request::What::Ping(proto::Ping {}) => return Ok(ClientRequest::Ping),
        request::What::Subsystems(proto::GetSubsystems {}) => return Ok(ClientRequest::Subsystems),
        request::What::ReopenLogs(proto::ReopenLogs {}) => return Ok(ClientRequest::ReopenLogs),
        request::What::Listen(proto::Listen { key }) => return Ok(ClientRequest::Listen(key)),
        request::What::Status(proto::GetStatus {}) => Command::Status,
        request::What::Nodes(proto::GetNodes {}) => Command::Nodes,
        request::What::History(proto::GetHistory {}) => Command::History,
        request::What::Links(proto::GetLinks {}) => Command::Links,
        request::What::Faults(proto::GetFaults {}) => Command::Faults,
        request::What::ReportFaults(report) => faults::report(report)?,
        request::What::Register(request) => register::request(request)?,
        request::What::Watch(proto::Watch { on, may_object }) => {
            Command::Watch { on, objects: may_object }
        }
        request::What::Leave(proto::Leave { remove, force }) => {
            Command::Leave(Leave { remove, force })
        }
        request::What::Configuration(proto::GetConfiguration {}) => Command::Configuration,
        request::What::Reload(proto::Reload { least, dry_run, force }) => {
            Command::Reload(Wanted { least, dry_run, force })
        }
        request::What::Kill(proto::Kill { node }) => Command::Kill(node_id(node)?),
        request::What::AdmitHost(proto::AdmitHost { node }) => Command::AdmitHost(node_id(node)?),
        request::What::ShutdownReply(proto::ShutdownReply { agree }) => Command::Agree(agree),
        request::What::SetDirty(proto::SetDirty {}) => Command::SetDirty,
        request::What::SetDebug(proto::SetDebug { on }) => Command::Debug(on),
        request::What::Attach(proto::Attach {}) => Command::Attach,
        request::What::Multicast(proto::Multicast { guarantee, payload }) => {
            Command::Multicast { guarantee: wanted(guarantee)?, payload }
        }
        request::What::SetExpected(set) => set_expected(set),
        request::What::SetVotes(set) => set_votes(set)?,
        request::What::SetDeviceVotes(set) => device_votes(set),
        request::What::RegisterDevice(register) => register_device(register),
        request::What::PollDevice(poll) => managers::poll(poll),
        request::What::UpdateDevice(update) => update_device(update),
        request::What::UnregisterDevice(_) => device(DeviceCommand::Unregister),
        request::What::Map(request) => Command::Map(map::request(request)?),
        request::What::Tree(request) => Command::Tree(tree::request(request)?),
        request::What::OpenPort(asked) => ports::open(&asked)?,
        request::What::ClosePort(proto::ClosePort {}) => Command::Port(PortCommand::StopListening),
        request::What::SendData(asked) => ports::send(asked)?,
        request::What::IsListening(asked) => ports::is_listening(&asked)?,
        request::What::Barrier(asked) => ports::barrier(asked)?,
        request::What::Device(proto::GetDevice {}) => Command::Vote(VoteCommand::ShowDevice),
        request::What::WhatIf(proto::WhatIf { steps }) => what_if(&steps)?,
        request::What::JoinGroup(join) => groups::join(join)?,
        request::What::LeaveGroup(proto::LeaveGroup {}) => Command::Group(GroupCommand::Leave),
        request::What::GroupMulticast(multicast) => groups::multicast(multicast)?,
        request::What::GroupMembers(of) => groups::members_of(of),
        request::What::Groups(get) => groups::all(get),
        request::What::WatchRing(watch) => groups::watch(watch),
        request::What::Track(track) => managers::track(track)?,
        request::What::Question(question) => managers::question(question),
        request::What::Counting(_) => Command::Manage(ManageCommand::Counting),
        request::What::Stop(_) => Command::Manage(ManageCommand::Stop),
    }))
}

fn wanted(guarantee: i32) -> Result<Guarantee, InvalidRequest> {
    match proto::Guarantee::try_from(guarantee) {
        Ok(proto::Guarantee::Agreed) => Ok(Guarantee::Agreed),
        Ok(proto::Guarantee::Safe) => Ok(Guarantee::Safe),
        Err(_) => Err(InvalidRequest(format!("unknown guarantee {guarantee}"))),
    }
}

const fn device_votes(set: proto::SetDeviceVotes) -> Command {
    Command::Vote(VoteCommand::DeviceVotes(Votes::new(set.votes)))
}

fn set_votes(set: proto::SetVotes) -> Result<Command, InvalidRequest> {
    let proto::SetVotes { node, votes, force } = set;
    let (node, votes) = (node_id(node)?, Votes::new(votes));
    Ok(Command::Vote(if force {
        VoteCommand::ForceVotes { node, votes }
    } else {
        VoteCommand::Votes { node, votes }
    }))
}

fn what_if(steps: &[proto::Step]) -> Result<Command, InvalidRequest> {
    if steps.len() > MAX_STEPS {
        let text = format!("{} steps, at most {MAX_STEPS} are allowed", steps.len());
        return Err(InvalidRequest(text));
    }
    let steps = steps.iter().map(step).collect::<Result<_, _>>()?;
    Ok(Command::Vote(VoteCommand::WhatIf(steps)))
}

const fn set_expected(proto::SetExpected { votes, force }: proto::SetExpected) -> Command {
    let votes = Votes::new(votes);
    Command::Vote(if force {
        VoteCommand::ForceExpected(votes)
    } else {
        VoteCommand::Expected(votes)
    })
}

const fn device(command: DeviceCommand) -> Command {
    Command::Vote(VoteCommand::Device(command))
}

fn register_device(register: proto::RegisterDevice) -> Command {
    let proto::RegisterDevice { name, votes } = register;
    device(DeviceCommand::Register { name, votes: Votes::new(votes) })
}

fn update_device(update: proto::UpdateDevice) -> Command {
    let proto::UpdateDevice { name, votes } = update;
    device(DeviceCommand::Update { name, votes: Votes::new(votes) })
}

fn node_id(id: u32) -> Result<NodeId, InvalidRequest> {
    NodeId::new(id).ok_or_else(|| InvalidRequest("no node has id 0".to_owned()))
}

fn step(step: &proto::Step) -> Result<WhatIfStep, InvalidRequest> {
    let proto::Step { kind, nodes, votes } = step;
    let ids = || nodes.iter().map(|&id| node_id(id)).collect::<Result<NodeSet, _>>();
    let votes = Votes::new(*votes);
    Ok(match proto::StepKind::try_from(*kind) {
        Ok(proto::StepKind::Fail) => WhatIfStep::Fail(ids()?),
        Ok(proto::StepKind::Leave) => WhatIfStep::Leave(ids()?),
        Ok(proto::StepKind::Join) => WhatIfStep::Join(ids()?),
        Ok(proto::StepKind::Votes) => match nodes.as_slice() {
            &[node] => WhatIfStep::Votes { node: node_id(node)?, votes },
            _ => return Err(InvalidRequest(format!("votes of {} nodes at once", nodes.len()))),
        },
        Ok(proto::StepKind::Expected) => WhatIfStep::Expected(votes),
        Ok(proto::StepKind::Unspecified) | Err(_) => {
            return Err(InvalidRequest(format!("unknown kind of step {kind}")));
        }
    })
}

/// Refuses a request of a kind that this daemon does not support.
pub(super) fn unknown_request(field: Option<u32>) -> reply::What {
    let text = match field {
        Some(field) => format!("version {VERSION} has no request {field}"),
        None => "the request is empty".to_owned(),
    };
    refused(Reason::UnknownRequest, text)
}

/// Encodes the reply to hello.
pub(super) fn welcome(permitted: bool, key: Key, frame: usize, reply: usize) -> reply::What {
    reply::What::Welcome(proto::Welcome {
        version: VERSION,
        daemon: env!("CARGO_PKG_VERSION").to_owned(),
        max_frame: narrow(frame),
        max_reply: narrow(reply),
        permitted,
        key: Bytes::copy_from_slice(&key),
    })
}

/// Encodes the number of sessions.
pub(super) fn subsystems(sessions: usize) -> reply::What {
    reply::What::Subsystems(proto::Subsystems { count: narrow(sessions) })
}

/// Encodes a reply of the stack.
pub(super) fn reply(reply: &Reply, around: &ReplyContext, sessions: usize) -> reply::What {
    match reply {
        Reply::Done => reply::What::Done(proto::Done {}),
        Reply::Refused(refusal) => refused_by_stack(refusal),
        Reply::Status(status) => {
            reply::What::Status(Box::new(self::status(status, around, sessions)))
        }
        Reply::Running(running) => self::running(running),
        Reply::Reload(result) => versions::reloaded(result),
        Reply::Nodes(nodes) => reply::What::Nodes(proto::Nodes {
            nodes: nodes.iter().map(|node| self::node(node, around)).collect(),
        }),
        Reply::Device(device) => {
            let device = device.as_ref().map(|device| quorum_device(device, around));
            reply::What::Devices(proto::Devices { device })
        }
        Reply::History(events) => history::history(events, around),
        Reply::Links { me, nodes } => ring::links(*me, nodes, around),
        Reply::Faults(nodes) => faults::of_all(nodes),
        Reply::Register(view) => register::view(view),
        Reply::RegisterOutcome(outcome) => register::outcome(outcome),
        Reply::WhatIf { outlook, verdicts } => reply::What::Trial(trial(outlook, verdicts)),
        Reply::JoinedGroup(prefix) => groups::joined(prefix),
        Reply::GroupMembers(members) => groups::group_members(members),
        Reply::Groups(list) => groups::list(list),
        Reply::Map(result) => map::reply(result),
        Reply::Objects(result) => tree::reply(result),
        Reply::Listening(on) => reply::What::Listening(proto::Listening { on: *on }),
        Reply::Counting(counting) => managers::counting(counting),
    }
}

/// Encodes a notice of the stack.
pub(crate) fn notice(notice: &Notice) -> proto::notice::What {
    use proto::notice::What;
    match notice {
        Notice::Membership(event) => What::Membership(history::membership(event)),
        Notice::Quorum(verdict) => What::Quorum(quorum(verdict)),
        Notice::State { node, state } => What::StateChange(proto::StateChange {
            node: node.get(),
            state: self::state(*state).into(),
        }),
        Notice::TryShutdown(Leave { remove, force }) => {
            What::TryShutdown(proto::TryShutdown { remove: *remove, force: *force })
        }
        Notice::ConfigUpdate { version } => {
            What::ConfigUpdate(proto::ConfigUpdate { version: *version })
        }
        Notice::Configuration(configuration) => {
            What::Configuration(self::configuration(configuration))
        }
        Notice::Data { from, from_port, payload } => What::Data(proto::Data {
            from: from.get(),
            port: (*from_port).into(),
            payload: payload.clone(),
        }),
        Notice::Port { node, port, open } => What::PortChange(proto::PortChange {
            node: node.get(),
            port: (*port).into(),
            open: *open,
        }),
        Notice::Message { from, guarantee, payload } => What::Message(proto::Message {
            from: from.get(),
            guarantee: self::guarantee(*guarantee).into(),
            payload: payload.clone(),
        }),
        Notice::Group(notice) => group_notices::notice(notice),
        Notice::Key(change) => What::MapChange(map::change(change)),
        Notice::View(view) => managers::view(view),
        Notice::Object(change) => What::TreeChange(tree::change(change)),
    }
}

fn status(status: &Status, around: &ReplyContext, sessions: usize) -> proto::Status {
    let Status {
        cluster,
        cluster_id,
        config_version,
        me,
        generation,
        ring_members,
        phase,
        synchronized,
        members,
        verdict,
        two_node,
        shutdown,
        disallowed,
        disallowed_nodes,
        has_state,
        ports,
        stats,
        pace,
    } = status;
    let releases = around.shell.network.releases.iter();
    proto::Status {
        cluster: cluster.clone(),
        cluster_id: (*cluster_id).into(),
        config_version: *config_version,
        me: Some(node(me, around)),
        generation: *generation,
        ring_members: ids(ring_members),
        phase: if around.shell.offline { OFFLINE } else { phase }.to_owned(),
        synchronized: *synchronized,
        members: narrow(*members),
        quorum: Some(quorum(verdict)),
        two_node: *two_node,
        subsystems: narrow(sessions),
        multicast_addresses: around.multicast.iter().map(IpAddr::to_string).collect(),
        counters: ring::counters(stats, pace, around.shell.foreign),
        shutdown: *shutdown,
        disallowed: *disallowed,
        disallowed_nodes: disallowed_nodes.clone(),
        has_state: *has_state,
        ports: ports.iter().map(|port| u32::from(*port)).collect(),
        copy: around.shell.copy.clone().unwrap_or_default(),
        origins: around.origins.iter().map(tree::origin).collect(),
        waits: around.shell.waits.clone(),
        ways: around.shell.network.paths.iter().map(ring::path).collect(),
        links: around.shell.network.links.iter().map(|row| ring::link(row, around)).collect(),
        releases: releases.map(|(node, release)| ring::release(*node, *release)).collect(),
        key: Some(key(&around.shell.key)),
    }
}

fn key(KeyState { agreement, former, has_corosync_conf }: &KeyState) -> proto::KeyStatus {
    let KeyStatus {
        is_agreed,
        is_changing,
        former: ids,
        in_memory,
        refused,
        refused_by,
        unrelated,
        later_version,
    } = agreement.clone().unwrap_or_default();
    proto::KeyStatus {
        agreed: is_agreed,
        changing: is_changing,
        former_nodes: ids.iter().map(|id| format!("node {id}")).chain(former.clone()).collect(),
        in_memory: in_memory.into_iter().collect(),
        refused: refused.into_iter().collect(),
        refused_by: refused_by.map_or(0, NodeId::get),
        corosync_conf: *has_corosync_conf,
        unrelated: unrelated.into_iter().collect(),
        later_version,
    }
}

fn node(node: &Node, around: &ReplyContext) -> proto::Node {
    let Node { id, name, state, incarnation, joined, votes, expected, addresses, departure } = node;
    proto::Node {
        id: id.get(),
        name: name.clone(),
        state: self::state(*state).into(),
        incarnation: *incarnation,
        joined: joined.map(|at| unix_seconds(at, around.shell.at_origin)),
        votes: *votes,
        expected: *expected,
        addresses: addresses.iter().map(IpAddr::to_string).collect(),
        departure: departure.map(|departure| self::departure(departure).into()),
    }
}

fn unix_seconds(at: Instant, at_origin: Duration) -> i64 {
    let since = at_origin.saturating_add(at.since(Instant::ORIGIN));
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

fn state(state: NodeState) -> State {
    match state {
        NodeState::Joining => State::Joining,
        NodeState::Member => State::Member,
        NodeState::Leaving => State::Leaving,
        NodeState::Dead => State::Dead,
        NodeState::Disallowed => State::Disallowed,
    }
}

fn departure(departure: Departure) -> proto::Departure {
    match departure {
        Departure::Found(Evidence::Left) => proto::Departure::Left,
        Departure::Found(Evidence::Refused) => proto::Departure::Refused,
        Departure::Found(Evidence::Restarted) => proto::Departure::Restarted,
        Departure::Found(Evidence::Deaf) => proto::Departure::Deaf,
        Departure::Found(Evidence::Silent) => proto::Departure::Silent,
        Departure::Found(Evidence::Unreachable) => proto::Departure::Unreachable,
        Departure::Killed(KillReason::Rejoined) => proto::Departure::Rejoined,
        Departure::Killed(KillReason::Rejected | KillReason::Operator | KillReason::Other(_)) => {
            proto::Departure::Killed
        }
    }
}

fn configuration(configuration: &Configuration) -> proto::Configuration {
    // The reason for the change is only logged. The previous ring follows from earlier notices.
    let Configuration { kind, ring, previous: _, members, joined, left, change: _ } = configuration;
    proto::Configuration {
        transitional: match kind {
            Kind::Transitional => true,
            Kind::Regular => false,
        },
        generation: ring.seq.get(),
        representative: ring.representative.get(),
        members: ids(members),
        joined: ids(joined),
        left: ids(left),
    }
}

fn quorum(verdict: &Tally) -> proto::Quorum {
    let Tally { quorate, present, needed, expected, device, why } = verdict;
    proto::Quorum {
        quorate: *quorate,
        present: present.get(),
        needed: needed.get(),
        expected: expected.get(),
        why: why.to_string(),
        device: device.get(),
    }
}

fn quorum_device(device: &RegisteredDevice, around: &ReplyContext) -> proto::Device {
    let RegisteredDevice { name, votes, alive_since, .. } = device;
    proto::Device {
        name: name.clone(),
        votes: votes.get(),
        alive_since: alive_since.map(|at| unix_seconds(at, around.shell.at_origin)),
    }
}

fn trial(outlook: &FaultTolerance, verdicts: &[Tally]) -> proto::Trial {
    let FaultTolerance { now, single_failures, max_failures } = outlook;
    let alone = |(node, verdict): &(NodeId, Tally)| proto::Alone {
        node: node.get(),
        quorum: Some(quorum(verdict)),
    };
    proto::Trial {
        now: Some(quorum(now)),
        each: single_failures.iter().map(alone).collect(),
        any: narrow(*max_failures),
        steps: verdicts.iter().map(quorum).collect(),
    }
}

fn refused_by_stack(refusal: &Refusal) -> reply::What {
    match refusal {
        Refusal::TryAgain => {
            refused(Reason::TryAgain, "no room for the message: try again".to_owned())
        }
        Refusal::TooLarge { size, most: max } => refused(
            Reason::TooLarge,
            format!("message of {size} bytes, at most {max} are possible"),
        ),
        Refusal::Leaving => refused(Reason::Leaving, "this node is leaving".to_owned()),
        Refusal::AlreadyMember => groups::already_member(),
        Refusal::NotInGroup => groups::not_in_group(),
        Refusal::TooManyMembers(max) => groups::too_many(*max),
        Refusal::NotItsOwn => groups::not_its_own(),
        Refusal::Interrupted => groups::interrupted(),
        Refusal::OtherRing(ring) => refused(Reason::OtherRing, managers::other_ring(ring)),
        Refusal::Busy => refused(Reason::Busy, "a program objects".to_owned()),
        Refusal::Already => {
            let text = "another request to leave is in progress";
            refused(Reason::Already, text.to_owned())
        }
        Refusal::UnknownNode(node) => {
            refused(Reason::UnknownNode, format!("there is no node {node}"))
        }
        Refusal::NotThere(node) => {
            refused(Reason::NotThere, format!("node {node} is not in the cluster"))
        }
        Refusal::Disallowed => {
            let text = "votes cannot be set while nodes with state are excluded (disallowed)";
            refused(Reason::Invalid, text.to_owned())
        }
        Refusal::NoAgreedKey => refused(
            Reason::Invalid,
            "this node has no key that the nodes have agreed on".to_owned(),
        ),
        Refusal::NoRecord => {
            let text = "this node cannot store its removal, and could be quorate apart from the \
                        others later: repair its state directory, or leave without remove";
            refused(Reason::Invalid, text.to_owned())
        }
        Refusal::Unproven(node) => {
            let text = format!(
                "the old host of node {node} is lost and may still run. Make sure that it is off \
                 and that fenced runs here, and run: cluster fence confirm {node}"
            );
            refused(Reason::Invalid, text)
        }
        Refusal::MayBeQuorate(node) => {
            let text = format!(
                "this node has no quorum, so the old host of node {node} may still be in a quorate \
                 partition. If it is gone, first run: cluster accept-loss"
            );
            refused(Reason::Invalid, text)
        }
        Refusal::Votes(why) => refused(votes_reason(why), votes_refused(why)),
        Refusal::Device(why) => refused(device_reason(why), why.to_string()),
        Refusal::Port(why) => refused(ports::reason(why), why.to_string()),
        Refusal::Step { step, why } => {
            refused(votes_reason(why), format!("step {}: {why}", step + 1))
        }
    }
}

/// Why a change of votes was refused, and how to force it if that is possible.
fn votes_refused(why: &quorum::Refused) -> String {
    match why {
        quorum::Refused::TooFew { .. } | quorum::Refused::TooMany { .. } => {
            format!("{why}; cman_tool sets them anyway with -f")
        }
        quorum::Refused::Zero
        | quorum::Refused::NotMember
        | quorum::Refused::Unknown(_)
        | quorum::Refused::Present(_)
        | quorum::Refused::Absent(_) => why.to_string(),
    }
}

const fn votes_reason(why: &quorum::Refused) -> Reason {
    match why {
        quorum::Refused::NotMember => Reason::NotMember,
        quorum::Refused::Unknown(_) => Reason::NoSuchNode,
        quorum::Refused::Zero
        | quorum::Refused::Present(_)
        | quorum::Refused::Absent(_)
        | quorum::Refused::TooFew { .. }
        | quorum::Refused::TooMany { .. } => Reason::Invalid,
    }
}

const fn device_reason(why: &DeviceRefused) -> Reason {
    match why {
        DeviceRefused::NotMember => Reason::NotMember,
        DeviceRefused::Other | DeviceRefused::InUse => Reason::DeviceBusy,
        DeviceRefused::NameOfNode => Reason::NameTaken,
        DeviceRefused::Name { .. } | DeviceRefused::None | DeviceRefused::Rules => Reason::Invalid,
    }
}

fn running(running: &Running) -> reply::What {
    let Running { version, text, node, cluster_id } = running;
    reply::What::Running(proto::Running {
        version: *version,
        text: text.to_vec().into(),
        node: node.clone(),
        cluster_id: (*cluster_id).into(),
    })
}

pub(super) fn refused(reason: Reason, text: String) -> reply::What {
    reply::What::Refused(proto::Refused { reason: reason.into(), text })
}

/// Counts and sizes here are far below the limit. A larger one is sent as `u32::MAX`.
fn narrow(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
