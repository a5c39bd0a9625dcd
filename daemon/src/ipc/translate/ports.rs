//! Converts requests about ports and barriers between the client protocol and the stack.

use std::time::Duration;

use client::proto::{self, Reason, barrier};
use totem::NodeId;

use super::InvalidRequest;
use crate::stack::command::{BarrierChange, BarrierCommand, Command, PortCommand};
use crate::stack::effect::PortRefused;

pub(super) fn open(asked: &proto::OpenPort) -> Result<Command, InvalidRequest> {
    let proto::OpenPort { port } = *asked;
    Ok(Command::Port(PortCommand::Listen(self::port(port)?)))
}

pub(super) fn send(asked: proto::SendData) -> Result<Command, InvalidRequest> {
    let proto::SendData { node, port, payload } = asked;
    let (to, port) = (NodeId::new(node), self::port(port)?);
    Ok(Command::Port(PortCommand::Send { to, port, payload }))
}

pub(super) fn is_listening(asked: &proto::IsListening) -> Result<Command, InvalidRequest> {
    let proto::IsListening { node, port } = *asked;
    let (node, port) = (NodeId::new(node), self::port(port)?);
    Ok(Command::Port(PortCommand::IsListening { node, port }))
}

pub(super) fn barrier(asked: proto::Barrier) -> Result<Command, InvalidRequest> {
    let proto::Barrier { name, what } = asked;
    let change = BarrierCommand::Change;
    let command = match what {
        Some(barrier::What::Register(proto::RegisterBarrier { nodes, once })) => {
            BarrierCommand::Register { nodes, once }
        }
        Some(barrier::What::Nodes(nodes)) => change(BarrierChange::Nodes(nodes)),
        Some(barrier::What::Once(once)) => change(BarrierChange::Once(once)),
        Some(barrier::What::PatienceMs(millis)) => {
            let timeout = (millis > 0).then(|| Duration::from_millis(millis));
            change(BarrierChange::Patience(timeout))
        }
        Some(barrier::What::Arrive(proto::Arrive {})) => change(BarrierChange::Arrive),
        Some(barrier::What::Wait(proto::Wait {})) => BarrierCommand::Wait,
        Some(barrier::What::Delete(proto::DeleteBarrier {})) => BarrierCommand::Delete,
        None => return Err(InvalidRequest("unknown request for a barrier".to_owned())),
    };
    Ok(Command::Port(PortCommand::Barrier { name, command }))
}

/// Error code for a refused request.
pub(super) const fn reason(why: &PortRefused) -> Reason {
    match why {
        PortRefused::NotMember => Reason::NotMember,
        PortRefused::InUse(_) => Reason::PortInUse,
        PortRefused::NoBarrier => Reason::NoBarrier,
        PortRefused::NodeLost | PortRefused::MembersChanged => Reason::NodeLost,
        PortRefused::TimedOut => Reason::TimedOut,
        PortRefused::TooManyBarriers => Reason::TryAgain,
        PortRefused::Listening(_)
        | PortRefused::NoPort
        | PortRefused::Name(_)
        | PortRefused::OtherNodes(_)
        | PortRefused::Arrived
        | PortRefused::Waiting => Reason::Invalid,
    }
}

fn port(number: u32) -> Result<u8, InvalidRequest> {
    u8::try_from(number).map_err(|_| InvalidRequest(format!("no port has number {number}")))
}
