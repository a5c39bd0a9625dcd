//! The status of one node shows the problems that only another node can observe.

use std::fs;

use lab::{Lab, Setup, Witnessed};

use super::THREE;

/// Waits until the whole status of a host has this text, and returns it.
pub(super) fn until_shown(lab: &Lab, host: usize, text: &str) -> String {
    let line = format!(
        "until shown=$(cluster status --full); echo \"$shown\" | grep -q '{text}'; do sleep .1; \
         done; echo \"$shown\""
    );
    let ran = lab.run(host, &line);
    assert_eq!(ran.code, Some(0), "{text}: {}", lab.run(host, "cluster status --full").stdout);
    ran.stdout
}

fn pair() -> Witnessed {
    let site = Witnessed::running(&Witnessed::conf(2, "", "<totem token=\"2000\"/>"), 2);
    until_shown(&site.lab, 0, "^OK");
    site
}

#[test]
#[ignore = "root"]
fn a_witness_that_only_the_other_node_cannot_reach_is_a_warning() {
    let site = pair();
    site.block(1, &[site.host()]);
    // This accesses the witness now, and not within the next minute.
    let _ = site.lab.run(1, "cluster check --here");
    let shown = until_shown(&site.lab, 0, "^WARNING on iscsi2, the witness .* is unavailable");
    assert!(shown.contains("iscsi2 could not take over"), "{shown}");
    assert_eq!(site.lab.run(0, "cluster status").code, Some(1));
    site.unblock(1);
    until_shown(&site.lab, 0, "^OK");
}

#[test]
#[ignore = "root"]
fn a_node_that_is_cut_off_from_peer_and_witness_has_a_problem() {
    let site = pair();
    let _ = site.lab.cut(0);
    let shown = until_shown(&site.lab, 0, "^PROBLEM iscsi2 is lost, and the quorum of this node");
    assert!(!shown.contains("WARNING"), "{shown}");
}

#[test]
#[ignore = "root"]
fn a_version_that_another_node_cannot_store_is_a_warning_until_it_can() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    // No file can replace a directory.
    let file = lab.home(1).config();
    fs::remove_file(file).and_then(|()| fs::create_dir(file)).expect("the lab owns it");
    let newer = THREE.replace("config_version=\"", "config_version=\"1");
    fs::write(lab.home(0).config(), newer).expect("the lab owns it");
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!(ran.code, Some(0), "{ran:?}");
    until_shown(&lab, 2, "^WARNING iscsi2 could not store the configuration");
    fs::remove_dir(file).expect("the lab owns it");
    let repaired = "while cluster status --full | grep 'could not store'; do sleep .1; done";
    assert_eq!(lab.run(2, repaired).code, Some(0), "{}", lab.log(1));
}

#[test]
#[ignore = "root"]
fn a_node_that_is_refused_is_shown_with_its_own_reason() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    (0..2).for_each(|host| lab.start(host, &[]));
    lab.agree(&[0, 1]);
    let newer = THREE.replace("config_version=\"", "config_version=\"1");
    fs::write(lab.home(2).config(), newer).expect("the lab owns it");
    lab.start(2, &[]);
    let shown = until_shown(&lab, 0, "iscsi3 is waiting");
    assert!(shown.contains("WARNING iscsi3 is not admitted"), "{shown}");
}

#[test]
#[ignore = "root"]
fn a_cluster_conf_that_is_not_in_use_is_a_warning_until_it_is_restored_or_activated() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start_all();
    let newer = THREE.replace("config_version=\"", "config_version=\"1");
    let broken = THREE.replace("</cluster>", "");
    let cases = [(broken, "cluster config restore", 4), (newer, "cman_tool version -r", 3)];
    for (text, command, count) in cases {
        fs::write(lab.home(1).config(), text).expect("the lab owns it");
        let shown = until_shown(&lab, 0, "iscsi2 reported a cluster.conf that is not in use");
        let shown = shown.split_whitespace().collect::<Vec<_>>().join(" ");
        let at = shown.find(command).unwrap_or_else(|| panic!("{shown}"));
        let words: Vec<&str> = shown[at..].split([';', ' ']).take(count).collect();
        let ran = lab.run(1, &words.join(" "));
        assert_eq!(ran.code, Some(0), "{ran:?}");
        let repaired = "while cluster status --full | grep 'not in use'; do sleep .1; done";
        assert_eq!(lab.run(0, repaired).code, Some(0), "{}", lab.log(1));
    }
}
