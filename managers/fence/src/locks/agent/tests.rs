mod numbers;

use super::is_stopped;
use crate::domain::{Command, Domain, Host, Proof, Report, Seen};

/// Two nodes. Node 2 has joined in the boot `first`, if `joined`.
fn domain(joined: bool) -> Domain {
    let mut domain = Domain::default();
    domain.on_view([(1, 1), (2, 1)].into_iter().take(if joined { 2 } else { 1 }));
    for id in 1..=if joined { 2 } else { 1 } {
        let host = Host { name: format!("node{id}"), boot: "first".to_owned(), at: 0 };
        domain.on_command(id, Command::Join(host));
    }
    domain
}

fn lose(domain: &mut Domain, left: bool) {
    domain.on_view([(1, 1)]);
    let seen = |id, member| Seen { id, member, silent: !left, left, ..Seen::default() };
    let nodes = vec![seen(1, true), seen(2, false)];
    domain.on_command(1, Command::Report(Report { generation: 8, nodes, ..Report::default() }));
}

#[test]
fn a_lost_node_is_stopped_when_it_is_fenced() {
    let mut domain = domain(true);
    assert!(!is_stopped(&domain, 2, "first", true), "it runs");
    lose(&mut domain, false);
    assert!(!is_stopped(&domain, 2, "first", true) && !is_stopped(&domain, 2, "", true));
    let how = Proof::Acknowledged;
    domain.on_command(1, Command::Confirm { node: 2, how, at: 1, incarnation: None });
    assert!(is_stopped(&domain, 2, "first", false) && !is_stopped(&domain, 2, "second", true));
    assert!(is_stopped(&domain, 2, "", true) && !is_stopped(&domain, 2, "", false));
}

#[test]
fn a_node_that_left_the_domain_cleanly_runs_no_command() {
    let mut domain = domain(true);
    domain.on_command(2, Command::Leave { at: 1 });
    assert!(!is_stopped(&domain, 2, "first", true), "its daemon still takes part");
    domain.on_view([(1, 1)]);
    assert!(is_stopped(&domain, 2, "first", true) && !is_stopped(&domain, 2, "first", false));
}

#[test]
fn an_unknown_member_outside_of_the_domain_is_no_proof() {
    let mut domain = domain(false);
    let seen = |id| Seen { id, member: true, ..Seen::default() };
    let nodes = vec![seen(1), seen(2)];
    domain.on_command(1, Command::Report(Report { generation: 4, nodes, ..Report::default() }));
    assert!(!is_stopped(&domain, 2, "", true));
    lose(&mut domain, false);
    assert!(!is_stopped(&domain, 2, "", true), "it has to be fenced");
}

#[test]
fn services_on_a_node_that_left_the_domain_do_not_block_locks() {
    let guarded = |has_left: bool, boot: &str| {
        let mut domain = domain(true);
        if has_left {
            domain.on_command(2, Command::Leave { at: 1 });
        }
        domain.on_view([(1, 1)]);
        domain.on_command(1, Command::Guard { node: 2, boot: boot.to_owned() });
        is_stopped(&domain, 2, "first", true)
    };
    assert!(guarded(true, "first"));
    assert!(!guarded(false, "first") && !guarded(false, ""), "its fenced was killed");
}
