use std::process::Command as Shell;

use runtime::replica::Shared;

use super::obstacles;
use crate::domain::{self, Domain, Host, Proof, Report, Seen};
use crate::locks::agent::is_stopped;
use crate::locks::table::{self, Command, Table};

/// The obstacle of node 2, which takes no part in the lock table.
fn obstacle(name: &str, is_member: bool, runs_fenced: bool) -> String {
    let mut table = Table::default();
    table.on_view([(1, 1)].into_iter());
    table.on_command(1, Command::Nodes([(1, "one".to_owned()), (2, name.to_owned())].into()));
    table.on_command(1, Command::Report(table::Report::default()));
    let mut domain = Domain::default();
    domain.on_view([(1, 1), (2, 1)].into_iter().take(1 + usize::from(runs_fenced)));
    domain
        .on_command(1, domain::Command::Join(Host { name: "one".into(), boot: "1".into(), at: 0 }));
    let nodes =
        [(1, true), (2, is_member)].map(|(id, member)| Seen { id, member, ..Seen::default() });
    domain.on_command(
        1,
        domain::Command::Report(Report { nodes: nodes.into(), ..Report::default() }),
    );
    obstacles(&table, &domain).collect()
}

#[test]
fn nobody_is_advised_to_confirm_that_a_member_is_off() {
    assert!(obstacle("two", true, true).ends_with("it is still starting"));
    assert!(obstacle("two", true, false).ends_with("on two: systemctl restart fenced"));
    assert!(obstacle("two", false, false).ends_with("off: cluster fence confirm two"));
}

#[test]
fn nobody_is_advised_to_wait_for_a_fencing_that_is_over() {
    let (mut table, mut domain) = (Table::default(), Domain::default());
    table.on_view([(1, 1), (2, 1)].into_iter());
    domain.on_view([(1, 1), (2, 1)]);
    for id in [1, 2] {
        let boot = id.to_string();
        let report = table::Report { boot: boot.clone(), ..table::Report::default() };
        table.on_command(id, Command::Report(report));
        domain.on_command(id, domain::Command::Join(Host { name: boot.clone(), boot, at: 0 }));
    }
    table.on_view([(1, 1)].into_iter());
    domain.on_view([(1, 1)]);
    let seen = |member, left| {
        let nodes = vec![Seen { id: 2, member, left, ..Seen::default() }];
        domain::Command::Report(Report { nodes, ..Report::default() })
    };
    let confirm =
        || domain::Command::Confirm { node: 2, how: Proof::Acknowledged, at: 0, incarnation: None };

    domain.on_command(1, seen(false, false));
    assert!(obstacles(&table, &domain).any(|it| it.contains("stopped: wait until it is fenced")));
    for command in [confirm(), seen(true, false), seen(false, true)] {
        domain.on_command(1, command);
    }
    assert!(!is_stopped(&domain, 2, "2", true) && domain.victims().next().is_none());
    assert!(obstacles(&table, &domain).any(|it| it.contains("stopped: start it, or once you")));
    domain.on_command(1, confirm());
    assert!(is_stopped(&domain, 2, "2", true));
}

#[test]
fn a_pasted_remedy_gets_the_name_as_one_argument() {
    for name in ["my node", "a$(echo b)", "it's; echo x", "`echo b`\n*"] {
        let obstacle = obstacle(name, false, false);
        let (_, remedy) = obstacle.split_once("it is off: ").unwrap();
        let script = format!("cluster() {{ printf '[%s]' \"$@\"; }}; {remedy}");
        let output = Shell::new("bash").args(["-c", &script]).output().unwrap().stdout;
        assert_eq!(String::from_utf8(output).unwrap(), format!("[fence][confirm][{name}]"));
    }
}
