use super::*;
use crate::cluster::edit::tests::TEXT;
use crate::scratch::Scratch;

fn changes(new: &str) -> String {
    let [old, new] =
        [TEXT, new].map(|text| configuration(CONF, text.as_bytes()).expect("it is valid"));
    summary(&between(&old, &new).changes)
}

#[test]
fn changes_of_a_version_fit_in_one_line() {
    let text = TEXT.replace("\"7\"", "\"8\"");
    assert_eq!(changes(&text), "");
    let standby = text.replace("name=\"a\"", "name=\"a\" standby=\"1\"");
    assert_eq!(changes(&standby), "standby \"1\" (\"a\")");
    let fewer = text.replace("<clusternode name=\"b\"   nodeid=\"2\"/>", "");
    assert_eq!(changes(&fewer), "clusternode \"b\" removed");
    assert_eq!(changes(&text.replace("hunter2", "changed")), "passwd \"(hidden)\" (\"old\")");
    let many = text.replace("nodeid=\"1\"", "nodeid=\"1\" votes=\"1\" standby=\"1\"");
    let many = many.replace("nodeid=\"2\"", "nodeid=\"2\" votes=\"1\" standby=\"1\"");
    assert!(changes(&many).ends_with(", 1 more"), "{}", changes(&many));
}

#[test]
fn only_versions_with_their_own_number_are_listed() {
    let scratch = Scratch::with(TEXT);
    let file = scratch.conf();
    for (name, version) in [("6", "6"), ("5", "4"), ("8.new", "8"), ("old", "3")] {
        let text = TEXT.replace("\"7\"", &format!("\"{version}\""));
        fs::write(numbered(&file, name), text).expect("writable");
    }
    let versions: Vec<u32> = stored(&file, TEXT.as_bytes()).iter().map(Stored::version).collect();
    assert_eq!(versions, [6, 7]);
}
