//! An arm64 node and a node of this machine form a cluster. `tests/arm64` builds the programs, and
//! passes their directory in `CLUSTER_ARM64`.

use std::fs;
use std::path::PathBuf;

use lab::{Lab, Setup};

use super::cman::{begin, compiled, output, until};

/// With unicast, because the emulator lacks the socket option `IP_MULTICAST_IF`.
const CONF: &str = "<cluster name=\"mixed\" config_version=\"1\">\
                    <cman transport=\"udpu\"/><clusternodes>\
                    <clusternode name=\"iscsi1\" nodeid=\"1\"/>\
                    <clusternode name=\"iscsi2\" nodeid=\"2\"/></clusternodes></cluster>";

const ARM: usize = 1;

#[test]
#[ignore = "root"]
fn nodes_of_two_architectures_form_a_cluster() {
    let programs = std::env::var_os("CLUSTER_ARM64").map(PathBuf::from);
    let programs = kit::need_ok(programs.ok_or("run tests/arm64"));
    let mut lab = Lab::new(&Setup::new(CONF, 2));
    lab.install(ARM, &programs);
    lab.start_all();
    lab.shows(&[0, ARM], "quorum", |status| status.quorum.quorate);
    assert!(output(&lab, ARM, "cman_tool status").contains("Total votes: 2\n"));
    assert!(output(&lab, ARM, "cluster status || true").contains("iscsi1"));

    // Each node proposes a version.
    for (host, version) in [(ARM, 2), (0, 3)] {
        let text = CONF.replace("version=\"1\"", &format!("version=\"{version}\""));
        fs::write(lab.home(host).config(), &text).expect("the directory is ours");
        output(&lab, host, "cman_tool version -r");
        lab.written(1 - host, lab.home(1 - host).config(), |written| written == text);
    }

    // C programs check the content and the order of messages, of which some are fragmented.
    let (native, file) = (compiled(&lab, "callback"), lab.scratch().join("emulated"));
    for (count, size) in [(500, 2000), (2, 2_000_000)] {
        begin(&lab, ARM, &format!("callback 2 {count} {size}"), &file);
        let sent = output(&lab, 0, &format!("{native} 2 {count} {size}"));
        let all = format!("{count} updates in order, ");
        assert!(sent.contains(&all), "{sent}{}", lab.log(ARM));
        until(&lab, &file, &all);
    }

    // Each node notices the loss of the other one, and admits it again.
    for host in [0, ARM] {
        let mut watch = lab.watch(1 - host);
        lab.kill(host);
        watch.lost(host);
        lab.start(host, &[]);
        lab.agree(&[0, ARM]);
    }
}
