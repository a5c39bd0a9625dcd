//! Names of clones on the command line. A clone stands for all its instances.

use crate::machine::{Operation, Phase, Services};

/// The instances that a name selects: `clone:web`, or `service:web` if there is no such service.
/// Empty for other names.
pub(super) fn instances<'s>(services: &'s Services, name: &str) -> Vec<&'s String> {
    if services.services().contains_key(name) {
        return Vec::new();
    }
    let clone = name.strip_prefix("service:").map(|name| format!("clone:{name}"));
    services.instances(clone.as_deref().unwrap_or(name)).map(|(name, _)| name).collect()
}

/// Whether `clustat -s` with this name shows a service.
pub(super) fn selects(services: &Services, name: Option<&str>, service: &String) -> bool {
    name.is_none_or(|name| name == service || instances(services, name).contains(&service))
}

/// The services that get a request for a whole clone, in their order. Instances with a service that
/// runs with them are last, so that this service moves at most once.
pub(super) fn recipients(services: &Services, name: &str, wish: Operation) -> Vec<String> {
    let mut all: Vec<String> = instances(services, name).into_iter().cloned().collect();
    let policies = services.policies();
    let Some(clone) = all.first().and_then(|it| policies.clone_of(it)).map(str::to_owned) else {
        return all;
    };
    let followers = policies.services.iter().filter(|(_, it)| it.with.as_ref() == Some(&clone));
    let busy: Vec<u32> =
        followers.filter_map(|(it, _)| services.services().get(it)?.owner).collect();
    let policy = &policies.clones[&clone];
    all.sort_by_key(|name| policies.node_of(name).is_some_and(|id| busy.contains(&id)));
    let runs = |name: &String| services.services()[name].phase == Phase::Started;
    if matches!(wish, Operation::Restart | Operation::Repair) && all.iter().any(runs) {
        all.retain(runs);
    }
    let primary = policy.primary.iter().map(|(name, _)| name.clone());
    if matches!(wish, Operation::Disable | Operation::Stop) {
        return primary.chain(all).collect();
    }
    if matches!(wish, Operation::Enable { .. } | Operation::Freeze | Operation::Thaw) {
        all.extend(primary);
    }
    all
}
