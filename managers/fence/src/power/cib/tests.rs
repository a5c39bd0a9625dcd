use super::{Unusable, read};
use crate::plan::Agents;
use crate::power::trust::Trust;

fn pairs(kind: &str, words: &str) -> String {
    let pairs = words.split('|').filter_map(|it| it.split_once('='));
    let pairs = pairs.map(|(name, value)| format!("<nvpair name='{name}' value='{value}'/>"));
    format!("<{kind}>{}</{kind}>", pairs.collect::<String>())
}

fn device(id: &str, own: &str, meta: &str) -> String {
    let sets = pairs("instance_attributes", own) + &pairs("meta_attributes", meta);
    format!("<primitive id='{id}' class='stonith' type='fence_{id}'>{sets}</primitive>")
}

/// The input for the agent of each trusted device.
fn trusted(properties: &str, resources: &str, levels: &str) -> Result<Vec<String>, Unusable> {
    let text = format!(
        "<configuration><crm_config>{}</crm_config><nodes><node id='1' uname='a'/>\
         <node id='2' uname='b'/></nodes><resources>{resources}</resources>\
         <fencing-topology>{levels}</fencing-topology></configuration>",
        pairs("cluster_property_set", properties)
    );
    let nodes = read(text.as_bytes())?.plan.nodes;
    let methods = nodes.iter().flat_map(|node| Trust::of(node, &Agents::default(), false).methods);
    let methods = methods.collect::<Vec<_>>();
    let devices = methods.iter().flat_map(|method| &method.devices);
    Ok(devices.map(|device| device.input(None).replace('\n', " ")).collect())
}

const TRUST: &str = "trust_status=1";

#[test]
fn ports_follow_from_the_host_map_or_the_host_list() {
    let inputs = |own| trusted("", &format!("<clone>{}</clone>", device("x", own, TRUST)), "");
    let inputs = |own| inputs(own).expect("nothing forbids it");
    let both = ["ip=h port=1 nodename=a ", "ip=h port=2,3 nodename=b "];
    assert_eq!(inputs("ip=h|pcmk_host_map=a:1;b:2,3|pcmk_delay_max=5"), both);
    assert_eq!(inputs("pcmk_host_list=B,c"), ["port=b nodename=b "]);
    assert_eq!(inputs("pcmk_host_list=a|plug=7"), ["plug=7 nodename=a "]);
    assert_eq!(inputs("pcmk_host_list=a|pcmk_host_argument=none"), ["nodename=a "]);
    assert_eq!(inputs("pcmk_host_map=a:1|pcmk_host_argument=uuid"), ["uuid=1 nodename=a "]);
    assert_eq!(inputs("ip=h"), [""; 0], "the device may belong to any node");
}

#[test]
fn only_enabled_devices_with_the_meta_attribute_count() {
    let count = |own, meta| trusted("", &device("x", own, meta), "").map(|it| it.len());
    assert_eq!(count("pcmk_host_list=a", TRUST), Ok(1));
    assert_eq!(count("pcmk_host_list=a|trust_status=1", ""), Ok(0));
    assert_eq!(count("pcmk_host_list=a", "trust_status=1|target-role=Stopped"), Ok(0));
    let ruled = device("x", "pcmk_host_list=a", TRUST).replacen("<nvpair", "<rule/><nvpair", 1);
    assert_eq!(trusted("", &ruled, ""), Ok(Vec::new()));
}

#[test]
fn a_level_needs_all_its_devices() {
    let level = "<fencing-level target='a' index='1' devices='x,y'/>";
    let count = |other: String| {
        trusted("", &(device("x", "pcmk_host_list=a", TRUST) + &other), level).map(|it| it.len())
    };
    assert_eq!(count(device("y", "pcmk_host_list=a", TRUST)), Ok(2));
    assert_eq!(count(device("y", "pcmk_host_list=a", "")), Ok(0));
    assert_eq!(count(String::new()), Ok(0));
}

#[test]
fn nothing_is_trusted_without_fencing_or_with_watchdogs() {
    let x = device("x", "pcmk_host_list=a", TRUST);
    assert_eq!(trusted("stonith-enabled=false", &x, ""), Err(Unusable::FencingDisabled));
    assert_eq!(trusted("fencing-watchdog-timeout=-1", &x, ""), Err(Unusable::Watchdog));
    let usual = trusted("stonith-enabled=true|stonith-watchdog-timeout=0s", &x, "");
    assert_eq!(usual.map(|it| it.len()), Ok(1));
    assert_eq!(trusted("", &(device("sbd", "", "") + &x), ""), Ok(Vec::new()));
    let pattern = "<fencing-level target-pattern='.*' devices='x'/>";
    assert_eq!(trusted("", &x, pattern), Err(Unusable::LevelPatterns));
    let template = x + "<template id='t' class='stonith' type='fence_sbd'/>";
    assert_eq!(trusted("", &template, ""), Err(Unusable::Templates));
    assert_eq!(read(b"").err(), Some(Unusable::Unreadable));
}

#[test]
fn a_hypervisor_or_a_reservation_is_not_trusted() {
    for agent in ["virsh", "vmware_rest", "scsi"] {
        assert_eq!(trusted("", &device(agent, "pcmk_host_list=a", TRUST), ""), Ok(Vec::new()));
    }
}

#[test]
fn a_device_with_unknown_arguments_is_skipped_with_a_warning() {
    let with = |own: &str| device("x", &format!("pcmk_host_list=a|{own}"), TRUST);
    for (resource, why) in [
        (with("password=lrm://"), "its parameter password is stored by cibsecret"),
        (with("pcmk_status_action=monitor"), "pcmk_status_action is not supported"),
        (with("pcmk_future=1"), "pcmk_future is not supported"),
        (with("port=#uname"), "port is not supported"),
        (with("ip=1|ip=2"), "ip has several values"),
        (with("").replacen("<nvpair", "<nvpair id-ref='shared'/><nvpair", 1), "a reference"),
    ] {
        assert_eq!(trusted("", &resource, ""), Ok(Vec::new()), "{why}");
        let text = format!("<configuration>{resource}</configuration>");
        let skipped = Vec::from_iter(read(text.as_bytes()).expect("it is valid").skipped);
        assert!(matches!(&skipped[..], [one] if one.contains(why)), "{skipped:?}");
    }
    let usual = with("pcmk_status_action=status|pcmk_reboot_timeout=90");
    assert_eq!(trusted("", &usual, "").map(|it| it.len()), Ok(1));
}
