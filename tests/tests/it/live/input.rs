//! Oversized, damaged and misplaced input, and floods of a local user, with the real programs.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;

use lab::{Lab, Setup};

use super::THREE;
use super::cman::{output, succeed};

#[test]
#[ignore = "root"]
fn input_above_a_limit_is_refused_with_its_size() {
    let mut lab = Lab::new(&Setup::new(THREE, 2));
    lab.start_all();
    let huge = lab.scratch().join("huge");
    File::create(&huge).and_then(|file| file.set_len(8 << 30)).expect("a sparse file");
    for command in [
        "ccs_config_validate -f",
        "ccs_tool lsnode -c",
        "confdb2ldif dc=a --from",
        "ldap2confdb dc=a --from",
        "corosync-objctl -p",
        "cluster config restore",
        "clusterd --config",
        "rg_test test",
    ] {
        for (file, why) in
            [(huge.to_str().unwrap(), "8589934592 bytes"), ("/dev/zero", "more than")]
        {
            let ran = lab.run(0, &format!("ulimit -t 5; {command} {file} 2>&1"));
            assert!(ran.code != Some(0) && ran.stdout.contains(why), "{command} {file}: {ran:?}");
        }
    }
    let node = |id| format!("node {{\nring0_addr: n{id}\nnodeid: {id}\n}}\n");
    let nodes: String = (1..=129).map(node).collect();
    let corosync = format!("totem {{\nversion: 2\ncluster_name: a\n}}\nnodelist {{\n{nodes}}}\n");
    let nodes: Vec<(u32, u32)> = (1..=129).map(|id| (id, id)).collect();
    for text in [corosync, super::admission::conf(1, "", &nodes)] {
        fs::write(&huge, text).expect("the test owns it");
        let ran = lab.run(0, &format!("ccs_config_validate -f {}", huge.display()));
        assert!(ran.code == Some(3) && ran.stdout.contains("129 nodes, at most 128"), "{ran:?}");
    }
}

#[test]
#[ignore = "root"]
fn the_tools_use_the_path_in_the_defaults_file() {
    let lab = Lab::new(&Setup::new(THREE, 1));
    let script = format!(
        "mount -t tmpfs none /etc/default && unset CLUSTER_CONF && \
         echo COROSYNC_CLUSTER_CONFIG_FILE={} >/etc/default/cman && \
         ccs_config_validate -q && ccs_tool lsnode && confdb2ldif dc=a",
        lab.home(0).config().display()
    );
    assert!(output(&lab, 0, &format!("unshare -m sh -c '{script}'")).contains("iscsi3"));
}

#[test]
#[ignore = "root"]
fn damaged_files_get_a_remedy_that_works() {
    let conf = THREE.replace("<rm/>", r#"<files file="files.conf"/>"#);
    let mut lab = Lab::new(&Setup::new(&conf, 3));
    let files = |lab: &Lab, host: usize| lab.home(host).dir().join("files.conf");
    let groups = r#"<files><group name="a"><include path="/srv/a"/></group></files>"#;
    for (host, text) in [groups, groups, ""].into_iter().enumerate() {
        fs::write(files(&lab, host), text).expect("the test owns it");
    }
    for host in 0..2 {
        lab.start(host, &[]);
    }
    lab.agree(&[0, 1]);
    lab.start(2, &[]);
    lab.logged(2, "files.conf was not read: it is missing, empty or damaged");
    super::admission::waits_for(&lab, 2, "the cluster to admit this node");
    let shown = lab.run(2, "cluster status").stdout;
    assert!(!shown.contains("missing nodes") && shown.contains("cluster check"), "{shown}");
    lab.kill(2);
    fs::copy(files(&lab, 0), files(&lab, 2)).expect("the test owns it");
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);

    succeed(&lab, 0, "corosync-objctl -w cluster.cman.shutdown_timeout=4000");
    lab.written(2, &lab.home(2).dir().join("cluster.conf"), |text| text.contains("4000"));
    lab.kill(2);
    fs::write(lab.home(2).config(), "").expect("the test owns it");
    assert!(lab.run(2, "ccs_config_validate").stderr.contains("cluster.conf.5"));
    let failed = lab.run(2, "clusterd").stderr;
    succeed(&lab, 2, failed.split_once("from the members: ").expect("a remedy").1);
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
}

#[test]
#[ignore = "root"]
fn a_local_user_cannot_fill_the_log_or_write_to_the_terminal() {
    let mut lab = Lab::new(&Setup::new(THREE, 1));
    lab.start(0, &[]);
    for _ in 0..300 {
        let mut stream = UnixStream::connect(lab.home(0).socket()).expect("the daemon runs");
        stream.write_all(&[0xff; 16]).expect("it accepts bytes");
        let _ = stream.read_to_end(&mut Vec::new());
    }
    let shown = lab.run(0, "cman_tool \"$(printf '\\033[2J')\" 2>&1").stdout;
    assert!(shown.contains("[2J") && !shown.contains('\x1b'), "{shown:?}");
    lab.terminate(0);
    assert!(lab.ended(0).success());
    assert_eq!(lab.whole_log(0).matches(": disconnected").count(), 10);
}

#[test]
#[ignore = "root"]
fn passwords_in_a_read_only_file_are_in_the_status_until_it_is_private() {
    let conf = THREE.replace("<rm/>", "<!-- passwd='a' --><rm/>");
    let mut lab = Lab::new(&Setup::new(&conf, 2));
    let file = lab.home(1).config().display().to_string();
    let read_only = format!("mount --bind {file} {file} && mount -o remount,bind,ro {file}");
    succeed(&lab, 1, &format!("chmod 644 {file} && {read_only}"));
    lab.start_all();
    let remedy = format!("chmod o= {file}");
    let is_shown = format!("cluster status --full | tr -s ' \\n' ' ' | grep -F '{remedy}'");
    succeed(&lab, 0, &format!("until {is_shown}; do sleep 0.1; done"));
    succeed(&lab, 1, &format!("umount {file} && {remedy}"));
    succeed(&lab, 0, &format!("while {is_shown}; do sleep 0.1; done"));
}
