use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use health::fencing::NO_METHOD;

use super::{changed_trouble, check, trouble};
use crate::plan::{Agents, Plan};

/// Temporary directory with fake fence agents.
struct Shelf(PathBuf);

impl Shelf {
    fn new() -> Self {
        let dir = std::env::temp_dir().join(format!("fence-check-{}", std::process::id()));
        fs::create_dir_all(&dir).expect("the directory can be created");
        let shelf = Self(dir);
        shelf.agent("power", "off reboot status", "cat >/dev/null; exit 0");
        shelf.agent("broken", "off on reboot status", "echo 'ERROR: no route' >&2; exit 1");
        shelf.agent("moved", "off reboot status", "cat >/dev/null; exit 2");
        // A real agent like this could do harm if it were called.
        shelf.agent("kdump", "off monitor", "touch \"$0.called\"; exit 1");
        shelf
    }

    fn agent(&self, name: &str, actions: &str, script: &str) {
        let actions = actions.split(' ').map(|name| format!("<action name=\"{name}\"/>"));
        let text = format!(
            "#!/bin/sh\ncase \"$*\" in *metadata*) echo '<resource-agent name=\"x\"><parameters>\
             <parameter name=\"port\"/></parameters><actions>{}</actions></resource-agent>'; \
             exit 0;; esac\n{script}\n",
            actions.collect::<String>()
        );
        let path = self.0.join(name);
        fs::write(&path, text).expect("the agent can be written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("chmod succeeds");
    }

    /// Checks a node with these methods. Each device is a name, optionally followed by its action.
    async fn found(&self, methods: &[&[&str]]) -> super::NodeCheck {
        let device = |device: &&str| {
            let (name, action) = device.split_once(' ').unwrap_or((device, ""));
            format!("<device name=\"{name}\" port=\"1\" action=\"{action}\"/>")
        };
        let method = |devices: &&[&str]| {
            let devices: String = devices.iter().map(device).collect();
            format!("<method name=\"m\">{devices}</method>")
        };
        let methods: String = methods.iter().map(method).collect();
        let agent = |name: &str| {
            let agent = self.0.join(name);
            format!("<fencedevice name=\"{name}\" agent=\"{}\" prot=\"5\"/>", agent.display())
        };
        let devices = ["power", "broken", "kdump", "moved"].map(agent).concat();
        let text = format!(
            "<cluster><clusternodes><clusternode name=\"a\" nodeid=\"1\"><fence>{methods}</fence>\
             </clusternode></clusternodes><fencedevices>{devices}</fencedevices></cluster>"
        );
        let tree = confdb::load::xml::load("cluster.conf", text.as_bytes()).tree;
        let plan = Plan::read(&tree);
        check(&plan, &plan.nodes[0], true, false).await
    }
}

impl Drop for Shelf {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[tokio::test]
async fn broken_devices_are_found_in_advance() {
    let shelf = Shelf::new();
    let mut troubles = Vec::new();
    let cases: [&[&[&str]]; 8] = [
        &[&["kdump"], &["power"]],
        &[&["kdump", "power"]],
        &[&["kdump"]],
        &[&["power on"]],
        &[&["power off", "broken on"]],
        &[&["power cycle"]],
        &[&["broken"], &["power"]],
        &[&[]],
    ];
    for methods in cases {
        let found = shelf.found(methods).await.found;
        let path = format!("{}/", shelf.0.display());
        troubles.push(trouble(&found).replace(&path, ""));
    }
    assert_eq!(
        troubles,
        [
            "",
            "",
            "kdump: cannot be checked: kdump has no action \"status\", and no other method works; \
             to try it: fence_node a",
            "power: this method can never stop the node: the action \"on\" does not switch the \
             node off; use a device that switches the node off",
            "broken: no device of this method switches this port off: if it is the second power \
             supply of the node, the node keeps running; add a device to the method that switches \
             this port off",
            "power: power has no action \"cycle\"",
            "broken: it does not answer: no route (broken does not know prot: without effect)",
            "this method can never stop the node: it has no device; use a device that switches the \
             node off",
        ]
    );
    let found = shelf.found(&[&["kdump"], &["power"]]).await.found;
    assert_eq!((found[0].works, found[0].checked, found[1].checked), (true, false, true));
    assert!(found[1].finding.starts_with("on (") && found[1].finding.contains("know prot"));
    assert!(!shelf.0.join("kdump.called").exists(), "only its metadata were requested");

    let checked = shelf.found(&[&["moved"], &["broken"], &["power"]]).await;
    assert_eq!(Vec::from_iter(checked.ports.off), ["moved:1"]);
    assert_eq!(Vec::from_iter(checked.ports.unknown), ["broken:1"]);
    assert!(checked.found[0].remedy.ends_with("cluster fence change moved --node a:PORT"));
}

#[test]
fn changes_of_the_configuration_replace_old_results() {
    // Two nodes, each with these attributes for its device; `None` is a node without a method.
    let plan = |ports: [Option<&str>; 2], ip: &str| {
        let method =
            |port: &str| format!("<method name=\"m\"><device name=\"d\" {port}/></method>");
        let node = |(id, port): (usize, Option<&str>)| {
            let method = port.map(method).unwrap_or_default();
            format!(
                "<clusternode name=\"n{id}\" nodeid=\"{id}\"><fence>{method}</fence></clusternode>"
            )
        };
        let nodes: String = (1..).zip(ports).map(node).collect();
        let text = format!(
            "<cluster><clusternodes>{nodes}</clusternodes><fencedevices>\
             <fencedevice name=\"d\" agent=\"x\" ip=\"{ip}\"/></fencedevices></cluster>"
        );
        Plan::read(&confdb::load::xml::load("cluster.conf", text.as_bytes()).tree)
    };
    let [one, two] = [Some("port=\"1\""), Some("port=\"2\"")];
    let good = plan([one, two], "a");
    let changed =
        |before: &Plan, after: &Plan| changed_trouble(before, after, 1, &Agents::default(), false);
    let unfenced = plan([None, two], "a");
    assert_eq!(changed(&unfenced, &good).as_deref(), Some(""), "not tested yet");
    assert_eq!(changed(&good, &unfenced).as_deref(), Some(NO_METHOD));
    assert_eq!(changed(&good, &plan([one, two], "b")).as_deref(), Some(""), "another device");
    assert_eq!(changed(&good, &plan([one, None], "a")), None, "the old result is still valid");
    let shared = changed(&good, &plan([one, one], "a")).expect("the port of the other node is new");
    assert!(shared.starts_with("d: n2 has the same port"), "{shared}");
}
