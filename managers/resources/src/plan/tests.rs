use std::time::Duration;

use super::{FailureScope, Plan, Recovery};
use crate::backend::ResourceBackend;
use crate::order::Layout;
use crate::types::Types;

/// Parses this `<rm>` section in a cluster of two nodes.
pub(crate) fn plan(rm: &str) -> Plan {
    let text = format!(
        "<cluster name=\"c\" config_version=\"1\"><clusternodes><clusternode name=\"iscsi1\" \
         nodeid=\"1\"/><clusternode name=\"iscsi2\" nodeid=\"2\"/></clusternodes>\n<rm>{rm}</rm>\
         </cluster>"
    );
    let loaded = confdb::load::xml::load("cluster.conf", text.as_bytes());
    assert!(loaded.well_formed, "{:?}", loaded.problems);
    Plan::read(&loaded.tree, &Types::new())
}

/// A configuration for rgmanager, with failover domains and nested resources.
const LISTING_7: &str = r#"
  <failoverdomains>
    <failoverdomain name="www-domain" ordered="0" restricted="0" nofailback="1">
      <failoverdomainnode name="iscsi1" priority="2"/>
      <failoverdomainnode name="iscsi2" priority="1"/>
    </failoverdomain>
  </failoverdomains>
  <resources>
    <script file="/etc/init.d/httpd" name="httpd"/>
    <fs device="/dev/vdb1" force_fsck="0" force_unmount="1" self_fence="1" fstype="ext3"
        mountpoint="/var/www/html/" name="docroot"/>
    <ip address="192.168.10.100" monitor_link="1"/>
  </resources>
  <service autostart="1" domain="www-domain" name="www">
    <ip ref="192.168.10.100"/>
    <fs ref="docroot">
      <script ref="httpd"/>
    </fs>
  </service>"#;

fn order(plan: &Plan, stops: bool) -> Vec<String> {
    let layout = Layout::new(&plan.services[0].root);
    let all = layout.subtree(0);
    let order = if stops { layout.stops(&all) } else { all.into_iter().collect() };
    order.into_iter().map(|place| layout.resource(place).id()).collect()
}

fn given(means: &ResourceBackend) -> String {
    let ResourceBackend::Ocf { agent, parameters } = means else { return format!("{means:?}") };
    let pairs = parameters.iter().map(|(name, value)| format!(" {name}={value}"));
    agent.clone() + &pairs.collect::<String>()
}

#[test]
fn listing_7_starts_disk_server_and_address_in_order() {
    let plan = plan(LISTING_7);
    assert_eq!(plan.warnings, []);
    let domain = plan.domain(&plan.services[0].policy).expect("the domain exists");
    assert!(domain.nofailback && !domain.ordered && !domain.restricted);
    assert_eq!(domain.nodes, [("iscsi1".to_owned(), 0), ("iscsi2".to_owned(), 0)]);
    let starts = ["service:www", "fs:docroot", "script:httpd", "ip:192.168.10.100"];
    assert_eq!(order(&plan, false), starts);
    let stops = ["ip:192.168.10.100", "script:httpd", "fs:docroot", "service:www"];
    assert_eq!(order(&plan, true), stops);
    let [ip, fs] = plan.services[0].root.children.as_slice() else { panic!("{plan:?}") };
    assert_eq!(given(&ip.means), "heartbeat:IPaddr2 ip=192.168.10.100 run_arping=true");
    let ran = &plan.services[0].as_it_ran().root.children[0].means;
    assert_eq!(given(ran), "heartbeat:IPaddr2 ip=192.168.10.100");
    assert_eq!(
        given(&fs.means),
        "heartbeat:Filesystem device=/dev/vdb1 force_unmount=safe directory=/var/www/html/ \
         fstype=ext3"
    );
    assert_eq!(fs.children[0].attributes.get("service_name"), Some("www"));
    let policy = &plan.service("www").expect("the prefix is optional").policy;
    assert_eq!((policy.recovery, policy.max_restarts), (Recovery::Restart, 0));
    assert!(policy.autostart && !policy.exclusive && policy.fence_on_failed_stop);
    assert_eq!(policy.start_limit, Duration::from_secs(900 + 300 + 20));
}

#[test]
fn typing_errors_are_reported_with_a_correction() {
    let text = LISTING_7.replace("fstype", "fsytpe").replace("force_unmount", "force_umount");
    let warnings = plan(&text).warnings;
    let text: Vec<String> = warnings.iter().map(ToString::to_string).collect();
    assert_eq!(
        text,
        [
            "line 11: resources.fs.force_umount: fs has no attribute force_umount; it has no \
             effect (expected: force_unmount)",
            "line 11: resources.fs.fsytpe: fs has no attribute fsytpe; it has no effect \
             (expected: fstype)",
        ]
    );
    let plan = plan(&LISTING_7.replace("address=\"192.168.10.100\"", "address=\"\""));
    assert!(plan.warnings[0].to_string().starts_with("line 13: resources.ip.address: "));
    let ResourceBackend::Missing(why) = &plan.services[0].root.children[0].means else {
        panic!("{plan:?}")
    };
    assert_eq!(why, "there is no ip of this name in <resources>");
}

#[test]
fn policy_attributes_are_parsed() {
    let plan = plan(
        "<service name=\"db\" autostart=\"No\" exclusive=\"2\" recovery=\"Restart-Disable\" \
         max_restarts=\"3\" restart_expire_time=\"5m\" priority=\"7\" hardrecovery=\"0\"/>\
         <service name=\"www\" depend=\"db\" depend_mode=\"soft\" with=\"vm:guest\" \
         apart_from=\"a, vm:b\"/><vm name=\"guest\"/>",
    );
    let names: Vec<&str> = plan.services.iter().map(|service| service.name.as_str()).collect();
    assert_eq!(names, ["service:db", "service:www", "vm:guest"]);
    let db = &plan.services[0].policy;
    assert!(!db.autostart && db.exclusive && !db.fence_on_failed_stop);
    assert_eq!((db.recovery, db.max_restarts, db.priority), (Recovery::RestartDisable, 3, 7));
    assert_eq!(db.restart_expire, Duration::from_secs(300));
    let www = &plan.services[1].policy;
    assert_eq!((www.depend.as_deref(), www.depend_hard), (Some("service:db"), false));
    assert_eq!(www.with.as_deref(), Some("vm:guest"));
    assert_eq!(www.apart_from, ["service:a", "vm:b"]);
    let guest = given(&plan.services[2].root.means);
    assert!(guest.starts_with("heartbeat:VirtualDomain config=/etc/libvirt/qemu/guest.xml "));
}

/// A node is fenced after a failed stop by default, and an explicit setting overrides that.
#[test]
fn fencing_after_a_failed_stop_can_be_disabled() {
    let fences = |service: &str, own: &str| {
        let fs = format!("<fs name=\"a\" device=\"/dev/a\" mountpoint=\"/a\" {own}/>");
        let text =
            format!("<service name=\"s\" {service}>{fs}<ip address=\"10.0.0.1\"/></service>");
        plan(&text).services[0].policy.fence_on_failed_stop
    };
    for (service, own, expected) in [
        ("", "", true),
        ("", "self_fence=\"\"", true),
        ("", "self_fence=\"0\"", false),
        ("", "self_fence=\"off\"", false),
        ("", "self_fence=\"never\"", false),
        ("", "self_fence=\"1\"", true),
        ("hardrecovery=\"0\"", "", false),
        ("hardrecovery=\"0\"", "self_fence=\"yes\"", true),
        ("hardrecovery=\"1\"", "self_fence=\"0\"", true),
    ] {
        assert_eq!(fences(service, own), expected, "{service} {own}");
    }
    for disk in [
        "<lvm name=\"v\" vg_name=\"v\" self_fence=\"0\"/>",
        "<netfs name=\"n\" host=\"h\" export=\"/e\" mountpoint=\"/n\" self_fence=\"0\"/>",
        "<clusterfs name=\"c\" device=\"/dev/c\" mountpoint=\"/c\" self_fence=\"0\"/>",
    ] {
        let plan = plan(&format!("<service name=\"s\">{disk}</service>"));
        assert!(!plan.services[0].policy.fence_on_failed_stop, "{disk}");
    }
}

#[test]
fn actions_and_failure_scopes_can_be_overridden() {
    let plan = plan(
        "<resources><script name=\"a\" file=\"/a\"><action name=\"stop\" timeout=\"9\"/></script>\
         </resources><service name=\"s\"><script ref=\"a\" __independent_subtree=\"1\" \
         __max_restarts=\"2\" __restart_expire_time=\"1h\"><action name=\"monitor\" depth=\"*\" \
         interval=\"5\"/></script><ip address=\"10.0.0.1/24\" __independent_subtree=\"2\" \
         __max_failures=\"3\"/></service>",
    );
    let [script, ip] = plan.services[0].root.children.as_slice() else { panic!("{plan:?}") };
    assert_eq!(script.limit("stop"), Duration::from_secs(9));
    let status = script.actions.iter().find(|action| action.name == "status");
    assert_eq!(status.map(|it| it.interval), Some(Duration::from_secs(5)));
    let FailureScope::Subtree(bound) = script.stake else { panic!("{script:?}") };
    assert_eq!((bound.most, bound.within), (2, Duration::from_secs(3600)));
    assert_eq!((ip.stake, ip.patience.most), (FailureScope::Spare, 3));
    assert_eq!(given(&ip.means), "heartbeat:IPaddr2 ip=10.0.0.1 cidr_netmask=24 run_arping=true");
}

#[test]
fn unusable_resources_are_kept_and_reported() {
    let missing = |rm: &str| {
        let plan = plan(&format!("<service name=\"s\">{rm}</service>"));
        let ResourceBackend::Missing(why) = &plan.services[0].root.children[0].means else {
            panic!("{plan:?}")
        };
        let text = plan.warnings.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
        (why.clone(), text)
    };
    let (why, text) = missing("<scritp name=\"a\" file=\"/a\"/>");
    assert_eq!(why, "there is no type scritp, nor an agent of that name: write script");
    assert!(text.ends_with("(expected: script)"), "{text}");
    assert_eq!(missing("<script name=\"a\"/>").0, "its file is not given in cluster.conf");
    assert_eq!(missing("<ip ref=\"10.0.0.1\"/>").0, "there is no ip of this name in <resources>");
    let (why, _) = missing("<netfs name=\"n\" host=\"h\" export=\"/e\" mountpoint=\"\"/>");
    assert_eq!(why, "its mountpoint is not given in cluster.conf");
}

#[test]
fn an_address_is_part_of_one_service_only() {
    let plan = plan(
        "<resources><ip address=\"10.0.0.1/24\"/></resources>\
         <service name=\"a\"><ip ref=\"10.0.0.1\"/></service>\
         <service name=\"b\"><ip ref=\"10.0.0.1/24\"/></service>",
    );
    let means = |at: usize| &plan.services[at].root.children[0].means;
    assert!(matches!(means(0), ResourceBackend::Ocf { .. }), "{plan:?}");
    assert_eq!(
        *means(1),
        ResourceBackend::Missing("ip 10.0.0.1/24 is part of a already".to_owned())
    );
}

/// Releases up to 0.2.0 ran both services. An upgrade must not stop one of them.
#[test]
fn a_disk_in_two_services_is_reported_and_both_still_run() {
    let disk = |name: &str| {
        format!("<fs name=\"{name}\" device=\"/dev/vdb1\" mountpoint=\"/srv/{name}\"/>")
    };
    let address = |text: &str| format!("<ip address=\"{text}\"/>");
    for (one, other) in [
        (disk("x"), disk("y")),
        (address("10.0.0.1/24"), address("10.0.0.1")),
        (address("FD00:0::1/64"), address("fd00::1/64")),
    ] {
        let plan = plan(&format!(
            "<service name=\"a\">{one}</service><service name=\"b\">{other}</service>"
        ));
        let means = |at: usize| &plan.services[at].root.children[0].means;
        for at in 0..2 {
            assert!(matches!(means(at), ResourceBackend::Ocf { .. }), "{plan:?}");
        }
        assert_eq!(plan.warnings.len(), 1, "{:?}", plan.warnings);
    }
}

#[test]
fn exports_inherit_path_and_fsid_of_their_file_system() {
    let plan = plan(
        "<service name=\"nfs\"><fs name=\"f\" device=\"UUID=1-2\" mountpoint=\"/srv\" fsid=\"42\">\
         <nfsexport name=\"e\"><nfsclient name=\"all\" target=\"*\" options=\"rw\"/></nfsexport>\
         </fs></service>",
    );
    let fs = &plan.services[0].root.children[0];
    assert!(given(&fs.means).starts_with("heartbeat:Filesystem device=-U 1-2 "));
    assert_eq!(fs.children[0].means, ResourceBackend::Nothing);
    assert_eq!(
        given(&fs.children[0].children[0].means),
        "heartbeat:exportfs directory=/srv fsid=42 clientspec=* options=rw"
    );
}

/// Clients must not reach the IP address before the exports exist.
#[test]
fn addresses_within_an_nfs_server_start_after_its_exports() {
    let plan = plan(
        "<service name=\"files\"><fs name=\"f\" device=\"/dev/x\" mountpoint=\"/srv\">\
         <nfsserver name=\"n\"><ip address=\"10.0.0.1/24\"/><nfsclient name=\"c\" target=\"*\"/>\
         </nfsserver></fs></service>\
         <service name=\"mixed\"><nfsserver name=\"m\"/><script name=\"s\" file=\"/s\"/></service>",
    );
    let starts = ["service:files", "fs:f", "nfsserver:n", "nfsclient:c", "ip:10.0.0.1/24"];
    assert_eq!(order(&plan, false), starts);
    let stops: Vec<&str> = starts.into_iter().rev().collect();
    assert_eq!(order(&plan, true), stops);
    let layout = Layout::new(&plan.services[1].root);
    let mixed: Vec<String> = (1..3).map(|place| layout.resource(place).id()).collect();
    assert_eq!(mixed, ["script:s", "nfsserver:m"], "a type without a level starts last");
}

#[test]
fn shutdown_wait_extends_the_stop_timeout() {
    let plan = plan(
        "<service name=\"s\"><mysql name=\"a\" shutdown_wait=\"600\"/>\
         <mysql name=\"b\" shutdown_wait=\"5\" config_file=\"/b\"/></service>",
    );
    let [a, b] = plan.services[0].root.children.as_slice() else { panic!("{plan:?}") };
    assert_eq!(a.limit("stop"), Duration::from_secs(630));
    assert_eq!(b.limit("stop"), crate::types::usual("stop"), "the default is the minimum");
}

#[test]
fn many_resources_are_parsed_quickly() {
    let deep = "<fs name=\"f\" device=\"/d\" mountpoint=\"/m\">".repeat(20) + &"</fs>".repeat(20);
    let wide = "<ip ref=\"x\"/><what/>".repeat(500);
    let plan = plan(&format!("<service name=\"s\">{wide}{deep}</service>"));
    assert_eq!(plan.services[0].root.children.len(), 1_001);
    assert!(plan.warnings.len() < 1000, "{}", plan.warnings.len());
}
