//! Where the primary of a clone may start, and what an operator is told about that.

use serde_json::{Value, json};
use services::CONSENT;
use services::machine::{Job, Operation, Outcome, Phase};
use services::policy::Policy;

use crate::cluster::{CLONE, Cluster, OTHER, SERVICE, instance, with_clone};

const PROMOTE: &str = "cluster service promote service:db n1";

/// Sends the evidence of a node, in the format of the managers.
fn report(cluster: &mut Cluster, node: u32, fields: &Value) {
    let message = serde_json::from_value(json!({ "report": [SERVICE, fields] }));
    cluster.replica.on_message(node, message.expect("it is a report"));
}

fn consent(cluster: &mut Cluster, node: u32) {
    let wish = Operation::Enable { target: Some(node), only: true };
    cluster.ask(&format!("{CONSENT}{SERVICE}"), wish);
}

fn current() -> Value {
    json!({ "is_current": true })
}

fn veto() -> Value {
    json!({ "veto": "it lags" })
}

/// A clone that may have had its primary on node 3, which is fenced. No job has run yet.
fn without_proof() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.fence(3);
    cluster.add_clone(Some(Policy::default()));
    for node in [1, 2] {
        report(&mut cluster, node, &json!({}));
    }
    cluster
}

/// A clone whose primary was found on node 1. No node has sent a report.
fn adopted() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.add_clone(Some(Policy::default()));
    cluster.work_except(|_, name, _| name == SERVICE);
    cluster.finish(1, SERVICE, Outcome::Runs);
    cluster.work();
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(1)));
    cluster
}

#[test]
fn a_new_clone_gets_its_primary_although_a_node_is_absent() {
    let mut cluster = Cluster::new();
    cluster.fence(3);
    cluster.add_clone(Some(Policy::default()));
    assert_eq!(cluster.after_all_jobs().services()[SERVICE].phase, Phase::Started);
}

#[test]
fn another_service_that_runs_with_the_clone_is_not_its_primary() {
    let mut cluster = adopted();
    cluster.add(OTHER, with_clone(Policy::default()));
    assert_eq!([SERVICE, OTHER].map(|name| cluster.is_primary(name)), [true, false]);
    for name in [CLONE, &instance(2)] {
        assert_eq!(cluster.primary_of(name).map(String::as_str), Some(SERVICE));
    }
    assert_eq!(cluster.primary_of(OTHER), None);
}

#[test]
fn a_primary_waits_for_the_report_of_the_node_that_it_prefers() {
    let mut cluster = Cluster::new();
    let policy = cluster.prefer([2, 1, 3]);
    cluster.add_clone(Some(policy));
    report(&mut cluster, 1, &current());
    cluster.work();
    assert_eq!(cluster.place(SERVICE), (Phase::Idle, None));
    report(&mut cluster, 2, &veto());
    assert_eq!(cluster.place(SERVICE), (Phase::Starting, Some(1)));
}

#[test]
fn a_secondary_is_unsettled_until_it_has_reported() {
    let mut cluster = adopted();
    assert_eq!(cluster.unsettled(), [instance(2), instance(3)]);
    report(&mut cluster, 2, &current());
    assert_eq!((cluster.awaits_evidence(), cluster.unsettled()), (true, vec![instance(3)]));
    report(&mut cluster, 3, &veto());
    assert_eq!((cluster.awaits_evidence(), cluster.unsettled()), (false, vec![]));
    assert_eq!(cluster.vetoed_instances(), [(&instance(3), "it lags".to_owned())]);
}

#[test]
fn a_primary_and_its_instances_are_unsettled_while_they_start() {
    let mut cluster = without_proof();
    cluster.add(OTHER, Policy::default());
    assert_eq!(cluster.unsettled(), [""; 0], "a probe may never end");
    cluster.work_until_start();
    assert_eq!(cluster.unsettled(), [instance(1), instance(2)]);
    cluster.ask(SERVICE, Operation::Freeze);
    assert_eq!(cluster.unsettled(), [""; 0]);
    cluster.ask(SERVICE, Operation::Thaw);
    cluster.work();
    report(&mut cluster, 1, &current());
    assert_eq!(cluster.unsettled(), [SERVICE]);
}

#[test]
fn the_consent_that_the_explanation_asks_for_starts_the_primary() {
    let mut cluster = without_proof();
    cluster.ask(&instance(2), Operation::Disable);
    cluster.work();
    let explained = cluster.seen().explain(SERVICE);
    let why = Vec::from_iter(explained.nodes.iter().take(2).map(|(_, why)| why.as_str()));
    let lacks = "it needs clone:db, which does not run there";
    assert_eq!(why, ["n3 is absent, and may have newer data", lacks]);
    assert_eq!(explained.next, PROMOTE);
    assert!(cluster.seen().summary(SERVICE).ends_with(PROMOTE));
    consent(&mut cluster, 1);
    assert_eq!(cluster.place(SERVICE), (Phase::Starting, Some(1)));
}

#[test]
fn no_consent_is_asked_for_while_an_instance_starts_or_the_primary_is_not_wanted() {
    let asks = |cluster: &Cluster| cluster.seen().explain(SERVICE).next == PROMOTE;
    let mut cluster = without_proof();
    cluster.work_except(|node, _, job| (node, job) == (2, Job::Start));
    assert!(!asks(&cluster));
    cluster.work();
    assert!(asks(&cluster));
    for wish in [Operation::Freeze, Operation::Disable] {
        let mut cluster = cluster.clone();
        cluster.ask(SERVICE, wish);
        assert!(!asks(&cluster), "{wish:?}");
    }
}

#[test]
fn a_consent_chooses_the_node() {
    let mut cluster = Cluster::new();
    cluster.add_clone(Some(Policy::default()));
    consent(&mut cluster, 2);
    assert_eq!(cluster.services()[SERVICE].target, Some(2));
}
