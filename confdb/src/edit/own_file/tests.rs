use super::*;
use crate::load::configuration;
use crate::replica::Digest;

const CONF: &str = r#"<?xml version="1.0"?>
<cluster name="c" config_version="3">
  <clusternodes><clusternode name="one" nodeid="1"/></clusternodes>
  <!-- identical files -->
  <files file="files.conf"/>
</cluster>
"#;

const PART: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<!-- Managed by the web team. -->
<files port="7000">
  <group name="web">
    <include path="/etc/apache2"/>
  </group>
</files>
<!-- end -->
"#;

fn included(part: &str) -> Vec<u8> {
    include(CONF.as_bytes(), "files.conf", part.as_bytes()).unwrap()
}

#[test]
fn all_nodes_get_one_text_and_store_two_files() {
    assert_eq!(reference(CONF.as_bytes()).unwrap(), "files.conf");
    let text = included(PART);
    assert_eq!(reference(&text), None, "the text is complete");
    let files = configuration("cluster.conf", &text).unwrap().cluster.files.unwrap();
    assert_eq!((files.port, files.groups.len()), (7000, 1));

    // Another node stores two files, and reads the same text from them after a restart.
    let Separated { conf, name, part } = separate(&text).unwrap();
    assert_eq!(
        (String::from_utf8(conf.clone()).unwrap(), &name[..]),
        (CONF.to_owned(), "files.conf")
    );
    let part = String::from_utf8(part).unwrap();
    assert!(part.starts_with("<files port=\"7000\">\n<!-- Managed by the web team. -->"), "{part}");
    assert_eq!(included(&part), text);
    assert_eq!(separate(&conf), None);
    // A node that stores them as one file has the same version.
    let inline = CONF.replace("<files file=\"files.conf\"/>", part.trim_end());
    let inline = inline.replace("<files port", "<files file=\"files.conf\" port");
    assert_eq!(Digest::of(inline.as_bytes()), Digest::of(&text));
}

#[test]
fn a_file_without_groups_or_with_errors_is_refused() {
    for (part, expected) in [
        ("<files/>", "no groups"),
        ("<cluster><a/></cluster>", "root element"),
        ("<files><group></files>", "group"),
        ("<files file=\"x.conf\"><host/></files>", "cluster.conf"),
    ] {
        let problems = include(CONF.as_bytes(), "files.conf", part.as_bytes()).unwrap_err();
        let text = problems.first().unwrap().to_string();
        assert!(text.starts_with("files.conf") && text.contains(expected), "{part}: {text}");
    }
}

#[test]
fn problems_name_the_line_of_the_right_file() {
    let first_error = |problems: Vec<Problem>| {
        let mut errors = problems.iter().filter(|problem| problem.severity == Severity::Error);
        errors.next().unwrap().to_string()
    };
    let text = included(&PART.replace("path=\"/etc/apache2\"", "pth=\"/etc/apache2\""));
    let problems = configuration("/etc/cluster/cluster.conf", &text).unwrap_err();
    let first = first_error(problems);
    assert!(first.starts_with("/etc/cluster/files.conf:5: "), "{first}");
    let text = String::from_utf8(included(PART)).unwrap().replace("nodeid=\"1\"", "nodeid=\"x\"");
    let problems = configuration("/etc/cluster/cluster.conf", text.as_bytes()).unwrap_err();
    let first = first_error(problems);
    assert!(first.starts_with("/etc/cluster/cluster.conf:3: "), "{first}");
}

#[test]
fn only_files_beside_the_configuration_can_be_named() {
    assert!(is_file_name("files.conf") && is_file_name("web-files.conf"));
    for name in ["", "key", ".conf", "../files.conf", "/etc/files.conf", "cluster.conf", "a b.conf"]
    {
        assert!(!is_file_name(name), "{name}");
        let conf = CONF.replace("files.conf", name);
        assert_eq!(reference(conf.as_bytes()), None, "{name}");
    }
    // A text that cannot be restored from two files stays in one.
    let moved = String::from_utf8(included(PART)).unwrap();
    let moved =
        moved.replace("file=\"files.conf\" port=\"7000\"", "port=\"7000\" file=\"files.conf\"");
    assert_eq!(separate(moved.as_bytes()), None);
}

#[test]
fn both_files_may_be_in_utf16() {
    let wide = |text: &str| -> Vec<u8> {
        "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect()
    };
    assert_eq!(reference(&wide(CONF)).unwrap(), "files.conf");
    assert_eq!(include(&wide(CONF), "files.conf", &wide(PART)).unwrap(), included(PART));
}
