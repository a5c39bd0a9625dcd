//! Faults that only one node can observe. Its daemon and its programs report them, and every node
//! has the reports of all nodes.
//!
//! A report that is missing or old means that the state is unknown, not that all is well.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;

use crate::connection::{Connection, wrong_reply};
use crate::error::Error;
use crate::proto::{self, FaultList, reply, request};
pub use crate::proto::{Fault, FaultKind};

/// Interval at which a program repeats its report. The daemon sends only changes to other nodes.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Name under which the daemon itself reports.
pub const DAEMON: &str = "";

/// Name under which `cluster-files` reports.
pub const FILES: &str = "files";

/// Maximum length of a detail, bytes.
const MAX_DETAIL: usize = 1024;

/// Maximum length of an encoded list, bytes.
const MAX_LIST: usize = 3584;

impl Fault {
    /// A fault that concerns no other node. A long detail is truncated.
    #[must_use]
    pub fn new(kind: FaultKind, detail: &str) -> Self {
        let fits = |end: &usize| detail.is_char_boundary(*end);
        let end = (0..=detail.len().min(MAX_DETAIL)).rev().find(fits).unwrap_or(0);
        Self { kind: kind.into(), node: 0, detail: detail[..end].to_owned() }
    }

    /// The same fault, concerning this other node.
    #[must_use]
    pub fn about(self, node: u32) -> Self {
        Self { node, ..self }
    }
}

impl FaultList {
    /// Encodes as many of the first faults as fit into a report.
    #[must_use]
    pub fn into_report(mut self) -> Bytes {
        while self.encoded_len() > MAX_LIST {
            self.faults.pop();
        }
        self.encode_to_vec().into()
    }
}

/// The reports of one node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeFaults {
    /// Node id.
    pub node: u32,
    /// Whether this release can report faults. While any node cannot, no node sends them.
    pub able: bool,
    /// Unix time at which its daemon started; `None` until all reports of the node have arrived.
    pub started: Option<i64>,
    /// The faults by program; `None` if its report is old or unreadable.
    pub programs: BTreeMap<String, Option<Vec<Fault>>>,
}

impl NodeFaults {
    /// Whether all reports of the node have arrived.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.started.is_some()
    }

    /// The faults in the current reports, each with its program.
    pub fn all(&self) -> impl Iterator<Item = (&str, &Fault)> {
        self.programs.iter().flat_map(|(program, faults)| {
            faults.iter().flatten().map(move |fault| (program.as_str(), fault))
        })
    }

    /// The faults of one kind in the current reports.
    pub fn of_kind(&self, kind: FaultKind) -> impl Iterator<Item = &Fault> {
        self.all().map(|(_, fault)| fault).filter(move |fault| fault.kind() == kind)
    }
}

impl Connection {
    /// Returns the reports of every node of the ring, by ascending id. Needs no permission.
    ///
    /// # Errors
    /// As [`Connection::request`].
    pub fn faults(&mut self) -> Result<Vec<NodeFaults>, Error> {
        let answer = self.request(request::What::Faults(proto::GetFaults {}))?;
        let reply::What::Faults(faults) = answer else { return Err(wrong_reply("faults")) };
        Ok(faults.nodes.into_iter().map(NodeFaults::from).collect())
    }

    /// Replaces the report of a program. Repeat it every [`REPORT_INTERVAL`]. It ends with this
    /// connection.
    ///
    /// # Errors
    /// As [`Connection::request`]; refused without permission.
    pub fn report_faults(&mut self, program: &str, faults: Vec<Fault>) -> Result<(), Error> {
        let list = FaultList { faults, started: 0 }.into_report();
        let report = proto::ReportFaults { program: program.to_owned(), list };
        self.request_done("report faults", request::What::ReportFaults(report))
    }
}

impl From<proto::NodeFaults> for NodeFaults {
    fn from(received: proto::NodeFaults) -> Self {
        let mut node = Self { node: received.node, able: received.able, ..Self::default() };
        for proto::ProgramFaults { program, list, old } in received.programs {
            let list = FaultList::decode(list).ok().filter(|_| !old);
            if program == DAEMON {
                node.started = list.as_ref().map(|list| list.started);
            }
            node.programs.insert(program, list.map(|list| list.faults));
        }
        node
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(list: Bytes) -> NodeFaults {
        let programs = vec![proto::ProgramFaults { program: DAEMON.to_owned(), list, old: false }];
        proto::NodeFaults { node: 1, able: true, programs }.into()
    }

    #[test]
    fn a_long_report_keeps_its_first_faults() {
        let fault = Fault::new(FaultKind::Wait, &"€".repeat(MAX_DETAIL));
        let node = received(FaultList { faults: vec![fault.clone(); 9], started: 7 }.into_report());
        assert_eq!(node.started, Some(7));
        assert_eq!(Vec::from_iter(node.of_kind(FaultKind::Wait)), [&fault; 3]);
    }

    #[test]
    fn an_unreadable_report_is_not_an_empty_one() {
        assert!(received(Bytes::new()).is_complete());
        assert!(!received(Bytes::from_static(b"\xff")).is_complete());
    }
}
