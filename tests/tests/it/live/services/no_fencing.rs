//! Faults of one service that must not end its node, where other services run: its file system is
//! in use, or libvirt does not respond.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use lab::power::Rack;
use lab::{Lab, Setup};
use testbed::scratch::Scratch;

use super::lost::{ALSO, until};

/// Fake `virsh`: a virtual machine is a file, with a line for each start. Hangs while `DIR/hangs`
/// exists.
const VIRSH: &str = r#"#!/bin/sh
test ! -e DIR/hangs || exec sleep infinity
guest=DIR/$(hostname)
case " $* " in
*" create "*) echo started >>"$guest" ;;
*" shutdown "* | *" destroy "*) rm "$guest" ;;
*" domstate "*) test -e "$guest" && echo running || echo "error: domain not found" ;;
esac
"#;

/// A configuration with this service, which prefers the first host.
fn conf(service: &str) -> String {
    let node = |id: u32| {
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"><fence><method name=\"1\">\
             <device name=\"switch\" port=\"iscsi{id}\"/></method></fence></clusternode>"
        )
    };
    format!(
        "<cluster name=\"faults\" config_version=\"1\"><cman two_node=\"1\" expected_votes=\"1\"/>\
         <totem token=\"1000\"/><clusternodes>{}{}</clusternodes><fencedevices>\
         <fencedevice name=\"switch\" agent=\"fence_lab\"/></fencedevices><rm><failoverdomains>\
         <failoverdomain name=\"first\" ordered=\"1\"><failoverdomainnode name=\"iscsi1\" \
         priority=\"1\"/></failoverdomain></failoverdomains>{service}</rm></cluster>",
        node(1),
        node(2)
    )
}

/// Two hosts whose agents find a fake `virsh`, and a directory that both share.
fn hosts(service: &str) -> (Scratch, Lab) {
    let scratch = Scratch::new("faults").expect("the temporary directory is writable");
    let dir = scratch.path().display().to_string();
    let lab = Lab::new(&Setup::new(&conf(&service.replace("DIR", &dir)), 3));
    let virsh = scratch.path().join("virsh");
    fs::write(&virsh, VIRSH.replace("DIR", &dir)).expect("the directory is writable");
    fs::set_permissions(virsh, fs::Permissions::from_mode(0o755)).expect("the file is ours");
    for host in 0..2 {
        // Agents have a fixed search path.
        let also = format!("mount --bind {dir} /usr/local/bin\n{ALSO}");
        fs::write(lab.home(host).dir().join("also"), also).expect("the directory is writable");
    }
    (scratch, lab)
}

#[test]
#[ignore = "root"]
fn a_file_system_in_use_fails_its_service_if_self_fence_is_off() {
    let service = "<service name=\"docs\" domain=\"first\"><fs name=\"docs\" device=\"tmpfs\" \
                   mountpoint=\"DIR/docs\" fstype=\"tmpfs\" self_fence=\"0\"><action name=\"stop\" \
                   timeout=\"2\"/></fs></service>";
    let (dir, lab) = hosts(service);
    let rack = Rack::new(&lab);
    rack.on(&[0, 1]);
    until(&lab, "clustat | grep -q \"docs  *iscsi1  *started\"");
    let mounted = dir.path().join("docs");
    let entered = dir.path().join("entered");
    let shell =
        format!("cd {} && echo $$ >{} && exec sleep 900\n", mounted.display(), entered.display());
    fs::write(lab.home(0).dir().join("do"), shell).expect("the host reads it");
    until(&lab, &format!("test -s {}", entered.display()));

    let moved = lab.run(1, "clusvcadm -r docs");
    assert_ne!(moved.code, Some(0), "{moved:?}");
    until(&lab, "clustat | grep -q \"docs .*failed\"");
    let shown = lab.run(0, "clustat -l").stdout;
    assert!(shown.contains(&format!("{} is in use by process", mounted.display())), "{shown}");
    assert_eq!(rack.stopped_by(0), Vec::<String>::new());

    // The recommended command starts the service again when the file system is free.
    let status = lab.run(1, "cluster status").stdout;
    let begin = "To do: once you have made sure that nothing of it runs on iscsi1: ";
    let (_, command) = status.split_once(begin).unwrap_or_else(|| panic!("{status}"));
    let pid = fs::read_to_string(&entered).expect("the shell wrote it");
    let free = format!("until umount {}; do :; done; rm {}", mounted.display(), entered.display());
    let line = format!("kill {}; {free}\n", pid.trim());
    fs::write(lab.home(0).dir().join("do"), line).expect("the host reads it");
    until(&lab, &format!("! test -e {}", entered.display()));
    let started = lab.run(1, command.lines().next().unwrap_or_default());
    assert_eq!(started.code, Some(0), "{started:?}");
    until(&lab, "clustat | grep -q \"docs .*started\"");
}

#[test]
#[ignore = "root"]
fn a_virtual_machine_keeps_running_while_libvirt_hangs() {
    let service = "<vm name=\"guest\" domain=\"first\" path=\"DIR\"><action name=\"status\" \
                   depth=\"*\" interval=\"1\" timeout=\"2\"/><action name=\"stop\" timeout=\"2\"/>\
                   </vm>";
    let (dir, lab) = hosts(service);
    let write = |name: &str, text: &str| {
        fs::write(dir.path().join(name), text).expect("the directory is writable");
    };
    write("guest.xml", "<name>guest</name>\n");
    let rack = Rack::new(&lab);
    rack.on(&[0, 1]);
    until(&lab, "clustat | grep -q \"guest  *iscsi1  *started\"");
    write("hangs", "");
    until(&lab, "clustat -l | grep -q \"its status took longer than 2 s\"");
    fs::remove_file(dir.path().join("hangs")).expect("the file exists");
    until(&lab, "! clustat -l | grep -q \"its status took longer than 2 s\"");
    until(&lab, "clustat | grep -q \"guest  *iscsi1  *started\"");
    let starts = |host: &str| fs::read_to_string(dir.path().join(host)).unwrap_or_default();
    assert_eq!(["iscsi1", "iscsi2"].map(starts), ["started\n", ""]);
    assert_eq!(rack.stopped_by(0), Vec::<String>::new());
}
