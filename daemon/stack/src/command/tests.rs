use confdb::Value;

use super::super::map::Which;
use super::*;

#[test]
fn status_needs_no_permission_and_leaving_does() {
    assert!(!Command::Status.needs_permission());
    assert!(!Command::Watch { on: true, objects: false }.needs_permission());
    assert!(Command::Leave(Leave::default()).needs_permission());
    assert!(Command::Attach.needs_permission());
    assert!(Command::Configuration.needs_permission());
}

#[test]
fn reading_keys_needs_no_permission_and_writing_them_does() {
    let (map, key) = (Which::Keys, "app.key".to_owned());
    assert!(!Command::Map(MapCommand::Get { map, key: key.clone() }).needs_permission());
    let set = MapCommand::Set { map, key, value: Value::U8(1) };
    assert!(Command::Map(set).needs_permission());
}
