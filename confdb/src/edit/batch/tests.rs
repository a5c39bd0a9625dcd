use proptest::prelude::*;

use super::*;

const TEXT: &str = r#"<cluster name="x" config_version="7">
  <!-- ours -->
  <clusternodes>
    <clusternode name="a" nodeid="1"/>
    <clusternode name="b" nodeid="2" votes="1"/>
  </clusternodes>
</cluster>
"#;

fn path(text: &str) -> Path {
    text.parse().expect("valid path")
}

fn set(object: &str, key: &str, value: &str, create: bool) -> PathEdit {
    PathEdit::Set { object: path(object), key: key.into(), value: value.into(), create }
}

/// The test file with one replacement and the next version.
fn with(old: &str, new: &str) -> String {
    assert_eq!(TEXT.matches(old).count(), 1, "{old}");
    TEXT.replace(old, new).replace("config_version=\"7\"", "config_version=\"8\"")
}

fn refused(step: PathEdit) -> String {
    apply("f", TEXT.as_bytes(), &[step]).expect_err("invalid edit").to_string()
}

#[test]
fn a_version_that_an_edit_has_changed_is_not_incremented() {
    let set = |number: &str| PathEdit::Set {
        object: "cluster".parse().unwrap(),
        key: VERSION.to_owned(),
        value: number.to_owned(),
        create: false,
    };
    let text = "<cluster config_version=\"13\"/>";
    assert_eq!(apply("", text.as_bytes(), &[set("12"), set("13")]).unwrap(), text);
    assert_eq!(apply("", text.as_bytes(), &[set("13")]).unwrap(), text.replace("13", "14"));
}

#[test]
fn edit_changes_one_element_and_increments_the_version() {
    let one = |step: PathEdit| apply("f", TEXT.as_bytes(), &[step]).expect("valid edit");
    let node = "cluster.clusternodes.clusternode[2]";
    assert_eq!(one(set(node, "votes", "3", false)), with("votes=\"1\"", "votes=\"3\""));
    let unset = PathEdit::Unset { object: path(node), key: "votes".into() };
    assert_eq!(one(unset), with(" votes=\"1\"", ""));
    let line = "    <clusternode name=\"b\" nodeid=\"2\" votes=\"1\"/>\n";
    assert_eq!(one(PathEdit::Delete(path(node))), with(line, ""));
    let end = "  </clusternodes>\n";
    let totem = format!("{end}  <totem token=\"5000\"/>\n");
    assert_eq!(one(set("cluster.totem", "token", "5000", true)), with(end, &totem));
    let keys = vec![("name".into(), "c".into()), ("nodeid".into(), "3".into())];
    let new = PathEdit::Append { object: path("cluster.clusternodes.clusternode"), keys };
    let third = format!("{line}    <clusternode name=\"c\" nodeid=\"3\"/>\n");
    assert_eq!(one(new), with(line, &third));
    let created = format!("{end}  <rm>\n    <resources/>\n  </rm>\n");
    assert_eq!(one(PathEdit::Create(path("cluster.rm.resources"))), with(end, &created));
    let same = PathEdit::Create(path("cluster.clusternodes"));
    assert_eq!(one(same), TEXT.replace("\"7\"", "\"8\""), "it already exists");
}

#[test]
fn batch_increments_the_version_once() {
    let third = "cluster.clusternodes.clusternode[3]";
    let steps = [set(third, "name", "c", true), set(third, "nodeid", "3", true)];
    let text = apply("f", TEXT.as_bytes(), &steps).expect("valid edit");
    let line = "votes=\"1\"/>\n";
    assert_eq!(text, with(line, &format!("{line}    <clusternode name=\"c\" nodeid=\"3\"/>\n")));
}

#[test]
fn explicit_version_is_not_incremented() {
    let steps = [set("cluster", "config_version", "40", false)];
    let text = apply("f", TEXT.as_bytes(), &steps).expect("valid edit");
    assert_eq!(text, TEXT.replace("\"7\"", "\"40\""));
}

#[test]
fn missing_elements_are_refused() {
    let fourth = "cluster.clusternodes.clusternode[4]";
    let none = format!("there is no {fourth} in the configuration");
    assert_eq!(refused(set(fourth, "name", "c", false)), none);
    assert_eq!(refused(set(fourth, "name", "c", true)), none, "the next index is 3");
    assert_eq!(refused(PathEdit::Delete(path(fourth))), none);
    let unset = PathEdit::Unset { object: path("cluster"), key: "no".into() };
    assert_eq!(refused(unset), "cluster has no attribute no in the configuration");
    let other = set("other", "a", "b", true);
    assert_eq!(refused(other), "there is no other in the configuration");
    let top = PathEdit::Delete(path("cluster"));
    assert_eq!(refused(top), "the root of the tree cannot have keys or be deleted");
    assert_eq!(refused(PathEdit::Delete(Path::root())), "there is no  in the configuration");
}

#[test]
fn number_and_size_of_edits_are_limited() {
    let step = || set("cluster", "a", "b", false);
    let wrong = |text: &str, steps: &[PathEdit]| {
        matches!(apply("f", text.as_bytes(), steps), Err(PathEditError::Number { .. }))
    };
    assert!(wrong(TEXT, &[]));
    assert!(wrong(TEXT, &vec![step(); MAX_EDITS + 1]));
    assert!(wrong(
        &format!("{TEXT}<!--{}-->", "x".repeat(MAX_PARSED / 2)),
        &[step(), step(), step()]
    ));
    assert!(matches!(apply("f", b"", &[step()]), Err(PathEditError::Unreadable(_))));
}

fn any_path() -> impl Strategy<Value = Path> {
    let part = prop_oneof!["cluster", "clusternodes", "clusternode", "[a-c]"];
    let index = prop::option::of(1..4_u32);
    let join = |path: Path, (name, index): (String, Option<u32>)| {
        path.join(&name, index.and_then(NonZeroU32::new))
    };
    prop::collection::vec((part, index), 0..4)
        .prop_map(move |parts| parts.into_iter().fold(Path::root(), join))
}

fn any_step() -> impl Strategy<Value = PathEdit> {
    let key = || prop_oneof!["name", "[a-c]", "[ -~]{0,2}"];
    prop_oneof![
        (any_path(), key(), any::<String>(), any::<bool>())
            .prop_map(|(object, key, value, create)| PathEdit::Set { object, key, value, create }),
        any_path().prop_map(PathEdit::Create),
        (any_path(), prop::collection::vec((key(), any::<String>()), 0..3))
            .prop_map(|(object, keys)| PathEdit::Append { object, keys }),
        (any_path(), key()).prop_map(|(object, key)| PathEdit::Unset { object, key }),
        any_path().prop_map(PathEdit::Delete),
    ]
}

proptest! {
    /// The result of every successful batch is valid and has the next version, unless an edit has
    /// set it.
    #[test]
    fn result_of_a_batch_is_valid(steps in prop::collection::vec(any_step(), 1..6)) {
        if let Ok(text) = apply("f", TEXT.as_bytes(), &steps) {
            let document = Document::parse("f", text.as_bytes()).expect("can be parsed");
            let (_, number) = version(&document).expect("the version still exists");
            prop_assert_eq!(number, 8);
        }
    }
}
