//! Members with real stores: returning nodes, actions, and the edits of other nodes.

use std::fs;

use confdb::cluster::files::{Group, Pattern, Prefix};
use runtime::replica::Shared;

use super::*;
use crate::backup::Backups;

use crate::rules::Rules;
use crate::store::Options;
use crate::table::{Command, Report};
use crate::transfer::Unreadable;
use crate::transfer::export::direct;

const GROUP: &str = "etc";

/// A node of a group with the nodes 0, 1 and 2.
struct Node {
    id: u32,
    root: tempfile::TempDir,
    member: Member,
}

impl Node {
    fn new(id: u32) -> Self {
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        let [state, backups, files] = ["state", "backups", GROUP].map(|it| root.path().join(it));
        fs::create_dir(files).unwrap();
        let path = root.path().to_str().unwrap().to_owned();
        let prefix = Prefix { name: "root".to_owned(), host: "*".to_owned(), path };
        let pattern = Pattern { path: format!("%root%/{GROUP}"), include: true };
        let excluded = Pattern { path: format!("%root%/{GROUP}/excluded"), include: false };
        let group = Group { patterns: vec![pattern, excluded], ..Group::default() };
        let rules = Rules::new(&group, &[prefix], "node");
        let backups = Backups { directory: backups, generations: 2 };
        let options = Options { history_size: 1 << 20, ..Options::default() };
        let mut store = Store::open(&state, rules, backups, options).unwrap();
        store.rescan();
        let nodes = (0..3).map(|id| (id, id.to_string())).collect();
        Self { id, root, member: Member::new(store, Roles { nodes, ..Roles::default() }, &state) }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(GROUP).join(name)
    }

    fn content(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.path(name)).ok()
    }

    /// Calls `work` in a cluster whose members have these versions and exports.
    fn with<T>(
        &mut self,
        versions: &[(u32, Version)],
        exports: &[Export],
        work: impl FnOnce(&mut Member, &Network<'_>) -> T,
    ) -> T {
        let mut table = Table::default();
        Shared::on_view(&mut table, versions.iter().map(|(id, _)| (*id, 1)));
        for (id, version) in versions {
            let local = Local { installed: version.clone(), ..Local::default() };
            let groups = [(GROUP.to_owned(), local)].into();
            table.apply(*id, Command::Report(Report { groups, ..Report::default() }));
        }
        let connect = |id| Ok(direct::connect(exports[usize::try_from(id).unwrap()].clone()));
        let (me, table, connect) = (self.id, &table, &connect);
        work(&mut self.member, &Network { me, group: GROUP, table, connect, has_ended: &|_| false })
    }

    fn push(&mut self, name: &str, content: &str) {
        fs::write(self.path(name), content).unwrap();
        let versions = [(self.id, self.member.store.installed())];
        let mut request = Request { source: self.id, ..Request::default() };
        request.details.record.id = format!("{name}{content}");
        self.with(&versions, &[], |member, network| {
            let plan = member.propose(&request, network).unwrap();
            let Command::Propose { change, .. } = plan.command(GROUP, network.me, &request) else {
                panic!("it is no proposal");
            };
            member.prepare(&change, false, network).unwrap();
            member.store.commit().unwrap();
        });
    }

    /// Catches up with the version of `agreed`, from nodes with these exports.
    fn follow(&mut self, agreed: &Self, exports: &[Export]) {
        let sources = Vec::from_iter((0..).take(exports.len()));
        let version = agreed.member.store.installed();
        self.with(&[], exports, |member, network| member.update(&version, &sources, network))
            .unwrap();
    }
}

#[test]
fn a_node_whose_version_is_no_ancestor_counts_as_new_and_loses_no_file() {
    for pushes in [1, 3] {
        let (mut agreed, mut other) = (Node::new(0), Node::new(1));
        [("both", "real"), ("new", "real")].into_iter().for_each(|it| agreed.push(it.0, it.1));
        fs::write(other.path("both"), "test").unwrap();
        (0..pushes).for_each(|it| other.push("sudoers", &it.to_string()));
        other.follow(&agreed, &[agreed.member.export()]);
        assert_eq!(other.member.local(), agreed.member.local());
        assert_eq!(["both", "new"].map(|it| other.content(it).unwrap()), ["test", "real"]);
        let (store, history) = (&other.member.store, other.member.store.history());
        let edits = store.user_edits();
        assert!(edits.len() == 2 && edits.iter().all(|it| store.is_leftover(it)), "{edits:?}");
        assert_eq!((history.log(1).unwrap().0.id, history.log(3)), ("bothreal".to_owned(), None));
        let aside = store.unresolved_aside().unwrap();
        let note = other.member.note(0);
        assert!(note.conflicts.is_some() && note.set_aside.is_some(), "{note:?}");
        fs::remove_dir_all(aside).unwrap();
        assert_eq!(other.member.note(0).set_aside, None);
    }
}

#[test]
fn the_files_of_a_state_that_was_set_aside_are_in_no_first_version() {
    let mut node = Node::new(0);
    node.push("sudoers", "test");
    node.member.set_aside().unwrap();
    node.push("new", "real");
    let names = node.member.store.base().manifest.entries().map(Entry::display);
    assert_eq!(Vec::from_iter(names), ["%root%/etc", "%root%/etc/new"]);
}

#[test]
fn results_of_actions_follow_a_reload_and_belong_to_one_run() {
    let action = |it: &str| Action { command: it.to_owned(), patterns: Vec::new(), local: true };
    let failed = |command| (action(command), Some("exit status 1".to_owned()));
    let mut node = Node::new(0);
    let roles = node.member.roles.clone();
    let with = |all: [&str; 2]| Roles { actions: all.map(action).into(), ..roles.clone() };
    node.member.set_roles(with(["a", "b"]));
    node.push("file", "1");
    let first = node.member.begin_actions().unwrap();
    node.member.acted(&first, vec![failed("b")]);

    node.push("file", "2");
    let second = node.member.begin_actions().unwrap();
    node.member.set_roles(with(["b", "c"]));
    node.member.acted(&first, vec![(action("b"), None)]);
    assert_eq!(node.member.note(0).done, 1);
    node.member.acted(&second, vec![failed("a")]);
    assert_eq!(node.member.note(0).done, 1);
    let repeated = node.member.begin_actions().unwrap();
    assert_eq!(repeated.distributed, second.distributed);
    node.member.acted(&repeated, vec![(action("c"), None)]);
    let note = node.member.note(0);
    assert_eq!(note.done, 2);
    assert_eq!(note.problems(), ["failed to run command 1 of the group (b): exit status 1"]);
}

#[test]
fn accept_refuses_a_node_whose_edits_are_unknown() {
    let mut node = Node::new(0);
    node.push("a", "1");
    let (inside, outside) = (node.path("a"), node.root.path().join("other"));
    let (excluded, above) = (node.path("excluded/a"), node.root.path().to_owned());
    let mut accept = |source, file: &Path| {
        let files = vec![file.as_os_str().as_encoded_bytes().to_vec()];
        let request = Request { source, files, ..Request::default() };
        let plan = node.with(&[], &[], |member, network| member.propose(&request, network));
        plan.map(|it| it.proposal.entries.len()).map_err(|why| why.to_string())
    };
    assert!(accept(1, &inside).unwrap_err().contains("1 has not read the group etc"));
    assert!(accept(3, &inside).unwrap_err().contains("does not belong to the group etc"));
    assert_eq!(accept(3, &outside), Ok(0));
    // Another group may have these files.
    assert_eq!([accept(1, &outside), accept(1, &excluded)], [Ok(0), Ok(0)]);
    assert!(accept(1, &above).unwrap_err().contains("1 has not read the group etc"));
}

#[test]
fn a_truncated_list_of_unreadable_paths_is_no_proof_for_other_files() {
    let (mut source, mut node) = (Node::new(0), Node::new(1));
    source.push("hidden", "1");
    node.follow(&source, &[source.member.export()]);
    fs::write(source.path("edited"), "2").unwrap();
    source.member.store.rescan();
    let scope = source.member.store.scope();
    let unreadable = |name: String| Unreadable {
        path: scope.common(source.path(&name).as_os_str().as_encoded_bytes()),
        why: "Input/output error".to_owned(),
    };
    let names = (0..300).map(|it| format!("{it:03}")).chain(["hidden".to_owned()]);
    let unreadable = Arc::new(names.map(unreadable).collect());
    let exports = [Export { unreadable, ..source.member.export() }];
    for (name, expected) in [("hidden", (0, 1)), ("edited", (1, 0))] {
        let mut found = direct::connect(exports[0].clone()).differences().unwrap();
        found.limit_to(&scope.common(source.path(name).as_os_str().as_encoded_bytes()));
        assert_eq!((found.edits.len(), found.unreadable.len()), expected, "{name}");
    }
    let versions = [(0, source.member.store.installed())];
    let mut accept = |name| {
        let files = vec![node.path(name).as_os_str().as_encoded_bytes().to_vec()];
        let request = Request { source: 0, files, ..Request::default() };
        let plan = node.with(&versions, &exports, |it, network| it.propose(&request, network));
        plan.map(|it| it.proposal.entries.len()).map_err(|why| why.to_string())
    };
    assert!(accept("hidden").unwrap_err().contains("0 cannot read 256 or more paths"));
    assert_eq!(accept("edited"), Ok(1));
}
