use super::{Lost, Membership, NextStep};
use crate::domain::{Command, Domain, Host, Proof, Report, Seen, Wait};
use crate::shell::control::View;

const FAILED: i64 = 10_000;

fn lost() -> Lost {
    Lost::parse("node=2\nfail_time=10000\nother=x\n").unwrap()
}

fn seen(id: u32, member: bool, left: bool) -> Seen {
    Seen { id, name: format!("node{id}"), member, silent: !left, left }
}

fn report(view: &mut View, generation: u64, second: Seen) {
    let nodes = vec![seen(1, true, false), second];
    let report = Report { generation, nodes, ..Report::default() };
    view.domain.on_command(1, Command::Report(report));
}

fn join(view: &mut View, id: u32, boot: &str, at: u64) {
    let (name, boot) = (format!("node{id}"), boot.to_owned());
    view.domain.on_command(id, Command::Join(Host { name, boot, at }));
}

/// Two nodes, both in the domain.
fn two() -> View {
    let mut domain = Domain::default();
    domain.on_view([(1, 1), (2, 1)]);
    let mut view = View { me: 1, joined: true, acting: true, domain, ..View::default() };
    join(&mut view, 1, "first", 0);
    join(&mut view, 2, "first", 0);
    report(&mut view, 4, seen(2, true, false));
    view
}

fn confirm(view: &mut View, how: Proof, at: u64) {
    let command = Command::Confirm { node: 2, how, at, incarnation: None };
    view.domain.on_command(1, command);
}

const HERE: Membership = Membership { member: true, joined: Some(5000), left: None };
const GONE: Membership = Membership { member: false, joined: Some(5000), left: Some(FAILED) };

fn is_stopped(verdict: &NextStep) -> bool {
    matches!(verdict, NextStep::Stopped(_))
}

#[test]
fn only_a_proof_ends_the_wait() {
    let (mut view, mut lost) = (two(), lost());
    assert!(matches!(lost.judge(&view, HERE), NextStep::Wait(why) if why.contains("start dlm")));
    assert!(matches!(lost.judge(&view, GONE), NextStep::Wait(why) if why.contains("notice")));
    view.domain.on_view([(1, 1)]);
    report(&mut view, 8, seen(2, false, false));
    assert!(
        matches!(lost.judge(&view, GONE), NextStep::Wait(why) if why.contains("confirm node2"))
    );
    confirm(&mut view, Proof::Acknowledged, 10_005);
    assert!(is_stopped(&lost.judge(&view, GONE)));
    view.acting = false;
    assert!(!is_stopped(&lost.judge(&view, GONE)), "the state may be old without quorum");
}

#[test]
fn a_proof_from_before_the_last_return_is_obsolete() {
    let (mut view, mut lost) = (two(), lost());
    view.domain.on_view([(1, 1)]);
    report(&mut view, 8, seen(2, false, false));
    confirm(&mut view, Proof::External, 1000);
    // The node has returned since, and the domain has not noticed that.
    assert!(!is_stopped(&lost.judge(&view, GONE)));
    let before = Membership { joined: Some(900), ..GONE };
    assert!(is_stopped(&lost.judge(&view, before)));
}

#[test]
fn a_node_with_locks_is_fenced_without_waiting_for_a_restart_of_its_daemon() {
    let mut view = two();
    view.domain.on_view([(1, 1)]);
    // The port of the cluster daemon is refused, so the host still runs.
    report(&mut view, 8, Seen { silent: false, ..seen(2, false, false) });
    let wait =
        |view: &View| view.domain.duty(1).orders.iter().map(|order| order.wait).collect::<Vec<_>>();
    assert!(matches!(wait(&view)[..], [Wait::Restart(_)]));
    assert!(matches!(lost().judge(&view, GONE), NextStep::Return(_)));
    view.domain.on_command(1, Command::NeedsReboot { node: 2 });
    assert_eq!(wait(&view), [Wait::Failure]);
    assert!(matches!(lost().judge(&view, GONE), NextStep::Wait(_)));
}

#[test]
fn a_returned_node_must_have_rebooted() {
    for (boot, stopped) in [("first", false), ("second", true)] {
        let (mut view, mut lost) = (two(), lost());
        view.domain.on_view([(1, 1)]);
        report(&mut view, 8, seen(2, false, false));
        assert!(!is_stopped(&lost.judge(&view, GONE)));
        view.domain.on_view([(1, 1), (2, 1)]);
        join(&mut view, 2, boot, 10_060);
        report(&mut view, 12, seen(2, true, false));
        let back = Membership { joined: Some(10_060), ..HERE };
        assert_eq!(is_stopped(&lost.judge(&view, back)), stopped, "{boot}");
    }
}

#[test]
fn a_clean_departure_is_a_proof_only_for_nodes_that_were_away_before() {
    let mut view = two();
    view.domain.on_command(2, Command::Leave { at: 9000 });
    view.domain.on_view([(1, 1)]);
    report(&mut view, 8, seen(2, false, true));
    let verdict = lost().judge(&view, GONE);
    assert!(matches!(&verdict, NextStep::Fence { boot, .. } if boot == "first"), "{verdict:?}");
    let before = Membership { left: Some(9000), ..GONE };
    assert!(is_stopped(&lost().judge(&view, before)));
    // The domain fences the node when it is asked to.
    view.domain.on_command(1, Command::Guard { node: 2, boot: "first".to_owned() });
    assert_eq!(view.domain.victims().map(|(id, _)| id).collect::<Vec<_>>(), [2]);
}

#[test]
fn incomplete_or_other_requests_are_refused() {
    for input in ["", "node=2", "fail_time=5", "node=x\nfail_time=5"] {
        assert!(Lost::parse(input).is_err(), "{input}");
    }
    assert!(
        Lost::parse("action=on\nnode=1\nfail_time=5")
            .unwrap_err()
            .to_string()
            .contains("unfence_all")
    );
}
