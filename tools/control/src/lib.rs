//! The control plane of a cluster, for the command line, the web page and the metrics.
//!
//! | module | purpose |
//! |---|---|
//! | `managers` | requests to `fenced` and `rgmanager` of this node |
//! | `facts` | the state of the daemon and the managers, and its problems |
//! | `files` | the state of `cluster-files`, and its problems |
//! | [`register`] | the view of the register |
//! | [`questions`] | tests of the fence devices, the resources and the root in memory of this host |
//! | [`forecast`] | the effects of a change on each service, before it is made |
//!
//! A manager that does not reply yields [`Unknown`], never an empty state. Its reply is a copy of
//! its replicated state machine, so that callers apply the same rules as the manager itself.

mod adoption;
mod database;
mod facts;
mod failures;
mod files;
mod managers;
mod power;
mod problems;
mod provider;
pub mod questions;
pub mod register;
mod resource_lists;
mod witness;

pub use fence::domain::{FenceRecord, Proof};
pub use fence::shell::control::{
    Answer as FenceReply, ControlRequest as FenceRequest, View as FenceView,
};
pub use fence::tools::domain::{list as print_fence_domain, object as fence_domain_object};
pub use health::ServiceState;
pub use services::forecast;
pub use services::loss as clones;
pub use services::machine::{Code, Goal, Operation, Phase, Service as ServiceRecord};
pub use services::shell::control::{
    Answer as ServiceReply, ControlRequest as ServiceRequest, ServiceView,
};

pub use self::adoption::{adoption_journal, unfinished_adoption, upgrade_journal};
pub use self::database::{copy_lines, database_problems};
pub use self::facts::{Assessment, Facts, Sources, modes};
pub use self::failures::{
    action_text, check_problem, checks_text, missing_part_problem, restarts_text, standby_problems,
    stray_problem,
};
pub use self::managers::{Managers, Unknown};
pub use self::power::ignored_trust;
pub use self::provider::provider_problem;
pub use self::resource_lists::{fence_device_lines, resource_lines, resource_lists};
pub use self::witness::{Witness, ask_witness, witness};
pub use fence::tools::HostPaths;
pub use fence::watchdog;
pub use fence::{FENCING_LOG, LogEntry, SERVICE_LOG, is_guest, read_events};
pub use postgresql;
pub use resources::Routing;
pub use runtime::files::Kept as KeptFiles;
pub use runtime::witness as vote;
pub use services::machine::{Job, LocalState};
pub use services::{CONSENT, Caveat, CheckOutcome, Readiness, log_entry};

/// Whether an event is the start of a service. Its reason is still that of the last stop.
#[must_use]
pub fn is_start(event: &services::machine::Event) -> bool {
    matches!(ServiceState::of(&event.state), ServiceState::Starting | ServiceState::Started)
}
