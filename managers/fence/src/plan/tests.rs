use super::Plan;

fn plan(text: &str) -> Plan {
    let loaded = confdb::load::xml::load("cluster.conf", text.as_bytes());
    Plan::read(&loaded.tree)
}

const TWO: &str = r#"<cluster name="c" config_version="1"><clusternodes>
  <clusternode name="iscsi1" nodeid="1"><fence>
    <method name="power">
      <device name="nps" port="1"/><device name="nps" port="3" option="OFF"/>
    </method>
    <method name="san"><device name="switch" nodename="other"/></method>
  </fence><unfence><device name="switch" action="on"/></unfence></clusternode>
  <clusternode name="iscsi2" nodeid="2"/>
</clusternodes><fencedevices>
  <fencedevice name="nps" agent="fence_nps" ipaddr="192.168.10.200" passwd="redhat123" empty=""/>
  <fencedevice name="switch" agent="fence_ifmib" option="off"/>
</fencedevices></cluster>"#;

#[test]
fn agent_input_equals_that_of_cman() {
    let plan = plan(TWO);
    let node = plan.by_name("ISCSI1").expect("letter case is ignored");
    let nps = &node.methods[0].devices[0];
    let sent =
        "port=1\nnodename=iscsi1\nagent=fence_nps\nipaddr=192.168.10.200\npasswd=redhat123\n";
    assert_eq!((nps.input(None).as_str(), nps.agent.as_str()), (sent, "fence_nps"));
    assert_eq!(nps.input(Some("off")), format!("{sent}action=off\n"));
}

#[test]
fn an_agent_with_a_password_from_a_script_is_not_verbose() {
    for (password, is_verbose) in
        [("passwd", true), ("passwd_script", false), ("snmp-priv-passwd-script", false)]
    {
        let verbose = format!("verbose=\"1\" verbose_level=\"2\" {password}=");
        let plan = plan(&TWO.replace("passwd=", &verbose));
        let input = plan.by_id(1).expect("it is configured").methods[0].devices[0].input(None);
        assert!(input.contains(password) && input.contains("verbose") == is_verbose, "{input}");
    }
}

#[test]
fn the_old_attribute_option_sets_the_action() {
    let plan = plan(TWO);
    let node = plan.by_id(1).expect("the node is configured");
    assert_eq!(node.methods[0].devices[0].action, None);
    assert_eq!(node.methods[0].devices[1].action.as_deref(), Some("off"));
    let switch = &node.methods[1].devices[0];
    assert_eq!(
        (switch.action.as_deref(), switch.input(None).contains("option")),
        (Some("off"), false)
    );
    // Attributes of the node override those of the device.
    assert_eq!(node.unfence[0].action.as_deref(), Some("on"));
    assert!(switch.input(None).starts_with("nodename=other\n"));
}

#[test]
fn a_node_may_have_no_fence_methods() {
    let plan = plan(TWO);
    assert!(plan.by_id(2).is_some_and(|node| node.methods.is_empty() && node.unfence.is_empty()));
    assert!(plan.by_name("iscsi3").is_none());
}

#[test]
fn a_ninth_device_or_method_is_not_dropped() {
    let devices = "<device name='nps'/>".repeat(9);
    let methods = format!("<method>{devices}</method>").repeat(9);
    let node =
        format!("nodeid='2'><fence>{methods}</fence><unfence>{devices}</unfence></clusternode>");
    let node = plan(&TWO.replace("nodeid=\"2\"/>", &node)).nodes.remove(1);
    assert_eq!([node.methods.len(), node.methods[0].devices.len(), node.unfence.len()], [9; 3]);
}

#[test]
fn a_power_cycle_runs_as_onoff_and_own_attributes_are_not_passed() {
    for (agent, method) in [("fence_ipmilan", "onoff"), ("fence_sbd", "Cycle")] {
        let device = format!("{agent}\" method=\"Cycle\" test_only=\"1\" never_paused=\"1");
        let input =
            plan(&TWO.replace("fence_nps", &device)).nodes[0].methods[0].devices[0].input(None);
        assert!(input.contains(&format!("agent={agent}\nmethod={method}\nipaddr=")), "{input}");
    }
}

#[test]
fn a_device_with_a_corrected_address_is_another_port() {
    let name = |text: &str| plan(text).nodes[0].methods[0].devices[0].port_name();
    assert_eq!(name(TWO), "nps:1:192.168.10.200");
    assert_ne!(name(&TWO.replace(".200", ".201")), name(TWO));
}
