use super::*;

const GROUP: &str = "web";

fn version(number: u64) -> Version {
    Version { number, digest: format!("digest {number}"), term: 0 }
}

fn report(number: u64) -> Report {
    let versions = BTreeMap::from([(GROUP.to_owned(), version(number))]);
    Report { installed: versions.clone(), agreed: versions, ..Report::default() }
}

fn table(nodes: &[u32]) -> Table {
    let mut table = Table::default();
    Shared::on_view(&mut table, nodes.iter().map(|node| (*node, 1)));
    nodes.iter().for_each(|node| table.apply(*node, Command::Report(report(1))));
    table
}

fn propose(from: u32, id: &str) -> Command {
    let change = Change {
        id: id.to_owned(),
        proposer: from,
        source: from,
        result: version(2),
        replaces: Replaces::None,
        waiting: BTreeSet::new(),
    };
    Command::Propose { group: GROUP.to_owned(), base: version(1), change }
}

fn agreed(table: &Table) -> u64 {
    table.group(GROUP).unwrap().agreed.number
}

fn prepared(id: &str) -> Command {
    Command::Prepared { group: GROUP.to_owned(), id: id.to_owned() }
}

#[test]
fn a_version_is_agreed_when_all_nodes_have_prepared_it() {
    let mut table = table(&[1, 2]);
    table.apply(1, propose(1, "a"));
    // Another user was slower.
    table.apply(2, propose(2, "b"));
    table.apply(1, prepared("a"));
    assert_eq!(agreed(&table), 1);
    table.apply(2, prepared("a"));
    let group = table.group(GROUP).unwrap().clone();
    assert_eq!((group.agreed.number, group.change), (2, None));
    assert_eq!(group.last, Some(Outcome { id: "a".to_owned(), refused: None }));
    assert!(!table.is_recorded(GROUP));
    let recorded =
        Report { agreed: BTreeMap::from([(GROUP.to_owned(), group.agreed)]), ..report(1) };
    for node in [1, 2] {
        table.apply(node, Command::Report(recorded.clone()));
    }
    assert!(table.is_recorded(GROUP));
}

#[test]
fn one_refusal_or_the_loss_of_the_source_ends_a_change() {
    let mut table = table(&[1, 2, 3]);
    table.apply(1, propose(1, "a"));
    let refusal = Refusal { why: "full".to_owned(), ..Refusal::default() };
    let refuse = Command::Refuse { group: GROUP.to_owned(), id: "a".to_owned(), refusal };
    table.apply(2, refuse);
    assert_eq!(table.group(GROUP).unwrap().last.clone().unwrap().refused.unwrap().0, 2);
    table.apply(1, propose(1, "b"));
    Shared::on_view(&mut table, [(2, 1), (3, 1)].into_iter());
    assert_eq!(table.group(GROUP).unwrap().last.clone().unwrap().refused.unwrap().0, 1);
}

#[test]
fn a_lost_node_does_not_hold_up_a_change_and_a_silent_one_does() {
    let mut table = table(&[1, 2, 3]);
    table.apply(1, propose(1, "a"));
    [1, 2].into_iter().for_each(|node| table.apply(node, prepared("a")));
    Shared::on_view(&mut table, [(1, 1), (2, 1)].into_iter());
    assert_eq!(agreed(&table), 2);
    // A joining node may have a newer version.
    Shared::on_view(&mut table, [(1, 1), (2, 1), (4, 1)].into_iter());
    let mut next = propose(1, "b");
    if let Command::Propose { base, change, .. } = &mut next {
        (*base, change.result) = (version(2), version(3));
    }
    table.apply(1, next);
    assert_eq!(table.group(GROUP).unwrap().change, None);
}

#[test]
fn a_version_that_was_never_installed_loses_after_a_restart() {
    // All nodes end before more than one has stored version 2.
    let mut table = table(&[1, 2]);
    let stored =
        |table: &Table| BTreeMap::from([(GROUP.to_owned(), table.groups[GROUP].agreed.clone())]);
    let first = Report { agreed: stored(&table), ..report(1) };
    table.apply(1, propose(1, "a"));
    [1, 2].into_iter().for_each(|node| table.apply(node, prepared("a")));
    let second = Report { agreed: stored(&table), ..report(1) };
    // The majority without that node confirms version 1.
    let mut next = Table::default();
    Shared::on_view(&mut next, [(1, 1), (3, 1)].into_iter());
    [1, 3].into_iter().for_each(|node| next.apply(node, Command::Report(first.clone())));
    assert_eq!(agreed(&next), 1);
    Shared::on_view(&mut next, [(1, 1), (2, 1), (3, 1)].into_iter());
    next.apply(2, Command::Report(second.clone()));
    assert_eq!(agreed(&next), 1);
    // With that node, the majority continues with version 2.
    let mut next = Table::default();
    Shared::on_view(&mut next, [(1, 1), (2, 1)].into_iter());
    next.apply(1, Command::Report(first));
    next.apply(2, Command::Report(second));
    assert_eq!(agreed(&next), 2);
}

#[test]
fn a_failed_action_of_the_version_ends_the_wait_for_further_actions() {
    let version = Version { number: 2, ..Version::default() };
    let progress_after_failure_at = |number| {
        let mut table = Table::default();
        table.on_view([(1, 1)].into_iter());
        let installed = [("etc".to_owned(), version.clone())].into();
        table.apply(1, Command::Report(Report { installed, ..Report::default() }));
        let actions = vec![(number, "failed".to_owned())];
        let note = Note { done: 1, actions, ..Note::default() };
        table.on_command(1, Message::Notes([("etc".to_owned(), note)].into()));
        table.progress(1, "etc", &version, 1)
    };
    assert_eq!(progress_after_failure_at(1), Progress::Working);
    assert_eq!(progress_after_failure_at(2), Progress::Failed(vec!["failed".to_owned()]));
}
