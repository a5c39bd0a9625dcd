use confdb::Value;
use proptest::prelude::*;

use super::super::effect::Effect;
use super::*;
use crate::database::waiting_clients::ReplyKind;

const ONE: SessionId = SessionId(1);
const TWO: SessionId = SessionId(2);

/// Objects, and the effects of requests.
#[derive(Default)]
struct Bench {
    objects: Objects,
    outbox: Outbox,
    /// Requested changes of the configuration.
    edits: Vec<Written>,
}

impl Bench {
    fn new() -> Self {
        let mut bench = Self::default();
        bench.configure(&["one", "two"]);
        bench.count(1);
        bench
    }

    /// Shows a configuration with these nodes.
    fn configure(&mut self, nodes: &[&str]) {
        let mut shown = Tree::new("");
        let cluster = shown.create(Handle::ROOT, "cluster").unwrap();
        for name in nodes {
            let node = shown.create(cluster, "clusternode").unwrap();
            shown.set(node, "name", (*name).into()).unwrap();
        }
        shown.create(Handle::ROOT, "totem").unwrap();
        self.objects.show_configuration(&shown, &mut self.outbox);
    }

    fn count(&mut self, number: u64) {
        let mut shown = Tree::new("");
        let runtime = shown.create(Handle::ROOT, "runtime").unwrap();
        shown.set(runtime, "number", confdb::Value::U64(number)).unwrap();
        self.objects.show_running(&shown, &mut self.outbox);
    }

    fn ask(&mut self, command: TreeCommand) -> Result<ObjectsFound, ObjectRefused> {
        match self.objects.command(ONE, command, &mut self.outbox)? {
            Answer::Found(found) => Ok(found),
            Answer::Written(edit) => {
                self.edits.push(edit);
                Ok(ObjectsFound::Done)
            }
        }
    }

    fn create(&mut self, parent: Handle, name: &str) -> Handle {
        match self.ask(TreeCommand::Create { parent, name: name.to_owned() }) {
            Ok(ObjectsFound::Object(object)) => object,
            other => panic!("{other:?}"),
        }
    }

    fn set(&mut self, object: Handle, key: &str, value: Value) -> Result<(), ObjectRefused> {
        self.ask(TreeCommand::Set { object, key: key.to_owned(), value }).map(drop)
    }

    fn find(&mut self, path: &str) -> Handle {
        match self.ask(TreeCommand::Find(path.to_owned())) {
            Ok(ObjectsFound::Found { objects, .. }) => objects[0],
            other => panic!("{other:?}"),
        }
    }

    fn tops(&self) -> Vec<&str> {
        let tree = &self.objects.tree;
        tree.children(Handle::ROOT).iter().map(|top| tree.name(*top)).collect()
    }

    fn notices(&mut self) -> Vec<String> {
        let effects: Vec<Effect> = std::iter::from_fn(|| self.outbox.poll()).collect();
        let notices = |effect| {
            let Effect::Notify { to, notice: Notice::Object(change) } = effect else {
                panic!("{effect:?}");
            };
            let ObjectChange { number, path, what, .. } = change;
            let what = match what {
                What::Created => "created".to_owned(),
                What::Deleted => "deleted".to_owned(),
                What::Set { key, value } => format!("{key} {value:?}"),
                What::Unset { key } => format!("{key} -"),
            };
            format!("{}/{number} {path} {what}", to.0)
        };
        effects.into_iter().map(notices).collect()
    }
}

#[test]
fn objects_of_clients_follow_those_of_the_daemon() {
    let mut bench = Bench::new();
    let app = bench.create(Handle::ROOT, "app");
    bench.set(app, "key", Value::from("value")).unwrap();
    assert_eq!(bench.tops(), ["cluster", "totem", "runtime", "app"]);
    bench.configure(&["two", "three"]);
    bench.count(2);
    assert_eq!(bench.tops(), ["cluster", "totem", "runtime", "app"]);
    let Ok(ObjectsFound::Page(page)) = bench.ask(TreeCommand::List { object: app, after: None })
    else {
        panic!("no page");
    };
    assert_eq!(page.objects[0].keys, [("key".to_owned(), Value::from("value"))]);
    bench.ask(TreeCommand::Unset { object: app, key: "key".to_owned() }).unwrap();
    bench.ask(TreeCommand::Delete(app)).unwrap();
    assert_eq!(bench.objects.programs, Usage::default());
    let gone = bench.ask(TreeCommand::Delete(app)).unwrap_err();
    assert_eq!(gone.to_string(), format!("object {} does not exist", app.get()));
}

#[test]
fn changes_of_read_only_objects_are_refused_by_name() {
    let mut bench = Bench::new();
    let runtime = bench.find("runtime");
    let why = bench.ask(TreeCommand::Delete(runtime)).unwrap_err().to_string();
    assert!(why.starts_with("runtime shows the state of the daemon"), "{why}");
    let second = TreeCommand::Create { parent: Handle::ROOT, name: "cluster".to_owned() };
    assert_eq!(bench.ask(second), Err(ObjectRefused::Configuration("cluster".to_owned())));
    assert_eq!(bench.ask(TreeCommand::Delete(Handle::ROOT)), Err(confdb::TreeError::Root.into()));
    let totem = bench.find("totem");
    let why = bench.ask(TreeCommand::Delete(totem)).unwrap_err();
    assert_eq!(why, ObjectRefused::Configuration("totem".to_owned()));
    assert_eq!(bench.edits, []);
}

#[test]
fn changes_of_configuration_objects_are_proposed_to_all_nodes() {
    let mut bench = Bench::new();
    let node = bench.find("cluster.clusternode[2]");
    bench.set(node, "votes", Value::from("5")).unwrap();
    let cluster = bench.find("cluster");
    bench.ask(TreeCommand::Create { parent: cluster, name: "clusternode".to_owned() }).unwrap();
    let edits: Vec<String> =
        bench.edits.iter().map(|edit| format!("{} {:?}", edit.about, edit.confirmation)).collect();
    assert_eq!(edits[0], "cluster.clusternode[2] Done");
    assert_eq!(edits[1].split(' ').next(), Some("cluster.clusternode"));
    let third: Path = "cluster.clusternode[3]".parse().unwrap();
    assert_eq!(bench.edits[1].confirmation, ReplyKind::Object(third));
    assert_eq!(bench.find("cluster.clusternode[2]"), node, "the local tree is unchanged");
    assert_eq!(bench.notices(), [""; 0]);
}

#[test]
fn watchers_are_notified_of_client_objects_and_new_versions() {
    let mut bench = Bench::new();
    let cluster = bench.find("cluster");
    let watch = |number, object, subtree| TreeCommand::Watch { number, object, subtree };
    bench.ask(watch(7, cluster, true)).unwrap();
    bench.objects.command(TWO, watch(7, Handle::ROOT, false), &mut bench.outbox).unwrap();
    bench.configure(&["one", "three", "four"]);
    assert_eq!(
        bench.notices(),
        [
            "1/7 cluster.clusternode[3] created",
            "1/7 cluster.clusternode[2] name Text(b\"three\")",
            "1/7 cluster.clusternode[3] name Text(b\"four\")",
        ]
    );
    let app = bench.create(Handle::ROOT, "app");
    assert_eq!(bench.notices(), ["2/7 app created"]);
    bench.ask(watch(8, app, false)).unwrap();
    assert_eq!(bench.ask(watch(8, app, false)), Err(ObjectRefused::WatchTaken(8)));
    bench.set(app, "key", Value::U16(1)).unwrap();
    bench.ask(TreeCommand::Delete(app)).unwrap();
    assert_eq!(bench.notices(), ["1/8 app key U16(1)", "2/7 app deleted", "1/8 app deleted"]);
    assert_eq!(bench.ask(TreeCommand::Unwatch(8)), Err(ObjectRefused::NoWatch(8)));
    bench.ask(TreeCommand::Unwatch(7)).unwrap();
    bench.objects.remove_session(TWO);
    assert!(!bench.objects.are_watched());
    bench.create(Handle::ROOT, "other");
    bench.configure(&[]);
    assert_eq!(bench.notices(), [""; 0]);
}

#[test]
fn values_of_type_u8_and_invalid_utf8_are_refused() {
    let mut bench = Bench::new();
    let app = bench.create(Handle::ROOT, "app");
    assert!(matches!(bench.set(app, "key", Value::U8(1)), Err(ObjectRefused::Value { .. })));
    let bytes = Value::Text(vec![0xff].into());
    let why = bench.set(app, "key", bytes).unwrap_err().to_string();
    assert_eq!(why, "key cannot have this value: text in UTF-8 is expected");
    bench.set(app, "key", Value::Binary(vec![0xff].into())).unwrap();
}

#[test]
#[ignore = "slow"]
fn clients_cannot_exhaust_memory() {
    let mut bench = Bench::new();
    for _ in 0..MAX_OBJECTS {
        bench.create(Handle::ROOT, "app");
    }
    let more = TreeCommand::Create { parent: Handle::ROOT, name: "app".to_owned() };
    assert_eq!(bench.ask(more), Err(ObjectRefused::Full));
    bench.configure(&["one", "two", "three"]);
    assert!(matches!(bench.find("cluster.clusternode[3]"), Handle { .. }));
    let app = bench.find("app");
    let long = Value::from("x".repeat(3 << 10));
    let mut keys = 0;
    while bench.set(app, &format!("k{keys}"), long.clone()).is_ok() {
        keys += 1;
        assert!(keys <= 1024);
    }
}

#[test]
fn pages_contain_every_object_once_in_document_order() {
    let mut bench = Bench::new();
    let mut parent = Handle::ROOT;
    for number in 0..1200 {
        let object = bench.create(parent, &format!("app{number}"));
        parent = if number % 40 == 0 { Handle::ROOT } else { object };
    }
    let (mut found, mut after, mut pages) = (Vec::new(), None, 0);
    loop {
        let list = TreeCommand::List { object: Handle::ROOT, after };
        let Ok(ObjectsFound::Page(page)) = bench.ask(list) else { panic!("no page") };
        found.extend(page.objects.iter().map(|object| object.object));
        pages += 1;
        if !page.more {
            break;
        }
        after = found.last().copied();
    }
    assert_eq!((found, pages), (bench.objects.tree.walk(Handle::ROOT), 3));
}

#[derive(Clone, Debug)]
enum Operation {
    Request(TreeCommand),
    Configure(usize),
    Count(u64),
}

fn step() -> impl Strategy<Value = Operation> {
    let object = || (0..24_u64).prop_map(Handle::from_number);
    let name = || prop_oneof![9 => "[a-c]", 1 => "cluster", 1 => "[ -~]{0,3}"];
    prop_oneof![
        (object(), name())
            .prop_map(|(parent, name)| Operation::Request(TreeCommand::Create { parent, name })),
        (object(), name(), any::<u16>()).prop_map(|(object, key, number)| {
            Operation::Request(TreeCommand::Set { object, key, value: Value::U16(number) })
        }),
        (object(), name())
            .prop_map(|(object, key)| Operation::Request(TreeCommand::Unset { object, key })),
        object().prop_map(|object| Operation::Request(TreeCommand::Delete(object))),
        (0..4_u64, object(), any::<bool>()).prop_map(|(number, object, subtree)| {
            Operation::Request(TreeCommand::Watch { number, object, subtree })
        }),
        (0..4_u64).prop_map(|number| Operation::Request(TreeCommand::Unwatch(number))),
        (0..4_usize).prop_map(Operation::Configure),
        any::<u64>().prop_map(Operation::Count),
    ]
}

proptest! {
    /// Clients cannot change objects of the daemon, and their own objects are counted correctly.
    #[test]
    fn clients_cannot_change_objects_of_the_daemon(steps in prop::collection::vec(step(), 0..60)) {
        let mut bench = Bench::new();
        let (mut nodes, mut number) = (2, 1);
        for step in steps {
            match step {
                Operation::Request(command) => drop(bench.ask(command)),
                Operation::Configure(count) => {
                    nodes = count;
                    bench.configure(&["n"; 4][..count]);
                }
                Operation::Count(count) => {
                    number = count;
                    bench.count(count);
                }
            }
            let objects = &bench.objects;
            let find = |path: &str| objects.tree.find(&path.parse().unwrap());
            prop_assert_eq!(find("cluster.clusternode").len(), nodes);
            let runtime = find("runtime")[0];
            let shown = &objects.tree.key(runtime, "number").unwrap().value;
            prop_assert_eq!(shown, &confdb::Value::U64(number));
            prop_assert_eq!(&bench.tops()[..3], ["cluster", "totem", "runtime"]);
            prop_assert_eq!(objects.counted(), objects.programs);
            for (id, watch) in &objects.numbers {
                let watched = objects.watches.object(*watch).unwrap();
                prop_assert!(objects.tree.contains(watched));
                prop_assert_eq!(objects.sessions.get(watch), Some(id));
            }
            prop_assert_eq!(objects.numbers.len(), objects.sessions.len());
        }
    }
}
