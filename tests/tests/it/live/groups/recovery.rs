//! Replicas of `client::strict` keep their data when others restart empty, and continue when one
//! hangs.

use lab::{Lab, Setup};
use rustix::process::{Pid, Signal, kill_process};

use super::{KvReplica, THREE, traffic};

fn started(lab: &Lab) -> [KvReplica; 3] {
    let [mut one, mut two, mut three] = [0, 1, 2].map(|host| KvReplica::start(lab, host));
    [&one, &two, &three].iter().for_each(|copy| copy.view("1 2 3"));
    traffic(&mut [&mut one, &mut two, &mut three], "first");
    [one, two, three]
}

/// Cuts the third host off, and restarts the replicas of the others without their state.
fn restart_majority(lab: &Lab, majority: [KvReplica; 2], third: &KvReplica) -> [KvReplica; 2] {
    lab.cut(2);
    third.until("end of quorum", |line| line == "suspended");
    majority.iter().for_each(|copy| copy.view("1 2"));
    drop(majority);
    let restarted = [0, 1].map(|host| KvReplica::start(lab, host));
    restarted.iter().for_each(|copy| copy.view("1 2"));
    restarted
}

#[test]
#[ignore = "root"]
fn empty_replicas_never_erase_the_only_copy() {
    let mut lab = Lab::new(&Setup::new(THREE, 3).token(1000));
    lab.start_all();
    let [one, two, mut three] = started(&lab);
    let data = three.sum();

    let [mut one, mut two] = restart_majority(&lab, [one, two], &three);
    lab.heal(2);
    [&one, &two].iter().for_each(|copy| drop(copy.until("the data", |line| line == "state 60")));
    assert_eq!([one.sum(), two.sum(), three.sum()], [&*data; 3]);

    let [mut one, mut two] = restart_majority(&lab, [one, two], &three);
    traffic(&mut [&mut one, &mut two], "new history");
    lab.heal(2);
    three.until("conflict", |line| line.starts_with("conflict"));
    assert_eq!(three.sum(), data);
    three.send_line("discard");
    three.until("the new data", |line| line == "state 40");
    traffic(&mut [&mut one, &mut two, &mut three], "together");
}

#[test]
#[ignore = "root"]
fn a_stopped_replica_is_left_behind_and_catches_up() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    let [mut one, two, mut three] = started(&lab);
    let stopped = Pid::from_raw(three.process.pid().cast_signed()).expect("it has an id");
    lab::suspend(stopped);
    drop(two);
    let mut two = KvReplica::start(&lab, 1);
    [&one, &two].iter().for_each(|copy| copy.view("1 2"));
    traffic(&mut [&mut one, &mut two], "without the third");

    kill_process(stopped, Signal::CONT).expect("the test owns it");
    three.until("suspension", |line| line == "suspended");
    three.until("the state", |line| line == "state 100");
    traffic(&mut [&mut one, &mut two, &mut three], "with the third again");
}
