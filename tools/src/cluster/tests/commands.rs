//! Random commands, while a manager hangs, nodes crash, starts fail and commands are interrupted.
//! `SEEDS` selects the runs.

mod drill;
mod held;

use clap::Parser;
use health::{ServiceState, Severity};
use serde_json::json;
use services::policy::Policy;

use super::*;
use crate::cluster::command::{Checked, Plan, Step};
use crate::cluster::condition::{Condition, Unmet};
use crate::cluster::flags::StepOptions;
use crate::cluster::host_report::{Daemon, Host, HostReport};
use crate::cluster::options::Options;
use crate::cluster::outcome::Outcome;
use crate::cluster::remote::Remote;
use crate::cluster::remote::tests::with_ssh;
use crate::cluster::service::verbs::{self, Verb};
use crate::cluster::steps::Steps;
use crate::cluster::{EXIT_REFUSED, check, gate, modes, stop, upgrade};
use crate::cman::tests::fake::{FakeCluster, FakeDaemon, node};

const HOSTILE: &str = "service:it's $(false); `id` *";
const SERVICES: [&str; 4] = ["service:db", "service:app", "service:only3", HOSTILE];
const NODES: [&str; 3] = ["n1", "n2", "n3"];

const CONF: &str = r#"<cluster name="c" config_version="1"><clusternodes>
<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/>
<clusternode name="n3" nodeid="3"/></clusternodes><rm><failoverdomains>
<failoverdomain name="d" restricted="1"><failoverdomainnode name="n3"/></failoverdomain>
</failoverdomains><service name="db"><script name="a" file="/a"/></service>
<service name="app" with="service:db"><script name="b" file="/b"/></service>
<service name="only3" domain="d"><script name="c" file="/c"/></service>
<service name="it's $(false); `id` *"><script name="d" file="/d"/></service>
<clone name="cache"><script name="e" file="/e"/></clone></rm></cluster>"#;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Typed {
    Standby(&'static str, bool),
    Maintenance(bool),
    Service(&'static str, Verb<'static>),
    Stop(&'static str),
    StopAll,
    StartAll,
}

fn cluster() -> Model {
    let mut fake = FakeCluster::new("n1");
    fake.nodes.extend([2, 3].map(|id| node(id, &name(id), Some((8, 0)))));
    let daemon = FakeDaemon::start(fake);
    let picture = Picture::take(&mut client::Connection::open(daemon.socket(), "x").unwrap());
    let mut world = World {
        picture: picture.unwrap(),
        conf: CONF.to_owned(),
        state: Services::default(),
        daemons: BTreeSet::from([1, 2, 3]),
        managers: BTreeSet::new(),
        running: BTreeMap::new(),
        stopped: BTreeSet::new(),
        broken: None,
        hangs: false,
        budget: u32::MAX,
        counter: 0,
    };
    (1..=3).for_each(|node| world.start_manager(node));
    world.settle();
    Model(RefCell::new(world))
}

impl Model {
    fn plan(&self, typed: Typed) -> Checked<Plan> {
        let host = |name: &str| {
            let daemon = self.0.borrow().daemons.contains(&id(name)).then(Daemon::default);
            let rgmanager = self.0.borrow().managers.contains(&id(name));
            let report = HostReport {
                systemd: true,
                daemon,
                rgmanager,
                rgmanager_installed: true,
                ..HostReport::default()
            };
            Host { name: name.to_owned(), clock_offset: 0, report }
        };
        match typed {
            Typed::Standby(node, on) => modes::standby(self, &self.facts()?, Some(node), on, false),
            Typed::Maintenance(on) => modes::maintenance(self, &self.facts()?, on),
            Typed::Service(name, verb) => verbs::plan(self, &self.facts()?, name, verb, false),
            Typed::Stop(node) => stop::stop_node(self, &self.facts()?, Some(node), false),
            Typed::StopAll => stop::stop_all(self, &self.facts()?, false),
            Typed::StartAll => Ok(stop::start(&NODES.map(host), true)),
        }
    }

    /// Runs a command until it has made `budget` changes. Also returns the services in its plan.
    fn command(&self, typed: Typed, budget: u32) -> (Outcome, Vec<String>) {
        self.command_within(typed, budget, 15)
    }

    /// Like `command`, with a timeout for each wait. The cluster does one round of jobs per second.
    fn command_within(&self, typed: Typed, budget: u32, seconds: u32) -> (Outcome, Vec<String>) {
        self.0.borrow_mut().budget = budget;
        let plan = match self.plan(typed) {
            Ok(plan) => plan,
            Err(problems) => return (Outcome::refused(problems), Vec::new()),
        };
        let named = plan.effects.iter().map(|it| it.service.clone()).collect();
        (self.carry_out(plan, seconds), named)
    }

    fn carry_out(&self, plan: Plan, seconds: u32) -> Outcome {
        let (remote, mut out) = (Remote::new("false", false, []), Vec::new());
        let options = StepOptions { dry_run: false, seconds };
        Steps::new(self, &remote, options, &mut out).carry_out(plan)
    }

    fn is_ok(&self) -> bool {
        self.facts().is_ok_and(|facts| facts.assess(0).headline.severity == Severity::Good)
    }

    fn world(&self) -> World {
        self.0.borrow().clone()
    }
}

/// Whether the world is in the state that a command requests.
fn is_reached(typed: Typed, world: &World, disabled: &BTreeSet<&str>) -> bool {
    let policy = policy(&world.parsed());
    let is_empty = |node: &str| world.running.values().all(|it| *it != id(node));
    let is_frozen = |name: &str| world.state.services()[name].frozen;
    match typed {
        Typed::Standby(node, on) => {
            policy.is_standby(id(node)) == on && (!on || policy.maintenance || is_empty(node))
        }
        Typed::Maintenance(on) => policy.maintenance == on,
        Typed::Service(name, Verb::Move(Some(node))) => world.running.get(name) == Some(&id(node)),
        Typed::Service(name, Verb::Disable) => {
            !world.running.contains_key(name) && !policy.services[name].autostart
        }
        Typed::Service(name, Verb::Freeze) => is_frozen(name),
        Typed::Service(name, Verb::Unfreeze) => !is_frozen(name),
        Typed::Service(name, Verb::Move(None) | Verb::Enable | Verb::Restart) => {
            world.running.contains_key(name)
        }
        Typed::Stop(node) => is_empty(node) && !world.daemons.contains(&id(node)),
        Typed::StopAll => world.running.is_empty() && world.daemons.is_empty(),
        Typed::StartAll => SERVICES.iter().all(|it| {
            world.running.contains_key(*it) || disabled.contains(it) || world.state.is_held(it)
        }),
    }
}

fn random_command(random: &mut fastrand::Rng) -> Typed {
    let (node, service) = (NODES[random.usize(..3)], SERVICES[random.usize(..4)]);
    match random.u8(..20) {
        0..4 => Typed::Standby(node, random.u8(..3) == 0),
        4..6 => Typed::Maintenance(random.u8(..4) == 0),
        6..8 => Typed::Service(service, Verb::Move(Some(node))),
        8..11 => Typed::Service(service, Verb::Enable),
        11 => Typed::Service(service, Verb::Disable),
        12 => Typed::Service(service, Verb::Restart),
        13 => Typed::Service(service, if random.bool() { Verb::Freeze } else { Verb::Unfreeze }),
        14..16 => Typed::Stop(NODES[random.usize(1..3)]),
        16 => Typed::StopAll,
        _ => Typed::StartAll,
    }
}

fn random_fault(world: &mut World, random: &mut fastrand::Rng) {
    world.hangs = random.u8(..8) == 0;
    let broken = (SERVICES[random.usize(..4)].to_owned(), random.u32(1..=3));
    world.broken = (random.u8(..5) == 0).then_some(broken);
    if world.managers.len() == 3 && random.u8(..12) == 0 {
        world.crash(random.u32(2..=3));
    }
    world.settle();
    world.stopped.clear();
}

/// Runs random commands, and counts their exit statuses.
fn run(seed: u64, statuses: &mut BTreeMap<u8, u32>) {
    let (model, mut random) = (cluster(), fastrand::Rng::with_seed(seed));
    let (mut disabled, mut history) = (BTreeSet::new(), Vec::new());
    for _ in 0..20 {
        random_fault(&mut model.0.borrow_mut(), &mut random);
        let (before, mut typed) = (model.world(), random_command(&mut random));
        if !before.daemons.contains(&HERE) {
            typed = Typed::StartAll;
        }
        let (outcome, named) = model.command(typed, u32::MAX);
        history.push((typed, outcome.status));
        let context = format!("seed {seed}: {history:?}\n{outcome:?}");
        *statuses.entry(outcome.status).or_default() += 1;
        if let (Typed::Service(name, Verb::Disable), true) = (typed, outcome.changed) {
            disabled.insert(name);
        }
        assert!(outcome.status != 0 || is_reached(typed, &model.world(), &disabled), "{context}");
        if let (Typed::Service(name, Verb::Enable), 0) = (typed, outcome.status) {
            disabled.remove(name);
        }
        let at_exit = model.world().running;
        model.0.borrow_mut().settle();
        let after = model.world();
        let is_same = (&before.conf, &before.running) == (&after.conf, &after.running);
        assert!(is_same || outcome.status != EXIT_REFUSED, "a refusal changes nothing: {context}");
        assert!(is_same || outcome.changed, "a change is reported: {context}");
        let is_predictable = before.broken.is_none() && !before.hangs;
        let surprise = after.stopped.iter().find(|it| !named.contains(it));
        assert!(surprise.is_none() || !is_predictable, "{surprise:?} has stopped: {context}");
        if outcome.status == 0 && is_predictable {
            let is_complete =
                |running: &BTreeMap<_, _>| after.running.keys().all(|it| running.contains_key(it));
            assert!(is_complete(&at_exit), "the command waits for its result: {context}");
            let again = Model(RefCell::new(before));
            again.command_within(typed, random.u32(..5), random.u32(..4));
            if again.facts().is_ok() || typed == Typed::StartAll {
                let (second, _) = again.command(typed, u32::MAX);
                assert_eq!(second.status, 0, "after an interrupt: {second:?}\n{context}");
            }
            assert!(is_reached(typed, &again.world(), &disabled), "after an interrupt: {context}");
            assert!(is_complete(&again.world().running), "the second run waits, too: {context}");
        }
        let events = after.state.events().iter();
        assert!(events.map(|it| ServiceState::of(&it.state)).all(|it| it != ServiceState::Unknown));
        let is_up = |it: &&str| after.running.contains_key(*it) || disabled.contains(it);
        assert!(!model.is_ok() || SERVICES.iter().all(is_up) && !after.hangs, "OK: {context}");
    }
}

#[test]
#[ignore = "slow"]
fn commands_tell_the_truth_whatever_happens() {
    let mut statuses = BTreeMap::new();
    let seeds = kit::seeds(0..12);
    kit::check_seeds(seeds.clone(), |seed| run(seed, &mut statuses));
    assert!(statuses.keys().all(|status| [0, 1, 3].contains(status)), "{statuses:?}");
    // A run with fewer seeds than the default may miss a status.
    assert!(statuses.len() == 3 || seeds.count() < 12, "{statuses:?}");
}

#[test]
fn disable_fails_if_the_manager_cannot_confirm_the_stop() {
    let faults: [fn(&mut World); 2] =
        [|world| world.hangs = true, |world| world.daemons = BTreeSet::from([HERE])];
    for fault in faults {
        let (model, disable) = (cluster(), Typed::Service("service:only3", Verb::Disable));
        assert_eq!(model.command(disable, 9).0.status, 0);
        let (healthy, plan) = (model.world(), model.plan(disable).unwrap());
        fault(&mut model.0.borrow_mut());
        let outcome = model.carry_out(plan, 15);
        let says_why = format!("{outcome:?}").contains("nothing proves");
        assert!(outcome.status != 0 && says_why, "{outcome:?}");
        model.0.replace(healthy);
        assert_eq!(model.command(disable, 9).0.status, 0);
    }
}

/// The model, with its configuration in an LDAP directory.
struct InDirectory<'m>(&'m Model);

impl Inspect for InDirectory<'_> {
    fn facts(&self) -> Result<Facts, Finding> {
        self.0.facts()
    }

    fn configuration(&self) -> Result<Source, Finding> {
        Ok(Source::Directory)
    }

    fn text_in_use(&self) -> Option<(u64, Vec<u8>)> {
        let world = self.0.world();
        Some((world.parsed().cluster.config_version.into(), world.conf.into_bytes()))
    }

    fn lacking_votes(&self, node: u32) -> Result<Option<(u32, u32)>, Finding> {
        self.0.lacking_votes(node)
    }

    fn managers(&self) -> Result<Vec<String>, Finding> {
        self.0.managers()
    }

    fn query(&self, hosts: &[String], line: &str) -> Vec<Result<String, RemoteError>> {
        self.0.query(hosts, line)
    }
}

#[test]
fn disable_with_ldap_stops_the_service_and_fails_until_the_directory_has_the_change() {
    let (model, name) = (cluster(), "service:only3");
    let disable = || {
        let facts = model.facts().unwrap();
        let plan = verbs::plan(&InDirectory(&model), &facts, name, Verb::Disable, false);
        model.carry_out(plan.unwrap(), 15)
    };
    let outcome = disable();
    let names_remedy = format!("{outcome:?}").contains("in the entry of service:only3");
    assert!(outcome.status == 1 && names_remedy, "{outcome:?}");
    assert!(!model.world().running.contains_key(name));
    assert_eq!(model.world().conf, CONF);
    // The command for a file makes the change that the remedy describes.
    assert_eq!(model.command(Typed::Service(name, Verb::Disable), 9).0.status, 0);
    assert_eq!(disable().status, 0);
    let facts = model.facts().unwrap();
    let enable = verbs::plan(&InDirectory(&model), &facts, name, Verb::Enable, false).unwrap();
    assert!(enable.findings.iter().any(|it| it.what.contains("stays off after a restart")));
}

#[test]
fn a_repeated_end_of_maintenance_waits_for_all_moves() {
    let start = cluster();
    for typed in [
        Typed::Standby("n1", true),
        Typed::StopAll,
        Typed::StartAll,
        Typed::Maintenance(true),
        Typed::Standby("n2", true),
    ] {
        assert_eq!(start.command(typed, u32::MAX).0.status, 0);
    }
    for seconds in 0..4 {
        let model = Model(RefCell::new(start.world()));
        model.command_within(Typed::Maintenance(false), 1, seconds);
        let (second, _) = model.command(Typed::Maintenance(false), u32::MAX);
        let running = model.world().running;
        let have_moved = SERVICES.iter().all(|it| running.get(*it) == Some(&3));
        assert!(second.status == 0 && have_moved, "after {seconds} s: {running:?}\n{second:?}");
    }
}

#[test]
fn a_start_undoes_an_interrupted_stop_of_all_nodes() {
    for budget in 1..7 {
        let model = cluster();
        assert_eq!(model.command(Typed::Service(HOSTILE, Verb::Disable), 9).0.status, 0);
        let before = model.world().running;
        assert_eq!(model.command(Typed::StopAll, budget).0.status, 1);
        assert!(!model.is_ok(), "after {budget} steps");
        let (outcome, _) = model.command(Typed::StartAll, u32::MAX);
        assert!(outcome.status == 0 && model.is_ok(), "after {budget} steps: {outcome:?}");
        assert!(model.world().running.keys().eq(before.keys()), "after {budget} steps");
    }
}

#[test]
fn all_members_stop_although_a_lost_peer_could_undo_their_lock() {
    let model = cluster();
    for typed in [Typed::Service("service:only3", Verb::Disable), Typed::Standby("n3", true)] {
        assert_eq!(model.command(typed, u32::MAX).0.status, 0);
    }
    let mut world = model.world();
    world.settle();
    let mut policies = world.state.policies().clone();
    policies.contest = true;
    world.state.on_command(HERE, Command::Configure(Box::new(policies), 0));
    world.daemons.remove(&3);
    world.managers.remove(&3);
    world.change_view();
    model.0.replace(world);
    let (outcome, _) = model.command(Typed::StopAll, u32::MAX);
    assert!(outcome.status == 0 && model.world().running.is_empty(), "{outcome:?}");
}

#[test]
fn nothing_stops_while_the_state_of_the_services_is_unknown() {
    let model = cluster();
    let (refused, _) = model.command(Typed::Stop("n3"), 9);
    assert!(refused.findings[0].what.starts_with("service:only3 would stop, because no other"));
    model.0.borrow_mut().hangs = true;
    for typed in [Typed::Stop("n3"), Typed::Standby("n3", true), Typed::StopAll] {
        let (outcome, _) = model.command(typed, 9);
        assert!(outcome.status == 3 && outcome.findings[0].what.contains("unknown"), "{outcome:?}");
    }
    assert!(!model.is_ok() && check::stopped_services(&model)[0].what.contains("unknown"));
}

#[test]
fn remedies_can_be_pasted_into_a_shell() {
    let model = cluster();
    model.command(Typed::Service(HOSTILE, Verb::Freeze), 9);
    let mut remedies = vec![gate::show_command(HOSTILE)];
    remedies.extend(model.facts().unwrap().assess(0).problems.into_iter().map(|it| it.remedy));
    let refusal = model.command(Typed::Service(HOSTILE, Verb::Restart), 9).0;
    remedies.extend(refusal.findings.into_iter().map(|it| it.remedy));
    remedies.retain(|remedy| remedy.contains("false"));
    assert_eq!(remedies.len(), 3, "{remedies:?}");
    for remedy in remedies {
        let script = format!("cluster() {{ printf '%s\\n' cluster \"$@\"; }}; {remedy}");
        let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
        let words = String::from_utf8(output.stdout).unwrap();
        assert_eq!(words.lines().last(), Some(HOSTILE), "{remedy}");
        assert!(Options::try_parse_from(words.lines()).is_ok(), "{remedy}");
    }
}

#[test]
fn an_upgrade_waits_for_a_secondary_that_restarts() {
    let model = cluster();
    let mut world = model.world();
    let mut policies = world.state.policies().clone();
    let primary = Policy { with: Some("clone:cache".to_owned()), ..Policy::default() };
    let clone = policies.clones.get_mut("clone:cache").unwrap();
    clone.primary = Some(("service:cache".to_owned(), primary));
    world.state.on_command(HERE, Command::Configure(Box::new(policies), 0));
    for node in world.managers.clone() {
        let report = json!({ "report": ["service:cache", { "is_current": true }] });
        world.state.on_message(node, serde_json::from_value(report).unwrap());
    }
    world.settle();
    let node = if world.running["service:cache"] == 1 { "n2" } else { "n1" };
    let secondary = format!("clone:cache@{node}");
    world.request(HERE, &secondary, Operation::Restart);
    model.0.replace(world);
    let ready = || Condition::SecondariesReady.check(&model.facts().unwrap());
    assert_eq!(ready(), Err(Unmet::Pending(secondary)));

    // The gate then refuses because of service:only3, so only that wait lets time pass.
    let ssh = "printf '\\036'; case \"$*\" in *only-upgrade*) echo clusterd;; esac";
    let upgraded = with_ssh(ssh, |remote| {
        let (options, mut out) = (StepOptions { dry_run: false, seconds: 15 }, Vec::new());
        let mut steps = Steps::new(&model, remote, options, &mut out);
        upgrade::Run::default().one("n3", &mut steps)
    });
    assert!(upgraded.is_err() && model.world().managers.contains(&3), "{upgraded:?}");
    assert_eq!(ready(), Ok(()));
}

#[test]
fn a_progress_line_names_the_job_and_its_node_once() {
    let (model, name) = (cluster(), "service:only3");
    model.0.borrow_mut().request(HERE, name, Operation::Restart);
    let mut lines = Vec::new();
    let settled = Condition::Settled(vec![name.to_owned()]);
    while let Err(Unmet::Pending(line)) = settled.check(&model.facts().unwrap()) {
        lines.push(line);
        assert!(model.0.borrow_mut().tick(), "{lines:?}");
    }
    assert!(lines[0].starts_with("service:only3 is stopping on n3"), "{lines:?}");
    assert!(lines.iter().any(|it| it == "service:only3 is starting on n3"), "{lines:?}");
}

#[test]
fn a_manager_that_waits_for_a_flush_satisfies_no_wait() {
    let model = cluster();
    let during_flush = || {
        let mut facts = model.facts().unwrap();
        facts.services.as_mut().unwrap().acting = false;
        facts
    };
    for wait in [Condition::Settled(Vec::new()), Condition::SecondariesReady, Condition::AllRunning]
    {
        assert_eq!(wait.check(&model.facts().unwrap()), Ok(()));
        assert!(matches!(wait.check(&during_flush()), Err(Unmet::Pending(_))), "{wait}");
    }
    let steps = modes::maintenance(&model, &during_flush(), false).unwrap().steps;
    assert!(steps.iter().any(|it| matches!(it, Step::Wait(Condition::Resumed { .. }))));
    model.0.borrow_mut().request(HERE, "service:only3", Operation::Restart);
    assert!(!gate::await_earlier_run(&during_flush()).is_empty());
}

#[test]
fn disable_does_not_confirm_a_stop_that_fails_during_the_command() {
    let (model, name) = (cluster(), "service:only3");
    let record = || model.world().state.services()[name].clone();
    model.0.borrow_mut().request(HERE, name, Operation::Restart);
    let plan = model.plan(Typed::Service(name, Verb::Disable)).unwrap();
    let result = super::Outcome::NotStopped("busy".to_owned());
    let done = Done { service: name.to_owned(), generation: record().generation, result, at: 0 };
    model.0.borrow_mut().state.on_command(3, Command::Done(done));

    let (remote, mut out) = (Remote::new("false", false, []), Vec::new());
    let options = StepOptions { dry_run: false, seconds: 15 };
    assert_ne!(Steps::new(&model, &remote, options, &mut out).carry_out(plan).status, 0);
    assert_eq!(record().phase, control::Phase::Failed);
    assert_eq!(model.command(Typed::Service(name, Verb::Disable), u32::MAX).0.status, 0);
}

#[test]
fn a_handover_is_refused_while_an_older_manager_may_run() {
    let model = cluster();
    let is_refused = |facts: &Facts| gate::config::handover_objection(facts, "a", "b").is_some();
    assert!(!is_refused(&model.facts().unwrap()));
    model.0.borrow_mut().state.on_rules(4);
    let mut facts = model.facts().unwrap();
    assert!(is_refused(&facts));
    facts.services = Err(Unknown::NotRunning);
    for able in [true, false] {
        facts.faults = vec![client::faults::NodeFaults { able, ..Default::default() }];
        assert_eq!(is_refused(&facts), !able);
    }
}
