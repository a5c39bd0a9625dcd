//! Promotion and demotion, with a fake agent that stores its role in a file.

use std::sync::Arc;

use super::{Lab, failed};
use crate::Primary;
use crate::order::Layout;
use crate::plan::{FailureScope, Plan, Service};
use crate::runner::{Outcome, Runner};
use crate::types::Types;

/// An action fails if there is a file `fail.ACTION`, does nothing with a file `skip.ACTION`, and
/// does not end with a file `hang.ACTION`.
const ROLES: &str = r#"#!/bin/sh
d=$OCF_RESKEY_dir
case $1 in
meta-data) exec echo '<resource-agent name="roles"><parameters><parameter name="dir"/></parameters>
<actions><action name="promote"/><action name="demote"/>
<action name="recover"/></actions></resource-agent>' ;;
esac
mkdir $d/busy || echo "$1 overlaps" >>$d/log
trap 'rmdir $d/busy' EXIT
echo "$CLUSTER_PRIMARY" >$d/primary
test $1 = monitor && exit $(cat $d/role || echo 7)
echo "$1" >>$d/log
test "$OCF_RESKEY_CRM_meta_promotable" = true -a ! -e $d/fail.$1 || exit 1
test -e $d/skip.$1 && exit 0
test -e $d/hang.$1 && rmdir $d/busy && touch $d/hangs && exec sleep 60
case $1 in
start) if test -e $d/crashed; then echo 8; else echo 0; fi ;;
demote) echo 0 ;;
promote) echo 8 ;;
stop) echo 7 ;;
esac >$d/role
"#;

/// The services of a clone. `DIR` in its text is the directory of the agents.
async fn services(lab: &Lab, clone: &str) -> Vec<Service> {
    lab.program("ocf/resource.d/test/roles", ROLES);
    let clone = clone.replace("DIR", &lab.dir.display().to_string());
    let text = format!("<cluster name=\"c\" config_version=\"1\"><rm>{clone}</rm></cluster>");
    let tree = confdb::load::xml::load("cluster.conf", text.as_bytes()).tree;
    let mut types = Types::new();
    types.learn(&tree, &lab.host.folders).await;
    Plan::read(&tree, &types).services
}

/// A running instance, and its primary with one further resource.
async fn running(lab: &Lab) -> [Service; 2] {
    let clone = "<clone name=\"db\" promotable=\"1\"><ocf type=\"test:roles\" dir=\"DIR\"/><ocf \
                 type=\"test:thing\" dir=\"DIR\"/></clone>";
    let both: [Service; 2] = services(lab, clone).await.try_into().unwrap();
    assert_eq!(lab.runner.start(&both[0]).await, Outcome::Done);
    both
}

#[tokio::test]
async fn the_primary_promotes_the_instance_and_then_starts_the_other_resources() {
    let lab = Lab::new("promotion");
    let [instance, primary] = running(&lab).await;
    assert_eq!((instance.name.as_str(), primary.name.as_str()), ("clone:db", "service:db"));
    assert_eq!(primary.promotes(), Some("clone:db"));
    assert!(lab.runner.probe(&primary).await.is_stopped());
    assert_eq!(lab.runner.start(&primary).await, Outcome::Done);
    assert!(lab.runner.probe(&primary).await.is_up && lab.runner.probe(&instance).await.is_up);
    assert_eq!(lab.runner.start(&instance).await, Outcome::Done, "a repair keeps the role");
    assert_eq!(lab.runner.stop(&primary).await, Outcome::Done);
    assert_eq!(lab.log(), ["start", "promote", "start thing", "stop thing", "demote"]);
    assert!(lab.runner.probe(&instance).await.is_up);
}

#[tokio::test]
#[ignore = "slow"]
async fn an_instance_that_is_not_demoted_is_stopped_or_the_stop_fails() {
    let lab = Lab::new("demotion");
    let [instance, primary] = running(&lab).await;
    assert_eq!(lab.runner.start(&primary).await, Outcome::Done);
    lab.mark("skip.demote");
    for fault in ["fail.stop", "skip.stop"] {
        let mark = lab.mark(fault);
        assert_eq!(failed(&lab.runner.stop(&primary).await).0, "ocf:roles", "{fault}");
        std::fs::remove_file(mark).unwrap();
    }
    assert_eq!(lab.runner.stop(&primary).await, Outcome::Done);
    assert!(lab.runner.probe(&instance).await.is_stopped());
}

#[tokio::test]
async fn an_instance_whose_promotion_is_cancelled_is_stopped() {
    let lab = Lab::new("cancelled-promotion");
    let [instance, primary] = running(&lab).await;
    lab.mark("hang.promote");
    let has_begun = async {
        while !lab.dir.join("hangs").exists() {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        outcome = lab.runner.start(&primary) => panic!("{outcome:?}"),
        () = has_begun => {}
    }
    let restarted = Runner::new(lab.host.clone(), Arc::new(|_| ()));
    for runner in [&lab.runner, &restarted] {
        assert_eq!(runner.probe(&primary).await.unsure.len(), 1);
    }
    assert_eq!(restarted.stop(&primary).await, Outcome::Done);
    assert!(restarted.probe(&instance).await.is_stopped());
    assert!(restarted.probe(&primary).await.is_stopped());
}

#[tokio::test]
#[ignore = "slow"]
async fn an_instance_whose_promotion_times_out_is_stopped() {
    let lab = Lab::new("late-promotion");
    let clone = "<clone name=\"db\" promotable=\"1\"><ocf type=\"test:roles\" dir=\"DIR\">\
                 <action name=\"promote\" timeout=\"1\"/></ocf></clone>";
    let [instance, primary] = services(&lab, clone).await.try_into().unwrap();
    assert_eq!(lab.runner.start(&instance).await, Outcome::Done);
    lab.mark("hang.promote");
    assert_eq!(failed(&lab.runner.start(&primary).await).0, "ocf:roles");
    assert_eq!(lab.runner.stop(&primary).await, Outcome::Done);
    assert!(lab.runner.probe(&instance).await.is_stopped());
}

#[tokio::test]
#[ignore = "slow"]
async fn a_failed_promotion_that_cannot_be_undone_is_no_stopped_primary() {
    let lab = Lab::new("stuck-promotion");
    let [_, primary] = running(&lab).await;
    let _faults = ["fail.promote", "fail.demote", "fail.stop"].map(|it| lab.mark(it));
    assert_eq!(failed(&lab.runner.start(&primary).await).0, "ocf:roles");
    assert_eq!(failed(&lab.runner.stop(&primary).await).0, "ocf:roles");
}

#[tokio::test]
async fn a_promotion_that_the_monitor_does_not_confirm_is_undone() {
    let lab = Lab::new("unconfirmed");
    let [_, primary] = running(&lab).await;
    lab.mark("skip.promote");
    let outcome = lab.runner.start(&primary).await;
    assert_eq!(failed(&outcome).1, "its monitor does not report the promotion");
    assert_eq!(lab.log()[..3], ["start", "promote", "demote"]);
}

#[tokio::test]
async fn an_instance_that_has_died_is_not_promoted() {
    let lab = Lab::new("dead-instance");
    let [_, primary] = running(&lab).await;
    std::fs::write(lab.dir.join("role"), "7").unwrap();
    assert_eq!(failed(&lab.runner.start(&primary).await).1, "its instance does not run");
    assert!(!lab.log().contains(&"promote".to_owned()));
}

/// The service manager would not learn that the instance has missed writes.
#[tokio::test]
async fn an_instance_is_not_recovered_in_place() {
    let lab = Lab::new("recovered-instance");
    let clone = "<clone name=\"db\" promotable=\"1\" __independent_subtree=\"1\"><ocf \
                 type=\"test:roles\" dir=\"DIR\" __max_failures=\"9\" \
                 __failure_expire_time=\"99\"/></clone>";
    let [instance, _] = services(&lab, clone).await.try_into().unwrap();
    let agent = &instance.root.children[0];
    let has = |name: &str| agent.actions.iter().any(|it| it.name == name);
    assert_eq!([has("promote"), has("recover")], [true, false]);
    assert_eq!((instance.root.stake, agent.patience.most), (FailureScope::Service, 0));
}

#[tokio::test]
async fn an_instance_that_starts_as_primary_is_demoted() {
    let lab = Lab::new("crashed-primary");
    lab.mark("crashed");
    let [_, primary] = running(&lab).await;
    assert_eq!(lab.log(), ["start", "demote"]);
    assert!(lab.runner.probe(&primary).await.is_stopped());
}

#[tokio::test]
async fn invalid_clones_do_not_start() {
    let lab = Lab::new("invalid-clones");
    for (rest, why) in [
        ("><ip address=\"10.0.0.1\"/>", "only one node may use it"),
        ("promotable=\"1\"><ocf type=\"test:thing\" dir=\"DIR\"/>", "lacks the actions promote"),
        ("promotable=\"1\">", "needs an ocf resource"),
    ] {
        let all = services(&lab, &format!("<clone name=\"c\" {rest}</clone>")).await;
        let outcome = lab.runner.start(&all[0]).await;
        assert!(failed(&outcome).1.contains(why), "{outcome:?}");
    }
    assert_eq!(lab.log(), [""; 0]);
}

#[tokio::test]
async fn a_primary_is_demoted_after_its_other_resources_and_before_its_addresses() {
    let lab = Lab::new("address-last");
    let clone = "<clone name=\"db\" promotable=\"1\"><ocf type=\"test:roles\" dir=\"DIR\"/><ip \
                 address=\"10.0.0.1\"><script name=\"s\" file=\"/bin/true\"><ip \
                 address=\"10.0.0.2\"/></script></ip></clone>";
    let all = services(&lab, clone).await;
    let layout = Layout::new(&all[1].root);
    let stops = layout.stops(&layout.subtree(1));
    let stops: Vec<String> = stops.into_iter().map(|it| layout.resource(it).id()).collect();
    assert_eq!(stops, ["ip:10.0.0.2", "script:s", "ocf:roles", "ip:10.0.0.1"]);
}

#[tokio::test]
async fn checks_of_the_instance_never_overlap_with_a_change_of_its_role() {
    let lab = Lab::new("one-action");
    let [instance, primary] = running(&lab).await;
    let changes = async {
        for _ in 0..3 {
            assert_eq!(lab.runner.start(&primary).await, Outcome::Done);
            assert_eq!(lab.runner.stop(&primary).await, Outcome::Done);
        }
    };
    let checks = async { while lab.runner.probe(&instance).await.is_up {} };
    tokio::select! {
        () = changes => {}
        () = checks => panic!("a check saw a change of the role"),
    }
    assert!(!lab.log().iter().any(|line| line.ends_with("overlaps")), "{:?}", lab.log());
}

#[tokio::test]
async fn an_agent_learns_the_primary_and_can_forbid_its_promotion() {
    let lab = Lab::new("veto");
    let [instance, primary] = running(&lab).await;
    let shared = &lab.runner.shared;
    let set = |is_forced| {
        let primary = Primary { node: "node2".to_owned(), is_forced, ..Primary::default() };
        shared.set_primaries([("clone:db".to_owned(), primary)].into());
    };
    set(false);
    std::fs::write(lab.dir.join("role"), "190").unwrap();
    assert!(lab.runner.probe(&instance).await.is_up);
    assert_eq!(std::fs::read_to_string(lab.dir.join("primary")).unwrap(), "node2\n");
    assert!(shared.vetoes().borrow().contains_key("clone:db"));
    assert!(failed(&lab.runner.start(&primary).await).1.starts_with("its agent forbids"));
    assert_eq!(lab.log(), ["start"]);
    set(true);
    assert_eq!(lab.runner.start(&primary).await, Outcome::Done);
    assert!(shared.vetoes().borrow().is_empty());
}

#[tokio::test]
async fn a_primary_that_was_promoted_by_hand_counts_after_its_next_check() {
    let lab = Lab::new("promoted-by-hand");
    let clone = "<clone name=\"db\" promotable=\"1\"><ocf type=\"test:roles\" dir=\"DIR\">\
                 <action name=\"status\" interval=\"10\"/></ocf></clone>";
    let primary = services(&lab, clone).await.remove(1);
    std::fs::write(lab.dir.join("role"), "8").unwrap();
    assert!(!lab.runner.is_promoted(&primary));
    lab.runner.check(&primary).await;
    lab.runner.expire_checks(&primary.name);
    assert!(lab.runner.check(&primary).await.outcome.is_good());
    assert!(lab.runner.is_promoted(&primary));
}
