//! Confirmation of fencing: success of an agent does not count while the node is still a member.
//! Also tests leaving in the correct order, which needs no fencing.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use fence::domain::Domain;
use lab::power::Rack;
use lab::{Lab, Setup, id};

use super::super::cman::succeed;
use super::{QUICK, SWITCH, all_in, method, until};

/// An agent for a device that is connected to another machine: it reports success without any
/// effect.
const MISWIRED: &str = "#!/bin/sh\n# fence_miswired: success, always.\nexit 0\n";

/// Three nodes with one vote each. The fence device of the third is connected to another machine.
fn conf() -> String {
    let node = |id: u32| {
        let device = if id == 3 { "miswired" } else { "switch" };
        let method = method(device, &format!("port=\"iscsi{id}\""));
        format!(
            "<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"><fence>{method}</fence></clusternode>"
        )
    };
    let miswired =
        "<fencedevice name=\"miswired\" agent=\"fence_miswired\" without_metadata=\"1\"/>";
    format!(
        "<cluster name=\"proofs\" config_version=\"1\">{QUICK}<clusternodes>{}</clusternodes>\
         <fencedevices>{SWITCH}{miswired}</fencedevices></cluster>",
        (1..=3).map(node).collect::<String>()
    )
}

/// Installs the agent, and starts the hosts.
fn start(lab: &Lab, rack: &Rack<'_>) -> PathBuf {
    let agent = lab.scratch().join("rack/fence_miswired");
    fs::write(&agent, MISWIRED).expect("the directory is writable");
    fs::set_permissions(&agent, fs::Permissions::from_mode(0o755)).expect("the file is writable");
    rack.on(&[0, 1, 2]);
    all_in(lab, 3);
    agent
}

#[test]
#[ignore = "root"]
fn a_remaining_member_does_not_count_as_fenced() {
    let lab = Lab::new(&Setup::new(&conf(), 4));
    let rack = Rack::new(&lab);
    let agent = start(&lab, &rack);
    let path = format!("PATH={}:$PATH", agent.parent().expect("it has one").display());
    let fenced = lab.run(0, &format!("{path} fence_node iscsi3"));
    let why = "success, but iscsi3 is still a member: the device does not control it\n";
    assert_eq!(fenced.code, Some(1), "{fenced:?}");
    assert!(fenced.stderr.ends_with(why), "{fenced:?}");
    let (domain, _) =
        until(&lab, 1, "all know that it failed", |domain| !domain.history().is_empty());
    assert!(!domain.history()[0].stopped && domain.nodes()[&3].stopped.is_none());
    let refused = lab.run(0, "fence_tool confirm iscsi3");
    assert_eq!(refused.code, Some(1), "a member is not confirmed: {refused:?}");
}

#[test]
#[ignore = "root"]
fn a_wrapper_whose_metadata_arrive_late_gives_no_proof() {
    let lab = Lab::new(&Setup::new(&conf(), 4));
    let rack = Rack::new(&lab);
    let agent = start(&lab, &rack);
    let _ = until(&lab, 0, "the first check", |domain| domain.nodes()[&3].ports.is_some());
    let metadata = "<resource-agent name='fence_brocade'/>";
    fs::write(&agent, format!("#!/bin/sh\n[ \"$2\" != metadata ] || echo \"{metadata}\"\n"))
        .expect("the test owns it");
    let _ = rack.crash(2);
    let (domain, _) = until(&lab, 0, "two rounds", |domain| {
        domain.history().len() > 1 || domain.nodes()[&3].is_safe()
    });
    assert!(!domain.nodes()[&3].is_safe(), "{:?}", domain.history());
}

#[test]
#[ignore = "root"]
fn an_agent_without_metadata_gives_no_proof_until_it_has_them() {
    let lab = Lab::new(&Setup::new(&conf().replace(" without_metadata=\"1\"", ""), 4));
    let rack = Rack::new(&lab);
    let agent = start(&lab, &rack);
    let is_reported = |domain: &Domain| domain.nodes()[&3].trouble.contains("prints no metadata");
    let _ = until(&lab, 0, "the first check", is_reported);
    let _ = rack.crash(2);
    let (domain, _) = until(&lab, 0, "a round", |domain| !domain.history().is_empty());
    assert!(!domain.nodes()[&3].is_safe(), "{:?}", domain.history());
    fs::copy(agent.with_file_name("fence_lab"), &agent).expect("the test owns it");
    let _ = until(&lab, 0, "the proof", |domain| domain.nodes()[&3].is_safe());
}

#[test]
#[ignore = "root"]
fn the_attribute_for_an_agent_without_metadata_ends_the_warning() {
    let lab = Lab::new(&Setup::new(&conf().replace(" without_metadata=\"1\"", ""), 4));
    let rack = Rack::new(&lab);
    let agent = start(&lab, &rack);
    let _ = until(&lab, 0, "the first check", |it| {
        it.nodes()[&3].trouble.contains("without_metadata=1")
    });
    let path = format!("PATH={}:$PATH", agent.parent().expect("it has one").display());
    let change = "cluster fence change miswired without_metadata=1 --force --ssh false";
    let ran = lab.run(0, &format!("{path} {change}"));
    assert_eq!(ran.code, Some(0), "{ran:?}");
    let _ = until(&lab, 0, "the next check", |it| it.nodes()[&3].trouble.is_empty());
}

#[test]
#[ignore = "root"]
fn another_machine_with_the_key_joins_only_after_a_proof() {
    let text = conf().replace("agent=\"fence_miswired\"", "agent=\"fence_lab\" fails=\"1\"");
    let lab = Lab::new(&Setup::new(&text, 4));
    let rack = Rack::new(&lab);
    let install = |id: &str| fs::write(lab.home(2).dir().join("machine-id"), id).unwrap();
    install("old");
    let _ = start(&lab, &rack);
    let _ = rack.off(2);
    let _ = until(&lab, 0, "a failed round", |domain| !domain.history().is_empty());
    rack.on(&[2]);
    all_in(&lab, 3);

    let _ = rack.off(2);
    let _ = until(&lab, 0, "the loss", |domain| domain.victims().count() == 1);
    install("new");
    rack.on(&[2]);
    for host in [0, 2] {
        lab.logged(host, "on a member with fenced: cluster fence confirm 3");
    }
    lab.agree(&[0, 1]);
    let (domain, _) = until(&lab, 0, "the state", |_| true);
    assert_eq!(domain.victims().count(), 1, "the old host is still lost");
    let is_named = "cluster status --full | grep -q 'iscsi3 is refused on another host'";
    succeed(&lab, 1, &format!("until {is_named}; do sleep 0.1; done"));
    let ran = lab.run(0, "cluster fence confirm 3");
    assert_eq!(ran.code, Some(0), "{ran:?}");
    let _ = (rack.off(2), until(&lab, 1, "the proof", |domain| domain.nodes()[&3].is_safe()));
    rack.on(&[2]);
    all_in(&lab, 3);
    succeed(&lab, 1, &format!("while {is_named}; do sleep 0.1; done"));
}

#[test]
#[ignore = "root"]
fn the_id_of_a_lost_node_passes_to_another_host_only_after_a_proof() {
    let text = conf().replace("agent=\"fence_miswired\"", "agent=\"fence_lab\" fails=\"1\"");
    let lab = Lab::new(&Setup::new(&text, 4));
    let rack = Rack::new(&lab);
    let _ = start(&lab, &rack);
    lab.await_key(&[0, 1, 2]);
    let _ = rack.crash(2);
    let _ = until(&lab, 0, "a failed round", |domain| !domain.history().is_empty());
    let refused = lab.run(0, "cluster key admit iscsi3 2>&1");
    assert!(refused.stdout.contains("run: cluster fence confirm 3"), "{refused:?}");
    let renamed = text.replace("name=\"iscsi3\"", "name=\"192.168.10.19\"");
    let renamed = renamed.replace("config_version=\"1\"", "config_version=\"2\"");
    fs::write(lab.home(0).config(), &renamed).expect("the lab owns it");
    let refused = lab.run(0, "cman_tool version -r");
    assert!(refused.stderr.contains("run: cluster fence confirm iscsi3"), "{refused:?}");
    let admit = "cluster fence confirm 3 && until cluster key admit iscsi3; do :; done";
    for (file, remedy) in [(text, admit), (renamed, "until cman_tool version -r; do :; done")] {
        fs::write(lab.home(0).config(), file).expect("the lab owns it");
        let ran = lab.run(0, remedy);
        assert_eq!(ran.code, Some(0), "{ran:?}");
    }
}

#[test]
#[ignore = "root"]
fn a_lost_node_that_was_dropped_is_added_again_only_after_a_proof() {
    let text = conf().replace("agent=\"fence_miswired\"", "agent=\"fence_lab\" fails=\"1\"");
    let lab = Lab::new(&Setup::new(&text, 4));
    let rack = Rack::new(&lab);
    let _ = start(&lab, &rack);
    let _ = rack.crash(2);
    let _ = until(&lab, 0, "a failed round", |domain| !domain.history().is_empty());
    let ran = lab.run(0, "ccs_tool delnode iscsi3 && cman_tool version -r");
    assert_eq!(ran.code, Some(0), "{ran:?}");
    let refused = lab.run(0, "ccs_tool addnode -n 3 iscsi3 && cman_tool version -r");
    assert!(refused.stderr.contains("run: cluster fence confirm iscsi3"), "{refused:?}");
    let ran = lab.run(0, "cluster fence confirm iscsi3 && until cman_tool version -r; do :; done");
    assert_eq!(ran.code, Some(0), "{ran:?}");
}

#[test]
#[ignore = "root"]
fn no_host_is_admitted_without_evidence_about_the_old_one() {
    let service = "<rm><service name=\"www\"/></rm></cluster>";
    let mut lab = Lab::new(&Setup::new(&conf().replace("</cluster>", service), 3));
    lab.start_all();
    lab.await_key(&[0, 1, 2]);
    lab.kill(2);
    lab.agree(&[0, 1]);
    let refused = lab.run(0, "cluster key admit iscsi3 2>&1");
    assert!(refused.stdout.contains("run: cluster fence confirm 3"), "no fenced: {refused:?}");

    lab.terminate(1);
    lab.shows(&[0], "the loss of quorum", |status| !status.quorum.quorate);
    let refused = lab.run(0, "cluster key admit iscsi2 2>&1");
    assert!(refused.stdout.contains("run: cluster accept-loss"), "no quorum: {refused:?}");
    let ran = lab.run(0, "cluster accept-loss --force --ssh false && cluster key admit iscsi2");
    assert_eq!(ran.code, Some(0), "it has left cleanly: {ran:?}");
}

/// The last node has no quorum, and no other node is left to agree to its leaving.
#[test]
#[ignore = "root"]
fn the_last_node_leaves_without_waiting() {
    let lab = Lab::new(&Setup::new(&conf(), 4));
    let rack = Rack::new(&lab);
    let _ = start(&lab, &rack);
    for host in [2, 1] {
        let left = lab.run(host, "fence_tool leave -w 10 && cman_tool leave");
        assert_eq!(left.code, Some(0), "iscsi{}: {left:?}", id(host));
    }
    let before = Instant::now();
    let left = lab.run(0, "fence_tool leave -w 30 && cman_tool leave");
    assert_eq!((left.code, left.stdout.as_str()), (Some(0), ""), "{left:?}");
    assert!(before.elapsed() < Duration::from_secs(8), "it waited: {:?}", before.elapsed());
}
