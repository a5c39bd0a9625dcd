//! Clients that object to the shutdown of a node (`cman_tool leave`).

use std::time::{Duration, Instant};

use client::{Change, Connection, Shutdown};
use lab::{Lab, Ran, Setup};

use super::LISTING1;

/// Waits for the question and answers it. Returns the question.
fn answer(program: &mut Connection, agree: bool) -> Shutdown {
    let end = Instant::now() + Duration::from_secs(30);
    loop {
        let change = program.change(Some(end)).expect("the daemon runs");
        if let Change::TryShutdown(asked) = change.expect("it is asked in time") {
            program.answer_shutdown(agree).expect("it may answer");
            return asked;
        }
    }
}

fn seen(ran: &Ran) -> (Option<i32>, &str, &str) {
    (ran.code, ran.stdout.as_str(), ran.stderr.as_str())
}

#[test]
#[ignore = "root"]
fn an_objecting_client_prevents_a_leave() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    let mut program = lab.connect(0).expect("the daemon runs");
    program.watch_and_object().expect("it is permitted");
    let busy = "cman_tool: Error leaving cluster: Device or resource busy\n";
    std::thread::scope(|scope| {
        let no = scope.spawn(|| answer(&mut program, false));
        assert_eq!(seen(&lab.run(0, "cman_tool leave")), (Some(1), "", busy));
        assert_eq!(no.join().expect("asked"), Shutdown { remove: false, force: false });
    });
    std::thread::scope(|scope| {
        let yes = scope.spawn(|| answer(&mut program, true));
        assert_eq!(seen(&lab.run(0, "cman_tool leave remove -w -t 30")), (Some(0), "", ""));
        assert_eq!(yes.join().expect("asked"), Shutdown { remove: true, force: false });
    });
    assert!(lab.ended(0).success());
}

#[test]
#[ignore = "root"]
fn leave_force_ignores_objections() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 1));
    lab.start(0, &[]);
    let mut program = lab.connect(0).expect("the daemon runs");
    program.watch_and_object().expect("it is permitted");
    std::thread::scope(|scope| {
        let no = scope.spawn(|| answer(&mut program, false));
        assert_eq!(seen(&lab.run(0, "cman_tool leave force")), (Some(0), "", ""));
        assert_eq!(no.join().expect("asked"), Shutdown { remove: false, force: true });
    });
    assert!(lab.ended(0).success());
}

#[test]
#[ignore = "root"]
fn a_silent_client_prevents_a_leave() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 1));
    lab.start(0, &[]);
    let mut program = lab.connect(0).expect("the daemon runs");
    program.watch_and_object().expect("it is permitted");
    // With `-w`, the tool repeats the question until its timeout. In the meantime the status shows
    // the pending shutdown, and a second request is refused.
    let line = "cman_tool leave -w -t 2; cman_tool status | grep Flags; cman_tool leave";
    let output = "Timed-out waiting for cluster\n\
                cman_tool: Error leaving cluster: Operation already in progress\n";
    assert_eq!(seen(&lab.run(0, line)), (Some(1), "Flags: 2node Shutdown \n", output));
    // A client that disconnects agrees.
    drop(program);
    assert!(lab.ended(0).success());
}
