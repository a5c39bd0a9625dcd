//! Items for the other crates of this project. They may change in any release.

use health::internal::Wait;

pub use crate::machine::caveats::Caveat;
pub use crate::machine::changes::ChangeReport;
pub use crate::machine::promotion::{CONSENT, Message};
pub use crate::machine::recovery::{CheckStatus, HealthReport, Restarts, Verdict};
pub use crate::machine::strays::Stray;
use crate::machine::{Operation, Phase, Services};
pub use crate::node_agent::fencing::set_fenced_in_vain;
pub use crate::node_agent::promotion::{Promotions, Records};
pub use crate::promotion::Record;
use crate::promotion::{Obstacle, Presence};
use crate::shell::control::View;
pub use crate::shell::events::{is_due_to_start, log_entry};
pub use crate::shell::replicated::Replicated;

/// Whether a service is the primary of a promotable clone.
#[must_use]
pub fn is_primary(services: &Services, name: &str) -> bool {
    services.is_primary(name)
}

/// Whether the manager of a node is a member that accepts a consent.
#[must_use]
pub fn accepts_consent(services: &Services, node: u32) -> bool {
    services.presence(node) == Presence::Present
}

/// The state that a wait can expect. Unlike a forecast, it assumes that pending probes end.
#[must_use]
pub fn after_all_jobs(services: &Services) -> Services {
    crate::forecast::after_all_jobs(services)
}

/// Whether the managers are about to report evidence on which a primary waits.
#[must_use]
pub fn awaits_evidence(services: &Services) -> bool {
    services.awaits_evidence()
}

/// The services that have to settle before the next instance or node may stop. Empty in a cluster
/// without a promotable clone.
#[must_use]
pub fn unsettled(services: &Services) -> Vec<String> {
    Vec::from_iter(services.unsettled())
}

/// The primary that runs with this instance or clone.
#[must_use]
pub fn primary_of<'s>(services: &'s Services, name: &str) -> Option<&'s String> {
    services.primary_of(name)
}

/// The running instances whose agents forbid a promotion, with the reasons.
#[must_use]
pub fn vetoed_instances(services: &Services) -> Vec<(&String, String)> {
    let vetoed = |name: &str, node: u32| {
        let (instance, it) = services.instance_for(name, node)?;
        let Obstacle::Veto(reason) = services.promotion_obstacle(name, node)? else { return None };
        (it.phase == Phase::Started).then_some((instance, reason))
    };
    let of_clone = |(_, name): (_, &String)| {
        services.present().filter_map(|node| vetoed(name, node)).collect::<Vec<_>>()
    };
    services.primaries().flat_map(of_clone).collect()
}

/// The restarts of a service in the 24 hours before the Unix time `now`; `None` without any.
#[must_use]
pub fn recent_restarts(services: &Services, name: &str, now: i64) -> Option<Restarts> {
    services.recent_restarts(name, u64::try_from(now).unwrap_or_default())
}

/// The result of the health checks of a running service; `None` if none is made.
#[must_use]
pub fn check_verdict(services: &Services, name: &str) -> Option<Verdict> {
    let service = services.services().get(name).filter(|it| it.phase == Phase::Started)?;
    services.present().find(|id| service.owner == Some(*id))?;
    services.check_verdict(name)
}

/// Why the check of a gateway of the service fails on this node.
#[must_use]
pub fn lost_gateway<'s>(services: &'s Services, name: &str, node: u32) -> Option<&'s str> {
    services.lost_gateway(name, node)
}

/// Whether the owner of a running service is changing its resources.
#[must_use]
pub fn is_changing(services: &Services, name: &str) -> bool {
    services.is_changing(name)
}

/// A copy of a service on another node than its owner.
#[must_use]
pub fn stray(services: &Services, name: &str) -> Option<Stray> {
    services.stray(name)
}

/// Describes a service that runs without some of its non-critical resources.
#[must_use]
pub fn missing_parts(services: &Services, name: &str) -> Option<String> {
    services.missing_parts(name)
}

/// Like [`is_changing`], and also while the owner has not read the active configuration.
#[must_use]
pub fn may_change(services: &Services, name: &str) -> bool {
    services.may_change(name)
}

/// Like [`View::facts`], with commands of `cluster` as the remedies.
#[must_use]
pub fn service_facts(view: &View) -> Vec<health::Service> {
    view.services.facts_in(&view.members, view.acting, ToString::to_string)
}

/// The most serious copy of a service that runs, or has failed to stop, beside that of its owner.
#[must_use]
pub fn caveat_of_copies(services: &Services, name: &str) -> Option<Caveat> {
    services.caveat_of_copies(name)
}

/// The most serious caveat of a successful `operation` on these services.
#[must_use]
pub fn caveat(view: &View, names: &[String], operation: Operation) -> Option<Caveat> {
    view.services.caveat(names, operation, &view.members)
}

/// The event that a service waits for.
#[must_use]
pub fn wait(view: &View, name: &str) -> Wait {
    view.services.wait(name, &view.members)
}

/// The addresses of a service. Managers up to release 0.4 report none.
#[must_use]
pub fn addresses<'s>(services: &'s Services, name: &str) -> &'s [String] {
    services.addresses.get(name).map(Vec::as_slice).unwrap_or_default()
}
