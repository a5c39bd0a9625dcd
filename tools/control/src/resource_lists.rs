//! The resources of the services and the fence devices, as the configuration lists them.

use std::collections::BTreeMap;

use confdb::Handle;
use confdb::load::xml::load;
use resources::order::Layout;
use resources::{Plan, Service, Types};
use text::secrets::{HIDDEN, redact};

/// The resources of each service and clone in a `cluster.conf`, each as `type:name`, in their start
/// order.
#[must_use]
pub fn resource_lists(text: &[u8]) -> BTreeMap<String, Vec<String>> {
    let plan = Plan::read(&load("cluster.conf", text).tree, &Types::new());
    let list = |service: &Service| {
        let layout = Layout::new(&service.root);
        let ids = layout.subtree(0).into_iter().map(|place| layout.resource(place).id());
        (service.name.clone(), ids.filter(|id| *id != service.name).collect())
    };
    plan.services.iter().map(list).collect()
}

/// The resources of one service in their start order, each as `type:name` with its parameters.
#[must_use]
pub fn resource_lines(text: &[u8], service: &str) -> Vec<String> {
    let plan = Plan::read(&load("cluster.conf", text).tree, &Types::new());
    let Some(found) = plan.services.iter().find(|it| it.name == service) else { return Vec::new() };
    let layout = Layout::new(&found.root);
    let all = layout.subtree(0).into_iter().map(|place| layout.resource(place));
    let parts = all.filter(|it| it.id() != service);
    parts.map(|it| with_parameters(it.id(), &it.attributes.0)).collect()
}

/// The fence devices of each node in their order of use, with their parameters.
#[must_use]
pub fn fence_device_lines(text: &[u8]) -> Vec<String> {
    let tree = load("cluster.conf", text).tree;
    let below = |start: Handle, path: &str| -> Vec<Handle> {
        path.split('/').fold(vec![start], |parents, name| {
            parents.into_iter().flat_map(|it| tree.children_named(it, name)).collect()
        })
    };
    let name = |it: Handle| tree.key(it, "name").map(|it| it.value.to_string()).unwrap_or_default();
    let (devices, mut lines) = (below(Handle::ROOT, "cluster/fencedevices/fencedevice"), vec![]);
    for node in below(Handle::ROOT, "cluster/clusternodes/clusternode") {
        for method in below(node, "fence/method") {
            for own in below(method, "device") {
                let shared = devices.iter().copied().find(|it| name(*it) == name(own));
                // The parameters of the node replace those of the device.
                let keys = shared.into_iter().chain([own]).flat_map(|it| tree.keys(it));
                let keys: BTreeMap<String, String> =
                    keys.map(|key| (key.name.clone(), key.value.to_string())).collect();
                let title = format!("{}, method {}: {}", name(node), name(method), name(own));
                lines.push(with_parameters(title, &Vec::from_iter(keys)));
            }
        }
    }
    lines
}

/// Appends parameters without their secrets. The operators of the web page are not root, so a value
/// with blanks is hidden too: a command line can have a password in any form.
fn with_parameters(mut line: String, parameters: &[(String, String)]) -> String {
    for (name, value) in parameters.iter().filter(|it| it.0 != "name") {
        let is_text = value.contains(char::is_whitespace);
        let shown = if is_text { HIDDEN.to_owned() } else { redact(name, value) };
        line.extend([" ", name.as_str(), "=", shown.as_str()]);
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONF: &[u8] = br#"<cluster name="c" config_version="1"><clusternodes>
<clusternode name="a" nodeid="1"><fence><method name="power"><device name="strip" port="4"/>
</method></fence></clusternode><clusternode name="b" nodeid="2"/></clusternodes><fencedevices>
<fencedevice name="strip" agent="fence_apc" port="1" passwd="S3cret"/></fencedevices>
<rm><service name="www"><netfs name="n" host="h" export="/" mountpoint="/n"
options="ro,password=S3cret"/><check_command name="c" command="mysqladmin -pS3cret ping"/>
</service></rm></cluster>"#;

    #[test]
    fn parameters_are_listed_without_secrets() {
        let device = "a, method power: strip agent=fence_apc passwd=(hidden) port=4";
        assert_eq!(fence_device_lines(CONF), [device]);
        let lines = resource_lines(CONF, "service:www").join("\n");
        for part in ["netfs:n ", "mountpoint=/n", "ro,password=(hidden)", "command=(hidden)"] {
            assert!(lines.contains(part), "{part}: {lines}");
        }
        assert!(!lines.contains("S3cret"), "{lines}");
    }
}
