use std::collections::BTreeMap;

use super::super::tests::{iscsi1, resolved};
use super::super::{Overrides, settings};
use super::*;

fn keys(text: &str) -> BTreeMap<String, Value> {
    let users = Users { uids: [108].into(), gids: [112, 113].into() };
    let read = confdb::load::configuration("cluster.conf", text.as_bytes()).unwrap();
    let me = iscsi1("192.168.10.11");
    let settings = settings(&read.cluster, &me, &resolved(), &Overrides::default()).unwrap();
    settings.showing(&read.tree, &read.cluster, &users).shown.keys.into_iter().collect()
}

fn with(sections: &str) -> BTreeMap<String, Value> {
    keys(&format!(
        "<cluster name=\"iscsicluster\" config_version=\"5\"><cman two_node=\"1\" \
         expected_votes=\"1\"/><clusternodes><clusternode name=\"iscsi1\" votes=\"1\" \
         nodeid=\"1\"/><clusternode name=\"iscsi2\" votes=\"1\" nodeid=\"2\"/></clusternodes>\
         {sections}</cluster>"
    ))
}

#[test]
fn listing1_has_all_keys_that_cluster_managers_read() {
    let keys = with("");
    let expected = [
        ("logging.debug", Value::from("off")),
        ("nodelist.local_node_pos", Value::U32(0)),
        ("nodelist.node.0.name", Value::from("iscsi1")),
        ("nodelist.node.0.nodeid", Value::U32(1)),
        ("nodelist.node.0.quorum_votes", Value::U32(1)),
        ("nodelist.node.0.ring0_addr", Value::from("192.168.10.11")),
        ("nodelist.node.1.name", Value::from("iscsi2")),
        ("nodelist.node.1.nodeid", Value::U32(2)),
        ("nodelist.node.1.ring0_addr", Value::from("192.168.10.12")),
        ("quorum.expected_votes", Value::U32(1)),
        ("quorum.provider", Value::from("corosync_votequorum")),
        ("quorum.two_node", Value::U8(1)),
        ("totem.cluster_name", Value::from("iscsicluster")),
        ("totem.config_version", Value::U64(5)),
        ("totem.interface.0.bindnetaddr", Value::from("192.168.10.11")),
        ("totem.interface.0.mcastaddr", Value::from("239.192.181.106")),
        ("totem.interface.0.mcastport", Value::U16(5405)),
        ("totem.interface.0.ttl", Value::U8(1)),
        ("totem.nodeid", Value::U32(1)),
        ("totem.token", Value::U32(10_000)),
        ("totem.transport", Value::from("udp")),
        ("totem.version", Value::U32(2)),
    ];
    for (name, value) in expected {
        assert_eq!(keys.get(name), Some(&value), "{name}");
    }
    assert!(!keys.contains_key("nodelist.node.2.nodeid"));
    assert!(keys.keys().all(|name| is_name(name)));
}

#[test]
fn elements_for_the_managers_are_counted() {
    let keys = with(
        "<fencedevices><fencedevice name=\"strip\" agent=\"fence_apc\" password=\"secret\"/>\
         </fencedevices><rm><resources/><service name=\"www\"/><vm name=\"build\"/></rm>",
    );
    let counts = [FENCE_DEVICES, SERVICES].map(|name| keys.get(name).cloned());
    assert_eq!(counts, [Some(Value::U32(1)), Some(Value::U32(2))]);
    assert_eq!(with("")[SERVICES], Value::U32(0));
}

#[test]
fn keys_of_sections_have_the_types_that_clients_expect() {
    let keys = with(
        "<totem token=\"3000\" key=\"secret\" rrp_problem_count_threshold=\"20\"/>\
         <logging debug=\"on\" logfile=\"/var/log/x.log\"><logging_daemon name=\"corosync\"/>\
         </logging><quorum><device model=\"net\" votes=\"1\" timeout=\"7000\"><net \
         host=\"witness\" algorithm=\"ffsplit\"/></device></quorum>",
    );
    let expected = [
        ("totem.token", Value::U32(3000)),
        ("totem.rrp_problem_count_threshold", Value::U32(20)),
        ("logging.debug", Value::from("on")),
        ("logging.logfile", Value::from("/var/log/x.log")),
        ("logging.to_syslog", Value::from("yes")),
        ("quorum.device.model", Value::from("net")),
        ("quorum.device.votes", Value::U32(1)),
        ("quorum.device.timeout", Value::U32(7000)),
        ("quorum.device.net.host", Value::from("witness")),
        ("quorum.device.net.algorithm", Value::from("ffsplit")),
    ];
    for (name, value) in expected {
        assert_eq!(keys.get(name), Some(&value), "{name}");
    }
    let secret = |value: &Value| *value == Value::from("secret");
    assert!(!keys.values().any(secret), "the key is not shown");
}

#[test]
fn interfaces_of_a_corosync_conf_have_the_addresses_of_its_nodelist() {
    let node = |id: u32| {
        let link1 = format!("ring1_addr: 10.1.1.{id}");
        format!("node {{\n nodeid: {id}\n name: iscsi{id}\n ring0_addr: iscsi{id}\n {link1}\n }}\n")
    };
    let interface = "interface {\n linknumber: 1\n bindnetaddr: 10.1.1.0\n }\n";
    let nodes = node(1) + &node(2);
    let keys = keys(&format!("totem {{\n version: 2\n {interface}}}\nnodelist {{\n{nodes}}}\n"));
    for (name, address) in [("0", "iscsi1"), ("1", "10.1.1.1")] {
        let name = format!("totem.interface.{name}.bindnetaddr");
        assert_eq!(keys.get(&name), Some(&Value::from(address)), "{name}");
    }
}

#[test]
fn the_timeout_of_a_quorum_device_defaults_to_the_token_timeout() {
    let device = "<quorum><device model=\"net\"/></quorum>";
    let keys = with(&format!("<totem token=\"3000\"/>{device}"));
    assert_eq!(keys.get("quorum.device.timeout"), Some(&Value::U32(3000)));
    assert_eq!(with("").get("quorum.device.timeout"), None);
}

#[test]
fn configured_users_and_groups_have_uidgid_keys() {
    let keys = with("");
    for name in ["uidgid.config.uid.108", "uidgid.config.gid.112", "uidgid.config.gid.113"] {
        assert_eq!(keys.get(name), Some(&Value::U8(1)), "{name}");
    }
}

#[test]
fn the_configured_device_timeout_takes_precedence_over_quorum_dev_poll() {
    let device = "<quorum><device model=\"net\" timeout=\"3000\"/></quorum>";
    let keys = with(&format!("<totem token=\"1000\"/><cman quorum_dev_poll=\"500\"/>{device}"));
    assert_eq!(keys.get("quorum.device.timeout"), Some(&Value::U32(3000)));
    assert!(keys.contains_key("quorum.device.votes"), "default value");
}

#[test]
fn every_user_can_see_that_there_is_a_witness() {
    let key = witness::MAP_KEY;
    let text = "<cluster name=\"iscsicluster\" config_version=\"5\"><clusternodes><clusternode \
                name=\"iscsi1\" nodeid=\"1\"/><clusternode name=\"iscsi2\" nodeid=\"2\"/>\
                </clusternodes><witness url=\"s3://bucket/path\"/></cluster>";
    assert_eq!(keys(text).get(key), Some(&Value::U32(1)));
    assert_eq!(with("").get(key), None);
}
