//! The input of this crate.

use crate::picture::Picture;
use client::HistoryEvent;
use client::faults::NodeFaults;
use client::register::View;

use crate::fencing::FencedNode;
use crate::programs::MissingProgram;
use crate::services::Service;
use crate::times::Times;
use crate::wait::Wait;

/// State of a cluster, as its daemons report it. A field is `None` if its daemon does not reply.
#[derive(Clone, Copy, Debug, Default)]
pub struct Facts<'a> {
    /// Cause and start of an outage of the local cluster daemon.
    pub away: Option<(&'a str, Option<i64>)>,
    /// The last reply of the cluster daemon.
    pub picture: Option<&'a Picture>,
    /// Recent changes of membership and quorum, oldest first.
    pub history: &'a [HistoryEvent],
    /// The local faults of each node of the ring. Empty with Corosync.
    pub faults: &'a [NodeFaults],
    /// The register, without its entries.
    pub register: Option<&'a View>,
    /// It is known that no member has a group of files, and that no clone is promotable.
    pub is_register_idle: bool,
    /// Nodes of the fence domain.
    pub fencing: Option<&'a [FencedNode]>,
    /// The services.
    pub services: Option<&'a [Service]>,
    /// Members that do not run a required program.
    pub missing_programs: &'a [MissingProgram],
    /// Other members that have just joined, and do not run a required program yet.
    pub starting_programs: &'a [MissingProgram],
    /// Names of the nodes in standby.
    pub standby: &'a [String],
    /// Whether services are only checked, because of `cluster maintenance on`.
    pub maintenance: bool,
    /// The waits of the services, with their names.
    pub waits: &'a [(String, Wait)],
    /// Names of the nodes that the fence domain has switched off, or an operator has confirmed.
    pub fenced: &'a [String],
    /// The cluster has a witness, which fewer expected votes would bypass.
    pub has_witness: bool,
}

impl Facts<'_> {
    #[must_use]
    pub fn times(&self) -> Times {
        Times::of(self.picture, self.history).with_starts(self)
    }
}
