//! The built-in load generator of the daemon (`clusterd --load`).

use std::process::{Command, Stdio};
use std::time::Instant;

use lab::{Lab, Setup, TIMEOUT};

use super::THREE;

#[test]
#[ignore = "root"]
fn the_load_generator_prints_results_and_exits() {
    let lab = Lab::new(&Setup::new(THREE, 3));
    let programs = lab::programs();
    let nodes: Vec<_> = (0..3)
        .map(|host| {
            let mut command = Command::new(programs.join("clusterd"));
            lab.home(host).settle(&mut command);
            command.args(["--load", "1024,2", "--load-seconds", "2", "--load-window", "65536"]);
            command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
            lab.spawn(host, &mut command)
        })
        .collect();
    for mut node in nodes {
        let output = node.take_stdout().expect("its output is a pipe");
        let ended = node.wait(Some(Instant::now() + TIMEOUT)).expect("the test owns it");
        assert!(ended.is_some_and(|status| status.success()), "{ended:?}");
        let printed = std::io::read_to_string(output).expect("it is text");
        let total = printed.lines().last().expect("there is a total");
        let total: serde_json::Value = serde_json::from_str(total).expect("it is JSON");
        assert_eq!((&total["span"], &total["members"]), (&"total".into(), &3.into()), "{printed}");
        assert!(total["messages"].as_u64() > Some(100), "{printed}");
        assert!(total["latency_us_p50"].is_u64() && total["rotation_us"].is_u64(), "{printed}");
    }
}
