use super::*;
use crate::entry::{Entry, Kind};
use crate::history::{Item, VersionLog};

/// The versions of one node, with their logs.
#[derive(Clone, Default)]
struct Line {
    number: u64,
    manifest: Manifest,
    lineage: Lineage,
    logs: BTreeMap<u64, (VersionLog, Vec<Item>)>,
}

impl Line {
    /// Makes a version of words: `/a=1` is a file, `/d/` a directory, `/l>/a` a hard link, and `/a`
    /// a removal.
    fn push(mut self, words: &str) -> Self {
        let entry = |word: &str| {
            let (kind, (path, content)) = match (word.split_once('='), word.split_once('>')) {
                (Some(parts), _) => (Kind::File, parts),
                (_, Some(parts)) => (Kind::Hardlink, parts),
                _ if word.ends_with('/') => (Kind::Directory, (word.trim_end_matches('/'), "")),
                _ => (Kind::Missing, (word, "")),
            };
            Entry { kind: kind.into(), content: content.into(), ..Entry::missing(path.as_ref(), 0) }
        };
        let entries: Vec<Arc<Entry>> = words.split(' ').map(entry).map(Arc::new).collect();
        let item =
            |it: &Arc<Entry>| Item { before: self.manifest.version(&it.path), is_removed: false };
        let record =
            VersionLog { number: self.number + 1, previous: self.number, ..VersionLog::default() };
        self.logs.insert(record.number, (record, entries.iter().map(item).collect()));
        self.manifest = self.manifest.with(&entries);
        let (stamp, paths) =
            (Stamp::of(self.number + 1, &self.manifest), entries.iter().map(|it| &it.path[..]));
        self.lineage.extend(&Lineage::step(self.number, stamp, paths));
        self.number += 1;
        self
    }

    /// Catches up with a descendant, and returns the paths that it installs.
    fn follow(&mut self, agreed: &Self) -> String {
        assert!(agreed.lineage.has(self.lineage.head()));
        let FastForward { entries, facts } =
            self.lineage.follow(&self.manifest, &agreed.lineage, &agreed.manifest);
        (self.number, self.manifest) = (agreed.number, self.manifest.with(&entries));
        assert_eq!(self.manifest, agreed.manifest);
        self.lineage.extend(&facts);
        Vec::from_iter(entries.iter().map(|it| it.display())).join(" ")
    }

    /// The same version on a node of an older release, whose logs begin with the version `first`.
    fn traced(&self, first: u64) -> Self {
        let log = |number| self.logs.get(&number).filter(|_| number >= first).cloned();
        let lineage = Lineage::default().trace(self.number, &self.manifest, log);
        Self { lineage, ..self.clone() }
    }
}

fn base() -> Line {
    Line::default().push("/a=0 /b=0 /d/ /d/a=0")
}

#[test]
fn only_versions_with_the_same_number_and_files_are_ancestors() {
    let (old, other) = (base().push("/a=1"), base().push("/a=2"));
    let new = old.clone().push("/a=2");
    let found = [Line::default(), base(), old, other].map(|it| new.lineage.has(it.lineage.head()));
    assert_eq!(found, [true, true, true, false]);
}

#[test]
fn a_returning_node_gets_each_path_that_was_changed_even_if_it_was_changed_back() {
    let (mut node, agreed) = (base(), base().push("/a=1 /n=1").push("/a=0 /n /b=2"));
    assert_eq!(node.follow(&agreed), "/a /b /n");
    assert_eq!(node.lineage, agreed.lineage);
}

#[test]
fn the_facts_about_merges_of_release_0_5_are_ignored() {
    let mut lineage = base().lineage;
    let stamp = Stamp { number: 7, checksum: 1 };
    lineage.extend(&[2, 4, 6, 7, 8].map(|field| Fact { field, stamp, path: b"/a".to_vec() }));
    assert_eq!(lineage, base().lineage);
}

#[test]
fn the_logs_of_an_older_release_give_the_same_lineage() {
    let line = base().push("/a=1 /n=1").push("/b /n").push("/d/a=2");
    assert_eq!(line.traced(0).lineage, line.lineage);
    let continued = base().lineage.trace(4, &line.manifest, |it| line.logs.get(&it).cloned());
    assert_eq!(continued, line.lineage);
}

#[test]
fn without_logs_a_lower_number_is_an_ancestor_and_an_equal_one_is_not() {
    let (old, new) = (base().push("/a=1"), base().push("/a=1").push("/a=2").push("/b"));
    for first in 2..6 {
        let mut node = old.traced(first);
        node.follow(&new.traced(first));
        assert_eq!(Vec::from_iter(node.lineage.removed(&node.manifest)), [b"/b"]);
    }
    assert!(!base().push("/a=2").traced(9).lineage.has(old.lineage.head()));
}

#[test]
fn a_lower_number_is_no_ancestor_across_a_gap_in_the_logs() {
    let mut rolled_back = base().push("/b=2").push("/b=3");
    rolled_back.logs.remove(&3);
    assert!(!rolled_back.traced(0).lineage.has(base().push("/a=1").lineage.head()));
}

#[test]
fn a_new_node_learns_the_removed_paths() {
    let (mut node, agreed) = (Line::default(), base().push("/n=1").push("/n /b"));
    assert_eq!(node.follow(&agreed), "/a /b /d /d/a /n");
    assert_eq!(node.lineage, agreed.lineage);
}

#[test]
fn the_oldest_versions_and_tombstones_are_forgotten() {
    let mut line = base().push("/a").push("/b");
    let newest = u64::try_from(MAX_VERSIONS).unwrap() + 2;
    line.lineage.versions.extend((4..=newest).map(|number| Stamp { number, checksum: 0 }));
    line.lineage.trim(&line.manifest);
    assert_eq!(line.lineage.versions.len(), MAX_VERSIONS);
    assert_eq!(Vec::from_iter(line.lineage.removed(&line.manifest)), [b"/b"]);
    assert!(line.lineage.has(base().lineage.head()));
}
