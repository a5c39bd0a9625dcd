use super::{Cause, can_prove, of_methods};
use crate::tree::Tree;

const DEVICES: &str = "<fencedevice name='strip' agent='fence_apc' ipaddr='10.0.0.9'/>\
                       <fencedevice name='alias' agent='fence_apc' ip='10.0.0.9'/>\
                       <fencedevice name='snmp' agent='fence_apc_snmp' ip='10.0.0.9'/>\
                       <fencedevice name='xvm' agent='fence_xvm'/>\
                       <fencedevice name='ilo' agent='fence_ilo' hostname='ilo1'/>\
                       <fencedevice name='keys' agent='fence_scsi'/>\
                       <fencedevice name='other' agent='fence_apc' ip='10.0.0.8'/>\
                       <fencedevice name='bmc' agent='fence_ipmilan' ip='10.0.0.1'/>\
                       <fencedevice name='dummy' agent='/usr/sbin/fence_dummy'/>\
                       <fencedevice name='none' agent='/bin/true'/>\
                       <fencedevice name='disk' agent='fence_sbd' devices='/dev/sdb'/>";

/// Nodes a and b. `|` separates the methods of a node, and `+` the devices of a method.
fn cluster(a: &str, b: &str) -> Tree {
    let node = |name: &str, methods: &str| {
        let methods = methods.replace('+', "/><device name=");
        let methods = methods.replace('|', "/></method><method><device name=");
        format!(
            "<clusternode name='{name}'><fence><method><device name={methods}/></method></fence>\
             </clusternode>"
        )
    };
    let text = format!(
        "<cluster><clusternodes>{}{}</clusternodes><fencedevices>{DEVICES}</fencedevices>\
         </cluster>",
        node("a", a),
        node("b", b)
    );
    crate::load::xml::load("cluster.conf", text.as_bytes()).tree
}

fn cause(a: &str, b: &str, is_guest: bool) -> Option<Cause> {
    of_methods(&cluster(a, b), is_guest).remove(0).1.map(|flaw| flaw.cause)
}

#[test]
fn a_shared_port_gives_no_proof_for_either_node() {
    let shared = Some(Cause::SharedPort("b".to_owned()));
    for b in [
        "'strip' port='1'",
        "'strip' plug='1' power_wait='5'",
        "'alias' port='1'",
        "'strip' port='01' login='b' secure='1' passwd-script='/p'",
        "'snmp' port='1' snmp_version='2c'",
    ] {
        assert_eq!(cause("'strip' port='1'", b, false), shared, "{b}");
        assert!(!can_prove(&cluster("'strip' port='1'", b), "b", false), "{b}");
    }
    for device in ["'bmc'", "'ilo'", "'xvm' domain='a'"] {
        assert_eq!(cause(device, device, false), Some(Cause::SharedDevice("b".to_owned())));
    }
    assert_eq!(cause("'xvm' domain='a'", "'xvm' domain='b'", false), None);
    for b in [
        "'strip' port='2'",
        "'other' port='1'",
        "'strip' port='1' switch='2'",
        "'strip' port='1' own_bank='2'",
    ] {
        assert_eq!(cause("'strip' port='1'", b, false), None, "{b}");
    }
    assert_eq!(cause("'disk'", "'disk'", false), None, "the agent finds the node by its name");
}

#[test]
fn a_simulated_device_counts_only_in_a_test() {
    assert_eq!(cause("'dummy'", "'bmc'", false), Some(Cause::Simulated));
    assert_eq!(cause("'none'", "'bmc'", false), Some(Cause::Simulated));
    assert_eq!(cause("'dummy' test_only='0'", "'bmc'", false), Some(Cause::Simulated));
    assert_eq!(cause("'dummy' test_only='1'", "'bmc'", false), None);
    assert_eq!(cause("'dummy'+'strip' port='1'", "'bmc'", false), None);
}

#[test]
fn the_watchdog_of_a_guest_counts_only_if_it_is_never_paused() {
    for device in ["'watchdog'", "'disk'"] {
        assert_eq!(cause(device, "'bmc'", false), None);
        assert_eq!(cause(device, "'bmc'", true), Some(Cause::PausedGuest));
        assert_eq!(cause(&format!("{device} never_paused='1'"), "'bmc'", true), None);
    }
}

#[test]
fn a_device_that_only_cuts_a_node_off_counts_only_on_request() {
    for device in ["'keys'", "'strip' port='1' network_fencing='1'"] {
        assert_eq!(cause(device, "'bmc'", false), Some(Cause::KeepsRunning));
        assert_eq!(cause(&format!("{device} cut_off_suffices='1'"), "'bmc'", false), None);
        assert_eq!(cause(&format!("{device}+'other' port='1'"), "'bmc'", false), None);
    }
}

#[test]
fn an_outlet_that_is_only_switched_on_spoils_its_method() {
    let off = "'strip' port='1' action='off' power_wait='5'";
    let cause = |on: &str| cause(&format!("{off}+{on} action='on'"), "'disk'", false);
    assert_eq!(cause("'other' port='1'"), Some(Cause::StaysOn));
    assert_eq!(cause("'strip' port='1'"), None);
    assert_eq!(cause("'bmc'"), None, "a BMC only starts the machine again");
}

#[test]
fn one_method_without_a_flaw_is_enough() {
    let tree = cluster("'dummy'|'strip' port='1'", "'dummy'|'bmc' action='on'");
    assert_eq!(["a", "b", "c"].map(|node| can_prove(&tree, node, false)), [true, false, false]);
}
