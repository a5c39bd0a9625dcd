use std::fs;
use std::process::Command;

use super::*;

/// Runs a command of this module with a directory in place of the files of a host.
fn run(dir: &tempfile::TempDir, line: &str) -> String {
    let line = line.replace("~root/", "./").replace("/etc/ssh/", "./");
    let ran = Command::new("sh").args(["-c", &line]).current_dir(dir).output().unwrap();
    assert!(ran.status.success(), "{ran:?}");
    String::from_utf8(ran.stdout).unwrap()
}

#[test]
fn only_marked_lines_change_and_an_absent_node_keeps_its_own() {
    let names = |names: &str| names.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    let dirs: BTreeMap<_, _> =
        names("a b c").into_iter().map(|it| (it, tempfile::tempdir().unwrap())).collect();
    let exchange = |nodes: &str, hosts: &str, generation: u32| {
        let read = |host: &String| {
            let keys = format!("user:t u{host}{generation} comment\nhost:t h{host}{generation}\n");
            (host.clone(), HostKeys::parse(&(keys + &run(&dirs[host], READ))))
        };
        let (nodes, hosts) = (names(nodes).into_iter().collect(), names(hosts));
        let found = hosts.iter().map(read).collect();
        let (mut changed, mut warned) = (0, Vec::new());
        for step in (Exchange { nodes, hosts, here: None, is_wanted: true }).begin(&found) {
            if let Step::Tasks(tasks) = &step {
                tasks.iter().for_each(|it| drop(run(&dirs[&it.host], &it.action.to_string())));
                changed += tasks.len();
            } else if let Step::Warn(finding) = step {
                warned = finding.nodes;
            }
        }
        (changed, warned.join(" "))
    };
    let file = |host: &str, name: &str| fs::read_to_string(dirs[host].path().join(name)).unwrap();
    // The file of the operator is a link, and lacks its last line break.
    run(&dirs["a"], "mkdir .ssh && printf 't own' >shared && ln -s ../shared .ssh/authorized_keys");
    assert_eq!(exchange("a b", "a b", 1), (2, String::new()));
    assert_eq!(exchange("a b", "a b", 1), (0, String::new()));
    assert_eq!(file("a", "shared"), "t own\nt ub1 clusterd:b\n");

    assert_eq!(exchange("a b c", "a c", 2), (2, "b".to_owned()));
    assert_eq!(file("c", ".ssh/known_hosts"), "a t ha2 clusterd:a\nb t hb1 clusterd:b\n");
    exchange("a c", "a b c", 3);
    assert_eq!(file("a", "shared"), "t own\nt uc3 clusterd:c\n");
    assert_eq!(FILES.map(|name| file("b", &format!(".ssh/{name}"))), ["", ""]);
}
