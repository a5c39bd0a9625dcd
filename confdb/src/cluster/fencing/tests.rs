use super::super::tests::text;
use crate::load::configuration;

/// Warnings for a configuration with these fence sections for nodes a and b.
fn warnings(a: &str, b: &str, devices: &str) -> Vec<String> {
    let node = |name: &str, id: u32, fence: &str| {
        format!("<clusternode name=\"{name}\" nodeid=\"{id}\"><fence>{fence}</fence></clusternode>")
    };
    let text = text(&format!("<fencedevices>{devices}</fencedevices>"))
        .replace("<clusternode name=\"a\" nodeid=\"1\"/>", &node("a", 1, a))
        .replace("<clusternode name=\"b\" nodeid=\"2\"/>", &node("b", 2, b));
    assert!(text.contains(a) && text.contains(b), "{text}");
    let read = configuration("f", text.as_bytes()).expect("still valid");
    let warnings = read.warnings.into_iter();
    warnings.map(|it| format!("{}; {}", it, it.expected.as_deref().unwrap_or(""))).collect()
}

fn method(device: &str) -> String {
    format!("<method name=\"m\">\n<device name={device}/></method>")
}

#[test]
fn two_nodes_on_one_port_cause_a_warning() {
    let strip = "<fencedevice name=\"s\" agent=\"fence_apc\" ipaddr=\"10.0.0.9\"/>";
    let found =
        warnings(&method("\"s\" port=\"1\""), &method("\"s\" port=\"1\" delay=\"3\""), strip);
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(found[0].contains("device.port: \"a\" uses the same port of this device"));
    assert!(found[0].ends_with("; the port of this node"), "{found:?}");
    let none = Vec::<String>::new();
    assert_eq!(warnings(&method("\"s\" port=\"1\""), &method("\"s\" port=\"2\""), strip), none);
    // The agent finds the node by its name.
    let disk = "<fencedevice name=\"d\" agent=\"fence_scsi\" devices=\"/dev/sdb\"/>";
    assert_eq!(warnings(&method("\"d\""), &method("\"d\""), disk), none);
}

#[test]
fn device_inside_the_node_needs_a_second_method() {
    let devices = "<fencedevice name=\"x\" agent=\"fence_ipmilan\" ipaddr=\"10.0.0.1\"/>\
                   <fencedevice name=\"y\" agent=\"fence_ipmilan\" ipaddr=\"10.0.0.2\"/>\
                   <fencedevice name=\"s\" agent=\"fence_apc\" ipaddr=\"10.0.0.9\"/>";
    let second = method("\"y\"") + &method("\"s\" port=\"2\"");
    let found = warnings(&method("\"x\""), &second, devices);
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(found[0].contains("fence_ipmilan is part of the node"), "{found:?}");
    assert!(found[0].ends_with("; a second method, such as a power strip"), "{found:?}");
}

#[test]
fn misread_fence_attributes_cause_a_warning() {
    let devices = "<fencedevice name=\"s\" agent=\"fence_apc\" ipaddr=\"10.0.0.9\" \
                   method=\"Cycle\"/>\
                   <fencedevice name=\"n\" agent=\"fence_wti\" ipaddr=\"10.0.0.8\"/>";
    let found =
        warnings(&method("\"s\" port=\"1\" option=\"off\""), &method("\"n\" port=\"2\""), devices);
    for end in ["; action", "; no method attribute, so that the agent checks the power state"] {
        assert!(found.iter().any(|it| it.ends_with(end)), "{end}: {found:?}");
    }
}

#[test]
fn fence_method_that_cannot_power_off_is_reported() {
    let devices = "<fencedevice name=\"s\" agent=\"fence_apc_snmp\" ipaddr=\"10.0.0.9\"/>\
                   <fencedevice name=\"p\" agent=\"fence_heuristics_ping\" ping_targets=\"x\"/>\
                   <fencedevice name=\"q\" agent=\"fence_apc\" ipaddr=\"10.0.0.8\" action=\"ON\"/>";
    let works = method("\"s\" port=\"2\"");
    let never = |a: &str| -> Vec<String> {
        let found = warnings(a, &works, devices).into_iter();
        found
            .filter_map(|it| Some(it.split_once("can never stop the node: ")?.1.to_owned()))
            .collect()
    };
    let end = "; a device that switches the node off";
    for (method, why) in [
        (
            method("\"s\" port=\"1\" action=\"on\""),
            "the action \"on\" does not switch the node off",
        ),
        (
            method("\"s\" port=\"1\" option=\"status\""),
            "the action \"status\" does not switch the node off",
        ),
        (method("\"q\" port=\"1\""), "the action \"ON\" does not switch the node off"),
        ("<method name=\"m\"/>".to_owned(), "it has no device"),
        (
            method("\"p\""),
            "fence_heuristics_ping only decides whether the following devices are used",
        ),
    ] {
        assert_eq!(never(&method), [format!("{why}{end}")], "{method}");
    }
    let both = "<method name=\"m\"><device name=\"p\"/><device name=\"s\" port=\"1\"/></method>";
    for method in [both, &method("\"s\" port=\"1\" action=\"off\""), ""] {
        assert_eq!(never(method), Vec::<String>::new(), "{method}");
    }
}

/// Otherwise the services of a running node would start elsewhere.
#[test]
fn a_second_power_supply_that_stays_on_is_reported() {
    let strips = "<fencedevice name=\"s\" agent=\"fence_apc\" ipaddr=\"10.0.0.9\"/>\
                  <fencedevice name=\"t\" agent=\"fence_apc\" ipaddr=\"10.0.0.8\"/>";
    let device = |(name, action): &(&str, &str)| {
        format!("<device name=\"{name}\" port=\"1\" action=\"{action}\"/>")
    };
    let found = |devices: &[(&str, &str)]| {
        let devices: String = devices.iter().map(device).collect();
        let other = method("\"s\" port=\"2\"");
        warnings(&format!("<method name=\"m\">{devices}</method>"), &other, strips)
    };
    let off = [("s", "off"), ("t", "off"), ("s", "on"), ("t", "on")];
    assert_eq!(found(&off), Vec::<String>::new());
    let forgotten = found(&[off[0], off[2], off[3]]);
    assert!(forgotten.len() == 1 && forgotten[0].contains("device[3]: no device"), "{forgotten:?}");
}

#[test]
fn misspelled_agents_and_attributes_are_reported() {
    let devices = "<fencedevice name=\"s\" agent=\"fence_apc_snmp\" ipaddr=\"10.0.0.9\" \
                   comunity=\"private\"/>\
                   <fencedevice name=\"i\" agent=\"fence_ipmiln\" ipadr=\"10.0.0.8\"/>\
                   <fencedevice name=\"m\" agent=\"fence_manual\"/>\
                   <fencedevice name=\"o\" agent=\"fence_own\" rack=\"7\"/>";
    let found = warnings(&method("\"s\" port=\"1\""), &method("\"o\" prot=\"2\""), devices);
    for end in ["; community", "; fence_ipmilan", "; ipaddr", "; port"] {
        assert!(found.iter().any(|it| it.ends_with(end)), "{end}: {found:?}");
    }
    assert!(
        found.iter().any(|it| it.contains("fence_manual does not switch the node off")),
        "{found:?}"
    );
    assert_eq!(found.len(), 5, "{found:?}");
}

#[test]
fn node_without_a_fence_method_is_reported() {
    let strip = "<fencedevice name=\"s\" agent=\"fence_apc\" ipaddr=\"10.0.0.9\"/>";
    let service = format!("{strip}</fencedevices><rm><service name=\"s\"/></rm><fencedevices>");
    let found = warnings(&method("\"s\" port=\"1\""), "", &service);
    assert!(
        found.iter().any(|it| it.contains("clusternode[2]: b has no fence method")),
        "{found:?}"
    );
    assert!(!found.iter().any(|it| it.contains("a has no fence method")), "{found:?}");
    assert_eq!(warnings("", "", strip), Vec::<String>::new(), "no services");
}

#[test]
fn trust_status_without_effect_causes_a_warning() {
    let devices = "<fencedevice name=\"s\" agent=\"fence_apc\" trust_status=\"1\"/>\
                   <fencedevice name=\"d\" agent=\"fence_sbd\"/>";
    let found = |first: String| warnings(&first, &method("\"s\" port=\"2\""), devices);
    assert_eq!(found(method("\"s\" port=\"1\"")), [""; 0]);
    for (first, expected) in [
        (method("\"s\" port=\"1\" trust_status=\"sure\""), "1 or 0"),
        (method("\"s\" port=\"1\"") + &method("\"d\""), "no trust_status, or no watchdog"),
        (method("\"s\" port=\"1\" trust-status=\"0\""), "trust_status"),
        (method("\"s\" port=\"2\" trust_status=\"0\""), "the port of this node"),
    ] {
        let found = found(first);
        assert!(found.iter().any(|it| it.contains(expected)), "{expected}: {found:?}");
    }
}

#[test]
fn trust_status_causes_a_warning_where_off_is_no_proof() {
    for (device, own, expected) in [
        ("agent='fence_virsh'", "", "fence_virsh can mean that the guest has migrated"),
        ("agent='/usr/sbin/fence_vmware_rest'", "", "can mean that the machine is suspended"),
        ("agent='fence_scsi'", "", "has no key"),
        ("agent='fence_apc'", "agent='fence_pve'", "of fence_pve"),
        ("agent='fence_hpblade' missing_as_off='0'", "", "with missing_as_off"),
        ("agent='my_agent'", "missing-as-off='1'", "with missing_as_off"),
    ] {
        let devices = format!("<fencedevice name='s' trust_status='1' {device}/>");
        let first = method(&format!("'s' port='1' {own}"));
        let mut found = warnings(&first, &method("'s' port='2' trust_status='0'"), &devices);
        found.retain(|it| it.contains("trust_status is ignored"));
        assert!(matches!(&found[..], [one] if one.contains(expected)), "{device}: {found:?}");
    }
}

#[test]
fn a_ninth_method_or_device_violates_the_schema() {
    let devices = |count| "<device name='s'/>".repeat(count);
    let lists = |count| {
        [
            format!("<fence><method name='m'>{}</method></fence>", devices(count)),
            format!("<fence>{}</fence>", method("'s'").repeat(count)),
            format!("<unfence>{}</unfence>", devices(count)),
        ]
    };
    for (count, expected) in [(8, None), (9, Some(crate::Severity::Schema))] {
        for list in lists(count) {
            let node = format!("<clusternode name='a' nodeid='1'>{list}</clusternode>");
            let text = text("<fencedevices><fencedevice name='s' agent='x'/></fencedevices>")
                .replace("<clusternode name=\"a\" nodeid=\"1\"/>", &node);
            let read = configuration("f", text.as_bytes()).expect("a node still starts");
            let found = read.warnings.iter().find(|it| it.what.contains("more than 8"));
            assert_eq!(found.map(|it| it.severity), expected, "{list}");
        }
    }
}
