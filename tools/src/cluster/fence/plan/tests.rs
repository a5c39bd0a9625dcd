use super::*;
use crate::cluster::edit::tests::{editor, with, words};

fn with_strip() -> Editor {
    let mut editor = editor();
    let arguments = [("ip".to_owned(), "10.0.0.8".to_owned())];
    add(&mut editor, "strip", "fence_apc", &arguments).expect("valid");
    let both = targets(&editor, &words("a:1 b:2")).expect("known nodes");
    add_targets(&mut editor, "strip", "strip", "port", &both).expect("valid");
    editor
}

#[test]
fn device_gets_a_method_for_each_node() {
    let editor = with_strip();
    let old = "hunter2\"/>\n";
    let device = "    <fencedevice name=\"strip\" agent=\"fence_apc\" ip=\"10.0.0.8\"/>\n";
    let node = |name: &str, port: u8| {
        format!(
            "{name}>\n      <fence>\n        <method name=\"strip\">\n          <device \
             name=\"strip\" port=\"{port}\"/>\n        </method>\n      </fence>\n    \
             </clusternode>"
        )
    };
    let expected = with(old, &format!("{old}{device}"))
        .replace("nodeid=\"1\"/>", &node("nodeid=\"1\"", 1))
        .replace("nodeid=\"2\"/>", &node("nodeid=\"2\"", 2));
    assert_eq!(editor.text(), expected);
    assert_eq!(crate::cluster::diagnosis::safety::unfenced(editor.tree()), [""; 0]);
}

#[test]
fn port_of_a_node_can_change() {
    let mut editor = with_strip();
    let other = targets(&editor, &words("b:3")).expect("a known node");
    add_targets(&mut editor, "strip", "strip", "port", &other).expect("valid");
    assert_eq!(editor.text(), with_strip().text().replace("port=\"2\"", "port=\"3\""));
}

#[test]
fn removing_a_device_removes_its_methods() {
    let mut editor = with_strip();
    let second = targets(&editor, &words("a")).expect("a known node");
    add_targets(&mut editor, "old", "strip", "port", &second).expect("valid");
    release(&mut editor, "strip", Some(&words("b"))).expect("valid");
    assert_eq!(crate::cluster::diagnosis::safety::unfenced(editor.tree()), ["b"]);
    release(&mut editor, "strip", None).expect("valid");
    assert_eq!(uses(editor.tree(), "strip"), []);
    let method = "<method name=\"strip\">\n          <device name=\"old\"/>\n        </method>";
    assert!(editor.text().contains(method), "{}", editor.text());
    release(&mut editor, "old", None).expect("valid");
    let device = require(&editor, "strip").expect("it is there");
    editor.delete(device).expect("valid");
    assert!(!editor.text().contains("strip") && !editor.text().contains("<fence>"));
}

#[test]
fn unknown_names_are_refused_with_the_known_ones() {
    let editor = with_strip();
    let Finding { what, remedy, .. } = targets(&editor, &words("c:1")).expect_err("unknown");
    assert_eq!((what.as_str(), remedy.as_str()), ("there is no node c", "the nodes are a and b"));
    let Finding { what, remedy, .. } = require(&editor, "stirp").expect_err("a typo");
    assert_eq!(what, "there is no fence device stirp");
    assert_eq!(remedy, "did you mean strip?");
}
