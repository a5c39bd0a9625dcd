//! Converts reports of local faults between the client protocol and the stack.

use client::proto::{self, reply};

use super::InvalidRequest;
use crate::stack::api::faults::{MAX_PROGRAM, NodeFaults, ProgramFaults};
use crate::stack::command::Command;

pub(super) fn report(report: proto::ReportFaults) -> Result<Command, InvalidRequest> {
    let proto::ReportFaults { program, list } = report;
    if !(1..=MAX_PROGRAM).contains(&program.len()) {
        return Err(InvalidRequest(format!("the name of a program has 1 to {MAX_PROGRAM} bytes")));
    }
    Ok(Command::ReportFaults { program, list })
}

pub(super) fn of_all(nodes: &[NodeFaults]) -> reply::What {
    let program = |(program, report): (&String, &ProgramFaults)| proto::ProgramFaults {
        program: program.clone(),
        list: report.list.clone(),
        old: report.is_old,
    };
    let node = |it: &NodeFaults| proto::NodeFaults {
        node: it.node.get(),
        able: it.able,
        programs: it.programs.iter().map(program).collect(),
    };
    reply::What::Faults(proto::Faults { nodes: nodes.iter().map(node).collect() })
}
