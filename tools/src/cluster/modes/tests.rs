use super::*;
use crate::cluster::edit::Editor;

const TEXT: &str = "<cluster name=\"c\" config_version=\"3\"><clusternodes><clusternode name=\"a\" \
                    nodeid=\"9\"/><clusternode name=\"b\" nodeid=\"2\" standby=\"yes\"/>\
                    </clusternodes></cluster>";

fn edited(mode: Mode, on: bool) -> Editor {
    ModeChange { mode, on }.edit(3, TEXT.as_bytes()).expect("the configuration is valid")
}

#[test]
fn an_edit_finds_its_node_by_name_and_holds_for_one_version_only() {
    let standby = |name: &str, on| edited(Mode::Standby(name.to_owned()), on);
    let next = TEXT.replace("\"3\"", "\"4\"");
    assert_eq!(standby("a", true).text(), next.replace("\"9\"", "\"9\" standby=\"1\""));
    assert_eq!(standby("b", false).text(), next.replace(" standby=\"yes\"", ""));
    assert!(!standby("b", true).is_changed() && !standby("a", false).is_changed());
    assert!(edited(Mode::Maintenance, true).text().contains("<rm maintenance=\"1\"/>"));
    let gone = ModeChange { mode: Mode::Standby("c".to_owned()), on: true };
    assert!(gone.edit(3, TEXT.as_bytes()).is_err());
}

#[test]
fn a_directory_has_an_attribute_for_each_mode() {
    let text = ModeChange { mode: Mode::Standby("a".to_owned()), on: true }.in_directory();
    assert!(
        text.contains("set rhcsStandby to 1 in the rhcsClusternode a of the directory"),
        "{text}"
    );
    let text = ModeChange { mode: Mode::Maintenance, on: false }.in_directory();
    assert!(text.contains("set rhcsMaintenance to 0"), "{text}");
}
