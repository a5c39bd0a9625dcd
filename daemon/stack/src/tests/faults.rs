//! Reports of local faults between nodes.

use super::super::api::faults::MAX_LIST;
use super::*;

impl World {
    /// Starts nodes whose daemons report their ids, and waits for a ring with `all`.
    fn start_reporting(&mut self, ids: &[u32], all: &[u32]) {
        self.start(ids, THREE);
        for &id in ids {
            let stack = self.stacks.get_mut(&node(id)).expect("started");
            stack.set_faults(self.now, id.to_string().into());
            self.drain(node(id));
        }
        self.wait_for_ring(all);
    }

    fn report(&mut self, id: u32, program: &str, list: &str) -> Option<Reply> {
        let (program, list) = (program.to_owned(), list.to_owned().into());
        let request = self.ask(id, Command::ReportFaults { program, list });
        self.reply(id, request).cloned()
    }

    /// The reports of all nodes as one node has them, such as `=1 | =2 vote=slow`.
    fn faults(&mut self, id: u32) -> String {
        let request = self.ask(id, Command::Faults);
        let Some(Reply::Faults(nodes)) = self.reply(id, request) else { panic!("no faults") };
        let row = |node: &effect::NodeFaults| {
            let reports = node.programs.iter().map(|(program, report)| {
                let list = if report.is_old { &b"old"[..] } else { &report.list[..] };
                format!("{program}={}", String::from_utf8_lossy(list))
            });
            reports.collect::<Vec<_>>().join(" ")
        };
        nodes.iter().map(row).collect::<Vec<_>>().join(" | ")
    }

    fn await_faults(&mut self, id: u32, expected: &str) {
        self.until(expected, |world| world.faults(id) == expected);
    }
}

#[test]
fn a_report_reaches_present_and_later_members_and_ends_with_its_program() {
    let mut world = World::new();
    world.start_reporting(&[1, 2], &[1, 2]);
    assert_eq!(world.report(2, "vote", "slow"), Some(Reply::Done));
    world.await_faults(1, "=1 | =2 vote=slow");
    world.start_reporting(&[3], &[1, 2, 3]);
    world.await_faults(3, "=1 | =2 vote=slow | =3");
    world.stacks.get_mut(&node(2)).expect("started").remove_session(world.now, SessionId(1));
    world.drain(node(2));
    world.await_faults(3, "=1 | =2 | =3");
}

#[test]
fn a_restarted_node_has_no_report_until_it_sends_one() {
    let mut world = World::new();
    world.start_reporting(&[1, 2], &[1, 2]);
    world.await_faults(1, "=1 | =2");
    world.kill(2);
    world.start(&[2], THREE);
    world.wait_for_ring(&[1, 2]);
    world.await_faults(2, "=1 | ");
    assert_eq!(world.faults(1), "=1 | ");
}

#[test]
fn a_repeated_report_causes_no_message_and_a_forgotten_one_becomes_old() {
    let mut world = World::new();
    world.start_reporting(&[1, 2], &[1, 2]);
    world.report(2, "vote", "");
    world.await_faults(1, "=1 | =2 vote=");
    world.await_faults(2, "=1 | =2 vote=");
    let messages = |world: &World| world.stacks[&node(1)].status().stats.messages_delivered;
    let before = messages(&world);
    for _ in 0..20 {
        world.report(2, "vote", "");
        let end = world.now + Duration::from_secs(2);
        world.until("a while", |world| world.now >= end);
    }
    assert_eq!(messages(&world), before);
    world.await_faults(1, "=1 | =2 vote=old");
    world.report(2, "vote", "");
    world.await_faults(1, "=1 | =2 vote=");
}

#[test]
fn the_size_and_number_of_reports_are_limited() {
    let mut world = World::new();
    world.start_reporting(&[1], &[1]);
    let too_large = Refusal::TooLarge { size: MAX_LIST + 1, most: MAX_LIST };
    assert_eq!(world.report(1, "a", &"x".repeat(MAX_LIST + 1)), Some(Reply::Refused(too_large)));
    let replies = (0..20).map(|it| world.report(1, &it.to_string(), &"x".repeat(MAX_LIST)));
    assert_eq!(replies.filter(|reply| *reply == Some(Reply::Done)).count(), 16);
}
