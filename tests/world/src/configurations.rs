//! Random configurations that allow every service to run while all nodes are members.

use std::collections::BTreeMap;

use services::policy::{ClusterPolicy, Domain, NodePolicy, Policy, Recovery};

const NAMES: [&str; 4] = ["service:a", "service:b", "service:c", "service:d"];

/// With `free` each service may run on each node.
pub(crate) fn policies(
    rng: &mut fastrand::Rng,
    nodes: u32,
    version: u64,
    free: bool,
) -> ClusterPolicy {
    let node =
        |id: u32| (id, NodePolicy { name: format!("node{id}"), fenced: id != 3, standby: false });
    let exclusive = !free && rng.u32(0..4) == 0;
    let limit = usize::try_from(nodes).expect("they are few").min(NAMES.len());
    let count = if exclusive { rng.usize(1..=limit) } else { rng.usize(1..=NAMES.len()) };
    let names = &NAMES[..count];
    let domain = |rng: &mut fastrand::Rng| Domain {
        ordered: rng.bool(),
        restricted: !free && !exclusive && rng.bool(),
        nofailback: rng.bool(),
        members: (1..=nodes).filter(|_| rng.u32(0..3) > 0).map(|id| (id, 1 + id % 3)).collect(),
    };
    let mut domains =
        BTreeMap::from([("x".to_owned(), domain(rng)), ("y".to_owned(), domain(rng))]);
    domains.retain(|_, domain| !domain.members.is_empty());
    let services = names.iter().enumerate().map(|(number, name)| {
        let policy = Policy {
            autostart: rng.u32(0..8) > 0,
            exclusive: exclusive && number == 0,
            domain: [None, Some("x"), Some("Y")][rng.usize(0..3)].map(str::to_owned),
            recovery: [
                Recovery::Restart,
                Recovery::Restart,
                Recovery::Relocate,
                Recovery::Disable,
                Recovery::RestartDisable,
            ][rng.usize(0..5)],
            max_restarts: rng.u32(0..3),
            restart_expire: rng.u64(0..60),
            depend: (number > 0 && rng.u32(0..3) == 0).then(|| NAMES[number - 1].to_owned()),
            depend_hard: rng.bool(),
            fences: rng.u32(0..4) > 0,
            ..Policy::default()
        };
        ((*name).to_owned(), policy)
    });
    let services = services.collect();
    let (contest, nodes) = (nodes == 2, (1..=nodes).map(node).collect());
    ClusterPolicy { version, contest, nodes, domains, services, ..ClusterPolicy::default() }
}

/// Makes some services run together, and keeps two apart unless `free`. The generator is a copy, so
/// that the other events of the world do not depend on this.
pub(crate) fn colocate(policies: &mut ClusterPolicy, mut rng: fastrand::Rng, free: bool) {
    let names: Vec<String> = policies.services.keys().cloned().collect();
    for (number, name) in names.iter().enumerate().skip(1) {
        if rng.bool() {
            let leader = &names[rng.usize(..number)];
            let domain = policies.services[leader].domain.clone();
            let follower = policies.services.get_mut(name).expect("it exists");
            (follower.with, follower.domain) = (Some(leader.clone()), domain);
        }
    }
    let (one, other) = (rng.usize(..names.len()), rng.usize(..names.len()));
    let [one, other] = [&names[one], &names[other]];
    if !free && rng.bool() && group(policies, one) != group(policies, other) {
        // Both have to find a node.
        policies.domains.values_mut().for_each(|domain| domain.restricted = false);
        let service = policies.services.get_mut(one).expect("it exists");
        service.apart_from.insert(other.clone());
    }
}

/// The service that all others of the group follow.
pub(crate) fn group<'p>(policies: &'p ClusterPolicy, mut service: &'p str) -> &'p str {
    while let Some(leader) = policies.services.get(service).and_then(|it| it.with.as_deref()) {
        service = leader;
    }
    service
}

/// Whether the policy does not allow two services on the same node.
pub(crate) fn are_apart(policies: &ClusterPolicy, one: &str, other: &str) -> bool {
    let (own, others) = (group(policies, one), group(policies, other));
    let conflict = |(name, policy): (&String, &Policy)| {
        let its = group(policies, name);
        let named = policy.apart_from.iter().map(|name| group(policies, name));
        let mut named = named.filter(|group| [own, others].contains(group));
        [own, others].contains(&its) && (policy.exclusive || named.any(|group| group != its))
    };
    own != others && policies.services.iter().any(conflict)
}
