use super::{
    Call, Command, Domain, FenceAttempt, FenceReason, Host, Order, Proof, Report, RoundResult,
    Seen, Wait,
};

const NONE: &[u32] = &[];

fn seen(id: u32, member: bool) -> Seen {
    Seen { id, name: format!("node{id}"), member, silent: true, left: false }
}

/// Node `from` reports the members of the ring `generation` among nodes 1 to `nodes`.
fn report(domain: &mut Domain, from: u32, generation: u64, nodes: u32, members: &[u32]) {
    let nodes = (1..=nodes).map(|id| seen(id, members.contains(&id))).collect();
    let report = Report { generation, nodes, ..Report::default() };
    domain.on_command(from, Command::Report(report));
}

fn join(domain: &mut Domain, id: u32, boot: &str) {
    let (name, boot) = (format!("node{id}"), boot.to_owned());
    domain.on_command(id, Command::Join(Host { name, boot, at: 0 }));
}

/// Three nodes, all joined.
fn three() -> Domain {
    let mut domain = Domain::default();
    domain.on_view([(1, 1), (2, 1), (3, 1)]);
    (1..=3).for_each(|id| join(&mut domain, id, "first"));
    report(&mut domain, 1, 8, 3, &[1, 2, 3]);
    domain
}

fn shooters(domain: &Domain) -> Vec<(u32, Order)> {
    let orders = |me| domain.duty(me).orders.into_iter().map(move |order| (me, order));
    (1..=3).flat_map(orders).collect()
}

fn call(shooting: FenceAttempt) -> Call {
    Call { shooting, number: 0, gives: false }
}

fn finish(domain: &mut Domain, by: u32, shooting: FenceAttempt, stopped: bool) {
    let verdict = RoundResult { stopped, method: "power".into(), words: "words".into() };
    domain.on_command(by, Command::End { shooting, verdict, at: 100, millis: 700 });
}

#[test]
fn a_lost_node_is_fenced_by_one_member() {
    let mut domain = three();
    assert_eq!(shooters(&domain), []);
    domain.on_view([(1, 1), (2, 1)]);
    report(&mut domain, 1, 12, 3, &[1, 2]);
    let orders = shooters(&domain);
    let [(1, Order { shooting, wait: Wait::Failure })] = orders[..] else { panic!("{orders:?}") };
    domain.on_command(2, Command::Begin(call(shooting)));
    assert_eq!(domain.work(2, shooting), None, "it is not the turn of node 2");
    domain.on_command(1, Command::Begin(call(shooting)));
    assert!(domain.allows(1, &call(shooting)) && !domain.is_safe(3, 1));
    finish(&mut domain, 1, shooting, true);
    assert!(domain.is_safe(3, 1) && !domain.is_safe(3, 2));
    assert!(shooters(&domain).is_empty() && domain.victims().next().is_none());
    assert_eq!((domain.nodes()[&3].how().0, domain.history().len()), ("agent", 1));
}

#[test]
fn fencing_is_delayed_for_a_node_that_announced_a_restart() {
    let restarts = |domain: &mut Domain, silent: bool| {
        domain.on_command(3, Command::Restart { grace: 60 });
        domain.on_view([(1, 1), (2, 1)]);
        let nodes = (1..=3).map(|id| Seen { silent, left: !silent, ..seen(id, id != 3) });
        let report = Report { generation: 12, nodes: nodes.collect(), ..Report::default() };
        domain.on_command(1, Command::Report(report));
        shooters(domain)[0].1.wait
    };
    let mut domain = three();
    assert_eq!(restarts(&mut domain, false), Wait::Restart(60));
    assert!(domain.evidence(3, "first", true).is_none(), "its services may still run");
    join(&mut domain, 3, "first");
    assert_eq!((shooters(&domain), domain.nodes()[&3].restart_grace), (vec![], 0));

    let mut domain = three();
    assert_eq!(restarts(&mut domain, true), Wait::Failure, "the host itself was lost");
}

#[test]
fn fencing_is_delayed_after_a_crash_of_the_cluster_daemon() {
    let wait = |silent: bool, left: bool| {
        let mut domain = three();
        domain.on_view([(1, 1), (2, 1)]);
        let nodes = (1..=3).map(|id| Seen { silent, left, ..seen(id, id != 3) });
        let report = Report { generation: 12, nodes: nodes.collect(), ..Report::default() };
        domain.on_command(1, Command::Report(report));
        assert!(domain.evidence(3, "first", true).is_none(), "its services may still run");
        shooters(&domain)[0].1.wait
    };
    assert_eq!(wait(false, false), Wait::Restart(15));
    assert_eq!(wait(true, false), Wait::Failure, "the host itself was lost");
    assert_eq!(wait(false, true), Wait::Failure, "the daemon ended on purpose");
}

#[test]
fn another_node_retries_after_a_failed_fencing() {
    let mut domain = three();
    domain.on_view([(1, 1), (2, 1)]);
    report(&mut domain, 1, 12, 3, &[1, 2]);
    for expected in [1, 2, 1] {
        let (by, order) = shooters(&domain).remove(0);
        assert_eq!(by, expected);
        domain.on_command(by, Command::Begin(call(order.shooting)));
        finish(&mut domain, by, order.shooting, false);
        assert_eq!(shooters(&domain)[0].1.wait, Wait::Retry);
    }
    assert!(!domain.is_safe(3, 1));
}

#[test]
fn a_new_fencing_node_waits_for_agents_of_its_lost_predecessor() {
    let mut domain = three();
    domain.on_view([(1, 1), (2, 1)]);
    report(&mut domain, 1, 12, 3, &[1, 2]);
    let shooting = shooters(&domain)[0].1.shooting;
    domain.on_command(1, Command::Begin(call(shooting)));
    domain.on_view([(2, 1)]);
    assert_eq!(domain.duty(2).orders[0].wait, Wait::Predecessor, "whether it lives is not known");
    report(&mut domain, 2, 16, 3, &[2]);
    let waits: Vec<_> =
        shooters(&domain).into_iter().map(|(by, it)| (by, it.shooting.victim, it.wait)).collect();
    assert_eq!(waits, [(2, 1, Wait::Failure), (2, 3, Wait::Predecessor)]);
    let first = shooters(&domain)[0].1.shooting;
    domain.on_command(2, Command::Begin(call(first)));
    finish(&mut domain, 2, first, true);
    assert_eq!(shooters(&domain)[0].1.wait, Wait::Failure);
}

#[test]
fn a_node_that_never_joined_is_fenced_after_the_startup_delay() {
    let mut domain = Domain::default();
    domain.on_view([(1, 1)]);
    join(&mut domain, 1, "first");
    report(&mut domain, 1, 8, 3, &[1]);
    let waits: Vec<_> = shooters(&domain).iter().map(|(_, order)| order.wait).collect();
    assert_eq!(waits, [Wait::Startup, Wait::Startup]);
    domain.on_view([(1, 1), (2, 1)]);
    join(&mut domain, 2, "first");
    assert_eq!(domain.victims().map(|(id, _)| id).collect::<Vec<_>>(), [3]);
}

#[test]
fn a_cleanly_leaving_node_is_not_fenced() {
    let mut domain = three();
    domain.on_command(3, Command::Leave { at: 50 });
    domain.on_view([(1, 1), (2, 1)]);
    report(&mut domain, 1, 12, 3, &[1, 2]);
    assert!(domain.is_safe(3, 1) && domain.victims().next().is_none());
    assert_eq!(domain.members().collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn a_restarted_fence_daemon_does_not_change_the_domain() {
    let mut domain = three();
    let before = domain.clone();
    domain.on_view([(1, 1), (2, 1)]);
    domain.on_view([(1, 1), (2, 1), (3, 1)]);
    join(&mut domain, 3, "first");
    assert_eq!(domain, before);
}

#[test]
fn only_a_reboot_proves_that_a_rejoining_node_had_stopped() {
    let mut domain = three();
    domain.on_view([(1, 1), (2, 1)]);
    report(&mut domain, 1, 12, 3, &[1, 2]);
    domain.on_view([(1, 1), (2, 1), (3, 1)]);
    let mut same = domain.clone();
    join(&mut same, 3, "first");
    assert!(same.victims().next().is_none() && !same.is_safe(3, 1));
    join(&mut domain, 3, "second");
    assert!(domain.is_safe(3, 1) && !domain.is_safe(3, 2));
}

#[test]
fn the_node_with_fewer_services_waits_in_a_fence_race() {
    let lose = |weights: [u32; 2], lost: u32| {
        let mut domain = Domain::default();
        domain.on_view([(1, 1), (2, 1)]);
        for (id, weight) in [1, 2].into_iter().zip(weights) {
            join(&mut domain, id, "first");
            domain.on_command(id, Command::Weigh { weight, known: true });
        }
        report(&mut domain, 1, 8, 2, &[1, 2]);
        let left = 3 - lost;
        domain.on_view([(left, 1)]);
        let nodes = vec![seen(left, true), seen(lost, false)];
        let report = Report { generation: 12, nodes, contest: true, clean_start: false };
        domain.on_command(left, Command::Report(report));
        domain.duty(left).orders[0].wait
    };
    assert_eq!([lose([0, 0], 2), lose([0, 0], 1)], [Wait::Failure, Wait::Contest]);
    assert_eq!([lose([0, 3], 2), lose([0, 3], 1)], [Wait::Contest, Wait::Failure]);
}

#[test]
fn only_lost_nodes_can_be_confirmed_manually() {
    let mut domain = three();
    let confirm =
        |node| Command::Confirm { node, how: Proof::Acknowledged, at: 7, incarnation: None };
    domain.on_command(1, confirm(3));
    assert!(!domain.is_safe(3, 1), "it is a member and alive");
    domain.on_view([(1, 1), (2, 1)]);
    report(&mut domain, 1, 12, 3, &[1, 2]);
    domain.on_command(2, confirm(3));
    assert!(domain.is_safe(3, 1) && domain.victims().next().is_none());
    assert_eq!(domain.nodes()[&3].how().0, "override");
}

#[test]
fn a_stopped_node_causes_no_warning_about_its_devices() {
    let mut domain = three();
    let trouble = "no fence method".to_owned();
    domain.on_command(1, Command::Checked { node: 3, trouble });
    let joined = |domain: &Domain| domain.facts().iter().filter(|it| it.joined).count();
    assert_eq!((joined(&domain), domain.warnings().len()), (3, 1));
    domain.on_view([(1, 1), (2, 1)]);
    report(&mut domain, 1, 12, 3, &[1, 2]);
    assert_eq!(joined(&domain), 3, "it may still run");
    let how = Proof::Acknowledged;
    domain.on_command(2, Command::Confirm { node: 3, how, at: 7, incarnation: None });
    assert_eq!((joined(&domain), domain.warnings().len()), (2, 0));
}

#[test]
fn outdated_reports_are_ignored() {
    let mut domain = three();
    report(&mut domain, 2, 4, 3, &[1, 2]);
    assert_eq!(domain.victims().map(|(id, _)| id).collect::<Vec<_>>(), NONE);
}

#[test]
fn a_serialized_domain_round_trips_and_ignores_new_fields() {
    let mut domain = three();
    domain.on_view([(1, 1), (2, 1)]);
    report(&mut domain, 1, 12, 3, &[1, 2]);
    let text = serde_json::to_string(&domain).unwrap();
    assert_eq!(serde_json::from_str::<Domain>(&text).unwrap(), domain);
    let later = text.replacen("{\"nodes\"", "{\"moon\":\"full\",\"nodes\"", 1);
    assert_eq!(serde_json::from_str::<Domain>(&later).unwrap(), domain);
    assert!(domain.victims().any(|(_, victim)| victim.why == FenceReason::Silent));
}

#[test]
fn fencing_histories_are_merged_after_a_partition() {
    let [mut here, mut there] = [three(), three()];
    for (domain, id) in [(&mut here, 2), (&mut there, 1)] {
        domain.on_view([(id, 1)]);
        report(domain, id, 12, 3, &[id]);
        domain.on_command(
            id,
            Command::Confirm { node: 3, how: Proof::External, at: id.into(), incarnation: None },
        );
    }
    let record = here.history()[0].clone();
    assert!(!there.remembers(&record));
    (0..2).for_each(|_| there.on_command(2, Command::Recall(record.clone())));
    assert_eq!(there.history().iter().map(|it| it.at).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn a_member_that_never_joined_the_domain_is_fenced_when_lost() {
    let mut domain = Domain::default();
    domain.on_view([(1, 1)]);
    join(&mut domain, 1, "first");
    report(&mut domain, 1, 4, 3, &[1, 2, 3]);
    let mut gone = Report { generation: 8, ..Report::default() };
    gone.nodes = vec![seen(1, true), seen(2, false), Seen { left: true, ..seen(3, false) }];
    domain.on_command(1, Command::Report(gone));
    let victims: Vec<u32> = domain.victims().map(|(id, _)| id).collect();
    assert_eq!(victims, [2], "node 3 left cleanly");
}

#[test]
fn a_manually_fenced_node_is_not_fenced_again() {
    let mut domain = three();
    domain.on_command(
        1,
        Command::Confirm { node: 3, how: Proof::External, at: 7, incarnation: None },
    );
    assert!(!domain.is_safe(3, 1), "the cluster still counts it");
    domain.on_view([(1, 1), (2, 1)]);
    report(&mut domain, 1, 12, 3, &[1, 2]);
    assert!(domain.is_safe(3, 1) && domain.victims().next().is_none());
    assert_eq!(domain.nodes()[&3].how().0, "external");
}

/// Node 3 is lost, and node 1 has begun to fence it.
fn fencing_in_progress() -> (Domain, FenceAttempt) {
    let mut domain = three();
    domain.on_view([(1, 1), (2, 1)]);
    report(&mut domain, 1, 12, 3, &[1, 2]);
    let attempt = shooters(&domain)[0].1.shooting;
    domain.on_command(1, Command::Begin(call(attempt)));
    (domain, attempt)
}

#[test]
fn only_the_announced_agent_call_is_allowed() {
    let (mut domain, attempt) = fencing_in_progress();
    let next = Call { number: 1, ..call(attempt) };
    assert!(!domain.allows(1, &next));
    domain.on_command(1, Command::Begin(next));
    assert!(domain.allows(1, &next) && !domain.allows(2, &next));
}

#[test]
fn an_attempt_ends_when_the_fencing_node_is_proven_to_have_stopped() {
    let (mut domain, attempt) = fencing_in_progress();
    domain.on_view([(2, 1)]);
    report(&mut domain, 2, 16, 3, &[2]);
    assert!(domain.work(1, attempt).is_some(), "its agent may still run");
    let how = Proof::Acknowledged;
    domain.on_command(2, Command::Confirm { node: 1, how, at: 7, incarnation: None });
    assert_eq!(domain.work(1, attempt), None);
}

#[test]
fn the_first_join_is_not_a_reboot() {
    assert_eq!(three().nodes()[&3].how().0, "none");
}

#[test]
fn a_daemon_still_participates_after_its_node_has_left_the_domain() {
    let mut domain = three();
    domain.on_command(3, Command::Leave { at: 50 });
    assert_eq!(domain.present().collect::<Vec<_>>(), [1, 2, 3]);
    assert_eq!(domain.members().collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn an_off_counts_as_wrong_only_if_the_same_boot_is_heard_afterwards() {
    use super::{Ports, RULES};
    let off = || ["strip:2".to_owned()].into();
    let host = |boot: &str| Host { name: "two".to_owned(), boot: boot.to_owned(), at: 0 };
    let report =
        Command::Ports { node: 2, incarnation: 1, ports: Ports { off: off(), ..Ports::default() } };
    let (runs, reboot) = (Command::Runs { off: off() }, Command::Join(host("second")));
    for (rules, commands, is_wrong) in [
        (RULES, vec![&report], false),
        (RULES, vec![&report, &runs], true),
        (RULES, vec![&report, &runs, &report], true),
        (RULES, vec![&report, &runs, &reboot], true),
        (RULES, vec![&report, &reboot, &runs], false),
        (RULES, vec![&reboot, &report, &runs], false),
        (3, vec![&report, &runs], false),
    ] {
        let mut domain = Domain::default();
        domain.on_rules(rules);
        domain.on_command(2, Command::Join(host("first")));
        commands.iter().for_each(|it| domain.on_command(2, (*it).clone()));
        let found = domain.nodes()[&2].ports.as_ref().is_some_and(|it| it.wrong == off());
        assert_eq!(found, is_wrong, "{rules}: {commands:?}");
        domain.on_rules(3);
        assert_eq!(domain.nodes()[&2].ports, None, "an older replica drops the field");
    }
}
