//! Fencing with agents from Debian and simulated devices: IPMI, a power strip with SNMP, and a
//! storage switch.

use fence::domain::CRASH_GRACE;
use lab::power::{Rack, need};
use lab::{Lab, id};

use super::super::figure;
use super::{QUICK, SWITCH, all_in, conf, is_safe, lab, method, until};

/// Programs for a simulated BMC.
const BMC: [&str; 3] = ["fence_ipmilan", "ipmi_sim", "ipmitool"];

/// Programs for simulated SNMP devices.
const SNMP: [&str; 3] = ["fence_apc_snmp", "snmpd", "snmpget"];

/// Fence devices for the BMCs of these hosts.
fn bmcs(hosts: usize, more: &str) -> String {
    let device = |host: usize| {
        let port = Rack::bmc_port(host);
        format!(
            "<fencedevice name=\"bmc{}\" agent=\"fence_ipmilan\" ipaddr=\"iscsi{}\" \
             ipport=\"{port}\" login=\"fence\" passwd=\"secret\" power_wait=\"0\" {more}/>",
            host + 1,
            hosts + 1
        )
    };
    (0..hosts).map(device).collect()
}

/// Output of `fence_tool check`. Each call takes as long as the slowest device.
fn checked(lab: &Lab) -> String {
    lab.run(0, "fence_tool check").stdout
}

#[test]
#[ignore = "root"]
fn a_lost_node_is_fenced_within_seconds_by_a_slow_bmc() {
    need(&BMC);
    let methods = [1, 2, 3].map(|id| method(&format!("bmc{id}"), ""));
    let lab = lab(&conf(&methods, &bmcs(3, ""), ""));
    let mut rack = Rack::new(&lab);
    for host in 0..3 {
        rack.bmc(host);
        std::fs::write(lab.home(host).dir().join("slow"), "1").expect("the directory is writable");
    }
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);
    let works = "ok      iscsi1 bmc1 bmc1: on\nok      iscsi2 bmc2 bmc2: on\n\
                 ok      iscsi3 bmc3 bmc3: on\n";
    assert_eq!(checked(&lab), works);

    let before = rack.end_daemon(1);
    let (_, safe) = until(&lab, 0, "iscsi2 is proven to have stopped", is_safe(1));
    figure("from the end of a daemon to the proof that its host has stopped", &[safe - before]);
    // The others wait for the restart of the daemon. Its death is detected at once, without the
    // token timeout.
    let after = (safe - before).checked_sub(CRASH_GRACE).expect("they wait");
    assert!(after.as_secs_f64() < 10.0, "{after:?}");

    let before = rack.crash(2);
    let (_, safe) = until(&lab, 0, "iscsi3 is proven to have stopped", is_safe(2));
    figure("from the end of a host to the proof that it has stopped", &[safe - before]);
    assert!((safe - before).as_secs_f64() < 20.0, "{:?}", safe - before);
    all_in(&lab, 3);
    assert_eq!([1, 2].map(|host| rack.stopped_by(host)), [["bmc"], ["bmc"]]);
}

#[test]
#[ignore = "root"]
fn fencing_falls_back_to_the_next_method_or_manual_confirmation() {
    need(&BMC);
    let methods = [
        method("bmc1", ""),
        method("bmc2", "") + &method("switch", "port=\"iscsi2\""),
        method("bmc3", ""),
    ];
    let devices = bmcs(3, "power_timeout=\"2\" login_timeout=\"1\"") + SWITCH;
    let devices = devices.replacen("secret", "guess", 2).replacen("guess", "secret", 1);
    let lab = lab(&conf(&methods, &devices, QUICK));
    let mut rack = Rack::new(&lab);
    (0..3).for_each(|host| rack.bmc(host));
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);
    rack.lose_bmc(2);
    let _ = (rack.off(2), rack.crash(1));
    let (domain, _) = until(&lab, 0, "the fencing of iscsi2 has ended with a proof", |domain| {
        is_safe(1)(domain) && domain.nodes()[&id(1)].work.is_none()
    });
    assert_eq!(rack.stopped_by(1), ["switch"]);
    // The attempt on iscsi3 fails at about the same time, so its record may be the last one.
    let records = domain.history().iter().filter(|record| record.victim == id(1));
    let results: Vec<_> = records.map(|record| (record.method.as_str(), record.stopped)).collect();
    assert_eq!(results, [("switch", true)]);
    let (domain, _) = until(&lab, 0, "the state names what is to be done", |domain| {
        domain.warnings().iter().any(|warning| warning.ends_with("fence_tool confirm iscsi3"))
    });
    assert!(!is_safe(2)(&domain), "it is not assumed to be dead");
    // The script from Debian uses a fixed path.
    let line = "unshare --mount sh -c 'mount -t tmpfs none /run && ln -s \"$CLUSTER_RUN_DIR\" \
                /run/cluster && echo absolutely | fence_ack_manual iscsi3'";
    let output = lab.run(0, line);
    assert!(output.code == Some(0) && output.stdout.ends_with("Done\n"), "{output:?}");
    let (domain, _) = until(&lab, 0, "iscsi3 counts as stopped", is_safe(2));
    assert_eq!(domain.nodes()[&id(2)].how().0, "override");
}

#[test]
#[ignore = "root"]
fn a_power_strip_fences_the_nodes_of_listing_3() {
    need(&SNMP);
    // In the tutorial, both nodes have outlet 1. Here each node has its own.
    let methods = [1, 2]
        .map(|id| format!("<method name=\"1\"><device name=\"nps\" port=\"{id}\"/></method>"));
    let strip = "<fencedevice name=\"nps\" agent=\"fence_apc_snmp\" ipaddr=\"iscsi3\" \
                 community=\"redhat123\"/>";
    let lab = lab(&conf(&methods, strip, QUICK));
    let mut rack = Rack::new(&lab);
    rack.strip();
    rack.on(&[0, 1]);
    all_in(&lab, 2);
    assert_eq!(checked(&lab), "ok      iscsi1 1 nps: on\nok      iscsi2 1 nps: on\n");
    rack.crash(1);
    let _ = until(&lab, 0, "iscsi2 is proven to have stopped", is_safe(1));
    assert_eq!(rack.stopped_by(1), ["strip"]);
    all_in(&lab, 2);
    // The host may rejoin before the agent has ended, and `fence_node` would join that fencing.
    let _ = until(&lab, 0, "the fencing has ended", |domain| domain.nodes()[&id(1)].work.is_none());
    // Manual fencing with the options and the output of the original program.
    let by_hand = lab.run(0, "fence_node -vv iscsi2");
    assert_eq!(
        (by_hand.code, by_hand.stderr.as_str()),
        (
            Some(0),
            "fence iscsi2 dev 0.0 agent fence_apc_snmp result: success\n\
             agent args: port=2 nodename=iscsi2 agent=fence_apc_snmp ipaddr=iscsi3 \
             community=redhat123 \nfence iscsi2 success\n"
        )
    );
    all_in(&lab, 2);
    assert_eq!(rack.stopped_by(1), ["strip", "strip"], "it is not fenced again");
}

/// Creates the storage network: a switch on the host of the devices, with a port for each node.
fn storage(lab: &Lab, nodes: usize) {
    let switch = "ip link add san type bridge && ip link set san up";
    assert_eq!(lab.run(nodes, switch).code, Some(0));
    for host in 0..nodes {
        let net = lab.network(host);
        let line = format!(
            "ip link add san{0} type veth peer name san netns {1} && ip link set san{0} master \
             san up && nsenter --net={1} ip link set san up",
            host + 1,
            net.display()
        );
        let ran = lab.run(nodes, &line);
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
    }
}

#[test]
#[ignore = "root"]
fn a_storage_switch_isolates_a_lost_node_until_it_restarts() {
    need(&SNMP);
    let methods = [1, 2, 3].map(|id| method("san", &format!("port=\"san{id}\"")));
    let switch = "<fencedevice name=\"san\" agent=\"fence_ifmib\" ipaddr=\"iscsi4\" \
                  community=\"redhat123\"/>";
    let lab = lab(&conf(&methods, switch, QUICK));
    storage(&lab, 3);
    let mut rack = Rack::new(&lab);
    rack.snmp("san", "");
    rack.on(&[0, 1, 2]);
    all_in(&lab, 3);
    let has_storage = || lab.run(3, "ip link show san2 | grep -q '[<,]UP[,>]'").code == Some(0);
    assert!(has_storage());
    // The host continues to run after its daemon was killed.
    rack.end_daemon(1);
    let _ = until(&lab, 0, "iscsi2 is proven to be cut off", is_safe(1));
    assert!(!has_storage());
    let _ = rack.off(1);
    rack.on(&[1]);
    all_in(&lab, 3);
    assert!(has_storage(), "the node enables its port before it joins");
}
