use super::super::tests::{assert_warned, problems, text};
use crate::load::configuration;

/// Problems of a configuration with this fence section for the second node.
fn fenced(fence: &str, devices: &str) -> Vec<String> {
    let node = format!("<clusternode name=\"b\" nodeid=\"2\">\n{fence}</clusternode>");
    let text = text(devices).replace("<clusternode name=\"b\" nodeid=\"2\"/>", &node);
    let problems = match configuration("f", text.as_bytes()) {
        Ok(read) => read.warnings,
        Err(problems) => problems,
    };
    problems
        .into_iter()
        .map(|problem| format!("{}; {}", problem, problem.expected.as_deref().unwrap_or("")))
        .collect()
}

const DEVICES: &str = "<fencedevices><fencedevice name=\"nps\" agent=\"fence_x\"/></fencedevices>";

#[test]
fn known_fence_devices_are_accepted() {
    let fence = "<fence><method name=\"1\"><device name=\"nps\"/></method></fence>\
                 <unfence><device name=\"nps\" action=\"on\"/></unfence>";
    assert_eq!(fenced(fence, DEVICES), Vec::<String>::new());
}

#[test]
fn unknown_fence_devices_are_refused_with_suggestions() {
    let fence = "<fence><method name=\"1\"><device name=\"nsp\"/></method></fence>";
    let path = "f:4: cluster.clusternodes.clusternode[2]";
    assert_eq!(
        fenced(fence, DEVICES),
        [format!(
            "{path}.fence.method.device.name: \"nsp\" is not the name of a fencedevice; \"nps\""
        )]
    );
    assert_eq!(
        fenced("<unfence><device name=\"nps\"/></unfence>", ""),
        [format!(
            "{path}.unfence.device.name: \"nps\" is not the name of a fencedevice; a fencedevice \
             with this name, but none is configured"
        )]
    );
    let many: String =
        (10..30).map(|n| format!("<fencedevice name=\"d{n}\" agent=\"x\"/>")).collect();
    let lines = fenced(fence, &format!("<fencedevices>{many}</fencedevices>"));
    assert!(lines[0].ends_with("\"d17\" or 12 others"), "{lines:?}");
}

#[test]
fn devices_and_methods_need_unique_names() {
    let fence = "<fence><method><device/></method></fence>";
    let devices = "<fencedevices>\n<fencedevice name=\"a\" agent=\"x\"/>\n\
                   <fencedevice name=\"a\"/>\n<fencedevice agent=\"\"/></fencedevices>";
    assert_eq!(
        fenced(fence, devices),
        [
            "f:4: cluster.fencedevices.fencedevice[2].agent: there is no agent; the name of a \
             fence agent",
            "f:4: cluster.fencedevices.fencedevice[2].name: \"a\" is already the name of a \
             fencedevice in line 3; a unique name",
            "f:5: cluster.fencedevices.fencedevice[3].name: there is no name; a unique name",
            "f:5: cluster.fencedevices.fencedevice[3].agent: \"\" is empty; ",
            "f:7: warning: cluster.clusternodes.clusternode[2].fence.method.name: \
             there is no name; the name of the method",
            "f:7: cluster.clusternodes.clusternode[2].fence.method.device.name: \
             there is no name; the name of a fencedevice",
        ]
    );
}

#[test]
fn unknown_names_in_services_cause_a_warning() {
    assert_warned(
        "<rm><service name=\"s\" domain=\"d\"/></rm>",
        "cluster.rm.service.domain: \"d\" is not the name of a failoverdomain",
    );
    assert_warned(
        "<rm><failoverdomains><failoverdomain name=\"d\"><failoverdomainnode name=\"c\"/>\
         </failoverdomain></failoverdomains></rm>",
        "cluster.rm.failoverdomains.failoverdomain.failoverdomainnode.name: \
         \"c\" is not the name of a clusternode",
    );
    assert_warned(
        "<rm><resources><ip address=\"10.0.0.1\"/></resources>\
         <vm name=\"v\"><ip ref=\"10.0.0.1\"><ip ref=\"10.0.0.2\"/></ip></vm></rm>",
        "cluster.rm.vm.ip.ip.ref: \"10.0.0.2\" is not the name of a resource ip",
    );
}

#[test]
fn services_that_can_never_start_cause_a_warning() {
    let services = |depends: &[(&str, &str)]| {
        let service = |(name, needed): &(&str, &str)| {
            format!("<service name=\"{name}\" depend=\"{needed}\"/>")
        };
        format!("<rm><vm name=\"v\"/>{}</rm>", depends.iter().map(service).collect::<String>())
    };
    let fine = services(&[("a", "b"), ("b", "service:c"), ("c", "vm:v"), ("d", "")]);
    assert_eq!(problems(&fine), (true, vec![]));
    assert_warned(
        &services(&[("a", "bb"), ("b", "")]),
        "cluster.rm.service[1].depend: \"service:bb\" is not the name of a service",
    );
    assert_warned(
        &services(&[("a", "b"), ("b", "c"), ("c", "b")]),
        "cluster.rm.service[3].depend: services that need each other never start",
    );
}

#[test]
fn contradictory_colocation_causes_a_warning() {
    let domain = |name: &str, nodes: &str| {
        let node = |node: char| format!("<failoverdomainnode name=\"{node}\"/>");
        let nodes: String = nodes.chars().map(node).collect();
        format!("<failoverdomain name=\"{name}\" restricted=\"1\">{nodes}</failoverdomain>")
    };
    let domains = [domain("a", "a"), domain("b", "b"), domain("ab", "ab")].concat();
    let rm = |services: &[&str]| {
        let services: String = services.iter().map(|it| format!("<service {it}/>")).collect();
        format!("<rm><failoverdomains>{domains}</failoverdomains>{services}</rm>")
    };
    let fine = [
        "name=\"db\" domain=\"a\"",
        "name=\"app\" with=\"db\" domain=\"ab\" apart_from=\"other, last\"",
        "name=\"web\" with=\"service:app\" exclusive=\"1\"",
        "name=\"other\" domain=\"ab\" apart_from=\"\"",
        "name=\"last\" apart_from=\"db\" with=\"\"",
    ];
    assert_eq!(problems(&rm(&fine)), (true, vec![]));
    for (services, problem) in [
        (["name=\"s\" with=\"dbb\"", ""], "with: \"service:dbb\" is not the name of a service"),
        (["name=\"s\" with=\"db x\"", ""], "with: \"service:db x\" is not the name of a service"),
        (["name=\"s\" apart_from=\"db x\"", ""], "apart_from: \"service:x\" is not the name"),
        (["name=\"s\" with=\"t\"", "name=\"t\" with=\"s\""], "services that need each other"),
        (["name=\"s\" with=\"s\"", ""], "with: services that need each other never start"),
        (
            ["name=\"s\" with=\"db\" domain=\"b\"", ""],
            "with: no node may run it together with service:db",
        ),
        (
            ["name=\"s\" with=\"db\"", "name=\"t\" with=\"s\" domain=\"b\""],
            "with: no node may run it together with service:db",
        ),
        (
            ["name=\"s\" with=\"db\"", "name=\"t\" with=\"s\" apart_from=\"db\""],
            "apart_from: service:db runs on the same node because of \"with\"",
        ),
        (
            ["name=\"s\" with=\"db\"", "name=\"t\" domain=\"a\" apart_from=\"s\""],
            "apart_from: a is the only node for it and for service:s",
        ),
    ] {
        let services: Vec<&str> = services.into_iter().filter(|it| !it.is_empty()).collect();
        let (usable, lines) = problems(&rm(&[&fine[..1], &services].concat()));
        assert!(usable && lines.len() == 1 && lines[0].contains(problem), "{problem}: {lines:?}");
    }
}

#[test]
fn address_reference_matches_with_and_without_prefix() {
    let rm = "<rm><resources><ip address=\"10.0.0.1/24\"/><ip address=\"10.0.0.2\"/></resources>\
              <service name=\"s\"><ip ref=\"10.0.0.1\"/><ip ref=\"10.0.0.2/24\"/></service></rm>";
    assert_eq!(problems(rm), (true, vec![]));
}

#[test]
fn many_references_are_checked_quickly() {
    let one = "<ip ref=\"a\"/>".repeat(4_000);
    let other = "<ip address=\"b\"/>".repeat(4_000);
    let (usable, lines) = problems(&format!(
        "<rm><resources>{other}</resources><service name=\"s\">{one}</service></rm>"
    ));
    assert!(usable);
    assert_eq!(lines.last().map(String::as_str), Some(": 3746 more warnings are not shown"));
}

#[test]
fn a_fence_parameter_with_a_line_break_is_a_violation() {
    let device = r#"<fencedevice name="a" agent="fence_apc" passwd="S3cret&#10;more"/>"#;
    let text = text(&format!("<fencedevices>{device}</fencedevices>"));
    let warnings = configuration("f", text.as_bytes()).unwrap().warnings;
    let found = warnings.iter().find(|it| it.path.ends_with("fencedevice.passwd")).unwrap();
    assert_eq!(found.severity, crate::Severity::Schema);
    assert!(!found.what.contains("S3cret"), "{found}");
}
