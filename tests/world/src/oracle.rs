//! Checks each start and stop of a service against its configured policy: recovery, `max_restarts`
//! and its expiry, failback, `exclusive`, `depend`, `with`, `apart_from`, locks and restricted
//! domains. In the end, no service runs where the configuration forbids it. Expectations follow
//! from observed events, not from the decisions of the managers.

use std::collections::BTreeMap;

use services::machine::{Job, Operation, Phase, Services};
use services::policy::{ClusterPolicy, Policy, Recovery};

use crate::agents::Running;
use crate::configurations::are_apart;
use crate::world::World;

/// Longest delay until a manager detects a change, in milliseconds.
const LATE: u64 = 3000;

/// The same limit in seconds, the unit of the restart times that managers store.
const MARGIN: u64 = 3;

/// Observed history of each service.
#[derive(Default)]
pub(crate) struct Ledger {
    services: BTreeMap<String, Account>,
    /// Time of the last change of the configuration.
    configured: u64,
    /// The last manager that has resumed after a hang, and when.
    pub(crate) resumed: Option<(u32, u64)>,
}

#[derive(Clone, Default)]
struct Account {
    /// Times of restarts in place, in seconds.
    restarts: Vec<u64>,
    /// Times of restarts before the network was split or healed. The managers may still count them.
    earlier_restarts: Vec<u64>,
    expects: Option<Expected>,
    /// Time of the last failure.
    broke: u64,
    /// Time of the last operator request.
    requested: u64,
    /// Number of hosts fenced because this service could not be stopped there, since it was last
    /// enabled.
    cost: u32,
    /// Host of the last start.
    host: Option<u32>,
    /// The managers' restart count for this host is uncertain: one restart expired when another was
    /// due, or a request may have been refused.
    blurred: bool,
}

impl Account {
    /// Records the host of the service. Restarts are counted per host.
    fn set_host(&mut self, id: u32) {
        if self.host.replace(id) != Some(id) {
            self.clear_restarts();
            self.blurred = false;
        }
    }

    fn clear_restarts(&mut self) {
        self.restarts.clear();
        self.earlier_restarts.clear();
    }

    /// Highest number of restarts that the managers may have counted.
    const fn max_count(&self) -> usize {
        self.restarts.len() + self.earlier_restarts.len()
    }
}

/// Where a service may start next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Expected {
    On(u32),
    NotOn(u32),
    Nowhere,
}

impl Ledger {
    /// Records an operator request. `runs`: whether the service was running at that time.
    pub(crate) fn requested(&mut self, service: &str, wish: Operation, runs: bool, now: u64) {
        let account = self.services.entry(service.to_owned()).or_default();
        (account.requested, account.expects) = (now, None);
        // Relocating a stopped service enables it on another node.
        if matches!(wish, Operation::Enable { .. } | Operation::Relocate { .. }) {
            account.cost = 0;
            account.blurred |= !runs;
        }
    }

    /// Discards all expectations, because the configuration has changed, and the history of removed
    /// services.
    pub(crate) fn configured(&mut self, policies: &ClusterPolicy, now: u64) {
        self.configured = now;
        let is_removed = |name: &str| !policies.services.contains_key(name);
        self.services.retain(|name, account| {
            !is_removed(name) || account.blurred || account.max_count() > 0
        });
        // A service that returns before its stop has ended keeps its restarts.
        for (_, account) in self.services.iter_mut().filter(|(name, _)| is_removed(name)) {
            *account = Account { host: account.host, blurred: true, ..Account::default() };
        }
        self.services.values_mut().for_each(|account| account.expects = None);
    }

    /// Discards the expectations that follow from recent failures: the hosts of a new ring may not
    /// have received them.
    pub(crate) fn regroup(&mut self, now: u64) {
        for account in self.services.values_mut().filter(|it| now < it.broke + 2 * LATE) {
            (account.expects, account.blurred) = (None, true);
        }
    }

    /// A stop has failed on this host. For a while it may get no services.
    pub(crate) fn stop_failed(&mut self, id: u32) {
        let expecting =
            self.services.values_mut().filter(|it| it.expects == Some(Expected::On(id)));
        expecting.for_each(|account| (account.expects, account.blurred) = (None, true));
    }

    /// Clears the history when the network is split or healed, except for the restarts. They still
    /// count if the state of their partition is kept.
    pub(crate) fn repartition(&mut self) {
        for account in self.services.values_mut() {
            let Account { host, restarts, mut earlier_restarts, .. } = std::mem::take(account);
            earlier_restarts.extend(restarts);
            (account.host, account.earlier_restarts) = (host, earlier_restarts);
        }
        self.services.retain(|_, account| account.max_count() > 0);
    }

    /// Clears the history, because the managers have lost their state.
    pub(crate) fn forget(&mut self) {
        self.services.clear();
    }
}

impl World {
    /// Derives the next expected start from the recovery policy of a service that broke on a host.
    pub(crate) fn broke(&mut self, id: u32, service: &str) {
        let Some(copy) = self.known(id) else { return };
        let Some(policy) = copy.policies().services.get(service).cloned() else { return };
        let known = &copy.services()[service];
        if known.phase != Phase::Started || known.owner != Some(id) || copy.is_held(service) {
            return;
        }
        let depends = self.stops_with_another(&policy);
        // The managers may apply another version of the configuration than the one read here.
        // After a hang, a manager sends the version that it has missed before this failure.
        let is_outdated = copy.policies().version < self.hosts[&id].version;
        let configured = self.ledger.configured;
        let (now, steady) = (self.now / 1000, self.ring_of(id).whole && self.is_member(id));
        let account = self.ledger.services.entry(service.to_owned()).or_default();
        account.broke = self.now;
        // The service may have been found running on this host.
        account.set_host(id);
        // An operator request may reach the other nodes before the failure does. Without the other
        // nodes, the failure is not counted.
        let is_recent = self.now < account.requested.max(configured) + LATE;
        let unsure = !steady || depends || is_outdated || is_recent;
        account.blurred |= unsure;
        let expires = policy.restart_expire;
        let blurs = |at: &u64| expires != 0 && (now - at).abs_diff(expires) < MARGIN;
        account.blurred |= account.restarts.iter().any(blurs);
        account.restarts.retain(|at| expires == 0 || now - at < expires);
        let limit = usize::try_from(policy.max_restarts).expect("they are few");
        let again = limit == 0 || account.restarts.len() < limit;
        account.earlier_restarts.retain(|at| expires == 0 || now - at < expires + MARGIN);
        account.blurred |= account.restarts.len() < limit && limit <= account.max_count();
        if unsure || account.blurred && limit > 0 {
            account.expects = None;
            return;
        }
        account.expects = Some(match policy.recovery {
            Recovery::Disable => Expected::Nowhere,
            Recovery::Relocate => Expected::NotOn(id),
            Recovery::Restart | Recovery::RestartDisable if again => {
                if limit > 0 {
                    account.restarts.push(now);
                }
                Expected::On(id)
            }
            Recovery::RestartDisable => Expected::Nowhere,
            Recovery::Restart => {
                account.clear_restarts();
                Expected::NotOn(id)
            }
        });
    }

    /// Whether the service that this one depends on is not running, or has just failed. Then the
    /// other nodes may learn first that this service has to stop for that reason.
    fn stops_with_another(&self, policy: &Policy) -> bool {
        let stops = |needed: &str| {
            let mut hosts = self.hosts.values();
            let runs = hosts.any(|host| host.running.get(needed) == Some(&Running::Fully));
            let account = self.ledger.services.get(needed);
            !runs || account.is_some_and(|it| self.now < it.broke + LATE)
        };
        policy.depend_hard && policy.needed().any(stops)
    }

    /// Discards the expectations that follow from recent failures of services that depend on this
    /// one: they stop with it, and the report of the failure may be late.
    fn stop_dependent(&mut self, needed: &str) {
        let depends =
            |policy: &Policy| policy.depend_hard && policy.needed().any(|it| it == needed);
        for (name, _) in self.policies.services.iter().filter(|(_, policy)| depends(policy)) {
            if let Some(account) = self.ledger.services.get_mut(name)
                && self.now < account.broke + LATE
            {
                (account.expects, account.blurred) = (None, true);
            }
        }
    }

    /// Checks whether the policy permits a start or stop that begins now.
    pub(crate) fn judge(&mut self, id: u32, service: &str, job: Job) {
        self.stop_dependent(service);
        let Some(copy) = self.known(id) else { return };
        self.respects_modes(copy, service, id, job);
        let (policies, state) = (copy.policies(), copy.services().get(service));
        let Some(policy) = policies.services.get(service) else { return };
        let fail = |why: &str| self.require(false, format_args!("{service} on {id}: {why}"));
        if state.is_some_and(|it| it.frozen) {
            fail("a frozen service is touched");
        }
        if job == Job::Stop {
            return;
        }
        // A start that was decided just before the lock is completed, and a repair is no start.
        let requested =
            self.ledger.services.get(service).is_some_and(|it| self.now < it.requested + LATE);
        if !requested && copy.nodes()[&id].locked && !self.may_be_newly_locked(id) {
            fail("it starts on a locked node");
        }
        if is_outside(policies, policy, id) {
            fail("it starts outside of its restricted domain");
        }
        let runs =
            |name: &str| copy.services().get(name).is_some_and(|it| it.phase == Phase::Started);
        if !policy.needed().all(runs) {
            fail("it starts without the service that it needs");
        }
        if lacks_leader(copy, policy, id) {
            fail("it starts on another host than the service that it runs with");
        }
        // A start that a hang has delayed may have been decided by an earlier configuration.
        let is_delayed = self.ledger.resumed == Some((id, self.now)) && self.ledger.configured > 0;
        if crowds(copy, service, id) && !is_delayed {
            fail("it starts beside a service that has to run elsewhere");
        }
        // If two partitions are active, each has its own history.
        let whole = self.hosts.values().all(|host| host.side == 0);
        let account = self.ledger.services.get(service).filter(|_| whole);
        let expects = account.and_then(|account| account.expects);
        let able = |host: u32| self.is_able(copy, service, host);
        // The service may have begun to move to a preferred node just before it failed.
        let broke = account.map_or(0, |account| account.broke);
        let fails_back = prefers(policies, policy, id)
            && self.hosts[&id].manager.starts.saturating_add(LATE) > broke;
        match expects {
            Some(Expected::Nowhere) if fails_back => {}
            Some(Expected::Nowhere) => fail("it starts, and its recovery is to be disabled"),
            // Failback: if a preferred node has joined, the service starts there instead.
            Some(Expected::On(host))
                if host != id && able(host) && !prefers(policies, policy, id) =>
            {
                fail(&format!("it has to restart on {host}"));
            }
            Some(Expected::NotOn(host)) if host == id => {
                let other = self.hosts.keys().find(|other| **other != id && able(**other));
                if let Some(other) = other {
                    fail(&format!("it has to leave, and {other} could run it"));
                }
            }
            Some(_) | None => {}
        }
        let account = self.ledger.services.entry(service.to_owned()).or_default();
        account.expects = None;
        account.set_host(id);
    }

    /// Whether the lock of a host may have just taken effect. It is delayed while the view waits
    /// for a manager that hangs.
    fn may_be_newly_locked(&self, id: u32) -> bool {
        self.now <= self.hosts[&id].locked + LATE
            || self.services.has_waited(self.now.saturating_sub(LATE))
    }

    /// Whether a host can run a service. Shortly after a membership change, the answer is `false`.
    fn is_able(&self, copy: &Services, service: &str, id: u32) -> bool {
        let (host, policies) = (&self.hosts[&id], copy.policies());
        let Some(node) = copy.nodes().get(&id) else { return false };
        let state = &copy.services()[service];
        let steady = host.runs(self.now) && host.stalled.is_none();
        let steady = steady && self.now > host.changed + LATE;
        // If services share no node, a manager that has just started first looks for all others.
        let looks = self.now < host.manager.starts.saturating_add(LATE);
        let needs_room = |policy: &Policy| policy.exclusive || !policy.apart_from.is_empty();
        let steady = steady && !(looks && policies.services.values().any(needs_room));
        let open = node.here && !node.leaving && !node.locked && copy.condemned(id).is_none();
        let open = open && !policies.is_standby(id);
        let known = state.looked.contains(&id) && !state.tried.contains_key(&id);
        let policy = &policies.services[service];
        let known = known && !lacks_leader(copy, policy, id);
        steady && open && known && !is_outside(policies, policy, id) && !crowds(copy, service, id)
    }

    /// Whether the configuration does not allow a service on the host where it runs.
    pub(crate) fn is_forbidden(&self, id: u32, service: &str, owner: u32) -> bool {
        let Some(copy) = self.known(id) else { return false };
        let policies = copy.policies();
        let policy = &policies.services[service];
        is_outside(policies, policy, owner)
            || crowds(copy, service, owner)
            || lacks_leader(copy, policy, owner)
    }

    /// Counts the hosts that a resource manager fences because a service failed to stop there.
    pub(crate) fn charge(&mut self, victim: u32) {
        if !self.hosts[&victim].powered {
            return;
        }
        let ids: Vec<u32> = self.hosts.keys().copied().collect();
        let Some(copy) = ids.into_iter().find_map(|id| self.known(id).filter(|_| id != victim))
        else {
            return;
        };
        let Some(service) = copy.condemned(victim).map(str::to_owned) else { return };
        let account = self.ledger.services.entry(service.clone()).or_default();
        account.cost += 1;
        let cost = account.cost;
        self.require(cost < 2, format_args!("{service} has cost {cost} nodes for the same reason"));
    }
}

fn is_outside(policies: &ClusterPolicy, policy: &Policy, id: u32) -> bool {
    let domain = policies.domain_of(policy);
    domain.is_some_and(|it| it.restricted && !it.members.contains_key(&id))
}

/// Whether the failover domain prefers this node and permits failback to it.
fn prefers(policies: &ClusterPolicy, policy: &Policy, id: u32) -> bool {
    let domain = policies.domain_of(policy);
    domain.is_some_and(|it| it.ordered && !it.nofailback && it.members.contains_key(&id))
}

/// Whether the service runs with another one, which is not running on the host.
fn lacks_leader(copy: &Services, policy: &Policy, id: u32) -> bool {
    let is_there = |leader: &String| {
        let leader = copy.services().get(leader);
        leader.is_some_and(|it| it.phase == Phase::Started && it.owner == Some(id))
    };
    !policy.with.as_ref().is_none_or(is_there)
}

/// Whether the host has another service that must not share it with this one.
fn crowds(copy: &Services, service: &str, id: u32) -> bool {
    let runs =
        |needed: &str| copy.services().get(needed).is_some_and(|it| it.phase == Phase::Started);
    let waits = |name: &String| {
        let policy = copy.policies().services.get(name);
        policy.is_some_and(|policy| !policy.needed().all(runs))
    };
    let there = |(name, it): (&String, &services::machine::Service)| {
        // A service that restarts or is about to start also occupies its node.
        let comes = it.target == Some(id) && !(it.phase == Phase::Idle && waits(name));
        name != service && (it.owner == Some(id) || comes)
    };
    let mut others = copy.services().iter().filter(|(name, it)| there((name, it)));
    others.any(|(name, _)| are_apart(copy.policies(), service, name))
}
