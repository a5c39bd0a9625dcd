//! Warnings about services that would not start or behave as intended. The resource manager detects
//! the same problems, but only when it starts a service.
//!
//! There are no errors here, since a node can run without services. Settings that only an agent
//! understands are not checked.

use std::collections::BTreeMap;

use super::reader::Reader;
use crate::boolean::parse_bool;
use crate::error::{Fault, quoted};
use crate::resources;
use crate::tree::{Handle, Tree};

const RECOVERIES: [&str; 4] = ["restart", "relocate", "disable", "restart-disable"];

/// Settings of rgmanager that have no effect, and the alternatives.
const IGNORED: [(&str, &str); 5] = [
    ("status_poll_interval", "an action with an interval in the resources"),
    ("status_child_max", "no value: all checks run in parallel"),
    ("statusmax", "no value: all checks run in parallel"),
    ("transition_throttling", "no value: services do not wait for each other"),
    ("disabled", "systemctl disable --now rgmanager on the nodes"),
];

pub(super) fn check(reader: &mut Reader<'_>, cluster: Handle) {
    let tree = reader.tree();
    for rm in tree.children_named(cluster, "rm") {
        for (key, instead) in IGNORED {
            let value = reader.text(Some(rm), key).unwrap_or_default();
            if !value.is_empty() && parse_bool(&value) != Some(false) {
                let fault = Fault::new(format!("{key} has no effect")).expected(instead);
                reader.warning(Some(rm), Some(key), fault);
            }
        }
        if is_enabled(tree, rm, "central_processing") {
            let fault =
                Fault::new("event scripts are not supported: services follow their policies");
            reader.warning(Some(rm), Some("central_processing"), fault.expected("no"));
        }
        let mut waiting: Vec<Handle> = tree.children(rm).to_vec();
        waiting.retain(|it| !["failoverdomains", "events"].contains(&tree.name(*it)));
        let mut services = BTreeMap::new();
        for service in &waiting {
            unique_name(reader, *service, &mut services);
            policy(reader, *service);
        }
        while let Some(resource) = waiting.pop() {
            waiting.extend(tree.children(resource));
            required_attributes(reader, resource);
        }
    }
}

fn required_attributes(reader: &mut Reader<'_>, resource: Handle) {
    let tree = reader.tree();
    let kind = tree.name(resource);
    let names: Vec<&str> = match resources::find(kind) {
        Some(kind) => kind.required().collect(),
        None if kind == "ocf" => vec!["type"],
        None => return,
    };
    // The referenced resource has these attributes.
    if tree.key(resource, "ref").is_some() {
        return;
    }
    for name in names {
        let fault = match reader.text(Some(resource), name) {
            Some(text) if text.is_empty() => Fault::new(format!("the {name} is empty")),
            None => Fault::new(format!("there is no {name}")),
            Some(_) => continue,
        };
        let fault = fault.expected(format!("a value, without which the {kind} cannot run"));
        reader.warning(Some(resource), Some(name), fault);
    }
}

/// Warns about two services with the same name: commands would only reach the first one.
fn unique_name(
    reader: &mut Reader<'_>,
    service: Handle,
    known: &mut BTreeMap<String, Option<u32>>,
) {
    let tree = reader.tree();
    let Some(name) = reader.text(Some(service), "name") else { return };
    let line = tree.position(service).map(|position| position.line);
    // The primary of a clone is a service with the name of the clone.
    let kind = Some(tree.name(service)).filter(|kind| *kind != "clone").unwrap_or("service");
    let key = format!("{kind}:{name}");
    let Some(first) = known.get(&key) else {
        known.insert(key, line);
        return;
    };
    let position = first.map_or_else(String::new, |line| format!(" in line {line}"));
    let what = format!("{} is already the name of a {kind}{position}", quoted(&name));
    reader.warning(Some(service), Some("name"), Fault::new(what).expected("a unique name"));
}

/// Warns about invalid policies, which would be replaced by defaults.
fn policy(reader: &mut Reader<'_>, service: Handle) {
    if !resources::TOP_LEVEL.contains(&reader.tree().name(service)) {
        return;
    }
    let text = |reader: &Reader<'_>, key: &str| {
        reader.text(Some(service), key).filter(|text| !text.is_empty())
    };
    if let Some(word) = text(reader, "recovery")
        && !RECOVERIES.iter().any(|known| known.eq_ignore_ascii_case(&word))
    {
        let fault = Fault::value(&word, RECOVERIES.join(" or "));
        reader.warning(Some(service), Some("recovery"), fault);
    }
    for key in ["max_restarts", "priority"] {
        let number = text(reader, key);
        if let Some(text) = number.filter(|text| text.parse::<u32>().is_err()) {
            reader.warning(Some(service), Some(key), Fault::value(&text, "a number"));
        }
    }
    for key in ["autostart", "exclusive", "promotable"] {
        let word = text(reader, key);
        let means = |text: &String| parse_bool(text).is_some() || text.parse::<u32>().is_ok();
        if let Some(text) = word.filter(|text| !means(text)) {
            reader.warning(Some(service), Some(key), Fault::value(&text, "yes or no"));
        }
    }
}

pub(super) fn is_enabled(tree: &Tree, object: Handle, key: &str) -> bool {
    tree.key(object, key).is_some_and(|key| parse_bool(&key.value.to_string()) == Some(true))
}

#[cfg(test)]
mod tests {
    use super::super::tests::{assert_warned, problems};

    #[test]
    fn missing_required_attributes_are_reported() {
        assert_warned(
            "<rm><resources><ip address=\" \"/></resources></rm>",
            "cluster.rm.resources.ip.address: the address is empty",
        );
        assert_warned(
            "<rm><service name=\"s\"><script name=\"a\"/></service></rm>",
            "cluster.rm.service.script.file: there is no file",
        );
        let good = "<rm><resources><script name=\"a\" file=\"/a\"/></resources><service name=\"s\">\
                    <script ref=\"a\"/><systemd unit=\"x\"/><own/></service><vm name=\"s\"/></rm>";
        assert_eq!(problems(good), (true, vec![]));
    }

    #[test]
    fn invalid_policies_cause_a_warning() {
        for (attribute, problem) in [
            (
                "recovery=\"restrat\"",
                "recovery: \"restrat\" is not restart or relocate or disable or restart-disable",
            ),
            ("max_restarts=\"many\"", "max_restarts: \"many\" is not a number"),
            ("exclusive=\"maybe\"", "exclusive: \"maybe\" is not yes or no"),
        ] {
            let section = format!("<rm><service name=\"s\" {attribute}/></rm>");
            assert_warned(&section, &format!("cluster.rm.service.{problem}"));
        }
        let spelt = "<rm><service name=\"s\" recovery=\"Relocate\" exclusive=\"2\" \
                     autostart=\"No\" max_restarts=\"\"/></rm>";
        assert_eq!(problems(spelt), (true, vec![]));
    }

    #[test]
    fn settings_without_effect_are_reported() {
        for key in ["status_poll_interval=\"5\"", "disabled=\"1\""] {
            let name = key.split('=').next().unwrap_or_default();
            let problem = format!("cluster.rm.{name}: {name} has no effect");
            assert_warned(&format!("<rm {key}/>"), &problem);
        }
        assert_eq!(problems("<rm disabled=\"0\" log_level=\"6\"/>"), (true, vec![]));
    }

    #[test]
    fn duplicate_service_names_are_reported() {
        assert_warned(
            "<rm><service name=\"s\"/><service name=\"s\"/></rm>",
            "cluster.rm.service[2].name: \"s\" is already the name of a service in line 2",
        );
    }
}
