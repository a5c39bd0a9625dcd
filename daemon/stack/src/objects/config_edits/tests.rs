use proptest::prelude::*;

use super::*;

fn path(text: &str) -> Path {
    text.parse().expect("a valid path")
}

fn set(object: &str, key: &str) -> PathEdit {
    let (object, key) = (path(object), key.to_owned());
    PathEdit::Set { object, key, value: "v".to_owned(), create: true }
}

fn steps(asked: &[PathEdit]) -> Result<Vec<PathEdit>, String> {
    edits(asked).map(|edit| edit.steps).map_err(|why| why.to_string())
}

#[test]
fn top_level_sections_are_written_inside_the_cluster_element() {
    let asked = [
        set("cluster.clusternodes.clusternode[2]", "votes"),
        set("totem", "token"),
        set("logging.logging_daemon[2]", "debug"),
        PathEdit::Delete(path("uidgid")),
        PathEdit::Create(path("cluster.rm")),
    ];
    let written = [
        set("cluster.clusternodes.clusternode[2]", "votes"),
        set("cluster.totem", "token"),
        set("cluster.logging.logging_daemon[2]", "debug"),
        PathEdit::Delete(path("cluster.uidgid")),
        PathEdit::Create(path("cluster.rm")),
    ];
    assert_eq!(steps(&asked), Ok(written.to_vec()));
}

#[test]
fn only_missing_standard_sections_are_created_for_a_key() {
    let makes = |object: &str| {
        let (object, key, value) = (path(object), "key".to_owned(), "v".to_owned());
        let asked = PathEdit::Set { object, key, value, create: false };
        let made = steps(&[asked]).expect("allowed");
        matches!(made[..], [PathEdit::Set { create: true, .. }])
    };
    assert!(["cluster.cman", "totem", "logging"].into_iter().all(makes));
    assert!(!["cluster.rm", "logging.logging_daemon[2]", "cluster"].into_iter().any(makes));
}

#[test]
fn derived_values_are_refused_with_their_source() {
    let why = |object: &str, key: &str| steps(&[set(object, key)]).expect_err("a derived value");
    let nodename = why("cluster.cman", "nodename");
    assert!(nodename.starts_with("cluster.cman.nodename is derived from"), "{nodename}");
    assert!(why("totem", "nodeid").contains("cluster.clusternodes"));
    assert!(why("totem.interface", "mcastport").contains("cluster.cman.port"));
    assert!(why("quorum", "provider").contains("cluster.cman"));
    let keys = vec![("a".to_owned(), "1".to_owned()), ("vsftype".to_owned(), "none".to_owned())];
    let new = PathEdit::Append { object: path("totem"), keys };
    assert!(steps(&[new]).expect_err("a derived value").starts_with("totem.vsftype is derived"));
    for elsewhere in ["runtime.connections", "app", "internal_configuration"] {
        assert_eq!(why(elsewhere, "key"), format!("{elsewhere} is not part of the configuration"));
    }
    assert_eq!(
        edits(&[PathEdit::Delete(Path::root())]),
        Err(ObjectRefused::Elsewhere(String::new()))
    );
}

#[test]
fn client_objects_and_read_commands_do_not_change_the_configuration() {
    let mut tree = Tree::new("");
    let app = tree.create(Handle::ROOT, "app").expect("below the limit");
    let cluster = tree.create(Handle::ROOT, CLUSTER).expect("below the limit");
    let key = || "key".to_owned();
    for command in [
        TreeCommand::Set { object: app, key: key(), value: Value::U8(1) },
        TreeCommand::Unset { object: app, key: key() },
        TreeCommand::Create { parent: Handle::ROOT, name: CLUSTER.to_owned() },
        TreeCommand::Delete(cluster),
        TreeCommand::Delete(Handle::from_number(9)),
        TreeCommand::List { object: cluster, after: None },
        TreeCommand::Find(key()),
        TreeCommand::Unwatch(1),
    ] {
        assert_eq!(written(&tree, &command), Ok(None), "{command:?}");
    }
    let number = TreeCommand::Set { object: cluster, key: key(), value: Value::U32(1) };
    let why = written(&tree, &number).expect_err("attributes are text").to_string();
    assert_eq!(why, "key cannot have this value: text in UTF-8 is expected");
}

proptest! {
    /// Every accepted edit is inside of the `cluster` element.
    #[test]
    fn no_edit_is_written_outside_the_cluster_element(
        names in prop::collection::vec("[a-z]{1,3}|totem|cluster", 0..4),
    ) {
        let object = names.iter().fold(Path::root(), |path, name| path.join(name, None));
        if let Ok(edit) = edits(&[PathEdit::Create(object)]) {
            let first = self::super::path(&edit.steps[0]).segments()[0].name.clone();
            prop_assert_eq!(first, CLUSTER);
        }
    }
}
