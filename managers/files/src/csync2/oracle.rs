//! Differential test: the installed csync2 and the imported configuration select the same files in
//! generated trees.

use std::collections::BTreeSet;
use std::process::Command;
use std::{fs, io};

use fastrand::Rng;
use tempfile::TempDir;

use super::tests::{import, load};
use crate::rules::{Rules, is_below};

const NAMES: [&str; 14] =
    ["a", "b", "ab", "a.log", "db1", "tmp", "wtmp", ".git", "a~", "{a,b}", "a b", "ü", "!a", "[a]"];

const WILDCARDS: [&str; 24] = [
    "*",
    "*",
    "**",
    "**",
    "a*",
    "*b",
    "a**",
    "**.log",
    "a**b",
    "*tmp",
    "?",
    "??",
    "*?",
    "a?b",
    "*~",
    ".*",
    "[ab]",
    "[!a]*",
    "[^.]*",
    "db[[:digit:]]",
    "[a-d]*",
    "[]a[]*",
    "\\[a]",
    "[[:upper:]{]*",
];

/// A tree of files beside the key and the database of csync2.
struct Site {
    directory: TempDir,
    root: String,
    paths: Vec<String>,
}

impl Site {
    fn new(files: &[String]) -> Self {
        // The database of csync2 waits for the disk after each file.
        let directory = tempfile::Builder::new().prefix("csync2").tempdir_in("/dev/shm").unwrap();
        let root = format!("{}/tree", directory.path().display());
        fs::write(directory.path().join("secret"), "k".repeat(64)).unwrap();
        let mut paths = BTreeSet::from([root.clone()]);
        for file in files {
            let path = format!("{root}/{file}");
            let ends = path.match_indices('/').map(|(end, _)| end).filter(|end| *end > root.len());
            paths.extend(ends.map(|end| path[..end].to_owned()).chain([path.clone()]));
        }
        for path in &paths {
            let has_files = paths.iter().any(|other| other.starts_with(&format!("{path}/")));
            if has_files { fs::create_dir(path) } else { fs::write(path, "") }.unwrap();
        }
        Self { directory, root, paths: paths.into_iter().collect() }
    }

    /// The files that csync2 finds; `None` if it rejects the configuration.
    fn selected_by_csync2(&self, configuration: &str, home: &str) -> Option<BTreeSet<String>> {
        let directory = self.directory.path();
        fs::write(directory.join("csync2.cfg"), configuration).unwrap();
        let database = tempfile::tempdir_in(directory).unwrap();
        let run = |arguments: &[&str]| {
            let mut command = Command::new(CSYNC2);
            command.env("CSYNC2_SYSTEM_DIR", directory).args(["-N", "node1", "-D"]);
            command.arg(database.path()).args(arguments).output().unwrap()
        };
        run(&["-cIr", "/"]).status.success().then_some(())?;
        let listed = String::from_utf8(run(&["-L"]).stdout).unwrap();
        let path = |line: &str| line.split_once('\t').unwrap().1.replace("%home%", home);
        Some(listed.lines().map(path).collect())
    }

    /// Compares both programs. Returns the number of selected files, or the error of the import.
    fn compare(&self, groups: &[String], home: &str) -> io::Result<usize> {
        let home = format!("{}/{home}", self.root);
        let group = |text: &String| format!("group {{ host node1 node2; key secret; {text} }}\n");
        let mut text = groups.iter().map(group).collect::<String>().replace("ROOT", &self.root);
        if text.contains("%home%") {
            text += &format!("prefix home {{ on node[2-4]: /users; on *: \"{home}\"; }}");
        }
        let files = load(&import(&text)?);
        let expected = self.selected_by_csync2(&text, &home);
        let expected = expected.unwrap_or_else(|| panic!("csync2 rejects {text}"));
        let mut selected = BTreeSet::new();
        for group in &files.groups {
            let rules = Rules::new(group, &files.prefixes, "node1");
            let roots = rules.roots();
            let is_found = |path: &&String| {
                let path = path.as_bytes();
                rules.includes(path) && roots.iter().any(|root| is_below(path, root))
            };
            selected.extend(self.paths.iter().filter(is_found).cloned());
        }
        let different: Vec<_> = selected.symmetric_difference(&expected).collect();
        assert!(different.is_empty(), "{text}\n{:?}\n{different:?}", files.groups);
        Ok(selected.len())
    }
}

const CSYNC2: &str = "/usr/sbin/csync2";

fn need_csync2() {
    kit::need(fs::exists(CSYNC2).unwrap(), "apt install csync2");
}

fn pick(rng: &mut Rng, words: &[&'static str]) -> &'static str {
    rng.choice(words).unwrap()
}

/// A pattern that is derived from a file, so that it often matches.
fn pattern(rng: &mut Rng, files: &[String], home: &str, has_prefix: bool) -> String {
    let file = rng.choice(files).unwrap();
    let below_home = file.strip_prefix(home).filter(|it| it.is_empty() || it.starts_with('/'));
    let (start, rest) = match below_home.filter(|_| has_prefix && rng.u8(..4) > 0) {
        Some(rest) => ("%home%", rest.to_owned()),
        None => ("ROOT", format!("/{file}")),
    };
    let mut text = start.to_owned();
    for name in rest.split('/').skip(1).take(rng.usize(0..=4)) {
        text += "/";
        text += if rng.u8(..5) < 2 { pick(rng, &WILDCARDS) } else { name };
    }
    text + if rng.u8(..10) == 0 { "/" } else { "" }
}

fn statements(rng: &mut Rng, files: &[String], home: &str, has_prefix: bool) -> String {
    let statement = |index| {
        let verb = if index == 0 || rng.bool() { "include" } else { "exclude" };
        let pattern = match rng.u8(..8) {
            0 if index > 0 => pick(rng, &NAMES).to_owned(),
            1 if index > 0 => pick(rng, &WILDCARDS).to_owned(),
            _ => pattern(rng, files, home, has_prefix),
        };
        format!("{verb} \"{pattern}\"; ")
    };
    (0..5).map(statement).collect()
}

#[test]
#[ignore = "package csync2"]
fn generated_configurations_select_the_same_files_or_are_refused() {
    need_csync2();
    let seeds = kit::seeds(0..100);
    let total = seeds.end - seeds.start;
    let (mut with_files, mut refused) = (0, 0);
    kit::check_seeds(seeds, |seed| {
        let rng = &mut Rng::with_seed(seed);
        let names: Vec<&str> = (0..4).map(|_| pick(rng, &NAMES)).collect();
        let file = |_| {
            let path: Vec<&str> = (0..rng.usize(1..=4)).map(|_| pick(rng, &names)).collect();
            path.join("/")
        };
        let files: Vec<String> = (0..30).map(file).collect();
        let home: Vec<&str> = files[0].split('/').take(rng.usize(1..=2)).collect();
        let (home, has_prefix) = (home.join("/"), seed % 4 == 1);
        let count = if seed % 4 == 2 { 2 } else { 1 };
        let groups: Vec<_> =
            (0..count).map(|_| statements(rng, &files, &home, has_prefix)).collect();
        match Site::new(&files).compare(&groups, &home) {
            Ok(selected) => with_files += u64::from(selected > 0),
            Err(why) => {
                assert!(count > 1 || has_prefix, "a single group is always translated: {why}");
                assert!(why.to_string().contains(", line "), "{why}");
                refused += 1;
            }
        }
    });
    println!("{total} configurations: {with_files} select files, {refused} are refused");
    // A run with fewer seeds than the default may select no file.
    assert!(with_files > total / 3 || total < 100, "too few configurations select files");
}

#[test]
#[ignore = "package csync2"]
fn usual_configurations_are_translated() {
    need_csync2();
    let files = "a/b/cache/f a/cache/f log/access1.log log/error.log db1/f dbx/f x/wtmp x/y/tmp \
                 p/a.conf p/a/b/c.conf p/b/c.conf .ssh/config .ssh/.old .config/app/a .config/.b";
    let site = Site::new(&files.split(' ').map(str::to_owned).collect::<Vec<_>>());
    for groups in [
        "include ROOT; exclude ROOT/*/cache/**;",
        "include ROOT; exclude ROOT/log/access**.log;",
        "include ROOT; exclude ROOT/db[[:digit:]];",
        "include ROOT; exclude ROOT/**/tmp;",
        "include ROOT/p/**.conf;",
        "include ROOT/p/**.conf ROOT/p/a/**/x*;",
        "include ROOT/.ssh/config ROOT/p; exclude .*;",
        "include %home%; exclude .*;",
        "include ROOT/p; compare ROOT/x ROOT/log;",
        "include ROOT/p; exclude *~;|include ROOT/p/a; exclude *~;|include ROOT/l*; exclude e*;",
    ] {
        let groups: Vec<String> = groups.split('|').map(str::to_owned).collect();
        assert!(site.compare(&groups, ".config").unwrap() > 0, "{groups:?}");
    }
}
