use super::*;

/// A configuration as an administrator has written it.
pub(in crate::cluster) const TEXT: &str = r#"<?xml version="1.0"?>
<!-- do not touch: ask Anna -->
<cluster name='x' config_version="7">
  <clusternodes>
    <clusternode name="a" nodeid="1"/> <!-- rack one -->
    <clusternode name="b"   nodeid="2"/>
  </clusternodes>
  <fencedevices>
    <fencedevice name="old" agent="fence_apc" ipaddr="10.0.0.9" passwd="hunter2"/>
  </fencedevices>
</cluster>
"#;

pub(in crate::cluster) fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

pub(in crate::cluster) fn editor() -> Editor {
    Editor::new(7, TEXT.as_bytes()).expect("valid XML")
}

/// The text with one replacement and the next version.
#[track_caller]
pub(in crate::cluster) fn with(old: &str, new: &str) -> String {
    assert_eq!(TEXT.matches(old).count(), 1, "{old}");
    TEXT.replace(old, new).replace("config_version=\"7\"", "config_version=\"8\"")
}

#[test]
fn edits_keep_the_rest_of_the_text() {
    let mut editor = editor();
    assert!(!editor.is_changed());
    let path = editor.add("cluster.rm", "service", &[("name", "s"), ("domain", "")]);
    let path = path.expect("valid");
    assert_eq!(path, "cluster.rm.service");
    editor.add(&path, "tomcat-6", &[("name", "it's")]).expect("valid");
    editor.set(&path, "recovery", "relocate").expect("valid");
    let service = "  <rm>\n    <service name=\"s\" recovery=\"relocate\">\n      \
                   <tomcat-6 name=\"it's\"/>\n    </service>\n  </rm>\n</cluster>";
    assert_eq!(editor.text(), with("</cluster>", service));
    assert!(editor.is_changed());
    editor.set(&path, "recovery", "").expect("valid");
    editor.set(&path, "recovery", "").expect("it is gone already");
    assert!(!editor.text().contains("recovery"), "{}", editor.text());
}

#[test]
fn a_value_that_is_set_already_makes_no_version() {
    let mut editor = editor();
    editor.set("cluster.fencedevices.fencedevice", "ipaddr", "10.0.0.9").expect("valid");
    assert!(!editor.is_changed());
}

#[test]
fn daemon_gets_the_same_edits() {
    let mut editor = editor();
    let second = "cluster.clusternodes.clusternode[2]";
    editor.add(second, "altname", &[("name", "b2"), ("port", "5407")]).expect("valid");
    let device = find(editor.tree(), "cluster.fencedevices.fencedevice");
    editor.delete(*device.first().expect("it is there")).expect("valid");
    let steps: Vec<PathEdit> =
        editor.edits.iter().map(|it| path_edit(it).expect("valid")).collect();
    let applied = confdb::edit::batch::apply(CONF, TEXT.as_bytes(), &steps).expect("valid");
    assert_eq!(applied, editor.text());
}

#[test]
fn only_new_problems_are_reported() {
    let text = TEXT.replace("ipaddr", "ipadr");
    let mut editor = Editor::new(7, text.as_bytes()).expect("valid XML");
    assert_eq!(editor.new_problems(), []);
    editor.set("cluster.clusternodes", "nme", "1").expect("valid");
    let problems: Vec<String> = editor.new_problems().into_iter().map(|it| it.what).collect();
    assert_eq!(problems, ["clusternodes has no attribute nme; it has no effect"]);
}

#[test]
fn difference_hides_passwords() {
    let mut editor = editor();
    let device = "cluster.fencedevices.fencedevice";
    editor.set(device, "passwd", "changed").expect("valid");
    let shown = editor.difference().expect("diff is installed");
    assert!(!shown.contains("hunter2") && !shown.contains("changed"), "{shown}");
    assert!(shown.starts_with("--- /etc/cluster/cluster.conf (version 7)\n+++ "), "{shown}");
    assert!(shown.contains("\n+<cluster name='x' config_version=\"8\">\n"), "{shown}");
    assert!(shown.contains("passwd=\"(hidden, new)\"/>\n"), "{shown}");
}

#[test]
fn another_text_replaces_the_one_in_use() {
    let mut editor = editor();
    let older = TEXT.replace("\"7\"", "\"3\"").replace("rack one", "rack two");
    editor.replace("old.conf", older.as_bytes(), "").expect("valid XML");
    assert!(editor.is_changed());
    assert_eq!(editor.text(), with("rack one", "rack two"));
    let shown = editor.difference().expect("diff is installed");
    assert!(shown.contains("rack two") && !shown.contains("hunter2"), "{shown}");
    editor.replace("same.conf", TEXT.replace("\"7\"", "\"3\"").as_bytes(), "").expect("valid XML");
    assert!(!editor.is_changed());
    assert!(editor.replace("no.conf", b"<cluster", "").is_err());
}

#[test]
fn findings_name_the_node() {
    let mut editor = editor();
    editor.set("cluster.clusternodes.clusternode[2]", "vtes", "1").expect("valid");
    editor.set("cluster.clusternodes", "nme", "1").expect("valid");
    let found = findings(editor.tree(), editor.new_problems(), "here", |_| false);
    let nodes: Vec<&str> = found.iter().flat_map(|it| &it.nodes).map(String::as_str).collect();
    assert_eq!(nodes, ["here", "b"], "{found:?}");
}

#[test]
fn every_command_refuses_a_ninth_fence_device_unless_it_was_there_before() {
    let method = format!("<method name='m'>{}</method>", "<device name='old'/>".repeat(9));
    let text = TEXT.replace("\"2\"/>", &format!("\"2\"><fence>{method}</fence></clusternode>"));
    let is_refused = |editor: &Editor| {
        let found = findings(editor.tree(), editor.new_problems(), "here", |_| false);
        super::super::finding::any_problem(&found)
    };
    let mut editor = Editor::new(7, text.as_bytes()).expect("valid XML");
    editor.set("cluster.clusternodes.clusternode[1]", "votes", "1").expect("valid");
    assert!(!is_refused(&editor));
    editor.original = TEXT.as_bytes().into();
    assert!(is_refused(&editor));
}
