mod random;

use fastrand::Rng;

use super::*;
use crate::entry::{Entry, Kind};
use crate::history::{Item, VersionLog};
use crate::place::split;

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

    fn side(&self) -> Side<'_> {
        Side { number: self.number, manifest: &self.manifest, lineage: &self.lineage }
    }

    /// Catches up, and returns the contested paths.
    fn follow(&mut self, agreed: &Self) -> String {
        let Successor { number, manifest, entries, contested, facts } =
            self.side().follow(&agreed.side());
        assert_eq!(self.manifest.with(&entries), manifest);
        (self.number, self.manifest) = (number, manifest);
        self.lineage.extend(&facts);
        String::from_utf8(Vec::from_iter(contested).join(&b' ')).unwrap()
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
fn a_merge_has_the_changes_of_both_sides_and_contests_those_that_collide() {
    for (own, agreed, merged, contested) in [
        ("/a=1 /n=1", "/b=2", "/a=1 /n=1 /b=2", ""),
        ("/a", "/b", "/a /b", ""),
        ("/a=1 /b=1", "/a=1", "/a=1 /b=1", ""),
        ("/a=1 /b=1", "/a=2", "/a=2 /b=1", "/a"),
        ("/a", "/a=2", "/a=2", "/a"),
        ("/a=1", "/a", "/a", "/a"),
        ("/d/n=1", "/d /d/a", "/d /d/a", "/d/n"),
        ("/d/e/ /d/e/n=1", "/d=2 /d/a", "/d=2 /d/a", "/d/e /d/e/n"),
        ("/d /d/a", "/d/n=2", "/d/a /d/n=2", "/d"),
        ("/l>/a", "/a", "/a", "/l"),
        ("/a", "/l>/a", "/l>/a", "/a"),
        ("/l>/a /a=1", "/b=2", "/l>/a /a=1 /b=2", ""),
    ] {
        let (mut node, mut other) = (base().push(own), base().push(agreed));
        let mut twin = node.clone();
        assert_eq!(node.follow(&other), contested, "{own} and {agreed}");
        assert_eq!(node.manifest, base().push(merged).manifest, "{own} and {agreed}");
        // The other nodes of both sides need no further merge.
        assert_eq!([other.follow(&node), twin.follow(&node)], ["", contested]);
        assert_eq!([node.number, other.number, twin.number], [3; 3]);
    }
}

#[test]
fn the_logs_of_an_older_release_give_the_same_lineage() {
    let line = base().push("/a=1 /n=1").push("/b /n").push("/d/a=2");
    assert_eq!(line.traced(0).lineage, line.lineage);
    let continued = base().lineage.trace(4, &line.manifest, |it| line.logs.get(&it).cloned());
    assert_eq!(continued, line.lineage);
}

#[test]
fn without_logs_a_lower_number_is_an_ancestor_and_an_equal_one_a_conflict() {
    let (old, new) = (base().push("/a=1"), base().push("/a=1").push("/a=2").push("/b"));
    for first in 2..6 {
        let mut node = old.traced(first);
        assert_eq!((node.follow(&new.traced(first)), node.number), (String::new(), 4));
        assert_eq!(Vec::from_iter(node.lineage.removed(&node.manifest)), [b"/b"]);
    }
    assert_eq!(old.traced(9).follow(&base().push("/a=2").traced(9)), "/a");
}

#[test]
fn a_lower_number_is_no_ancestor_of_a_node_that_was_rolled_back() {
    let right = base().push("/b=2").push("/b=3");
    let mut rolled_back = right.clone();
    // The log leads back to a higher version, so the history does not return it.
    rolled_back.logs.remove(&3);
    let (wrong, mut node) = (rolled_back.traced(0), base().push("/a=1 /n=1"));
    let both = [right.lineage.clone(), wrong.lineage.clone()];
    assert_eq!(node.lineage.closest(both.into_iter()), right.lineage);
    // The missing log could have removed `/n`.
    assert_eq!(node.follow(&wrong), "/a /b /n");
}

/// A node whose version 3 has removed `/r`, and the same node without the log of that version.
fn with_gap(start: &Line) -> [Line; 2] {
    let complete = start.clone().push("/r").push("/b=4");
    let mut damaged = complete.clone();
    damaged.logs.remove(&3);
    [complete, damaged.traced(0)]
}

#[test]
fn a_file_that_was_removed_in_a_gap_of_the_logs_is_a_conflict() {
    let start = base().push("/r=2");
    let [mut complete, damaged] = with_gap(&start);
    let (mut away, mut twin) = (start.clone(), start);
    assert_eq!([away.follow(&damaged), twin.follow(&away)], ["/b /r"; 2]);
    assert_eq!(away.manifest, damaged.manifest);
    assert_eq!([complete.follow(&away), damaged.clone().follow(&away)], [""; 2]);
}

#[test]
fn all_nodes_keep_a_removal_if_the_node_with_the_gap_makes_the_merge() {
    let start = base().push("/r=2");
    let [mut complete, mut damaged] = with_gap(&start);
    let (mut twin, agreed) = (damaged.clone(), start.push("/b=4").push("/a=4").push("/a=5"));
    let contested = [damaged.follow(&agreed), twin.follow(&damaged), complete.follow(&damaged)];
    assert!(contested.iter().all(|it| it.contains("/r")), "{contested:?}");
}

#[test]
fn a_merge_does_not_forget_a_gap() {
    let inside = base().push("/b=2").push("/a=3 /r=3");
    let mut damaged = inside.clone().push("/a=0 /r").push("/b=5");
    damaged.logs.remove(&4);
    let (mut merger, mut node) = (base(), inside);
    merger.follow(&damaged.traced(0));
    assert_eq!(node.follow(&merger), "/a /b /r");
}

#[test]
fn a_gap_does_not_hide_a_change_that_a_merge_has_brought_in() {
    let [mut complete, mut damaged] = with_gap(&base().push("/r=2"));
    let mut merger = base().push("/a=2");
    assert_eq!([merger.follow(&complete), damaged.follow(&merger)], [""; 2]);
    complete = complete.push("/a=5");
    assert_eq!(complete.follow(&damaged.push("/b=6")), "/a");
}

#[test]
fn nodes_with_different_logs_of_one_version_keep_the_same_conflict() {
    let complete = base().push("/a=2").push("/b=3").push("/b=4");
    let agreed = base().push("/b=4").push("/a=3").push("/a=4").push("/a=5");
    let mut damaged = complete.clone();
    damaged.logs.remove(&3);
    let nodes = [damaged.traced(0), complete.traced(4), complete];
    for (merger, twin) in [(0, 2), (2, 0), (2, 1)] {
        let [mut merger, mut twin] = [merger, twin].map(|it| nodes[it].clone());
        assert_eq!([merger.follow(&agreed), twin.follow(&merger)], ["/a"; 2]);
    }
}

#[test]
fn a_content_that_was_pushed_after_its_conflict_is_no_conflict_again() {
    let (mut node, mut late) = (base().push("/a=1"), base().push("/a=1"));
    assert_eq!(node.follow(&base().push("/a=2")), "/a");
    let mut node = node.push("/a=1");
    assert_eq!(late.follow(&node.clone().push("/a=5")), "/a");
    assert_eq!(node.follow(&late), "");
}

#[test]
fn a_node_that_is_only_behind_has_no_conflict_although_a_merge_has_left_out_an_equal_file() {
    let [_, damaged] = with_gap(&base().push("/r=2"));
    for (start, old) in [(base(), "/a=7"), (base(), "/a"), (damaged, "/a=7")] {
        let mut behind = start.push(old);
        let common = behind.clone().push("/a=1");
        let mut merger = common.clone().push(old);
        assert_eq!(merger.follow(&common.push("/a=2").push("/b=2")), "/a");
        assert_eq!(behind.follow(&merger), "");
    }
    let (mut behind, mut merger) = (base().push("/a=7"), base().push("/a=7 /b=1"));
    assert_eq!(merger.follow(&behind.clone().push("/a=2")), "/a");
    assert_eq!(behind.follow(&merger), "");
    let mut wiped = Line::default().push("/a=0");
    wiped.lineage.extend([&Fact::provisional(9)]);
    assert_eq!(wiped.follow(&base().push("/a=1")), "/a");
    assert_eq!(base().follow(&wiped), "");
}

#[test]
fn a_provisional_history_yields_to_one_that_began_with_a_lost_version() {
    let mut real = Line::default();
    let Successor { number, facts, .. } = real.side().replace(1);
    real.number = number;
    real.lineage.extend(&facts);
    let (mut real, mut wiped) = (real.push("/a=1"), Line::default().push("/junk=9"));
    wiped.lineage.extend([&Fact::provisional(9)]);
    assert_eq!(wiped.follow(&real), "/junk");
    real.follow(&wiped);
    assert!(real.manifest.get(b"/junk").is_none());
}

/// Such a version could as well be the real one of nodes that were away.
#[test]
fn a_provisional_node_keeps_its_files_as_conflicts_if_its_successor_has_no_logs() {
    let mut node = base();
    node.lineage.extend([&Fact::provisional(9)]);
    let successor = node.clone().push("/a=1").traced(9);
    assert_eq!((node.follow(&successor), node.manifest), ("/a".to_owned(), successor.manifest));
}

#[test]
fn a_provisional_history_adds_nothing_to_an_older_one_whichever_is_higher() {
    let provisional = |mut line: Line, since| {
        line.lineage.extend([&Fact::provisional(since)]);
        line
    };
    for (since, pushes) in [(0, 0), (0, 3), (5, 0), (5, 3)] {
        let older = provisional(base().push("/a=1"), since);
        let wiped = provisional(Line::default().push("/a=9 /b=0 /junk=9"), 9);
        let wiped = (0..pushes).fold(wiped, |line, it| line.push(&format!("/junk={it}")));
        let mut nodes = [older.clone(), older.clone(), wiped.clone(), wiped.clone()];
        let (merger, agreed) = if pushes == 0 { (2, &older) } else { (0, &wiped) };
        let mut contested = [""; 4].map(str::to_owned);
        contested[merger] = nodes[merger].follow(agreed);
        let merge = nodes[merger].clone();
        for node in (0..4).filter(|it| *it != merger) {
            contested[node] = nodes[node].follow(&merge);
        }
        assert_eq!(contested, ["", "", "/a /junk", "/a /junk"], "{since} {pushes}");
        for node in nodes {
            assert_eq!((&node.manifest, node.number), (&older.manifest, merge.number));
            let Lineage { origin, provisional_since, .. } = node.lineage;
            assert_eq!((origin, provisional_since), (older.lineage.origin, since));
        }
    }
}

#[test]
fn the_logs_of_an_older_release_do_not_hide_that_a_history_is_provisional() {
    let mut wiped = Line::default().push("/junk=9");
    let traced = wiped.traced(0).lineage;
    wiped.lineage.extend([&Fact::provisional(9)]);
    let both = [wiped.lineage.clone(), traced];
    assert_eq!(base().lineage.closest(both.into_iter()), wiped.lineage);
}

#[test]
fn a_push_with_all_nodes_ends_a_provisional_history() {
    assert_eq!(Lineage::default().attendance(7, true), None);
    let mut first = base();
    first.lineage.extend(&Lineage::default().attendance(7, false));
    assert_eq!(first.lineage.attendance(8, false), None);
    let (mut second, mut new) = (first.clone().push("/a=1"), Line::default());
    new.follow(&second);
    assert_eq!(new.lineage.provisional_since, 7);
    second.lineage.extend(&first.lineage.attendance(8, true));
    assert_eq!((first.follow(&second), first.lineage.provisional_since), (String::new(), 0));
}

#[test]
fn a_new_node_learns_the_removed_paths() {
    let agreed = base().push("/n=1").push("/n /b");
    let mut node = Line::default();
    let entries = node.side().follow(&agreed.side()).entries;
    let removed = entries.iter().filter(|it| it.is_missing()).map(|it| &it.path);
    assert_eq!(Vec::from_iter(removed), [b"/b", b"/n"]);
    node.follow(&agreed);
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

#[test]
fn every_merge_is_a_tree_whose_links_have_a_file() {
    let is_valid = |manifest: &Manifest| {
        manifest.entries().all(|entry| {
            let (parent, first) = (split(&entry.path).0, manifest.version(&entry.content));
            (parent.len() < 2 || manifest.is_directory(parent))
                && (entry.kind() != Kind::Hardlink || first.kind() == Kind::File)
        })
    };
    let (mut random, paths) = (Rng::with_seed(1), ["/a", "/b", "/d", "/d/a", "/d/a/x", "/l"]);
    let mut diverge = || {
        (0..12).fold(base(), |line, _| {
            let [path, first] = [0; 2].map(|_| paths[random.usize(..paths.len())]);
            let ends = ["", "", "/", "=1", "=2", &format!(">{first}")].map(str::to_owned);
            let next = line.clone().push(&format!("{path}{}", ends[random.usize(..ends.len())]));
            if is_valid(&next.manifest) { next } else { line }
        })
    };
    for _ in 0..200 {
        let mut sides = [diverge(), diverge()];
        sides.sort_by_key(|it| it.number);
        let [own, agreed] = &mut sides;
        own.follow(agreed);
        assert!(is_valid(&own.manifest), "{:?}", own.manifest);
    }
}
