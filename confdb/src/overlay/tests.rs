use core::fmt::Write;

use proptest::prelude::*;

use crate::load::{Configuration, with_overlay};

const CLUSTER: &str = "<cluster name=\"x\" config_version=\"1\">
<logging debug=\"off\" logfile=\"/var/log/all\">
<logging_daemon name=\"corosync\" subsys=\"TOTEM\" debug=\"on\"/>
</logging>
<clusternodes><clusternode name=\"a\" nodeid=\"1\"/></clusternodes>
</cluster>";

fn read(local: &str) -> Result<Configuration, Vec<String>> {
    read_both(CLUSTER, local)
}

fn read_both(cluster: &str, local: &str) -> Result<Configuration, Vec<String>> {
    let local = Some(("local.conf", local.as_bytes()));
    with_overlay("cluster.conf", cluster.as_bytes(), local)
        .map_err(|problems| problems.iter().map(ToString::to_string).collect())
}

#[track_caller]
fn refused(local: &str) -> Vec<String> {
    read(local).expect_err("invalid configuration")
}

#[test]
fn local_values_override_shared_ones_and_keep_their_source() {
    let read = read(
        "<cluster>\n<cman nodename=\"a\" realtime=\"no\"/>\n<logging logfile=\"/mnt/log\">\n\
         <logging_daemon name=\"corosync\" subsys=\"TOTEM\" debug=\"off\"/>\n\
         <logging_daemon name=\"fenced\" debug=\"on\"/>\n</logging>\n</cluster>",
    )
    .expect("valid configuration");
    let logging = &read.cluster.logging;
    assert_eq!(logging.common.logfile.as_deref(), Some("/mnt/log"));
    assert_eq!(logging.common.debug, Some(false));
    assert!(!logging.for_daemon("corosync", Some("TOTEM")).debug);
    assert!(logging.for_daemon("fenced", None).debug);
    assert_eq!(logging.daemons.len(), 2);
    assert_eq!(read.cluster.host_settings.node_name.as_deref(), Some("a"));
    assert_eq!(read.cluster.host_settings.realtime, Some(false));
    let mut laid: Vec<String> = Vec::new();
    for (object, key) in read.tree.overlaid_keys() {
        let line = key.position.map_or(0, |position| position.line);
        let mut text = format!("{}:{line} ", read.tree.source_of(object, Some(&key.name)));
        let _ = write!(text, "{}.{}={}", read.tree.path(object), key.name, key.value);
        laid.push(text);
    }
    laid.sort();
    assert_eq!(
        laid,
        [
            "local.conf:2 cluster.cman.nodename=a",
            "local.conf:2 cluster.cman.realtime=no",
            "local.conf:3 cluster.logging.logfile=/mnt/log",
            "local.conf:4 cluster.logging.logging_daemon[1].debug=off",
            "local.conf:4 cluster.logging.logging_daemon[1].name=corosync",
            "local.conf:4 cluster.logging.logging_daemon[1].subsys=TOTEM",
            "local.conf:5 cluster.logging.logging_daemon[2].debug=on",
            "local.conf:5 cluster.logging.logging_daemon[2].name=fenced",
        ]
    );
    let logging = read.tree.find(&"cluster.logging".parse().unwrap())[0];
    assert_eq!(read.tree.source_of(logging, Some("debug")), "cluster.conf");
    assert_eq!(read.tree.source_of(logging, None), "cluster.conf");
}

#[test]
fn shared_settings_cannot_be_overridden() {
    assert_eq!(
        refused(
            "<cluster name=\"x\">\n<cman two_node=\"1\" nodename=\"a\"/>\n<totem token=\"1\"/>\n\
             <clusternodes><clusternode name=\"b\" nodeid=\"2\"/></clusternodes>\n</cluster>"
        ),
        [
            "local.conf:1: cluster.name: this attribute cannot be overridden: it must be the same \
             on all nodes; set it in cluster.conf",
            "local.conf:2: cluster.cman.two_node: this attribute cannot be overridden: it must be \
             the same on all nodes; set it in cluster.conf",
            "local.conf:3: cluster.totem: this element cannot be overridden: it must be the same \
             on all nodes; set it in cluster.conf",
            "local.conf:4: cluster.clusternodes: this element cannot be overridden: it must be \
             the same on all nodes; set it in cluster.conf",
        ]
    );
}

#[test]
fn problems_of_both_files_are_reported_together() {
    let wrong = CLUSTER.replace("nodeid=\"1\"", "nodeid=\"one\"");
    let problems = read_both(&wrong, "<cluster>\n<logging debug=\"maybe\"/></cluster>");
    assert_eq!(
        problems.expect_err("both files are invalid"),
        [
            "cluster.conf:5: cluster.clusternodes.clusternode.nodeid: \"one\" is not a number from \
             1 to 4294967295",
            "local.conf:2: cluster.logging.debug: \"maybe\" is not yes, no or trace",
        ]
    );
    let problems =
        read_both(&wrong, "<cluster>\n<rm/></cluster>").expect_err("both files are invalid");
    assert_eq!(problems.len(), 2, "{problems:?}");
    assert!(problems[1].starts_with("local.conf:2: cluster.rm: "), "{problems:?}");
    assert!(refused("<cluster>")[0].starts_with("local.conf:1: "));
    assert!(!refused("<other/>").is_empty());
}

#[test]
fn warnings_show_their_file() {
    let read = read("<cluster>\n<logging typo=\"1\"/></cluster>").expect("usable configuration");
    let warnings: Vec<String> = read.warnings.iter().map(ToString::to_string).collect();
    assert_eq!(
        warnings,
        ["local.conf:2: warning: cluster.logging.typo: logging has no attribute typo; it has no \
          effect"]
    );
}

#[test]
fn node_name_in_the_shared_file_is_ignored() {
    let shared = CLUSTER.replace("<logging debug", "<cman nodename=\"z\"/><logging debug");
    let read = read_both(&shared, "<cluster/>").expect("valid configuration");
    assert_eq!(read.cluster.host_settings.node_name, None);
}

#[test]
fn difference_shows_the_file_of_local_values() {
    let old = read("<cluster/>").expect("valid configuration");
    let new = read("<cluster>\n<logging debug=\"on\"/></cluster>").expect("valid configuration");
    let text = crate::diff::between(&old, &new).to_string();
    assert!(text.contains("local.conf:2: cluster.logging.debug: \"off\" -> \"on\"\n"), "{text}");
}

#[test]
fn many_forbidden_elements_are_reported_quickly() {
    let problems = refused(&format!("<cluster>{}</cluster>", "<rm/>".repeat(50_000)));
    assert_eq!(problems.len(), crate::error::MAX_PROBLEMS + 1);
}

proptest! {
    #[test]
    fn arbitrary_overrides_never_panic(
        bytes in prop::collection::vec(any::<u8>(), 0..300),
    ) {
        let _ = with_overlay("c", CLUSTER.as_bytes(), Some(("l", &bytes)));
    }

    #[test]
    fn overrides_never_change_shared_settings(
        words in prop::collection::vec(
            prop::sample::select(vec![
                "<cluster>", "</cluster>", "<cman nodename=\"a\"/>", "<logging>", "</logging>",
                "<logging_daemon name=\"a\" debug=\"on\"/>", "<logging debug=\"on\"/>", "<rm/>",
            ]),
            0..12,
        ),
    ) {
        let local = format!("<cluster>{}</cluster>", words.concat());
        let read = with_overlay("c", CLUSTER.as_bytes(), Some(("l", local.as_bytes())));
        if let Ok(read) = read {
            prop_assert_eq!(read.cluster.nodes.len(), 1);
            prop_assert_eq!(&read.cluster.name, "x");
        }
    }
}

#[test]
#[ignore = "slow"]
fn many_overrides_are_merged_quickly() {
    let entry = |n: usize| format!("<logging_daemon name=\"d{n}\" debug=\"on\"/>");
    let entries: String = (0..10_000).map(entry).collect();
    let local = format!("<cluster><logging>{entries}{entries}</logging></cluster>");
    assert_eq!(read(&local).expect("valid configuration").cluster.logging.daemons.len(), 10_001);
}
