//! Which messages count, and what a replica remembers.

use services::machine::{Command, Done, Operation, Outcome, Phase, REMEMBERED};
use services::policy::Policy;
use services::{ChangeReport, Message};

use crate::cluster::{Cluster, NODES, SERVICE, busy};

fn report_change(cluster: &mut Cluster) {
    let services = [SERVICE.to_owned()].into();
    let report = ChangeReport { version: 2, services, ..ChangeReport::default() };
    cluster.replica.on_message(1, Message::Changes(report, 7));
}

/// Applies a view in which the manager of this node is another process.
fn restart_manager(cluster: &mut Cluster, node: u32) {
    let pid = |id| if id == node { 2 } else { 1 };
    cluster.replica.on_view(NODES.into_iter().map(|id| (id, pid(id))));
}

#[test]
fn a_report_of_changes_ends_with_the_manager_that_sent_it() {
    for (restarted, counts) in [(1, false), (2, true)] {
        let mut cluster = Cluster::running(Policy::default());
        report_change(&mut cluster);
        restart_manager(&mut cluster, restarted);
        assert_eq!(cluster.is_changing(SERVICE), counts, "node {restarted}");
    }
}

#[test]
fn a_result_counts_only_for_its_generation_and_after_the_arrival_of_its_manager() {
    let mut cluster = Cluster::running(Policy::default());
    let (service, generation) = (SERVICE.to_owned(), cluster.services()[SERVICE].generation - 1);
    let result = Outcome::Broken(busy());
    cluster.send(1, Command::Done(Done { service, generation, result: result.clone(), at: 0 }));
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(1)));
    restart_manager(&mut cluster, 1);
    cluster.finish(1, SERVICE, result);
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(1)));
}

#[test]
fn only_the_newest_events_and_replies_are_kept() {
    let mut cluster = Cluster::running(Policy::default());
    let wishes = [Operation::Freeze, Operation::Thaw].into_iter().cycle().take(REMEMBERED + 1);
    let tickets = Vec::from_iter(wishes.map(|wish| cluster.ask(SERVICE, wish)));
    assert_eq!(cluster.events().len(), REMEMBERED);
    assert_eq!(cluster.events().back().map(|it| it.why.as_str()), Some("an operator froze it"));
    assert_eq!([0, 1].map(|index| cluster.knows(tickets[index])), [false, true]);
}
