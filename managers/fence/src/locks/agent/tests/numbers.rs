//! Fencing tokens increase after the loss of a node that has granted locks on its own.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::planted::plant;
use runtime::replica::Shared;

use crate::locks::agent::{Agent, Cluster, Status};
use crate::locks::table::{Request, Table};

/// Time of the proof that node 2 has stopped, in milliseconds. Its numbers can be that high.
const PROOF: u64 = 5000;

/// Node 1 is alone, and requests a lock.
fn waiting() -> (Table, Agent) {
    let (mut table, mut agent) = (Table::default(), Agent::new(1, "boot".to_owned(), 1, 0));
    table.on_view([(1, 1)].into_iter());
    agent.request(Request { id: "a".to_owned(), ..Request::default() });
    (table, agent)
}

fn names(nodes: u32) -> BTreeMap<u32, String> {
    (1..=nodes).map(|id| (id, format!("node{id}"))).collect()
}

/// Each bit of `losses` drops one command after the proof. Returns time and number of the grant.
fn grant(mut losses: u8, clock: fn(u64) -> u64) -> (u64, u64) {
    let ((mut table, mut agent), names) = (waiting(), names(2));
    for now in (0..20_000).step_by(10) {
        let is_stopped = |_: u32, _: &str, _: bool| now >= PROOF;
        let cluster = Cluster { table: &table, names: &names, is_stopped };
        let commands = agent.step(Duration::from_millis(now), &cluster);
        for command in agent.stamp(&table, commands, clock(now)) {
            if now < PROOF || losses & 1 == 0 {
                table.on_command(1, command);
            }
            losses >>= u8::from(now >= PROOF);
        }
        if let Some(Status::Held(number)) = agent.status("a", &table) {
            return (now, number);
        }
    }
    panic!("the lock is not granted");
}

#[test]
fn a_grant_after_a_proof_has_a_later_number_whichever_commands_are_lost() {
    let lowest = || (0..32).map(|losses| grant(losses, |now| now).1).min();
    assert!(lowest() > Some(PROOF));
    plant(Some("ProofOvertakesReport"));
    assert!(lowest() < Some(PROOF));
    plant(None);
}

#[test]
fn a_proof_waits_for_one_report() {
    assert_eq!(grant(0, |now| now).0, PROOF + 10);
}

#[test]
fn a_step_back_of_the_clock_does_not_delay_a_proof() {
    let clock = |now| if now == PROOF { 3_600_000 } else { now };
    assert_eq!(grant(1, clock).0, PROOF + 1010);
}

#[test]
fn a_proof_does_not_overtake_an_added_node() {
    let (mut table, mut agent) = waiting();
    for now in PROOF - 5..PROOF + 5 {
        let names = names(if now < PROOF { 2 } else { 3 });
        let is_stopped = |node: u32, _: &str, _: bool| node == 2 && now >= PROOF;
        let cluster = Cluster { table: &table, names: &names, is_stopped };
        let commands = agent.step(Duration::from_millis(now), &cluster);
        agent.stamp(&table, commands, now).into_iter().for_each(|it| table.on_command(1, it));
    }
    assert!(table.nodes()[&2].stopped);
    assert_eq!(table.entry(1, "a").map(|entry| entry.number), Some(0));
}
