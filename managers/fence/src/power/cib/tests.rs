use super::{Unusable, read};
use crate::power::configured;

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
    let methods = read(text.as_bytes())?.nodes.iter().flat_map(configured).collect::<Vec<_>>();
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
fn nothing_is_trusted_where_a_wrong_report_could_stay_uncorrected() {
    let x = device("x", "pcmk_host_list=a", TRUST);
    assert_eq!(trusted("stonith-enabled=false", &x, ""), Err(Unusable::FencingDisabled));
    assert_eq!(trusted("fencing-watchdog-timeout=-1", &x, ""), Err(Unusable::Watchdog));
    let usual = trusted("stonith-enabled=true|stonith-watchdog-timeout=0s", &x, "");
    assert_eq!(usual.map(|it| it.len()), Ok(1));
    assert_eq!(trusted("", &(device("sbd", "", "") + &x), ""), Ok(Vec::new()));
    let pattern = "<fencing-level target-pattern='.*' devices='x'/>";
    assert_eq!(trusted("", &x, pattern), Err(Unusable::LevelPatterns));
    assert_eq!(read(b"").err(), Some(Unusable::Unreadable));
}
