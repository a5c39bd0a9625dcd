//! States of a cluster for the tests of the page and of the alert rules, with the names and the
//! number of services of a small company.

use client::HistoryEvent;
use client::faults::NodeFaults;
use client::proto::{self, Departure};
use control::Witness;
use control::forecast::{Change, forecast};
use health::Severity;
use health::picture::Picture;
use jiff::Timestamp;
use runtime::witness::{Claim, Health, VOTE, WitnessView};
use services::machine::{Command, Done, Operation, Outcome, Phase, Services};
use services::policy::{ClusterPolicy, Domain, NodePolicy, Policy};
use services::shell::control::ServiceView;
use services::{ChangeReport, CheckOutcome, HealthReport, Message};

use super::{domain, domain_of, failed_fencing, failed_service, fence, loss, picture, two_links};
use crate::clusters::OtherCluster;
use crate::judgement::Summary;
use crate::state::ClusterState;

const NODES: [&str; 3] = ["iscsi1", "iscsi2", "iscsi3"];

/// The services, each with the node that it prefers.
const SERVICES: [(&str, u32); 6] = [
    ("service:www", 1),
    ("service:mail", 2),
    ("service:postgresql-accounting", 2),
    ("service:nfs-home", 3),
    ("service:print", 3),
    ("vm:build", 1),
];

/// A state, and what the page has to show about it.
pub(crate) struct Scene {
    pub(crate) name: &'static str,
    pub(crate) state: ClusterState,
    /// Beginning of the headline.
    pub(crate) first: &'static str,
    /// The first service.
    pub(crate) service: &'static str,
    /// The first node.
    pub(crate) node: &'static str,
    /// A cluster above the headline; empty if there is none.
    pub(crate) elsewhere: &'static str,
}

/// Fault of the node `iscsi3`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Loss {
    None,
    Fenced,
    FencingFailed,
}

/// Plays the nodes: services start and stop as ordered, except the broken one, which never starts.
fn play(services: &mut Services, broken: Option<&str>, at: u64) {
    loop {
        let due = services.services().iter().find_map(|(name, service)| {
            let result = match service.phase {
                Phase::Starting if broken == Some(name) => {
                    Outcome::NotStarted("apache2: address already in use".to_owned())
                }
                Phase::Starting => Outcome::Started,
                Phase::Stopping => Outcome::Stopped,
                Phase::New | Phase::Idle | Phase::Started | Phase::Failed => return None,
            };
            let done = Done { service: name.clone(), generation: service.generation, result, at };
            Some((service.owner?, done))
        });
        let Some((node, done)) = due else { return };
        services.on_command(node, Command::Done(done));
    }
}

fn service_view(now: u64, broken: Option<&str>, loss: Loss) -> ServiceView {
    let nodes = (1..).zip(NODES);
    let node = |name: &str| NodePolicy { name: name.to_owned(), fenced: true, standby: false };
    let domain = |id: u32| {
        let domain = Domain { ordered: true, members: [(id, 1)].into(), ..Domain::default() };
        (format!("on{id}"), domain)
    };
    let service = |(name, node): (&str, u32)| {
        (name.to_owned(), Policy { domain: Some(format!("on{node}")), ..Policy::default() })
    };
    let policy = ClusterPolicy {
        nodes: nodes.map(|(id, name)| (id, node(name))).collect(),
        domains: (1..=3).map(domain).collect(),
        services: SERVICES.map(service).into(),
        ..ClusterPolicy::default()
    };
    let mut services = Services::default();
    services.on_view([(1, 10), (2, 20), (3, 30)]);
    let start = now - 40 * 86_400;
    for id in 1..=3 {
        let boot = format!("boot {id}");
        let arrival = Command::Arrive { boot, arrival: id.into(), first: true, at: start };
        services.on_command(id, arrival);
    }
    services.on_command(1, Command::Configure(Box::new(policy), start));
    for id in 1..=3 {
        for (name, _) in SERVICES {
            let generation = services.services()[name].generation;
            let done =
                Done { service: name.to_owned(), generation, result: Outcome::Absent, at: start };
            services.on_command(id, Command::Done(done));
        }
    }
    play(&mut services, None, start);
    if let Some(name) = broken {
        let service = &services.services()[name];
        let (generation, owner) = (service.generation, service.owner.expect("it has started"));
        let result = Outcome::Broken("apache2 has exited".to_owned());
        let done = Done { service: name.to_owned(), generation, result, at: now - 240 };
        services.on_command(owner, Command::Done(done));
        play(&mut services, broken, now - 240);
    }
    if loss != Loss::None {
        services.on_view([(1, 10), (2, 20)]);
    }
    if loss == Loss::Fenced {
        let (boot, how) = ("boot 3".to_owned(), "fenced".to_owned());
        services.on_command(1, Command::Off { node: 3, boot, how, at: now - 700 });
        play(&mut services, None, now - 700);
    }
    let members = if loss == Loss::None { vec![1, 2, 3] } else { vec![1, 2] };
    ServiceView { me: 1, members, acting: true, services }
}

fn cluster(broken: Option<&str>, lost: Loss) -> ClusterState {
    let now = Timestamp::now().as_second();
    let unsigned = now.unsigned_abs();
    let mut state = ClusterState::default();
    let seen = picture(|status: &mut proto::Status, nodes: &mut [proto::Node]| {
        for (node, name) in nodes.iter_mut().zip(NODES) {
            name.clone_into(&mut node.name);
        }
        two_links(status, false);
        if lost != Loss::None {
            loss(status, nodes);
            status.members = 2;
            status.quorum.as_mut().expect("there is one").present = 2;
        }
    });
    let mut fencing = domain_of(NODES, if lost == Loss::None { &[] } else { &[3] });
    if lost != Loss::None {
        let (left, joined, members) = (vec![(3, Some(Departure::Silent))], vec![], vec![1, 2]);
        let event = HistoryEvent { at: now - 720, members, joined, left, quorate: true };
        state.set_history(vec![event]);
        fence(&mut fencing, lost == Loss::Fenced, unsigned - 710);
    }
    let _ = state.update(now, seen, true);
    let _ = state.update_fencing(now, Some(fencing));
    let _ = state.update_services(now, Some(service_view(unsigned, broken, lost)));
    state
}

pub(crate) fn healthy() -> ClusterState {
    cluster(None, Loss::None)
}

/// Applies a change, and lets all its jobs succeed.
pub(crate) fn apply(state: &mut ClusterState, change: Change) {
    let after = forecast(state.services().expect("there are services"), &[change]).after;
    let _ = state.update_services(0, Some(after));
}

pub(crate) fn move_to(state: &mut ClusterState, service: &str, node: u32) {
    apply(state, Change::Operate(service.to_owned(), Operation::Relocate { target: Some(node) }));
}

fn change_picture(state: &mut ClusterState, change: impl FnOnce(&mut Picture)) {
    let mut picture = state.picture().expect("there is one").clone();
    change(&mut picture);
    let _ = state.update(Timestamp::now().as_second(), picture, false);
}

/// No link reaches `iscsi3`, which is still a member.
pub(crate) fn silence(state: &mut ClusterState) {
    change_picture(state, |picture| {
        for link in &mut picture.status.links {
            (link.way.answers, link.outages) = (false, 1);
            link.since = Timestamp::now().as_second() - 3;
        }
        picture.nodes.iter_mut().for_each(|node| node.joined = Some(1));
    });
}

/// Only `iscsi1` is left.
pub(crate) fn lose_quorum(state: &mut ClusterState) {
    change_picture(state, |picture| {
        (picture.status.quorum.quorate, picture.status.quorum.present) = (false, 1);
        picture.nodes[1..].iter_mut().for_each(|node| node.state = client::NodeState::Dead);
    });
    let view = ServiceView { acting: false, ..state.services().expect("there are some").clone() };
    let _ = state.update_services(0, Some(view));
}

/// Adds a witness that lists all nodes as current.
pub(crate) fn add_witness(state: &mut ClusterState, health: Health) {
    let url = Some("s3://vault/alpha".to_owned());
    let mut view = WitnessView { url, votes: true, health, ..WitnessView::default() };
    view.identities = (1..=3).map(|id| (id, 7)).collect();
    let claim = Claim { copies: view.identities.clone(), term: 1 };
    view.recorded.insert(VOTE.to_owned(), claim);
    state.set_witness(Some(Witness { view: Ok(view) }));
}

/// `iscsi3` reports that it cannot reach the witness.
pub(crate) fn cut_third_from_witness(state: &mut ClusterState) {
    let health = Health::Unavailable("no route to host".to_owned());
    let view = WitnessView { url: Some(String::new()), health, ..WitnessView::default() };
    let programs = [("cluster-witness".to_owned(), view.faults())].into();
    state.faults = vec![NodeFaults { node: 3, able: true, started: Some(0), programs }];
}

/// The healthy cluster with a clone, two services that run together, and a node in standby.
pub(crate) fn with_clone() -> ClusterState {
    let mut state = cluster(None, Loss::None);
    let view = state.services().expect("there are services");
    let mut policy = view.services.policies().clone();
    policy.version += 1;
    policy.clones.insert("clone:cache".to_owned(), Default::default());
    policy
        .services
        .entry("vm:build".to_owned())
        .and_modify(|it| it.with = Some("service:www".to_owned()));
    let mut view = view.clone();
    view.services.on_rules(2);
    let changes = [Change::Configure(Box::new(policy)), Change::Standby(3, true)];
    let _ = state.update_services(0, Some(forecast(&view, &changes).after));
    state
}

/// Changes the state of the services, whose managers have the rules of this release.
fn change_services(state: &mut ClusterState, change: impl FnOnce(&mut Services)) {
    let mut view = state.services().expect("there are services").clone();
    view.services.on_rules(5);
    change(&mut view.services);
    let _ = state.update_services(0, Some(view));
}

/// `service:www` has a `ready` command with these results on `iscsi2` and `iscsi3`.
pub(crate) fn report_readiness(state: &mut ClusterState, results: [CheckOutcome; 2]) {
    change_services(state, |services| {
        for (node, result) in (2..).zip(results) {
            let ready = [("service:www".to_owned(), result)].into();
            let report = ChangeReport { version: u64::MAX, ready, ..ChangeReport::default() };
            services.on_message(node, Message::Changes(report, 0));
        }
    });
}

/// `service:www` has a lease in this state.
pub(crate) fn set_lease(state: &mut ClusterState, status: services::LeaseStatus) {
    change_services(state, |services| {
        let (mut json, www) = (serde_json::to_value(&*services).unwrap(), "service:www");
        json["book"]["services"][www]["leases"] = serde_json::json!(["nginx"]);
        json["guarded"] = serde_json::json!({ www: ["nginx"] });
        json["lease_status"] = serde_json::json!({ www: status });
        *services = serde_json::from_value(json).unwrap();
    });
}

/// The unit of `service:www` was started again an hour ago.
pub(crate) fn restart_unit(state: &mut ClusterState) {
    let at = Timestamp::now().as_second().unsigned_abs() - 3600;
    let report = HealthReport::Restarted("systemd:nginx: it does not run any more".to_owned());
    change_services(state, |it| {
        it.on_message(1, Message::Health("service:www".into(), report, at));
    });
}

/// The stop of `service:www` hangs, and times out at the Unix time `deadline`.
pub(crate) fn hang_stop(state: &mut ClusterState, deadline: u64) {
    let (www, at) = ("service:www".to_owned(), Timestamp::now().as_second().unsigned_abs());
    change_services(state, |services| {
        let generation = services.services()[&www].generation;
        let result = Outcome::Broken("nginx does not answer".to_owned());
        services
            .on_command(1, Command::Done(Done { service: www.clone(), generation, result, at }));
        let action = "\"stop\" of systemd:nginx, with a time limit of 600 s".to_owned();
        let (slow_actions, deadlines) = ([(www.clone(), action)].into(), [(www, deadline)].into());
        let report = ChangeReport { slow_actions, deadlines, ..ChangeReport::default() };
        services.on_message(1, Message::Changes(report, at));
    });
}

/// Two other clusters, and one that does not answer.
fn add_clusters(state: &mut ClusterState) {
    let now = Timestamp::now().as_second();
    let summary = |cluster: &str, severity, headline: &str, remedy: &str| Summary {
        cluster: cluster.to_owned(),
        severity,
        headline: headline.to_owned(),
        since: (severity != Severity::Good).then_some(now - 300),
        remedy: remedy.to_owned(),
    };
    let good = "all 9 services run, quorate, all 4 nodes are members";
    let others = [
        ("berlin", Ok(summary("berlin", Severity::Good, good, ""))),
        ("vienna", Err("192.0.2.31: no answer in 3 s; 192.0.2.32: no answer in 3 s".to_owned())),
        (
            "zurich",
            Ok(summary(
                "zurich",
                Severity::Critical,
                "service:erp is not running",
                "clusvcadm -e service:erp",
            )),
        ),
    ];
    for (place, (host, summary)) in others.into_iter().enumerate() {
        let address = format!("http://{host}.example.com:9664/");
        state.set_other_cluster(place, OtherCluster { address, summary });
    }
}

/// Names that break HTML, and everything that can go wrong at once.
fn hostile() -> ClusterState {
    let now = Timestamp::now().as_second();
    let mut state = ClusterState::default();
    let _ = state.update(now, picture(loss), true);
    let _ = state.update_fencing(now, Some(domain(&[])));
    let _ = state.update_fencing(now, Some(failed_fencing()));
    let _ = state.update_services(now, Some(failed_service()));
    state
}

/// The states with their names: healthy, a dead service, a dead node, failed fencing, and others.
pub(crate) fn scenes() -> Vec<Scene> {
    let scene = |name, state, first, service, node| Scene {
        name,
        state,
        first,
        service,
        node,
        elsewhere: "",
    };
    let good = "OK: all 6 services run";
    let (mut silent, mut witness) = (healthy(), healthy());
    silence(&mut silent);
    add_witness(&mut witness, Health::Working);
    let mut several = healthy();
    add_clusters(&mut several);
    let dead = cluster(Some("service:www"), Loss::None);
    let failed = cluster(None, Loss::FencingFailed);
    let lost = "nfs-home";
    let (mut unready, mut hanging) = (healthy(), healthy());
    let fails = CheckOutcome::Fails("its ready command exits with 1".to_owned());
    report_readiness(&mut unready, [CheckOutcome::Passes, fails]);
    hang_stop(&mut hanging, Timestamp::now().as_second().unsigned_abs() + 590);
    vec![
        scene("unready", unready, "WARNING: iscsi3 is not ready for service:www", "www", "iscsi1"),
        scene("hanging-stop", hanging, "PROBLEM: service:www is not", "www", "iscsi1"),
        scene("healthy", healthy(), good, "mail", "iscsi1"),
        scene("witness", witness, good, "mail", "iscsi1"),
        scene("silent-node", silent, "WARNING: iscsi3 does not respond", lost, "iscsi3"),
        scene("clone", with_clone(), "OK: all 7 services run", "mail", "iscsi1"),
        scene("dead-service", dead, "PROBLEM: service:www is not", "www", "iscsi1"),
        scene(
            "dead-node",
            cluster(None, Loss::Fenced),
            "WARNING: iscsi3 is missing",
            "mail",
            "iscsi3",
        ),
        scene(
            "failed-fencing",
            failed,
            "PROBLEM: service:nfs-home, service:print are",
            lost,
            "iscsi3",
        ),
        Scene { elsewhere: "zurich", ..scene("clusters", several, good, "mail", "iscsi1") },
        scene("hostile", hostile(), "PROBLEM: service:<script>", "<script>", "iscsi3"),
    ]
}
