use std::fs;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::trust::{Trust, is_ambiguous};
use super::{QUERY_INTERVAL, are_off, wait_until_off};
use crate::plan::{Agents, Device, Method, NodePlan, Plan};
use crate::tools::check::Checked;

fn node(methods: &str) -> NodePlan {
    let text = format!(
        "<cluster><clusternodes><clusternode name=\"a\" nodeid=\"1\"><fence>{methods}</fence>\
         </clusternode></clusternodes><fencedevices>\
         <fencedevice name=\"left\" agent=\"fence_apc\" trust_status=\"1\"/>\
         <fencedevice name=\"right\" agent=\"fence_apc\"/>\
         <fencedevice name=\"host\" agent=\"fence_virsh\" trust_status=\"1\"/>\
         <fencedevice name=\"disk\" agent=\"fence_sbd\"/></fencedevices></cluster>"
    );
    Plan::read(&confdb::load::xml::load("cluster.conf", text.as_bytes()).tree).nodes.remove(0)
}

fn configured(node: &NodePlan) -> Vec<Method> {
    Trust::of(node, &Agents::default(), false).methods
}

fn passed(node: &NodePlan, found: &[Checked]) -> Option<NodePlan> {
    super::passed(node, Trust::of(node, &Agents::default(), false), found)
}

fn method(devices: &[&str]) -> String {
    let devices: String = devices.iter().map(|it| format!("<device name={it}/>")).collect();
    format!("<method name=\"m\">{devices}</method>")
}

#[test]
fn a_method_is_trusted_if_all_its_devices_are() {
    let count = |devices: &[&str]| configured(&node(&method(devices))).len();
    assert_eq!(count(&["'left'"]), 1);
    assert_eq!(count(&["'left'", "'right'"]), 0);
    assert_eq!(count(&["'left'", "'right' trust_status='yes'"]), 1);
    assert_eq!(count(&["'left' trust_status='0'"]), 0, "the node overrides the device");
    assert_eq!(count(&["'left' action='on'"]), 0, "it switches nothing off");
    assert_eq!(count(&["'right' trust_status='01'"]), 1, "as the validation reads it");
    assert_eq!(count(&[]), 0);
}

#[test]
fn one_device_whose_off_is_no_proof_spoils_its_method_only() {
    let count = |methods: String| configured(&node(&methods)).len();
    assert_eq!(count(method(&["'host'"])), 0);
    assert_eq!(count(method(&["'left'", "'host'"])), 0);
    assert_eq!(count(method(&["'left' missing_as_off='0'"])), 0);
    assert_eq!(count(method(&["'host'"]) + &method(&["'left'"])), 1);
}

#[test]
fn the_bmc_of_a_guest_and_snmp_strips_are_not_trusted_and_are_checked_often() {
    for (attributes, is_guest, is_trusted) in [
        ("agent='fence_ipmilan'", false, true),
        ("agent='fence_ipmilan'", true, false),
        ("agent='fence_redfish'", true, false),
        ("agent='fence_redfish' never_paused='1'", true, true),
        ("agent='fence_gce'", true, true),
        ("agent='fence_apc_snmp'", false, false),
        ("missing_as_off='1'", false, false),
    ] {
        let (node, agents) = (node(&method(&[&format!("'left' {attributes}")])), Agents::default());
        let trusted = Trust::of(&node, &agents, is_guest).methods;
        assert_eq!(!trusted.is_empty(), is_trusted, "{attributes}");
        let is_ambiguous = is_ambiguous(&node.methods[0].devices[0], &agents, is_guest);
        assert_eq!(is_ambiguous, !is_trusted, "{attributes}");
    }
}

#[test]
fn a_node_with_a_watchdog_is_never_removed_early() {
    for fallback in ["'watchdog'", "'disk'"] {
        assert_eq!(configured(&node(&(method(&["'left'"]) + &method(&[fallback])))), []);
    }
}

#[test]
fn only_a_port_that_has_passed_its_check_counts() {
    let node = node(&method(&["'left'"]));
    let (name, method) = (node.name.clone(), "m".to_owned());
    let on = Checked { node: name, method, works: true, checked: true, ..Checked::default() };
    assert_eq!(passed(&node, std::slice::from_ref(&on)).as_ref(), Some(&node));
    assert_eq!(passed(&node, &[]), None);
    assert_eq!(passed(&node, &[Checked { works: false, ..on.clone() }]), None);
    assert_eq!(passed(&node, &[Checked { checked: false, ..on }]), None);
}

#[test]
fn the_agent_does_not_receive_the_attribute() {
    let input = node(&method(&["'left'"])).methods[0].devices[0].input(None);
    assert_eq!(input, "nodename=a\nagent=fence_apc\n");
}

#[tokio::test]
async fn a_host_is_off_only_if_every_device_says_so() {
    // The shell executes the input of the agent, whose first line ends it with this status.
    let device = |status: &u8| {
        let arguments = vec![("x".to_owned(), format!("; exit {status}"))];
        Device { name: String::new(), agent: "sh".to_owned(), arguments, action: None }
    };
    let (off, on) = (Some(true), Some(false));
    for (statuses, is_off) in [([2, 2], off), ([2, 0], on), ([0, 2], on), ([2, 1], None)] {
        assert_eq!(are_off(&statuses.each_ref().map(device)).await.ok(), is_off, "{statuses:?}");
    }
}

/// A device that accepts one login, and keeps it unless the agent logs out. It appends a line to
/// the file `calls` for each answer.
fn single_login(dir: &std::path::Path) -> [Device; 1] {
    let name = dir.display().to_string();
    let script =
        format!("; cd {name}; mkdir login || exit 1; sleep 0.5; echo >>calls; rmdir login");
    let arguments = vec![("x".to_owned(), script)];
    [Device { name, agent: "sh".to_owned(), arguments, action: None }]
}

#[tokio::test]
#[ignore = "slow"]
async fn a_cancelled_request_logs_out_before_the_next_one_begins() {
    let dir = tempfile::tempdir().unwrap();
    let devices = single_login(dir.path());
    let logged_in = async {
        while !dir.path().join("login").exists() && !dir.path().join("calls").exists() {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        _ = are_off(&devices) => {}
        () = logged_in => {}
    }
    assert_eq!(are_off(&devices).await, Ok(false));
    assert_eq!(fs::read(dir.path().join("calls")).unwrap().len(), 2);
}

#[tokio::test]
#[ignore = "slow"]
async fn no_request_begins_shortly_before_the_token_timeout() {
    let dir = tempfile::tempdir().unwrap();
    let devices = single_login(dir.path());
    let lost = Instant::now() + QUERY_INTERVAL + Duration::from_millis(400);
    timeout(lost - Instant::now(), wait_until_off("a", &devices, lost)).await.unwrap_err();
    // This request waits for all earlier ones.
    assert_eq!(are_off(&devices).await, Ok(false));
    assert_eq!(fs::read(dir.path().join("calls")).unwrap().len(), 2);
}
