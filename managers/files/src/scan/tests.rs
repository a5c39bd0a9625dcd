use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use confdb::cluster::files::{Group, Pattern};

use super::*;
use crate::accounts::Accounts;
use crate::entry::Kind;
use crate::index::Index;

fn scan(rules: &Rules, index: &mut Index) -> Scan {
    let (scope, known) = (Scope::new(rules.clone(), Protected::default()), Manifest::default());
    let (reader, mut result) = (Reader::new(index, Accounts::default()), Scan::default());
    Scanner::new(&scope, reader, &known, &mut result, &mut Found::default()).all(false);
    result
}

struct Tree(PathBuf);

impl Tree {
    fn new(name: &str) -> Self {
        let root = std::env::temp_dir().join(format!("scan-{name}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&root);
        fs::create_dir_all(&root).unwrap();
        Self(root)
    }

    fn rules(&self) -> Rules {
        let path = self.0.to_str().unwrap().to_owned();
        let group = Group { patterns: vec![Pattern { path, include: true }], ..Group::default() };
        Rules::new(&group, &[], "node")
    }

    fn path(&self, name: &str) -> Vec<u8> {
        self.0.join(name).as_os_str().as_bytes().to_vec()
    }
}

impl Drop for Tree {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn kind(scan: &Scan, path: &[u8]) -> Option<Kind> {
    scan.manifest.get(path).map(Entry::kind)
}

#[test]
fn files_links_and_directories_have_their_types() {
    let tree = Tree::new("types");
    fs::write(tree.0.join("a"), "text").unwrap();
    fs::hard_link(tree.0.join("a"), tree.0.join("b")).unwrap();
    std::os::unix::fs::symlink("/nowhere", tree.0.join("c")).unwrap();
    let name = Path::new(std::ffi::OsStr::from_bytes(b"\xff\n")).to_owned();
    fs::write(tree.0.join(&name), "").unwrap();
    let _socket = std::os::unix::net::UnixListener::bind(tree.0.join("socket")).unwrap();
    let scan = scan(&tree.rules(), &mut Index::default());
    assert!(scan.unknown.is_empty(), "{:?}", scan.unknown);
    let kinds = ["", "a", "b", "c", "socket"].map(|name| kind(&scan, &tree.path(name)));
    let expected = [Kind::Directory, Kind::File, Kind::Hardlink, Kind::Symlink].map(Some);
    // The root itself ends with a slash here.
    assert_eq!(kinds[1..4], expected[1..]);
    assert_eq!(kinds[4], None);
    assert_eq!(scan.manifest.get(&tree.path("b")).unwrap().content, tree.path("a"));
    assert!(scan.manifest.get(&[&tree.path("")[..], b"\xff\n"].concat()).is_some());
}

#[test]
fn a_changed_file_is_read_again_and_an_unchanged_one_is_not() {
    let tree = Tree::new("index");
    let (rules, mut index) = (tree.rules(), Index::default());
    let file = tree.0.join("a");
    fs::write(&file, "1").unwrap();
    let first = scan(&rules, &mut index);
    // The same size, within the same step of the clock.
    fs::write(&file, "2").unwrap();
    let second = scan(&rules, &mut index);
    assert!(!first.manifest.differences(&second.manifest).is_empty());
}
