use super::*;

pub(crate) const GROUP: &str = "web";

pub(crate) fn version(number: u64) -> Version {
    Version { number, digest: if number == 0 { String::new() } else { format!("digest {number}") } }
}

pub(crate) fn local(number: u64) -> Local {
    Local { installed: version(number), ..Local::default() }
}

pub(crate) fn report(local: Local) -> Command {
    Command::Report(Report { groups: [(GROUP.to_owned(), local)].into(), ..Report::default() })
}

/// The nodes from 1 on have these versions.
pub(crate) fn table(versions: &[u64]) -> Table {
    let mut table = Table::default();
    table.on_view((1..).zip(versions).map(|(node, _)| (node, 1)));
    (1..).zip(versions).for_each(|(node, it)| table.apply(node, report(local(*it))));
    table
}

/// Proposes version 2 with the files of `source`.
pub(crate) fn propose(source: u32, id: &str, replaces: Replaces) -> Command {
    let (id, base, result, waiting) = (id.to_owned(), version(1), version(2), BTreeSet::new());
    let change = Change { id, proposer: 0, source, base, result, replaces, waiting };
    Command::Propose { group: GROUP.to_owned(), change }
}

fn prepared(id: &str) -> Command {
    Command::Prepared { group: GROUP.to_owned(), id: id.to_owned() }
}

pub(crate) fn refuse(id: &str) -> Command {
    Command::Refuse { group: GROUP.to_owned(), id: id.to_owned(), refusal: Refusal::default() }
}

fn waiting(table: &Table) -> Option<Vec<u32>> {
    table.change(GROUP).map(|it| it.waiting.iter().copied().collect())
}

#[test]
fn only_its_proposer_ends_a_change_that_all_nodes_have_prepared() {
    let mut table = table(&[1, 1]);
    table.apply(1, propose(1, "a", Replaces::None));
    // Another user was slower.
    table.apply(2, propose(2, "b", Replaces::None));
    table.apply(1, prepared("a"));
    assert_eq!(waiting(&table), Some(vec![2]));
    table.apply(2, prepared("a"));
    table.apply(2, refuse("a"));
    assert_eq!(waiting(&table), Some(Vec::new()));
    table.apply(1, refuse("a"));
    table.apply(1, propose(1, "a", Replaces::None));
    assert_eq!((waiting(&table), table.refused(GROUP, "a").map(|it| it.node)), (None, Some(1)));
}

#[test]
fn the_loss_of_the_source_is_a_refusal_and_that_of_the_proposer_is_none() {
    for (present, refuser) in [([1, 3], Some(2)), ([2, 3], None)] {
        let mut table = table(&[1, 1, 1]);
        table.apply(1, propose(2, "a", Replaces::None));
        table.on_view(present.into_iter().map(|node| (node, 1)));
        assert_eq!((waiting(&table), table.refused(GROUP, "a").map(|it| it.node)), (None, refuser));
    }
}

#[test]
fn a_node_that_is_lost_or_leaves_the_group_does_not_hold_up_a_change() {
    let mut table = table(&[1, 1, 1]);
    table.apply(1, propose(1, "a", Replaces::None));
    table.on_view([(1, 1), (2, 1)].into_iter());
    table.apply(2, Command::Report(Report::default()));
    assert_eq!(waiting(&table), Some(vec![1]));
}

#[test]
fn a_failed_action_of_the_version_ends_the_wait_for_further_actions() {
    let progress_after_failure_at = |number| {
        let mut table = Table::default();
        table.on_view([(1, 1)].into_iter());
        table.apply(1, report(local(2)));
        let actions = vec![(number, "failed".to_owned())];
        let note = Note { done: 1, actions, ..Note::default() };
        table.on_command(1, Message::Notes([(GROUP.to_owned(), note)].into()));
        table.progress(1, GROUP, &version(2), 1)
    };
    assert_eq!(progress_after_failure_at(1), Progress::Working);
    assert_eq!(progress_after_failure_at(2), Progress::Failed(vec!["failed".to_owned()]));
}
