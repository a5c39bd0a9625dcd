use super::{Domain, Evidence};
use crate::domain::{
    Call, Command, FenceAttempt, FenceReason, Host, Proof, Report, RoundResult, Seen,
};

/// Fence domain with two nodes.
fn two() -> Domain {
    let mut domain = Domain::default();
    domain.on_view([(1, 1), (2, 1)]);
    join(&mut domain, 1, "one");
    join(&mut domain, 2, "first");
    report(&mut domain, &[1, 2], false);
    domain
}

fn join(domain: &mut Domain, id: u32, boot: &str) {
    let (name, boot) = (format!("node{id}"), boot.to_owned());
    domain.on_command(id, Command::Join(Host { name, boot, at: 0 }));
}

fn report(domain: &mut Domain, members: &[u32], left: bool) {
    let seen = |id| {
        let member = members.contains(&id);
        Seen { id, name: format!("node{id}"), member, silent: true, left: left && !member }
    };
    let nodes = (1..=2).map(seen).collect();
    domain.on_command(1, Command::Report(Report { generation: 1, nodes, ..Report::default() }));
}

fn confirm(domain: &mut Domain, how: Proof, incarnation: Option<u64>) {
    domain.on_command(1, Command::Confirm { node: 2, how, at: 5, incarnation });
}

fn weigh(domain: &mut Domain, weight: u32, known: bool) {
    domain.on_command(2, Command::Weigh { weight, known });
}

/// Evidence that the services which a node ran in a boot have stopped.
fn proof(domain: &Domain, boot: &str) -> Option<Evidence> {
    domain.evidence(2, boot, true)
}

#[test]
fn a_success_of_fence_node_counts_only_if_the_node_is_lost() {
    let mut domain = two();
    confirm(&mut domain, Proof::External, None);
    assert_eq!(proof(&domain, "first"), None);
    let mut lost = domain.clone();
    report(&mut lost, &[1], false);
    assert_eq!(proof(&lost, "first"), Some(Evidence::Fenced(1)));
    // The device controls another machine, and the node reports that it is alive. Much later it
    // hangs.
    domain.on_command(2, Command::Alive { node: 2 });
    let failed = domain.history().back().expect("the failure is recorded");
    assert!(!failed.stopped && failed.words.contains("still a member"), "{failed:?}");
    report(&mut domain, &[1], false);
    assert_eq!(proof(&domain, "first"), None);
    assert!(domain.victims().any(|(id, _)| id == 2), "the node must be fenced");
}

#[test]
fn fencing_of_an_earlier_incarnation_is_no_evidence() {
    let mut domain = two();
    report(&mut domain, &[1], false);
    let shooting = domain.duty(1).orders[0].shooting;
    assert_eq!(shooting, FenceAttempt { victim: 2, incarnation: 1, attempt: 0 });
    let verdict = RoundResult { stopped: true, method: "power".into(), words: String::new() };
    let call = Call { shooting, number: 0, gives: false };
    domain.on_command(1, Command::Begin(call));
    domain.on_command(1, Command::End { shooting, verdict, at: 3, millis: 1 });
    assert_eq!(proof(&domain, "first"), Some(Evidence::Fenced(1)));
    join(&mut domain, 2, "second");
    confirm(&mut domain, Proof::External, Some(1));
    report(&mut domain, &[1], false);
    assert_eq!((proof(&domain, "second"), domain.victims().count()), (None, 1));
}

/// The node has booted without `fenced`, and its agent was slow to report the success.
#[test]
fn a_fencing_that_ends_after_the_return_of_an_unknown_node_does_not_cover_its_next_boot() {
    let mut domain = Domain::default();
    domain.on_view([(1, 1)]);
    join(&mut domain, 1, "one");
    report(&mut domain, &[1], false);
    let shooting = domain.duty(1).orders[0].shooting;
    let call = Call { shooting, number: 0, gives: false };
    domain.on_command(1, Command::Begin(call));
    report(&mut domain, &[1, 2], false);
    let verdict = RoundResult { stopped: true, method: "power".into(), words: String::new() };
    domain.on_command(1, Command::End { shooting, verdict, at: 3, millis: 1 });
    report(&mut domain, &[1], false);
    domain.on_command(1, Command::Guard { node: 2, boot: "second".to_owned() });
    assert_eq!((proof(&domain, "second"), domain.victims().count()), (None, 1));
}

#[test]
fn a_fenced_node_that_rejoins_needs_new_evidence() {
    let mut domain = two();
    report(&mut domain, &[1], false);
    confirm(&mut domain, Proof::Acknowledged, None);
    assert_eq!(proof(&domain, "first"), Some(Evidence::Acknowledged));
    // Its `fenced` does not start, so the current boot of the node is unknown.
    report(&mut domain, &[1, 2], false);
    assert_eq!(proof(&domain, "first"), None);
    join(&mut domain, 2, "second");
    assert_eq!(proof(&domain, "first"), Some(Evidence::Rebooted));
}

#[test]
fn a_node_with_unknown_services_is_not_idle() {
    let mut domain = two();
    assert_eq!(proof(&domain, ""), None, "its managers have not reported yet");
    weigh(&mut domain, 0, true);
    assert_eq!(proof(&domain, ""), Some(Evidence::Idle));
    assert_eq!(domain.evidence(2, "", false), None, "a manager may be about to start");
    let mut killed = domain.clone();
    killed.on_view([(1, 1)]);
    assert_eq!(proof(&killed, ""), None, "services may have started without its fence daemon");
    killed.on_view([(1, 1), (2, 2)]);
    assert_eq!(proof(&killed, ""), None, "its new fence daemon has not reported yet");
    let mut restarted = domain.clone();
    restarted.on_view([(1, 1), (2, 2)]);
    assert_eq!(proof(&restarted, ""), None, "the view without its fence daemon was missed");
    weigh(&mut restarted, 0, true);
    assert_eq!(proof(&restarted, ""), Some(Evidence::Idle));
    for (left, evidence) in [(true, Some(Evidence::Away)), (false, None)] {
        let mut gone = domain.clone();
        gone.on_command(2, Command::Leave { at: 4 });
        gone.on_view([(1, 1)]);
        report(&mut gone, &[1], left);
        assert_eq!(proof(&gone, ""), evidence, "services may have started after it had left");
    }
    // A fence daemon that was restarted after a manager had run.
    weigh(&mut domain, 0, false);
    assert_eq!(proof(&domain, ""), None);
    weigh(&mut domain, 3, true);
    assert_eq!(proof(&domain, ""), None);
}

#[test]
fn a_guarded_node_that_boots_again_is_fenced_once() {
    let guard = |domain: &mut Domain, boot: &str| {
        domain.on_command(1, Command::Guard { node: 2, boot: boot.into() });
    };
    let mut domain = two();
    domain.on_command(2, Command::Leave { at: 4 });
    domain.on_view([(1, 1)]);
    guard(&mut domain, "first");
    report(&mut domain, &[1], false);
    report(&mut domain, &[1, 2], false);
    assert!(!domain.answers_for(2, "second"), "its manager runs in another boot");
    guard(&mut domain, "second");
    assert!(domain.answers_for(2, "second"));
    report(&mut domain, &[1], false);
    confirm(&mut domain, Proof::Acknowledged, None);
    assert_eq!(proof(&domain, "second"), Some(Evidence::Acknowledged));
}

#[test]
fn services_outside_of_the_domain_are_guarded() {
    let guard = |domain: &mut Domain, boot: &str| {
        domain.on_command(1, Command::Guard { node: 2, boot: boot.into() });
    };
    let mut domain = two();
    domain.on_command(2, Command::Leave { at: 4 });
    domain.on_view([(1, 1)]);
    assert!(!domain.answers_for(2, "first"));
    guard(&mut domain, "first");
    assert_eq!(domain.warnings().len(), 1, "{:?}", domain.warnings());
    assert!(domain.answers_for(2, "first") && domain.victims().next().is_none());
    let mut clean = domain.clone();
    report(&mut clean, &[1], true);
    assert_eq!(clean.victims().count(), 0, "the node was shut down cleanly");
    report(&mut domain, &[1], false);
    assert_eq!(domain.victims().count(), 1);
    // A guard request for a node that is already lost fences it immediately.
    guard(&mut clean, "first");
    assert_eq!(clean.victims().count(), 1);
    confirm(&mut clean, Proof::Acknowledged, None);
    assert_eq!(proof(&clean, "first"), Some(Evidence::Acknowledged));
}

/// The other node lost its daemons, and the domain was formed again by a node that never met it.
#[test]
fn a_new_domain_accepts_earlier_evidence() {
    let anew = || {
        let mut domain = Domain::default();
        domain.on_view([(1, 1)]);
        join(&mut domain, 1, "one");
        report(&mut domain, &[1], false);
        domain
    };
    let guard = Command::Guard { node: 2, boot: "first".into() };
    let [mut before, mut after] = [anew(), anew()];
    before.on_command(1, guard.clone());
    confirm(&mut before, Proof::Acknowledged, None);
    confirm(&mut after, Proof::Acknowledged, None);
    after.on_command(1, guard);
    assert_eq!(proof(&before, "first"), Some(Evidence::Acknowledged));
    assert_eq!(proof(&after, "first"), Some(Evidence::Acknowledged));
}

/// Fence domain that starts with these cluster members. Node 2 has never joined it.
fn one(members: &[u32]) -> Domain {
    let mut domain = Domain::default();
    domain.on_view([(1, 1)]);
    join(&mut domain, 1, "one");
    report(&mut domain, members, false);
    domain
}

#[test]
fn a_switch_of_the_rules_keeps_the_evidence() {
    let mut domain = two();
    weigh(&mut domain, 0, true);
    domain.on_rules(super::super::RULES + 1);
    assert_eq!(proof(&domain, ""), Some(Evidence::Idle));
}

#[test]
fn a_join_proves_a_reboot_only_if_the_previous_boot_is_known() {
    for (previous, is_safe) in [("first", true), ("", false)] {
        let mut domain = one(&[1, 2]);
        domain.on_command(1, Command::Guard { node: 2, boot: previous.into() });
        join(&mut domain, 2, "second");
        assert_eq!(domain.is_safe(2, 1), is_safe, "{previous:?}");
    }
}

#[test]
fn a_fence_daemon_that_reports_from_another_boot_proves_a_reboot() {
    let mut domain = two();
    assert_eq!(proof(&domain, "other"), None, "the daemon has not reported yet");
    weigh(&mut domain, 3, true);
    assert_eq!(proof(&domain, "other"), Some(Evidence::Rebooted));
    assert_eq!(proof(&domain, "first"), None, "the node runs in this boot");
    assert_eq!(domain.evidence(2, "other", false), None, "the membership has just changed");
    domain.on_view([(1, 1)]);
    assert_eq!(proof(&domain, "other"), None, "the other boot may be the newer one");
}

#[test]
fn a_reboot_is_attributed_to_a_stop_unless_services_ran_in_between() {
    let mut domain = two();
    report(&mut domain, &[1], false);
    confirm(&mut domain, Proof::Acknowledged, None);
    report(&mut domain, &[1, 2], false);
    let mut guarded = domain.clone();
    join(&mut domain, 2, "second");
    assert_eq!(domain.nodes()[&2].how().0, "override");

    guarded.on_command(1, Command::Guard { node: 2, boot: "second".into() });
    report(&mut guarded, &[1], true);
    join(&mut guarded, 2, "third");
    assert_eq!(guarded.nodes()[&2].how().0, "member");
}

#[test]
fn an_idle_node_is_not_away_while_it_has_to_be_fenced() {
    let mut lost = two();
    weigh(&mut lost, 0, true);
    report(&mut lost, &[1], false);
    assert_eq!((proof(&lost, ""), lost.victims().count()), (None, 1));
    let mut absent = one(&[1]);
    report(&mut absent, &[1], true);
    assert_eq!((proof(&absent, ""), absent.victims().count()), (None, 1));
}

/// A node that is only absent would get the delay of a late start.
#[test]
fn a_lost_node_with_services_counts_as_dead() {
    let mut domain = two();
    domain.on_command(2, Command::Leave { at: 4 });
    domain.on_view([(1, 1)]);
    report(&mut domain, &[1], false);
    domain.on_command(1, Command::Guard { node: 2, boot: "second".to_owned() });
    assert_eq!(domain.nodes[&2].victim.as_ref().map(|it| it.why), Some(FenceReason::Died));
}

/// The device reboots the node, which runs services without `fenced` and is lost again before the
/// agent has answered.
#[test]
fn a_fencing_does_not_cover_a_boot_that_became_known_after_it_began() {
    let guard = Command::Guard { node: 2, boot: "second".into() };
    for mut domain in [two(), one(&[1])] {
        domain.on_view([(1, 1)]);
        report(&mut domain, &[1], false);
        let shooting = domain.duty(1).orders[0].shooting;
        domain.on_command(1, Command::Begin(Call { shooting, number: 0, gives: false }));
        report(&mut domain, &[1, 2], false);
        report(&mut domain, &[1], false);
        let verdict = RoundResult { stopped: true, method: "bmc".into(), words: String::new() };
        let end = Command::End { shooting, verdict, at: 5, millis: 1 };
        for order in [[&guard, &end], [&end, &guard]] {
            let mut domain = domain.clone();
            for command in order {
                domain.on_command(1, command.clone());
            }
            assert_eq!(proof(&domain, "second"), None, "{order:?}");
            assert!(!domain.duty(1).orders.is_empty(), "{order:?}");
        }
    }
}
