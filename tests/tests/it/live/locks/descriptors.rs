//! `fenced` can fence whatever its clients do, and its sockets survive a lack of descriptors.

use std::io::Write;
use std::os::unix::net::UnixStream;

use lab::power::Rack;
use lab::{Lab, Setup};
use rustix::process::{Resource, Rlimit, prlimit};

use super::{CONF, server};

#[test]
#[ignore = "root"]
fn clients_cannot_use_up_the_descriptors_of_fenced() {
    let lab = Lab::new(&Setup::new(CONF, 4));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    let run_ok = |host: usize, line: &str| {
        let ran = lab.run(host, line);
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
        ran.stdout
    };
    run_ok(0, "fence_tool join -t 30 && cluster-lock job true");
    let fenced = Some(server(&lab, 0, "fenced.sock"));
    // This waits until that connection is admitted. A refusal would suppress the next warning.
    run_ok(0, "fence_tool ls");
    let limit = |files: u64| {
        let limit = Rlimit { current: Some(files), maximum: Some(256) };
        prlimit(fenced, Resource::Nofile, limit).expect("the process is ours");
    };
    let connect = |socket: &str| {
        UnixStream::connect(lab.home(0).dir().join(socket)).expect("the socket is served")
    };

    // `accept` itself fails. The warning reaches the console, which is already open.
    limit(3);
    let waiting = connect("fenced.sock");
    let console = lab.home(0).dir().join("console");
    let _ = lab.written(0, &console, |text| text.contains("fenced.sock: Too many open files"));
    limit(256);
    drop(waiting);

    let request = |number: u32| {
        let mut client = connect("locks.sock");
        // The connection may have been refused.
        let _ = writeln!(client, r#"{{"lock": {{"id": "{number}", "lock": "job"}}}}"#);
        client
    };
    let mut clients: Vec<UnixStream> = (0..260).map(request).collect();
    // The check of the fence devices may have ended since, and freed its descriptors.
    let is_refused = (1..10).any(|round| {
        let ran = lab.run(0, "cluster-lock --wait 1 job true");
        clients.extend((0..20).map(|number| request(1000 * round + number)));
        ran.code == Some(69) && ran.stderr.contains("LimitNOFILE")
    });
    assert!(is_refused, "the lock server admits every client");
    run_ok(0, "fence_tool ls");
    clients.extend((0..100).map(|_| connect("fenced.sock")));
    let _ = rack.crash(2);
    let history = run_ok(1, "until fence_tool history | grep stopped; do sleep 0.1; done");
    assert!(history.contains(": stopped by iscsi1") && !history.contains("NOT"), "{history}");
    drop(clients);
    run_ok(0, "until cluster-lock job true; do sleep 0.1; done");
}
